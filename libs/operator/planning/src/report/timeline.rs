//! The history of a migration, from the metadata log of zk2kraft's controllers or of Kafka's own.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use checks::{FindingSubject, summarize_subjects};
use control_protocol::explain_store_error;
use data_directory::on_disk::PARTITION_DIR;
use diagnostics::Failure;
use kafka_log::{DumpItem, LogDump, RecordContent};
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, TimestampMs};
use metadata_core::image::LISTED_CONTROLLER_EPOCH;
use metadata_core::record::{ControlRecord, MetadataRecord, ZkMigrationState};
use serde::{Serialize, Serializer};

/// An event in a migration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct TimelineEvent {
    /// The time, in milliseconds since 1970, by the controller's clock.
    pub at_ms: i64,
    /// The offset in the log.
    pub offset: i64,
    /// What happened.
    pub what: TimelineEventKind,
}

/// What happened in a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimelineEventKind {
    /// The first controller was elected.
    FirstElection,
    /// Another controller was elected, in this epoch.
    LaterElection(KRaftLeaderEpoch),
    /// A broker registered in ZooKeeper mode.
    InZooKeeperMode(NodeId),
    /// A broker registered in KRaft mode.
    InKraftMode(NodeId),
    /// The copy finished, with this many records.
    Copied(u64),
    /// The migration is over.
    Finalized,
    /// The features were raised for the first time after the finalization.
    FeaturesRaised,
    /// A rollback was begun.
    RollbackBegun,
    /// The rollback was finished.
    RolledBack,
}

impl TimelineEventKind {
    /// If the event is a broker's registration: the broker, and the words that describe the registration.
    fn as_registration(self) -> Option<(NodeId, &'static str)> {
        match self {
            Self::InZooKeeperMode(id) => Some((id, "registered in ZooKeeper mode")),
            Self::InKraftMode(id) => Some((id, "registered in KRaft mode")),
            _ => None,
        }
    }
}

impl fmt::Display for TimelineEventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::FirstElection => f.write_str("the first controller was elected"),
            Self::LaterElection(epoch) => write!(f, "another controller was elected, in epoch {epoch}"),
            Self::InZooKeeperMode(id) | Self::InKraftMode(id) => {
                write!(f, "broker {id} {}", self.as_registration().map_or("", |(_, mode)| mode))
            }
            Self::Copied(records) => {
                write!(f, "{records} records were copied from ZooKeeper, and dual-write began")
            }
            Self::Finalized => f.write_str("finalized: ZooKeeper is no longer written to"),
            Self::FeaturesRaised => f.write_str("the features were raised to those of the new release"),
            Self::RollbackBegun => f.write_str("a rollback was begun"),
            Self::RolledBack => f.write_str("rolled back: the brokers have their controller in ZooKeeper again"),
        }
    }
}

impl Serialize for TimelineEventKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Several events that are shown as one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct EventSpan {
    /// When it began, in milliseconds since 1970.
    pub from_ms: i64,
    /// When it was over.
    pub to_ms: i64,
    /// What happened, in words.
    pub what: String,
}

/// Turns each event into a span, except that consecutive broker registrations in the same mode share one.
pub(super) fn merge_into_spans(events: &[TimelineEvent]) -> Vec<EventSpan> {
    let mode = |event: &TimelineEvent| event.what.as_registration().map(|(_, mode)| mode);
    let groups = events.chunk_by(|one, next| mode(one).is_some() && mode(one) == mode(next));
    let span = |events: &[TimelineEvent]| {
        let first = events.first()?;
        let last = events.last()?;
        let brokers: Vec<FindingSubject> =
            events.iter().filter_map(|event| Some(event.what.as_registration()?.0.into())).collect();
        let what = match mode(first) {
            Some(mode) => format!("{} {mode}", summarize_subjects(&brokers.iter().collect())),
            None => first.what.to_string(),
        };
        Some(EventSpan { from_ms: first.at_ms, to_ms: last.at_ms, what })
    };
    groups.filter_map(span).collect()
}

