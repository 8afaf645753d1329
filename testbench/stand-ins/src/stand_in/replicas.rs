//! The replicas on a broker, and the ISR changes that it wants: `ReplicaManager` and `Partition`, without any messages.

use std::collections::{BTreeMap, HashMap};

use kafka_common::KafkaError;
use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use kafka_protocol::messages::leader_and_isr_response::{LeaderAndIsrPartitionError, LeaderAndIsrTopicError};
use kafka_protocol::messages::stop_replica_response::StopReplicaPartitionError;
use kafka_protocol::messages::{
    AlterPartitionResponse, BrokerId, DescribeLogDirsResponse, LeaderAndIsrRequest, LeaderAndIsrResponse,
    StopReplicaRequest, StopReplicaResponse, TopicName,
};
use uuid::Uuid;

use super::metadata::{CachedPartition, CachedTopics};

/// `LeaderAndIsr.EpochDuringDelete`: the replica is deleted, whatever its epoch is.
const EPOCH_DURING_DELETE: i32 = -2;

/// A topic and the number of a partition.
type ReplicaKey = (TopicName, i32);

#[derive(Debug, Clone)]
struct LocalReplica {
    topic_id: Uuid,
    now: CachedPartition,
    /// Followers that did not keep up with the leader when the stand-ins were started, and don't until
    /// [`LocalReplicas::keep_up`].
    behind: Vec<BrokerId>,
}

/// The replicas on one broker, by topic and partition.
#[derive(Debug, Clone)]
pub(super) struct LocalReplicas {
    own: BrokerId,
    all: HashMap<ReplicaKey, LocalReplica>,
    /// Partitions that this broker leads, and whose ISR lacks a replica that might keep up, with those replicas.
    short: BTreeMap<ReplicaKey, Vec<BrokerId>>,
}

impl LocalReplicas {
    /// The replicas of `topics` on this broker.
    pub(super) fn new(own: BrokerId, topics: &CachedTopics) -> Self {
        let mut replicas = Self { own, all: HashMap::new(), short: BTreeMap::new() };
        for (name, topic) in topics {
            for (number, now) in topic.partitions.iter().filter(|(_, now)| now.replicas.contains(&own)) {
                let behind = now.replicas.iter().filter(|id| !now.isr.contains(id)).copied().collect();
                replicas.take((name.clone(), *number), LocalReplica { topic_id: topic.id, now: now.clone(), behind });
            }
        }
        replicas
    }

    /// All replicas, in one log directory.
    pub(super) fn describe(&self) -> DescribeLogDirsResponse {
        let mut topics: BTreeMap<&TopicName, Vec<_>> = BTreeMap::new();
        for (name, number) in self.all.keys() {
            topics.entry(name).or_default().push(DescribeLogDirsPartition::default().with_partition_index(*number));
        }
        let topics = topics
            .into_iter()
            .map(|(name, all)| DescribeLogDirsTopic::default().with_name(name.clone()).with_partitions(all));
        DescribeLogDirsResponse::default()
            .with_results(vec![DescribeLogDirsResult::default().with_topics(topics.collect())])
    }

    fn take(&mut self, place: ReplicaKey, replica: LocalReplica) {
        let CachedPartition { leader, isr, replicas, .. } = &replica.now;
        let may_join = |id: &BrokerId| !isr.contains(id) && !replica.behind.contains(id);
        if *leader == self.own && replicas.iter().any(may_join) {
            self.short.insert(place.clone(), replicas.iter().copied().filter(may_join).collect());
        } else {
            self.short.remove(&place);
        }
        self.all.insert(place, replica);
    }

    /// Applies the partitions whose leader epoch is newer. For others the broker returns an error, unless the
    /// controller is one of a metadata quorum (`ReplicaManager.becomeLeaderOrFollower`). A replica of another topic
    /// with the same name prevents the change.
    pub(super) fn lead_and_follow(&mut self, request: &LeaderAndIsrRequest) -> LeaderAndIsrResponse {
        let topics = request.topic_states.iter().map(|topic| {
            let errors = topic.partition_states.iter().map(|told| {
                let place = (topic.topic_name.clone(), told.partition_index);
                let known = self.all.get(&place);
                let is_over = |known: &LocalReplica| {
                    if request.is_k_raft_controller {
                        known.now.leader_epoch > told.leader_epoch
                    } else {
                        known.now.leader_epoch >= told.leader_epoch
                    }
                };
                let error = match known {
                    Some(known) if known.topic_id != topic.topic_id => Some(KafkaError::InconsistentTopicId),
                    Some(known) if is_over(known) => Some(KafkaError::StaleControllerEpoch),
                    _ => None,
                };
                if error.is_none() {
                    let behind = known.map(|known| known.behind.clone()).unwrap_or_default();
                    let now = CachedPartition {
                        leader: told.leader,
                        leader_epoch: told.leader_epoch,
                        partition_epoch: told.partition_epoch,
                        isr: told.isr.clone(),
                        replicas: told.replicas.clone(),
                    };
                    self.take(place, LocalReplica { topic_id: topic.topic_id, now, behind });
                }
                let code = error.map_or(0, KafkaError::code);
                LeaderAndIsrPartitionError::default().with_partition_index(told.partition_index).with_error_code(code)
            });
            LeaderAndIsrTopicError::default().with_topic_id(topic.topic_id).with_partition_errors(errors.collect())
        });
        LeaderAndIsrResponse::default().with_topics(topics.collect())
    }

