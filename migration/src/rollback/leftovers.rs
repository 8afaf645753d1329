//! Finds replicas of topics that were deleted during the migration.
//!
//! The brokers' own controller keeps a topic until all its replicas are deleted. We don't, so after a rollback it would give the name to a
//! new topic, and a broker with an old replica would mix the two. An answered deletion proves little, because a broker also answers for a
//! disk that has failed, so the brokers are asked what they have.
//!
//! | a broker | may have a replica of |
//! | --- | --- |
//! | lists its topics | the deleted ones among them, unless the log has given it all those partitions again |
//! | lists them, but a log directory is offline | any deleted topic |
//! | is down, or can't be asked | any deleted topic |
//!
//! That covers every broker that is registered, has had a replica during the migration, or was left out of the takeover.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::log::MetadataLog;
use metadata_core::proof_topics::PROOF_TOPIC_PREFIX;
use tokio::time::{Instant, sleep};

use super::{PAUSE, RollbackPorts};
use crate::propagate::{
    DeletedTopics, DeletionSummary, HostedTopics, ListingError, ReplicaDepartures, follow_history, in_zookeeper_mode,
    is_migrating, is_running,
};
use crate::runner::MigrationHandle;

/// How long running brokers get to answer the last deletion. It is short, because a controller writes nothing during a rollback.
const ANSWERED_WITHIN: Duration = Duration::from_secs(5);

/// For each broker that may still have replicas of deleted topics, the names of those topics. The set is empty if the
/// names are unknown.
pub type LeftoverReplicas = BTreeMap<NodeId, BTreeSet<String>>;

/// What each running broker in ZooKeeper mode has listed, or why it has not.
type BrokerInventories = BTreeMap<NodeId, Result<HostedTopics, ListingError>>;

/// The result of [`find_leftovers`].
#[derive(Default)]
pub(super) struct LeftoverFindings {
    pub(super) leftover_replicas: LeftoverReplicas,
    /// The brokers in `leftover_replicas` that are running but have not listed their topics, each with the reason.
    pub(super) silent_brokers: BTreeMap<NodeId, String>,
}

/// Finds the replicas of deleted topics that brokers may still have.
pub(super) async fn find_leftovers(ports: &RollbackPorts, handle: Option<&MigrationHandle>) -> LeftoverFindings {
    let log = &*ports.log;
    if !is_migrating(&log.image()) {
        return LeftoverFindings::default();
    }

    let serving = handle.filter(|handle| handle.channel.is_some());
    let deletions = match serving {
        Some(handle) => wait_for_answers(log, handle.deleted_topics()).await,
        None => None,
    };
    let mut deletions = match deletions {
        Some(deletions) => deletions,
        None => read_deletions(log).await,
    };
    if deletions.names.is_empty() && !deletions.has_gap {
        return LeftoverFindings::default();
    }

    deletions.hosts.extend(ports.keeper.list_absent_brokers());
    let inventories = ask_brokers(serving, &log.image()).await;
    let leftover_replicas = list_leftovers(&deletions, &log.image(), &inventories);
    let silent = inventories.into_iter().filter_map(|(id, hosted)| Some((id, hosted.err()?.to_string())));
    let silent_brokers = silent.filter(|(id, _)| leftover_replicas.contains_key(id)).collect();
    LeftoverFindings { leftover_replicas, silent_brokers }
}

/// Waits up to [`ANSWERED_WITHIN`] for the brokers to answer the deletions, and returns the deletions that the running
/// migration has seen. `None` if it has not caught up with the log by then.
async fn wait_for_answers(log: &dyn MetadataLog, deleted: &DeletedTopics) -> Option<DeletionSummary> {
    let image = log.image();
    let deadline = Instant::now() + ANSWERED_WITHIN;
    loop {
        let deletions = deleted.summarize(&image);
        let is_settled = |summary: &DeletionSummary| summary.names.is_empty() || !deleted.awaits_answers();
        if deletions.as_ref().is_some_and(is_settled) || Instant::now() >= deadline {
            return deletions;
        }
        sleep(PAUSE).await;
    }
}

/// Finds the deletions by searching the log, for when no running migration can report them.
async fn read_deletions(log: &dyn MetadataLog) -> DeletionSummary {
    let deleted = DeletedTopics::default();
    let image = log.image();
    follow_history(log, &image, &mut ReplicaDepartures::default(), &deleted).await;
    deleted.summarize(&image).unwrap_or(DeletionSummary { has_gap: true, ..DeletionSummary::default() })
}

async fn ask_brokers(handle: Option<&MigrationHandle>, image: &MetadataImage) -> BrokerInventories {
    let Some((channel, listener)) = handle.and_then(|handle| handle.channel.as_ref()) else {
        let running = image.cluster().brokers().filter(|(id, _)| is_running(image, *id));
        return running.map(|(id, _)| (id, Err(ListingError::NoChannel))).collect();
    };
    let running = in_zookeeper_mode(image, listener).filter(|(broker, _)| is_running(image, broker.id));
    let asking =
        running.map(async |(broker, _)| (broker.id, channel.list_topics(&broker).await.map_err(ListingError::from)));
    join_all(asking).await.into_iter().collect()
}

