//! The controller that brokers in ZooKeeper mode elect among themselves (`KafkaController`). It governs before the takeover,
//! after a rollback, and after `/controller` was deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use futures::FutureExt as _;
use kafka_common::KafkaError;
use metadata_core::id::ZkVersion;
use stand_ins::seed::{SeedBroker, controller};
use zk_session::{CreateMode, ZkAcl, ZkOp};
use znodes::znode::path::PREFERRED_ELECTION;

use super::broker::{PORT, SimMetadataCache};
use super::cluster::SimCluster;
use super::network::host_of;
use super::replica::{NO_LEADER, PartitionDecision, PartitionKey};
use super::znodes::{CONTROLLER, CONTROLLER_EPOCH, PRODUCER_IDS, RoleHolder, block_json, set_state};

/// `ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`.
const BLOCK: i64 = 1_000;

/// What it has in memory, and loses at a failover.
pub(super) struct KafkaController {
    pub(super) id: i32,
    /// Its controller epoch, and the version of that znode.
    epoch: (i32, i32),
    /// The epochs of the brokers, as it last saw them.
    live: BTreeMap<i32, i64>,
    /// The replicas for which a broker has answered KAFKA_STORAGE_ERROR.
    offline: BTreeSet<(i32, PartitionKey)>,
    /// The brokers that lack the newest state.
    outdated: BTreeSet<i32>,
}

/// A partition after the replicas that are not `usable` have gone offline; `None` if nothing changes. The ISR keeps its
/// last member.
fn without_unusable(state: &PartitionDecision, usable: impl Fn(i32) -> bool) -> Option<PartitionDecision> {
    let mut isr: Vec<_> = state.isr.iter().copied().filter(|id| usable(*id)).collect();
    let candidates = [state.leader].into_iter().chain(state.replicas.iter().copied());
    let leader = candidates.into_iter().find(|id| isr.contains(id)).unwrap_or(NO_LEADER);
    if isr.is_empty() {
        isr.extend(state.isr.last());
    }
    let is_same = leader == state.leader && isr == state.isr;
    (!is_same).then(|| PartitionDecision { leader, isr, leader_epoch: state.leader_epoch + 1, ..state.clone() })
}

impl SimCluster {
    /// Elects a controller if there is none, and lets it work.
    pub(super) fn run_kafka_controller(&mut self) {
        let znodes = self.read_znodes();
        let holds = |controller: &KafkaController| {
            znodes.holder == RoleHolder::Broker(controller.id) && znodes.epoch == controller.epoch
        };
        self.kafka_controller = self.kafka_controller.take().filter(holds);
        if znodes.holder == RoleHolder::Vacant {
            self.elect();
        }
        let Some(mut own) = self.kafka_controller.take_if(|controller| Self::works(&self.brokers, controller.id))
        else {
            return;
        };
        let present = self.read_znodes().brokers.clone();
        if present != own.live {
            // A broker that was restarted goes offline first (`processBrokerChange`).
            own.live.retain(|id, epoch| present.get(id) == Some(epoch));
            own.offline.retain(|(id, _)| own.live.contains_key(id));
            self.move_leaders(&mut own);
            own.live = present;
            own.outdated = own.live.keys().copied().collect();
        }
        if !znodes.disk_failures.is_empty() {
            own.outdated = own.live.keys().copied().collect();
            self.write(&own, znodes.disk_failures.iter().map(|path| ZkOp::delete(path, None)).collect());
        }
        self.move_leaders(&mut own);
        self.tell_brokers(&mut own);
        if self.net.zookeeper.node(PREFERRED_ELECTION).is_some() {
            self.write(&own, vec![ZkOp::delete(PREFERRED_ELECTION, None)]);
        }
        self.kafka_controller = Some(own);
    }

    /// Whether a broker runs, and can write to ZooKeeper.
    pub(super) fn works(brokers: &BTreeMap<i32, super::broker::SimBroker>, id: i32) -> bool {
        brokers.get(&id).is_some_and(|broker| {
            let has_session = broker.session.as_ref().is_some_and(|session| session.run == broker.runs);
            has_session && broker.reaches_zookeeper && broker.awake().is_some()
        })
    }

    fn elect(&mut self) {
        let (epoch, version) = self.read_znodes().epoch;
        let mut candidates = self.brokers.values().filter(|broker| Self::works(&self.brokers, broker.id));
        let Some((id, session)) = candidates.find_map(|broker| Some((broker.id, broker.session.as_ref()?))) else {
            return;
        };
        let data = controller(&SeedBroker::listening(id, &host_of(id), PORT, 0)).into();
        let path = CONTROLLER.to_owned();
        let mode = CreateMode::Ephemeral;
        let raise = ZkOp::set_data(CONTROLLER_EPOCH, (epoch + 1).to_string(), ZkVersion(version));
        let elected = session.inner.multi(vec![ZkOp::Create { path, data, acl: ZkAcl::world_all(), mode }, raise]);
        if !matches!(elected.now_or_never(), Some(Ok(_))) {
            return self.end_session(id);
        }
        let live = self.read_znodes().brokers.clone();
        let outdated = live.keys().copied().collect();
        let offline = BTreeSet::new();
        self.kafka_controller = Some(KafkaController { id, epoch: (epoch + 1, version + 1), live, offline, outdated });
        self.judge.excuse_where(|_, is_exposed| is_exposed);
        self.net.state().trace.count("elections among brokers", format_args!("broker {id}, epoch {}", epoch + 1));
    }

