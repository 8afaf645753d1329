//! Decides what an export writes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use control_protocol::explain_store_error;
use controller_engine::check_topic_config;
use diagnostics::{CHECK_CREDENTIALS, Failure};
use fencing::QuorumIdentity;
use kafka_log::{DirectoryOccupancy, MetaProperties, occupancy};
use metadata_core::error::ErrorKind;
use metadata_core::foreign_text::PrintableText;
use metadata_core::id::{NodeId, TopicId};
use metadata_core::image::MetadataImage;
use metadata_core::message_code::MessageCode;
use metadata_core::record::VersionedRecord;
use metadata_core::store::MetadataStore as _;
use preflight::{
    CheckedBrokers, DirectoryConversion, StoppedCluster, ZooKeeperTarget, check_brokers, check_stopped,
    derive_directory_id, known_topic_ids,
};
use store_zk::{ZkStore, ZkStoreOptions};
use zk_session::config::PasswordEncoderSettings;
use znodes::import::{ImportError, ImportRemedy, derived_topic_id};

use super::ExportRequest;
use super::combined::{CombinedQuorum, plan_quorum, refuse_used_logs};
use super::named_brokers::NamedBrokers;
use super::prepare::{ExportMetadata, assign_directories, prepare};

/// How many warnings of the import are reported.
const WARNINGS_MAX: usize = 100;

/// Everything that an export writes.
pub struct ExportPlan {
    /// The cluster's id.
    pub cluster_id: String,
    pub(super) properties: MetaProperties,
    /// The metadata.
    pub prepared: ExportMetadata,
    /// What the log directories need.
    pub checked_brokers: CheckedBrokers,
    /// The first hundred warnings.
    pub warnings: Vec<String>,
    /// The number of all warnings, including those that are not listed.
    pub warning_count: u64,
    /// How many topics were marked for deletion.
    pub pending_deletions: u64,
    /// The brokers of the request.
    pub brokers: NamedBrokers,
    /// The quorum of combined nodes; `None` if there is a separate controller.
    pub quorum: Option<CombinedQuorum>,
}

