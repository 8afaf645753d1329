//! What a broker asks its controller (`AlterPartitionManager`, `RPCProducerIdManager`, `BrokerLifecycleManager`,
//! `AssignmentsManager`).

use std::sync::Arc;
use std::time::Duration;

use kafka_common::KafkaError;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::Request;
use metadata_core::id::{NodeId, PartitionId};
use stand_ins::stand_in::{ControllerAddresses, registration};
use testbed::kafka::KafkaConnection;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use super::SharedState;
use super::broker::{BrokerRun, PORT, SimBroker, SimBrokerMode};
use super::cluster::{ROUND, SimCluster};
use super::controllers::quorum_addresses;
use super::network::{HostNetwork, host_of};
use crate::content::CLUSTER_ID;

/// `broker.heartbeat.interval.ms`.
const HEARTBEAT_EVERY: Duration = Duration::from_secs(2);

/// How long a broker in KRaft mode waits for a controller: half of `broker.session.timeout.ms` for an answer, and
/// `controller.quorum.request.timeout.ms` for the log.
const ANSWERED_WITHIN: Duration = Duration::from_millis(4_500);
const FETCHED_WITHIN: Duration = Duration::from_secs(2);

/// After this time a broker shuts down without permission: Kafka's three attempts in ZooKeeper mode, and in KRaft mode
/// the patience of a service manager.
const STOPPED_WITHIN: [Duration; 2] = [Duration::from_secs(15), Duration::from_secs(60)];

/// Sends a broker's requests until it is dropped.
pub(super) async fn run(cluster: SharedState<SimCluster>, id: i32, mode: SimBrokerMode, host: HostNetwork) {
    let quorum = Arc::new(ControllerAddresses::new(CLUSTER_ID, quorum_addresses(), Arc::new(host.clone())));
    let sender = || ControllerChannel {
        cluster: cluster.clone(),
        id,
        mode,
        host: host.clone(),
        quorum: &quorum,
        last: (None, None),
    };
    let lifecycle = async {
        match (mode, sender().with_run(|run| Arc::clone(&run.metadata_log))) {
            (SimBrokerMode::KRaft, Some(log)) => {
                let reading = log.follow(BrokerId(id), Arc::clone(&quorum), FETCHED_WITHIN);
                tokio::join!(reading, sender().keep_registered(), sender().assign_directories());
            }
            _ => drop(sender().shut_down_when_told().await),
        }
    };
    tokio::join!(lifecycle, sender().change_isrs(), sender().ask_for_producer_ids());
}

/// One of a broker's channels to its controller (`NodeToControllerRequestThread`). Its loops return once the broker no
/// longer runs.
struct ControllerChannel<'a> {
    cluster: SharedState<SimCluster>,
    id: i32,
    mode: SimBrokerMode,
    host: HostNetwork,
    quorum: &'a ControllerAddresses,
    /// In ZooKeeper mode the address that has last answered as the controller, which is used again whatever the
    /// metadata says; in KRaft mode the voter that could not help.
    last: (Option<String>, Option<i32>),
}

