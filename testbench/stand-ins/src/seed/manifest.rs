//! The manifest: what was generated, counted during generation, to be compared with the results of others.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::node::{RecordCounts, SeedFamily, SeedNode};
use super::options::SeedOptions;

/// The manifest of one seeded cluster. It is independent of the importer, so the importer can be checked against it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeedManifest {
    /// The options; the same ones give the same znodes.
    pub options: SeedOptions,
    /// The id in `/cluster/id`.
    pub cluster_id: String,
    /// The number in `/controller_epoch`, which is also its znode's version.
    pub controller_epoch: i32,
    /// The brokers' ids.
    pub brokers: Vec<i32>,
    /// Number of topics, without those that are being deleted.
    pub topics: u64,
    /// Number of partitions of these topics.
    pub partitions: u64,
    /// Topics that are being deleted. Their znodes are still there; an import must leave them out.
    pub pending_deletions: Vec<String>,
    /// Number of persistent znodes.
    pub znodes: u64,
    /// Total size of their data, in bytes.
    pub bytes: u64,
    /// Number of set-datas after the znodes were created.
    pub rewrites: u64,
    /// Number of znodes by kind of metadata.
    pub znodes_by_family: BTreeMap<SeedFamily, u64>,
    /// Number of records of each type that a correct import creates, without those that only frame a migration.
    pub expected_records: RecordCounts,
    /// Znodes that are deliberately unusual, and why.
    pub awkward: Vec<UnusualZnode>,
}

/// A znode that is deliberately unusual.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnusualZnode {
    /// The znode's path.
    pub path: String,
    /// What is unusual about it.
    pub why: String,
}

impl SeedManifest {
    pub(super) fn new(options: SeedOptions, cluster_id: String, controller_epoch: i32, brokers: Vec<i32>) -> Self {
        Self {
            options,
            cluster_id,
            controller_epoch,
            brokers,
            topics: 0,
            partitions: 0,
            pending_deletions: Vec::new(),
            znodes: 0,
            bytes: 0,
            rewrites: 0,
            znodes_by_family: BTreeMap::new(),
            expected_records: RecordCounts::default(),
            awkward: Vec::new(),
        }
    }

    /// Adds one znode to the counts.
    pub(super) fn count(&mut self, node: &SeedNode) {
        self.znodes += 1;
        self.bytes += node.data.len() as u64;
        self.rewrites += u64::try_from(node.version).unwrap_or_default();
        *self.znodes_by_family.entry(node.family).or_default() += 1;
        self.expected_records += node.records;
        self.topics = self.expected_records.topic_record;
        self.partitions = self.expected_records.partition_record;
        if node.family == SeedFamily::PendingDeletions {
            self.pending_deletions.extend(node.path.rsplit('/').next().map(str::to_owned));
        }
        if let Some(why) = node.awkward {
            self.awkward.push(UnusualZnode { path: node.path.clone(), why: why.to_owned() });
        }
    }
}
