//! Keeps a new topic apart from a deleted one of the same name, while some broker still has the old one.
//!
//! A topic leaves the log at once, but a busy broker may learn of that many seconds later. Produce has no topic ids, and neither has
//! Fetch before Kafka 3.1.
//!
//! | danger | protection |
//! | --- | --- |
//! | that broker acknowledges the new topic's messages, and deletes them with the old topic | the new topic does not enter the log until every running broker in ZooKeeper mode has answered the deletion |
//! | so does a broker that is only cut off, even with `acks=all` if its followers are cut off with it | a broker that had a replica is waited for even while it is fenced |
//! | a follower copies messages from one of the two topics into the other, because both have leader epoch 0 | the new topic begins above the leader epochs of the old one |
//! | the same happens with a deletion that this controller does not know of | brokers are asked which topics they have |
//!
//! Kafka's controller in ZooKeeper mode waits for every replica too, also on brokers that are down (`TopicDeletionManager`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use metadata_core::id::{KRaftLeaderEpoch, LeaderEpoch, NodeId, Offset, TopicId};
use metadata_core::image::MetadataImage;
use metadata_core::proof_topics::PROOF_TOPIC_PREFIX;
use metadata_core::record::{MetadataRecord, ZkMigrationState};
use tokio::sync::watch;

use super::channel::RequestReceiver;
use super::plan::{in_zookeeper_mode, is_running};
use super::stray_replicas::{ListingError, MissedTopics, StrayReplicas};

/// How many deleted names are remembered. Beyond that the older half is forgotten, and brokers that have not answered
/// those deletions are asked which topics they have.
const NAMES_MAX: usize = 100_000;

/// Why a topic can't be created now, although the log has none of its name. The text continues "the topic can't be created:".
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TopicCreationError {
    /// A broker has not answered the deletion of a topic with that name.
    #[error("it is marked for deletion")]
    BeingDeleted,
    /// Like `BeingDeleted`, but the deletion waits for this broker, which had a replica and is fenced.
    #[error("it is marked for deletion until broker {0} is back, because that broker has a replica of it")]
    ReplicaAbsent(NodeId),
    /// This broker has a replica under that name, and will not be told to delete it.
    #[error(
        "broker {0} still has a replica of an earlier topic with this name; choose another name, or wait until that broker runs in \
         KRaft mode"
    )]
    StrayReplica(NodeId),
    /// The controller has just become the leader.
    #[error("the controller is still reading which topics were deleted")]
    HistoryUnknown,
    /// A broker may have missed deletions, and has not listed its topics.
    #[error("broker {broker} may still serve a deleted topic, and has not listed its topics: {reason}")]
    TopicsUnknown {
        /// The broker.
        broker: NodeId,
        /// Why it has not.
        reason: String,
    },
    /// This broker may have missed deletions, and can't be asked for its topics because it is fenced.
    #[error(
        "broker {0} may still serve a deleted topic, and is fenced; start it, or if its machine is gone for good, start a \
         broker with that id on another one"
    )]
    BrokerAbsent(NodeId),
}

impl TopicCreationError {
    /// Whether only this name is affected. Otherwise no topic can be created.
    pub fn is_name_taken(&self) -> bool {
        matches!(self, Self::BeingDeleted | Self::ReplicaAbsent(_) | Self::StrayReplica(_))
    }
}

/// The topics that were deleted during the migration. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct DeletedTopics(Arc<watch::Sender<DeletionState>>);

#[derive(Debug, Default)]
struct DeletionState {
    /// False if no broker is served, so that no image will ever arrive.
    receives_images: bool,
    /// The last image that was followed.
    last_image: MetadataImage,
    by_name: BTreeMap<Arc<str>, TopicDeletion>,
    /// The greatest [`TopicDeletion::end_offset`].
    newest: Option<Offset>,
    /// For each broker, the offset (exclusive) up to which it has answered the requests of this controller or an
    /// earlier one.
    answered: BTreeMap<NodeId, Offset>,
    /// Deletions up to here (exclusive) are no longer sent to brokers.
    unsent_until: Option<Offset>,
    strays: StrayReplicas,
    /// Whether `by_name` may lack deletions.
    has_gap: bool,
    /// Every broker that has had a replica in some image of the migration. It may still have that replica, even if it
    /// is unregistered by now.
    hosts: BTreeSet<NodeId>,
}

