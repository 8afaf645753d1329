//! The evidence about the clients in the record of the migration. Pure, apart from the methods of [`Rollout`].
//!
//! An *attempt* begins with the readings before its first restart. The counts of earlier attempts stay in the record, and
//! are ignored. The clients that they have shown are not.

use std::collections::BTreeMap;

use checks::ClientSoftware;
use control_protocol::verdict::RollCall;
use control_protocol::{AuditEntry, ClientRequestCounts};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use serde::{Deserialize, Serialize};

use super::baseline::{BrokerBaseline, ClusterBaseline};
use super::rows::{ClientEvidence, EarlierClients};
use super::tally::BrokerHistory;
use crate::Rollout;
use crate::port::ClientReading;
use crate::record::{BaselineMoment, ClientIdentity, MigrationRecord, RecordEntry, RecordedClient};

/// Each controller's counts, by the name of its machine.
pub(super) type ControllerCounts = BTreeMap<String, ClientRequestCounts>;

/// The two roll calls that the report keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum KeptRollCall {
    BeforeFinalize,
    AfterFinish,
}

impl KeptRollCall {
    fn describe(self) -> &'static str {
        match self {
            Self::BeforeFinalize => "roll call before finalize",
            Self::AfterFinish => "roll call after the hand-over",
        }
    }
}

impl MigrationRecord {
    fn list_baselines(&self) -> impl Iterator<Item = (NodeId, BaselineMoment, i64, &ClientReading)> {
        self.list_below("baseline/").filter_map(|entry| match entry {
            RecordEntry::Baseline { broker, moment, taken_ms, reading } => Some((*broker, *moment, *taken_ms, reading)),
            _ => None,
        })
    }

    /// Whether this is the Java client of the brokers' old release, with which they connect to each other.
    pub fn is_old_brokers_software(&self, software: &ClientSoftware) -> bool {
        let mut counters = self.list_baselines().filter_map(|(.., reading)| reading.counters.as_ref().ok());
        counters.any(|counters| software.is_java_of(&counters.release))
    }

    /// When the latest attempt began; 0 before the first.
    fn find_attempt_start(&self) -> i64 {
        let firsts = self.list_baselines().filter(|(_, moment, ..)| *moment == BaselineMoment::First);
        firsts.map(|(_, _, taken_ms, _)| taken_ms).max().unwrap_or_default()
    }

    /// The time of the baseline that this broker's present counts follow.
    fn find_history_start(&self, id: NodeId) -> i64 {
        let own = self.list_baselines().filter(|(broker, ..)| *broker == id);
        own.map(|(_, _, taken_ms, _)| taken_ms).fold(self.find_attempt_start(), i64::max)
    }

    /// Adds the readings of brokers in ZooKeeper mode. Unless `is_any_migrated`, they begin an attempt.
    pub(super) fn add_baselines(&mut self, readings: Vec<(NodeId, ClientReading)>, is_any_migrated: bool, now_ms: i64) {
        // They must count as later than all that is known, even if another operator's clock is ahead of ours.
        let times = self.list_baselines().map(|(_, _, taken_ms, _)| taken_ms);
        let latest_ms = times.chain(self.list_clients().iter().map(|client| client.first_read_ms)).max();
        let taken_ms = now_ms.max(latest_ms.unwrap_or_default().saturating_add(1));
        for (broker, reading) in readings {
            if !is_any_migrated {
                self.add_baseline(broker, BaselineMoment::First, (taken_ms, now_ms), reading.clone());
            }
            self.add_baseline(broker, BaselineMoment::Last, (taken_ms, now_ms), reading);
        }
    }

    /// The software gets entries of its own, because the next attempt replaces the reading.
    pub(super) fn add_baseline(
        &mut self,
        broker: NodeId,
        moment: BaselineMoment,
        (taken_ms, first_read_ms): (i64, i64),
        reading: ClientReading,
    ) {
        let connections = reading.counters.iter().flat_map(|counters| &counters.connections);
        for (software, _) in connections.filter(|(software, _)| software.is_named()) {
            let identity = ClientIdentity::Software(software.clone());
            self.add_client(RecordedClient { identity, first_read_ms, was_served: false });
        }
        self.add(RecordEntry::Baseline { broker, moment, taken_ms, reading });
    }

