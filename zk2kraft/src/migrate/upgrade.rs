//! The way without the agent: before the takeover, brokers of Kafka 2.8 to 3.4 are restarted into Kafka 3.9, one at a time. They stay on
//! ZooKeeper under their own controller, and keep their protocol.

use checks::{CheckStage, ClusterFacts, Code, check, group_findings};
use controller::failure::Failure;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use kafka_config::Properties;
use metadata_core::id::NodeId;
use std::collections::BTreeSet;
use tokio::time::{Instant, sleep};

use super::{ClusterMigration, POLL_INTERVAL};
use crate::hosts::BrokerHost;
use crate::machine::PARALLEL_MACHINES_MAX;
use crate::preflight::CheckArgs;
use crate::roll::{RollOrder, WaitTracker, too_few_replicas};
use crate::wording::{counted, format_duration};

/// While one of these is found, a restart could take a partition offline.
const UNSAFE_TO_RESTART_CODES: [Code; 4] =
    [Code::BrokerAbsent, Code::PartitionOffline, Code::PartitionUnderReplicated, Code::ReassignmentUnderWay];

/// A broker that was killed stays in the ISRs until the controller has reacted to the end of its session.
const HEALTHY_POLLS_REQUIRED: u32 = 3;

fn describe_findings(facts: &ClusterFacts, codes: &[Code]) -> Vec<String> {
    let mut found = check(CheckStage::Report, facts);
    found.retain(|it| codes.contains(&it.code));
    group_findings(&found).iter().map(|it| format!("{}: {}", it.describe_subjects(), it.cause)).collect()
}

fn list_old_brokers(facts: &ClusterFacts) -> Vec<NodeId> {
    facts.brokers.releases.iter().filter(|(_, release)| release.needs_agent()).map(|(id, _)| *id).collect()
}

/// Why no broker can be stopped now. Those in `restarted` must be back with the new release.
fn find_obstacles(facts: &ClusterFacts, restarted: &[NodeId]) -> Vec<String> {
    let brokers = &facts.brokers;
    let silent: BTreeSet<_> =
        brokers.running.iter().chain(restarted).filter(|id| !brokers.protocols.contains_key(id)).collect();
    let mut reasons: Vec<_> = silent.iter().map(|id| format!("broker {id} does not answer")).collect();
    let unchanged = list_old_brokers(facts).into_iter().filter(|id| restarted.contains(id));
    reasons.extend(unchanged.map(|id| format!("broker {id} still runs its old release")));
    reasons.extend(
        facts.image.is_none().then(|| "the metadata in ZooKeeper can't be read: run `zk2kraft check`".to_owned()),
    );
    reasons.extend(describe_findings(facts, &UNSAFE_TO_RESTART_CODES));
    reasons
}

