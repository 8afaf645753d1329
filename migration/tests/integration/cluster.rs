//! A migration over the in-memory log and store, as tests start it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use broker_registry::BrokerServiceKind;
use broker_registry::ProbeResult;
use metadata_core::brokers::{AssignedReplicas, BrokerIds, BrokerPresence};
use metadata_core::contract::{ChangeWorkload, MemLog, MemStore};
use metadata_core::controllers::{ControllerAnnouncement, ControllerWatch};
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{BrokerEpoch, NodeId, Offset, Position, TimestampMs};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::log::{AppendRequest, MetadataLog};
use metadata_core::metadata_version::MetadataVersionRange;
use metadata_core::record::{RegisterBrokerRecord, VersionedRecord};
use metadata_core::store::TransactionPart;
use migration::finalization::FinalizationCheck;
use migration::propagate::{BrokerChannel, BrokerRequest, EnqueueOutcome, RequestReceiver};
use migration::{DriverState, MigrationBuilder, MigrationHandle, MigrationOptions};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::ports::{self, Calls};

pub(crate) const CONTROLLER: NodeId = NodeId(3000);

/// The brokers in `/brokers/ids`, or the error of the watch on it.
pub(crate) type Watched = std::result::Result<BTreeMap<NodeId, BrokerPresence>, ErrorKind>;

pub(crate) struct Brokers(watch::Receiver<Watched>);

pub(crate) fn broker(id: i32) -> Watched {
    Ok([(NodeId(id), BrokerPresence::in_zookeeper(1))].into())
}

#[async_trait]
impl BrokerIds for Brokers {
    async fn next_brokers(&mut self) -> Result<BTreeMap<NodeId, BrokerPresence>> {
        if self.0.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
        self.0.borrow().clone().map_err(|kind| Error::not_applied(kind, "the watch failed"))
    }
}

pub(crate) struct NoReplicas;

#[async_trait]
impl AssignedReplicas for NoReplicas {
    async fn count_assigned_replicas(&self) -> Result<BTreeMap<NodeId, u64>> {
        Ok(BTreeMap::new())
    }
}

/// What the voters announce.
pub(crate) struct FakeVoters(watch::Receiver<BTreeMap<NodeId, Option<ControllerAnnouncement>>>, Arc<Calls>);

#[async_trait]
impl ControllerWatch for FakeVoters {
    async fn next_announcements(&mut self) -> Result<BTreeMap<NodeId, Option<ControllerAnnouncement>>> {
        if self.0.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
        if ports::take(&self.1.voters_failing) {
            return Err(Error::not_applied(ErrorKind::Invalid, "the voters can't be determined"));
        }
        Ok(self.0.borrow().clone())
    }
}

pub(crate) fn voter(id: i32, flag: Option<bool>) -> (NodeId, Option<ControllerAnnouncement>) {
    let told = flag.map(|migration_enabled| ControllerAnnouncement {
        migration_enabled,
        metadata_versions: MetadataVersionRange::production(),
        zookeeper_fingerprint: None,
        zookeeper_reachable: None,
        settings: Default::default(),
    });
    (NodeId(id), told)
}

#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) voters: watch::Sender<BTreeMap<NodeId, Option<ControllerAnnouncement>>>,
    pub(crate) options: MigrationOptions,
    pub(crate) log: MemLog,
    pub(crate) store: MemStore,
    pub(crate) brokers: watch::Sender<Watched>,
    pub(crate) assigned_replicas: Arc<dyn AssignedReplicas>,
    pub(crate) calls: Arc<Calls>,
    /// The channel to brokers in ZooKeeper mode, if there is one.
    pub(crate) channel: Option<Arc<Channel>>,
    pub(crate) finalization_check: Option<Arc<dyn FinalizationCheck>>,
}

/// A channel to brokers that take what they are sent, except for those with a problem.
#[derive(Default)]
pub(crate) struct Channel {
    /// Problems that a probe reveals, by broker.
    pub(crate) deaf: Mutex<BTreeMap<NodeId, String>>,
    troubles: watch::Sender<BTreeMap<NodeId, String>>,
    /// Requests that were sent.
    pub(crate) sent: watch::Sender<usize>,
}

#[async_trait]
impl BrokerChannel for Channel {
    async fn probe(&self, receivers: &[RequestReceiver], own: NodeId) -> BTreeMap<NodeId, ProbeResult> {
        assert_eq!(own, CONTROLLER);
        let deaf = self.deaf.lock();
        let result = |id| deaf.get(&id).cloned().map_or(ProbeResult::Passed, ProbeResult::Unreachable);
        receivers.iter().map(|receiver| (receiver.id, result(receiver.id))).collect()
    }

    fn watch_broker_errors(&self) -> watch::Receiver<BTreeMap<NodeId, String>> {
        self.troubles.subscribe()
    }

    async fn open(&self, _: &RequestReceiver, _: Option<Offset>) -> Result<()> {
        Ok(())
    }

    async fn send(&self, _: NodeId, requests: Vec<BrokerRequest>, _: Offset) -> Result<EnqueueOutcome> {
        self.sent.send_modify(|sent| *sent += requests.len());
        Ok(EnqueueOutcome::Queued)
    }

    async fn close(&self, _: NodeId) -> Result<()> {
        Ok(())
    }
}

