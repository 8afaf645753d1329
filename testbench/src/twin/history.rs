//! What happens to both clusters. Any selection of a history's steps is a history too, so that it can be shrunk.

use std::fmt;

use super::request::{ClientLibrary, RequestUser, TwinRequest};
use super::settings::TwinSettings;

/// The number of brokers in each cluster, with ids from 0.
pub(super) const BROKERS: i32 = 3;

/// Everything that a seed determines.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct TwinHistory {
    pub(super) seed: u64,
    pub(super) settings: TwinSettings,
    /// Each with its number in the whole history, from 1.
    pub(super) steps: Vec<(usize, HistoryStep)>,
    pub(super) is_whole: bool,
}

impl TwinHistory {
    /// The same with only the steps of these numbers.
    pub(super) fn only(&self, numbers: &[usize]) -> Self {
        let steps = self.steps.iter().filter(|(number, _)| numbers.contains(number)).cloned().collect();
        Self { steps, is_whole: false, ..self.clone() }
    }
}

/// How far the migrated cluster has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TwinStage {
    ZooKeeper,
    /// The controllers run, and wait for the takeover, or for the brokers to get migration settings.
    Prepared,
    /// They govern, and the brokers with ids below this number run in KRaft mode.
    DualWrite(i32),
    Finalized,
    /// Kafka 4's own controller governs.
    HandedOver,
    /// `metadata.version` is Kafka 4's.
    Upgraded,
}

impl TwinStage {
    pub(super) const TAKEN_OVER: Self = Self::DualWrite(0);
    pub(super) const FIRST_RESTART: Self = Self::DualWrite(1);

    pub(super) fn next(self) -> Self {
        match self {
            Self::ZooKeeper => Self::Prepared,
            Self::Prepared => Self::TAKEN_OVER,
            Self::DualWrite(BROKERS) => Self::Finalized,
            Self::DualWrite(moved) => Self::DualWrite(moved + 1),
            Self::Finalized => Self::HandedOver,
            Self::HandedOver | Self::Upgraded => Self::Upgraded,
        }
    }

    pub(super) fn runs_in_kraft_mode(self, broker: i32) -> bool {
        self > Self::DualWrite(broker)
    }
}

/// One thing that happens. A step that makes no sense at its stage is counted as skipped.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum HistoryStep {
    Request(ClientLibrary, RequestUser, TwinRequest),
    /// A tool writes a request into ZooKeeper, as Kafka's scripts did with `--zookeeper`.
    OldTool(TwinRequest),
    /// A broker has a fault until [`HistoryStep::Heal`], or until the next one begins.
    Begin(i32, BrokerFault),
    Heal,
    /// Something that is over at the end of its step.
    Incident(TwinIncident),
    /// The migrated cluster goes on to its next stage. A fault lasts through that, unless the program refuses.
    Advance,
    /// `migrate --trial`.
    Trial,
    /// `rollback`, perhaps after the controller has died.
    RollBack {
        without_controller: bool,
    },
}

/// What can be wrong with a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BrokerFault {
    Stopped,
    Killed,
    /// Killed, and back without its replicas.
    Emptied,
    Paused,
    /// It runs, but its session expires. A broker that sends heartbeats is paused instead.
    CutOffFromZooKeeper,
    /// The same, but only its requests are lost.
    CutOffOneWay,
    /// One of its two disks fails, and is replaced with an empty one.
    FailedDisk,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TwinIncident {
    /// This broker loses power and the end of its logs, and starts again.
    PowerCut(i32),
    /// The same while the migrated cluster has no controller.
    UnseenPowerCut(i32),
    /// An operator's cure: `delete /controller`, and a restart of the KRaft controller.
    NewController,
    /// Another: `deleteall /controller`, after which clients write, and ours overrule the broker that took the role.
    ForcedElection,
    /// The sessions of all brokers in ZooKeeper mode expire.
    ExpiredSessions,
    /// For some seconds ZooKeeper gets no request from the controllers, and a broker is restarted meanwhile.
    ControllersCutOff(i32),
}

impl HistoryStep {
    /// Whether later steps would happen at another stage without it.
    pub(super) fn changes_stage(&self) -> bool {
        matches!(self, Self::Advance | Self::RollBack { .. })
    }

    /// The stage of the migrated cluster after this step.
    pub(super) fn stage_after(&self, before: TwinStage) -> TwinStage {
        match (self, before) {
            (Self::Advance, _) => before.next(),
            (Self::RollBack { .. }, TwinStage::DualWrite(_)) => TwinStage::ZooKeeper,
            _ => before,
        }
    }

    /// Its group and its name in the report.
    pub(super) fn kind(&self) -> (&'static str, String) {
        let variant =
            |value: &dyn fmt::Debug| format!("{value:?}").chars().take_while(char::is_ascii_alphabetic).collect();
        match self {
            Self::Request(_, _, request) => ("requests", variant(request)),
            Self::OldTool(request) => ("old tools", variant(request)),
            Self::Begin(_, fault) => ("faults", variant(fault)),
            Self::Incident(incident) => ("faults", variant(incident)),
            Self::Heal | Self::Advance | Self::Trial | Self::RollBack { .. } => ("operator", variant(self)),
        }
    }
}
