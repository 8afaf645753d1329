//! Leaders, ISRs and producer ids: the requests of brokers about partitions, and elections that follow when brokers
//! come and go.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use decisions::alter_partition::{IsrChangeResults, alter_partitions};
use decisions::assign_directories::assign_directories;
use decisions::elect_leaders::rebalance_leaders;
use decisions::elections::{ClusterFitness, ElectionScanner, alive_in_zookeeper, may_need_elections};
use decisions::failed_directories::follow_offline_replicas;
use decisions::{ControllerResult, alter_partition, producer_ids};
use kafka_common::KafkaError;
use kafka_protocol::messages::alter_partition_request::PartitionData as RequestedIsrChange;
use kafka_protocol::messages::alter_partition_response::{PartitionData, TopicData};
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, AlterPartitionRequest, AlterPartitionResponse,
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, ProducerId, assign_replicas_to_dirs_request,
    assign_replicas_to_dirs_response,
};
use kafka_wire::convert::{broker, brokers, from_kafka, node};
use metadata_core::brokers::BrokerPresence;
use metadata_core::id::{
    BrokerEpoch, DirectoryId, KRaftLeaderEpoch, LeaderEpoch, NodeId, PartitionEpoch, PartitionId, TopicId,
};
use metadata_core::image::{BrokerRegistration, LeaderRecoveryState, MetadataImage, TopicPartition};
use metadata_core::log::{LeaderAndEpoch, MetadataLog, RECORDS_PER_BATCH_MAX};
use migration::MigrationHandle;
use migration::gate::WriteClass;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::CurrentBrokers;
use crate::channel::{DeliveryMonitor, DeliveryState};
use crate::write::MetadataWriter;

/// The pause after an election that was refused.
const ELECTION_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// How often to check whether an already fenced broker has stopped, because that writes no record.
const ENDED_RUN_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How often the brokers' answers are checked for failed log directories.
const DISK_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The brokers in `/brokers/ids`; `None` while that can't be read.
type ZooKeeperPresence = watch::Receiver<Option<BTreeMap<NodeId, BrokerPresence>>>;

/// The brokers in the image that are alive in ZooKeeper mode.
pub fn live_zk_mode_brokers(migration: &MigrationHandle, image: &MetadataImage) -> BTreeSet<NodeId> {
    let ended = migration.ended_broker_runs(image);
    let watched = migration.watch_live_brokers();
    let registered = watched.borrow();
    let ids = registered.as_ref().map(|brokers| brokers.keys().copied());
    alive_in_zookeeper(image, ids, |id| ended.contains(&id))
}

/// When a replica that is not in sync may lead, in addition to the settings of topics and the cluster's defaults for
/// brokers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UncleanElections {
    /// The default if the log has no setting: the controller's `unclean.leader.election.enable`.
    pub by_default: bool,
    /// How often partitions without a leader are checked even if no broker returns:
    /// `unclean.leader.election.interval.ms`.
    pub check_interval: Duration,
}

impl Default for UncleanElections {
    /// Kafka's defaults: not allowed, and every five minutes.
    fn default() -> Self {
        Self { by_default: false, check_interval: Duration::from_secs(300) }
    }
}

/// The result of one round of elections.
struct ElectionRound {
    /// The number of partitions whose leader or ISR was changed.
    changed: usize,
    /// Whether a broker in ZooKeeper mode is down, but not fenced yet.
    awaits_fencing: bool,
}

/// Answers requests about partitions.
pub(super) struct PartitionService {
    log: Arc<dyn MetadataLog>,
    migration: MigrationHandle,
    writer: MetadataWriter,
    unclean: UncleanElections,
}

impl PartitionService {
    pub(super) fn new(
        log: Arc<dyn MetadataLog>,
        migration: MigrationHandle,
        writer: MetadataWriter,
        unclean: UncleanElections,
    ) -> Self {
        Self { log, migration, writer, unclean }
    }

    pub(super) async fn alter(&self, request: &AlterPartitionRequest, version: i16) -> AlterPartitionResponse {
        let response = AlterPartitionResponse::default();
        let id = node(request.broker_id);
        let epoch = BrokerEpoch(request.broker_epoch);
        let decide = |image: &_| {
            let alive = live_zk_mode_brokers(&self.migration, image);
            let fitness = ClusterFitness { image, in_zookeeper: Some(&alive) };
            alter_partitions(&fitness, id, epoch, &convert_isr_changes(request, version, image)?, version)
        };
        match self.writer.write(WriteClass::LeaderAndIsr, decide).await {
            Ok(outcomes) => response.with_topics(build_isr_change_results(request, outcomes)),
            Err(error) => response.with_error_code(error.code()),
        }
    }

