//! Converts ZooKeeper's content to metadata records. The conversion is pure, total and deterministic: the same znodes
//! always give the same records.
//!
//! `ZkStore` uses it to load a cluster. The importer converts one topic, config node or credential at a time, in the
//! order of Kafka's own migration (`ZkMigrationClient.readAllMetadata`), so memory is bounded by the largest topic.
//!
//! The import doesn't stop at the first error. Malformed data gives no records and is recorded as an [`ImportProblem`]; valid
//! data that deserves an operator's attention is recorded as an [`ImportWarning`]. The whole import is refused
//! if there was any problem. The error lists all of them with their remedies, so that one dry run is enough to prepare
//! a cluster.
//!
//! Where Kafka behaves differently:
//!
//! | case | Kafka 3.9 | here |
//! | --- | --- | --- |
//! | broken JSON of a topic, state or config | treated as missing | problem |
//! | topic without an id | fails at the first one, and again on every attempt | problem, one for each topic |
//! | two topics with one id | the second overwrites the first | problem |
//! | password configs and no `password.encoder.secret` | copies the encrypted text as if it were the password | problem |
//! | a password in another cipher than the controller is configured with | the process exits | copied |
//! | SCRAM or tokens below the metadata version that supports them | writes records that snapshots leave out | problem |
//! | ids of access control entries | random | derived from content (`acl_id`) |
//! | a partition without its state | starts again at leader epoch 0 with all replicas in sync | problem |
//! | credentials on the node of the default user | become those of a user called `<default>` | problem |
//! | a name that Kafka would encode differently | copied under its decoded name | problem |
//! | access control entries for a name with a slash | left out, and deleted | problem |
//! | a topic config that brokers refuse | copied, and brokers in KRaft mode exit at startup | problem, if configs are checked |
//! | a broker's list with an empty or repeated entry | copied, and Kafka 4 ignores that config | problem |
//! | a text that is too long for the log's records | the copy fails, again and again | problem |
//! | features that only Confluent Server has | copied, and without effect | problem, if they are looked for |
//!
//! If something was listed but no longer exists when it is read, it was deleted, and is left out as if it had never
//! been listed. This applies to a config, a user, a resource or a token, each of which is one znode, and to a topic
//! with all of its znodes. So if partitions of a topic lack a state, the topic is read once more after the states, to
//! see whether it still exists, is still the same, or is being deleted.

mod acl;
mod config;
mod findings;
mod quota;
mod remedy;
mod token;
mod topic;
mod tree;
mod vendor;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

pub use acl::acl_id;
use findings::ImportFault;
pub use findings::{ImportConcern, ImportError, ImportFindings, ImportProblem, ImportWarning, PROBLEMS_KEPT_MAX};
use kafka_config::ConfigError;
use metadata_core::id::{BrokerEpoch, NodeId, TopicId};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{MetadataRecord, ProducerIdsRecord, VersionedRecord};
pub use remedy::ImportRemedy;
pub use topic::{TopicZnodes, derived_topic_id};
pub use tree::{ZnodeTree, import_tree, is_prefixed_acl_directory, is_resource_type};
pub use vendor::VendorFeature;
use vendor::VendorFindings;

use crate::znode::password::PasswordSecret;
use crate::znode::path::{self, ZnodeKind};
use crate::znode::producer_ids::ProducerIdBlock;
use crate::znode::{MalformedData, Znode};

/// Returns why brokers refuse a value of a topic config, if they do. Brokers ignore names that they don't know, so
/// those are never refused.
pub type TopicConfigCheck = fn(name: &str, value: &str) -> Result<(), ConfigError>;

/// The context of an import.
#[derive(Debug, Clone)]
pub struct ImportContext {
    /// `password.encoder.secret` of the brokers, if there is one.
    pub secret: Option<PasswordSecret>,
    /// The metadata version of the log that takes the records, which must support everything that is imported.
    pub metadata_version: MetadataVersion,
}

/// A summary of what was imported.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImportManifest {
    /// The number of records by Kafka's name of their type.
    pub records: BTreeMap<&'static str, u64>,
    /// Brokers that are replicas of some partition, or will be after a reassignment. All of them must be running before
    /// ZooKeeper is claimed, or their partitions are lost to the migration.
    pub replicas: BTreeSet<NodeId>,
    /// How many topics were left out because they are being deleted.
    pub pending_deletions: u64,
}

impl ImportManifest {
    /// The total number of records.
    pub fn record_count(&self) -> u64 {
        self.records.values().sum()
    }
}

/// The result of an import without problems.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImportResult {
    /// What was imported.
    pub manifest: ImportManifest,
    /// What an operator should know. At most `PROBLEMS_KEPT_MAX`, see [`Self::warning_count`].
    pub warnings: Vec<ImportWarning>,
    /// How many warnings there were.
    pub warning_count: u64,
}

