//! The cluster's brokers: the active controller gives them producer ids. Once everything is copied, their KRaft-mode
//! processes register with the controller that considers itself the leader, and are restarted.
//!
//! Their random events come from a separate sequence, and half the histories have none, so that older seeds still give
//! the same histories.

use std::collections::{BTreeMap, BTreeSet};

use broker_registry::{BrokerHeartbeat, BrokerServiceKind, RegistrationRequest};
use diagnostics::Failure;
use futures::FutureExt as _;
use metadata_core::id::{DirectoryId, IncarnationId, KRaftLeaderEpoch, NodeId, ProducerId};
use metadata_core::image::FeatureRange;
use metadata_core::log::{AppendRequest, MetadataLog as _};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{ProducerIdsRecord, RegisterBrokerRecord, VersionedRecord, ZkMigrationState};
use metadata_core::store::TransactionPart;
use metadata_core::uuid::Uuid;
use migration::{DriverState, MigrationHandle};
use stand_ins::seed::SeededRandom;
use zk_session::{ZkAcl, ZkOp};
use znodes::znode::marker::SyncState;
use znodes::znode::path;
use znodes::znode::producer_ids::ProducerIdBlock;

use super::content;
use super::mutant::SimMutant;
use super::world::SimWorld;

/// The brokers whose processes register. Brokers with other ids come and go in `/brokers/ids`.
const REGISTERING: [NodeId; 3] = [NodeId(21), NodeId(22), NodeId(23)];

/// Producer ids in a block.
const BLOCK: i64 = 1000;

/// What the brokers of a history did.
pub(super) struct BrokerActivity {
    /// Whether this history has such brokers.
    there: bool,
    random: SeededRandom,
    /// The current process of each broker, by number.
    processes: BTreeMap<NodeId, u64>,
    /// The first ids of the blocks that were given out.
    blocks: BTreeSet<i64>,
    /// ZooKeeper was once in step with the log: from then on only the log gives out ids.
    governed: bool,
    /// The requests that each controller got, and when it last led, for the mutant that never forgets them.
    asked: BTreeMap<(NodeId, NodeId), RegistrationRequest>,
    led: BTreeMap<NodeId, KRaftLeaderEpoch>,
}

impl BrokerActivity {
    pub(super) fn draw(seed: u64) -> Self {
        let mut random = SeededRandom::of(seed, "sim brokers", 0);
        Self {
            there: random.draw_chance(50),
            random,
            processes: REGISTERING.map(|id| (id, 1)).into(),
            blocks: BTreeSet::new(),
            governed: false,
            asked: BTreeMap::new(),
            led: BTreeMap::new(),
        }
    }

    /// The brokers that a controller serves if it starts now.
    pub(super) fn service(&self, log: ZkMigrationState) -> BrokerServiceKind {
        let copied = log == ZkMigrationState::Migration;
        if self.there && copied { BrokerServiceKind::Served } else { BrokerServiceKind::UnservedAccepted }
    }
}

/// The number of the process in a registration, if it is one of these brokers.
pub(super) fn process_of(registered: &RegisterBrokerRecord) -> Option<u64> {
    REGISTERING.contains(&registered.broker_id).then(|| registered.incarnation_id.0.as_u64_pair().1)
}

fn request(id: NodeId, process: u64) -> RegistrationRequest {
    let versions = FeatureRange { min: 1, max: MetadataVersion::LATEST_PRODUCTION.level() };
    let of_broker = u64::from(id.0.unsigned_abs()) << 32;
    RegistrationRequest {
        id,
        incarnation_id: IncarnationId(Uuid::from_u64_pair(of_broker, process)),
        is_migrating_zk_broker: false,
        cluster_id: content::quorum().cluster_id,
        listeners: BTreeMap::new(),
        features: [(MetadataVersion::FEATURE_NAME.to_owned(), versions)].into(),
        log_dirs: vec![DirectoryId(Uuid::from_u64_pair(of_broker, 1))],
        rack: None,
    }
}

impl SimWorld {
    /// Lets the brokers take a step.
    pub(super) async fn step_brokers(&mut self) -> Result<(), Failure> {
        if !self.brokers.there {
            return Ok(());
        }
        let in_step = self.decisive.marker().and_then(|marker| marker.chain.as_ref());
        self.brokers.governed |= in_step.is_some_and(|chain| chain.sync == SyncState::Done);
        if self.brokers.random.draw_chance(15) {
            // Only a mutant opens the gate too early.
            let copied = self.log.state() == ZkMigrationState::Migration;
            let early = self.net.is(SimMutant::IdsGivenBeforeTheSync) && copied && self.brokers.random.draw_chance(50);
            // Brokers with protocol 2.8 never stop taking ids from ZooKeeper.
            let is_old = self.writers.is_some()
                && self.log.state() == ZkMigrationState::Migration
                && self.brokers.blocks.len().is_multiple_of(2);
            if (self.brokers.governed && !is_old) || early {
                self.log_gives_ids(early)
            } else {
                self.take_ids_from_zookeeper().await?
            }
        }
        if self.log.state() == ZkMigrationState::Migration {
            self.register_processes();
        }
        self.observe_log().await
    }