/// The deletions of a migration, without those of the controllers' own topics.
#[derive(Debug, Default)]
pub(crate) struct DeletionSummary {
    pub(crate) names: BTreeSet<String>,
    /// Whether other topics may have been deleted too.
    pub(crate) has_gap: bool,
    /// The brokers that have had a replica of any topic, as far as that is known.
    pub(crate) hosts: BTreeSet<NodeId>,
}

#[derive(Debug)]
struct TopicDeletion {
    /// The log no longer has the topic from here on (exclusive end).
    end_offset: Offset,
    /// The highest leader epoch among the topic's partitions.
    last_epoch: LeaderEpoch,
    /// The brokers that had a replica of some partition.
    replicas: BTreeSet<NodeId>,
}

pub(crate) fn is_migrating(image: &MetadataImage) -> bool {
    image.zk_migration_state() == ZkMigrationState::Migration
}

fn find_last_epoch(image: &MetadataImage, topic: TopicId) -> Option<LeaderEpoch> {
    image.topics().partitions(topic).map(|(_, partition)| partition.leader_epoch).max()
}

/// The registered brokers in ZooKeeper mode, fenced or not.
fn list_zookeeper_mode_brokers(image: &MetadataImage) -> impl Iterator<Item = NodeId> {
    image.cluster().brokers().filter(|(_, broker)| broker.is_migrating_zk_broker).map(|(id, _)| id)
}

impl DeletionState {
    /// See [`DeletedTopics::follow`].
    fn follow(&mut self, image: &MetadataImage, unsent_until: Option<Offset>) {
        let before = std::mem::replace(&mut self.last_image, image.clone());
        if is_migrating(image) {
            self.hosts.extend(image.topics().tally().brokers());
        } else {
            self.strays = StrayReplicas::default();
            self.has_gap = false;
            self.hosts = BTreeSet::new();
        }
        if !is_migrating(image) || !is_migrating(&before) {
            self.by_name.clear();
            self.newest = None;
            return;
        }

        // A broker that has been down since the takeover is not registered, so `note_gap` has not seen it.
        let is_new = |id: &NodeId| self.has_gap && before.cluster().broker(*id).is_none();
        for id in list_zookeeper_mode_brokers(image).filter(is_new).collect::<Vec<_>>() {
            self.strays.suspect(id, image.position().end_offset, MissedTopics::Unknown);
        }

        self.record_deletions(&before, image);
        if self.by_name.len() > NAMES_MAX {
            self.forget_older_half();
        }

        if let Some(until) = unsent_until
            && unsent_until > self.unsent_until
        {
            // Brokers that have not answered the last of the deletions that are no longer sent may keep its replicas.
            let deletions = self.by_name.values().map(|deletion| deletion.end_offset);
            if let Some(last) = deletions.filter(|end| *end <= until && Some(*end) > self.unsent_until).max() {
                self.suspect_brokers_behind(last, MissedTopics::Known);
            }
            self.unsent_until = unsent_until;
        }
    }

    /// Remembers the topics that `before` has and `image` lacks.
    fn record_deletions(&mut self, before: &MetadataImage, image: &MetadataImage) {
        for item in before.topics().names().diff(image.topics().names()) {
            let DiffItem::Remove(id, name) = item else { continue };
            let replicas =
                before.topics().partitions(*id).flat_map(|(_, partition)| partition.replicas.iter().copied());
            let deletion = TopicDeletion {
                end_offset: image.position().end_offset,
                last_epoch: find_last_epoch(before, *id).unwrap_or(LeaderEpoch(0)),
                replicas: replicas.collect(),
            };
            self.newest = Some(deletion.end_offset);
            self.by_name.insert(Arc::clone(name), deletion);
        }
    }

