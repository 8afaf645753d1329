//! Why the migration is waiting.

use std::fmt;

use tokio::time::Instant;

/// Why the migration is waiting: one or more sentences. They are joined only where they are printed, because a sentence
/// may contain a semicolon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitReasons {
    reasons: Vec<String>,
    pub(crate) awaits_takeover: bool,
}

impl WaitReasons {
    /// The given reasons; `None` if there are none.
    #[doc(hidden)]
    pub fn of(reasons: impl IntoIterator<Item = String>) -> Option<Self> {
        let reasons: Vec<_> = reasons.into_iter().collect();
        if reasons.is_empty() {
            return None;
        }
        Some(Self { reasons, awaits_takeover: false })
    }

    /// A reason to wait that ends when the operator orders the takeover.
    pub(crate) fn awaiting_takeover(reason: &str) -> Self {
        Self { reasons: vec![reason.to_owned()], awaits_takeover: true }
    }

    /// The reasons, one by one.
    pub fn each(&self) -> &[String] {
        &self.reasons
    }

    /// Whether any of the reasons contains this text.
    #[doc(hidden)]
    pub fn contains(&self, text: &str) -> bool {
        self.reasons.iter().any(|reason| reason.contains(text))
    }
}

impl From<String> for WaitReasons {
    fn from(reason: String) -> Self {
        Self { reasons: vec![reason], awaits_takeover: false }
    }
}

impl fmt::Display for WaitReasons {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reasons.join("; "))
    }
}

/// What the migration is waiting for.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub struct WaitCause {
    /// Why it is waiting.
    pub reason: WaitReasons,
    /// Since when it has been waiting, even if the reason has changed in the meantime. Monotonic time, so that a wall
    /// clock that jumps has no effect.
    pub since: Instant,
    /// When the next automatic attempt is due; `None` while an attempt is being made, or when only an operator or an
    /// election can help.
    pub next_attempt: Option<Instant>,
}
