//! What the controllers see of the clients during the restarts (`docs/design/verdict.md`).
//!
//! Every controller keeps asking the brokers for offsets (`observer`, `requests`), but never reads a message. The rest
//! is pure: `turns` chooses what a poll asks for, `moves` tracks when an offset changes, `topics` and `groups` apply that
//! to each topic and group, and `watch` combines them into the `ClientVerdict`.
//! The command line adds what only the brokers' machines show, and the result is a `RollCall`.

#[cfg(test)]
mod coverage_tests;
mod groups;
mod moves;
mod observer;
mod requests;
#[cfg(test)]
mod tests;
mod topics;
mod turns;
mod watch;

pub use self::observer::ClientObserver;