    fn forget_older_half(&mut self) {
        let mut ends: Vec<_> = self.by_name.values().map(|deletion| deletion.end_offset).collect();
        let median = *ends.select_nth_unstable(NAMES_MAX / 2).1;
        self.by_name.retain(|_, deletion| deletion.end_offset >= median);
        self.has_gap = true;
        self.suspect_brokers_behind(median, MissedTopics::Unknown);
    }

    /// Marks the brokers that have not answered up to `end_offset` as possibly having stray replicas.
    fn suspect_brokers_behind(&mut self, end_offset: Offset, missed_topics: MissedTopics) {
        for broker in self.list_brokers_behind(end_offset).collect::<Vec<_>>() {
            self.strays.suspect(broker, end_offset, missed_topics);
        }
    }

    fn has_answered(&self, broker: NodeId, end_offset: Offset) -> bool {
        self.answered.get(&broker) >= Some(&end_offset)
    }

    fn summarize(&self) -> DeletionSummary {
        let names = self.by_name.keys().filter(|name| !name.starts_with(PROOF_TOPIC_PREFIX));
        DeletionSummary {
            names: names.map(ToString::to_string).collect(),
            has_gap: self.has_gap,
            hosts: self.hosts.clone(),
        }
    }

    /// The brokers that may have stray replicas and can be asked for their topics now, with their addresses at
    /// `listener`. Each comes with the offset up to which it may have missed deletions.
    fn list_suspects(&self, listener: &str) -> Vec<(RequestReceiver, Offset)> {
        let due = self.strays.list_running(&self.last_image).filter(|(id, until)| self.has_answered(*id, *until));
        let due: BTreeMap<_, _> = due.collect();
        if due.is_empty() {
            return Vec::new();
        }
        in_zookeeper_mode(&self.last_image, listener)
            .filter_map(|(receiver, _)| due.get(&receiver.id).map(|until| (receiver, *until)))
            .collect()
    }

    /// The brokers in ZooKeeper mode that have not answered up to `end_offset`.
    fn list_brokers_behind(&self, end_offset: Offset) -> impl Iterator<Item = NodeId> {
        list_zookeeper_mode_brokers(&self.last_image).filter(move |id| !self.has_answered(*id, end_offset))
    }

    /// The topic of that name that `last_image` still has, although it has left `image`.
    fn find_just_deleted(&self, name: &str, image: &MetadataImage) -> Option<TopicId> {
        self.last_image.topics().id(name).filter(|id| is_migrating(image) && image.topics().name(*id).is_none())
    }

    fn knows_history(&self, epoch: KRaftLeaderEpoch) -> bool {
        !self.receives_images || self.last_image.position().epoch >= epoch
    }

    fn check_name(&self, name: &str, image: &MetadataImage) -> Result<(), TopicCreationError> {
        if is_migrating(image) && !self.knows_history(image.position().epoch) {
            return Err(TopicCreationError::HistoryUnknown);
        }
        if self.find_just_deleted(name, image).is_some() {
            return Err(TopicCreationError::BeingDeleted);
        }
        if let Some(deletion) = self.by_name.get(name) {
            let behind = || self.list_brokers_behind(deletion.end_offset);
            if behind().any(|id| is_running(&self.last_image, id)) {
                return Err(TopicCreationError::BeingDeleted);
            }
            if let Some(broker) = behind().find(|id| deletion.replicas.contains(id)) {
                return Err(TopicCreationError::ReplicaAbsent(broker));
            }
        }
        self.strays.check_name(name, &self.last_image)
    }
}

impl DeletedTopics {
    /// An empty instance that expects to be given the log's images through [`Self::follow`].
    pub(crate) fn expecting_images() -> Self {
        Self(Arc::new(watch::Sender::new(DeletionState { receives_images: true, ..DeletionState::default() })))
    }

    /// Takes the next image of the log. It must get every image that brokers are sent, before they are. Deletions up to
    /// `unsent_until` (exclusive) will not be sent to brokers again.
    pub(super) fn follow(&self, image: &MetadataImage, unsent_until: Option<Offset>) {
        self.0.send_modify(|state| state.follow(image, unsent_until));
    }

