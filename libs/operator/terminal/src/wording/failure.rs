//! A failure for a terminal, and for `--json`.

use diagnostics::{CODES_FIELD, ExitStatus, Failure, FailureFields};
use serde_json::Value;

use super::{describe_remedy, labelled_lines};

/// The texts of a [`Failure`].
pub trait FailureText {
    /// Its next steps, with their commands.
    fn steps(&self) -> Vec<String>;

    /// What, why, and the next steps, a line each.
    fn lines(&self) -> Vec<String>;

    /// The fields of the object that `--json` prints, without those that every object has.
    fn to_object(&self) -> FailureFields;
}

impl FailureText for Failure {
    fn steps(&self) -> Vec<String> {
        self.remedies().iter().map(describe_remedy).collect()
    }

    fn lines(&self) -> Vec<String> {
        let head = match self.exit() {
            ExitStatus::Blocked => "blocked",
            ExitStatus::Divergent => "divergent",
            ExitStatus::Damaged => "damaged",
            ExitStatus::Usage => "wrong usage",
            ExitStatus::Done | ExitStatus::Failed => "error",
        };
        let mut lines = labelled_lines(&format!("{head}: "), self.what());
        lines.extend(self.reasons().iter().flat_map(|reason| labelled_lines("  why: ", reason)));
        lines.extend(self.steps().iter().flat_map(|step| labelled_lines("  next: ", step)));
        lines
    }

    fn to_object(&self) -> FailureFields {
        let mut fields = self.details().clone();
        fields.insert("error".to_owned(), self.to_string().into());
        fields.insert("what".to_owned(), self.what().into());
        fields.insert("exit_code".to_owned(), self.exit().code().into());
        fields.insert("reasons".to_owned(), self.reasons().into());
        fields.insert("next".to_owned(), self.steps().into());
        fields
    }
}

/// The failure of a verb that ran on another machine, from the object that it has printed with `--json`.
pub fn failure_of_object(object: &FailureFields) -> Failure {
    let texts = |key: &str| {
        object.get(key).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str).map(str::to_owned)
    };
    let code = object.get("exit_code").and_then(Value::as_u64).and_then(|it| it.try_into().ok());
    let what = object.get("what").and_then(Value::as_str).unwrap_or("it has failed");
    let failure = Failure::with_exit_code(code.unwrap_or(ExitStatus::Failed.code()), what);
    texts("next").fold(failure.whys(texts("reasons")).with_codes(texts(CODES_FIELD)), Failure::next)
}