    pub(super) fn read_baseline(&self) -> ClusterBaseline {
        let mut baseline = ClusterBaseline::default();
        let mut firsts = BTreeMap::new();
        for (id, moment, _, reading) in self.list_baselines() {
            match moment {
                BaselineMoment::First => _ = firsts.insert(id, reading.clone()),
                BaselineMoment::Last => {
                    baseline.add(id, &BrokerBaseline { first: firsts.remove(&id), last: reading.clone() })
                }
            }
        }
        baseline
    }

    pub(super) fn read_history(&self, id: NodeId) -> BrokerHistory {
        let start_ms = self.find_history_start(id);
        let mut history = BrokerHistory::default();
        let tallies = format!("tally/{id}/");
        let hand_over = format!("hand-over/{id}");
        for entry in self.list_below(&tallies).chain(self.list_below(&hand_over)) {
            match entry {
                RecordEntry::Tally { process, follows_ms, tally, .. } if *follows_ms >= start_ms => {
                    history.processes.insert(process.clone(), tally.clone());
                }
                RecordEntry::HandOver { broker, follows_ms, errors } if *broker == id && *follows_ms >= start_ms => {
                    history.hand_over.clone_from(errors);
                }
                _ => {}
            }
        }
        history
    }

    pub(super) fn add_history(&mut self, broker: NodeId, history: &BrokerHistory) {
        self.add_history_after(broker, history, self.find_history_start(broker));
    }

    pub(super) fn add_history_after(&mut self, broker: NodeId, history: &BrokerHistory, follows_ms: i64) {
        for (process, tally) in &history.processes {
            self.add(RecordEntry::Tally { broker, process: process.clone(), follows_ms, tally: tally.clone() });
        }
        self.add(RecordEntry::HandOver { broker, follows_ms, errors: history.hand_over.clone() });
    }

    fn list_controller_counts(&self) -> impl Iterator<Item = (&String, i64, &ClientRequestCounts)> {
        self.list_below("controller/").filter_map(|entry| match entry {
            RecordEntry::ControllerCounts { host, noted_ms, counts } => Some((host, *noted_ms, counts)),
            _ => None,
        })
    }

    /// The controllers' counts in this attempt. If one has begun to count again, its earlier counts get a name of their own.
    pub(super) fn read_controller_counts(&self) -> ControllerCounts {
        let start_ms = self.find_attempt_start();
        let mut noted = Vec::from_iter(self.list_controller_counts().filter(|(_, noted_ms, _)| *noted_ms >= start_ms));
        noted.sort_by_key(|(_, _, counts)| counts.since);

        let mut all = ControllerCounts::new();
        for (host, _, counts) in noted {
            let Some(earlier) = all.insert(host.clone(), counts.clone()) else { continue };
            if earlier != (ClientRequestCounts { since: earlier.since, ..ClientRequestCounts::default() }) {
                all.insert(format!("{host} (counted from {})", earlier.since), earlier);
            }
        }
        all
    }

    pub(super) fn add_controller_counts(&mut self, host: &str, counts: &ClientRequestCounts, now_ms: i64) {
        let start_ms = self.find_attempt_start();
        let known =
            self.list_controller_counts().find(|(other, _, known)| *other == host && known.since == counts.since);
        let noted_ms = match known {
            Some((_, noted_ms, known)) if known == counts && noted_ms >= start_ms => return,
            Some((_, noted_ms, _)) => now_ms.max(noted_ms.saturating_add(1)),
            None => now_ms,
        };
        let noted_ms = noted_ms.max(start_ms);
        self.add(RecordEntry::ControllerCounts { host: host.to_owned(), noted_ms, counts: counts.clone() });
    }