fn list_leftovers(
    deletions: &DeletionSummary,
    image: &MetadataImage,
    inventories: &BrokerInventories,
) -> LeftoverReplicas {
    let cluster = image.cluster();
    let topics = image.topics();
    let mut known = deletions.hosts.clone();
    known.extend(cluster.brokers().map(|(id, _)| id).chain(topics.tally().brokers()));
    let was_deleted =
        |name: &String| deletions.names.contains(name) || (deletions.has_gap && !name.starts_with(PROOF_TOPIC_PREFIX));

    let mut leftovers = LeftoverReplicas::new();
    for broker in known {
        let names: BTreeSet<_> = match inventories.get(&broker) {
            Some(Ok(HostedTopics { partitions, has_offline_directory: false })) => partitions
                .iter()
                .filter(|(name, numbers)| was_deleted(name) && !are_all_assigned(image, broker, name, numbers))
                .map(|(name, _)| name.clone())
                .collect(),
            _ if deletions.has_gap => {
                leftovers.insert(broker, BTreeSet::new());
                continue;
            }
            _ => deletions.names.clone(),
        };
        if !names.is_empty() {
            leftovers.insert(broker, names);
        }
    }
    leftovers
}

/// Whether `image` gives the broker a replica of each of these partitions of the topic.
fn are_all_assigned(image: &MetadataImage, broker: NodeId, topic: &str, numbers: &BTreeSet<i32>) -> bool {
    let Some(id) = image.topics().id(topic) else { return numbers.is_empty() };
    let partitions = image.topics().partitions(id);
    let assigned =
        partitions.filter(|(number, partition)| numbers.contains(&number.0) && partition.replicas.contains(&broker));
    assigned.count() == numbers.len()
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{PartitionId, Position, TimestampMs, TopicId};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord};
    use metadata_core::uuid::Uuid;

    use super::*;

    /// Broker 1, registered in this mode and fenced or not, or not at all. It has a replica of `again`.
    fn build_image(registration: Option<(bool, bool)>) -> MetadataImage {
        let topic_id = TopicId(Uuid::from_u64_pair(1, 1));
        let replicas = vec![NodeId(1)];
        let mut records: Vec<MetadataRecord> = vec![
            TopicRecord { name: "again".to_owned(), topic_id, ..Default::default() }.into(),
            PartitionRecord {
                topic_id,
                partition_id: PartitionId(0),
                isr: replicas.clone(),
                replicas,
                leader: NodeId::NONE,
                ..Default::default()
            }
            .into(),
        ];
        records.extend(registration.map(|(is_migrating_zk_broker, fenced)| {
            RegisterBrokerRecord { broker_id: NodeId(1), is_migrating_zk_broker, fenced, ..Default::default() }.into()
        }));
        let empty = MetadataImage::empty();
        let mut delta = MetadataDelta::new(&empty);
        for record in records.iter() {
            delta.replay(record).unwrap();
        }
        delta.apply(Position::START, TimestampMs(0))
    }

    fn to_set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn a_broker_is_named_unless_it_has_shown_that_it_has_no_such_replica() {
        let running = Some((true, false));
        let down = Some((true, true));
        let listed = |names: &[&str], has_offline_directory| {
            let partitions = names.iter().map(|name| ((*name).to_owned(), [0].into())).collect();
            Some(Ok(HostedTopics { partitions, has_offline_directory }))
        };
        let all = Some(&["a", "again", "b"][..]);
        let unknown = Some(&[][..]);
        let partitions = [("again".to_owned(), [0, 1].into())].into();
        let one_more = Some(Ok(HostedTopics { partitions, has_offline_directory: false }));
        let older = ["orphan", "again", "__zk2kraft_proof_1"];
        for (what, registration, hosted, has_gap, expected) in [
            ("it has deleted them", running, listed(&["again"], false), false, None),
            ("it has kept one", running, listed(&["a", "again"], false), false, Some(&["a"][..])),
            ("it has kept a partition that the new topic lacks", running, one_more, false, Some(&["again"])),
            ("a directory from before the migration", running, listed(&older, false), false, None),
            ("the same, but it may be from since", running, listed(&older, false), true, Some(&["orphan"])),
            ("a disk has failed", running, listed(&[], true), false, all),
            ("it has not answered", running, Some(Err(ListingError::Failed("timeout".to_owned()))), false, all),
            ("it is down", down, None, false, all),
            ("it is down, and there is a gap", down, None, true, unknown),
            ("it has been down since the takeover", None, None, false, all),
            ("it has died in KRaft mode", Some((false, true)), None, false, all),
        ] {
            let deletions = DeletionSummary { names: to_set(&["a", "b", "again"]), has_gap, ..Default::default() };
            let inventories = hosted.into_iter().map(|inventory| (NodeId(1), inventory)).collect();
            let found = list_leftovers(&deletions, &build_image(registration), &inventories);
            assert_eq!(found, expected.into_iter().map(|names| (NodeId(1), to_set(names))).collect(), "{what}");
        }
    }

    #[test]
    fn a_broker_is_named_that_is_known_only_from_the_deleted_topic() {
        let deletions = DeletionSummary { names: to_set(&["a"]), hosts: [NodeId(7)].into(), ..Default::default() };
        let inventories = [(NodeId(1), Ok(HostedTopics::default()))].into();
        let found = list_leftovers(&deletions, &build_image(Some((true, false))), &inventories);
        assert_eq!(found, [(NodeId(7), to_set(&["a"]))].into());
    }
}
