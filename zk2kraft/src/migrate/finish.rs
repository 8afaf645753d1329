//! The stage `finish`: raises `metadata.version`, writes the report, and removes what is ours.

use std::time::Duration;

use broker_service::settings::client_settings_among_controllers;
use controller::failure::Failure;
use controller::hand_over::KafkaRelease;
use futures::future::try_join_all;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use tokio::time::{Instant, sleep};

use super::survey::{MachineSurvey, MigrationStage};
use super::{ClusterMigration, POLL_INTERVAL};
use crate::hosts::{BrokerHost, ControllerHost};
use crate::machine::PARALLEL_MACHINES_MAX;
use crate::setup::FILE_NAME;
use crate::wording::counted;

/// Kafka's controllers tell their leader which versions they support some seconds after their start, and it refuses until then.
const FEATURE_UPGRADE_TIMEOUT: Duration = Duration::from_secs(45);

const REPORT: &str = "report.html";

/// The finalized `metadata.version` in the output of `kafka-features.sh describe`.
fn find_metadata_version(described: &str) -> Option<&str> {
    let line = described.lines().find(|line| line.contains("metadata.version"))?;
    line.split_once("FinalizedVersionLevel:")?.1.split_whitespace().next()
}

impl ClusterMigration<'_> {
    /// # Errors
    /// Kafka's controllers have not taken over, they refuse the new version, or a machine can't be reached.
    pub(crate) async fn finish(&self) -> Result<(), Failure> {
        let survey = self.survey().await;
        survey.require_all_machines()?;
        match survey.stage() {
            None => return Ok(()),
            Some(MigrationStage::Finish) => {}
            Some(_) => {
                return Err(Failure::blocked("Kafka's controllers have not taken over yet")
                    .next("`zk2kraft migrate` goes on from where the cluster is"));
            }
        }
        let release = self.find_release().await?;
        // An earlier run may have ended before that, and the machines don't show it.
        if !self.are_partitions_checked.get() {
            self.check_partitions(&survey, release).await?;
        }
        // It is asked on each machine, because nothing of ours is removed beside a controller that does not work.
        for host in &self.hosts {
            self.raise_metadata_version(host, release).await?;
        }
        self.shell
            .print_with_time(format_args!("metadata.version and the other features are those of Kafka {release}"));
        // Once the removal has begun, the page would lack something.
        let states = || survey.machines.iter().filter_map(|it| it.state.as_ref().ok());
        if states().all(|it| it.has_program) && states().any(|it| it.has_files_set_aside) {
            self.setup.folder.write_page(REPORT, &self.make_report(&survey, &self.setup.file.cluster).await?)?;
            self.shell.print_with_time(format_args!("wrote {REPORT}"));
        }
        self.tidy_up_brokers().await?;
        for host in &self.hosts {
            host.remove_ours_beside_kafka(&self.setup.paths_for(host.id)).await?;
        }
        self.shell.print_with_time("removed zk2kraft from the controllers' machines");
        Ok(())
    }

    /// Removes what was needed beside old releases. With the operator's own commands it is not known what else names the agent, and a
    /// broker does not start without a jar that is named.
    async fn tidy_up_brokers(&self) -> Result<(), Failure> {
        let file = &self.setup.file;
        if file.commands.start_broker.is_some() {
            if let Some(folder) = &file.brokers.agent {
                self.shell.print_with_time(format_args!(
                    "brokers no longer need the agent: take it out of whatever starts them, then delete {folder} on their machines"
                ));
            }
            return Ok(());
        }
        if file.brokers.agent.is_none() && file.brokers.interim_release.is_none() {
            return Ok(());
        }
        let tidy_up = async |id: &i32| {
            let tidied = async { BrokerHost::read(file, NodeId(*id)).await?.tidy_up_service().await };
            tidied.await.map_err(|failure| {
                failure.while_doing(format!("the service of broker {id} was not tidied up")).next(format!(
                    "if that broker has left for good, delete its line under [brokers.hosts] in {FILE_NAME}"
                ))
            })
        };
        let cleanups: Vec<_> =
            stream::iter(file.brokers.hosts.keys().map(tidy_up)).buffered(PARALLEL_MACHINES_MAX).try_collect().await?;
        let agents = cleanups.iter().filter(|it| it.removed_agent).count();
        if agents > 0 {
            let brokers = counted(agents, "broker");
            self.shell.print_with_time(format_args!("removed the agent of {brokers}: the next start is without it"));
        }
        let drop_ins = cleanups.iter().filter(|it| it.removed_drop_in).count();
        if drop_ins > 0 {
            self.shell.print_with_time(format_args!(
                "removed the drop-in for the interim release of {}; a broker's file from before that release is FILE.before-upgrade",
                counted(drop_ins, "broker")
            ));
        }
        Ok(())
    }

    async fn raise_metadata_version(&self, host: &ControllerHost<'_>, release: KafkaRelease) -> Result<(), Failure> {
        let failed = |why: String| {
            Failure::failed(format!("metadata.version was not raised to {release} through {}", host.host()))
                .why(why)
                .next("every broker and controller must run, with that release; then run the same command again")
                .next("remove a broker that has left for good with `kafka-cluster.sh unregister --id ID`")
        };
        let (protocol, client) = client_settings_among_controllers(&host.read_kafka_file().await?)
            .map_err(|error| failed(error.to_string()))?;
        let client = client.with("security.protocol", protocol);
        let flag = if release.is_4() { "--release-version" } else { "--metadata" };
        let (deadline, mut refusal) = (Instant::now() + FEATURE_UPGRADE_TIMEOUT, None);
        loop {
            let (_, described) = host.run_features_tool(&client, shell_command!("describe")).await?;
            if find_metadata_version(&described).is_some_and(|it| it.starts_with(&format!("{release}-"))) {
                return Ok(());
            }
            if let Some(refusal) = refusal.filter(|_| Instant::now() > deadline) {
                return Err(failed(refusal));
            }
            let (is_raised, said) =
                host.run_features_tool(&client, shell_command!("upgrade {} {}", flag, release.to_string())).await?;
            refusal = Some(said);
            if !is_raised {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Who has asked the controllers for what, as lines of JSON.
    pub(super) async fn read_audit_logs(&self, survey: &MachineSurvey) -> Result<Vec<u8>, Failure> {
        let reachable = self.hosts_where(survey, |_| true);
        Ok(try_join_all(reachable.into_iter().map(|host| host.read_audit_log())).await?.concat())
    }

    /// The page of `report`, made on a machine that has the log.
    ///
    /// # Errors
    /// No such machine can be reached, or none has the program any longer.
    pub(crate) async fn make_report(&self, survey: &MachineSurvey, name: &str) -> Result<String, Failure> {
        let usable =
            self.hosts.iter().zip(&survey.machines).filter(|(_, it)| it.state.as_ref().is_ok_and(|it| it.has_program));
        let (host, _) = usable
            .max_by_key(|(_, it)| (it.leads(), it.state.as_ref().is_ok_and(|it| it.has_files_set_aside)))
            .ok_or_else(|| {
                Failure::failed("no controller's machine has zk2kraft")
                    .next(format!("`migrate` has written {REPORT} into its folder before it removed it"))
            })?;
        host.make_report(&self.read_audit_logs(survey).await?, name).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_finalized_level_counts_and_not_the_supported_one() {
        let line = "Feature: metadata.version\tSupportedMinVersion: 3.3-IV3\tSupportedMaxVersion: 4.4-IV0\tFinalizedVersionLevel: 3.9-IV0\tEpoch: 9";
        assert_eq!([line, "Timed out"].map(find_metadata_version), [Some("3.9-IV0"), None]);
    }
}
