//! The findings of a part.

use controller::failure::FailureFields;
use serde::Serialize;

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

    /// Whether everything ran, without problems.
    pub fn holds(&self) -> bool {
        self.broken.is_empty() && self.not_run.is_empty()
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
