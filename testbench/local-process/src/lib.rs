//! Processes that we start on this machine: [`ChildProcess`] is a child that does not outlive us, [`free_port`] finds a port
//! that will still be free when a server restarts after a crash.

mod port;
mod process;

pub use self::port::free_port;
pub use self::process::ChildProcess;
