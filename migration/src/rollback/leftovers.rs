//! Finds replicas of topics that were deleted during the migration.
//!
//! The brokers' own controller keeps a topic until all its replicas are deleted. We don't, so after a rollback it would give the name to a
//! new topic, and a broker with an old replica would mix the two. An answered deletion proves little, because a broker also answers for a
//! disk that has failed, so the brokers are asked what they have.
//!
//! | a broker | may have a replica of |
//! | --- | --- |
//! | lists its topics | the deleted ones among them |
//! | lists them, but a log directory is offline | any deleted topic |
//! | runs and can't be asked, but has answered every deletion | none |
//! | runs in KRaft mode | none for now: it prevents a rollback anyway |
//! | any other that is registered, has replicas, or had one of a deleted topic | any deleted topic |
//!
//! A topic is left out if the log has given that broker a replica under the same name again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_registry::watched_czxid;
use futures::future::join_all;
use metadata_core::error::Result;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::record::ZkMigrationState;
use metadata_core::rollback::BrokerRestart;
use tokio::time::{Instant, sleep};

use super::{PAUSE, RollbackPorts};
use crate::propagate::{
    BrokerChannel, DeletedTopics, DeletionSummary, HostedTopics, PROOF_TOPIC_PREFIX, ReplicaDepartures, follow_history,
    in_zookeeper_mode, is_running,
};
use crate::runner::MigrationHandle;

/// How long a running broker may take to delete a replica.
const DELETED_WITHIN: Duration = Duration::from_secs(10);

/// For each broker that may still have replicas of deleted topics, the names of those topics; none if they are unknown.
pub type LeftoverReplicas = BTreeMap<NodeId, BTreeSet<String>>;

/// What is known of the brokers that run. One that has answered every deletion and can't be asked counts as listing nothing.
type BrokerInventories = BTreeMap<NodeId, HostedTopics>;

/// `restarts` are those of the plan, and matter only if the brokers can't be asked.
pub(super) async fn find_leftovers(
    ports: &RollbackPorts,
    handle: Option<&MigrationHandle>,
    restarts: &[BrokerRestart],
) -> Result<LeftoverReplicas> {
    let image = ports.log.image();
    // If no broker is registered, this is a rehearsal on a copy of ZooKeeper.
    if image.zk_migration_state() != ZkMigrationState::Migration || image.cluster().brokers().next().is_none() {
        return Ok(LeftoverReplicas::new());
    }
    if let Some((deleted, (channel, listener))) =
        handle.and_then(|it| Some((it.deleted_topics(), it.channel.as_ref()?)))
    {
        let deadline = Instant::now() + DELETED_WITHIN;
        loop {
            let (image, is_last) = (ports.log.image(), Instant::now() >= deadline);
            match deleted.summarize(&image) {
                Some(deletions) => {
                    let inventories = ask_brokers(&**channel, listener, &deletions, &image).await;
                    let leftovers = list_leftovers(&deletions, &ports.log.image(), &inventories);
                    if is_last || leftovers.keys().all(|id| !is_running(&image, *id)) {
                        return Ok(leftovers);
                    }
                }
                None if is_last => break,
                None => {}
            }
            sleep(PAUSE).await;
        }
    }
    read_leftovers(ports, restarts).await
}

async fn ask_brokers(
    channel: &dyn BrokerChannel,
    listener: &str,
    deletions: &DeletionSummary,
    image: &MetadataImage,
) -> BrokerInventories {
    if deletions.names.is_empty() && !deletions.has_gap {
        return BrokerInventories::new();
    }
    let running = in_zookeeper_mode(image, listener).filter(|(broker, _)| is_running(image, broker.id));
    let asking = running.map(async |(broker, _)| {
        let hosted = channel.list_topics(&broker).await.inspect_err(|error| {
            tracing::debug!(broker = %broker.id, %error, "a broker has not listed its topics");
        });
        let has_answered = !deletions.behind.contains(&broker.id);
        Some((broker.id, hosted.ok().or_else(|| has_answered.then(HostedTopics::default))?))
    });
    join_all(asking).await.into_iter().flatten().collect()
}

/// Without a controller that serves the brokers, only the log can tell. It does not say who has answered. A broker has if it still runs as
/// it did then, unless the controller stopped at the very moment of a deletion.
async fn read_leftovers(ports: &RollbackPorts, restarts: &[BrokerRestart]) -> Result<LeftoverReplicas> {
    let (deleted, image) = (DeletedTopics::default(), ports.log.image());
    follow_history(&*ports.log, &image, &mut ReplicaDepartures::default(), &deleted).await;
    let deletions =
        deleted.summarize(&image).unwrap_or(DeletionSummary { has_gap: true, ..DeletionSummary::default() });
    let was_served = |id: &NodeId| {
        let served_run = image.cluster().broker(*id).and_then(|it| watched_czxid(it.incarnation_id));
        is_running(&image, *id) && restarts.iter().all(|it| it.id != *id || Some(it.czxid) == served_run)
    };
    let served = ports.role.read_active_controller().await?.brokers.into_iter().filter(was_served);
    Ok(list_leftovers(&deletions, &image, &served.map(|id| (id, HostedTopics::default())).collect()))
}

