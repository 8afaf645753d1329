//! The migration of one cluster, step by step. A [`Runbook`] is a pure function of what is [`Known`] of the cluster.
//!
//! - `known`: the facts;
//! - `steps`: what follows from them; `commands`: what to type;
//! - `text`: the runbook for a terminal. [`crate::report`] puts it on a page.

mod commands;
mod known;
mod steps;
#[cfg(test)]
mod tests;
mod text;

use metadata_core::foreign_text::ShellCommand;
use serde::{Serialize, Serializer};

pub use self::known::{Choices, Known, Reached};
pub(crate) use self::steps::{HALF_WAY, RETURN_BROKERS, ROLLBACK, WORST_CASE};
pub(crate) use self::text::in_hours;

/// Everything that is done in a migration. Its texts have code between backticks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Runbook {
    /// Machines, ports and accounts.
    pub needs: Vec<Need>,
    /// The steps, in order.
    pub steps: Vec<Step>,
    /// The restarts into KRaft mode, in order.
    pub restarts: Vec<Restart>,
}

/// Something that must be there before the controllers start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Need {
    /// For example `Ports`.
    pub thing: &'static str,
    /// What is needed of it.
    pub what: String,
}

/// A step of the migration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Step {
    /// When it is due.
    pub when: When,
    /// What is done.
    pub what: String,
    /// What must hold before it.
    pub requires: String,
    /// The commands to type.
    #[serde(serialize_with = "serialize_commands")]
    pub commands: Vec<ShellCommand>,
    /// What clients notice.
    pub clients: &'static str,
    /// How to go back from there, and how long that takes.
    pub back: String,
    /// How long the rest of it is expected to take; 0 if it is done, or not a part of the night.
    pub minutes: u64,
    /// Whether it is done.
    pub state: State,
}

fn serialize_commands<S: Serializer>(commands: &[ShellCommand], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(commands.iter().map(ToString::to_string))
}

/// Brokers that are restarted at the same time; or all that are done, or held back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Restart {
    /// The brokers' ids.
    pub brokers: Vec<i32>,
    /// Their rack and their machines, or why they are listed together.
    pub remark: String,
    /// Whether they run in KRaft mode.
    pub state: State,
}

/// When a step is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum When {
    /// Days or weeks before.
    Before,
    /// In the night of the migration, or in several nights.
    Night,
    /// Once the brokers have run well in KRaft mode for as long as the operator likes.
    Afterwards,
}

/// What the cluster shows of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// Its result is there.
    Done,
    /// Its result is not there yet.
    Open,
    /// It can't be done before something is fixed.
    Blocked,
    /// It leaves no trace in ZooKeeper or in the controllers' log, as a rehearsal, for example.
    Unknown,
}
