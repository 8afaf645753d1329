//! A failure for a terminal, and for `--json`.

use diagnostics::{ExitStatus, Failure, FailureFields};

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
            ExitStatus::AwaitsOperator => "your turn",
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