    pub(super) async fn allocate_producer_ids(
        &self,
        request: &AllocateProducerIdsRequest,
    ) -> AllocateProducerIdsResponse {
        let response = AllocateProducerIdsResponse::default();
        let id = node(request.broker_id);
        let epoch = BrokerEpoch(request.broker_epoch);
        let decide = |image: &_| producer_ids::allocate(image, id, epoch);
        match self.writer.write(WriteClass::ProducerIds, decide).await {
            Ok(first) => response.with_producer_id_start(ProducerId(first.0)).with_producer_id_len(producer_ids::BLOCK),
            Err(error) => response.with_error_code(error.code()),
        }
    }

    pub(super) async fn assign_directories(
        &self,
        request: &AssignReplicasToDirsRequest,
    ) -> AssignReplicasToDirsResponse {
        let response = AssignReplicasToDirsResponse::default();
        let id = node(request.broker_id);
        let epoch = BrokerEpoch(request.broker_epoch);
        let places: Vec<_> = directory_assignments(request).collect();
        let decide = |image: &_| {
            let alive = live_zk_mode_brokers(&self.migration, image);
            let fitness = ClusterFitness { image, in_zookeeper: Some(&alive) };
            assign_directories(&fitness, self.unclean.by_default, id, epoch, &places)
        };
        match self.writer.write(WriteClass::LeaderAndIsr, decide).await {
            Ok(outcomes) => response.with_directories(build_directory_results(request, outcomes)),
            Err(error) => response.with_error_code(error.code()),
        }
    }

    /// Elects leaders whenever brokers change, or configs that may allow an unclean election, and also periodically, while
    /// this controller leads. Runs until the log has stopped.
    pub(super) async fn watch(&self) {
        let mut zk_presence = self.migration.watch_live_brokers();
        let mut elections = Mutex::<ElectionScanner>::default();
        let mut last_periodic_check = tokio::time::Instant::now();
        while let Ok(leadership) = self.log.wait_for_leadership(None).await {
            if last_periodic_check.elapsed() >= self.unclean.check_interval {
                last_periodic_check = tokio::time::Instant::now();
                elections.get_mut().reconsider_leaderless();
            }
            let image = self.log.image();
            // The elections below take the current brokers into account, so only later changes have to end the wait.
            zk_presence.mark_unchanged();
            let ended = self.migration.ended_broker_runs(&image);
            let next_check_in = if leadership.active {
                self.elect(leadership.epoch, &elections).await
            } else {
                // A follower must not keep an old image in memory.
                elections = Mutex::default();
                Some(self.unclean.check_interval)
            };

            // More changes may be due than one append can hold.
            let Some(next_check_in) = next_check_in else { continue };
            let next_check_in =
                next_check_in.min(self.unclean.check_interval.saturating_sub(last_periodic_check.elapsed()));
            if self.wait_for_election_cause(leadership, &image, &ended, &mut zk_presence, next_check_in).await.is_err()
            {
                return;
            }
        }
    }

    /// Writes into the log which replicas brokers in ZooKeeper mode report as offline, and which work again. Runs until it
    /// is dropped.
    pub(super) async fn track_failed_directories(&self, deliveries: &DeliveryMonitor) {
        loop {
            tokio::time::sleep(DISK_CHECK_INTERVAL).await;
            for (id, DeliveryState { offline, .. }) in deliveries.snapshot() {
                let has_lost_replicas = self.log.image().topics().tally().lost_replicas(id).next().is_some();
                if offline.partitions.is_empty() && !has_lost_replicas {
                    continue;
                }
                let decide = |image: &_| {
                    let alive = live_zk_mode_brokers(&self.migration, image);
                    let fitness = ClusterFitness { image, in_zookeeper: Some(&alive) };
                    let records = follow_offline_replicas(&fitness, self.unclean.by_default, id, &offline);
                    Ok(ControllerResult { answer: !records.is_empty(), records })
                };
                let has_written = self.writer.write_unprompted(WriteClass::LeaderAndIsr, decide).await;
                let replicas = offline.partitions.len();
                match has_written {
                    Ok(false) => {}
                    Ok(true) if replicas == 0 => tracing::info!(broker = %id, "all replicas of a broker work again"),
                    Ok(true) => tracing::warn!(broker = %id, replicas, "a log directory has failed"),
                    Err(error) => tracing::debug!(broker = %id, %error, "offline replicas were not written yet"),
                }
            }
        }
    }