/// Collects the events of a log, from the oldest record that it still has.
#[derive(Debug, Default)]
pub(super) struct TimelineBuilder {
    events: Vec<TimelineEvent>,
    latest_epoch: Option<KRaftLeaderEpoch>,
    election_count: u32,
    /// For each broker, whether it has last registered in ZooKeeper mode.
    brokers: BTreeMap<NodeId, bool>,
    /// How many records the open transaction has.
    open_transaction_records: Option<u64>,
    /// Whether that transaction is the copy. Only its last record, the new migration state, shows that.
    is_copy: bool,
    /// The offset just after the copy's last record.
    copy_end_offset: Option<Offset>,
    /// Whether the migration is over. Later records are ordinary cluster activity.
    is_over: bool,
    /// The last `kraft.version` that Kafka's controllers have written.
    pub(super) kraft_version: Option<i16>,
}

impl TimelineBuilder {
    /// Reads the log of a directory.
    ///
    /// # Errors
    /// It can't be read.
    pub(super) fn read(data_dir: &Path) -> Result<Self, Failure> {
        let mut timeline = Self::default();
        for item in LogDump::open(&data_dir.join(PARTITION_DIR)).map_err(explain_store_error)? {
            let DumpItem::Batch(batch) = item.map_err(explain_store_error)? else { break };
            let header = &batch.header;
            if !timeline.is_over {
                timeline.note_epoch(header.epoch, header.timestamp, header.base_offset);
            }
            for record in &batch.records {
                match &record.content {
                    Ok(RecordContent::Metadata(metadata)) => {
                        timeline.add_record(&metadata.record, header.timestamp, record.offset)
                    }
                    Ok(RecordContent::Control(ControlRecord::KRaftVersion(control))) => {
                        timeline.kraft_version = Some(control.kraft_version)
                    }
                    _ => {}
                }
            }
        }
        Ok(timeline)
    }

    /// The events, in order.
    pub(super) fn into_events(self) -> Vec<TimelineEvent> {
        self.events
    }

    /// The offset just after the copy's last record, if the log still has the copy.
    pub(super) fn copy_end_offset(&self) -> Option<Offset> {
        self.copy_end_offset
    }

    fn add_event(&mut self, at: TimestampMs, offset: Offset, what: TimelineEventKind) {
        self.events.push(TimelineEvent { at_ms: at.0, offset: offset.0, what });
    }

    fn note_epoch(&mut self, epoch: KRaftLeaderEpoch, at: TimestampMs, offset: Offset) {
        if self.latest_epoch.is_some_and(|known| known >= epoch) {
            return;
        }
        self.latest_epoch = Some(epoch);
        self.election_count += 1;
        let what = if self.election_count == 1 {
            TimelineEventKind::FirstElection
        } else {
            TimelineEventKind::LaterElection(epoch)
        };
        self.add_event(at, offset, what);
    }