pub(crate) fn zookeeper_content() -> MetadataImage {
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    for change in ChangeWorkload::new(7).draw_changes(delta.image(), 300) {
        delta.replay_all(&change).expect("the workload fits its image");
    }
    delta.apply(Position::START, TimestampMs(0))
}

impl Cluster {
    pub(crate) fn new() -> Self {
        Self::holding(&zookeeper_content())
    }

    pub(crate) fn holding(content: &MetadataImage) -> Self {
        Self {
            voters: watch::Sender::new([voter(3000, Some(true))].into()),
            options: MigrationOptions::new("cluster"),
            log: MemLog::new(),
            store: MemStore::holding(content),
            brokers: watch::Sender::new(Ok(BTreeMap::new())),
            assigned_replicas: Arc::new(NoReplicas),
            calls: Calls::new(),
            channel: None,
            finalization_check: None,
        }
    }

    /// From now on the watch on `/brokers/ids` reports this.
    pub(crate) fn watch_reports(&self, watched: Watched) {
        drop(self.brokers.send_replace(watched));
    }

    pub(crate) fn start(&self, service: BrokerServiceKind) -> (MigrationHandle, JoinHandle<Result<()>>) {
        let mut broker_ids = self.brokers.subscribe();
        broker_ids.mark_changed();
        let mut voters = self.voters.subscribe();
        voters.mark_changed();
        let mut options = self.options.clone();
        options.service = service;
        let log = Arc::new(ports::Log(self.log.clone(), Arc::clone(&self.calls)));
        let store = Arc::new(ports::Store(self.store.clone(), Arc::clone(&self.calls)));
        let projection = Arc::new(ports::FakeProjection(self.store.clone(), Arc::clone(&self.calls)));
        let (migration, handle) = MigrationBuilder::new(options, log, store, projection)
            .voters(Box::new(FakeVoters(voters, Arc::clone(&self.calls))))
            .brokers(Box::new(Brokers(broker_ids)), Arc::clone(&self.assigned_replicas))
            .channel(self.channel.clone().map(|channel| channel as Arc<dyn BrokerChannel>))
            .finalization_check(self.finalization_check.clone())
            .build()
            .expect("it has every part");
        (handle, tokio::spawn(migration.run()))
    }

    /// Registers every broker that has replicas in KRaft mode.
    pub(crate) async fn brokers_register(&self) {
        let image = self.log.image();
        let ids: BTreeSet<NodeId> =
            image.topics().all_partitions().flat_map(|(_, partition)| partition.replicas.clone()).collect();
        let epoch = self.log.wait_for_leadership(None).await.expect("the log runs").epoch;
        for broker_id in ids {
            let end = self.log.image().position().end_offset;
            let broker = RegisterBrokerRecord {
                broker_id,
                broker_epoch: BrokerEpoch(end.0),
                fenced: false,
                ..Default::default()
            };
            let records = vec![VersionedRecord::new(broker, 1)];
            let append = AppendRequest { epoch, expected: Some(end), txn: TransactionPart::None, records };
            self.log.append(append).await.expect("the broker is registered");
        }
    }

    /// Migrates up to dual-write, and stops.
    pub(crate) async fn migrated(&self) {
        let (handle, task) = self.start(BrokerServiceKind::None);
        self.log.elect(CONTROLLER);
        self.in_step(&handle).await;
        end(handle, task).await;
        self.log.resign();
    }

    pub(crate) async fn change(&self, seed: u64, count: usize) {
        let epoch = self.log.wait_for_leadership(None).await.expect("the log runs").epoch;
        let mut workload = ChangeWorkload::new(seed);
        for _ in 0..count {
            let image = self.log.image();
            let records = workload.draw_change(&image);
            let expected = Some(image.position().end_offset);
            self.log
                .append(AppendRequest { epoch, expected, txn: TransactionPart::None, records })
                .await
                .expect("the change is appended");
        }
    }

    /// Checks that the store equals the log once dual-write has caught up.
    pub(crate) async fn in_step(&self, handle: &MigrationHandle) {
        let log = self.log.clone();
        let caught_up = move |status: &migration::MigrationStatus| {
            status.state == DriverState::DualWrite && status.store_position == Some(log.image().position())
        };
        reach(handle, caught_up).await;
        let held = handle.hold().await.expect("dual writing stands still");
        assert_eq!(held.image.position(), self.log.image().position());
        assert!(held.image.same_metadata(&self.log.image()));
        assert!(self.store.image().same_metadata(&held.image), "the store differs from the log");
    }
}

pub(crate) async fn reach(
    handle: &MigrationHandle,
    condition: impl FnMut(&migration::MigrationStatus) -> bool,
) -> migration::MigrationStatus {
    let mut watch = handle.watch();
    let reached = tokio::time::timeout(std::time::Duration::from_secs(120), watch.wait_for(condition)).await;
    match reached {
        Ok(status) => status.expect("the migration runs").clone(),
        Err(_) => panic!("stuck: {:?}", handle.watch().borrow().clone()),
    }
}

pub(crate) async fn end(handle: MigrationHandle, task: JoinHandle<Result<()>>) {
    handle.stop();
    task.await.expect("no panic").expect("a clean end");
}
