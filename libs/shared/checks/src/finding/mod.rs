//! Something that stands in the way of a migration, or that an operator should know before it.

mod accept_flag;
mod group;
mod refusal;
mod subject;

use std::sync::Arc;

use diagnostics::{Acceptance, AcceptedFindings, Code, Severity};
use metadata_core::foreign_text::PrintableText;
use serde::Serialize;

pub use self::accept_flag::format_acceptances;
pub use self::group::{FindingGroup, group_findings};
pub use self::refusal::refuse;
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
    /// What is wrong with the subject. The text does not name the subject, and reads the same for one subject as for
    /// many, so that [`group_findings`] can report it once.
    pub cause: String,
    /// What to do; empty if nothing must be done. Like the cause, it does not name the subject.
    pub remedy: String,
    /// What the operator has to accept in order to continue despite this finding. Empty if the finding is not a
    /// blocker, or if it can't be accepted and must be repaired.
    pub accept: Vec<Acceptance>,
    /// The full list of the things of which the cause only gives a count, such as the partitions of a broker that is
    /// down.
    pub affected: Vec<String>,
    /// The files that the remedy names.
    #[serde(skip)]
    pub files: Vec<RemedyFile>,
}

/// A file for one of Kafka's tools, or a script of their commands.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RemedyFile {
    /// Its path, relative to the operator's folder.
    pub path: String,
    /// Its content, which many findings may share.
    pub text: Arc<str>,
}

impl Finding {
    /// A finding of this kind. Line breaks in `cause` and `remedy` are escaped, because both may quote foreign text.
    pub fn new(
        code: Code,
        subject: impl Into<FindingSubject>,
        cause: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        let cause = PrintableText(cause.into()).to_string();
        let remedy = PrintableText(remedy.into()).to_string();
        Self::with_lines(code, subject.into(), cause, remedy)
    }

    /// The cause and the remedy on one line. Semicolons become commas, because lists of reasons are split at
    /// semicolons.
    pub fn sentence(&self) -> String {
        let on_one_line = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        let sentence = format!("{}: {}", on_one_line(&self.cause), on_one_line(&self.remedy));
        sentence.trim_end_matches(": ").replace("; ", ", ")
    }

    /// A finding whose texts have several lines. The caller must have escaped what they quote.
    pub(crate) fn with_lines(code: Code, subject: FindingSubject, cause: String, remedy: String) -> Self {
        let is_acceptable =
            code.severity() == Severity::Blocker && Code::ACCEPTABLE.iter().any(|(acceptable, _)| *acceptable == code);
        let accept = if is_acceptable { vec![Acceptance::new(code, subject.name_thing())] } else { Vec::new() };
        Self {
            severity: code.severity(),
            code,
            subject,
            cause,
            remedy,
            accept,
            affected: Vec::new(),
            files: Vec::new(),
        }
    }

    /// Makes the operator accept this finding by the names of these `things`, instead of the name of its subject.
    #[must_use]
    pub fn accepted_for(self, things: impl IntoIterator<Item: std::fmt::Display>) -> Self {
        Self { accept: things.into_iter().map(|thing| Acceptance::new(self.code, thing)).collect(), ..self }
    }

    /// The finding's code in machine-readable output: `CODE:THING`, or just `CODE` if the subject is a directory or
    /// free text.
    pub fn format_code(&self) -> String {
        match &self.subject {
            FindingSubject::Broker { .. }
            | FindingSubject::Topic(_)
            | FindingSubject::Znode(_)
            | FindingSubject::File(_) => {
                format!("{}:{}", self.code.name(), self.subject.name_thing())
            }
            FindingSubject::Directory(_) | FindingSubject::Other(_) => self.code.name().to_owned(),
        }
    }

    /// Whether the operator has given every acceptance that this finding requires.
    pub fn is_accepted(&self, accepted: &AcceptedFindings) -> bool {
        !self.accept.is_empty() && self.accept.iter().all(|acceptance| accepted.includes(acceptance))
    }
}
