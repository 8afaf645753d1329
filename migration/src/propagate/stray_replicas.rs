//! Asks brokers which topics they have, if the log can't tell which deletions they have missed.
//!
//! That is rare: a controller starts after the log has grown by hundreds of thousands of records, or it is sent a snapshot, or it
//! can't read the log. A *stray replica* is one of a topic that the log does not have. It is never deleted, because it may be the only
//! copy of messages, but its name is not given to a new topic.
//!
//! | a broker in ZooKeeper mode that may have missed a deletion | topics that can't be created |
//! | --- | --- |
//! | has not listed its topics yet | all |
//! | is fenced, and may have a replica of an unknown topic | all |
//! | has listed them | those of its stray replicas |

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use metadata_core::error::Error;
use metadata_core::id::{NodeId, Offset};
use metadata_core::image::MetadataImage;

use super::channel::BrokerChannel;
use super::deleted_topics::{DeletedTopics, TopicCreationError};
use super::plan::is_running;

/// The pause before the next round of questions, if a broker has not answered.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The pause if all brokers have answered. It is longer, because stray replicas usually stay for days, and each answer
/// lists all of a broker's partitions.
const REFRESH_PAUSE: Duration = Duration::from_secs(60);

/// Why a broker has not listed its topics.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ListingError {
    #[error("it has not answered yet")]
    Pending,
    #[error("no controller that serves brokers is running")]
    NoChannel,
    #[error("{0}")]
    Failed(String),
}

impl From<Error> for ListingError {
    fn from(error: Error) -> Self {
        Self::Failed(crate::failure::chain(&error))
    }
}

/// Whether this controller knows which topics were removed by the deletions that a broker may have missed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MissedTopics {
    Known,
    Unknown,
}

/// The *suspects*: brokers that may have replicas of deleted topics, and will not be sent the deletion.
#[derive(Debug, Default)]
pub(super) struct StrayReplicas(BTreeMap<NodeId, BrokerInventory>);

#[derive(Debug)]
struct BrokerInventory {
    /// It may have missed deletions up to here (exclusive).
    until: Offset,
    /// Whether it is also unknown which topics those deletions removed, so that the broker may have a replica under any
    /// name.
    has_unknown_topics: bool,
    /// The names of its stray replicas, or why they are not known.
    strays: Result<BTreeSet<String>, ListingError>,
}

impl StrayReplicas {
    /// Records that this broker may have missed deletions up to `until` (exclusive). What it has listed before no
    /// longer counts.
    pub(super) fn suspect(&mut self, broker: NodeId, until: Offset, missed_topics: MissedTopics) {
        let has_unknown_topics = missed_topics == MissedTopics::Unknown;
        let mut inventory = BrokerInventory { until, has_unknown_topics, strays: Err(ListingError::Pending) };
        if let Some(earlier) = self.0.remove(&broker)
            && earlier.strays.is_err()
        {
            inventory.until = earlier.until.max(until);
            inventory.has_unknown_topics |= earlier.has_unknown_topics;
        }
        self.0.insert(broker, inventory);
    }

    pub(super) fn is_suspect(&self, broker: NodeId) -> bool {
        self.0.contains_key(&broker)
    }

    /// The suspects that `image` has in ZooKeeper mode. A broker in KRaft mode has set its stray replicas aside.
    fn list_suspects(&self, image: &MetadataImage) -> impl Iterator<Item = (NodeId, &BrokerInventory)> {
        let all = self.0.iter().map(|(id, inventory)| (*id, inventory));
        all.filter(|(id, _)| image.cluster().broker(*id).is_some_and(|broker| broker.is_migrating_zk_broker))
    }

    /// The suspects that run, each with the offset up to which it must have answered before its list counts. Until then it may still
    /// create a replica for a controller that has died.
    pub(super) fn list_running(&self, image: &MetadataImage) -> impl Iterator<Item = (NodeId, Offset)> {
        self.list_suspects(image).filter(|(id, _)| is_running(image, *id)).map(|(id, inventory)| (id, inventory.until))
    }

    /// Records the topics that a broker has listed, or why it has not. The answer is ignored if the broker has been
    /// suspected up to another offset than `until` since it was asked. Returns whether anything has changed.
    pub(super) fn note_answer(
        &mut self,
        (broker, until): (NodeId, Offset),
        topics: Result<BTreeSet<String>, ListingError>,
        image: &MetadataImage,
    ) -> bool {
        let Some(inventory) = self.0.get_mut(&broker).filter(|inventory| inventory.until == until) else {
            return false;
        };

        let is_stray = |name: &String| match &inventory.strays {
            // After the first list, the set can only shrink: any topic that the broker got since then is known to us,
            // and so is its deletion.
            Ok(before) => before.contains(name),
            Err(_) => image.topics().id(name).is_none(),
        };
        let strays = topics.map(|topics| topics.into_iter().filter(is_stray).collect::<BTreeSet<_>>());
        // A failure does not replace an earlier list.
        if strays == inventory.strays || (strays.is_err() && inventory.strays.is_ok()) {
            return false;
        }

        match &strays {
            Ok(names) if names.is_empty() => return self.0.remove(&broker).is_some(),
            Ok(names) => {
                let count = names.len();
                let example = names.first();
                tracing::warn!(%broker, count, example, "a broker has replicas of topics that don't exist; their names can't be reused");
            }
            Err(reason) => {
                tracing::warn!(%broker, %reason, "no topic can be created until this broker has listed its topics")
            }
        }
        inventory.strays = strays;
        true
    }

    /// Why no topic can be created, whatever its name.
    pub(super) fn find_creation_blocker(&self, image: &MetadataImage) -> Option<TopicCreationError> {
        self.list_suspects(image).find_map(|(broker, inventory)| match &inventory.strays {
            Err(reason) if is_running(image, broker) => {
                Some(TopicCreationError::TopicsUnknown { broker, reason: reason.to_string() })
            }
            Err(_) if inventory.has_unknown_topics => Some(TopicCreationError::BrokerAbsent(broker)),
            Ok(_) | Err(_) => None,
        })
    }

    pub(super) fn check_name(&self, name: &str, image: &MetadataImage) -> Result<(), TopicCreationError> {
        for (broker, inventory) in self.list_suspects(image) {
            if inventory.strays.as_ref().is_ok_and(|names| names.contains(name)) {
                return Err(TopicCreationError::StrayReplica(broker));
            }
        }
        match self.find_creation_blocker(image) {
            Some(blocker) => Err(blocker),
            None => Ok(()),
        }
    }
}

/// Asks each suspect for its topics, at `listener`, again and again until it has no stray replicas. Never returns. A
/// standby controller asks too, so that it has the answers when it becomes the leader, even if a broker has died by
/// then.
pub(crate) async fn find_stray_replicas(deleted_topics: &DeletedTopics, channel: &dyn BrokerChannel, listener: &str) {
    loop {
        let suspects = deleted_topics.wait_for_suspects(listener, &[]).await;
        let asking = suspects.iter().map(async |(broker, until)| {
            let topics = channel
                .list_topics(broker)
                .await
                .map(|hosted| hosted.partitions.into_keys().collect())
                .map_err(ListingError::from);
            let has_answered = topics.is_ok();
            deleted_topics.note_topics((broker.id, *until), topics);
            has_answered
        });
        let pause = if join_all(asking).await.contains(&false) { RETRY_PAUSE } else { REFRESH_PAUSE };
        _ = tokio::time::timeout(pause, deleted_topics.wait_for_suspects(listener, &suspects)).await;
    }
}
