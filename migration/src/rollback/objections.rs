//! The brokers that stand in the way of a rollback. The ZooKeeper-mode controller that is elected afterwards does not
//! know what happened to them during the migration, and could lose messages.

use std::collections::BTreeMap;
use std::fmt;

use broker_registry::{BrokerSessions, RunState};
use metadata_core::brokers::BrokerIncarnation;
use metadata_core::error::Result;
use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::NodeId;
use metadata_core::image::{BrokerRegistration, MetadataImage};
use metadata_core::rollback::{BrokerRestart, RollbackPlan, RollbackProgress};

use super::RollbackPorts;
use super::leftovers::{LeftoverFindings, LeftoverReplicas, find_leftovers};
use crate::runner::MigrationHandle;

/// How many topics a reason names for one broker.
const NAMED_MAX: usize = 5;

/// Why a rollback is refused. All objections are reported together, because
/// [`despite_brokers`](super::RollbackOptions::despite_brokers) overrides all of them at once. The default value has
/// none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RollbackObjections {
    /// Brokers that run in KRaft mode, and would have no controller. A fenced one counts unless it was shut down in a controlled way,
    /// because it may only be paused or cut off, and then goes on with the partitions that it led.
    pub in_kraft_mode: Vec<NodeId>,
    /// Restarted brokers that still count as in sync, although no controller is known to have seen their restart. A controller that is
    /// elected takes the brokers as they are, so such a broker would stay the leader.
    pub unseen_restarts: Vec<NodeId>,
    /// Replicas of deleted topics. The next controller would never delete them, and would give their names to new topics.
    pub leftover_replicas: LeftoverReplicas,
    /// The brokers in `leftover_replicas` that were running when last seen, but have not listed their topics, each with
    /// the reason.
    pub silent_brokers: BTreeMap<NodeId, String>,
}

impl RollbackObjections {
    /// Each kind of objection, with what to do about it.
    pub fn list_reasons(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        if let Some(unseen) = join(&self.unseen_restarts) {
            reasons.push(format!(
                "no controller is known to have seen the restart of these brokers: {unseen}. They still count as in sync, so if \
                 one has lost power, the other replicas would drop what it has lost. If the controllers have only just come \
                 back, try again in ten seconds. Otherwise kill each broker whose machine was down, and start it only after the \
                 rollback; if only others are named then, roll back despite the brokers"
            ));
        }
        if let Some(in_kraft_mode) = join(&self.in_kraft_mode) {
            reasons.push(format!(
                "the brokers in KRaft mode ({in_kraft_mode}) would have no controller: first take them back to \
                 ZooKeeper mode, and wait until they run; if their processes have certainly ended, roll back despite \
                 the brokers"
            ));
        }

        let brokers = self.leftover_replicas.iter().map(|(id, topics)| match topics.len() {
            0 => id.to_string(),
            count => format!("{id} ({})", abbreviate_list(topics, NAMED_MAX, count)),
        });
        if let Some(brokers) = join(brokers) {
            reasons.push(format!(
                "these brokers may still have replicas of deleted topics: {brokers}. A new topic with such a name would lose \
                 messages there. Start the controllers and brokers that are down, and try again. If a broker stays down or is still \
                 named, stop it, and roll back despite the brokers; before it starts again, move the directories of partitions that \
                 ZooKeeper does not assign to it out of its log.dirs"
            ));
        }

        let mut by_reason: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (id, reason) in &self.silent_brokers {
            by_reason.entry(reason).or_default().push(id);
        }
        let silent = by_reason.into_iter().filter_map(|(reason, ids)| Some(format!("{} ({reason})", join(ids)?)));
        if let Some(silent) = join(silent) {
            reasons.push(format!(
                "these of them are named only because they have not listed their replicas: {silent}. If that can't be \
                 repaired, ask them with kafka-log-dirs.sh, and give it their ids. One that reports no error, and only partitions that \
                 ZooKeeper assigns to it, can keep running while you roll back despite the brokers"
            ));
        }
        reasons
    }
}

