//! `export --combined`: the brokers become controllers too, on the directories that they have.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use data_directory::on_disk::{LogOnDisk, PARTITION_DIR};
use diagnostics::Failure;
use kafka_config::QuorumVoters;
use kafka_config::kraft_mode::{format_redacted_lines, needed_at_start, propose_voters};
use kafka_log::{BrokerDir, MetaPropertiesVersion, is_metadata_log_used};
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::message_code::MessageCode;
use terminal::wording::counted;
use terminal::{VerbOutcome, VerbResult};

use super::ExportArgs;
use super::named_brokers::NamedBrokers;
use super::plan::ExportPlan;
use crate::export::{CheckedBrokers, VolumeStep, find_metadata_dirs, list_undo_steps};

/// The controllers among the brokers.
pub(super) struct CombinedQuorum {
    pub(super) voters: QuorumVoters,
    /// The directories that get a metadata log.
    pub(super) metadata_dirs: Vec<PathBuf>,
}

/// Refuses directories on which Kafka has run in KRaft mode, before ZooKeeper's outdated metadata can suggest anything else. A metadata log that
/// an earlier export has left no longer counts afterwards.
pub(super) fn refuse_used_logs(brokers: &mut NamedBrokers) -> Result<(), Failure> {
    let mut reasons = Vec::new();
    for dir in brokers.logs.iter_mut().flat_map(|it| &mut it.dirs) {
        dir.has_metadata_log = false;
        if is_metadata_log_used(&dir.path)? {
            reasons.push(format!("{}/__cluster_metadata-0 has been written to", dir.path.display()));
        }
    }
    match reasons.is_empty() {
        true => Ok(()),
        false => Err(Failure::blocked("ZooKeeper may no longer have this cluster's metadata, so nothing was changed")
            .whys(reasons)
            .with_code(MessageCode::MetadataLogUsed)
            .next("if Kafka has started here in KRaft mode, the migration is done: go on with the new release, and move nothing")
            .next(
                "only if the brokers last ran on ZooKeeper is that directory left from a migration that was rolled back, or a topic of \
                 yours: move it out of the volume, or delete that topic",
            )),
    }
}

fn find_unnamed_brokers(args: &ExportArgs, brokers: &NamedBrokers, image: &MetadataImage) -> Vec<String> {
    let is_left_out = |id: &NodeId| !brokers.logs.iter().any(|it| it.id == *id) && !args.absent_broker.contains(&id.0);
    let explain = |id| {
        format!(
            "broker {id} has replicas: name it too, because all volumes are changed at once; or, if it is gone for good, use --absent-broker {id}"
        )
    };
    image.topics().tally().brokers().filter(is_left_out).map(explain).collect()
}

/// Chooses the voters, and adds to `reasons` whatever could leave a node without its metadata, or a replica without its topic.
pub(super) fn plan_quorum(
    args: &ExportArgs,
    brokers: &NamedBrokers,
    (image, judged): (&MetadataImage, &CheckedBrokers),
    reasons: &mut Vec<String>,
) -> CombinedQuorum {
    let named: BTreeSet<NodeId> = brokers.logs.iter().map(|it| it.id).collect();
    // Two nodes that were left out could elect one of themselves, with empty metadata.
    reasons.extend(find_unnamed_brokers(args, brokers, image));
    reasons.extend(judged.conversions.iter().filter(|it| it.is_new).map(|it| {
        format!(
            "{} was never used by a broker: name the directory in the volume that has meta.properties",
            it.dir.display()
        )
    }));
    reasons.extend(judged.lost_topics.iter().map(|topic| {
        format!(
            "ZooKeeper has nothing of topic {topic}, so Kafka would set its messages aside: if it was deleted on purpose, move its directories \
             out of the volumes; otherwise check that this is the brokers' ZooKeeper, with its own volume"
        )
    }));
    let voters = args.quorum_voters.clone().map_or_else(|| propose_voters(&brokers.configs), Ok).unwrap_or_else(|id| {
        reasons.push(format!(
            "the settings of broker {id} don't say at which host the others reach it: use --quorum-voters"
        ));
        QuorumVoters::default()
    });
    reasons.extend(
        voters
            .0
            .keys()
            .filter(|id| !named.contains(id))
            .map(|id| format!("--quorum-voters names {id}, which is not among the brokers that are converted")),
    );
    CombinedQuorum { metadata_dirs: find_metadata_dirs(&brokers.logs, |id| voters.0.contains_key(&id)), voters }
}