    fn note_given(&mut self, first: i64, by: &str) {
        self.net.state().trace.count("blocks of producer ids", format_args!("from {first}, by {by}"));
        if !self.brokers.blocks.insert(first) {
            self.report_violation("MIG-14", &format!("the producer ids from {first} on were given out again, by {by}"));
        }
    }

    /// A ZooKeeper-mode broker takes the next block from the znode, without any controller.
    async fn take_ids_from_zookeeper(&mut self) -> Result<(), Failure> {
        let node = self.net.zookeeper.node(path::PRODUCER_IDS);
        let last = node.as_ref().and_then(|node| ProducerIdBlock::decode(Some(&node.data)).ok()?);
        let first = last.map_or(0, |block| block.next().0);
        let data = ProducerIdBlock { broker: Some(NodeId(1)), first, last: first + BLOCK - 1 }.encode();
        let op = match node {
            Some(_) => ZkOp::set_data(path::PRODUCER_IDS, data, None),
            None => ZkOp::create(path::PRODUCER_IDS, data, ZkAcl::world_all()),
        };
        self.apply_by_hand(vec![op]).await?;
        self.note_given(first, "a znode");
        Ok(())
    }

    /// The dual-writing controller gives out the next block.
    fn log_gives_ids(&mut self, early: bool) {
        let leader = self.quorum.leader();
        let leads = |id: &NodeId| self.is_awake(*id) && self.quorum.believes(*id);
        let Some(id) = leader.leader.filter(leads) else { return };
        if !self.chances.changes {
            return;
        }
        let writes =
            self.nodes.get(&id).is_some_and(|node| node.handle.watch().borrow().state == DriverState::DualWrite);
        if !writes && !early {
            return;
        }
        let log = self.quorum.log();
        let image = log.image();
        let first = image.producer_id().map_or(0, |next| next.0);
        let record = ProducerIdsRecord { next_producer_id: ProducerId(first + BLOCK), ..Default::default() };
        let records = vec![VersionedRecord::new(record, 0)];
        let expected = Some(image.position().end_offset);
        let done = log.append(AppendRequest { epoch: leader.epoch, expected, txn: TransactionPart::None, records });
        if matches!(done.now_or_never(), Some(Ok(_))) {
            self.quorum.apply(id, true);
            self.note_given(first, "the log");
        }
    }

    /// Each process requests its registration until the log has it, and then sends heartbeats.
    fn register_processes(&mut self) {
        let leaders: Vec<(NodeId, MigrationHandle)> = self
            .nodes
            .iter()
            .filter(|(id, node)| !node.process.is_paused() && self.quorum.believes(**id))
            .map(|(id, node)| (*id, node.handle.clone()))
            .collect();
        for (id, handle) in &leaders {
            self.replay_remembered(*id, handle);
        }
        for broker in REGISTERING {
            if self.brokers.random.draw_chance(2) {
                *self.brokers.processes.entry(broker).or_default() += 1;
                self.net.state().trace.count("brokers restarted", broker);
            }
            let process = self.brokers.processes.get(&broker).copied().unwrap_or_default();
            let at = self.brokers.random.draw_below(u32::try_from(leaders.len()).unwrap_or(u32::MAX));
            let Some((id, handle)) = leaders.get(usize::try_from(at).unwrap_or_default()) else { return };
            let asked = request(broker, process);
            match self.log.image.cluster().broker(broker) {
                Some(registered) if registered.incarnation_id == asked.incarnation_id => {
                    let metadata_offset = self.log_end();
                    let beat = BrokerHeartbeat {
                        epoch: registered.epoch,
                        metadata_offset,
                        want_fence: false,
                        want_shutdown: false,
                    };
                    // A controller that does not lead, or has not yet learned that it does, gets the request again.
                    _ = handle.handle_broker_heartbeat(broker, beat);
                }
                _ if handle.register_broker(asked.clone()).is_ok() => {
                    self.brokers.asked.insert((*id, broker), asked);
                    self.net.state().trace.tick("registrations asked for");
                }
                // The former process was silent for long enough, or this controller does not lead.
                _ => handle.note_session_ended(broker),
            }
        }
    }

    /// A controller leads again. Only a mutant still uses the requests from when it led before.
    fn replay_remembered(&mut self, id: NodeId, handle: &MigrationHandle) {
        let Some(leadership) = handle.watch().borrow().leadership else { return };
        let before = self.brokers.led.insert(id, leadership.epoch);
        if before == Some(leadership.epoch) || !self.net.is(SimMutant::SessionsOutliveTheirLeader) {
            return;
        }
        for asked in self.brokers.asked.iter().filter(|((asked, _), _)| *asked == id).map(|(_, request)| request) {
            _ = handle.register_broker(asked.clone());
        }
    }
}
