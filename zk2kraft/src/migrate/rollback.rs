//! The whole way back: returns each broker to ZooKeeper mode, gives the controller role back, and removes what is ours.

use std::collections::BTreeSet;
use std::time::Duration;

use controller::control::ControlRequest;
use controller::failure::Failure;
use controller::roll::{RollQuestion, RollReport};
use controller::{RollbackReport, StatusReport};
use futures::future::try_join_all;
use futures::stream::{self, StreamExt as _};
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use tokio::time::{Instant, sleep};

use super::survey::{MachineSurvey, MigrationStage, SurveyedMachine};
use super::{ClusterMigration, POLL_INTERVAL};
use crate::fleet::ControllerClient;
use crate::hosts::{BrokerHost, DataDirState};
use crate::machine::PARALLEL_MACHINES_MAX;
use crate::roll::WaitTracker;
use crate::wording::{counted, describe_rollback};

/// How to go back.
pub(crate) struct RollbackRequest {
    pub(crate) dry_run: bool,
    /// How long the live brokers may take to elect a controller.
    pub(crate) election_seconds: u64,
    /// Whether to go on without brokers whose machines can't be used, or whose restart no controller has seen.
    pub(crate) despite_brokers: bool,
    /// Whether to restart a broker while replicas are out of sync.
    pub(crate) despite_partitions: bool,
    /// How long a broker may take until it is back and everything is in sync.
    pub(crate) within: Duration,
}

/// What a broker needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum BrokerRollback {
    /// It serves no client, and others can't get in sync without it.
    Start,
    Restart,
    /// Its restart was interrupted before it was stopped.
    Forget,
    /// It was not restarted by `migrate`, so its old file is not known.
    Impossible,
}

/// `None` if the broker is as it was.
fn decide_broker_rollback(
    id: i32,
    status: &StatusReport,
    has_old_file: bool,
    has_new_file: bool,
    is_running: bool,
) -> Option<BrokerRollback> {
    // Only the log says so, because a process may be overlooked, and a broker that serves must not be stopped out of turn.
    let is_serving = !status.modes.fenced.contains(&id);
    match (has_old_file, has_new_file) {
        (false, true) => Some(BrokerRollback::Impossible),
        // It may just have been returned, and be starting.
        (false, false) => None,
        (true, false) if is_running => Some(BrokerRollback::Forget),
        (true, _) if is_serving => Some(BrokerRollback::Restart),
        (true, _) => Some(BrokerRollback::Start),
    }
}

/// Why the next broker can't be stopped yet. Brokers in `returned` must have registered in ZooKeeper mode, because one that had to be killed
/// counts as in sync until its session ends.
fn find_obstacles(roll: &RollReport, returned: &BTreeSet<i32>, despite_partitions: bool) -> Vec<String> {
    let is_back = |id: &&i32| roll.remaining.contains(id) && !roll.away.contains(id);
    let awaited =
        returned.iter().filter(|id| !is_back(id)).map(|id| format!("broker {id} has not registered in ZooKeeper mode"));
    // Whatever blocks a start only in KRaft mode or with the new release may be the very reason for going back.
    let unsettled = roll.waiting_for.iter().filter(|it| !despite_partitions && !roll.start_blockers.contains(it));
    awaited.chain(unsettled.cloned()).collect()
}

