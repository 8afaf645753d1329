//! Something that stands in the way of a migration, or that an operator should know before it.

mod code;
mod group;
mod subject;

use metadata_core::foreign_text::PrintableText;
use serde::Serialize;

pub use self::code::{Code, Severity};
pub use self::group::{FindingGroup, group_findings};
pub use self::subject::{FindingSubject, summarize_subjects};

/// Something that an operator should know before a migration begins.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Finding {
    /// How much it matters.
    pub severity: Severity,
    /// The kind of the finding.
    pub code: Code,
    /// What it concerns, for example a broker or a znode.
    pub subject: FindingSubject,
    /// What is wrong with it. This does not name the subject, and reads the same for several of them, so that [`group_findings`]
    /// can say it once.
    pub cause: String,
    /// What to do; empty if nothing must be done. The same holds for it.
    pub remedy: String,
}

impl Finding {
    /// A finding of this kind. Line breaks in `cause` and `remedy` are escaped, because both may quote foreign text.
    pub fn new(
        code: Code,
        subject: impl Into<FindingSubject>,
        cause: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        let [cause, remedy] = [cause.into(), remedy.into()].map(|text| PrintableText(text).to_string());
        Self::with_lines(code, subject.into(), cause, remedy)
    }

    /// Cause and remedy on one line, without a semicolon, at which lists of reasons are split.
    pub fn sentence(&self) -> String {
        let words: Vec<_> = [self.cause.as_str(), &self.remedy]
            .iter()
            .map(|text| text.split_whitespace().collect::<Vec<_>>().join(" "))
            .collect();
        words.join(": ").trim_end_matches(": ").replace("; ", ", ")
    }

    /// A finding whose texts have several lines. The caller must have escaped what they quote.
    pub(crate) fn with_lines(code: Code, subject: FindingSubject, cause: String, remedy: String) -> Self {
        Self { severity: code.severity(), code, subject, cause, remedy }
    }
}
