//! `zk2kraft export`: turns a stopped cluster in ZooKeeper mode into directories that KRaft starts from.

mod report;

use std::path::{Path, PathBuf};

use diagnostics::{Failure, run_blocking};
use kafka_config::{ConfigError, QuorumVoters, parse_host_port};
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;
use offline::export::{ExportRequest, plan_export, supported_version, undo_export, write_export};
use terminal::{InterruptSignal, Shell, VerbResult};

use self::report::{report, report_undone};
use crate::cli::ZooKeeperArgs;

#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("brokers").multiple(true))]
pub struct ExportArgs {
    #[command(flatten)]
    zookeeper: ZooKeeperArgs,

    /// The controller's directory to create; it must be empty or not exist
    ///
    /// Optional with --convert-brokers: without it, only the brokers' log directories are converted, for machines
    /// without a controller.
    #[arg(long, value_name = "DIR", required_unless_present_any = ["convert_brokers", "combined"])]
    data_dir: Option<PathBuf>,

    /// Make the brokers controllers too, on their own log directories; name all of them at once
    #[arg(long, requires = "brokers", conflicts_with_all = ["data_dir", "node_id", "controller", "convert_brokers", "make_topic_ids"])]
    combined: bool,

    /// With --combined: revert the conversion, unless Kafka has started in KRaft mode since
    #[arg(long, requires = "combined", conflicts_with_all = ["dry_run", "data_dir", "convert_brokers"])]
    undo: bool,

    /// The metadata version to start with, from 3.3-IV3 to 3.9-IV0
    #[arg(long, default_value = "3.9", value_name = "VERSION", value_parser = parse_metadata_version)]
    metadata_version: MetadataVersion,

    /// The controller's id, which no broker may have
    #[arg(long, default_value_t = 3000, value_name = "N", value_parser = clap::value_parser!(i32).range(0..))]
    node_id: i32,

    /// A broker's log directory to check, and with --combined or --convert-brokers to convert; give it once for each directory in log.dirs
    #[arg(long, value_name = "ID=DIR", value_parser = parse_broker_dir, group = "brokers")]
    broker_dir: Vec<(NodeId, PathBuf)>,

    /// A broker's server.properties: its log directories are checked and its settings translated
    #[arg(long, value_name = "FILE", group = "brokers")]
    broker_config: Vec<PathBuf>,

    /// A broker that will not come back soon: partitions with other in-sync replicas don't wait for it
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
    absent_broker: Vec<i32>,

    /// Convert the named log directories: rewrite meta.properties (the old one is kept), and add missing
    /// partition.metadata
    #[arg(long)]
    convert_brokers: bool,

    /// Create ids for topics that have none, such as those from before Kafka 2.8; otherwise they are refused
    #[arg(long)]
    make_topic_ids: bool,

    /// Where the controller will listen, for the proposed configuration files
    #[arg(long, default_value = "localhost:9093", value_name = "HOST:PORT", value_parser = parse_host_port)]
    controller: String,

    /// Like --controller, for several controllers: all of them, --node-id included. With --combined: the brokers that become controllers [default: all]
    #[arg(long, value_name = "ID@HOST:PORT,..", conflicts_with = "controller")]
    quorum_voters: Option<QuorumVoters>,

    /// Print what would be written, and write nothing
    #[arg(long)]
    dry_run: bool,
}

impl ExportArgs {
    fn to_request(&self) -> ExportRequest {
        ExportRequest {
            data_dir: self.data_dir.clone(),
            combined: self.combined,
            metadata_version: self.metadata_version,
            node_id: NodeId(self.node_id),
            broker_dirs: self.broker_dir.clone(),
            broker_configs: self.broker_config.clone(),
            absent_brokers: self.absent_broker.iter().copied().map(NodeId).collect(),
            convert_brokers: self.convert_brokers,
            make_topic_ids: self.make_topic_ids,
            controller: self.controller.clone(),
            quorum_voters: self.quorum_voters.clone(),
            dry_run: self.dry_run,
        }
    }
}

fn parse_metadata_version(text: &str) -> Result<MetadataVersion, ConfigError> {
    supported_version(text.parse().map_err(|error| ConfigError::new(format!("{error}")))?)
}

fn parse_broker_dir(text: &str) -> Result<(NodeId, PathBuf), ConfigError> {
    let (id, dir) =
        text.split_once('=').ok_or_else(|| ConfigError::new("write it as ID=PATH, for example 1=/var/lib/kafka"))?;
    let id = id
        .trim()
        .parse()
        .ok()
        .filter(|id| *id >= 0)
        .ok_or_else(|| ConfigError::new(format!("{id:?} is not a broker id")))?;
    if dir.is_empty() { Err(ConfigError::new("the path is missing")) } else { Ok((NodeId(id), dir.into())) }
}

pub(crate) async fn run(args: ExportArgs, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    let request = args.to_request();
    if args.undo {
        return run_blocking("the export was not undone", move || {
            undo_export(&request).map(|dirs| report_undone(&dirs))
        })
        .await;
    }

    let zookeeper = args.zookeeper.open(shell)?;
    let planned = tokio::select! {
        planned = plan_export(&request, &zookeeper) => planned?,
        () = interrupt.wait_until_requested() => return Err(Failure::failed("interrupted").why("nothing was written")),
    };

    // Not interruptible, because it is short, and can be repeated after a kill.
    let shell = shell.clone();
    let writing = move || {
        if !request.dry_run {
            write_export(&request, &planned, &|dir: &Path| shell.note(format_args!("converting {}", dir.display())))?;
        }
        Ok(report(&request, &planned))
    };
    run_blocking("the export did not finish", writing).await
}

#[cfg(test)]
mod tests;
