//! The stage `controllers`: brings the program and the files to their machines, and has them run.

use std::time::Duration;

use checks::{ControllerRoleHolder, MarkerState};
use controller::failure::Failure;
use futures::future::{join_all, try_join_all};
use tokio::time::{Instant, sleep};

use super::survey::{MachineSurvey, MigrationStage, SurveyedMachine};
use super::{ClusterMigration, POLL_INTERVAL};
use crate::export::check_no_migration;
use crate::hosts::{ControllerHost, DataDirState, OwnProgram};
use crate::roll::WaitTracker;

/// A controller reads its whole log before it answers.
const STARTED_WITHIN: Duration = Duration::from_secs(180);

impl ClusterMigration<'_> {
    /// Whether ZooKeeper shows no migration, neither one under way nor a finished one.
    pub(super) async fn is_zookeeper_untouched(&self) -> Result<bool, Failure> {
        let traces = check_no_migration(self.setup.open_zookeeper().await?.connector.as_ref()).await?;
        Ok(traces.marker == MarkerState::None && !matches!(traces.role, Some(ControllerRoleHolder::KRaft(_))))
    }

    /// Writes what is missing or differs, and starts the controllers. Once brokers depend on them, they are restarted one by one.
    ///
    /// # Errors
    /// A machine can't be reached, one has lost its log, or a controller does not start.
    pub(crate) async fn deploy_controllers(&self, survey: &MachineSurvey) -> Result<(), Failure> {
        survey.require_all_machines()?;
        let empty: Vec<_> = survey.machines.iter().filter(|it| it.data_dir() == Some(DataDirState::Absent)).collect();
        if !empty.is_empty() && survey.can_be_undone() == Some(false) {
            // The others hand over, and Kafka's controller there gets the log from Kafka's leader.
            return self.start_controllers().await.map(drop);
        }
        if !empty.is_empty() && (survey.is_in_charge() || !self.is_zookeeper_untouched().await?) {
            return Err(Failure::blocked("a migration of this cluster has begun, and not every controller has its log")
                .whys(empty.iter().map(|it| format!("{} has none in {}", it.host, self.setup.file.controllers.data_dir(it.id))))
                .why("a controller that has forgotten its votes could elect a leader that lacks acknowledged changes")
                .next("if a disk is not mounted, mount it; if the log is lost, go back with `zk2kraft rollback`, and migrate again"));
        }
        let program = OwnProgram::read()?;
        let find_outdated = async |host: &ControllerHost<'_>| {
            host.find_outdated(self.setup.collect_files_for(host.id)?, &program).await
        };
        let outdated = try_join_all(self.hosts.iter().map(find_outdated)).await?;
        let changed = self.hosts.iter().zip(&survey.machines).zip(&outdated);
        let changed = changed
            .filter(|((_, machine), paths)| !paths.is_empty() || machine.data_dir() == Some(DataDirState::Absent));
        let (mut in_turn, at_once): (Vec<_>, Vec<_>) =
            changed.partition(|((_, machine), _)| survey.is_in_charge() && machine.status().is_some());
        if !in_turn.is_empty() {
            let lines: Vec<_> = in_turn
                .iter()
                .map(|((host, _), paths)| format!("{} has another {}", host.host(), paths.join(", ")))
                .collect();
            self.show_and_confirm(
                &lines,
                "Type yes to replace these files, and to restart the controllers one by one:",
                "no file was replaced",
            )
            .await?;
        }
        for ((host, _), paths) in at_once.iter().filter(|((_, it), _)| it.data_dir() == Some(DataDirState::Ours)) {
            self.shell.print_with_time(format_args!("{} has another {}", host.host(), paths.join(", ")));
        }
        let replace = async |host: &ControllerHost<'_>, paths: &[String]| {
            self.shell.print_with_time(format_args!("installing controller {} on {}", host.id, host.host()));
            // The files change only while it is stopped, so that a controller that has them also runs with them.
            host.stop().await?;
            host.install(self.setup.collect_files_for(host.id)?, &program, paths).await
        };
        try_join_all(at_once.iter().map(|((host, _), paths)| replace(host, paths))).await?;
        self.start_controllers().await?;
        in_turn.sort_by_key(|((_, machine), _)| machine.leads());
        for ((host, _), paths) in in_turn {
            replace(host, paths).await?;
            self.start_controllers().await?;
        }
        Ok(())
    }

    /// Starts those that don't run, until all follow one leader, or have handed their directories over. After the finalization one that has
    /// lost its log is left out.
    pub(super) async fn start_controllers(&self) -> Result<MachineSurvey, Failure> {
        if self.survey().await.can_be_undone() == Some(false) {
            let has_log = |machine: &SurveyedMachine| machine.data_dir() == Some(DataDirState::Ours);
            let do_all_run =
                |survey: &MachineSurvey| survey.machines.iter().all(|it| !has_log(it) || it.status().is_some());
            return self
                .start_until(has_log, |it| do_all_run(it) && it.leader().is_some() || it.is_any_handed_over())
                .await;
        }
        let can_start = |machine: &SurveyedMachine| machine.data_dir().is_some();
        self.start_until(can_start, |survey| survey.is_quorum_complete() || survey.is_any_handed_over()).await
    }

    /// Repeatedly starts the selected controllers that are not running, because one that learns of a rollback stops.
    pub(super) async fn start_until(
        &self,
        should_start: impl Fn(&SurveyedMachine) -> bool,
        is_enough: impl Fn(&MachineSurvey) -> bool,
    ) -> Result<MachineSurvey, Failure> {
        let (deadline, mut has_tried) = (Instant::now() + STARTED_WITHIN, false);
        let mut waits = WaitTracker::begin(Instant::now());
        loop {
            let survey = self.survey().await;
            if is_enough(&survey) {
                return Ok(survey);
            }
            let stopped =
                || self.hosts.iter().zip(&survey.machines).filter(|(_, it)| should_start(it) && it.status().is_none());
            let have_all_failed =
                stopped().count() > 0 && stopped().all(|(_, it)| it.state.as_ref().is_ok_and(|it| it.has_failed));
            if has_tried && have_all_failed || Instant::now() > deadline {
                return Err(explain_standstill(&survey, stopped().map(|(host, _)| host)).await);
            }
            let due = stopped().filter(|(_, it)| !has_tried || it.state.as_ref().is_ok_and(|it| !it.has_failed));
            try_join_all(due.map(|(host, _)| host.start())).await?;
            has_tried = true;
            let quorum = survey.newest_status().and_then(|it| it.quorum.as_ref());
            let silent =
                quorum.map_or_else(|| vec!["no controller answers yet".to_owned()], |it| it.describe_silent_members());
            if let Some(told) =
                waits.report_or_time_out(&silent, Duration::MAX, Instant::now())?.filter(|it| !it.is_empty())
            {
                self.shell.print_with_time(format_args!("waiting: {told}"));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

async fn explain_standstill<'a>(
    survey: &MachineSurvey,
    stopped: impl Iterator<Item = &'a ControllerHost<'a>>,
) -> Failure {
    let explain = async |host: &ControllerHost<'_>| {
        format!("controller {} on {} does not run\n{}", host.id, host.host(), host.read_journal().await)
    };
    let silent =
        survey.newest_status().and_then(|it| it.quorum.as_ref()).map(|quorum| quorum.describe_silent_members());
    let stopped = join_all(stopped.map(explain)).await;
    let failure = Failure::failed("the controllers are not ready")
        .whys(silent.filter(|_| stopped.is_empty()).unwrap_or_default())
        .whys(stopped)
        .whys(survey.machines.iter().filter_map(|it| Some(it.state.as_ref().err()?.to_string())))
        .next("fix that, in zk2kraft.toml if it is about a controller's file, then run the same command again");
    match survey.stage() {
        Some(MigrationStage::Controllers) => failure.next(
            "if one still has the log of an earlier attempt, `zk2kraft rollback` removes all, and you can begin anew",
        ),
        _ => failure,
    }
}