    /// Records that deletions before `image` may be unknown. Must be called before that image is followed.
    pub(super) fn note_gap(&self, image: &MetadataImage) {
        self.0.send_modify(|state| {
            state.has_gap = true;
            for id in list_zookeeper_mode_brokers(image) {
                state.strays.suspect(id, image.position().end_offset, MissedTopics::Unknown);
            }
        });
    }

    /// Returns all brokers that must be asked for their topics. Waits until one of them is not among those that were
    /// just `asked`.
    pub(super) async fn wait_for_suspects(
        &self,
        listener: &str,
        asked: &[(RequestReceiver, Offset)],
    ) -> Vec<(RequestReceiver, Offset)> {
        let mut suspects = Vec::new();
        let has_new_suspect = |state: &DeletionState| {
            suspects = state.list_suspects(listener);
            suspects.iter().any(|suspect| !asked.contains(suspect))
        };
        _ = self.0.subscribe().wait_for(has_new_suspect).await;
        suspects
    }

    /// Takes the topics that a broker of [`Self::wait_for_suspects`] has, or why it has not listed them.
    pub(super) fn note_topics(&self, suspect: (NodeId, Offset), topics: Result<BTreeSet<String>, ListingError>) {
        self.0.send_if_modified(|state| state.strays.note_answer(suspect, topics, &state.last_image));
    }

    /// Whether this broker may have missed a deletion that this controller will not send it.
    pub(crate) fn may_have_stray_replicas(&self, broker: NodeId) -> bool {
        self.0.borrow().strays.is_suspect(broker)
    }

    /// Records for each broker the offset (exclusive) up to which it has answered.
    pub(crate) fn confirm(&self, answers: impl IntoIterator<Item = (NodeId, Offset)>) {
        self.0.send_if_modified(|DeletionState { answered, .. }| {
            let mut has_changed = false;
            for (id, end_offset) in answers {
                if answered.get(&id).is_none_or(|known| *known < end_offset) {
                    answered.insert(id, end_offset);
                    has_changed = true;
                }
            }
            has_changed
        });
    }

    /// Whether a running broker has yet to answer some deletion, known or not.
    pub(crate) fn awaits_answers(&self) -> bool {
        let deletions = self.0.borrow();
        let image = &deletions.last_image;
        if let Some(newest) = deletions.newest
            && deletions.list_brokers_behind(newest).any(|id| is_running(image, id))
        {
            return true;
        }
        deletions.strays.list_running(image).any(|(id, until)| !deletions.has_answered(id, until))
    }

    /// Whether the deletions of all leaders before `epoch` are known.
    pub(super) fn knows_history(&self, epoch: KRaftLeaderEpoch) -> bool {
        self.0.borrow().knows_history(epoch)
    }

    /// Returns once the deletions of all leaders before `epoch` are known. Until then no topic name may be assumed to
    /// be free.
    pub async fn wait_for_history(&self, epoch: KRaftLeaderEpoch) {
        // This value is the sender, so the channel stays open.
        _ = self.0.subscribe().wait_for(|state| state.knows_history(epoch)).await;
    }

    /// Checks that a topic of this name may be added to the log, which is at `image`.
    ///
    /// # Errors
    /// A broker in ZooKeeper mode may still serve a topic of this name that has left the log.
    pub fn check_name(&self, name: &str, image: &MetadataImage) -> Result<(), TopicCreationError> {
        self.0.borrow().check_name(name, image)
    }

    /// Why no topic at all can be created, if some broker is the reason.
    pub fn find_creation_blocker(&self) -> Option<TopicCreationError> {
        let deletions = self.0.borrow();
        deletions.strays.find_creation_blocker(&deletions.last_image)
    }

    /// The deletions up to `image` at least; `None` if the log has not been followed that far.
    pub(crate) fn summarize(&self, image: &MetadataImage) -> Option<DeletionSummary> {
        let state = self.0.borrow();
        if state.last_image.position().end_offset < image.position().end_offset {
            return None;
        }
        Some(state.summarize())
    }

    /// Returns once all of these names pass [`Self::check_name`]. That may be never, so set a timeout.
    pub async fn wait_until_free(&self, names: &[&str], image: &MetadataImage) {
        let are_free = |state: &DeletionState| names.iter().all(|name| state.check_name(name, image).is_ok());
        _ = self.0.subscribe().wait_for(are_free).await;
    }