/// Turns znodes into records, see the [module](self).
#[derive(Debug)]
pub struct ZnodeImporter {
    context: ImportContext,
    findings: ImportFindings,
    manifest: ImportManifest,
    topic_ids: HashMap<TopicId, Arc<str>>,
    /// The ids that the brokers have on disk, by topic name. They are used for topics whose znode has no id.
    known_topic_ids: Arc<BTreeMap<String, TopicId>>,
    /// The cluster's id, from which missing topic ids are derived. With `None` no id is derived.
    cluster_id: Option<String>,
    check_topic_config: TopicConfigCheck,
    deletes_topics: bool,
    /// The vendor-specific features and configs that were found so far; `None` if the importer does not look for them.
    vendors: Option<VendorFindings>,
}

/// The result of one step: records, or the reason why there are none.
type StepResult = Result<Vec<MetadataRecord>, ImportFault>;

/// A config without properties.
const NO_CONFIG: &str = r#"{"version":1,"config":{}}"#;

impl ZnodeImporter {
    /// Creates an importer for this context.
    pub fn new(context: ImportContext) -> Self {
        Self {
            context,
            findings: ImportFindings::default(),
            manifest: ImportManifest::default(),
            topic_ids: HashMap::new(),
            known_topic_ids: Arc::default(),
            cluster_id: None,
            check_topic_config: |_, _| Ok(()),
            deletes_topics: true,
            vendors: None,
        }
    }

    /// Looks for features of other distributions of Kafka. A feature is reported as a problem if messages or
    /// availability would be lost without it. A config that no release of Apache Kafka has is reported as a warning.
    #[must_use]
    pub fn with_vendor_features_found(mut self) -> Self {
        self.vendors = Some(VendorFindings::default());
        self
    }

    /// Reports every topic config that `check` refuses as a problem. Brokers validate the requests of clients, but not
    /// what old tools have written into ZooKeeper, and a single such value prevents every broker from starting in KRaft
    /// mode.
    #[must_use]
    pub fn with_topic_configs_checked_by(mut self, check: TopicConfigCheck) -> Self {
        self.check_topic_config = check;
        self
    }

    /// Sets whether topics listed in `/admin/delete_topics` are left out, which is the default. If
    /// `delete.topic.enable` is false, Kafka's controller removes the mark and keeps the topic, and so does the copy.
    #[must_use]
    pub fn with_topics_deleted(mut self, deletes_topics: bool) -> Self {
        self.deletes_topics = deletes_topics;
        self
    }

    /// Gives an id to topics without one, which were created by brokers before Kafka 2.8, instead of reporting a
    /// problem. It is derived from the cluster's id and the topic's name, so every import gives the same one. Use this
    /// only while the whole cluster is stopped, because otherwise a broker may assign another id meanwhile.
    #[must_use]
    pub fn with_topic_ids_of(mut self, cluster_id: impl Into<String>) -> Self {
        self.cluster_id = Some(cluster_id.into());
        self
    }

    /// Sets the ids of topics whose znode has none. Old tools rewrite the znode without the id, but the brokers still
    /// have it in `partition.metadata`.
    #[must_use]
    pub fn with_known_topic_ids(mut self, ids: Arc<BTreeMap<String, TopicId>>) -> Self {
        self.known_topic_ids = ids;
        self
    }

    /// Skips topic configs that can't be imported, with a warning instead of a problem. The topics themselves are
    /// imported.
    #[must_use]
    pub fn with_bad_topic_configs_skipped(mut self) -> Self {
        self.findings.skips_bad_topic_configs = true;
        self
    }

    /// The findings so far.
    pub fn findings(&self) -> &ImportFindings {
        &self.findings
    }

    /// A summary of what was imported so far.
    pub fn manifest(&self) -> &ImportManifest {
        &self.manifest
    }

    /// Ends the import.
    ///
    /// # Errors
    /// There was at least one problem, so none of the records may be used.
    pub fn finish(mut self) -> Result<ImportResult, ImportError> {
        if let Some(vendors) = self.vendors.take() {
            vendors.report(&mut self.findings);
        }
        let (warnings, warning_count) = self.findings.into_warnings()?;
        Ok(ImportResult { manifest: self.manifest, warnings, warning_count })
    }