/// Reads and decides everything. Writes nothing.
///
/// # Errors
/// Blocked, with every reason against the export; or ZooKeeper or a file can't be read.
pub async fn plan_export(request: &ExportRequest, zookeeper: &ZooKeeperTarget) -> Result<ExportPlan, Failure> {
    let mut brokers = NamedBrokers::read(request)?;
    if request.combined {
        refuse_used_logs(&mut brokers)?;
    }
    let stopped = check_stopped(zookeeper.connector.as_ref()).await?;
    let mut reasons = stopped.reasons.clone();
    if request.converts() {
        reasons.extend(brokers.find_foreign_owners());
    }
    if let Some(dir) = &request.data_dir {
        reasons.extend(check_data_dir(dir)?);
    }

    let cluster_id = stopped.summary.cluster_id.clone();
    let loaded = load_records(request, zookeeper, &cluster_id, known_topic_ids(&brokers.logs)).await;
    let (records, store) = match loaded {
        Ok(loaded) => loaded,
        Err(error) if error.kind() == ErrorKind::Invalid => {
            reasons.extend(explain_invalid_metadata(&error));
            return Err(build_refusal(request, &stopped, reasons));
        }
        Err(error) => {
            let next_step = if error.kind() == ErrorKind::Unauthorized {
                CHECK_CREDENTIALS
            } else {
                "check the log of the ZooKeeper server, then run the same command again; nothing was written"
            };
            return Err(explain_store_error(error).while_doing("can't read ZooKeeper's metadata").next(next_step));
        }
    };

    let prepared = prepare(records, request.metadata_version, stopped.time, &request.absent_brokers)
        .map_err(explain_contradiction)?;
    let node_id = request.node_id;
    let mut checked = check_brokers(&brokers.logs, &prepared.image, &cluster_id);
    let quorum = if request.combined {
        Some(plan_quorum(request, &brokers, &prepared.image, &checked, &mut reasons))
    } else {
        reasons.extend(check_controller(request, &brokers, &prepared.image));
        None
    };
    if !request.converts()
        && !request.dry_run
        && let Some(first) = checked.without_topic_id.first()
    {
        reasons.push(format!(
            "{} replicas have no partition.metadata, {}/{} among them, and Kafka would set them aside: add --convert-brokers",
            checked.without_topic_id.len(),
            first.dir.display(),
            first.replica
        ));
    }

    checked.notes.extend(warn_of_missing_topic_ids(&brokers, &prepared.image, &cluster_id));
    if let Err(unwritable) = prepared.image.to_records() {
        reasons.push(unwritable.to_string());
    }
    reasons.append(&mut checked.problems);
    checked.notes.extend(describe_leaderless_partitions(&prepared.image, &request.absent_brokers));
    if !reasons.is_empty() {
        return Err(build_refusal(request, &stopped, reasons));
    }

    // Replicas are assigned only to directories whose id is already on disk, or is written by this export. Combined
    // nodes get no assignments, because such a node may start before its id is written, and Kafka then chooses another.
    // These nodes report the directories of their replicas themselves.
    let has_reliable_id =
        |conversion: &&DirectoryConversion| !request.combined && (request.convert_brokers || conversion.is_done);
    let reliable_ids: Vec<_> =
        checked.conversions.iter().filter(has_reliable_id).map(|conversion| conversion.directory_id).collect();
    let image = assign_directories(&prepared.image, |topic_id, partition, broker| {
        checked.replica_directories.get(&(topic_id, partition, broker)).filter(|id| reliable_ids.contains(id)).copied()
    });
    let prepared = ExportMetadata { image: image.map_err(explain_contradiction)?, ..prepared };

    let imported = store.last_import().unwrap_or_default();
    let warnings = stopped.notes.iter().cloned().chain(imported.warnings.iter().map(ToString::to_string));
    let directory_id = Some(derive_directory_id(&["controller's directory", &cluster_id, &node_id.to_string()]));
    Ok(ExportPlan {
        properties: MetaProperties { node_id, cluster_id: cluster_id.clone(), directory_id },
        cluster_id,
        prepared,
        checked_brokers: checked,
        warnings: warnings.take(WARNINGS_MAX).collect(),
        warning_count: imported.warning_count + stopped.notes.len() as u64,
        pending_deletions: imported.manifest.pending_deletions,
        brokers,
        quorum,
    })
}

/// Why ZooKeeper's metadata can't be imported.
fn explain_invalid_metadata(error: &metadata_core::error::Error) -> Vec<String> {
    let import_error = std::error::Error::source(error).and_then(|source| source.downcast_ref::<ImportError>());
    let Some(ImportError { problems, problem_count, .. }) = import_error else {
        return vec![error.to_string()];
    };

    let mut reasons: Vec<_> = problems.iter().map(|problem| PrintableText(problem).to_string()).collect();
    let unlisted = problem_count - problems.len() as u64;
    if unlisted > 0 {
        reasons.push(format!("and {unlisted} more"));
    }
    if problems.iter().any(|problem| problem.remedy == ImportRemedy::RestoreTopicId) {
        reasons.push("before Kafka 2.8 topics have no ids: for such a cluster add --make-topic-ids".to_owned());
    }
    reasons
}

/// Why the dedicated controller's id can't be used, if it can't.
fn check_controller(request: &ExportRequest, brokers: &NamedBrokers, image: &MetadataImage) -> Vec<String> {
    let node_id = request.node_id;
    let mut reasons = Vec::new();
    if let Some(voters) = request.quorum_voters.as_ref().filter(|voters| !voters.0.contains_key(&node_id)) {
        reasons
            .push(format!("--quorum-voters {voters} does not name controller {node_id}: set --node-id to one of them"));
    }
    if image.topics().tally().brokers().chain(brokers.logs.iter().map(|broker| broker.id)).any(|id| id == node_id) {
        reasons.push(format!("node id {node_id} belongs to a broker: choose another --node-id, or use --combined"));
    }
    reasons
}

