//! `export --combined`: each broker also becomes a controller, and keeps its existing log directories.

use std::collections::BTreeSet;
use std::path::PathBuf;

use control_protocol::explain_store_error;
use data_directory::on_disk::{LogOnDisk, PARTITION_DIR};
use diagnostics::Failure;
use kafka_config::QuorumVoters;
use kafka_config::kraft_mode::propose_voters;
use kafka_log::{BrokerDir, MetaPropertiesVersion, is_metadata_log_used};
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::message_code::MessageCode;
use preflight::CheckedBrokers;

use super::ExportRequest;
use super::named_brokers::NamedBrokers;
use super::volumes::{VolumeStep, find_metadata_dirs, list_undo_steps};

/// The controllers among the brokers.
pub struct CombinedQuorum {
    /// Their ids and addresses.
    pub voters: QuorumVoters,
    /// The directories that get a metadata log.
    pub(super) metadata_dirs: Vec<PathBuf>,
}

/// Refuses directories on which Kafka has already run in KRaft mode. This must come first, because ZooKeeper's metadata
/// is then outdated, and other checks would give misleading advice. It also clears `has_metadata_log`, because an
/// unused log from an earlier export is no obstacle.
pub(super) fn refuse_used_logs(brokers: &mut NamedBrokers) -> Result<(), Failure> {
    let mut reasons = Vec::new();
    for dir in brokers.logs.iter_mut().flat_map(|broker| &mut broker.dirs) {
        dir.has_metadata_log = false;
        if is_metadata_log_used(&dir.path).map_err(explain_store_error)? {
            reasons.push(format!("{}/__cluster_metadata-0 has been written to", dir.path.display()));
        }
    }
    if reasons.is_empty() {
        return Ok(());
    }
    Err(Failure::blocked("ZooKeeper may no longer have this cluster's metadata, so nothing was changed")
            .whys(reasons)
            .with_code(MessageCode::MetadataLogUsed)
            .next("if Kafka has started here in KRaft mode, the migration is done: go on with the new release, and move nothing")
            .next(
                "only if the brokers last ran on ZooKeeper is that directory left from a migration that was rolled back, or a topic of \
                 yours: move it out of the volume, or delete that topic",
            ))
}

fn find_unnamed_brokers(request: &ExportRequest, brokers: &NamedBrokers, image: &MetadataImage) -> Vec<String> {
    let is_left_out =
        |id: &NodeId| !brokers.logs.iter().any(|broker| broker.id == *id) && !request.absent_brokers.contains(id);
    let explain = |id| {
        format!(
            "broker {id} has replicas: name it too, because all volumes are changed at once; or, if it is gone for good, use --absent-broker {id}"
        )
    };
    image.topics().tally().brokers().filter(is_left_out).map(explain).collect()
}

/// Chooses the voters, and adds to `reasons` whatever could leave a node without its metadata, or a replica without its topic.
pub(super) fn plan_quorum(
    request: &ExportRequest,
    brokers: &NamedBrokers,
    image: &MetadataImage,
    checked: &CheckedBrokers,
    reasons: &mut Vec<String>,
) -> CombinedQuorum {
    let named: BTreeSet<NodeId> = brokers.logs.iter().map(|broker| broker.id).collect();
    // Every broker must be converted, because two that were left out could elect one of themselves as leader, with
    // empty metadata.
    reasons.extend(find_unnamed_brokers(request, brokers, image));
    reasons.extend(checked.conversions.iter().filter(|conversion| conversion.is_new).map(|conversion| {
        format!(
            "{} was never used by a broker: name the directory in the volume that has meta.properties",
            conversion.dir.display()
        )
    }));
    reasons.extend(checked.lost_topics.iter().map(|topic| {
        format!(
            "ZooKeeper has no metadata for topic {topic}, so Kafka would set its messages aside: if it was deleted on purpose, move its directories \
             out of the volumes; otherwise check that this is the brokers' ZooKeeper, with its own volume"
        )
    }));

    let voters = match &request.quorum_voters {
        Some(voters) => voters.clone(),
        None => propose_voters(&brokers.configs).unwrap_or_else(|id| {
            reasons.push(format!(
                "the settings of broker {id} don't say at which host the others reach it: use --quorum-voters"
            ));
            QuorumVoters::default()
        }),
    };
    for id in voters.0.keys().filter(|id| !named.contains(id)) {
        reasons.push(format!("--quorum-voters names {id}, which is not among the brokers that are converted"));
    }
    CombinedQuorum { metadata_dirs: find_metadata_dirs(&brokers.logs, |id| voters.0.contains_key(&id)), voters }
}

pub(super) fn run_steps(steps: Vec<VolumeStep<'_>>) -> Result<(), Failure> {
    for step in steps {
        step.run().map_err(|error| {
            explain_store_error(error)
                .while_doing("can't change a log directory")
                .next("correct that, then run the same command again")
        })?;
    }
    Ok(())
}

/// Reverts a combined export, and returns the directories that were restored. It needs no ZooKeeper, and it blocks.
///
/// # Errors
/// Kafka has started in KRaft mode since, a broker is not named or runs, or a file can't be written.
pub fn undo_export(request: &ExportRequest) -> Result<Vec<PathBuf>, Failure> {
    let mut brokers = NamedBrokers::read(request)?;
    refuse_used_logs(&mut brokers)?;

    let dirs: Vec<_> = brokers.logs.iter().flat_map(|broker| &broker.dirs).collect();
    let mut reasons: Vec<_> = brokers.find_foreign_owners().collect();
    // All brokers must be named, because Kafka may have run on those that are left out. If a `meta.properties` is
    // converted, the metadata log beside it is complete, and shows which brokers exist.
    let is_converted = |dir: &BrokerDir| matches!(dir.properties, Some((MetaPropertiesVersion::V1, _)));
    if let Some(dir) = dirs.iter().find(|dir| is_converted(dir) && dir.path.join(PARTITION_DIR).exists()) {
        reasons.extend(find_unnamed_brokers(request, &brokers, &LogOnDisk::read(&dir.path, None)?.image));
    }
    for dir in &dirs {
        if let Some(holder) = &dir.held_by {
            reasons.push(format!("{} is in use by {holder}", dir.path.display()));
        }
    }
    for dir in dirs.iter().filter(|dir| dir.properties.is_none()) {
        reasons.push(format!("{} has no meta.properties", dir.path.display()));
    }
    if !reasons.is_empty() {
        return Err(Failure::blocked("the export can't be undone").whys(reasons).next("nothing was changed"));
    }

    let cluster_id = dirs.iter().filter_map(|dir| Some(dir.properties.as_ref()?.1.cluster_id.as_str())).max();
    run_steps(list_undo_steps(&brokers.logs, cluster_id.unwrap_or_default()))?;
    Ok(dirs.iter().map(|dir| dir.path.clone()).collect())
}