    /// Raises the leader epochs of the new partitions in `records` above those of a deleted topic of the same name. The records are to
    /// follow `image`.
    pub fn raise_leader_epochs<'a>(
        &self,
        records: impl IntoIterator<Item = &'a mut MetadataRecord>,
        image: &MetadataImage,
    ) {
        let deletions = self.0.borrow();
        let mut new_names = BTreeMap::new();
        for record in records {
            match record {
                MetadataRecord::Topic(topic) => drop(new_names.insert(topic.topic_id, topic.name.as_str())),
                MetadataRecord::Partition(partition) => {
                    let id = partition.topic_id;
                    let existing_name = image.topics().name(id).map(|name| &**name);
                    let Some(name) = new_names.get(&id).copied().or(existing_name) else { continue };
                    let just_deleted = deletions.find_just_deleted(name, image);
                    let last = just_deleted.and_then(|id| find_last_epoch(&deletions.last_image, id));
                    if let Some(last) = last.max(deletions.by_name.get(name).map(|deletion| deletion.last_epoch)) {
                        partition.leader_epoch = partition.leader_epoch.max(LeaderEpoch(last.0.saturating_add(1)));
                    }
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use metadata_core::id::{Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{PartitionRecord, RegisterBrokerRecord, RemoveTopicRecord, TopicRecord};
    use metadata_core::uuid::Uuid;

    use super::*;

    const OLD: TopicId = TopicId(Uuid::from_u64_pair(1, 1));
    const NEW: TopicId = TopicId(Uuid::from_u64_pair(1, 2));

    fn apply(image: &MetadataImage, records: &[MetadataRecord], end: i64) -> MetadataImage {
        let mut delta = MetadataDelta::new(image);
        for record in records.iter() {
            delta.replay(record).unwrap();
        }
        delta.apply(Position { end_offset: Offset(end), ..Position::START }, TimestampMs(0))
    }

    fn topic(name: &str, topic_id: TopicId, epoch: i32) -> [MetadataRecord; 2] {
        topic_on(&[1, 2], name, topic_id, epoch)
    }

    fn topic_on(brokers: &[i32], name: &str, topic_id: TopicId, epoch: i32) -> [MetadataRecord; 2] {
        let replicas = brokers.iter().copied().map(NodeId).collect();
        let isr = brokers.iter().take(2).copied().map(NodeId).collect();
        let leader = NodeId::NONE;
        let leader_epoch = LeaderEpoch(epoch);
        [
            TopicRecord { name: name.to_owned(), topic_id, ..TopicRecord::default() }.into(),
            PartitionRecord { topic_id, replicas, isr, leader, leader_epoch, ..PartitionRecord::default() }.into(),
        ]
    }

    /// Broker 1 runs in ZooKeeper mode, 2 in KRaft mode, and 3 is fenced. The result has followed the log up to the deletion of topic
    /// `t`, and the image is the one after that, which ends at 20.
    fn before_deletion(replicas: &[i32]) -> (DeletedTopics, MetadataImage) {
        let brokers =
            [(1, true, false), (2, false, false), (3, true, true)].map(|(id, is_migrating_zk_broker, fenced)| {
                RegisterBrokerRecord { broker_id: NodeId(id), is_migrating_zk_broker, fenced, ..Default::default() }
                    .into()
            });
        let migration = ZkMigrationState::Migration.to_record().into();
        let records = [&brokers[..], &topic_on(replicas, "t", OLD, 4), &[migration]].concat();
        let deleted = DeletedTopics::expecting_images();
        let before = apply(&MetadataImage::empty(), &records, 10);
        deleted.follow(&before, None);
        assert!(deleted.check_name("t", &before).is_ok() && !deleted.awaits_answers());
        (deleted, apply(&before, &[RemoveTopicRecord { topic_id: OLD, ..Default::default() }.into()], 20))
    }

    #[test]
    fn a_name_is_taken_until_each_broker_that_could_acknowledge_messages_has_answered() {
        for (what, replicas, answers, awaits_answers, is_taken) in [
            ("no answer", &[1, 2][..], &[][..], true, true),
            ("an answer to an earlier request", &[1, 2], &[(1, 19)], true, true),
            ("the running broker has answered", &[1, 2], &[(1, 20)], false, false),
            ("an outdated report changes nothing", &[1, 2], &[(1, 20), (1, 5)], false, false),
            ("the fenced broker needs no follower", &[3], &[(1, 20), (3, 19)], false, true),
            ("it may be cut off with its followers", &[3, 2], &[(1, 20)], false, true),
            ("it may not know that it has left the ISR", &[1, 2, 3], &[(1, 20)], false, true),
            ("it answered before it was fenced", &[3], &[(1, 20), (3, 20)], false, false),
            ("a broker in KRaft mode reads the log", &[2], &[(1, 20)], false, false),
        ] {
            let (deleted, image) = before_deletion(replicas);
            assert!(deleted.check_name("t", &image).is_err(), "no broker has been sent the deletion yet");
            deleted.follow(&image, None);
            deleted.confirm(answers.iter().map(|(id, end)| (NodeId(*id), Offset(*end))));
            let found = (deleted.awaits_answers(), deleted.check_name("t", &image).is_err());
            assert_eq!(found, (awaits_answers, is_taken), "{what}");
            assert!(deleted.check_name("u", &image).is_ok());
        }
    }

    #[test]
    fn the_summary_names_the_topics_and_their_brokers() {
        let ids = |ids: &[i32]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        let (deleted, image) = before_deletion(&[2, 3]);
        assert!(deleted.summarize(&image).is_none(), "the deletion is not known yet");
        deleted.follow(&image, None);
        let DeletionSummary { names, has_gap, hosts } = deleted.summarize(&image).unwrap();
        assert_eq!((names, has_gap, hosts), (list(&["t"]), false, ids(&[2, 3])));
        deleted.note_gap(&image);
        assert!(deleted.summarize(&image).unwrap().has_gap);
    }

    fn list(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn list_due(deleted: &DeletedTopics) -> Vec<i32> {
        deleted.0.borrow().list_suspects("PLAINTEXT").iter().map(|(to, _)| to.id.0).collect()
    }

    fn unfence(id: i32) -> MetadataRecord {
        RegisterBrokerRecord {
            broker_id: NodeId(id),
            is_migrating_zk_broker: true,
            fenced: false,
            ..Default::default()
        }
        .into()
    }

    #[test]
    fn a_broker_that_first_registers_after_a_gap_is_asked_too() {
        for has_gap in [false, true] {
            let (deleted, image) = before_deletion(&[1, 2]);
            if has_gap {
                deleted.note_gap(&image);
            }
            deleted.follow(&image, None);
            deleted.follow(&apply(&image, &[unfence(9)], 30), None);
            assert_eq!(deleted.may_have_stray_replicas(NodeId(9)), has_gap);
        }
    }

    #[test]
    fn after_a_gap_in_the_history_only_names_that_no_broker_has_are_free() {
        let (_, image) = before_deletion(&[1, 2]);
        let deleted = DeletedTopics::expecting_images();
        deleted.note_gap(&image);
        deleted.follow(&image, None);
        let check = |name| deleted.check_name(name, &image);
        let unknown =
            |reason: &str| Err(TopicCreationError::TopicsUnknown { broker: NodeId(1), reason: reason.into() });
        assert_eq!((check("u"), list_due(&deleted)), (unknown("it has not answered yet"), vec![]));
        assert!(deleted.awaits_answers());

        deleted.confirm([(NodeId(1), Offset(20))]);
        assert_eq!((deleted.awaits_answers(), list_due(&deleted)), (false, vec![1]));
        deleted.note_topics((NodeId(1), Offset(20)), Err(ListingError::Failed("refused".into())));
        deleted.note_topics((NodeId(1), Offset(10)), Ok(list(&[])));
        assert_eq!(check("u"), unknown("refused"), "a list from before the gap does not count");

        deleted.note_topics((NodeId(1), Offset(20)), Ok(list(&["t"])));
        assert_eq!(check("u"), Err(TopicCreationError::BrokerAbsent(NodeId(3))));
        assert_eq!(deleted.find_creation_blocker(), check("u").err());
        deleted.follow(&apply(&image, &[&[unfence(3)][..], &topic("known", NEW, 0)].concat(), 30), None);
        deleted.confirm([(NodeId(3), Offset(30))]);
        deleted.note_topics((NodeId(3), Offset(20)), Ok(list(&["known"])));
        deleted.note_topics((NodeId(1), Offset(20)), Err(ListingError::Failed("it is busy".into())));
        assert_eq!((check("t"), check("u")), (Err(TopicCreationError::StrayReplica(NodeId(1))), Ok(())));
        assert_eq!(deleted.find_creation_blocker(), None);

        deleted.note_topics((NodeId(1), Offset(20)), Ok(list(&["u"])));
        assert_eq!((check("t"), check("u"), list_due(&deleted)), (Ok(()), Ok(()), vec![]));
    }

    #[test]
    fn a_broker_that_will_not_be_sent_a_deletion_is_asked_when_it_returns() {
        let (deleted, image) = before_deletion(&[1, 2]);
        deleted.follow(&image, None);
        deleted.confirm([(NodeId(1), Offset(20))]);
        deleted.follow(&image, Some(Offset(20)));
        assert_eq!((deleted.check_name("t", &image), list_due(&deleted)), (Ok(()), vec![]));
        deleted.follow(&apply(&image, &[unfence(3)], 30), Some(Offset(20)));
        deleted.confirm([(NodeId(3), Offset(30))]);
        assert_eq!((deleted.check_name("t", &image).is_err(), list_due(&deleted)), (true, vec![3]));
    }

    #[test]
    fn a_name_that_is_forgotten_before_a_broker_has_answered_is_not_free() {
        let (deleted, image) = before_deletion(&[1, 2]);
        deleted.follow(&image, None);
        let ids = || (0..NAMES_MAX as u64).map(|number| (number, TopicId(Uuid::from_u64_pair(2, number))));
        let topics = ids()
            .map(|(number, topic_id)| TopicRecord { name: number.to_string(), topic_id, ..Default::default() }.into());
        let image = apply(&image, &topics.collect::<Vec<_>>(), 30);
        deleted.follow(&image, None);
        let removals = ids().map(|(_, topic_id)| RemoveTopicRecord { topic_id, ..Default::default() }.into());
        let image = apply(&image, &removals.collect::<Vec<_>>(), 40);
        deleted.follow(&image, None);
        assert_matches!(deleted.check_name("t", &image), Err(TopicCreationError::TopicsUnknown { .. }));
    }

    #[test]
    fn no_name_is_free_before_the_deletions_of_earlier_leaders_are_known() {
        let (deleted, image) = before_deletion(&[1, 2]);
        let position = Position { epoch: KRaftLeaderEpoch(image.position().epoch.0 + 1), ..image.position() };
        let image = MetadataDelta::new(&image).apply(position, TimestampMs(0));
        assert_eq!(deleted.check_name("u", &image), Err(TopicCreationError::HistoryUnknown));
        deleted.follow(&image, None);
        assert_eq!(deleted.check_name("u", &image), Ok(()));
    }

    #[test]
    fn until_the_finalization_a_new_topic_begins_above_the_epochs_of_its_namesake() {
        let (deleted, image) = before_deletion(&[1, 2]);
        let check = |name, epoch| {
            let mut records = topic(name, NEW, 0);
            deleted.raise_leader_epochs(&mut records, &image);
            assert_eq!(records, topic(name, NEW, epoch));
        };
        check("t", 5);
        deleted.follow(&image, None);
        deleted.confirm([(NodeId(1), Offset(20))]);
        check("t", 5);
        check("u", 0);

        let [created, mut added] = topic("t", NEW, 0);
        deleted.raise_leader_epochs([&mut added], &apply(&image, &[created], 30));
        assert_eq!(added, topic("t", NEW, 5)[1], "a partition that is added later");
        deleted.follow(&apply(&image, &[ZkMigrationState::PostMigration.to_record().into()], 40), None);
        check("t", 0);
    }
}