    /// Returns whether the controller was not fenced, and the write has happened.
    fn write(&self, own: &KafkaController, ops: Vec<ZkOp>) -> bool {
        let fence = ZkOp::check(CONTROLLER_EPOCH, ZkVersion(own.epoch.1));
        self.net.zookeeper.foreign([fence].into_iter().chain(ops).collect()).is_ok()
    }

    fn move_leaders(&mut self, own: &mut KafkaController) {
        for (place, state) in &self.read_znodes().partitions {
            let usable = |id| own.live.contains_key(&id) && !own.offline.contains(&(id, place.clone()));
            if let Some(changed) = without_unusable(state, usable)
                && self.write(own, vec![set_state(place, &changed, own.epoch.0)])
            {
                own.outdated = own.live.keys().copied().collect();
            }
        }
    }

    /// UpdateMetadata and LeaderAndIsr, for each broker as soon as it answers.
    fn tell_brokers(&mut self, own: &mut KafkaController) {
        let znodes = self.read_znodes();
        for id in own.outdated.clone() {
            let Some(broker) = self.brokers.get_mut(&id).filter(|broker| broker.awake().is_some()) else { continue };
            let Some(run) = &mut broker.run else { continue };
            let Some(epoch) = own.live.get(&id) else { continue };
            if run.epoch != *epoch || run.accept(own.epoch.0, *epoch).is_err() {
                continue;
            }
            own.outdated.remove(&id);
            run.metadata = SimMetadataCache {
                controller: Some((own.id, format!("{}:{PORT}", host_of(own.id)))),
                eligible: own.live.keys().map(|id| (*id, -1)).collect(),
                topic_ids: znodes.partitions.iter().map(|((name, _), state)| (name.clone(), state.topic_id)).collect(),
            };
            for (place, state) in znodes.partitions.iter().filter(|(_, state)| state.replicas.contains(&id)) {
                if broker.apply(place, state, false) == Err(KafkaError::KafkaStorageError) {
                    own.offline.insert((id, place.clone()));
                }
            }
        }
    }

    /// The controller, if broker `at` is it, and the request is from the present run of a broker.
    fn asked(&self, at: i32, (id, epoch): (i32, i64)) -> Result<&KafkaController, KafkaError> {
        let own =
            self.kafka_controller.as_ref().filter(|controller| controller.id == at).ok_or(KafkaError::NotController)?;
        if !Self::works(&self.brokers, at) {
            return Err(KafkaError::RequestTimedOut);
        }
        if own.live.get(&id) == Some(&epoch) { Ok(own) } else { Err(KafkaError::StaleBrokerEpoch) }
    }

    /// Broker `at` answers one partition of AlterPartition. The outer error is that of the whole request.
    pub(super) fn alter_partition(
        &mut self,
        at: i32,
        from: (i32, i64),
        (topic_id, number): (uuid::Uuid, i32),
        (leader_epoch, partition_epoch): (i32, i32),
        isr: Vec<i32>,
    ) -> Result<Result<PartitionDecision, KafkaError>, KafkaError> {
        let znodes = self.read_znodes();
        let own = self.asked(at, from)?;
        let found = znodes.partitions.iter().find(|(place, state)| state.topic_id == topic_id && place.1 == number);
        let Some((place, state)) = found else { return Ok(Err(KafkaError::UnknownTopicId)) };
        if leader_epoch > state.leader_epoch || partition_epoch > state.partition_epoch {
            return Err(KafkaError::NotController);
        }
        let refusal = match () {
            () if leader_epoch < state.leader_epoch => Some(KafkaError::FencedLeaderEpoch),
            () if isr == state.isr => return Ok(Ok(state.clone())),
            () if partition_epoch < state.partition_epoch => Some(KafkaError::InvalidUpdateVersion),
            () => isr.iter().any(|id| !own.live.contains_key(id)).then_some(KafkaError::IneligibleReplica),
        };
        if let Some(refusal) = refusal {
            return Ok(Err(refusal));
        }
        let changed = PartitionDecision { isr, ..state.clone() };
        if self.write(own, vec![set_state(place, &changed, own.epoch.0)]) {
            Ok(Ok(PartitionDecision { partition_epoch: partition_epoch + 1, ..changed }))
        } else {
            Err(KafkaError::NotController)
        }
    }

    /// Broker `id` takes a block without any controller (`ZkProducerIdManager`); `None` without a session.
    pub(super) fn take_producer_ids(&mut self, id: i32) -> Option<Range<i64>> {
        self.brokers.get(&id)?.session.as_ref()?;
        let start = self.read_znodes().next_producer_id;
        let block = start..start + BLOCK;
        self.net.zookeeper.foreign(vec![ZkOp::set_data(PRODUCER_IDS, block_json(id, &block), None)]).ok()?;
        self.judge.note_producer_ids_from_zookeeper(id, block.clone());
        Some(block)
    }

    /// Broker `at` answers AllocateProducerIds.
    pub(super) fn allocate_producer_ids(&mut self, at: i32, from: (i32, i64)) -> Result<Range<i64>, KafkaError> {
        let start = self.read_znodes().next_producer_id;
        let block = start..start + BLOCK;
        if self.write(self.asked(at, from)?, vec![ZkOp::set_data(PRODUCER_IDS, block_json(from.0, &block), None)]) {
            Ok(block)
        } else {
            Err(KafkaError::NotController)
        }
    }
}