    fn add_record(&mut self, record: &MetadataRecord, at: TimestampMs, offset: Offset) {
        if self.is_over {
            let is_last_event_finalization =
                self.events.last().is_some_and(|event| event.what == TimelineEventKind::Finalized);
            if is_last_event_finalization && matches!(record, MetadataRecord::FeatureLevel(_)) {
                self.add_event(at, offset, TimelineEventKind::FeaturesRaised);
            }
            return;
        }

        // Count the records of the open transaction, in case it turns out to be the copy.
        match record {
            MetadataRecord::BeginTransaction(_) => {
                self.open_transaction_records = Some(0);
                self.is_copy = false;
            }
            MetadataRecord::EndTransaction(_) => {
                let copied = self.open_transaction_records.take().unwrap_or_default();
                if std::mem::take(&mut self.is_copy) {
                    self.copy_end_offset = Some(offset.plus(1));
                    self.add_event(at, offset, TimelineEventKind::Copied(copied));
                }
            }
            MetadataRecord::AbortTransaction(_) => {
                self.open_transaction_records = None;
                self.is_copy = false;
            }
            _ => self.open_transaction_records = self.open_transaction_records.map(|copied| copied + 1),
        }

        match record {
            MetadataRecord::ZkMigrationState(state) => match ZkMigrationState::from_code(state.zk_migration_state) {
                Some(ZkMigrationState::Migration) => self.is_copy = true,
                Some(ZkMigrationState::PostMigration) => {
                    self.is_over = true;
                    self.add_event(at, offset, TimelineEventKind::Finalized);
                }
                _ => {}
            },
            MetadataRecord::RegisterBroker(broker) if broker.broker_epoch != LISTED_CONTROLLER_EPOCH => {
                let id = broker.broker_id;
                let in_zookeeper_mode = broker.is_migrating_zk_broker;
                let before = self.brokers.insert(id, in_zookeeper_mode);
                if before != Some(in_zookeeper_mode) {
                    let what = if in_zookeeper_mode {
                        TimelineEventKind::InZooKeeperMode(id)
                    } else {
                        TimelineEventKind::InKraftMode(id)
                    };
                    self.add_event(at, offset, what);
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::record::{
        BeginTransactionRecord, EndTransactionRecord, RegisterBrokerRecord, TopicRecord, ZkMigrationStateRecord,
    };

    use super::*;

    #[test]
    fn a_migration_is_told_by_its_log() {
        let state = |state: ZkMigrationState| -> MetadataRecord {
            ZkMigrationStateRecord { zk_migration_state: state as i8, ..Default::default() }.into()
        };
        let broker = |id, is_migrating_zk_broker| -> MetadataRecord {
            RegisterBrokerRecord { broker_id: NodeId(id), is_migrating_zk_broker, ..Default::default() }.into()
        };
        let records = [
            state(ZkMigrationState::PreMigration),
            broker(1, true),
            BeginTransactionRecord::default().into(),
            TopicRecord::default().into(),
            state(ZkMigrationState::Migration),
            EndTransactionRecord::default().into(),
            broker(1, true),
            broker(1, false),
            state(ZkMigrationState::PostMigration),
            RegisterBrokerRecord { broker_epoch: LISTED_CONTROLLER_EPOCH, ..Default::default() }.into(),
        ];
        let mut timeline = TimelineBuilder::default();
        for (offset, record) in (0..).zip(&records) {
            let epoch = KRaftLeaderEpoch(if offset < 7 { 1 } else { 2 });
            timeline.note_epoch(epoch, TimestampMs(offset), Offset(offset));
            timeline.add_record(record, TimestampMs(offset), Offset(offset));
        }
        let told: Vec<_> = timeline.events.iter().map(|event| (event.offset, event.what.to_string())).collect();
        let expected = [
            (0, "the first controller was elected"),
            (1, "broker 1 registered in ZooKeeper mode"),
            (5, "2 records were copied from ZooKeeper, and dual-write began"),
            (7, "another controller was elected, in epoch 2"),
            (7, "broker 1 registered in KRaft mode"),
            (8, "finalized: ZooKeeper is no longer written to"),
        ];
        assert_eq!(told, expected.map(|(offset, what)| (offset, what.to_owned())));
        assert_eq!(timeline.copy_end_offset(), Some(Offset(6)));
    }

    #[test]
    fn brokers_that_do_the_same_one_after_the_other_are_one_line() {
        let old = |id| TimelineEventKind::InZooKeeperMode(NodeId(id));
        let new = |id| TimelineEventKind::InKraftMode(NodeId(id));
        let another = TimelineEventKind::LaterElection(KRaftLeaderEpoch(2));
        let all = [
            old(1),
            old(2),
            TimelineEventKind::Copied(9),
            new(4),
            new(3),
            new(2),
            new(1),
            another,
            new(5),
            TimelineEventKind::Finalized,
        ];
        let events: Vec<_> = (0..).zip(all).map(|(at, what)| TimelineEvent { at_ms: at, offset: at, what }).collect();
        let told: Vec<_> =
            merge_into_spans(&events).into_iter().map(|span| (span.from_ms, span.to_ms, span.what)).collect();
        let expected = [
            (0, 1, "broker 1, broker 2 registered in ZooKeeper mode"),
            (2, 2, "9 records were copied from ZooKeeper, and dual-write began"),
            (3, 6, "4 brokers (1-4) registered in KRaft mode"),
            (7, 7, "another controller was elected, in epoch 2"),
            (8, 8, "broker 5 registered in KRaft mode"),
            (9, 9, "finalized: ZooKeeper is no longer written to"),
        ];
        assert_eq!(told, expected.map(|(from, to, what)| (from, to, what.to_owned())));
    }
}
