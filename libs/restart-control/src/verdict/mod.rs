//! Whether clients are served after a restart as they were before it (`docs/design/verdict.md`).
//!
//! Every controller keeps asking the brokers for offsets (`observer`, `requests`), and never for a message. Everything else is pure:
//! `watch` has what was seen of `topics` and `groups`, each with its `cadence`, and makes the [`ClientVerdict`] from that.

mod cadence;
mod groups;
mod observer;
mod periods;
mod report;
mod requests;
#[cfg(test)]
mod tests;
mod topics;
mod watch;

pub use self::observer::ClientObserver;
pub(crate) use self::periods::RestartPeriods;
pub use self::report::{ClientFault, ClientVerdict};
