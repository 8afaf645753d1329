//! The log of a migration, divided into the part to compare and the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use diagnostics::Failure;
use kafka_log::{DumpItem, LogDump, RecordContent};
use metadata_core::record::MetadataRecord;

use super::entry::ComparableRecord;

/// The name of the copy's transaction (`QuorumController.java`, `MigrationRecordConsumer`).
const COPY: &str = "ZK Migration";

/// Records about live nodes. A controller writes them when nodes come and go, or to advance its offset, even during the
/// copy. They are not derived from znodes.
const OF_LIVE_NODES: [&str; 4] =
    ["REGISTER_BROKER_RECORD", "BROKER_REGISTRATION_CHANGE_RECORD", "REGISTER_CONTROLLER_RECORD", "NO_OP_RECORD"];

/// The records of a completed migration.
#[derive(Debug, Default, PartialEq)]
pub(super) struct MigrationLog {
    pub(super) bootstrap: Vec<ComparableRecord>,
    /// The copy, from the record that begins its transaction to the one that ends it (inclusive).
    pub(super) copy: Vec<ComparableRecord>,
    /// Number of records about live nodes up to the end of the copy, by type. They are not compared.
    pub(super) of_live_nodes: BTreeMap<&'static str, u64>,
    /// Number of records after the copy. They are not compared.
    pub(super) later: u64,
}

/// The current part of the log.
enum LogSection {
    Bootstrap,
    Copy,
    Later,
}

impl MigrationLog {
    /// Reads the log in a data directory. Blocks.
    ///
    /// # Errors
    /// The log can't be read, is damaged, has an unknown record, or has no completed copy.
    pub(super) fn read(data_dir: &Path) -> Result<Self, Failure> {
        let in_dir =
            |reason: &dyn std::fmt::Display| Failure::failed(format!("the log in {}: {reason}", data_dir.display()));
        let mut entries = Vec::new();
        for item in LogDump::open(data_dir).map_err(|error| in_dir(&error))? {
            let batch = match item.map_err(|error| in_dir(&error))? {
                DumpItem::Batch(batch) => batch,
                DumpItem::Damage(damage) => {
                    return Err(in_dir(&format_args!("damage at byte {}: {}", damage.position, damage.reason)));
                }
            };
            for record in batch.records {
                let unknown = |error| in_dir(&format_args!("the record at offset {}: {error}", record.offset));
                if let RecordContent::Metadata(content) = record.content.map_err(unknown)? {
                    entries.push(ComparableRecord { record: content, size: record.value_len });
                }
            }
        }
        Self::of(entries).map_err(|reason| in_dir(&reason))
    }

    fn of(entries: impl IntoIterator<Item = ComparableRecord>) -> Result<Self, Failure> {
        let mut log = Self::default();
        let mut part = LogSection::Bootstrap;
        for entry in entries {
            if matches!(part, LogSection::Later) {
                log.later += 1;
                continue;
            }
            if OF_LIVE_NODES.contains(&entry.name()) {
                *log.of_live_nodes.entry(entry.name()).or_default() += 1;
                continue;
            }
            match (&part, &entry.record.record) {
                (LogSection::Bootstrap, MetadataRecord::BeginTransaction(begin))
                    if begin.name.as_deref() == Some(COPY) =>
                {
                    part = LogSection::Copy;
                    log.copy.push(entry);
                }
                (LogSection::Copy, MetadataRecord::AbortTransaction(_)) => {
                    return Err(Failure::failed("its copy was aborted"));
                }
                (LogSection::Copy, MetadataRecord::EndTransaction(_)) => {
                    part = LogSection::Later;
                    log.copy.push(entry);
                }
                (LogSection::Copy, _) => log.copy.push(entry),
                _ => log.bootstrap.push(entry),
            }
        }
        match part {
            LogSection::Bootstrap => Err(Failure::failed("it has no copy")),
            LogSection::Copy => Err(Failure::failed("its copy has no end")),
            LogSection::Later => Ok(log),
        }
    }