pub(super) fn run_steps(steps: Vec<VolumeStep<'_>>) -> Result<(), Failure> {
    steps.into_iter().try_for_each(VolumeStep::run).map_err(|error| {
        Failure::from(error)
            .while_doing("can't change a log directory")
            .next("correct that, then run the same command again")
    })
}

/// `--undo`, which needs no ZooKeeper.
pub(super) fn undo(args: &ExportArgs) -> VerbResult {
    let mut brokers = NamedBrokers::read(args)?;
    refuse_used_logs(&mut brokers)?;
    let dirs: Vec<_> = brokers.logs.iter().flat_map(|it| &it.dirs).collect();
    let mut reasons: Vec<_> = brokers.find_foreign_owners().collect();
    // Kafka may have run on the others. Beside a converted `meta.properties` a log is complete, and names them.
    let is_converted = |dir: &BrokerDir| matches!(dir.properties, Some((MetaPropertiesVersion::V1, _)));
    if let Some(dir) = dirs.iter().find(|it| is_converted(it) && it.path.join(PARTITION_DIR).exists()) {
        reasons.extend(find_unnamed_brokers(args, &brokers, &LogOnDisk::read(&dir.path, None)?.image));
    }
    reasons.extend(
        dirs.iter().filter_map(|it| Some(format!("{} is in use by {}", it.path.display(), it.held_by.as_ref()?))),
    );
    reasons.extend(
        dirs.iter()
            .filter(|it| it.properties.is_none())
            .map(|it| format!("{} has no meta.properties", it.path.display())),
    );
    if !reasons.is_empty() {
        return Err(Failure::blocked("the export can't be undone").whys(reasons).next("nothing was changed"));
    }
    let cluster_id = dirs.iter().filter_map(|it| Some(it.properties.as_ref()?.1.cluster_id.as_str())).max();
    run_steps(list_undo_steps(&brokers.logs, cluster_id.unwrap_or_default()))?;
    let paths: Vec<_> = dirs.iter().map(|it| it.path.display().to_string()).collect();
    let said = format!("restored {}", paths.join(", "));
    Ok(VerbOutcome::done()
        .add_line(said)
        .add_line("next: start the brokers with the old release and the old settings")
        .field("undone", paths))
}

/// Where each directory must be. An image's default may not be where the old one had it, and an image formats an empty directory.
fn list_mounts(brokers: &NamedBrokers) -> impl Iterator<Item = String> {
    brokers.configs.iter().flat_map(|(id, config)| {
        let dirs = brokers.logs.iter().filter(move |it| it.id == *id).flat_map(|it| &it.dirs);
        dirs.zip(config.log_dirs()).map(move |(dir, path)| {
            format!(
                "IMPORTANT: node {id} must find at {} the directory that is {} here",
                path.display(),
                dir.path.display()
            )
        })
    })
}

/// How to start each node.
pub(super) fn describe_nodes(
    args: &ExportArgs,
    plan: &ExportPlan,
    quorum: &CombinedQuorum,
    mut outcome: VerbOutcome,
) -> VerbOutcome {
    let mut proposed = BTreeMap::new();
    let mut lines = Vec::new();
    for (id, config) in &plan.brokers.configs {
        let config = config.clone().with_settings(&needed_at_start(&plan.prepared.image, *id));
        let new = config.as_combined_node(*id, &quorum.voters);
        lines.push(format!("configuration of node {id}:"));
        lines.extend(format_redacted_lines(&new).iter().map(|line| format!("  {line}")));
        proposed.insert(format!("node {id}"), format_redacted_lines(&new));
    }
    let count = quorum.voters.0.len();
    if count > 1 {
        lines.push(format!(
            "{} of the {} must run for any change, even of a leader",
            count / 2 + 1,
            counted(count, "controller")
        ));
    }
    lines.push("keep every line: some of them hold on to a default that Kafka 4 has changed".to_owned());
    lines.extend(list_mounts(&plan.brokers));
    lines.push("let only the nodes reach the controllers' ports".to_owned());
    lines.push(match args.dry_run {
        true => "next: run this without --dry-run, before any node starts with these settings".to_owned(),
        false => "next: start all nodes with Kafka 4. Until then the same command with --undo reverts this".to_owned(),
    });
    outcome = lines.into_iter().fold(outcome, VerbOutcome::add_line);
    outcome.field("voters", quorum.voters.to_string()).field("proposed", proposed)
}
