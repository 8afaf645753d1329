//! The findings of a part.

use diagnostics::FailureFields;
use serde::Serialize;

/// The result of a part or of a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(into = "&str")]
pub(crate) enum RunVerdict {
    /// It ran to its end, and every check holds.
    Holds,
    /// A check failed, whether or not it ran to its end.
    Broken,
    /// No check failed, but some were never reached.
    NotRun,
}

impl RunVerdict {
    pub(super) fn of(checks_hold: bool, is_complete: bool) -> Self {
        match (checks_hold, is_complete) {
            (false, _) => Self::Broken,
            (true, false) => Self::NotRun,
            (true, true) => Self::Holds,
        }
    }
}

impl From<RunVerdict> for &str {
    fn from(verdict: RunVerdict) -> Self {
        match verdict {
            RunVerdict::Holds => "holds",
            RunVerdict::Broken => "broken",
            RunVerdict::NotRun => "not run",
        }
    }
}

/// The findings of a part. The part passes if none of them is a problem.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PartFindings {
    lines: Vec<String>,
    fields: FailureFields,
    broken: Vec<String>,
    not_run: Vec<String>,
}

impl PartFindings {
    /// No findings yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a line for people.
    pub fn add_line(&mut self, line: impl Into<String>) {
        self.lines.push(line.into());
    }

    /// Adds a field for programs.
    pub fn add_field(&mut self, key: &str, value: impl Serialize) {
        self.fields.insert(key.to_owned(), serde_json::to_value(value).unwrap_or_default());
    }

    /// Adds a problem.
    pub fn add_problem(&mut self, what: impl Into<String>) {
        self.broken.push(what.into());
    }

    /// Adds something that should have run and did not.
    pub fn add_not_run(&mut self, what: impl Into<String>) {
        self.not_run.push(what.into());
    }

    pub(crate) fn verdict(&self) -> RunVerdict {
        RunVerdict::of(self.broken.is_empty(), self.not_run.is_empty())
    }

    /// The lines for people.
    pub fn lines(&self) -> &[String] {
        &self.lines
    }

    /// The fields for programs.
    pub fn fields(&self) -> &FailureFields {
        &self.fields
    }

    /// The problems.
    pub fn what_is_broken(&self) -> &[String] {
        &self.broken
    }

    /// Everything that did not run.
    pub fn what_did_not_run(&self) -> &[String] {
        &self.not_run
    }
}