    /// Number of records in the copy, by type.
    pub(super) fn by_type(&self) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        for entry in &self.copy {
            *counts.entry(entry.name().to_owned()).or_default() += 1;
        }
        counts
    }

    /// Number of records of a type in the copy, by version.
    pub(super) fn versions(&self, name: &str) -> BTreeMap<i16, u64> {
        let mut counts = BTreeMap::new();
        for entry in self.copy.iter().filter(|entry| entry.name() == name) {
            *counts.entry(entry.record.version).or_default() += 1;
        }
        counts
    }

    /// The kinds of metadata in the copy, in order. The order within a kind is arbitrary.
    pub(super) fn families(&self) -> Vec<&'static str> {
        let mut families: Vec<_> = self.copy.iter().map(family).collect();
        families.dedup();
        families
    }

    /// The first record that refers to a topic before the topic's own record, which a reader could not interpret.
    pub(super) fn before_its_topic(&self) -> Option<&ComparableRecord> {
        let mut known = BTreeSet::new();
        self.copy.iter().find(|entry| match &entry.record.record {
            MetadataRecord::Topic(topic) => {
                known.insert(topic.topic_id);
                false
            }
            MetadataRecord::Partition(partition) => !known.contains(&partition.topic_id),
            _ => false,
        })
    }

    /// The brokers that have a replica of any partition.
    pub(super) fn replicas(&self) -> BTreeSet<i32> {
        let partitions = self.copy.iter().filter_map(|entry| match &entry.record.record {
            MetadataRecord::Partition(partition) => Some(&partition.replicas),
            _ => None,
        });
        partitions.flatten().map(|replica| replica.0).collect()
    }
}

/// Kafka's resource type for a topic's config (`ConfigResource.java`).
const TOPIC_CONFIG: i8 = 2;

fn family(entry: &ComparableRecord) -> &'static str {
    match &entry.record.record {
        MetadataRecord::Topic(_) | MetadataRecord::Partition(_) => "topics",
        MetadataRecord::Config(config) if config.resource_type == TOPIC_CONFIG => "topics",
        MetadataRecord::ClientQuota(_) | MetadataRecord::UserScramCredential(_) => "quotas and credentials",
        _ => entry.name(),
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::record::{
        AbortTransactionRecord, BeginTransactionRecord, ConfigRecord, EndTransactionRecord, FeatureLevelRecord,
        NoOpRecord,
    };

    use super::super::entry::tests::{acl, entry, partition, topic};
    use super::*;

    fn begin(name: &str) -> ComparableRecord {
        entry(BeginTransactionRecord { name: Some(name.into()), ..Default::default() })
    }

    fn end() -> ComparableRecord {
        entry(EndTransactionRecord::default())
    }

    fn no_op() -> ComparableRecord {
        entry(NoOpRecord::default())
    }

    #[test]
    fn a_log_is_cut_at_the_copys_transaction() {
        let feature = || entry(FeatureLevelRecord::default());
        let log = MigrationLog::of([
            begin("Bootstrap records"),
            feature(),
            end(),
            no_op(),
            begin(COPY),
            entry(topic("a", 1)),
            no_op(),
            entry(partition(1, 0)),
            end(),
            no_op(),
            entry(topic("b", 2)),
        ]);
        let expected = MigrationLog {
            bootstrap: vec![begin("Bootstrap records"), feature(), end()],
            copy: vec![begin(COPY), entry(topic("a", 1)), entry(partition(1, 0)), end()],
            of_live_nodes: [("NO_OP_RECORD", 2)].into(),
            later: 2,
        };
        assert_eq!(log, Ok(expected));
    }

    #[test]
    fn only_a_finished_copy_is_one() {
        assert!(MigrationLog::of([]).unwrap_err().to_string().contains("no copy"));
        assert!(MigrationLog::of([begin("other"), end()]).unwrap_err().to_string().contains("no copy"));
        assert!(MigrationLog::of([begin(COPY), entry(topic("a", 1))]).unwrap_err().to_string().contains("no end"));
        let aborted = [begin(COPY), entry(AbortTransactionRecord::default()), begin(COPY), end()];
        assert!(MigrationLog::of(aborted).unwrap_err().to_string().contains("aborted"));
    }

    #[test]
    fn the_order_that_matters_is_seen() {
        let log = |records: Vec<ComparableRecord>| MigrationLog { copy: records, ..Default::default() };
        let broker = entry(ConfigRecord { resource_type: 4, ..Default::default() });
        let of_topic = entry(ConfigRecord { resource_type: TOPIC_CONFIG, ..Default::default() });
        let ordered = log(vec![
            entry(topic("a", 1)),
            of_topic,
            entry(partition(1, 0)),
            entry(topic("b", 2)),
            broker,
            entry(acl("User:a", 1)),
        ]);
        assert_eq!(ordered.families(), ["topics", "CONFIG_RECORD", "ACCESS_CONTROL_ENTRY_RECORD"]);
        assert_eq!(ordered.before_its_topic(), None);
        assert_eq!(ordered.replicas(), [1, 2].into());
        assert_eq!(ordered.versions("PARTITION_RECORD"), [(0, 1)].into());
        let turned = log(vec![entry(partition(1, 0)), entry(topic("a", 1))]);
        assert_eq!(turned.before_its_topic(), Some(&entry(partition(1, 0))));
    }
}
