//! `zk2kraft report`: a one-page report for those who approve the migration.

use std::path::PathBuf;

use checks::{ClientInventory, group_findings};
use chrono::Utc;
use controller::audit;
use deployment::setup::MigrationSetup;
use diagnostics::{Failure, run_blocking};
use metadata_core::image::MetadataImage;
use planning::plan::{OperatorChoices, Runbook, RunbookFacts};
use planning::rehearse::{RehearsalContext as RehearsalStage, rehearse};
use planning::report::{MigrationAccount, MigrationReport, ReportedStage, page};
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};

use super::directory;
use super::output::OutputTarget;
use crate::backup;
use crate::cli::ZooKeeperArgs;
use crate::ports::MachinePorts;
use crate::preflight::{CheckArgs, CheckResults, check_remaining_steps, save_remedies, summarize_by_severity};

#[derive(clap::Args)]
pub struct ReportArgs {
    #[command(flatten)]
    pub(super) examined: CheckArgs,

    #[command(flatten)]
    night: NightArgs,

    /// A controller's data directory, zk2kraft's or Apache Kafka's: report what was done so far instead of rehearsing
    #[arg(long, value_name = "DIR")]
    pub(super) data_dir: Option<PathBuf>,

    /// Copies of audit.jsonl from the directories of the other controllers: each has who did what while it was the
    /// leader
    #[arg(long, value_name = "FILE", num_args = 1.., requires = "data_dir")]
    audit_log: Vec<PathBuf>,

    /// The HTML file to write, replaced if it exists; or - for standard output
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
}

/// What only the operator knows about the maintenance window.
#[derive(clap::Args)]
pub(super) struct NightArgs {
    /// What you call the cluster, for the heading of the page
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// For the plan: how many minutes the restart of a broker takes, until all its replicas are in sync
    #[arg(long, value_name = "MINUTES", default_value_t = 8)]
    restart_minutes: u16,
    /// Plan to restart up to this many brokers of one rack at the same time
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    at_once: usize,
}

pub(crate) async fn run(mut args: ReportArgs, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    let CheckArgs { zookeeper, from, .. } = &args.examined;
    let is_unnamed = !zookeeper.is_named() && from.is_none() && args.data_dir.is_none();
    let making = async {
        if is_unnamed && let Some(setup) = MigrationSetup::find()?.map(|it| args.examined.accept.add_to(it)) {
            let ports = MachinePorts::new(&setup, interrupt.clone(), shell);
            let rollout = ports.begin(rollout::RolloutOptions::default());
            let survey = rollout.survey_controllers().await;
            if survey.is_in_charge() || survey.is_any_handed_over() {
                let output = OutputTarget::begin(&args.to, shell)?;
                let page =
                    rollout.make_report(&survey, args.night.name.as_ref().unwrap_or(&setup.file.cluster)).await?;
                let outcome = VerbOutcome::done().add_line(format!("the report is {output}"));
                return output.write(&page, outcome, shell);
            }
            args.examined.zookeeper = ZooKeeperArgs::of_setup(&setup).await?;
        }
        write_report(args, shell).await
    };
    interrupt.run_unless_requested(making).await
}

fn begin_report(checks: &CheckArgs, night: &NightArgs) -> MigrationReport {
    MigrationReport {
        made: Utc::now().format("%Y-%m-%d %H:%M UTC").to_string(),
        version: env!("CARGO_PKG_VERSION"),
        name: night.name.clone(),
        migration_mode: checks.migration_mode(),
        ..MigrationReport::default()
    }
}

async fn write_report(args: ReportArgs, shell: &Shell) -> VerbResult {
    let output = OutputTarget::begin(&args.to, shell)?;
    let mut report = begin_report(&args.examined, &args.night);
    let log = match &args.data_dir {
        Some(data_dir) => Some(read(data_dir.clone()).await?),
        None => None,
    };
    match log {
        Some(DirectoryContent { account, image, cluster_id }) if account.stage != ReportedStage::Prepared => {
            if matches!(account.stage, ReportedStage::UnderWay | ReportedStage::Finished) {
                report.findings = check_remaining_steps(
                    &image,
                    &cluster_id,
                    &args.examined.read_broker_configs()?,
                    args.examined.accept.with_file(None),
                );
            }
            report.zookeeper = args.examined.open_zookeeper(shell)?.map(|zookeeper| zookeeper.connector.describe());
            report.cluster_id = cluster_id;
            let files = audit_logs(&args);
            report.audit_logs = files.iter().map(|file| file.display().to_string()).collect();
            report.audit = run_blocking("the audit logs were not read", move || audit::read(&files)).await?;
            report.migration = Some(account);
        }
        prepared => {
            let examined = args.examined.examine(shell).await?;
            save_remedies(&examined.findings).iter().for_each(|line| shell.note(line));
            report = build_pre_migration_report(&args.examined, &args.night, &examined, args.data_dir.is_none(), shell)
                .await?;
            report.migration = prepared.map(|it| it.account);
        }
    }
    let fields = terminal::fields_of(&report);
    let outcome = VerbOutcome::done()
        .add_line(format!("{}; the report is {output}", summarize_by_severity(&group_findings(&report.findings))));
    output.write(&page(&report), outcome.fields(fields), shell)
}