impl ClusterMigration<'_> {
    /// Goes back from wherever the cluster is. Returns the brokers that this run has restarted.
    ///
    /// # Errors
    /// The migration is finalized, no controller leads, a broker does not come back, or the controllers refuse to give the role back.
    pub(crate) async fn roll_back(&self, order: &RollbackRequest) -> Result<Vec<i32>, Failure> {
        let mut survey = self.show().await;
        if 2 * survey.count_data_dirs(|_| true) < self.hosts.len() {
            survey.require_all_machines()?;
        }
        let is_rolled_back = |survey: &MachineSurvey| survey.count_data_dirs(|it| it == DataDirState::RolledBack) > 0;
        // Until they run, it is not known what their logs have. ZooKeeper may have been restored from a backup.
        let is_unknown = |survey: &MachineSurvey| {
            survey.can_be_undone().is_none()
                && !is_rolled_back(survey)
                && 2 * survey.count_data_dirs(|it| it == DataDirState::Absent) < self.hosts.len()
        };
        if is_unknown(&survey) && !order.dry_run {
            self.shell.print_with_time("starting the controllers");
            let has_log = |machine: &SurveyedMachine| machine.data_dir() == Some(DataDirState::Ours);
            survey = self.start_until(has_log, |it| !is_unknown(it)).await?;
        }
        if survey.can_be_undone() == Some(false) {
            return Err(Failure::blocked("there is no way back")
                .why("the migration is finalized")
                .next("`zk2kraft migrate` goes on to its end"));
        }
        let is_over = !is_unknown(&survey) && !survey.is_in_charge() && self.is_zookeeper_untouched().await?;
        let mut returned = Vec::new();
        match survey.leader() {
            Some(status) if !is_over => {
                returned = self.roll_back_brokers(status, survey.stage(), order).await?;
                if !order.dry_run {
                    self.give_role_back(order).await?;
                }
            }
            _ if is_rolled_back(&survey) && !order.dry_run => self.check_rollback_again(&survey).await?,
            None if !is_over => {
                return Err(Failure::blocked("the migration may have begun, and no controller leads")
                    .next("without --dry-run those that have a log are started; if all logs are lost, see docs/guides/going-back.md"));
            }
            _ => self.shell.print_line("the brokers have their own controller, so only zk2kraft is left to remove"),
        }
        if !order.dry_run {
            self.remove_controllers().await?;
        }
        Ok(returned)
    }

    async fn roll_back_brokers(
        &self,
        status: &StatusReport,
        stage: Option<MigrationStage>,
        order: &RollbackRequest,
    ) -> Result<Vec<i32>, Failure> {
        let controllers = ControllerClient::new(&self.controllers);
        let known = status
            .modes
            .in_kraft_mode
            .iter()
            .chain(&status.modes.remaining)
            .filter(|_| stage > Some(MigrationStage::Takeover));
        let read = async |id: &i32| (*id, BrokerHost::read(&self.setup.file, NodeId(*id)).await);
        let mut brokers = Vec::new();
        for (id, read) in stream::iter(known.map(read)).buffered(PARALLEL_MACHINES_MAX).collect::<Vec<_>>().await {
            match read {
                Ok(it) => {
                    let has_new_file = it.config().get("process.roles").is_some();
                    brokers.extend(
                        decide_broker_rollback(id, status, it.saved_zk_config.is_some(), has_new_file, it.is_running())
                            .map(|need| (need, it)),
                    );
                }
                Err(failure)
                    if order.despite_brokers
                        || status.modes.remaining.contains(&id) && !status.modes.fenced.contains(&id) =>
                {
                    self.shell.print_line(format_args!("WARNING: broker {id} is left as it is: {failure}"));
                }
                Err(failure) => {
                    return Err(failure
                        .while_doing(format!("broker {id} can't be returned"))
                        .next("or leave it behind, with --despite-brokers"));
                }
            }
        }
        brokers.sort_by_key(|(need, broker)| (*need, broker.id));
        if let Some((_, broker)) =
            brokers.last().filter(|(need, _)| *need == BrokerRollback::Impossible && !order.despite_brokers)
        {
            return Err(Failure::blocked(format!("broker {} can't be returned", broker.id))
                .why(format!("{} is for KRaft mode, and has no copy from before", broker.config_location()))
                .next(format!(
                    "put its old file at {}.zookeeper, or return it by hand as in docs/guides/going-back.md",
                    broker.config_location()
                )));
        }
        let brokers_needing = |need| brokers.iter().filter(move |(it, _)| *it == need).map(|(_, broker)| broker);
        let ids: Vec<i32> = brokers_needing(BrokerRollback::Start)
            .chain(brokers_needing(BrokerRollback::Restart))
            .map(|it| it.id.0)
            .collect();
        let plan = [format!(
            "{} will be restarted with the file and the release of the takeover, one at a time. Then a broker is the controller again, and zk2kraft is removed.",
            counted(ids.len(), "broker")
        )];
        if order.dry_run {
            self.shell.print_line(&plan[0]);
            return Ok(Vec::new());
        }
        self.show_and_confirm(&plan, "Type yes to go back:", "nothing was rolled back").await?;
        try_join_all(brokers_needing(BrokerRollback::Forget).map(BrokerHost::forget_restart)).await?;
        // Those that an interrupted run has returned are waited for too.
        let is_returning = |id: &i32| {
            !order.despite_brokers && brokers.iter().all(|(need, it)| it.id.0 != *id || *need == BrokerRollback::Forget)
        };
        let mut returned: BTreeSet<i32> = status.modes.in_kraft_mode.iter().copied().filter(is_returning).collect();
        for (need, broker) in
            brokers.iter().filter(|(need, _)| matches!(need, BrokerRollback::Start | BrokerRollback::Restart))
        {
            if *need == BrokerRollback::Restart {
                self.wait_for_brokers(&controllers, &returned, order).await?;
            }
            self.shell.print_with_time(format_args!("broker {} is being restarted in ZooKeeper mode", broker.id));
            broker.return_to_zookeeper_mode().await?;
            returned.insert(broker.id.0);
        }
        if !returned.is_empty() {
            self.wait_for_brokers(&controllers, &returned, order).await?;
        }
        Ok(ids)
    }

    async fn wait_for_brokers(
        &self,
        controllers: &ControllerClient<'_>,
        returned: &BTreeSet<i32>,
        order: &RollbackRequest,
    ) -> Result<(), Failure> {
        let (question, mut waits) =
            (RollQuestion { despite_listeners: true, ..RollQuestion::default() }, WaitTracker::begin(Instant::now()));
        loop {
            let reasons = match controllers.ask::<RollReport>(&ControlRequest::Roll(question.clone())).await {
                Ok(roll) => find_obstacles(&roll, returned, order.despite_partitions),
                Err(failure) => vec![failure.to_string()],
            };
            if reasons.is_empty() {
                return Ok(());
            }
            let told = waits.report_or_time_out(&reasons, order.within, Instant::now());
            if let Some(told) = told
                .map_err(|failure| failure.next("or go on without all replicas in sync, with --despite-partitions"))?
            {
                self.shell.print_with_time(format_args!("waiting: {told}"));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn give_role_back(&self, order: &RollbackRequest) -> Result<(), Failure> {
        let RollbackRequest { election_seconds, despite_brokers, .. } = *order;
        let request = ControlRequest::Rollback { dry_run: false, election_seconds, despite_brokers };
        let report: RollbackReport = self.controllers.find_leader().await?.ask(&request).await?;
        report
            .elected
            .into_iter()
            .for_each(|id| self.shell.print_with_time(format_args!("broker {id} is the controller")));
        if !report.restart.is_empty()
            || !report.leftover_topics.is_empty()
            || !report.marked_for_deletion.is_empty()
            || !report.absent.is_empty()
            || !report.leftover_replicas.is_empty()
        {
            describe_rollback(&report).iter().for_each(|line| self.shell.print_line(line));
        }
        if report.troubles.is_empty() {
            return Ok(());
        }
        Err(Failure::failed("the controller role was given back, but the cluster is not healthy")
            .whys(report.troubles)
            .next("start each broker that is down, then run the same command again"))
    }

    /// The last steps of a rollback need no controller, and an interrupted run may have left them out.
    async fn check_rollback_again(&self, survey: &MachineSurvey) -> Result<(), Failure> {
        let sealed = self.hosts_where(survey, |it| it.data_dir == DataDirState::RolledBack);
        let Some(host) = sealed.first() else { return Ok(()) };
        host.stop().await?;
        let object = host.run_verb(shell_command!("rollback --zookeeper-config {}", host.own_file())).await?;
        let report: RollbackReport = serde_json::from_value(object).map_err(|error| {
            Failure::failed(format!("the report of the rollback on {} can't be read", host.host())).because(&error)
        })?;
        // This is the last chance, because the logs are about to be removed.
        report.describe_leftovers().into_iter().for_each(|line| self.shell.print_line(line));
        Ok(())
    }

    /// ZooKeeper is asked once the controllers have stopped, because until then one could still take over.
    async fn remove_controllers(&self) -> Result<(), Failure> {
        let survey = self.survey().await;
        let reachable = || self.hosts_where(&survey, |_| true).into_iter();
        if !self.is_zookeeper_untouched().await? {
            return Err(Failure::blocked("ZooKeeper still shows a migration, so no controller was removed")
                .next("run the same command again"));
        }
        try_join_all(reachable().map(|host| host.stop())).await?;
        if !self.is_zookeeper_untouched().await? {
            return Err(Failure::blocked("the controllers have just taken over again, and are stopped now")
                .next("run the same command again at once"));
        }
        let audit_log = self.read_audit_logs(&survey).await?;
        if !audit_log.is_empty() {
            self.setup.folder.append_audit_log(&audit_log)?;
        }
        for host in reachable() {
            host.remove_everything(&self.setup.paths_for(host.id)).await?;
        }
        survey.require_all_machines().map_err(|failure| {
            failure.while_doing("the cluster is back on ZooKeeper, but zk2kraft was not removed everywhere")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_broker_that_serves_clients_waits_for_its_turn() {
        use BrokerRollback::{Forget, Impossible, Restart, Start};
        for (has_old_file, has_new_file, is_running, is_fenced, expected) in [
            (false, false, true, false, None),
            (false, false, false, true, None),
            (false, true, true, false, Some(Impossible)),
            (true, true, true, false, Some(Restart)),
            (true, true, true, true, Some(Start)),
            (true, true, false, false, Some(Restart)),
            (true, false, false, true, Some(Start)),
            (true, false, true, false, Some(Forget)),
        ] {
            let mut status = StatusReport::default();
            status.modes.fenced.extend(is_fenced.then_some(1));
            assert_eq!(decide_broker_rollback(1, &status, has_old_file, has_new_file, is_running), expected);
        }
    }

    #[test]
    fn a_returned_broker_is_waited_for_even_while_it_seems_to_be_in_sync() {
        let [lagging, tiny] = ["under-replicated", "tiny segments"].map(|it| vec![it.to_owned()]);
        for (roll, despite_partitions, count) in [
            (RollReport { in_kraft_mode: vec![1], ..RollReport::default() }, true, 1),
            (RollReport { remaining: vec![1], away: vec![1], ..RollReport::default() }, true, 1),
            (RollReport { remaining: vec![1], waiting_for: lagging.clone(), ..RollReport::default() }, false, 1),
            (RollReport { remaining: vec![1], waiting_for: lagging.clone(), ..RollReport::default() }, true, 0),
            (
                RollReport {
                    remaining: vec![1],
                    waiting_for: tiny.clone(),
                    start_blockers: tiny,
                    ..RollReport::default()
                },
                false,
                0,
            ),
        ] {
            assert_eq!(find_obstacles(&roll, &[1].into(), despite_partitions).len(), count, "{roll:?}");
        }
    }
}
