//! The migration of one cluster, step by step. A [`Runbook`] is a pure function of the cluster's [`RunbookFacts`], and
//! [`crate::report`] puts it on a page.
//!
//! - `facts`: what is known of the cluster;
//! - `steps`: the steps that follow from those facts;
//! - `summary`: what a change board reads first;
//! - `ports`: what firewalls must allow.

mod facts;
mod ports;
mod steps;
mod summary;

use metadata_core::foreign_text::ShellCommand;
use serde::{Serialize, Serializer};

pub use self::facts::{OperatorChoices, RunbookFacts};
pub use self::steps::format_minutes;
pub(crate) use self::steps::{PAUSE_NOTE, RETURN_BROKERS, ROLLBACK, WORST_CASE};

/// Everything that is done in a migration. Its texts have code between backticks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Runbook {
    /// The whole in a few sentences.
    pub summary: RunbookSummary,
    /// Machines, ports and accounts.
    pub needs: Vec<RunbookPrerequisite>,
    /// The steps, in order.
    pub steps: Vec<RunbookStep>,
    /// The restarts into KRaft mode, in order.
    pub restarts: Vec<RestartGroup>,
}

/// What those who approve a migration must know of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct RunbookSummary {
    /// The cluster as it is.
    pub from: String,
    /// The cluster as it will be, and what that takes.
    pub to: String,
    /// What the clients of this cluster will notice.
    pub clients: Vec<String>,
    /// When to go back, and how.
    pub abort: String,
}

/// Something that must be there before the controllers start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RunbookPrerequisite {
    /// The heading, for example `Ports`.
    pub thing: &'static str,
    /// The requirements under that heading.
    pub what: String,
}

/// A step of the migration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RunbookStep {
    /// What is done, and when.
    pub what: String,
    /// The command to type, on the operator's machine.
    #[serde(serialize_with = "serialize_command")]
    pub command: ShellCommand,
    /// What clients notice.
    pub clients: String,
    /// How to go back from there, and how long that takes.
    pub back: String,
    /// How long it is expected to take; 0 if it is outside the maintenance window.
    pub minutes: u64,
}

fn serialize_command<S: Serializer>(command: &ShellCommand, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(command)
}

/// Brokers that are restarted at the same time. All brokers that are down form a group too, and so do all that can't be
/// restarted safely.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RestartGroup {
    /// The brokers' ids.
    pub brokers: Vec<i32>,
    /// Their rack and their machines, or why they are listed together.
    pub remark: String,
}
