//! What an operator can do about a failure.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::{Acceptance, Code};

/// A next step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextStep {
    /// The step in words. It names no command, because a controller knows no command line, and makes sense without one.
    pub text: String,
    /// The action that carries the step out, if any. The command line shows its command for that after `text`.
    pub action: Option<OperatorAction>,
}

impl NextStep {
    /// A step that takes this action.
    pub fn by(action: OperatorAction, text: impl Into<String>) -> Self {
        Self { text: text.into(), action: Some(action) }
    }
}

impl From<String> for NextStep {
    fn from(text: String) -> Self {
        Self { text, action: None }
    }
}

impl From<&str> for NextStep {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

/// Something that an operator asks of the program that runs the controllers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OperatorAction {
    /// Show the status of the controllers.
    ShowStatus,
    /// Show the status of the controller with this data directory.
    ShowStatusOf(PathBuf),
    /// Show the records in this data directory or file.
    DumpLog(PathBuf),
    /// Take the brokers over.
    TakeOver,
    /// Check the cluster, and see what to do about each finding.
    CheckCluster,
    /// Wait until a restarted broker is back.
    AwaitBroker,
    /// Compare ZooKeeper with the log.
    Verify,
    /// Bring ZooKeeper in line with the log.
    Repair,
    /// Finalize the migration.
    Finalize,
    /// Hand the log over to Apache Kafka's controllers.
    HandOver,
    /// Call off a hand-over that is under way.
    CallOffHandOver,
    /// Take this data directory back from Kafka.
    TakeBack(PathBuf),
    /// Go on with the migration from wherever it is.
    Migrate,
    /// Go forward again although a rollback has begun.
    CancelRollback,
    /// Roll the migration back.
    RollBack,
    /// Roll it back with the log in this data directory.
    RollBackWith(PathBuf),
    /// Only plan the rollback.
    PlanRollback,
    /// Repeat the request, and accept these findings.
    Accept(Vec<Acceptance>),
    /// Start a controller with `ControllerOptions::overrule_zk_governed`.
    OverruleZooKeeper,
    /// Start a controller with `ControllerOptions::unserved_brokers`.
    ServeNoBrokers,
    /// Check a hand-over with a login at the brokers.
    LogInAtBrokers,
}

impl OperatorAction {
    /// Go on in spite of these findings.
    pub fn accept(all: impl IntoIterator<Item = Acceptance>) -> Self {
        Self::Accept(all.into_iter().collect())
    }

    /// Accepts a finding for each of these things.
    pub fn accept_for(code: Code, things: impl IntoIterator<Item: std::fmt::Display>) -> Self {
        Self::accept(things.into_iter().map(|thing| Acceptance::new(code, thing)))
    }
}

/// The steps for a ZooKeeper that differs from the log.
pub fn list_repair_steps() -> [NextStep; 2] {
    [
        NextStep::by(OperatorAction::Verify, "see where ZooKeeper differs from the log"),
        NextStep::by(OperatorAction::Repair, "make it equal to the log"),
    ]
}
