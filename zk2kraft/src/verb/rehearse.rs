//! `zk2kraft tool rehearse`: migrates a copy of the cluster's metadata, in memory.

use std::path::PathBuf;

use checks::{Severity, check_part};
use diagnostics::{Failure, refuse};
use kafka_config::private_file::PrivateFile;
use metadata_core::metadata_version::MetadataVersion;
use planning::rehearse::{RehearsalContext, rehearse};
use terminal::wording::counted;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult, fields_of};

use crate::backup;
use crate::cli::ZooKeeperArgs;
use crate::preflight::{WayArgs, gather_without_metadata, mention_unasked_brokers};

#[derive(clap::Args)]
pub struct RehearseArgs {
    #[command(flatten)]
    pub(super) zookeeper: ZooKeeperArgs,

    /// Rehearse on this file, written by --dump or `backup`, instead of a live ZooKeeper
    #[arg(long, value_name = "FILE")]
    pub(super) from: Option<PathBuf>,

    /// Save the metadata to this new file, with every secret replaced: for a bug report, or for --from
    #[arg(long, value_name = "FILE")]
    dump: Option<PathBuf>,

    /// The metadata version that the migration will start with
    #[arg(long, value_name = "VERSION", default_value_t = MetadataVersion::LATEST_PRODUCTION)]
    metadata_version: MetadataVersion,

    #[command(flatten)]
    way: WayArgs,
}

pub(crate) async fn run(args: RehearseArgs, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    interrupt.run_unless_requested(run_to_end(args, shell)).await
}

async fn run_to_end(args: RehearseArgs, shell: &Shell) -> VerbResult {
    let dump = match &args.dump {
        Some(file) => Some((file, PrivateFile::begin_new(file).map_err(Failure::unwritten(file))?)),
        None => None,
    };
    let zookeeper = backup::open_live_or_backup(&args.zookeeper, args.from.as_deref(), shell)?;
    // A file has no brokers to ask.
    let mut unasked = None;
    if args.from.is_none() {
        let (controllers, security) =
            (args.way.read_controller_facts(&args.zookeeper)?, args.way.read_security(&args.zookeeper)?);
        let facts = gather_without_metadata(&zookeeper, &controllers, &security).await?.facts;
        // A rehearsal takes nothing over, so it need not wait to see whether deletions end.
        let gathered = Vec::from_iter(facts.gathered.iter().copied());
        let mut found = [checks::CheckStage::FirstStart, checks::CheckStage::Start, checks::CheckStage::Takeover]
            .map(|stage| check_part(stage, &gathered, &facts))
            .concat();
        found.retain(|finding| finding.severity == Severity::Blocker);
        refuse(&found, "this cluster can't be migrated as it is")?;
        unasked = mention_unasked_brokers(&facts.brokers);
    }
    // The rehearsal ignores access lists, so they are read only for a dump.
    let backup = if dump.is_some() {
        backup::read(&zookeeper).await?
    } else {
        backup::read_without_access_lists(&zookeeper).await?
    };
    if let Some((file, begun)) = dump {
        let text = backup.clone().without_secrets().to_text();
        begun.finish(text.as_bytes()).map_err(Failure::unwritten(file))?;
        shell.note(format_args!("saved to {}, without secrets", file.display()));
    }
    let folder = backup::create_scratch_folder()?;
    shell
        .note(format_args!("copied {} znodes into memory; everything from here on happens there", backup.znodes.len()));
    let stage = RehearsalContext {
        settings: zookeeper.settings,
        metadata_version: args.metadata_version,
        folder: folder.path(),
        shell,
    };
    let report = rehearse(&backup, stage).await?;
    let fields = fields_of(&report);
    if report.divergent > 0 {
        report.lines().iter().for_each(|line| shell.print_line(line));
        let failure = Failure::divergent(format!("{} znodes differ from what they should be", report.divergent))
            .next("this is a bug: report it, with this output and a file written by --dump");
        return Err(failure.fields(fields));
    }
    let memory = report.peak_resident_bytes.map(|peak| format!(", {} MiB of memory", peak >> 20)).unwrap_or_default();
    let seconds: f64 = report.acts.iter().map(|act| act.seconds).sum();
    let outcome = report.lines().into_iter().fold(VerbOutcome::done(), VerbOutcome::add_line).add_line(format!(
        "{}cluster {} can be migrated: {}, {}, {}; {seconds:.1} s{memory}; nothing would be lost{}",
        if unasked.is_some() { "the metadata of " } else { "" },
        report.cluster_id,
        counted(report.topics, "topic"),
        counted(report.partitions, "partition"),
        counted(report.brokers, "broker"),
        unasked.as_ref().map(|unasked| format!("; but {unasked}")).unwrap_or_default()
    ));
    Ok(outcome.fields(fields))
}
