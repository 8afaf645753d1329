//! Why a command failed: what was not done, why, and the next step.
//!
//! It also has the codes of findings ([`Code`]), which a failure names and an operator may accept. It depends on none of our
//! other crates, so each of them can turn its own errors into a [`Failure`].

mod acceptance;
mod blocking;
mod code;
mod exit;
mod missing_fact;
mod recovery;
mod remedy;
mod wording;

use std::collections::BTreeSet;
use std::error::Error as StdError;
use std::path::Path;
use std::sync::Arc;
use std::{fmt, io};

pub use self::acceptance::{Acceptance, AcceptedFindings, InvalidAcceptance};
pub use self::blocking::run_blocking;
pub use self::code::{Code, Severity};
pub use self::exit::ExitStatus;
pub use self::missing_fact::MissingFact;
pub use self::recovery::{FailureCode, Recovery};
pub use self::remedy::{AdvisedAct, NextStep, OperatorAction, list_repair_steps};
pub use self::wording::{counted, format_duration, ids, labelled_lines};

/// Keys and values of a JSON object.
pub type FailureFields = serde_json::Map<String, serde_json::Value>;

/// The field with the codes of a failure.
pub const CODES_FIELD: &str = "codes";

/// The next step when ZooKeeper refuses the credentials.
pub const CHECK_CREDENTIALS: &str = "use the brokers' credentials for ZooKeeper: docs/reference/cli.md#the-configuration-file says how \
                                     to supply them, and docs/guides/kerberos.md how to supply a keytab";

/// The failure of a command.
///
/// `Display` is one line: what, and why. With `{:#}` the texts of the remedies follow. A program reads [`Self::code`] and
/// [`Self::recovery`] instead. Equality and `Debug` ignore the source, whose text is among the reasons.
#[derive(Clone)]
pub struct Failure {
    exit: ExitStatus,
    what: String,
    reasons: Vec<String>,
    remedies: Vec<NextStep>,
    fields: FailureFields,
    /// Boxed, to keep every `Result` with a failure small.
    origin: Box<FailureOrigin>,
}

/// What the place of a failure has said about it, for programs.
#[derive(Clone, Default)]
struct FailureOrigin {
    code: Option<String>,
    recovery: Option<Recovery>,
    source: Option<Arc<dyn StdError + Send + Sync>>,
}

impl Failure {
    fn new(exit: ExitStatus, what: impl Into<String>) -> Self {
        Self {
            exit,
            what: what.into(),
            reasons: Vec::new(),
            remedies: Vec::new(),
            fields: FailureFields::new(),
            origin: Box::default(),
        }
    }

    /// It failed ([`ExitStatus::Failed`]). `what` names the problem, for example "can't write /var/lib/x".
    pub fn failed(what: impl Into<String>) -> Self {
        Self::new(ExitStatus::Failed, what)
    }

    /// [`Self::failed`] in the words of an error that names the problem by itself.
    pub fn from_error(error: impl fmt::Display) -> Self {
        Self::failed(error.to_string())
    }

    /// The failure that another process has reported with this code. An unknown one counts as [`ExitStatus::Failed`].
    pub fn with_exit_code(code: u8, what: impl Into<String>) -> Self {
        let known = [
            ExitStatus::Usage,
            ExitStatus::Blocked,
            ExitStatus::Divergent,
            ExitStatus::Damaged,
            ExitStatus::AwaitsOperator,
        ];
        Self::new(known.into_iter().find(|exit| exit.code() == code).unwrap_or(ExitStatus::Failed), what)
    }

