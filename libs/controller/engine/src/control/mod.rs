//! The controller's end of the control socket. [`control_protocol`] has the messages, and the other end.

mod server;

#[cfg(test)]
mod tests;

pub(crate) use self::server::FINISH_MAX;
pub use self::server::{ControlHandler, ControlServer, ProgressReporter};
