//! The findings of a part.

use std::collections::BTreeMap;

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

/// The findings of a part. The part passes if it has checked something, and has found no problem.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PartFindings {
    lines: Vec<String>,
    fields: FailureFields,
    checks: BTreeMap<String, u64>,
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

    /// Counts one check of a promise, which has found `problem` unless it `holds`.
    pub fn check(&mut self, promise: &str, holds: bool, problem: impl Into<String>) {
        self.count_checks(promise, 1);
        if !holds {
            self.add_problem(problem);
        }
    }

    /// Counts the things for which a promise was checked. If there were none, the part has not run completely.
    pub fn count_checks(&mut self, promise: &str, things: impl TryInto<u64>) {
        match things.try_into() {
            Ok(things @ 1..) => *self.checks.entry(promise.to_owned()).or_default() += things,
            _ => self.add_not_run(format!("this was not checked for anything: {promise}")),
        }
    }

    /// Adds a problem that one of the counted checks has found.
    pub fn add_problem(&mut self, what: impl Into<String>) {
        self.broken.push(what.into());
    }

    /// Adds something that should have run and did not.
    pub fn add_not_run(&mut self, what: impl Into<String>) {
        self.not_run.push(what.into());
    }

    pub(crate) fn verdict(&self) -> RunVerdict {
        RunVerdict::of(self.broken.is_empty(), self.list_not_run().is_empty())
    }

    /// The lines for people.
    pub fn lines(&self) -> &[String] {
        &self.lines
    }

    /// The fields for programs.
    pub fn fields(&self) -> &FailureFields {
        &self.fields
    }

    /// How often each promise was checked.
    pub fn checks(&self) -> &BTreeMap<String, u64> {
        &self.checks
    }

    /// The problems.
    pub fn what_is_broken(&self) -> &[String] {
        &self.broken
    }

    /// Everything that did not run.
    pub fn list_not_run(&self) -> Vec<String> {
        if self.checks.is_empty() && self.not_run.is_empty() {
            return vec!["it has checked nothing".to_owned()];
        }
        self.not_run.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_holds_only_if_each_of_its_promises_was_checked_for_something() {
        use RunVerdict::{Broken, Holds, NotRun};
        // How many messages were read in each run, and the result of another check.
        let rows: [(&[u64], Option<bool>, RunVerdict); 6] = [
            (&[], None, NotRun),
            (&[9], None, Holds),
            (&[], Some(true), Holds),
            (&[0], Some(true), NotRun),
            (&[9, 0], None, NotRun),
            (&[9], Some(false), Broken),
        ];
        for (messages, has_leader, expected) in rows {
            let mut findings = PartFindings::new();
            for count in messages {
                findings.count_checks("a message is there", *count);
            }
            if let Some(holds) = has_leader {
                findings.check("there is a leader", holds, "there is none");
            }
            assert_eq!(findings.verdict(), expected, "{messages:?}, {has_leader:?}");
        }
    }
}
