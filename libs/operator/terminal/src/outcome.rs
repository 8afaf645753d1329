//! The result of a verb that succeeded.

use diagnostics::{Failure, FailureFields};
use serde::Serialize;
use serde_json::Value;

/// What every verb returns.
pub type VerbResult = Result<VerbOutcome, Failure>;

/// The result of a verb that succeeded: the text for people and the fields for programs.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct VerbOutcome {
    text: Vec<String>,
    fields: FailureFields,
    printed: bool,
}

impl VerbOutcome {
    /// Success, with nothing to print yet.
    pub fn done() -> Self {
        Self::default()
    }

    /// Success, when [`Shell::print_object`](super::Shell::print_object) has already printed the object: a verb that
    /// stays in the foreground prints it when it is ready, and nothing at its end.
    pub fn printed() -> Self {
        Self { printed: true, ..Self::default() }
    }

    /// Adds a line for people. Programs don't see it.
    #[must_use]
    pub fn add_line(mut self, line: impl Into<String>) -> Self {
        self.text.push(line.into());
        self
    }

    /// Adds a field for programs. People don't see it.
    #[must_use]
    pub fn field(mut self, key: &str, value: impl Serialize) -> Self {
        self.fields.insert(key.to_owned(), serde_json::to_value(value).unwrap_or_default());
        self
    }

    /// Adds the fields of a report.
    #[must_use]
    pub fn fields(mut self, fields: impl IntoIterator<Item = (String, Value)>) -> Self {
        self.fields.extend(fields);
        self
    }

    /// The lines for people.
    pub fn text(&self) -> &[String] {
        &self.text
    }

    /// The fields for programs; `None` if they were printed already.
    pub fn into_fields(self) -> Option<FailureFields> {
        if self.printed { None } else { Some(self.fields) }
    }
}

/// The fields of a report, for the object that `--json` prints.
pub fn fields_of(report: &impl Serialize) -> Vec<(String, Value)> {
    match serde_json::to_value(report) {
        Ok(Value::Object(fields)) => fields.into_iter().collect(),
        _ => Vec::new(),
    }
}