/// A warning about the brokers that are not part of this export, if they have replicas of topics whose ids were derived
/// just now.
fn warn_of_missing_topic_ids(brokers: &NamedBrokers, image: &MetadataImage, cluster_id: &str) -> Option<String> {
    let topics = image.topics();
    let is_derived = |id| topics.name(id).is_some_and(|name| derived_topic_id(cluster_id, name) == id);
    let with_new_ids = topics.all_partitions().filter(|(key, _)| is_derived(key.topic_id));
    let holders: BTreeSet<_> = with_new_ids.flat_map(|(_, partition)| partition.replicas.iter().copied()).collect();
    let unnamed: Vec<_> = holders
        .iter()
        .filter(|id| !brokers.logs.iter().any(|broker| broker.id == **id))
        .map(NodeId::to_string)
        .collect();
    if unnamed.is_empty() {
        return None;
    }
    Some(format!(
        "WARNING: these brokers set all their replicas aside if they start in KRaft mode before `export --convert-brokers \
             --make-topic-ids` has run on their directories: {}",
        unnamed.join(", ")
    ))
}

/// A note on partitions that have no leader until an absent broker is back, if there are any.
fn describe_leaderless_partitions(image: &MetadataImage, absent: &BTreeSet<NodeId>) -> Option<String> {
    let is_all_absent = |isr: &[NodeId]| !isr.is_empty() && isr.iter().all(|id| absent.contains(id));
    let mut waiting = image
        .topics()
        .all_partitions()
        .filter(|(_, partition)| is_all_absent(&partition.isr))
        .map(|(key, _)| format!("{}-{}", image.topics().name(key.topic_id).map_or("", |name| name), key.partition));
    let first = waiting.next()?;
    Some(format!(
        "{} partitions, {first} among them, have in-sync replicas only on absent brokers: they have no leader until these are back",
        1 + waiting.count()
    ))
}

fn build_refusal(request: &ExportRequest, stopped: &StoppedCluster, reasons: Vec<String>) -> Failure {
    let into = request.data_dir.as_ref().map(|dir| format!(" into {}", dir.display())).unwrap_or_default();
    let mut failure = Failure::blocked(format!("cluster {} must not be exported{into}", stopped.summary.cluster_id))
        .whys(reasons)
        .next("fix each of these, then run the same command again; nothing was written")
        .field("cluster_id", &stopped.summary.cluster_id);
    for id in &stopped.summary.alive {
        failure = failure.with_code(MessageCode::BrokerAlive.about(id));
    }
    failure
}

fn explain_contradiction(error: metadata_core::image::ReplayError) -> Failure {
    Failure::damaged("the metadata in ZooKeeper contradicts itself").because(&error)
}

/// Why the directory can't be written into, if it can't.
fn check_data_dir(dir: &Path) -> Result<Option<String>, Failure> {
    let dir_name = dir.display();
    let reason = match occupancy(dir).map_err(explain_store_error)? {
        DirectoryOccupancy::Free | DirectoryOccupancy::Begun => None,
        DirectoryOccupancy::Formatted(properties) => Some(format!(
            "{dir_name} is formatted already, for node {} of cluster {}: name another --data-dir",
            properties.node_id, properties.cluster_id
        )),
        DirectoryOccupancy::Foreign(name) => {
            Some(format!("{dir_name} is not empty, it holds {name}: name another --data-dir"))
        }
    };
    Ok(reason)
}

async fn load_records(
    request: &ExportRequest,
    zookeeper: &ZooKeeperTarget,
    cluster_id: &str,
    topic_ids: BTreeMap<String, TopicId>,
) -> metadata_core::error::Result<(Vec<VersionedRecord>, ZkStore)> {
    let quorum = QuorumIdentity { cluster_id: cluster_id.to_owned(), log_id: String::new() };
    let mut options = ZkStoreOptions::new(quorum, [request.node_id].into());
    options.metadata_version = request.metadata_version;
    options.derives_topic_ids = request.make_topic_ids || request.combined;
    options.known_topic_ids = Arc::new(topic_ids);
    options.check_topic_config = check_topic_config;
    options.delete_topics = zookeeper.settings.delete_topics;
    options.secret = zookeeper.settings.password_encoder.as_ref().map(PasswordEncoderSettings::password_secret);
    let store = ZkStore::new(Arc::clone(&zookeeper.connector), options);
    let mut records = Vec::new();
    store.load(&mut records).await?;
    Ok((records, store))
}
