//! The protocol between the controllers of a quorum: our own messages over TCP, secured or not.
//!
//! ```text
//!   openraft ──> network ──> dialer ──> link ═══ frames ═══> server ──> openraft
//!                              │                               │
//!   announcer ─────────────────┘          roster <─────────────┘   their identities and announcements
//! ```
//!
//! - [`message`]: the messages. `frame`: their envelope. `security`: the transport.
//! - [`roster`]: the controllers that this one communicates with. A controller is identified by its data directory:
//!   with a new one it has forgotten how it voted, and may only vote again after it was removed and added.
//! - `link`, [`dialer`]: outgoing connections. [`network`]: openraft's interface to them.
//! - [`server`]: incoming connections. [`incoming_snapshot`]: a snapshot that arrives in chunks.
//! - [`announcer`]: flags and versions, sent to all others every second; an announcement expires after fifteen seconds.
//!
//! No message is trusted: sizes are checked before anything is read, and a controller that is not a member, belongs to
//! another cluster, or has another directory is refused with the reason. With TLS, a controller's certificate must name the
//! host of the member that it claims to be. `validation` refuses messages that no correct controller sends.

pub(crate) mod announcer;
pub(crate) mod dialer;
mod frame;
#[cfg(feature = "fuzzing")]
pub(crate) mod fuzzing;
pub(crate) mod incoming_snapshot;
mod link;
pub(crate) mod message;
pub(crate) mod network;
mod refusal;
pub(crate) mod roster;
pub(crate) mod security;
pub(crate) mod server;
#[cfg(feature = "tls")]
pub(crate) mod tls;
mod validation;
