//! `zk2kraft export`: turns a stopped cluster in ZooKeeper mode into directories that KRaft starts from.
//!
//! `plan` reads and decides everything, this module writes it, and `report` describes it.

mod combined;
mod named_brokers;
mod plan;
mod report;

use std::path::{Path, PathBuf};

use data_directory::data_dir::create_private_dir;
use diagnostics::{Failure, run_blocking};
use kafka_config::{ConfigError, QuorumVoters, parse_host_port};
use kafka_log::{BACKUP, convert, write_full_directory, write_topic_id};
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;
use terminal::{InterruptSignal, Shell, VerbResult};

use self::plan::{ExportPlan, plan};
use self::report::{print_records, report};
use crate::cli::ZooKeeperArgs;
use crate::export::{list_conversion_steps, supported_version};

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
    #[arg(long, default_value = "3.9", value_name = "VERSION", value_parser = version)]
    metadata_version: MetadataVersion,

    /// The controller's id, which no broker may have
    #[arg(long, default_value_t = 3000, value_name = "N", value_parser = clap::value_parser!(i32).range(0..))]
    node_id: i32,

    /// A broker's log directory to check, and with --combined or --convert-brokers to convert; give it once for each directory in log.dirs
    #[arg(long, value_name = "ID=DIR", value_parser = path_of_broker, group = "brokers")]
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

    /// Print every record as JSON, as dump-log does, with secrets redacted
    #[arg(long, requires = "dry_run")]
    records: bool,
}

impl ExportArgs {
    /// Whether the brokers' log directories are changed.
    fn converts(&self) -> bool {
        self.convert_brokers || self.combined
    }
}

fn version(text: &str) -> Result<MetadataVersion, ConfigError> {
    supported_version(text.parse().map_err(|error| ConfigError::new(format!("{error}")))?)
}

fn path_of_broker(text: &str) -> Result<(NodeId, PathBuf), ConfigError> {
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
    if args.undo {
        return run_blocking("the export was not undone", move || combined::undo(&args)).await;
    }
    let zookeeper = args.zookeeper.open(shell)?;
    let planned = tokio::select! {
        planned = plan(&args, &zookeeper) => planned?,
        () = interrupt.wait_until_requested() => return Err(Failure::failed("interrupted").why("nothing was written")),
    };
    if args.records {
        print_records(&planned)?;
    }
    // Not interruptible, because it is short, and can be repeated after a kill.
    let shell = shell.clone();
    let writing = move || {
        if !args.dry_run {
            write(&args, &planned, &shell)?;
        }
        Ok(report(&args, &planned))
    };
    run_blocking("the export did not finish", writing).await
}

/// Writes everything. The controller's directory comes last, so that everything is complete if it is.
fn write(args: &ExportArgs, plan: &ExportPlan, shell: &Shell) -> Result<(), Failure> {
    if let Some(quorum) = &plan.quorum {
        let steps =
            list_conversion_steps(&plan.checked_brokers, &quorum.metadata_dirs, &plan.prepared.image, &plan.cluster_id);
        return combined::run_steps(steps);
    }
    if args.convert_brokers {
        convert_brokers(plan, shell)?;
    }
    let Some(dir) = &args.data_dir else { return Ok(()) };
    create_private_dir(dir)?;
    write_full_directory(dir, &plan.properties, &plan.prepared.image).map_err(|error| {
        Failure::from(error)
            .while_doing(format!("can't write {}", dir.display()))
            .next("the directory is incomplete, and no controller starts on it; run the same command again")
    })
}

fn convert_brokers(plan: &ExportPlan, shell: &Shell) -> Result<(), Failure> {
    let failed = |dir: &Path, error: metadata_core::error::Error| {
        Failure::from(error).while_doing(format!("can't convert {}", dir.display())).next(format!(
            "run the same command again, or undo it: rename {BACKUP} to meta.properties in each directory that has it, and delete \
             meta.properties in those that were new"
        ))
    };
    for missing in &plan.checked_brokers.without_topic_id {
        write_topic_id(&missing.dir, &missing.replica, missing.topic_id)
            .map_err(|error| failed(&missing.dir.join(&missing.replica), error))?;
    }
    for conversion in plan.checked_brokers.conversions.iter().filter(|conversion| !conversion.is_done) {
        shell.note(format_args!("converting {}", conversion.dir.display()));
        convert(&conversion.dir, conversion.broker, &plan.cluster_id, conversion.directory_id)
            .map_err(|error| failed(&conversion.dir, error))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
