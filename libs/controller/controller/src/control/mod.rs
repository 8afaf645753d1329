//! How other processes talk to a running controller: lines of JSON over a Unix socket in its data directory.
//!
//! Each connection carries one request. The client sends one line, a [`ControlRequest`] with the version of the protocol. The
//! controller sends lines of [`ControlResponse`]: any number of progress reports, then one that ends it. Both sides refuse
//! another version, lines that are too long, and what is not JSON. A process that can open the socket can do
//! everything, so it has mode 0600; secrets travel over it in clear text.

mod client;
mod protocol;
mod server;
mod socket;

#[cfg(test)]
mod tests;

pub use self::client::{NoAnswer, ask, ask_over, connect, is_held};
pub use self::protocol::{
    ChangeReport, ControlRequest, ControlResponse, REQUEST_BYTES_MAX, RequestProgress, VERSION, write_failure_line,
};
pub use self::server::{ControlHandler, ControlServer, ProgressReporter};
pub use self::socket::{POINTER_FILE, SOCKET_FILE};