    /// Periodically restores preferred leaders where possible, while this controller leads. Runs until it is dropped.
    pub(super) async fn balance_leaders(
        &self,
        every: Option<Duration>,
        imbalance_percent: i32,
        unreachable: &CurrentBrokers,
    ) {
        let Some(every) = every else { return std::future::pending().await };
        loop {
            tokio::time::sleep(every).await;
            let decide = |image: &_| {
                let alive = live_zk_mode_brokers(&self.migration, image);
                let fitness = ClusterFitness { image, in_zookeeper: Some(&alive) };
                let records = rebalance_leaders(&fitness, imbalance_percent, &unreachable());
                let answer = records.len();
                Ok(ControllerResult { records, answer })
            };
            match self.writer.write_unprompted(WriteClass::LeaderAndIsr, decide).await {
                Ok(0) => {}
                Ok(count) => tracing::info!(count, "restored preferred leaders"),
                Err(error) => tracing::debug!(%error, "preferred leaders could not be restored"),
            }
        }
    }

    /// Runs due elections. Returns the delay until the next check; `None` for at once, because something was written.
    async fn elect(&self, epoch: KRaftLeaderEpoch, elections: &Mutex<ElectionScanner>) -> Option<Duration> {
        let decide = |image: &_| {
            let alive = live_zk_mode_brokers(&self.migration, image);
            let fitness = ClusterFitness { image, in_zookeeper: Some(&alive) };
            let mut elections = elections.lock();
            let records = elections.find_due(&fitness, self.unclean.by_default, RECORDS_PER_BATCH_MAX);
            // A broker that is down keeps its partitions until it is fenced, so more elections will follow then.
            let is_gone = |id, broker: &BrokerRegistration| {
                broker.is_migrating_zk_broker && !broker.fenced && !alive.contains(&id)
            };
            let awaits_fencing = image.cluster().brokers().any(|(id, broker)| is_gone(id, broker));
            let answer = ElectionRound { changed: records.len(), awaits_fencing };
            Ok(ControllerResult { records, answer })
        };
        match self.writer.write_unprompted(WriteClass::LeaderAndIsr, decide).await {
            Ok(ElectionRound { changed: 0, awaits_fencing }) => {
                if !awaits_fencing {
                    self.migration.note_leaders_elected(epoch);
                }
                Some(self.unclean.check_interval)
            }
            Ok(ElectionRound { changed, .. }) => {
                tracing::info!(changed, "changed leaders or ISRs because brokers have changed");
                None
            }
            Err(error) => {
                // This is expected before the copy, when there is nothing to elect, and for a moment after it, because
                // the writer learns a little later than the log that the copy is done.
                tracing::debug!(%error, "no leaders were elected");
                Some(ELECTION_RETRY_PAUSE)
            }
        }
    }

    /// Waits until the leadership changes, `next_check_in` has passed, or something happens that may call for an
    /// election. `image` and `ended` are the metadata and the ended broker runs at the time of the last elections.
    async fn wait_for_election_cause(
        &self,
        leadership: LeaderAndEpoch,
        image: &MetadataImage,
        ended: &BTreeSet<NodeId>,
        zk_presence: &mut ZooKeeperPresence,
        next_check_in: Duration,
    ) -> metadata_core::error::Result<()> {
        let mut end = image.position().end_offset;
        let next_check = tokio::time::sleep(next_check_in);
        tokio::pin!(next_check);
        loop {
            tokio::select! {
                () = &mut next_check => return Ok(()),
                () = tokio::time::sleep(ENDED_RUN_CHECK_INTERVAL), if leadership.active => {}
                committed = self.log.wait_for_commit(end) => end = committed?,
                other = self.log.wait_for_leadership(Some(leadership)) => return other.map(drop),
                changed = zk_presence.changed() => match changed {
                    Ok(()) => return Ok(()),
                    // The watch on ZooKeeper has ended.
                    Err(_) => std::future::pending().await,
                },
            }
            let newest = self.log.image();
            if may_need_elections(image, &newest) || self.migration.ended_broker_runs(&newest) != *ended {
                return Ok(());
            }
        }
    }
}

