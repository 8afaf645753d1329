//! The stage `hand-over`: Kafka's controllers take the place of ours.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use controller::HandOverReport;
use controller::control::ControlRequest;
use controller::failure::{ExitStatus, Failure};
use controller::hand_over::KafkaRelease;
use futures::future::{join_all, try_join_all};
use metadata_core::shell_command;
use tokio::time::{Instant, sleep, timeout};

use super::survey::MachineSurvey;
use super::{ClusterMigration, POLL_INTERVAL};
use crate::hosts::{ControllerHost, ControllerState, DataDirState, OwnProgram};

/// The controllers may wait 70 s for Prometheus before they hand over.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(150);

/// How long a controller that was left behind has to learn of the hand-over from the others.
const STRAGGLER_TIMEOUT: Duration = Duration::from_secs(20);

/// How long Kafka's controllers may take to read the log, and to elect a leader.
const KAFKA_LEADER_TIMEOUT_SECONDS: &str = "300";

fn is_ours(state: &ControllerState) -> bool {
    state.data_dir == DataDirState::Ours
}

impl ClusterMigration<'_> {
    /// The release that all controllers' machines have.
    pub(super) async fn find_release(&self) -> Result<KafkaRelease, Failure> {
        let mut releases: BTreeSet<_> =
            try_join_all(self.hosts.iter().map(ControllerHost::read_release)).await?.into_iter().collect();
        releases.pop_first().filter(|_| releases.is_empty()).ok_or_else(|| {
            Failure::blocked("the controllers' machines have different releases of Kafka")
                .next("unpack the same in brokers.release on each")
        })
    }

    pub(super) async fn check_hand_over(&self, survey: &MachineSurvey) -> Result<KafkaRelease, Failure> {
        let release = self.find_release().await?;
        try_join_all(self.hosts_where(survey, is_ours).into_iter().map(ControllerHost::check_kafka)).await?;
        let request = ControlRequest::HandOver { release, dry_run: true, despite_brokers: self.despite_brokers };
        let report: HandOverReport = self.controllers.find_leader().await?.ask(&request).await?;
        report.notes.iter().for_each(|note| self.shell.print_line(format_args!("note: {note}")));
        Ok(release)
    }

    /// Hands the log over unless that is done, starts Kafka's controllers, and checks the cluster.
    ///
    /// # Errors
    /// The hand-over is refused, a machine can't be reached, or Kafka's controllers don't lead in time.
    pub(crate) async fn hand_over(&self) -> Result<(), Failure> {
        let mut survey = self.survey().await;
        if !survey.is_any_handed_over() {
            survey.require_all_machines()?;
            self.hand_log_over(&survey).await?;
            survey = self.survey().await;
        }
        self.start_kafka_everywhere(&survey).await?;
        let survey = self.survey().await;
        survey.require_all_machines()?;
        let partitions = self.check_partitions(&survey, self.find_release().await?).await?;
        self.replace_lost_logs(partitions).await
    }

    /// Waits until Kafka's controllers lead, and every partition has a leader that had one before. Returns the number of partitions; 0 if
    /// no machine has the state from before any longer.
    pub(super) async fn check_partitions(&self, survey: &MachineSurvey, release: KafkaRelease) -> Result<u64, Failure> {
        let unchecked = self.hosts_where(survey, |it| it.has_files_set_aside && it.has_program);
        let results = try_join_all(unchecked.into_iter().map(|host| {
            let flags = shell_command!(
                "--to {} --wait {} --broker-client-config {}",
                release.to_string(),
                KAFKA_LEADER_TIMEOUT_SECONDS,
                host.own_file()
            );
            host.run_verb(shell_command!("step hand-over {}", flags))
        }));
        let results = results.await.map_err(|failure| {
            failure.next("on a controller's machine `journalctl --unit 'kafka-controller-*'` has Kafka's log")
        })?;
        if let Some(result) = results.first() {
            self.shell.print_with_time(format_args!(
                "Kafka's controller {} leads, and {} of {} partitions have a leader, as before",
                result["leader"], result["partitions_online"], result["partitions"]
            ));
        }
        self.are_partitions_checked.set(true);
        Ok(results.first().and_then(|it| it["partitions"].as_u64()).unwrap_or_default())
    }

    /// Starts Kafka's controller on each machine that has lost its log. That is Kafka's own way to replace a disk, and needs a
    /// majority that has the log. The operator must have named the controller, because a disk that is not mounted looks the same.
    async fn replace_lost_logs(&self, partitions: u64) -> Result<(), Failure> {
        let survey = self.survey().await;
        for host in
            self.hosts_where(&survey, |it| matches!(it.data_dir, DataDirState::Absent | DataDirState::RolledBack))
        {
            let lack = format!("{} has no log in {}", host.host(), self.setup.file.controllers.data_dir(host.id));
            if survey.count_data_dirs(|it| it == DataDirState::KafkaInCharge) * 2 <= self.hosts.len() {
                return Err(Failure::blocked(lack)
                    .why("no majority of Kafka's controllers has a leader from which it could get one")
                    .next("if a disk is not mounted, mount it; then run the same command again"));
            }
            if !self.lost_logs.contains(&host.id) {
                return Err(Failure::blocked(lack)
                    .why("Kafka's other controllers run without it")
                    .next("if a disk is not mounted there, mount it, then run the same command again")
                    .next(format!(
                        "if the log is lost for good, `zk2kraft migrate --lost-log {}` has it fetch the leader's",
                        host.id
                    )));
            }
            let (program, files) = (OwnProgram::read()?, self.setup.collect_files_for(host.id)?);
            let outdated = host.find_outdated(files.clone(), &program).await?;
            host.stop().await?;
            host.install(files, &program, &outdated).await?;
            host.prepare_kafka(partitions).await?;
            host.start_kafka_without_log(&self.setup.derive_kafka_file(host.id)?).await?;
            self.shell.print_with_time(format_args!("Kafka's controller {} fetches the log from the others", host.id));
        }
        Ok(())
    }

    /// Each machine waits by itself for its controller to stop, so the cluster gets Kafka's even if this process is killed.
    async fn hand_log_over(&self, survey: &MachineSurvey) -> Result<(), Failure> {
        let (release, hosts) = (self.check_hand_over(survey).await?, self.hosts_where(survey, is_ours));
        let partitions = survey.newest_status().map_or(0, |it| it.partitions);
        try_join_all(hosts.iter().map(|host| host.prepare_kafka(partitions))).await?;
        self.shell.print_with_time(format_args!(
            "handing over to Kafka {release}; new topics and elections wait until its controllers run"
        ));
        let mut starts = pin!(join_all(hosts.iter().map(|host| host.start_kafka(HAND_OVER_TIMEOUT))));
        let request = ControlRequest::HandOver { release, dry_run: false, despite_brokers: self.despite_brokers };
        let asking = async { self.controllers.find_leader().await?.ask::<HandOverReport>(&request).await };
        let silent = |_| Failure::failed("the active controller does not answer").next("run the same command again");
        let mut asking = pin!(async { timeout(HAND_OVER_TIMEOUT, asking).await.map_err(silent)? });
        tokio::select! {
            biased;
            _ = &mut starts => asking.await.map(drop),
            answer = &mut asking => {
                // Those that were left behind need not be waited for. A failure shows again when the next step starts them.
                if timeout(STRAGGLER_TIMEOUT, starts).await.is_err() {
                    self.shell.print_with_time("not every machine has started Kafka's controller: looking at them again");
                }
                answer.map(drop)
            }
        }
    }

    /// The directories that were handed over come first, because one that was left behind may lack the end of the log.
    async fn start_kafka_everywhere(&self, survey: &MachineSurvey) -> Result<(), Failure> {
        let given = self.hosts_where(survey, |it| it.data_dir.is_handed_over());
        let started = join_all(given.into_iter().map(|host| host.start_kafka(Duration::ZERO))).await;
        let is_majority = 2 * started.len() > self.hosts.len();
        let follow = async |host: &ControllerHost<'_>| {
            if !is_majority {
                // Together they finish the hand-over.
                host.start().await?;
                if host.start_kafka(HAND_OVER_TIMEOUT).await? {
                    return Ok(());
                }
                return Err(Failure::failed(format!("controller {} has not left its directory to Kafka", host.id))
                    .why(host.read_journal().await)
                    .next("fix that, then run the same command again: the cluster may have no controller until then"));
            }
            host.stop().await?;
            let deadline = Instant::now() + HAND_OVER_TIMEOUT;
            // It is refused until Kafka's controllers, which may just have been launched, have a leader.
            while let Err(failure) = host.run_verb(shell_command!("step hand-over --left-behind")).await {
                if failure.exit() != ExitStatus::Blocked || Instant::now() > deadline {
                    return Err(failure);
                }
                sleep(POLL_INTERVAL).await;
            }
            host.start_kafka(Duration::ZERO).await.map(drop)
        };
        let followed = join_all(self.hosts_where(survey, is_ours).into_iter().map(follow)).await;
        started.into_iter().map(|it| it.map(drop)).chain(followed).collect()
    }
}