    /// Returns the records of one znode: under `/config`, the producer id block, an access control resource or a token.
    /// Other znodes give no records, and neither do topics: see [`Self::import_topic`]. A requested reassignment gives a
    /// warning.
    pub fn import_znode(&mut self, znode_path: &str, znode: &Znode) -> Vec<VersionedRecord> {
        let step = match ZnodeKind::of(znode_path) {
            ZnodeKind::TopicConfig(name) => self.import_topic_config(name, znode_path, znode),
            ZnodeKind::BrokerConfig(name) => self.import_broker_config(name, znode_path, znode),
            ZnodeKind::User(user) => self.import_user(user, znode_path, znode),
            ZnodeKind::Client(client) => self.import_client(client, znode_path, znode),
            ZnodeKind::UserClient(user, client) => self.import_user_client(user, client, znode_path, znode),
            ZnodeKind::Ip(ip) => self.import_ip(ip, znode_path, znode),
            ZnodeKind::ProducerIds => import_producer_ids(znode),
            ZnodeKind::Acl(pattern, resource, name) => self.import_acl(pattern, resource, name, znode_path, znode),
            ZnodeKind::Token(id) => self.import_token(id, znode),
            ZnodeKind::Reassignment => {
                let reason = "the reassignment that was requested here is not complete, and the request is not copied: \
                              wait until Kafka deletes this znode, or delete it, because after a rollback a broker \
                              would carry it out";
                self.findings.warn(znode_path, reason);
                Ok(Vec::new())
            }
            _ => Ok(Vec::new()),
        };
        self.finish_step(znode_path, step)
    }

    /// Records that a znode passed to [`Self::import_znode`] has children where Kafka creates none. They are not read, and a
    /// full sync keeps them.
    pub fn note_unexpected_children(&mut self, parent: &str) {
        if let ZnodeKind::Acl(..) = ZnodeKind::of(parent) {
            let reason =
                "it has child znodes with ACLs for names with a slash, which brokers forget when they are restarted";
            self.findings
                .add_problem(parent, ImportFault { reason: reason.to_owned(), remedy: ImportRemedy::DeleteNestedAcls });
        } else {
            self.findings.warn(parent, "it has child znodes that Kafka did not create: they are not copied");
        }
    }

    /// Returns which of the topics listed in `/admin/delete_topics` are left out: all or none. A warning is recorded
    /// for each topic that is kept.
    pub fn select_pending_deletions(&mut self, marked: impl IntoIterator<Item = String>) -> BTreeSet<String> {
        if self.deletes_topics {
            return marked.into_iter().collect();
        }
        for topic in marked {
            let reason = "the topic is copied, and this request is ignored: delete it";
            self.findings.warn(path::pending_deletion(&topic), reason);
        }
        BTreeSet::new()
    }

    /// Records that a topic was left out because it is listed in `/admin/delete_topics`. The first full sync completes
    /// the deletion.
    pub fn note_pending_deletion(&mut self, topic: &str) {
        self.manifest.pending_deletions += 1;
        self.findings.warn(path::pending_deletion(topic), "the topic is being deleted and is not copied");
    }

    /// Records which directories below `parent`, which holds access control entries, are unknown. Their content is
    /// not copied, because Kafka doesn't read it either.
    pub fn note_acl_directories<'n>(
        &mut self,
        parent: &str,
        names: impl IntoIterator<Item = &'n str>,
        is_known: impl Fn(&str) -> bool,
    ) {
        for name in names.into_iter().filter(|name| !is_known(name)) {
            let reason = "Kafka doesn't know this kind of access control entries: they are not copied";
            self.findings.warn(format!("{parent}/{name}"), reason);
        }
    }

    /// Counts a step's records in the manifest, and gives them version 0, as Kafka's migration does. An error is
    /// recorded as a problem.
    fn finish_step(&mut self, znode_path: &str, step: StepResult) -> Vec<VersionedRecord> {
        let records = self.unwrap_or_report(znode_path, step);
        for record in &records {
            *self.manifest.records.entry(record.name()).or_default() += 1;
        }
        records.into_iter().map(|record| VersionedRecord { record, version: 0 }).collect()
    }

    /// Returns the records of a step. If the step has failed, records a problem and returns no records.
    fn unwrap_or_report(&mut self, znode_path: &str, step: StepResult) -> Vec<MetadataRecord> {
        step.unwrap_or_else(|fault| {
            self.findings.add_problem(znode_path, fault);
            Vec::new()
        })
    }
}

/// Checks that the log can hold a record, because records have limits that ZooKeeper doesn't have
/// ([`STRING_BYTES_MAX`](metadata_core::codec::STRING_BYTES_MAX)).
fn check_size(record: &MetadataRecord) -> Result<(), MalformedData> {
    record.encode_body(0, &mut Vec::new()).map_err(|error| {
        let reason = format!("it is too large for the metadata log of KRaft mode: {}", error.reason());
        MalformedData::new(reason)
    })
}

/// The record for the producer id block. The next id is the one after the block, because the block itself is already in
/// use (KAFKA-15552).
fn import_producer_ids(znode: &Znode) -> StepResult {
    let block = ProducerIdBlock::decode(znode.content())
        .map_err(|error| error.with_remedy(ImportRemedy::RestoreProducerIds))?;
    let record = block.map(|block| ProducerIdsRecord {
        broker_id: block.broker.unwrap_or(NodeId::NONE),
        broker_epoch: BrokerEpoch(-1),
        next_producer_id: block.next(),
        ..Default::default()
    });
    Ok(record.into_iter().map(Into::into).collect())
}
