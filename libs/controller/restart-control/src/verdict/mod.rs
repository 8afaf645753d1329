//! What the controllers see of the clients during the restarts (`docs/design/verdict.md`).
//!
//! Every controller keeps asking the brokers for offsets (`observer`, `requests`), and never for a message. Everything else is pure:
//! `watch` has what was seen of `topics` and `groups`, with the `moves` of each offset, and makes the `ClientVerdict` from that.
//! The command line adds what only the brokers' machines show, and the result is a `RollCall`.

mod groups;
mod moves;
mod observer;
mod requests;
#[cfg(test)]
mod tests;
mod topics;
mod watch;

pub use self::observer::ClientObserver;
