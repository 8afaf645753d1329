//! Why a request fails or a connection ends, and how long to wait afterwards.

use std::io;
use std::time::Duration;

/// Why a request did not reach a broker. The text is the whole error message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChannelError {
    /// It may resolve itself at any moment.
    #[error("{0}")]
    Transient(String),
    /// Broker and controller do not accept each other. That lasts until an operator fixes it, and repeated attempts
    /// with wrong credentials may lock the account.
    #[error("{0}")]
    Refused(String),
}

impl ChannelError {
    /// A failure that may resolve itself.
    pub fn transient(reason: impl std::fmt::Display) -> Self {
        Self::Transient(reason.to_string())
    }

    /// A refusal.
    pub(crate) fn refused(reason: impl std::fmt::Display) -> Self {
        Self::Refused(reason.to_string())
    }

    /// Adds some context in front.
    pub(crate) fn with_context(self, what: &str) -> Self {
        match self {
            Self::Transient(reason) => Self::Transient(format!("{what}: {reason}")),
            Self::Refused(reason) => Self::Refused(format!("{what}: {reason}")),
        }
    }
}

impl From<String> for ChannelError {
    fn from(reason: String) -> Self {
        Self::Transient(reason)
    }
}

impl From<io::Error> for ChannelError {
    /// TLS reports a certificate that is not accepted, on either side, as invalid data.
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::InvalidData => Self::Refused(error.to_string()),
            _ => Self::Transient(error.to_string()),
        }
    }
}

/// The pause between two attempts, as in Kafka.
const PAUSE: Duration = Duration::from_millis(100);

/// The pause after the first refusal. It doubles with each further one.
const REFUSED_PAUSE: Duration = Duration::from_secs(5);

/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// How long to wait before retrying a broker that has refused `count` requests in a row. The pause grows from 5 s to 5
/// min, because repeated logins with wrong credentials may lock an account.
pub fn pause_after_refusals(count: u32) -> Duration {
    REFUSED_PAUSE.saturating_mul(2_u32.saturating_pow(count.saturating_sub(1))).min(PAUSE_MAX)
}

/// How long to wait before the next attempt.
#[derive(Debug, Default)]
pub struct RetryBackoff {
    /// The number of refusals in a row.
    refusals: u32,
}

impl RetryBackoff {
    /// The broker accepted a request.
    pub fn note_success(&mut self) {
        self.refusals = 0;
    }

    /// The pause after `error`. A transient error does not reset the number of refusals; only a success does.
    pub fn pause_after(&mut self, error: &ChannelError) -> Duration {
        match error {
            ChannelError::Transient(_) => PAUSE,
            ChannelError::Refused(_) => {
                self.refusals = self.refusals.saturating_add(1);
                pause_after_refusals(self.refusals)
            }
        }
    }
}

impl From<ConnectionError> for ChannelError {
    fn from(error: ConnectionError) -> Self {
        Self::transient(error)
    }
}

impl From<kafka_config::ConfigError> for ChannelError {
    fn from(error: kafka_config::ConfigError) -> Self {
        Self::transient(error)
    }
}

/// Why a connection can't go on: a message is malformed, a login has failed, or the other side is gone. It is written
/// to the log, and never sent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConnectionError(String);

impl ConnectionError {
    /// An error with this reason.
    pub fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}

impl From<ChannelError> for ConnectionError {
    fn from(error: ChannelError) -> Self {
        Self::new(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_refused_comes_back_later_each_time_until_it_is_accepted() {
        let passing = ChannelError::Transient(String::new());
        let refused = ChannelError::Refused(String::new());
        let mut pauses = RetryBackoff::default();
        let mut after = |error: &ChannelError| pauses.pause_after(error).as_millis();
        assert_eq!([after(&passing), after(&passing)], [100, 100]);
        assert_eq!([after(&refused), after(&refused), after(&passing), after(&refused)], [5_000, 10_000, 100, 20_000]);
        assert_eq!((0..100).map(|_| after(&refused)).max(), Some(300_000));
        pauses.note_success();
        assert_eq!(pauses.pause_after(&refused).as_millis(), 5_000);
    }

    #[test]
    fn what_tls_does_not_accept_is_a_refusal() {
        let of = |kind: io::ErrorKind| ChannelError::from(io::Error::new(kind, "x"));
        assert_eq!(of(io::ErrorKind::InvalidData), ChannelError::Refused("x".into()));
        assert_eq!(of(io::ErrorKind::ConnectionReset), ChannelError::Transient("x".into()));
    }
}