fn list_leftovers(
    deletions: &DeletionSummary,
    image: &MetadataImage,
    inventories: &BrokerInventories,
) -> LeftoverReplicas {
    let (cluster, topics) = (image.cluster(), image.topics());
    let known =
        cluster.brokers().map(|(id, _)| id).chain(topics.tally().brokers()).chain(deletions.hosts.iter().copied());
    let runs_in_kraft_mode = |id| cluster.broker(id).is_some_and(|it| !it.is_migrating_zk_broker && !it.fenced);
    let leftovers = known.filter(|id| !runs_in_kraft_mode(*id)).filter_map(|broker| {
        let is_assigned = |name: &String| {
            topics.id(name).is_some_and(|id| topics.partitions(id).any(|(_, it)| it.replicas.contains(&broker)))
        };
        let was_deleted = |name: &String| {
            deletions.names.contains(name) || deletions.has_gap && !name.starts_with(PROOF_TOPIC_PREFIX)
        };
        let candidates = match inventories.get(&broker) {
            Some(HostedTopics { names, has_offline_directory: false }) => names,
            _ if deletions.has_gap => return Some((broker, BTreeSet::new())),
            _ => &deletions.names,
        };
        let names: BTreeSet<_> = candidates.iter().filter(|it| was_deleted(it) && !is_assigned(it)).cloned().collect();
        (!names.is_empty()).then_some((broker, names))
    });
    leftovers.collect()
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{Position, TimestampMs, TopicId};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord};
    use metadata_core::uuid::Uuid;

    use super::*;

    /// Broker 1, registered in this mode and fenced or not, or not at all. It has a replica of `again`.
    fn build_image(registration: Option<(bool, bool)>) -> MetadataImage {
        let (topic_id, replicas) = (TopicId(Uuid::from_u64_pair(1, 1)), vec![NodeId(1)]);
        let mut records: Vec<MetadataRecord> = vec![
            TopicRecord { name: "again".to_owned(), topic_id, ..Default::default() }.into(),
            PartitionRecord { topic_id, isr: replicas.clone(), replicas, leader: NodeId::NONE, ..Default::default() }
                .into(),
        ];
        records.extend(registration.map(|(is_migrating_zk_broker, fenced)| {
            RegisterBrokerRecord { broker_id: NodeId(1), is_migrating_zk_broker, fenced, ..Default::default() }.into()
        }));
        let empty = MetadataImage::empty();
        let mut delta = MetadataDelta::new(&empty);
        records.iter().for_each(|record| delta.replay(record).unwrap());
        delta.apply(Position::START, TimestampMs(0))
    }

    fn to_set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|it| (*it).to_owned()).collect()
    }

    #[test]
    fn a_broker_is_named_unless_it_has_shown_that_it_has_no_such_replica() {
        let (running, down) = (Some((true, false)), Some((true, true)));
        let listed =
            |names: &[&str], has_offline_directory| Some(HostedTopics { names: to_set(names), has_offline_directory });
        let (all, unknown) = (Some(&["a", "b"][..]), Some(&[][..]));
        let older = ["orphan", "again", "__zk2kraft_proof_1"];
        for (what, registration, hosted, has_gap, expected) in [
            ("it has deleted them", running, listed(&["again"], false), false, None),
            ("it has kept one", running, listed(&["a", "again"], false), false, Some(&["a"][..])),
            ("a directory from before the migration", running, listed(&older, false), false, None),
            ("the same, but it may be from since", running, listed(&older, false), true, Some(&["orphan"])),
            ("a disk has failed", running, listed(&[], true), false, all),
            ("it has not answered", running, None, false, all),
            ("it is down", down, None, false, all),
            ("it is down, and there is a gap", down, None, true, unknown),
            ("it has been down since the takeover", None, None, false, all),
            ("it runs in KRaft mode", Some((false, false)), None, true, None),
            ("it has died in KRaft mode", Some((false, true)), None, false, all),
        ] {
            let deletions = DeletionSummary { names: to_set(&["a", "b", "again"]), has_gap, ..Default::default() };
            let inventories = hosted.into_iter().map(|it| (NodeId(1), it)).collect();
            let found = list_leftovers(&deletions, &build_image(registration), &inventories);
            assert_eq!(found, expected.into_iter().map(|it| (NodeId(1), to_set(it))).collect(), "{what}");
        }
    }

    #[test]
    fn a_broker_is_named_that_is_known_only_from_the_deleted_topic() {
        let deletions = DeletionSummary { names: to_set(&["a"]), hosts: [NodeId(7)].into(), ..Default::default() };
        let inventories = [(NodeId(1), HostedTopics::default())].into();
        let found = list_leftovers(&deletions, &build_image(Some((true, false))), &inventories);
        assert_eq!(found, [(NodeId(7), to_set(&["a"]))].into());
    }
}
