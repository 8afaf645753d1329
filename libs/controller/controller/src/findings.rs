//! The check before a migration.

use std::fmt;
use std::str::FromStr;

use diagnostics::Severity;
use metadata_core::foreign_text::PrintableText;

use crate::{ControllerConfig, Failure};

/// Finds what would go wrong in a migration with this file, as `zk2kraft check` does without the brokers' machines. It reads ZooKeeper
/// and asks the brokers, and needs no running controller. It changes nothing, so it can be cancelled at any time.
///
/// The most serious findings come first. Those in the file's `zk2kraft.accept` are left out. You don't have to call this to be safe,
/// because a takeover refuses the same blockers.
///
/// # Errors
/// ZooKeeper can't be read. A blocker is a finding, and not an error.
pub async fn check(config: &ControllerConfig) -> Result<Vec<Finding>, Failure> {
    let checked = controller_engine::check_cluster(&config.settings, &Default::default()).await.map_err(Failure::of)?;
    Ok(checked.findings.into_iter().map(Finding).collect())
}

/// Something that [`check`] has found. `Display` has the subject, the cause and the remedy.
#[derive(Debug, Clone)]
pub struct Finding(checks::Finding);

impl Finding {
    /// Its kind, as in `docs/reference/cli/check.md`.
    pub fn code(&self) -> &'static str {
        self.0.code.name()
    }

    /// Whether it prevents the migration. Otherwise it is a warning or a note.
    pub fn is_blocker(&self) -> bool {
        self.0.severity == Severity::Blocker
    }

    /// What it concerns, for example `topic orders`.
    pub fn subject(&self) -> String {
        self.0.subject.to_string()
    }

    /// What to accept in order to go on, each as `CODE:THING`. A blocker without any must be repaired.
    pub fn acceptances(&self) -> Vec<String> {
        self.0.accept.iter().map(ToString::to_string).collect()
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let checks::Finding { cause, remedy, .. } = &self.0;
        write!(f, "{}: {cause}", PrintableText(self.subject()))?;
        if remedy.is_empty() { Ok(()) } else { write!(f, "; {remedy}") }
    }
}

/// The findings that one call accepts, beside those in the file's `zk2kraft.accept`. The default is none. It is parsed from a text
/// such as `TOO_FEW_REPLICAS:orders,BROKER_NOT_ASKED:*`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AcceptedFindings(pub(crate) diagnostics::AcceptedFindings);

impl FromStr for AcceptedFindings {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        text.parse().map(Self).map_err(|error| Failure::of(diagnostics::Failure::usage(format!("{error}"))))
    }
}
