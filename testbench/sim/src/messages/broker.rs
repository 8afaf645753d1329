//! A broker: its disks, and the memory of its process (`ReplicaManager`, `LogManager`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kafka_common::KafkaError;
use metadata_core::image::MetadataImage;
use stand_ins::stand_in::{LogView, ProducerIds};
use tokio::task::JoinSet;
use tokio::time::Instant;
use uuid::Uuid;
use zk_session::ZkSession;

use super::replica::{LeaderState, PartitionDecision, PartitionKey, ReplicaLog, partitions_of};
use crate::process::SimProcess;

/// The port of a broker's only listener.
pub(super) const PORT: u16 = 9092;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SimBrokerMode {
    ZooKeeper,
    KRaft,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct SimDisk {
    /// The id of its log directory.
    pub(super) id: Uuid,
    pub(super) failed_at: Option<Instant>,
}

/// A replica in memory.
#[derive(Debug, Clone)]
pub(super) struct SimReplica {
    pub(super) state: PartitionDecision,
    pub(super) leadership: Option<LeaderState>,
}

/// What a broker knows about the cluster (`MetadataCache`).
#[derive(Debug, Clone, Default)]
pub(super) struct SimMetadataCache {
    /// The id of the controller that a broker in ZooKeeper mode asks, and its `host:port`.
    pub(super) controller: Option<(i32, String)>,
    /// The brokers that may join an ISR, each with its epoch, or -1.
    pub(super) eligible: BTreeMap<i32, i64>,
    pub(super) topic_ids: BTreeMap<Arc<str>, Uuid>,
}

/// One run of a broker's process.
pub(super) struct BrokerRun {
    pub(super) mode: SimBrokerMode,
    pub(super) process: Arc<SimProcess>,
    pub(super) tasks: JoinSet<()>,
    /// Its broker epoch; -1 until it is registered.
    pub(super) epoch: i64,
    /// Whether it answers clients: in KRaft mode only once it was unfenced.
    pub(super) is_serving: bool,
    /// Whether it was told to shut down.
    pub(super) is_stopping: bool,
    /// The highest epoch that a controller has used towards it.
    controller_epoch: i32,
    pub(super) metadata: SimMetadataCache,
    /// What it has read of the metadata log, and what it has applied of that.
    pub(super) metadata_log: Arc<LogView>,
    pub(super) image: Option<MetadataImage>,
    pub(super) replicas: BTreeMap<PartitionKey, SimReplica>,
    pub(super) producer_ids: ProducerIds,
}

impl BrokerRun {
    pub(super) fn new(mode: SimBrokerMode) -> Self {
        Self {
            mode,
            process: Arc::new(SimProcess::new()),
            tasks: JoinSet::new(),
            epoch: -1,
            is_serving: false,
            is_stopping: false,
            controller_epoch: 0,
            metadata: SimMetadataCache::default(),
            metadata_log: Arc::default(),
            image: None,
            replicas: BTreeMap::new(),
            producer_ids: ProducerIds::nearly_used_up(0..0, 0),
        }
    }

    /// Checks the epochs of a controller's request.
    ///
    /// # Errors
    /// It is for an earlier run, or from a deposed controller.
    pub(super) fn accept(&mut self, controller_epoch: i32, broker_epoch: i64) -> Result<(), KafkaError> {
        if broker_epoch != -1 && broker_epoch < self.epoch {
            return Err(KafkaError::StaleBrokerEpoch);
        }
        if controller_epoch < self.controller_epoch {
            return Err(KafkaError::StaleControllerEpoch);
        }
        self.controller_epoch = controller_epoch;
        Ok(())
    }
}

impl Drop for BrokerRun {
    fn drop(&mut self) {
        self.process.kill();
    }
}

/// A session with ZooKeeper. It outlives a process that is killed.
pub(super) struct BrokerZkSession {
    pub(super) inner: Arc<dyn ZkSession>,
    /// The number of the run that has opened it.
    pub(super) run: u64,
    pub(super) heard: Instant,
}

pub(super) struct SimBroker {
    pub(super) id: i32,
    /// The mode that its file has, for the next start.
    pub(super) configured: SimBrokerMode,
    pub(super) disks: [SimDisk; 2],
    pub(super) logs: BTreeMap<PartitionKey, ReplicaLog>,
    pub(super) run: Option<BrokerRun>,
    /// How often it was started.
    pub(super) runs: u64,
    /// When it is started, if it does not run by then.
    pub(super) starts_at: Instant,
    /// How long it stays down after a controlled shutdown.
    pub(super) downtime: Duration,
    pub(super) session: Option<BrokerZkSession>,
    pub(super) reaches_zookeeper: bool,
}

impl SimBroker {
    pub(super) fn new(id: i32) -> Self {
        let disk = |number| SimDisk { id: directory_id(id, number, 0), failed_at: None };
        Self {
            id,
            configured: SimBrokerMode::ZooKeeper,
            disks: [disk(0), disk(1)],
            logs: BTreeMap::new(),
            run: None,
            runs: 0,
            starts_at: Instant::now(),
            downtime: Duration::ZERO,
            session: None,
            reaches_zookeeper: true,
        }
    }

    /// Its process, if that runs and is not paused.
    pub(super) fn awake(&self) -> Option<&BrokerRun> {
        self.run.as_ref().filter(|run| !run.process.is_paused())
    }

    /// When the disk with this replica has failed, if it has.
    pub(super) fn offline_since(&self, place: &PartitionKey) -> Option<Instant> {
        self.disks[self.logs.get(place)?.disk].failed_at
    }

    /// Replaces the failed disks by empty ones.
    pub(super) fn replace_disks(&mut self) {
        self.logs.retain(|_, log| self.disks[log.disk].failed_at.is_none());
        for (number, disk) in (0..).zip(&mut self.disks).filter(|(_, disk)| disk.failed_at.is_some()) {
            *disk = SimDisk { id: directory_id(self.id, number, self.runs), failed_at: None };
        }
    }

    /// Becomes the leader or a follower (`ReplicaManager.becomeLeaderOrFollower`). Only a state `of_quorum` counts if
    /// its leader epoch is known already.
    ///
    /// # Errors
    /// Those of a partition in a LeaderAndIsr response.
    pub(super) fn apply(
        &mut self,
        place: &PartitionKey,
        state: &PartitionDecision,
        of_quorum: bool,
    ) -> Result<(), KafkaError> {
        if self.offline_since(place).is_some() {
            return Err(KafkaError::KafkaStorageError);
        }
        if self.logs.get(place).is_some_and(|log| log.topic_id != state.topic_id) {
            return Err(KafkaError::InconsistentTopicId);
        }
        let run = self.run.as_mut().ok_or(KafkaError::BrokerNotAvailable)?;
        let known = run.replicas.get(place).map(|replica| &replica.state);
        let known_epoch = known.map_or(-1, |known| known.leader_epoch);
        if state.leader_epoch < known_epoch || state.leader_epoch == known_epoch && !of_quorum {
            return Err(KafkaError::StaleControllerEpoch);
        }
        if known.is_some_and(|known| state.partition_epoch < known.partition_epoch) {
            return Ok(());
        }
        let preferred = place.1.unsigned_abs() as usize % 2;
        let disk = if self.disks[preferred].failed_at.is_none() { preferred } else { 1 - preferred };
        let empty = || ReplicaLog { topic_id: state.topic_id, disk, messages: Vec::new(), synced: 0 };
        let log = self.logs.entry(place.clone()).or_insert_with(empty);
        let before = run.replicas.remove(place).and_then(|replica| replica.leadership);
        let leadership = (state.leader == self.id).then(|| {
            let mut leadership = match before {
                Some(same) if state.leader_epoch == known_epoch => same,
                _ => LeaderState::begin(state, log, Instant::now()),
            };
            leadership.proposal = None;
            leadership
        });
        run.replicas.insert(place.clone(), SimReplica { state: state.clone(), leadership });
        Ok(())
    }

    pub(super) fn delete(&mut self, place: &PartitionKey) {
        self.logs.remove(place);
        if let Some(run) = &mut self.run {
            run.replicas.remove(place);
        }
    }

    /// Applies what it has read of the metadata log, once it has reached its end (`BrokerMetadataPublisher`). Replicas
    /// that the metadata lacks, or has with another topic id, are set aside.
    pub(super) fn publish_metadata(&mut self) {
        let Some(run) = &mut self.run else { return };
        let image = run.metadata_log.caught_up();
        let Some(image) = image.filter(|new| run.image.as_ref().is_none_or(|old| old.position() != new.position()))
        else {
            return;
        };
        let eligible = image.cluster().brokers().filter(|(_, broker)| !broker.fenced && !broker.in_controlled_shutdown);
        run.metadata.eligible = eligible.map(|(id, broker)| (id.0, broker.epoch.0)).collect();
        let before = run.image.replace(image.clone()).as_ref().map(partitions_of).unwrap_or_default();
        let mut own = partitions_of(&image);
        own.retain(|_, state| state.replicas.contains(&self.id));
        let is_stray = |(place, log): &(&PartitionKey, &ReplicaLog)| {
            own.get(*place).is_none_or(|own_log| own_log.topic_id != log.topic_id)
        };
        let strays: Vec<_> = self.logs.iter().filter(is_stray).map(|(place, _)| place.clone()).collect();
        for place in &strays {
            self.delete(place);
        }
        for (place, state) in own.iter().filter(|(place, state)| before.get(*place) != Some(state)) {
            // A replica that is offline, or knows better, stays as it is.
            _ = self.apply(place, state, true);
        }
    }
}

/// Kafka reserves the first hundred ids.
fn directory_id(broker: i32, disk: u64, run: u64) -> Uuid {
    Uuid::from_u64_pair(0xd15c_0000 | disk, u64::from(broker.unsigned_abs()) << 32 | run)
}