/// The audit logs of the controllers on this machine, and those that were copied here.
fn audit_logs(args: &ReportArgs) -> Vec<PathBuf> {
    let here = args.data_dir.iter().map(|dir| audit::audit_log_path(dir)).filter(|file| file.exists());
    here.chain(args.audit_log.iter().cloned()).collect()
}

/// What to expect of a migration that has not begun.
pub(super) async fn build_pre_migration_report(
    checks: &CheckArgs,
    night: &NightArgs,
    examined: &CheckResults,
    rehearses: bool,
    shell: &Shell,
) -> Result<MigrationReport, Failure> {
    let CheckResults { zookeeper, cluster, findings, changes, deferred } = examined;
    let choices = OperatorChoices {
        file: checks.zookeeper.setup.as_ref().map(|it| it.file.clone()),
        migration_mode: checks.migration_mode(),
        at_once: night.at_once,
        restart_minutes: night.restart_minutes.into(),
    };
    let mut report = MigrationReport {
        cluster_id: cluster.summary.cluster_id.clone(),
        zookeeper: Some(zookeeper.connector.describe()),
        plan: Some(Runbook::of(&RunbookFacts::of(&cluster.facts, choices))),
        findings: findings.clone(),
        clients: Some(ClientInventory::of(&cluster.facts)),
        changes: changes.clone(),
        deferred: deferred.iter().copied().collect(),
        ..begin_report(checks, night)
    };
    // What can't be copied can't be rehearsed either.
    if !rehearses || cluster.facts.image.is_none() {
        return Ok(report);
    }
    let (kept, folder) = (backup::read_without_access_lists(zookeeper).await?, backup::create_scratch_folder()?);
    let metadata_version = cluster.facts.controllers.metadata_version;
    shell.print_line("A rehearsal on a copy in memory, which does not touch the cluster:");
    match rehearse(
        &kept,
        RehearsalStage { settings: zookeeper.settings.clone(), metadata_version, folder: folder.path(), shell },
    )
    .await
    {
        Ok(rehearsal) => report.rehearsal = Some(rehearsal),
        Err(failure) if report.blockers() > 0 => shell.note(format_args!("the rehearsal did not finish: {failure}")),
        Err(failure) => return Err(failure),
    }
    Ok(report)
}

/// What a controller's directory has.
struct DirectoryContent {
    account: MigrationAccount,
    image: MetadataImage,
    cluster_id: String,
}

async fn read(data_dir: PathBuf) -> Result<DirectoryContent, Failure> {
    let reading = move || {
        let cluster_id = directory::open(&data_dir)?.cluster_id;
        let (account, image) = MigrationAccount::read(&data_dir, false)?;
        Ok(DirectoryContent { account, image, cluster_id })
    };
    run_blocking("the log was not read", reading).await
}

#[cfg(test)]
mod on_files {
    use std::path::Path;

    use metadata_core::metadata_version::MetadataVersion;
    use planning::report::TimelineEventKind;

    use super::*;

    #[tokio::test]
    async fn what_was_done_is_told_by_the_log() {
        let file =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../libs/kafka/znodes/testdata/captured/kafka-3.9.2.jsonl");
        let zookeeper = backup::load_in_memory(&file, &ZooKeeperArgs::default()).unwrap();
        let kept = backup::read(&zookeeper).await.unwrap();
        let folder = tempfile::tempdir().unwrap();
        let metadata_version = MetadataVersion::LATEST_PRODUCTION;
        let shell = Shell::new("test", true);
        let stage =
            RehearsalStage { settings: zookeeper.settings, metadata_version, folder: folder.path(), shell: &shell };
        let rehearsal = rehearse(&kept, stage).await.unwrap();

        let DirectoryContent { account: told, cluster_id, .. } = read(folder.path().join("second")).await.unwrap();
        assert_eq!((told.stage, told.is_compared, cluster_id), (ReportedStage::Finished, true, rehearsal.cluster_id));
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
            (ReportedStage::RolledBack, Some(TimelineEventKind::RolledBack))
        );
        // What was made after the finalization shows, and what was not touched does not.
        let family = |name| told.families.iter().find(|it| it.family == name).unwrap();
        assert!(!family("topics").same() && family("delegation tokens").same(), "{:#?}", told.families);
    }
}
