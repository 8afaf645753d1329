//! The controllers' machines, and the log that a majority of them agrees on.

use std::collections::{BTreeMap, BTreeSet};

use control_protocol::ProgramBuild;
use control_protocol::record::{RecordChange, RecordCursor, RecordPage, RecordWriteOutcome, StoredRecordEntry};
use restart_control::roll::{PermitRenewals, RollLedger};
use rollout::port::DataDirState::{self, Absent, HandedOver, KafkaInCharge, KafkaStarted, Ours, RolledBack};

pub(crate) const CONTROLLER_IDS: [i32; 3] = [3000, 3001, 3002];

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LogPhase {
    /// A broker is the controller.
    #[default]
    Waiting,
    InCharge,
    Finalized,
    HandedOver,
}

/// The program on a machine, compared with the one that the operator runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(not(test), expect(dead_code, reason = "only the tests of updates have other builds"))]
pub(crate) enum SimBuild {
    Older,
    Own,
    Newer,
}

impl SimBuild {
    pub(crate) fn name(self) -> ProgramBuild {
        let other = match self {
            Self::Older => "0.0.1".parse().ok(),
            Self::Own => None,
            Self::Newer => "99.0.0".parse().ok(),
        };
        other.unwrap_or_else(|| ProgramBuild::own().clone())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BuildFault {
    Crashes,
    ServesNoBroker,
}

pub(crate) struct SimController {
    pub(crate) is_off: bool,
    pub(crate) is_dead: bool,
    pub(crate) data_dir: DataDirState,
    /// The number of the log that it follows, and the last phase that it has heard of.
    pub(crate) log: Option<(u32, LogPhase)>,
    pub(crate) has_program: bool,
    pub(crate) build: SimBuild,
    /// The program from before an unfinished update.
    pub(crate) kept_build: Option<SimBuild>,
    /// What the operator's build does on this machine.
    pub(crate) own_build_fault: Option<BuildFault>,
    /// Whether its controller works, and does not answer the operator.
    pub(crate) is_silent: bool,
    pub(crate) has_files_set_aside: bool,
    /// Whether our controller runs whenever the machine does.
    pub(crate) is_started: bool,
    /// Whether the machine starts Kafka's controller by itself.
    pub(crate) is_armed: bool,
}

impl SimController {
    pub(crate) const EMPTY: Self = Self {
        is_off: false,
        is_dead: false,
        data_dir: Absent,
        log: None,
        has_program: false,
        build: SimBuild::Own,
        kept_build: None,
        own_build_fault: None,
        is_silent: false,
        has_files_set_aside: false,
        is_started: false,
        is_armed: false,
    };

    pub(crate) fn runs(&self) -> bool {
        !self.is_off && self.is_started && self.data_dir == Ours && !self.has_fault(BuildFault::Crashes)
    }

    pub(crate) fn has_fault(&self, fault: BuildFault) -> bool {
        self.build == SimBuild::Own && self.own_build_fault == Some(fault)
    }

    pub(crate) fn set_log_aside(&mut self) {
        self.data_dir = Absent;
        self.log = None;
        self.is_started = false;
    }

    pub(crate) fn hand_over(&mut self) {
        self.data_dir = HandedOver;
        self.has_files_set_aside = true;
        self.is_started = false;
    }
}

#[derive(Default)]
pub(crate) struct SimQuorum {
    pub(crate) machines: BTreeMap<i32, SimController>,
    /// Counts the logs. Each rollback ends one.
    pub(crate) number: u32,
    pub(crate) phase: LogPhase,
    pub(crate) are_features_raised: bool,
    pub(crate) voters: BTreeSet<i32>,
    /// The members whose directory is known. With another one they are refused.
    pub(crate) known: BTreeSet<i32>,
    pub(crate) leader: Option<i32>,
    pub(crate) ledger: RollLedger,
    pub(crate) renewals: PermitRenewals,
    pub(crate) record: BTreeMap<String, StoredRecordEntry>,
}

impl SimQuorum {
    pub(crate) fn new() -> Self {
        Self {
            machines: CONTROLLER_IDS.map(|id| (id, SimController::EMPTY)).into(),
            voters: CONTROLLER_IDS.into(),
            ..Self::default()
        }
    }

    fn find_revision(&self) -> u64 {
        self.record.values().map(|entry| entry.revision).max().unwrap_or_default()
    }

    pub(crate) fn read_record(&self, after: &RecordCursor) -> RecordPage {
        let next = RecordCursor { log: self.number.to_string(), revision: self.find_revision() };
        let known = if after.log == next.log { after.revision } else { 0 };
        let entries = self.record.values().filter(|entry| entry.revision > known).cloned().collect();
        RecordPage { entries, next, is_last: true }
    }

    pub(crate) fn write_record(&mut self, log: &str, changes: &[RecordChange]) -> RecordWriteOutcome {
        let is_current =
            |change: &RecordChange| self.record.get(&change.key).map(|entry| entry.revision) == change.replaces;
        if log != self.number.to_string() || !changes.iter().all(is_current) {
            return RecordWriteOutcome::Conflict;
        }
        let first_revision = self.find_revision() + 1;
        for (revision, RecordChange { key, value, .. }) in (first_revision..).zip(changes.iter().cloned()) {
            self.record.insert(key.clone(), StoredRecordEntry { key, revision, value });
        }
        RecordWriteOutcome::Written { first_revision }
    }

    pub(crate) fn has_log(&self, id: i32) -> bool {
        self.machines[&id].log.is_some_and(|(number, _)| number == self.number)
    }

    pub(crate) fn is_following(&self, id: i32) -> bool {
        self.machines[&id].runs() && self.voters.contains(&id) && self.has_log(id)
    }

    pub(crate) fn has_kafka_leader(&self) -> bool {
        self.machines
            .values()
            .filter(|machine| !machine.is_off && matches!(machine.data_dir, KafkaStarted | KafkaInCharge))
            .count()
            >= 2
    }

    /// Ends the log. A controller that does not follow now never hears of that.
    pub(crate) fn roll_back(&mut self) {
        let following = CONTROLLER_IDS.map(|id| self.is_following(id));
        for (machine, _) in self.machines.values_mut().zip(following).filter(|(_, is_following)| *is_following) {
            machine.data_dir = RolledBack;
            machine.is_started = false;
        }
        self.begin_new_log();
    }

    fn begin_new_log(&mut self) {
        *self = Self { machines: std::mem::take(&mut self.machines), number: self.number + 1, ..Self::new() };
    }

    /// Elects a leader if that is due, and brings its followers up to date.
    pub(crate) fn advance(&mut self) {
        // A log is gone once most voters have lost it, or all that ever had it.
        let lost = self.known.iter().filter(|id| !self.has_log(**id)).count();
        if self.phase == LogPhase::Waiting && (lost >= 2 || lost > 0 && lost == self.known.len()) {
            self.begin_new_log();
        }
        for (id, machine) in &mut self.machines {
            if machine.runs() && machine.log.is_none() && self.voters.contains(id) && self.known.insert(*id) {
                machine.log = Some((self.number, LogPhase::Waiting));
            }
        }
        let following: Vec<_> = CONTROLLER_IDS.into_iter().filter(|id| self.is_following(*id)).collect();
        let has_majority = 2 * following.len() > self.voters.len();
        let leader = match self.leader {
            _ if !has_majority => None,
            Some(leader) if following.contains(&leader) => Some(leader),
            _ => following.first().copied(),
        };
        if leader != self.leader {
            self.leader = leader;
            self.renewals = PermitRenewals::default();
        }
        let has_kafka_leader = self.has_kafka_leader();
        for (id, machine) in self.machines.iter_mut().filter(|(_, machine)| !machine.is_off) {
            match machine.data_dir {
                Ours if leader.is_some() && following.contains(id) => {
                    machine.log = Some((self.number, self.phase));
                    if self.phase == LogPhase::HandedOver {
                        machine.hand_over();
                    }
                }
                HandedOver if machine.is_armed => machine.data_dir = KafkaStarted,
                KafkaStarted if has_kafka_leader => machine.data_dir = KafkaInCharge,
                _ => {}
            }
        }
        self.leader.take_if(|_| self.phase == LogPhase::HandedOver);
    }
}