    /// What is known of the clients beyond the readings of this attempt.
    pub(super) fn read_earlier_clients(&self) -> EarlierClients {
        let start_ms = self.find_attempt_start();
        let mut earlier =
            EarlierClients { are_some_left_out: self.has_left_out_clients(), ..EarlierClients::default() };
        for RecordedClient { identity, first_read_ms, was_served } in self.list_clients() {
            match identity {
                ClientIdentity::Software(software) | ClientIdentity::Listed { software, .. } => {
                    let set = if *was_served { &mut earlier.served } else { &mut earlier.seen };
                    if software.is_named() && !set.contains(software) {
                        set.insert(software.clone());
                    }
                }
                ClientIdentity::Refused { refusal, client } if *first_read_ms < start_ms => {
                    earlier.refused.entry(refusal.clone()).or_default().insert(client.clone());
                }
                ClientIdentity::Refused { .. } => {}
            }
        }
        earlier
    }

    /// Adds the clients that the migrated brokers have seen, and those that are refused in a new way.
    pub(super) fn add_clients_of(&mut self, evidence: &ClientEvidence, now_ms: i64) {
        let first_read_ms = now_ms.max(self.find_attempt_start());
        let served = evidence.list_served_software();
        for broker in evidence.brokers.values() {
            for software in broker.total.served.iter().chain(&broker.total.doubtful) {
                let identity = ClientIdentity::Software(software.clone());
                self.add_client(RecordedClient { identity, first_read_ms, was_served: served.contains(software) });
            }
        }
        for (refusal, tally) in evidence.list_new_refusals() {
            let mut clients = Vec::from_iter(tally.clients.into_keys().map(Some));
            if clients.is_empty() {
                clients.push(None);
            }
            for client in clients {
                let identity = ClientIdentity::Refused { refusal: refusal.clone(), client };
                self.add_client(RecordedClient { identity, first_read_ms, was_served: false });
            }
        }
    }

    fn list_roll_calls(&self) -> impl Iterator<Item = (KeptRollCall, &AuditEntry)> {
        self.list_below("roll-call/").filter_map(|entry| match entry {
            RecordEntry::RollCall { which, entry } => Some((*which, entry)),
            _ => None,
        })
    }
}

impl Rollout<'_> {
    /// Records the readings of brokers in ZooKeeper mode as their baselines.
    ///
    /// # Errors
    /// They can't be stored. No broker may be restarted then, because that erases what was read.
    pub(crate) async fn save_baselines(
        &self,
        readings: Vec<(NodeId, ClientReading)>,
        is_any_migrated: bool,
    ) -> Result<(), Failure> {
        if readings.is_empty() {
            return Ok(());
        }
        self.fetch_record().await?;
        self.record.copy.borrow_mut().add_baselines(readings, is_any_migrated, self.console.read_clock().0);
        self.share_record().await
    }

    /// Records a roll call in the format of an audit log entry, so that it reaches the report together with the audit log.
    pub(crate) async fn save_roll_call(&self, which: KeptRollCall, roll_call: RollCall) -> Result<(), Failure> {
        let earlier_ms = self.record.copy.borrow().list_roll_calls().map(|(_, entry)| entry.at_ms).max();
        let entry = AuditEntry {
            build: Some(control_protocol::ProgramBuild::own().clone()),
            at_ms: self.console.read_clock().0.max(earlier_ms.unwrap_or_default().saturating_add(1)),
            operator: self.console.name_operator(),
            command: which.describe().to_owned(),
            brokers: Vec::new(),
            result: Some(super::headline::summarize(&roll_call)),
            roll_call: Some(roll_call),
        };
        self.record.copy.borrow_mut().add(RecordEntry::RollCall { which, entry });
        self.share_record().await
    }

    /// A roll call in this run's copy of the record.
    pub(crate) fn load_roll_call(&self, which: KeptRollCall) -> Option<RollCall> {
        let record = self.record.copy.borrow();
        record.list_roll_calls().find(|(kept, _)| *kept == which)?.1.roll_call.clone()
    }

    /// The kept roll calls as lines of an audit log.
    pub(crate) fn read_roll_call_entries(&self) -> Vec<u8> {
        let mut lines = Vec::new();
        for (_, entry) in self.record.copy.borrow().list_roll_calls() {
            lines.push(b'\n');
            lines.extend(serde_json::to_vec(entry).unwrap_or_default());
        }
        lines
    }
}
