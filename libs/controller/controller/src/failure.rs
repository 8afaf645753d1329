//! The error of every call.

use std::error::Error;
use std::fmt;

use diagnostics::OperatorAction;

/// Why a call has failed. `{}` prints what and why on one line, and `{:#}` adds the next steps. The wording may change in any
/// release, so decide by [`Self::recovery`] and [`Self::codes`].
#[derive(Clone)]
pub struct Failure(Box<diagnostics::Failure>);

/// What a program can do about a [`Failure`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recovery {
    /// It may pass by itself, as an election does. Try again later.
    Wait,
    /// A person must repair or accept something. After that the same call can succeed.
    AskOperator,
    /// The same call will never succeed with this controller, for example because it has stopped.
    GiveUp,
}

impl Failure {
    pub(crate) fn of(failure: diagnostics::Failure) -> Self {
        Self(Box::new(failure))
    }

    #[doc(hidden)]
    pub fn into_diagnosis(self) -> diagnostics::Failure {
        *self.0
    }

    /// Whether to wait, to ask a person, or to give up.
    pub fn recovery(&self) -> Recovery {
        match self.0.recovery() {
            diagnostics::Recovery::Wait => Recovery::Wait,
            diagnostics::Recovery::AskOperator => Recovery::AskOperator,
            diagnostics::Recovery::GiveUp => Recovery::GiveUp,
        }
    }

    /// The main code, as in `docs/reference/codes.md`.
    pub fn code(&self) -> String {
        self.0.code()
    }

    /// The codes of all its reasons. One that is about a broker or a topic has the form `CODE:THING`.
    pub fn codes(&self) -> Vec<String> {
        let codes = self.0.list_codes();
        if codes.is_empty() { vec![self.code()] } else { codes }
    }

    /// What an operator could accept in order to go on, each as `CODE:THING`.
    pub fn acceptances(&self) -> Vec<String> {
        let mut all = Vec::new();
        for step in self.0.remedies() {
            if let Some(OperatorAction::Accept(acceptances)) = &step.action {
                all.extend(acceptances.iter().map(ToString::to_string));
            }
        }
        all
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)?;
        let acceptances = self.acceptances();
        if f.alternate() && !acceptances.is_empty() {
            write!(f, "; this can be accepted as {}", acceptances.join(","))?;
        }
        Ok(())
    }
}

/// Readable, because a `main` that returns this error prints it so.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({:?}): {self:#}", self.code(), self.recovery())
    }
}

impl Error for Failure {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.0.source()
    }
}