    /// Deletes replicas, unless the broker knows a newer leader epoch.
    pub(super) fn stop(&mut self, request: &StopReplicaRequest) -> StopReplicaResponse {
        let mut errors = Vec::new();
        for topic in &request.topic_states {
            for told in &topic.partition_states {
                let place = (topic.topic_name.clone(), told.partition_index);
                let fenced = self.all.get(&place).is_some_and(|known| {
                    told.leader_epoch != EPOCH_DURING_DELETE && told.leader_epoch < known.now.leader_epoch
                });
                if told.delete_partition && !fenced {
                    self.all.remove(&place);
                    self.short.remove(&place);
                }
                let code = if fenced { KafkaError::FencedLeaderEpoch.code() } else { 0 };
                errors.push(
                    StopReplicaPartitionError::default()
                        .with_topic_name(topic.topic_name.clone())
                        .with_partition_index(told.partition_index)
                        .with_error_code(code),
                );
            }
        }
        StopReplicaResponse::default().with_partition_errors(errors)
    }

    /// Every follower keeps up from now on.
    pub(super) fn keep_up(&mut self) {
        for (place, mut replica) in std::mem::take(&mut self.all) {
            replica.behind.clear();
            self.take(place, replica);
        }
    }

    /// The ISR changes to request, for partitions that this broker leads and whose ISR lacks a replica that keeps up.
    /// `follows` tells which brokers fetch.
    pub(super) fn wanted(&self, follows: impl Fn(BrokerId) -> bool) -> Vec<TopicData> {
        let mut topics: Vec<TopicData> = Vec::new();
        for (place, missing) in &self.short {
            let joining: Vec<_> = missing.iter().filter(|id| follows(**id)).collect();
            if joining.is_empty() {
                continue;
            }
            let Some(LocalReplica { topic_id, now, .. }) = self.all.get(place) else { continue };
            let isr = now.isr.iter().chain(joining).map(|id| BrokerState::default().with_broker_id(*id));
            let partition = PartitionData::default()
                .with_partition_index(place.1)
                .with_leader_epoch(now.leader_epoch)
                .with_partition_epoch(now.partition_epoch)
                .with_new_isr_with_epochs(isr.collect());
            push_to_topic(&mut topics, *topic_id, partition);
        }
        topics
    }

    /// Applies the ISRs that the controller has decided. A refused change is requested again, with the state at that
    /// time.
    pub(super) fn apply_altered(&mut self, answer: &AlterPartitionResponse) {
        let place = |place: &ReplicaKey| Some(((self.all.get(place)?.topic_id, place.1), place.clone()));
        let asked: HashMap<(Uuid, i32), ReplicaKey> = self.short.keys().filter_map(place).collect();
        for topic in &answer.topics {
            for decided in topic.partitions.iter().filter(|partition| partition.error_code == 0) {
                let Some(place) = asked.get(&(topic.topic_id, decided.partition_index)) else { continue };
                let Some(replica) =
                    self.all.get(place).filter(|replica| decided.partition_epoch > replica.now.partition_epoch)
                else {
                    continue;
                };
                let mut replica = replica.clone();
                replica.now.partition_epoch = decided.partition_epoch;
                replica.now.isr = decided.isr.clone();
                self.take(place.clone(), replica);
            }
        }
    }

    /// The leader of a partition, and its epoch, as far as this broker knows.
    pub(super) fn leader(&self, place: &ReplicaKey) -> Option<(BrokerId, i32)> {
        self.all.get(place).map(|replica| (replica.now.leader, replica.now.leader_epoch))
    }
}

