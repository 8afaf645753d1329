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
    /// What else `text` asks for, for a caller that follows advice without reading it. It is neither shown nor sent.
    #[serde(skip)]
    acts: Vec<AdvisedAct>,
}

impl NextStep {
    /// A step that takes this action.
    pub fn by(action: OperatorAction, text: impl Into<String>) -> Self {
        Self { text: text.into(), action: Some(action), acts: Vec::new() }
    }

    /// A step whose text asks for these acts, and has any command for them in it.
    pub fn asking_for(acts: impl IntoIterator<Item = AdvisedAct>, text: impl Into<String>) -> Self {
        Self { text: text.into(), action: None, acts: acts.into_iter().collect() }
    }

    /// What the text asks for, apart from `action`. A step from another process has nothing here.
    pub fn acts(&self) -> &[AdvisedAct] {
        &self.acts
    }
}

impl From<String> for NextStep {
    fn from(text: String) -> Self {
        Self { text, action: None, acts: Vec::new() }
    }
}

impl From<&str> for NextStep {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

/// Something that the command line itself advises. Numbers are the ids of brokers or controllers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AdvisedAct {
    /// Start the controllers' machines that are down.
    StartMachines,
    /// Start our controllers, and go no further.
    StartControllers,
    /// Stop the controllers, and move their data directories aside.
    SetLogsAside,
    /// Have a controller that has lost its log fetch the leader's.
    ReplaceLog {
        /// The controller.
        controller: i32,
        /// Whether a rollback must be called off by the same command.
        cancels_rollback: bool,
    },
    /// Roll back what is left of an earlier attempt, and begin again.
    BeginAnew,
    /// Start the brokers that are down.
    StartBrokers,
    /// Start this broker, or remove what keeps it out of the cluster.
    BringBrokerBack(i32),
    /// Move the replicas of this broker to others, if it is gone for good.
    MoveReplicas(i32),
    /// Retire this broker, if it is gone for good.
    RetireBroker(i32),
    /// Remove the registration of this broker with Kafka's own tool.
    UnregisterBroker(i32),
    /// Roll back without this broker.
    LeaveBrokerBehind(i32),
    /// Roll back brokers in KRaft mode, if they certainly have no controllers.
    ReturnStrandedBrokers,
    /// Make the edits of a file that a broker no longer reads in the one that it does read.
    RepeatEdits {
        /// The file that the broker reads.
        location: String,
        /// The settings that were edited.
        keys: Vec<String>,
    },
    /// Undo the edits of a file for KRaft mode that can't be carried back.
    UndoEdits {
        /// That file.
        location: String,
    },
}

/// Something that an operator asks of the program that runs the controllers.
///
/// Controllers send these, and a reader fails on one that it does not know. So advice that only the command line gives
/// is an [`AdvisedAct`].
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_is_sent_with_its_text_and_its_action_alone() {
        let step = NextStep::asking_for([AdvisedAct::RetireBroker(4)], "retire it");
        let sent = serde_json::to_string(&step).unwrap();
        assert_eq!(sent, r#"{"text":"retire it","action":null}"#);
        assert_eq!(serde_json::from_str::<NextStep>(&sent).unwrap(), "retire it".into());
    }
}