/// Converts the request into our own types. Before version 2 the request names its topics; an unknown name gets an id
/// that no topic has.
fn convert_isr_changes(
    request: &AlterPartitionRequest,
    version: i16,
    image: &MetadataImage,
) -> Result<Vec<(TopicPartition, alter_partition::IsrChange)>, KafkaError> {
    let mut all = Vec::new();
    for topic in &request.topics {
        let by_name = if version < 2 { image.topics().id(&topic.topic_name) } else { None };
        let topic_id = by_name.unwrap_or(TopicId(from_kafka(topic.topic_id)));
        for asked in &topic.partitions {
            let place = TopicPartition { topic_id, partition: PartitionId(asked.partition_index) };
            all.push((place, convert_isr_change(asked)?));
        }
    }
    Ok(all)
}

fn convert_isr_change(asked: &RequestedIsrChange) -> Result<alter_partition::IsrChange, KafkaError> {
    let known = |epoch: i64| if epoch >= 0 { Some(BrokerEpoch(epoch)) } else { None };
    // Before version 3 the ISR is in `new_isr`, without broker epochs. A request fills only one of the two lists.
    let with_epochs =
        asked.new_isr_with_epochs.iter().map(|member| (node(member.broker_id), known(member.broker_epoch)));
    let isr = asked.new_isr.iter().map(|id| (node(*id), None)).chain(with_epochs).collect();
    Ok(alter_partition::IsrChange {
        leader_epoch: LeaderEpoch(asked.leader_epoch),
        partition_epoch: PartitionEpoch(asked.partition_epoch),
        isr,
        recovery: LeaderRecoveryState::from_code(asked.leader_recovery_state).ok_or(KafkaError::InvalidRequest)?,
    })
}

/// Every replica in the request, in its order.
fn directory_assignments(request: &AssignReplicasToDirsRequest) -> impl Iterator<Item = (DirectoryId, TopicPartition)> {
    request.directories.iter().flat_map(|directory| {
        let id = DirectoryId(from_kafka(directory.id));
        directory.topics.iter().flat_map(move |topic| {
            let topic_id = TopicId(from_kafka(topic.topic_id));
            let place = move |partition: i32| TopicPartition { topic_id, partition: PartitionId(partition) };
            topic.partitions.iter().map(move |partition| (id, place(partition.partition_index)))
        })
    })
}

/// The results in the shape of the request.
fn build_directory_results(
    request: &AssignReplicasToDirsRequest,
    outcomes: Vec<Result<(), KafkaError>>,
) -> Vec<assign_replicas_to_dirs_response::DirectoryData> {
    use assign_replicas_to_dirs_response::{DirectoryData, PartitionData, TopicData};
    let mut outcomes = outcomes.into_iter();
    let mut directories = Vec::new();
    for directory in &request.directories {
        let mut topics = Vec::new();
        for topic in &directory.topics {
            let partition = |asked: &assign_replicas_to_dirs_request::PartitionData| {
                let code = outcomes.next().and_then(Result::err).map_or(0, KafkaError::code);
                PartitionData::default().with_partition_index(asked.partition_index).with_error_code(code)
            };
            let partitions = topic.partitions.iter().map(partition).collect();
            topics.push(TopicData::default().with_topic_id(topic.topic_id).with_partitions(partitions));
        }
        directories.push(DirectoryData::default().with_id(directory.id).with_topics(topics));
    }
    directories
}

/// The results in the shape of the request.
fn build_isr_change_results(request: &AlterPartitionRequest, outcomes: IsrChangeResults) -> Vec<TopicData> {
    let mut results = outcomes.into_iter().map(|(place, outcome)| {
        let data = PartitionData::default().with_partition_index(place.partition.0);
        match outcome {
            Ok(state) => data
                .with_leader_id(broker(state.leader.unwrap_or(NodeId::NONE)))
                .with_leader_epoch(state.leader_epoch.0)
                .with_isr(brokers(&state.isr))
                .with_leader_recovery_state(state.leader_recovery_state.code())
                .with_partition_epoch(state.partition_epoch.0),
            Err(error) => data.with_error_code(error.code()),
        }
    });
    let topics = request.topics.iter().map(|asked| {
        let topic = TopicData::default().with_topic_id(asked.topic_id).with_topic_name(asked.topic_name.clone());
        topic.with_partitions(results.by_ref().take(asked.partitions.len()).collect())
    });
    topics.collect()
}
