//! `zk2kraft report`: a one-page report for those who approve the migration.

use std::path::PathBuf;

use checks::grouped;
use chrono::Utc;
use controller::audit;
use controller::failure::{Failure, blocking};
use metadata_core::image::MetadataImage;

use super::directory;
use super::output::Output;
use super::plan::NightArgs;
use super::preflight::{self, Examined, by_severity};
use crate::backup;
use crate::cli::{Interrupt, Outcome, Shell, VerbResult};
use crate::companion::KafkaDir;
use crate::fleet::{leader_dir, members_in};
use crate::plan::Runbook;
use crate::preflight::rest;
use crate::rehearse::{Stage as RehearsalStage, rehearse};
use crate::report::{MigrationAccount, Report, Stage, page};

#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    pub(super) examined: preflight::Args,

    #[command(flatten)]
    night: NightArgs,

    /// A controller's data directory, zk2kraft's or Apache Kafka's: report what was done so far instead of rehearsing
    #[arg(long, value_name = "DIR")]
    pub(super) data_dir: Option<PathBuf>,

    /// Copies of audit.jsonl from the directories of the other controllers: each has who did what while it was the leader
    #[arg(long, value_name = "FILE", num_args = 1.., requires = "data_dir")]
    audit_log: Vec<PathBuf>,

    /// The HTML file to write, replaced if it exists; or - for standard output
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
}

pub(crate) async fn run(args: Args, shell: &Shell) -> VerbResult {
    let interrupt = Interrupt::listen()?;
    interrupt.unless_requested(make(args, shell)).await
}

async fn make(args: Args, shell: &Shell) -> VerbResult {
    let output = Output::begin(&args.to, shell)?;
    let mut report = Report {
        made: Utc::now().format("%Y-%m-%d %H:%M UTC").to_string(),
        version: env!("CARGO_PKG_VERSION"),
        name: args.night.name.clone(),
        migration_mode: args.examined.migration_mode(),
        ..Report::default()
    };
    let log = match &args.data_dir {
        Some(data_dir) => Some(read(leader_dir(data_dir).await?).await?),
        None => None,
    };
    match log {
        Some(Read { account, image, cluster_id }) if account.stage != Stage::Prepared => {
            if matches!(account.stage, Stage::UnderWay | Stage::Finished) {
                report.findings = rest(&image, &cluster_id, &args.examined.configs()?);
            }
            report.zookeeper = args.examined.zookeeper(shell)?.map(|zookeeper| zookeeper.connector.describe());
            report.cluster_id = cluster_id;
            let files = audit_logs(&args);
            report.audit_logs = files.iter().map(|file| file.display().to_string()).collect();
            report.audit = blocking("the audit logs were not read", move || audit::read(&files)).await?;
            report.migration = Some(account);
        }
        prepared => {
            report.migration = prepared.map(|it| it.account);
            before(&mut report, &args, shell).await?;
        }
    }
    let fields = crate::cli::fields_of(&report);
    let outcome = Outcome::done().say(format!("{}; the report is {output}", by_severity(&grouped(&report.findings))));
    output.write(&page(&report), outcome.fields(fields), shell)
}

/// The audit logs of the controllers on this machine, and those that were copied here.
fn audit_logs(args: &Args) -> Vec<PathBuf> {
    let members = args.data_dir.iter().flat_map(|folder| members_in(folder)).map(|member| member.data_dir);
    let here = members.chain(args.data_dir.clone()).map(|dir| audit::file_in(&dir)).filter(|file| file.exists());
    here.chain(args.audit_log.iter().cloned()).collect()
}

/// Finds out what to expect of a migration that has not begun.
async fn before(report: &mut Report, args: &Args, shell: &Shell) -> Result<(), Failure> {
    let known = args.night.known(&args.examined)?;
    let Examined { zookeeper, cluster, findings } = preflight::examine(&args.examined, shell).await?;
    report.cluster_id = cluster.summary.cluster_id.clone();
    report.zookeeper = Some(zookeeper.connector.describe());
    report.plan = Some(Runbook::of(&known.seeing(&cluster, &findings)));
    report.findings = findings;
    // What can't be copied can't be rehearsed either.
    if args.data_dir.is_some() || cluster.facts.image.is_none() {
        return Ok(());
    }
    let kept = backup::look(&zookeeper).await?;
    let folder = backup::scratch()?;
    let settings = zookeeper.settings.clone();
    let stage =
        RehearsalStage { settings, metadata_version: args.examined.metadata_version(), folder: folder.path(), shell };
    match rehearse(&kept, stage).await {
        Ok(rehearsal) => report.rehearsal = Some(rehearsal),
        Err(failure) if report.blockers() > 0 => shell.note(format_args!("the rehearsal did not finish: {failure}")),
        Err(failure) => return Err(failure),
    }
    Ok(())
}

/// What a controller's directory has.
struct Read {
    account: MigrationAccount,
    image: MetadataImage,
    cluster_id: String,
}

async fn read(data_dir: PathBuf) -> Result<Read, Failure> {
    let reading = move || {
        let kafkas = KafkaDir::at(&data_dir)?;
        let is_kafkas = kafkas.is_some();
        let cluster_id = match kafkas {
            Some(dir) => dir.cluster_id,
            None => directory::open(&data_dir)?.cluster_id,
        };
        let (account, image) = MigrationAccount::read(&data_dir, is_kafkas)?;
        Ok(Read { account, image, cluster_id })
    };
    blocking("the log was not read", reading).await
}

#[cfg(test)]
mod on_files {
    use std::path::Path;

    use metadata_core::metadata_version::MetadataVersion;

    use super::*;
    use crate::cli::ZooKeeperArgs;
    use crate::report::What;

    #[tokio::test]
    async fn what_was_done_is_told_by_the_log() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../store-zk/testdata/captured/kafka-3.9.2.jsonl");
        let zookeeper = backup::in_memory(&file, &ZooKeeperArgs::default()).unwrap();
        let kept = backup::read(&zookeeper).await.unwrap();
        let folder = tempfile::tempdir().unwrap();
        let metadata_version = MetadataVersion::LATEST_PRODUCTION;
        let shell = Shell::new("test", true);
        let stage =
            RehearsalStage { settings: zookeeper.settings, metadata_version, folder: folder.path(), shell: &shell };
        let rehearsal = rehearse(&kept, stage).await.unwrap();

        let Read { account: told, cluster_id, .. } = read(folder.path().join("second")).await.unwrap();
        assert_eq!((told.stage, told.is_compared, cluster_id), (Stage::Finished, true, rehearsal.cluster_id));
        assert_eq!(told.migration_state, "POST_MIGRATION");
        let events: Vec<_> = told.events.iter().map(|event| event.what.to_string()).collect();
        assert!(
            events[0] == "the first controller was elected" && events.last().unwrap().starts_with("finalized"),
            "{events:#?}"
        );
        assert!(events.iter().any(|what| what.ends_with("dual-write began")), "{events:#?}");
        let back = read(folder.path().join("first")).await.unwrap().account;
        assert_eq!(
            (back.stage, back.events.last().map(|event| event.what)),
            (Stage::RolledBack, Some(What::RolledBack))
        );
        // What was made after the finalization shows, and what was not touched does not.
        let family = |name| told.families.iter().find(|it| it.family == name).unwrap();
        assert!(!family("topics").same() && family("delegation tokens").same(), "{:#?}", told.families);
    }
}