impl ControllerChannel<'_> {
    fn with_broker<T>(&self, act: impl FnOnce(&mut SimBroker) -> Option<T>) -> Option<T> {
        act(self.cluster.lock().brokers.get_mut(&self.id)?)
    }

    fn with_run<T>(&self, act: impl FnOnce(&mut BrokerRun) -> T) -> Option<T> {
        self.with_broker(|broker| broker.run.as_mut().map(act))
    }

    /// The answer, if it has no error as a whole.
    async fn ask<R: Request>(
        &mut self,
        request: &R,
        version: i16,
        code: fn(&R::Response) -> i16,
    ) -> Option<R::Response> {
        if self.mode == SimBrokerMode::KRaft {
            return timeout(ANSWERED_WITHIN, self.quorum.ask(&mut self.last.1, request, version, code))
                .await
                .ok()?
                .ok();
        }
        let named = || self.with_run(|run| run.metadata.controller.clone()).flatten().map(|(_, address)| address);
        let address = self.last.0.clone().or_else(named)?;
        self.last.0 = None;
        let answer = KafkaConnection::open_in(&self.host, &address).await.ok()?.ask(request, version).await.ok()?;
        self.last.0 = (code(&answer) != KafkaError::NotController.code()).then_some(address);
        (code(&answer) == 0).then_some(answer)
    }

    async fn change_isrs(mut self) -> Option<()> {
        loop {
            sleep(ROUND).await;
            let mode = self.mode;
            let request = self.with_run(|run| proposals(run, mode))?.with_broker_id(BrokerId(self.id));
            if request.topics.is_empty() {
                continue;
            }
            self.cluster.lock().judge.note_proposals(&request);
            if let Some(answer) = self.ask(&request, 3, |answer| answer.error_code).await {
                self.with_run(|run| apply_answer(run, &request, &answer))?;
            }
        }
    }

    async fn ask_for_producer_ids(mut self) -> Option<()> {
        loop {
            sleep(ROUND).await;
            let wanted = self.with_run(|run| (run.is_serving && run.producer_ids.wants_more()).then_some(run.epoch))?;
            let Some(epoch) = wanted else { continue };
            if self.mode == SimBrokerMode::ZooKeeper && self.cluster.lock().has_old_protocol {
                let block = self.cluster.lock().take_producer_ids(self.id);
                self.with_run(|run| {
                    if let Some(block) = block {
                        run.producer_ids.take(block);
                    }
                })?;
                continue;
            }
            let request = AllocateProducerIdsRequest::default().with_broker_id(self.id.into()).with_broker_epoch(epoch);
            if let Some(answer) = self.ask(&request, 0, |answer| answer.error_code).await {
                let block = answer.producer_id_start.0..answer.producer_id_start.0 + i64::from(answer.producer_id_len);
                self.cluster.lock().judge.note_producer_ids(self.id, block.clone());
                self.with_run(|run| run.producer_ids.take(block))?;
            }
        }
    }

    fn stop(&self, is_permitted: bool) -> Option<()> {
        let mut cluster = self.cluster.lock();
        let downtime = cluster.brokers.get(&self.id)?.downtime;
        cluster.note(format_args!("broker {} stops{}", self.id, if is_permitted { "" } else { " without permission" }));
        cluster.end_run(self.id, true, downtime);
        None
    }

    /// The controlled shutdown in ZooKeeper mode. It looks the controller up for each attempt.
    async fn shut_down_when_told(mut self) -> Option<()> {
        while !self.with_broker(|broker| Some(broker.awake().is_some_and(|run| run.is_stopping)))? {
            sleep(ROUND).await;
        }
        let began = Instant::now();
        while began.elapsed() < STOPPED_WITHIN[0] {
            let epoch = self.with_run(|run| run.epoch)?;
            let request = ControlledShutdownRequest::default().with_broker_id(self.id.into()).with_broker_epoch(epoch);
            self.last.0 = None;
            let answer = self.ask(&request, 3, |answer| answer.error_code).await;
            if answer.is_some_and(|answer| answer.remaining_partitions.is_empty()) {
                return self.stop(true);
            }
            sleep(STOPPED_WITHIN[0] / 3).await;
        }
        self.stop(false)
    }

    /// Registers in KRaft mode, and sends heartbeats until the broker has shut down.
    async fn keep_registered(mut self) -> Option<()> {
        let id = BrokerId(self.id);
        let request = self.with_broker(|broker| {
            let incarnation = Uuid::from_u64_pair(0x1c_0000 | broker.runs, u64::from(broker.id.unsigned_abs()));
            let request = registration(id, CLUSTER_ID, (&host_of(id.0), PORT), false).with_incarnation_id(incarnation);
            Some(request.with_log_dirs(broker.disks.iter().map(|disk| disk.id).collect()))
        })?;
        let epoch = loop {
            match self.ask(&request, 4, |answer| answer.error_code).await {
                Some(answer) => break answer.broker_epoch,
                None if self.with_run(|run| run.is_stopping)? => return self.stop(false),
                None => sleep(ROUND).await,
            }
        };
        self.with_run(|run| run.epoch = epoch)?;
        let mut stopping_since = None;
        loop {
            let request = self.with_broker(|broker| heartbeat(broker))?;
            if request.want_shut_down && stopping_since.get_or_insert_with(Instant::now).elapsed() > STOPPED_WITHIN[1] {
                return self.stop(false);
            }
            let answer = self.ask(&request, 1, |answer| answer.error_code).await;
            if answer.as_ref().is_some_and(|answer| answer.should_shut_down) {
                return self.stop(true);
            }
            let is_unfenced = answer.is_some_and(|answer| !answer.is_fenced);
            self.with_run(|run| run.is_serving |= is_unfenced)?;
            sleep(if is_unfenced && !request.want_shut_down { HEARTBEAT_EVERY } else { ROUND }).await;
        }
    }

    async fn assign_directories(mut self) -> Option<()> {
        loop {
            sleep(ROUND * 3).await;
            let request = self.with_broker(|broker| Some(unknown_assignments(broker)))?;
            if !request.directories.is_empty() {
                self.ask(&request, 0, |answer| answer.error_code).await;
            }
        }
    }
}