/// Adds a partition to the last topic, or begins a new topic.
pub fn push_to_topic(topics: &mut Vec<TopicData>, id: Uuid, partition: PartitionData) {
    match topics.last_mut().filter(|topic| topic.topic_id == id) {
        Some(topic) => topic.partitions.push(partition),
        None => topics.push(TopicData::default().with_topic_id(id).with_partitions(vec![partition])),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kafka_protocol::messages::alter_partition_response;
    use kafka_protocol::messages::leader_and_isr_request::{LeaderAndIsrPartitionState, LeaderAndIsrTopicState};
    use kafka_protocol::messages::stop_replica_request::{StopReplicaPartitionState, StopReplicaTopicState};
    use kafka_protocol::protocol::StrBytes;

    use super::super::metadata::CachedTopic;
    use super::*;

    const ID: Uuid = Uuid::from_u128(7);

    fn ids(ids: &[i32]) -> Vec<BrokerId> {
        ids.iter().copied().map(BrokerId).collect()
    }

    fn name() -> TopicName {
        TopicName(StrBytes::from_static_str("orders"))
    }

    /// Broker 1 leads partition 0 of `orders`, with replicas on 1, 2 and 3, in leader epoch 4 and partition epoch 9.
    fn replicas(isr: &[i32]) -> LocalReplicas {
        let partition = CachedPartition {
            leader: BrokerId(1),
            leader_epoch: 4,
            partition_epoch: 9,
            isr: ids(isr),
            replicas: ids(&[1, 2, 3]),
        };
        let topic = CachedTopic { id: ID, partitions: BTreeMap::from([(0, partition)]) };
        LocalReplicas::new(BrokerId(1), &CachedTopics::unit(name(), Arc::new(topic)))
    }

    /// The error code in the answer to a request with this leader epoch and ISR.
    fn told(replicas: &mut LocalReplicas, id: Uuid, leader_epoch: i32, isr: &[i32]) -> i16 {
        let partition = LeaderAndIsrPartitionState::default()
            .with_leader(BrokerId(1))
            .with_leader_epoch(leader_epoch)
            .with_partition_epoch(10)
            .with_isr(ids(isr))
            .with_replicas(ids(&[1, 2, 3]));
        let topic = LeaderAndIsrTopicState::default()
            .with_topic_name(name())
            .with_topic_id(id)
            .with_partition_states(vec![partition]);
        let answer = replicas.lead_and_follow(&LeaderAndIsrRequest::default().with_topic_states(vec![topic]));
        answer.topics[0].partition_errors[0].error_code
    }

    /// The ISR that the broker requests.
    fn wanted(replicas: &LocalReplicas) -> Option<Vec<i32>> {
        let wanted = replicas.wanted(|_| true);
        let partition = wanted.first()?.partitions.first()?;
        Some(partition.new_isr_with_epochs.iter().map(|state| state.broker_id.0).collect())
    }

    #[test]
    fn a_leader_asks_to_have_back_who_was_taken_out_of_an_isr_in_a_new_leader_epoch() {
        let mut replicas = replicas(&[1, 2, 3]);
        assert_eq!(wanted(&replicas), None);
        assert_eq!(told(&mut replicas, ID, 4, &[1, 2]), KafkaError::StaleControllerEpoch.code());
        assert_eq!(wanted(&replicas), None, "it takes no notice of an epoch that it knows");
        assert_eq!(told(&mut replicas, ID, 5, &[1, 2]), 0);
        assert_eq!(wanted(&replicas), Some(vec![1, 2, 3]));

        let decided = |code| {
            let partition = alter_partition_response::PartitionData::default()
                .with_partition_epoch(11)
                .with_error_code(code)
                .with_isr(ids(&[1, 2, 3]));
            let topic =
                alter_partition_response::TopicData::default().with_topic_id(ID).with_partitions(vec![partition]);
            AlterPartitionResponse::default().with_topics(vec![topic])
        };
        replicas.apply_altered(&decided(KafkaError::InvalidUpdateVersion.code()));
        assert_eq!(wanted(&replicas), Some(vec![1, 2, 3]), "it asks again");
        replicas.apply_altered(&decided(0));
        assert_eq!(wanted(&replicas), None);
    }

    #[test]
    fn a_broker_that_is_away_is_not_asked_for() {
        let mut replicas = replicas(&[1, 2, 3]);
        assert_eq!(told(&mut replicas, ID, 5, &[1]), 0);
        assert_eq!(replicas.wanted(|id| id == BrokerId(1)), []);
        let wanted = replicas.wanted(|id| id == BrokerId(3));
        let isr = &wanted[0].partitions[0].new_isr_with_epochs;
        assert_eq!(isr.iter().map(|state| state.broker_id.0).collect::<Vec<_>>(), [1, 3]);
    }

    #[test]
    fn a_follower_that_was_behind_at_the_start_is_not_asked_for() {
        let mut replicas = replicas(&[1, 2]);
        assert_eq!(wanted(&replicas), None);
        assert_eq!(told(&mut replicas, ID, 5, &[1]), 0);
        assert_eq!(wanted(&replicas), Some(vec![1, 2]));
        replicas.keep_up();
        assert_eq!(wanted(&replicas), Some(vec![1, 2, 3]));
    }

    #[test]
    fn a_replica_of_another_topic_with_this_name_is_in_the_way_until_it_is_stopped() {
        let mut replicas = replicas(&[1, 2, 3]);
        let another = Uuid::from_u128(8);
        assert_eq!(told(&mut replicas, another, 5, &[1]), KafkaError::InconsistentTopicId.code());
        let mut stopped = |leader_epoch| {
            let partition =
                StopReplicaPartitionState::default().with_leader_epoch(leader_epoch).with_delete_partition(true);
            let topic = StopReplicaTopicState::default().with_topic_name(name()).with_partition_states(vec![partition]);
            replicas.stop(&StopReplicaRequest::default().with_topic_states(vec![topic])).partition_errors[0].error_code
        };
        assert_eq!([stopped(3), stopped(EPOCH_DURING_DELETE)], [KafkaError::FencedLeaderEpoch.code(), 0]);
        assert_eq!(told(&mut replicas, another, 0, &[1]), 0);
    }
}