impl fmt::Display for RollbackObjections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.list_reasons().join("\n"))
    }
}

impl std::error::Error for RollbackObjections {}

/// The items separated by commas; `None` if there are none.
fn join(items: impl IntoIterator<Item: fmt::Display>) -> Option<String> {
    let items: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    if items.is_empty() {
        return None;
    }
    Some(items.join(", "))
}

/// Finds what stands in the way of `plan`, and writes nothing. `handle` belongs to the migration over the same log, if one runs. If a topic
/// was deleted, it waits up to five seconds for the brokers to answer that, and then asks each for its topics.
///
/// # Errors
/// Those of [`read_active_controller`](metadata_core::rollback::ControllerRole::read_active_controller) and
/// [`read_progress`](metadata_core::rollback::RollbackKeeper::read_progress).
pub async fn find_objections(
    ports: &RollbackPorts,
    handle: Option<&MigrationHandle>,
    plan: &RollbackPlan,
) -> Result<RollbackObjections> {
    // A rollback that is already finished is only reported again.
    if !plan.has_writes() {
        return Ok(RollbackObjections::default());
    }
    // An interrupted rollback has checked the log already, and nothing has been written since.
    if ports.keeper.read_progress().await? == RollbackProgress::Begun {
        let unseen_restarts =
            plan.restarts.iter().filter(|restart| restart.shares_older_isr).map(|restart| restart.id).collect();
        return Ok(RollbackObjections { unseen_restarts, ..RollbackObjections::default() });
    }

    let LeftoverFindings { leftover_replicas, silent_brokers } = find_leftovers(ports, handle).await;
    let image = ports.log.image();
    let sessions = handle.map(MigrationHandle::broker_sessions).unwrap_or_default();
    let is_unseen = |restart: &&BrokerRestart| restart.shares_older_isr || is_unseen_by_log(restart, &image, &sessions);
    let unseen_restarts = plan.restarts.iter().filter(is_unseen).map(|restart| restart.id).collect();

    let mut in_kraft_mode = list_brokers_in_kraft_mode(&image);
    if !in_kraft_mode.is_empty() {
        let in_zookeeper = ports.role.read_active_controller().await?.brokers;
        in_kraft_mode.retain(|id| !in_zookeeper.contains(id));
    }
    Ok(RollbackObjections { in_kraft_mode, unseen_restarts, leftover_replicas, silent_brokers })
}

fn list_brokers_in_kraft_mode(image: &MetadataImage) -> Vec<NodeId> {
    let has_stopped = |broker: &BrokerRegistration| broker.fenced && broker.in_controlled_shutdown;
    let brokers =
        image.cluster().brokers().filter(|(_, broker)| !broker.is_migrating_zk_broker && !has_stopped(broker));
    brokers.map(|(id, _)| id).collect()
}

/// Whether the log shows that this broker's restart may have gone unnoticed while it shares an ISR with other brokers.
///
/// ZooKeeper alone can't tell, because an ISR that was decided before a restart may be written after it. So any broker
/// that shares an ISR in the log counts, unless it is registered there in ZooKeeper mode, and that registration is
/// [`RunState::Current`]. For a broker with migration settings this requires a heartbeat, which only a running
/// migration can have received.
fn is_unseen_by_log(restart: &BrokerRestart, image: &MetadataImage, sessions: &BrokerSessions) -> bool {
    let id = restart.id;
    let znode = BrokerIncarnation::Znode { czxid: restart.czxid };
    let registered = image.cluster().broker(id).filter(|broker| broker.is_migrating_zk_broker);
    let is_current =
        registered.is_some_and(|broker| RunState::of(id, broker, Some(znode), sessions) == RunState::Current);
    !is_current
        && image.topics().all_partitions().any(|(_, partition)| partition.isr.len() > 1 && partition.isr.contains(&id))
}