fn heartbeat(broker: &SimBroker) -> Option<BrokerHeartbeatRequest> {
    let run = broker.run.as_ref()?;
    let failed = broker.disks.iter().filter(|disk| disk.failed_at.is_some()).map(|disk| disk.id);
    let request = BrokerHeartbeatRequest::default()
        .with_broker_id(BrokerId(broker.id))
        .with_broker_epoch(run.epoch)
        .with_current_metadata_offset(run.image.as_ref().map_or(0, |image| image.position().end_offset.0) - 1)
        .with_want_fence(run.image.is_none())
        .with_want_shut_down(run.is_stopping)
        .with_offline_log_dirs(failed.collect());
    Some(request)
}

/// The replicas of a broker in KRaft mode for which the metadata log has another directory, or none.
pub(super) fn unknown_assignments(broker: &SimBroker) -> AssignReplicasToDirsRequest {
    use assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};

    let directories = broker.logs.iter().filter_map(|((name, number), log)| {
        let topics = broker.run.as_ref()?.image.as_ref()?.topics();
        let known = topics.partition(topics.id(name)?, PartitionId(*number))?;
        let own = known.replicas.iter().position(|id| *id == NodeId(broker.id))?;
        let directory = broker.disks[log.disk].id;
        let topic = TopicData::default()
            .with_topic_id(log.topic_id)
            .with_partitions(vec![PartitionData::default().with_partition_index(*number)]);
        let is_known = known.directories.get(own).is_some_and(|id| id.0.as_bytes() == directory.as_bytes());
        (!is_known).then(|| DirectoryData::default().with_id(directory).with_topics(vec![topic]))
    });
    AssignReplicasToDirsRequest::default()
        .with_broker_id(BrokerId(broker.id))
        .with_broker_epoch(broker.run.as_ref().map_or(-1, |run| run.epoch))
        .with_directories(directories.collect())
}

/// The ISRs that a broker wants. Only in KRaft mode does it name the epochs of their members.
fn proposals(run: &BrokerRun, mode: SimBrokerMode) -> AlterPartitionRequest {
    use alter_partition_request::{BrokerState, PartitionData};

    let mut topics = Vec::new();
    for ((_, number), replica) in &run.replicas {
        let proposal = replica.leadership.as_ref().and_then(|leadership| leadership.proposal.as_ref());
        let Some(proposal) = proposal.filter(|proposal| !proposal.is_outdated) else { continue };
        let members = proposal.isr.iter().map(|(id, epoch)| {
            let epoch = if mode == SimBrokerMode::KRaft { *epoch } else { -1 };
            BrokerState::default().with_broker_id(BrokerId(*id)).with_broker_epoch(epoch)
        });
        let partition = PartitionData::default()
            .with_partition_index(*number)
            .with_leader_epoch(replica.state.leader_epoch)
            .with_partition_epoch(replica.state.partition_epoch)
            .with_new_isr_with_epochs(members.collect());
        stand_ins::stand_in::push_to_topic(&mut topics, replica.state.topic_id, partition);
    }
    AlterPartitionRequest::default().with_broker_epoch(run.epoch).with_topics(topics)
}

/// `Partition.handleAlterPartitionUpdate`, and `handleAlterPartitionError`.
fn apply_answer(run: &mut BrokerRun, request: &AlterPartitionRequest, answer: &AlterPartitionResponse) {
    use KafkaError as E;

    for ((_, number), replica) in &mut run.replicas {
        let state = &mut replica.state;
        let asked =
            request.topics.iter().filter(|topic| topic.topic_id == state.topic_id).flat_map(|topic| &topic.partitions);
        let is_awaited = asked.into_iter().any(|partition| {
            (partition.partition_index, partition.leader_epoch, partition.partition_epoch)
                == (*number, state.leader_epoch, state.partition_epoch)
        });
        if !is_awaited {
            continue;
        }
        let mut decided =
            answer.topics.iter().filter(|topic| topic.topic_id == state.topic_id).flat_map(|topic| &topic.partitions);
        let Some(decided) = decided.find(|partition| partition.partition_index == *number) else { continue };
        let Some(leadership) = &mut replica.leadership else { continue };
        match KafkaError::of_code(decided.error_code) {
            None if decided.leader_epoch == state.leader_epoch => {
                state.isr = decided.isr.iter().map(|id| id.0).collect();
                state.partition_epoch = decided.partition_epoch;
                leadership.proposal = None;
            }
            Some(E::IneligibleReplica) => leadership.proposal = None,
            None
            | Some(
                E::UnknownTopicOrPartition
                | E::UnknownTopicId
                | E::FencedLeaderEpoch
                | E::InvalidUpdateVersion
                | E::InvalidRequest
                | E::NewLeaderElected,
            ) => {
                if let Some(proposal) = &mut leadership.proposal {
                    proposal.is_outdated = true;
                }
            }
            Some(_) => {}
        }
    }
}