impl ClusterMigration<'_> {
    /// Does nothing unless `zk2kraft.toml` names an interim release, and a broker needs it.
    pub(super) async fn upgrade_old_brokers(&self, order: &RollOrder) -> Result<(), Failure> {
        let file = &self.setup.file;
        let Some(release) = &file.brokers.interim_release else { return Ok(()) };
        let cluster = CheckArgs::from_setup(self.setup.clone()).await?;
        let reading = stream::iter(file.brokers.hosts.keys().map(|id| BrokerHost::read(file, NodeId(*id))));
        let hosts: Vec<_> = reading.buffered(PARALLEL_MACHINES_MAX).try_collect().await?;
        let mut restarted = Vec::new();
        // An earlier run may have ended between the stop and the start.
        for host in hosts.iter().filter(|it| it.is_upgrade_begun && !it.is_running()) {
            self.shell.print_with_time(format_args!("broker {} is down, and is being started with Kafka 3.9", host.id));
            host.restart_with_interim_release(release, &Properties::new()).await?;
            restarted.push(host.id);
        }
        // After an interruption the check has to wait until the last broker has caught up.
        if !hosts.iter().any(|it| it.is_upgrade_begun) {
            self.check_once().await?;
        }
        let mut facts = self.wait_until_healthy(&cluster, &hosts, &restarted, order).await?;
        let old = list_old_brokers(&facts);
        if old.is_empty() {
            return Ok(());
        }
        self.check_once().await?;
        let held_back = describe_findings(&facts, &[Code::TooFewReplicas]);
        if !held_back.is_empty() && !order.question.despite_partitions {
            return Err(too_few_replicas("no broker was restarted, because some can't be spared", held_back));
        }
        let plan = format!(
            "{} will be restarted with the release in {release}, one at a time, still on ZooKeeper. `rollback` does not undo this.",
            counted(old.len(), "broker")
        );
        self.show_and_confirm(&[plan], "Type yes to begin:", "no broker was restarted").await?;
        while let Some(id) = list_old_brokers(&facts).first().copied() {
            let (host, began) = (BrokerHost::read(file, id).await?, Instant::now());
            let (old, protocol) = (facts.brokers.releases[&id], facts.brokers.protocols[&id]);
            self.shell.print_with_time(format_args!("broker {id} is being restarted with Kafka 3.9"));
            host.restart_with_interim_release(release, &host.config().list_lines_for_upgrade(old, protocol)).await?;
            restarted.push(id);
            facts = self.wait_until_healthy(&cluster, &hosts, &restarted, order).await?;
            let (time, left) = (format_duration(began.elapsed()), list_old_brokers(&facts).len());
            self.shell.print_with_time(format_args!("broker {id} is back after {time}; {left} to go"));
        }
        self.shell.print_with_time("no broker runs a release before 3.5 any longer");
        self.check().await
    }

    /// Returns the facts once every broker answers, and every replica is in sync.
    async fn wait_until_healthy(
        &self,
        cluster: &CheckArgs,
        hosts: &[BrokerHost<'_>],
        restarted: &[NodeId],
        order: &RollOrder,
    ) -> Result<ClusterFacts, Failure> {
        let (mut waits, mut calm_looks) = (WaitTracker::begin(Instant::now()), 0);
        loop {
            let facts = cluster.gather(self.shell).await?.1.facts;
            let reasons = find_obstacles(&facts, restarted);
            calm_looks = if reasons.is_empty() { calm_looks + 1 } else { 0 };
            if calm_looks == HEALTHY_POLLS_REQUIRED {
                return Ok(facts);
            }
            if let Some(host) = hosts.iter().find(|it| !reasons.is_empty() && restarted.last() == Some(&it.id)) {
                host.check_still_runs().await?;
            }
            if let Some(told) =
                waits.report_or_time_out(&reasons, order.restart_timeout, Instant::now())?.filter(|it| !it.is_empty())
            {
                self.shell.print_with_time(format_args!("waiting: {told}"));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use kafka_config::BrokerRelease::{V2_8, V3_9};
    use kafka_config::ProtocolVersion;
    use metadata_core::image::MetadataImage;

    use super::*;

    #[test]
    fn the_next_restart_waits_for_whatever_is_unknown() {
        let (id, empty) = (NodeId(1), || Some(MetadataImage::empty()));
        for (is_running, release, image, expected) in [
            (true, Some(V3_9), empty(), ""),
            (true, Some(V2_8), empty(), "broker 1 still runs its old release"),
            (true, None, empty(), "broker 1 does not answer"),
            (false, None, empty(), "broker 1 does not answer"),
            (true, Some(V3_9), None, "the metadata in ZooKeeper can't be read: run `zk2kraft check`"),
        ] {
            let mut facts = ClusterFacts { image, ..ClusterFacts::default() };
            facts.brokers.running.extend(is_running.then_some(id));
            facts.brokers.releases.extend(release.map(|it| (id, it)));
            facts.brokers.protocols.extend(release.map(|_| (id, ProtocolVersion(2, 8))));
            assert_eq!(find_obstacles(&facts, &[id]).join("; "), expected);
        }
    }
}
