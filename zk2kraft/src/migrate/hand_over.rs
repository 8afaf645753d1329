//! The stage `hand-over`: Kafka's controllers take the place of ours.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use controller::HandOverReport;
use controller::control::Request;
use controller::failure::Failure;
use controller::hand_over::KafkaRelease;
use futures::future::{join_all, try_join_all};
use metadata_core::shell_command;

use super::Migration;
use super::survey::Survey;
use crate::hosts::{ControllerHost, DataDirState};

/// The controllers may wait 70 s for Prometheus before they hand over.
const LEFT_WITHIN: Duration = Duration::from_secs(150);

/// How long a controller that was left behind has to learn of the hand-over from the others.
const FOLLOWED_WITHIN: Duration = Duration::from_secs(20);

/// How long Kafka's controllers may take to read the log, and to elect a leader.
const LED_WITHIN_SECONDS: &str = "300";

impl Migration<'_> {
    /// The release that all controllers' machines have.
    pub(super) async fn find_release(&self) -> Result<KafkaRelease, Failure> {
        let mut releases: BTreeSet<_> =
            try_join_all(self.hosts.iter().map(ControllerHost::read_release)).await?.into_iter().collect();
        releases.pop_first().filter(|_| releases.is_empty()).ok_or_else(|| {
            Failure::blocked("the controllers' machines have different releases of Kafka")
                .next("unpack the same in brokers.release on each")
        })
    }

    pub(super) async fn check_hand_over(&self) -> Result<KafkaRelease, Failure> {
        let release = self.find_release().await?;
        try_join_all(self.hosts.iter().map(ControllerHost::check_kafka)).await?;
        let request = Request::HandOver { release, dry_run: true, despite_brokers: false };
        let report: HandOverReport = self.controllers.leader().await?.ask(&request).await?;
        report.notes.iter().for_each(|note| self.shell.say(format_args!("note: {note}")));
        Ok(release)
    }

    /// Hands the log over unless that is done, starts Kafka's controllers, and checks the cluster.
    ///
    /// # Errors
    /// The hand-over is refused, a machine can't be reached, or Kafka's controllers don't lead in time.
    pub(crate) async fn hand_over(&self) -> Result<(), Failure> {
        let survey = self.survey().await;
        if !survey.is_any_given() {
            survey.require_all_machines()?;
            self.hand_log_over(survey.newest_status().map_or(0, |it| it.partitions)).await?;
        }
        self.start_kafka_everywhere(&self.survey().await).await?;
        let survey = self.survey().await;
        survey.require_all_machines()?;
        let release = self.find_release().await?;
        let unchecked = self
            .hosts
            .iter()
            .zip(&survey.machines)
            .filter(|(_, it)| it.state.as_ref().is_ok_and(|it| it.has_files_set_aside && it.has_program));
        let results = try_join_all(unchecked.map(|(host, _)| {
            let flags = shell_command!(
                "--to {} --wait {} --broker-client-config {}",
                release.to_string(),
                LED_WITHIN_SECONDS,
                host.own_file()
            );
            host.run_verb(shell_command!("step hand-over {}", flags))
        }));
        let results = results.await.map_err(|failure| {
            failure.next("on a controller's machine `journalctl --unit 'kafka-controller-*'` has Kafka's log")
        })?;
        if let Some(result) = results.first() {
            self.shell.say_with_time(format_args!(
                "Kafka's controller {} leads, and {} of {} partitions have a leader, as before",
                result["leader"], result["partitions_online"], result["partitions"]
            ));
        }
        Ok(())
    }

    /// Each machine waits by itself for its controller to stop, so the cluster gets Kafka's even if this process is killed.
    async fn hand_log_over(&self, partitions: u64) -> Result<(), Failure> {
        let release = self.check_hand_over().await?;
        try_join_all(self.hosts.iter().map(|host| host.prepare_kafka(partitions))).await?;
        self.shell.say_with_time(format_args!(
            "handing over to Kafka {release}; new topics and elections wait until its controllers run"
        ));
        let mut starts = pin!(join_all(self.hosts.iter().map(|host| host.start_kafka(LEFT_WITHIN))));
        let request = Request::HandOver { release, dry_run: false, despite_brokers: false };
        let mut asking = pin!(async { self.controllers.leader().await?.ask::<HandOverReport>(&request).await });
        tokio::select! {
            biased;
            _ = &mut starts => asking.await.map(drop),
            answer = &mut asking => {
                // Those that were left behind need not be waited for. A failure shows again when the next step starts them.
                drop(tokio::time::timeout(FOLLOWED_WITHIN, starts).await);
                answer.map(drop)
            }
        }
    }

    /// The directories that were handed over come first, because one that was left behind may lack the end of the log.
    async fn start_kafka_everywhere(&self, survey: &Survey) -> Result<(), Failure> {
        let in_state = |is_meant: fn(DataDirState) -> bool| {
            self.hosts
                .iter()
                .zip(&survey.machines)
                .filter(move |(_, it)| it.data_dir().is_some_and(is_meant))
                .map(|(host, _)| host)
        };
        let started = join_all(in_state(DataDirState::is_given).map(|host| host.start_kafka(Duration::ZERO))).await;
        let is_majority = 2 * started.len() > self.hosts.len();
        let follow = async |host: &ControllerHost<'_>| {
            if !is_majority {
                // Together they finish the hand-over.
                host.start().await?;
                if host.start_kafka(LEFT_WITHIN).await? {
                    return Ok(());
                }
                return Err(Failure::failed(format!("controller {} has not left its directory to Kafka", host.id))
                    .why(host.read_journal().await)
                    .next("fix that, then run the same command again: the cluster may have no controller until then"));
            }
            host.stop().await?;
            host.run_verb(shell_command!("step hand-over --left-behind")).await?;
            host.start_kafka(Duration::ZERO).await.map(drop)
        };
        let followed = join_all(in_state(|it| it == DataDirState::Ours).map(follow)).await;
        started.into_iter().map(|it| it.map(drop)).chain(followed).collect::<Result<(), _>>()?;
        match in_state(|it| matches!(it, DataDirState::Absent | DataDirState::RolledBack)).next() {
            Some(host) => Err(Failure::blocked(format!("{} has no log for Kafka's controller {}", host.host(), host.id))
                .next("if a disk is not mounted, mount it; if the log is lost, replace that controller as Kafka's documentation says")),
            None => Ok(()),
        }
    }
}