    /// Returns a function that turns an error from writing `file` into a failure with a next step, for `map_err`.
    pub fn unwritten(file: &Path) -> impl FnOnce(io::Error) -> Self {
        let what = format!("can't write {}", file.display());
        move |error| {
            let step = match error.kind() {
                io::ErrorKind::NotFound => "create its folder, or choose another one",
                io::ErrorKind::PermissionDenied => {
                    "choose a place where you may write, or run this as a user who may write there"
                }
                io::ErrorKind::AlreadyExists => "choose a new file",
                io::ErrorKind::InvalidInput => "choose a regular file, or one that does not exist yet",
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                    "free some space there, or choose another place"
                }
                _ => "choose another place, or fix the problem",
            };
            Self::failed(what).because_of(error).next(step)
        }
    }

    /// The command was used wrongly ([`ExitStatus::Usage`]); nothing was tried.
    pub fn usage(what: impl Into<String>) -> Self {
        Self::new(ExitStatus::Usage, what)
    }

    /// It must not be done now ([`ExitStatus::Blocked`]). Add every reason.
    pub fn blocked(what: impl Into<String>) -> Self {
        Self::new(ExitStatus::Blocked, what)
    }

    /// The two sides differ ([`ExitStatus::Divergent`]).
    pub fn divergent(what: impl Into<String>) -> Self {
        Self::new(ExitStatus::Divergent, what)
    }

    /// Data is damaged or an invariant is broken ([`ExitStatus::Damaged`]).
    pub fn damaged(what: impl Into<String>) -> Self {
        Self::new(ExitStatus::Damaged, what)
    }

    /// The operator has to do something before the command can go on ([`ExitStatus::AwaitsOperator`]).
    pub fn awaiting_operator(what: impl Into<String>) -> Self {
        Self::new(ExitStatus::AwaitsOperator, what)
    }

    /// Adds a reason.
    #[must_use]
    pub fn why(mut self, reason: impl Into<String>) -> Self {
        self.reasons.push(reason.into());
        self
    }

    /// Adds several reasons.
    #[must_use]
    pub fn whys(mut self, reasons: impl IntoIterator<Item = String>) -> Self {
        self.reasons.extend(reasons);
        self
    }

    /// Adds an error and its chain of causes as reasons, in words. If you own the error, use [`Self::because_of`].
    #[must_use]
    pub fn because(mut self, error: &(dyn StdError + 'static)) -> Self {
        self.reasons.extend(describe_error_chain(error));
        self
    }

    /// [`Self::because`], and keeps the error as the source.
    #[must_use]
    pub fn because_of(self, error: impl StdError + Send + Sync + 'static) -> Self {
        self.because(&error).with_source(error)
    }

    /// Keeps an error as the source, for a failure whose text already describes it. Programs print sources, so neither its
    /// `Display` nor its `Debug` may contain a secret.
    #[must_use]
    pub fn with_source(mut self, error: impl StdError + Send + Sync + 'static) -> Self {
        self.origin.source = Some(Arc::new(error));
        self
    }

    /// Sets the main code, and the recovery that belongs to it.
    #[must_use]
    pub fn classify(self, code: FailureCode) -> Self {
        self.with_main_code(code).with_recovery(code.recovery())
    }

    /// Sets [`Self::code`], without adding to the codes of the reasons.
    #[must_use]
    pub fn with_main_code(mut self, code: impl fmt::Display) -> Self {
        self.origin.code = Some(code.to_string());
        self
    }

    /// Sets [`Self::recovery`].
    #[must_use]
    pub fn with_recovery(mut self, recovery: Recovery) -> Self {
        self.origin.recovery = Some(recovery);
        self
    }

    /// Marks it as a failure that passes by itself ([`Recovery::Wait`]).
    #[must_use]
    pub fn temporary(self) -> Self {
        self.with_recovery(Recovery::Wait)
    }

    /// Adds a next step.
    #[must_use]
    pub fn next(mut self, step: impl Into<NextStep>) -> Self {
        self.remedies.push(step.into());
        self
    }

    /// Adds a next step that takes an action.
    #[must_use]
    pub fn next_by(self, action: OperatorAction, text: impl Into<String>) -> Self {
        self.next(NextStep::by(action, text))
    }

    /// Adds a next step whose text asks for `act`.
    #[must_use]
    pub fn next_asking_for(self, act: AdvisedAct, text: impl Into<String>) -> Self {
        self.next(NextStep::asking_for([act], text))
    }

    /// Adds a field to the failure's JSON output.
    #[must_use]
    pub fn field(mut self, key: &str, value: impl serde::Serialize) -> Self {
        self.fields.insert(key.to_owned(), to_value(value));
        self
    }

    /// Adds the fields of a report.
    #[must_use]
    pub fn fields(mut self, fields: impl IntoIterator<Item = (String, serde_json::Value)>) -> Self {
        self.fields.extend(fields);
        self
    }

    /// Adds the code of a finding or a message, by which scripts recognize a reason (`docs/reference/codes.md`).
    #[must_use]
    pub fn with_code(self, code: impl fmt::Display) -> Self {
        self.with_codes([code])
    }

    /// Adds several codes; see [`Self::with_code`].
    #[must_use]
    pub fn with_codes(self, codes: impl IntoIterator<Item: fmt::Display>) -> Self {
        let mut all = BTreeSet::from_iter(self.list_codes());
        all.extend(codes.into_iter().map(|code| code.to_string()));
        if all.is_empty() { self } else { self.field(CODES_FIELD, all) }
    }

    /// The codes that were added.
    pub fn list_codes(&self) -> Vec<String> {
        let codes = self.fields.get(CODES_FIELD).cloned().unwrap_or_default();
        serde_json::from_value(codes).unwrap_or_default()
    }

    /// Whether exactly this code is its main code, or was added.
    pub fn has_code(&self, code: impl fmt::Display) -> bool {
        let code = code.to_string();
        self.code() == code || self.list_codes().contains(&code)
    }

    /// The main code, without a `:THING`, and never empty. Unless one was set, it is that of the most harmful finding, or else the first
    /// code that was added, in alphabetical order, or else that of the exit status.
    pub fn code(&self) -> String {
        let added = self.list_codes();
        let names = Vec::from_iter(added.iter().filter_map(|code| code.split(':').next()));
        let finding = Code::ALL.iter().map(|code| code.name()).find(|name| names.contains(name));
        let mut candidates = self.origin.code.as_deref().into_iter().chain(finding).chain(names.iter().copied());
        candidates.find(|name| !name.is_empty()).unwrap_or(FailureCode::from(self.exit).name()).to_owned()
    }

    /// Whether to wait, to ask an operator, or to give up. Unless it was set, it follows from the exit status, and is never to wait.
    pub fn recovery(&self) -> Recovery {
        self.origin.recovery.unwrap_or(FailureCode::from(self.exit).recovery())
    }

    /// Puts `what` before the rest, as the context of the failure: the old `what` becomes the first reason.
    #[must_use]
    pub fn while_doing(mut self, what: impl Into<String>) -> Self {
        let cause = std::mem::replace(&mut self.what, what.into());
        self.reasons.insert(0, cause);
        self
    }

    /// The exit code of the process.
    pub fn exit(&self) -> ExitStatus {
        self.exit
    }

    /// What was not done.
    pub fn what(&self) -> &str {
        &self.what
    }

    /// Why, the nearest cause first; for [`ExitStatus::Blocked`] every reason.
    pub fn reasons(&self) -> &[String] {
        &self.reasons
    }

    /// The next steps.
    pub fn remedies(&self) -> &[NextStep] {
        &self.remedies
    }

    /// The fields that were added.
    pub fn details(&self) -> &FailureFields {
        &self.fields
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        if !self.reasons.is_empty() {
            write!(f, ": {}", self.reasons.join("; "))?;
        }
        if f.alternate() {
            for remedy in &self.remedies {
                write!(f, "; {}", remedy.text)?;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Failure")
            .field("exit", &self.exit)
            .field("code", &self.code())
            .field("recovery", &self.recovery())
            .field("what", &self.what)
            .field("reasons", &self.reasons)
            .field("remedies", &self.remedies)
            .field("fields", &self.fields)
            .finish_non_exhaustive()
    }
}

impl PartialEq for Failure {
    fn eq(&self, other: &Self) -> bool {
        let Self { exit, what, reasons, remedies, fields, origin: _ } = self;
        let has_same_words = *what == other.what && *reasons == other.reasons && *remedies == other.remedies;
        let is_same_kind = *exit == other.exit && self.code() == other.code() && self.recovery() == other.recovery();
        has_same_words && is_same_kind && *fields == other.fields
    }
}

impl Eq for Failure {}

impl StdError for Failure {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.origin.source.as_deref().map(|source| source as _)
    }
}

/// An error and its causes in words, nearest first. A cause that the error before it already quotes is left out.
pub fn describe_error_chain(error: &(dyn StdError + 'static)) -> Vec<String> {
    let mut messages: Vec<String> = Vec::new();
    let mut next = Some(error);
    while let Some(cause) = next {
        let text = cause.to_string();
        if messages.last().is_none_or(|last| !last.contains(&text)) {
            messages.push(text);
        }
        next = cause.source();
    }
    messages
}

/// The failure of a command that ran on another machine, from the object that it has printed with `--json`.
pub fn failure_of_object(object: &FailureFields) -> Failure {
    let texts = |key: &str| {
        object
            .get(key)
            .and_then(serde_json::Value::as_array)
            .into_iter()
            .flatten()
            .filter_map(serde_json::Value::as_str)
            .map(str::to_owned)
    };
    let code = object.get("exit_code").and_then(serde_json::Value::as_u64).and_then(|number| number.try_into().ok());
    let what = object.get("what").and_then(serde_json::Value::as_str).unwrap_or("it has failed");

    let mut failure = Failure::with_exit_code(code.unwrap_or(ExitStatus::Failed.code()), what)
        .whys(texts("reasons"))
        .with_codes(texts(CODES_FIELD));
    for step in texts("next") {
        failure = failure.next(step);
    }
    failure
}

/// Returns null for a value that JSON can't hold, for example a map whose keys are not strings.
fn to_value(value: impl serde::Serialize) -> serde_json::Value {
    serde_json::to_value(value).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_add_up_and_outlast_a_context() {
        let failure = Failure::blocked("no").with_codes([""; 0]);
        assert!(failure.details().is_empty());
        let failure = failure.with_code("B:1").while_doing("more").with_codes(["A", "B:1"]);
        assert_eq!(failure.list_codes(), ["A", "B:1"]);
    }
}
