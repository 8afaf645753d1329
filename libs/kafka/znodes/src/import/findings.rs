//! The findings of an import, besides the records.

use std::fmt;

use metadata_core::foreign_text::PrintableText;

use super::remedy::ImportRemedy;
use crate::znode::path::ZnodeKind;

/// How many problems, and how many warnings, are kept with their text; all of them are counted.
pub const PROBLEMS_KEPT_MAX: usize = 1000;

/// Something that must be repaired in ZooKeeper before the import can succeed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ImportProblem {
    /// The znode.
    pub path: String,
    /// What is wrong.
    pub reason: String,
    /// What repairs it.
    pub remedy: ImportRemedy,
}

/// Why a znode or a property can't be converted to records, and how to repair it.
#[derive(Debug)]
pub(super) struct ImportFault {
    pub(super) reason: String,
    pub(super) remedy: ImportRemedy,
}

/// The consequence that an [`ImportWarning`] warns of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ImportConcern {
    /// It is left out of the copy, or copied differently.
    NotCopied,
    /// It is copied as it is, and Apache Kafka ignores it, or can't handle it in KRaft mode.
    Unsupported,
}

/// Something that doesn't prevent the import but that an operator should know.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ImportWarning {
    /// What to expect.
    pub concern: ImportConcern,
    /// The znode.
    pub path: String,
    /// What was found and how it was interpreted.
    pub reason: String,
}

impl fmt::Display for ImportProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.path, self.reason, self.remedy)
    }
}

impl fmt::Display for ImportWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.path, self.reason)
    }
}

/// Problems and warnings, in the order in which they were found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImportFindings {
    problems: Vec<ImportProblem>,
    problem_count: u64,
    warnings: Vec<ImportWarning>,
    warning_count: u64,
    /// Whether a faulty topic config is only a warning, so that the topic is imported without that config.
    pub(super) skips_bad_topic_configs: bool,
}

impl ImportFindings {
    /// The first problems, at most [`PROBLEMS_KEPT_MAX`].
    pub fn problems(&self) -> &[ImportProblem] {
        &self.problems
    }

    /// How many problems there are.
    pub(crate) fn problem_count(&self) -> u64 {
        self.problem_count
    }

    /// The first warnings, at most [`PROBLEMS_KEPT_MAX`].
    pub fn warnings(&self) -> &[ImportWarning] {
        &self.warnings
    }

    /// How many warnings there are.
    pub fn warning_count(&self) -> u64 {
        self.warning_count
    }

    pub(super) fn add_problem(&mut self, path: impl Into<String>, ImportFault { reason, remedy }: ImportFault) {
        let path = path.into();
        if self.skips_bad_topic_configs && matches!(ZnodeKind::of(&path), ZnodeKind::TopicConfig(_)) {
            return self.warn(path, reason);
        }
        self.problem_count += 1;
        if self.problems.len() < PROBLEMS_KEPT_MAX {
            self.problems.push(ImportProblem { path, reason, remedy });
        }
    }

    /// Warns of something that is left out of the copy, or copied differently.
    pub(super) fn warn(&mut self, path: impl Into<String>, reason: impl Into<String>) {
        self.add_warning(ImportConcern::NotCopied, path.into(), reason.into());
    }

    /// Warns of something that is copied as it is, but that Apache Kafka ignores or can't handle.
    pub(super) fn warn_unsupported(&mut self, path: impl Into<String>, reason: impl Into<String>) {
        self.add_warning(ImportConcern::Unsupported, path.into(), reason.into());
    }

    fn add_warning(&mut self, concern: ImportConcern, path: String, reason: String) {
        self.warning_count += 1;
        if self.warnings.len() < PROBLEMS_KEPT_MAX {
            self.warnings.push(ImportWarning { concern, path, reason });
        }
    }

    pub(super) fn into_warnings(self) -> Result<(Vec<ImportWarning>, u64), ImportError> {
        if self.problem_count == 0 {
            Ok((self.warnings, self.warning_count))
        } else {
            Err(ImportError { problems: self.problems, problem_count: self.problem_count })
        }
    }
}

/// ZooKeeper contains something that can't be imported. The text is a heading, and a line for each problem.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImportError {
    /// The first problems, at most [`PROBLEMS_KEPT_MAX`].
    pub problems: Vec<ImportProblem>,
    /// How many there are.
    pub problem_count: u64,
}

impl fmt::Display for ImportError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.problem_count {
            1 => f.write_str("ZooKeeper holds something that can't be copied; repair it, then run again:")?,
            count => {
                write!(f, "ZooKeeper holds {count} things that can't be copied; repair them, then run again:")?;
            }
        }
        for problem in &self.problems {
            write!(f, "\n  {}", PrintableText(problem))?;
        }
        match self.problem_count - self.problems.len() as u64 {
            0 => Ok(()),
            unlisted => write!(f, "\n  and {unlisted} more"),
        }
    }
}

impl std::error::Error for ImportError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_problems_are_counted_and_only_some_kept() {
        let mut findings = ImportFindings::default();
        for number in 0..PROBLEMS_KEPT_MAX + 5 {
            findings.add_problem(
                format!("/{number}"),
                ImportFault { reason: "reason".to_owned(), remedy: ImportRemedy::Delete },
            );
        }
        assert_eq!(findings.problems().len(), PROBLEMS_KEPT_MAX);
        let error = findings.into_warnings().unwrap_err();
        assert_eq!(error.problem_count, PROBLEMS_KEPT_MAX as u64 + 5);
        let text = error.to_string();
        let (heading, lines) = text.split_once('\n').unwrap();
        assert_eq!(heading, "ZooKeeper holds 1005 things that can't be copied; repair them, then run again:");
        assert!(lines.starts_with("  /0: reason: delete it\n  /1:") && lines.ends_with("\n  and 5 more"), "{text}");
    }
}
