//! Fills a report: before the migration from a check, and afterwards from a controller's directory.

use std::path::{Path, PathBuf};

use checks::{ClientInventory, list_accepted_risks};
use chrono::Utc;
use control_protocol::explain_store_error;
use controller_engine::audit;
use diagnostics::{AcceptedFindings, Failure};
use kafka_log::{DirectoryOccupancy, occupancy};
use preflight::{CheckRequest, CheckResults, check_remaining_steps};

use super::{MigrationAccount, MigrationProgress, MigrationReport};
use crate::plan::{OperatorChoices, Runbook, RunbookFacts};

/// What only the operator knows about the maintenance window.
#[derive(Debug, Clone)]
pub struct PlanOptions {
    /// What people call the cluster.
    pub name: Option<String>,
    /// How many brokers of one rack may be restarted at the same time.
    pub at_once: usize,
    /// How long the restart of a broker takes, until all its replicas are in sync.
    pub restart_minutes: u16,
}

impl MigrationReport {
    fn begin(cluster_id: String) -> Self {
        let made = Utc::now().format("%Y-%m-%d %H:%M UTC").to_string();
        Self { made, version: env!("CARGO_PKG_VERSION"), cluster_id, ..Self::default() }
    }

    /// The plan for a migration, without a rehearsal. Once the migration has begun, it has no steps.
    pub fn of_check(request: &CheckRequest, results: &CheckResults, options: &PlanOptions) -> Self {
        let facts = &results.cluster.facts;
        let choices = OperatorChoices {
            file: request.setup.as_ref().map(|setup| setup.file.clone()),
            migration_mode: request.uses_migration_mode(),
            at_once: options.at_once,
            restart_minutes: options.restart_minutes.into(),
        };
        let accepted = list_accepted_risks(facts);
        let runbook = Runbook::of(&RunbookFacts::of(facts, choices, &results.findings, &accepted));
        Self {
            name: options.name.clone().or_else(|| request.setup.as_ref()?.file.name_cluster()),
            zookeeper: Some(results.zookeeper.connector.describe()),
            migration_mode: request.uses_migration_mode(),
            plan: if request.is_half_way(facts) { None } else { Some(runbook) },
            accepted,
            findings: results.findings.clone(),
            clients: Some(ClientInventory::of(facts)),
            changes: results.changes.clone(),
            deferred: results.deferred.iter().copied().collect(),
            ..Self::begin(results.cluster.summary.cluster_id.clone())
        }
    }

    /// Reports what was done so far, from a controller's data directory. That controller may be running. `audit_logs`
    /// are those of the other controllers. This function blocks while it reads the files.
    ///
    /// # Errors
    /// A file can't be read, or the directory has no record of a migration.
    pub fn of_directory(data_dir: &Path, audit_logs: &[PathBuf], accepted: AcceptedFindings) -> Result<Self, Failure> {
        let DirectoryOccupancy::Formatted(properties) = occupancy(data_dir).map_err(explain_store_error)? else {
            return Err(Failure::failed(format!("{} is not a data directory", data_dir.display()))
                .why("it has no meta.properties")
                .next("check --data-dir; a controller creates the one in its log.dirs"));
        };
        let (account, image) = MigrationAccount::read(data_dir)?;
        let mut report = Self::begin(properties.cluster_id);
        let remaining = check_remaining_steps(&image, accepted);
        report.accepted = remaining.accepted;
        match account.progress {
            MigrationProgress::Prepared => {
                return Err(Failure::blocked("there is nothing to report yet")
                    .why(format!("no metadata was copied into {}", data_dir.display()))
                    .next("`zk2kraft check` writes the plan"));
            }
            MigrationProgress::UnderWay | MigrationProgress::Finished => report.findings = remaining.findings,
            MigrationProgress::RollingBack | MigrationProgress::RolledBack => {}
        }

        let mut files = audit_logs.to_vec();
        let local_log = audit::audit_log_path(data_dir);
        if local_log.exists() {
            files.insert(0, local_log);
        }
        report.audit = audit::read(&files)?;
        report.audit_logs = files.iter().map(|file| file.display().to_string()).collect();
        report.migration = Some(account);
        Ok(report)
    }
}

#[cfg(test)]
mod on_files {
    use metadata_core::metadata_version::MetadataVersion;
    use preflight::{ZooKeeperSource, backup};

    use super::*;
    use crate::rehearse::{RehearsalContext, rehearse};
    use crate::report::TimelineEventKind;

    #[tokio::test]
    async fn what_was_done_is_told_by_the_log() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl");
        let zookeeper = backup::load_in_memory(&file, &ZooKeeperSource::default()).unwrap();
        let kept = backup::read(&zookeeper).await.unwrap();
        let folder = tempfile::tempdir().unwrap();
        let metadata_version = MetadataVersion::LATEST_PRODUCTION;
        let context =
            RehearsalContext { settings: zookeeper.settings, metadata_version, folder: folder.path(), on_act: &|_| {} };
        let rehearsal = rehearse(&kept, context).await.unwrap();

        let accepted: AcceptedFindings = "TOO_FEW_REPLICAS:__consumer_offsets".parse().unwrap();
        let read = |name| MigrationReport::of_directory(&folder.path().join(name), &[], accepted.clone()).unwrap();
        for name in ["first", "second"] {
            assert!(
                crate::report::page(&read(name)).contains("<code>TOO_FEW_REPLICAS:__consumer_offsets</code>"),
                "{name}"
            );
        }
        let MigrationReport { migration, cluster_id, .. } = read("second");
        let told = migration.unwrap();
        assert_eq!(
            (told.progress, told.is_compared, cluster_id),
            (MigrationProgress::Finished, true, rehearsal.cluster_id)
        );
        assert_eq!(told.migration_state, "POST_MIGRATION");
        let events: Vec<_> = told.events.iter().map(|event| event.what.to_string()).collect();
        assert!(
            events[0] == "the first controller was elected" && events.last().unwrap().starts_with("finalized"),
            "{events:#?}"
        );
        assert!(events.iter().any(|what| what.ends_with("dual-write began")), "{events:#?}");
        let back = read("first").migration.unwrap();
        assert_eq!(
            (back.progress, back.events.last().map(|event| event.what)),
            (MigrationProgress::RolledBack, Some(TimelineEventKind::RolledBack))
        );
        // What was made after the finalization shows, and what was not touched does not.
        let family = |name| told.families.iter().find(|entry| entry.family == name).unwrap();
        assert!(!family("topics").same() && family("delegation tokens").same(), "{:#?}", told.families);
    }
}
