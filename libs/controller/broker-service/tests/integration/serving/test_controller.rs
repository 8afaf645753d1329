//! A controller of a cluster that was created in KRaft mode, or whose metadata is still to be copied, with a ZooKeeper
//! that is not used.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use broker_registry::BrokerServiceKind;
use broker_service::channel::DeliveryMonitor;
use broker_service::hooks::WriteHooks;
use broker_service::serve::{AdminOptions, AdvertisedListener, BrokerServer, ServeOptions};
use broker_service::write::{MetadataWriter, WriteLocks};
use decisions::authorize::AclAuthorizer;
use decisions::named_users::NamedUsers;
use kafka_wire::server::{ListenerLimits, ListenerSecurity, PlainUsers};
use metadata_core::brokers::{AssignedReplicas, BrokerIds, BrokerPresence};
use metadata_core::contract::MemStore;
use metadata_core::error::Result;
use metadata_core::id::{NodeId, Offset};
use metadata_core::image::MetadataImage;
use metadata_core::log::{AppendRequest, MetadataLog};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{VersionedRecord, ZkMigrationState};
use metadata_core::store::TransactionPart;
use migration::feed::ChangeFeed;
use migration::gate::{DivergenceBudget, Gate, LogPhase};
use migration::{Migration, MigrationOptions};
use store_kraft::{KraftLog, KraftLogOptions};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::client::{Client, PATIENCE};
use super::observed::RecordingObserver;

pub(crate) const CLUSTER: &str = "ZcQrXrnVQj-xXqg6iQ0pGg";
pub(crate) const OWN: NodeId = NodeId(3000);

/// A broker is fenced after this time. Most tests send a single heartbeat, which must last until they end.
const SESSION: Duration = Duration::from_secs(600);

struct NoBrokers;

#[async_trait]
impl BrokerIds for NoBrokers {
    async fn next_brokers(&mut self) -> Result<BTreeMap<NodeId, BrokerPresence>> {
        std::future::pending().await
    }
}

#[async_trait]
impl AssignedReplicas for NoBrokers {
    async fn count_assigned_replicas(&self) -> Result<BTreeMap<NodeId, u64>> {
        Ok(BTreeMap::new())
    }
}

/// A running controller, see the module.
pub(crate) struct TestController {
    pub(crate) log: Arc<KraftLog>,
    pub(crate) address: SocketAddr,
    pub(crate) observer: Arc<RecordingObserver>,
    gate: Gate,
    pub(crate) serving: BrokerServer,
    _running: JoinSet<()>,
    _dir: tempfile::TempDir,
}

impl TestController {
    pub(crate) async fn start() -> Self {
        Self::start_with(AdminOptions::default()).await
    }

    pub(crate) async fn start_with(admin: AdminOptions) -> Self {
        Self::start_with_hooks(admin, WriteHooks::default()).await
    }

    pub(crate) async fn start_with_hooks(admin: AdminOptions, hooks: WriteHooks) -> Self {
        Self::start_in(false, admin, ListenerSecurity::default(), SESSION, hooks).await
    }

    /// A broker that is silent for this long is fenced.
    pub(crate) async fn start_with_session(broker_session: Duration) -> Self {
        Self::start_in(
            false,
            AdminOptions::default(),
            ListenerSecurity::default(),
            broker_session,
            WriteHooks::default(),
        )
        .await
    }

    /// Every client has to authenticate, and the authorizer decides what it may do.
    pub(crate) async fn start_guarded(users: PlainUsers, authorizer: AclAuthorizer, named_users: NamedUsers) -> Self {
        let admin = AdminOptions { authorizer: Some(authorizer), named_users, ..AdminOptions::default() };
        Self::start_in(false, admin, ListenerSecurity::default().with_users(users), SESSION, WriteHooks::default())
            .await
    }

    /// A controller that should migrate a cluster, and waits for its brokers: nothing has been copied yet.
    pub(crate) async fn start_before_the_copy() -> Self {
        let served =
            Self::start_in(true, AdminOptions::default(), ListenerSecurity::default(), SESSION, WriteHooks::default())
                .await;
        served.until("the log waits", |image| image.zk_migration_state() == ZkMigrationState::PreMigration).await;
        served
    }

    async fn start_in(
        migration_enable: bool,
        admin: AdminOptions,
        security: ListenerSecurity,
        broker_session: Duration,
        hooks: WriteHooks,
    ) -> Self {
        let dir = tempfile::tempdir().unwrap();
        KraftLog::format(dir.path(), OWN, CLUSTER, MetadataVersion::V3_9_IV0).unwrap();
        let log = KraftLog::open(KraftLogOptions::new(dir.path(), OWN, CLUSTER)).await.unwrap();
        let log = Arc::new(log);
        let mut options = MigrationOptions::new(CLUSTER);
        options.migration_enable = migration_enable;
        options.service = BrokerServiceKind::Served;
        let builder = Migration::builder(options, Arc::<KraftLog>::clone(&log), Arc::new(MemStore::new()));
        let (migration, handle) =
            builder.sole_voter(OWN).brokers(Box::new(NoBrokers), Arc::new(NoBrokers)).build().unwrap();
        let gate = Gate::over(&log.image(), DivergenceBudget::default());
        let mut running = JoinSet::new();
        running.spawn(async move { drop(migration.run().await) });
        let fed = gate.clone();
        let status = handle.watch();
        let followed = Arc::<KraftLog>::clone(&log);
        running.spawn(async move { drop(fed.follow(status, followed).await) });
        let listener = AdvertisedListener { listener: "CONTROLLER".into(), host: "localhost".into(), port: 9093 };
        let observer = Arc::<RecordingObserver>::default();
        let options = ServeOptions {
            node_id: OWN,
            cluster_id: CLUSTER.into(),
            advertised: [(OWN, listener)].into(),
            migration_enable,
            broker_session,
            admin,
            network: Arc::new(kafka_wire::network::TcpTransport),
            security,
            limits: ListenerLimits::default(),
            relay_endpoints: None,
            deliveries: DeliveryMonitor::default(),
            left_out: Arc::new(Default::default),
            uncompared: Arc::new(Default::default),
            unreachable: Arc::new(Default::default),
            oldest_release: Default::default(),
            answer_observer: Arc::<RecordingObserver>::clone(&observer),
        };
        let writer =
            MetadataWriter::new(Arc::<KraftLog>::clone(&log), gate.clone(), WriteLocks::default()).with_hooks(hooks);
        let observed = Arc::<KraftLog>::clone(&log);
        let (serving, following) = BrokerServer::start(observed, handle, writer, "127.0.0.1:0", options).await.unwrap();
        running.spawn(following);
        let served = Self { log, address: serving.address, observer, gate, serving, _running: running, _dir: dir };
        served.until("the log has its first records", |image| image.features().metadata_version().is_some()).await;
        served
    }

    pub(crate) fn feed_from_now(&self) -> ChangeFeed {
        ChangeFeed::new(Arc::<KraftLog>::downgrade(&self.log), self.log.extent().end_offset.0)
    }

    pub(crate) async fn client(&self) -> Client {
        Client::connect(self.address).await
    }

    /// Waits until the image satisfies the condition, and the gate has learned of it, which happens a moment later.
    pub(crate) async fn until(&self, what: &str, is_so: impl Fn(&MetadataImage) -> bool) -> MetadataImage {
        let looking = async {
            let mut image = self.log.image();
            while !is_so(&image) {
                self.log.wait_for_commit(image.position().end_offset).await.unwrap();
                image = self.log.image();
            }
            while self.gate.status().phase != LogPhase::of(&self.log.image()) {
                sleep(Duration::from_millis(1)).await;
            }
            image
        };
        timeout(PATIENCE, looking).await.unwrap_or_else(|_| panic!("never: {what}"))
    }

    /// Appends records as another writer would, wherever the log ends.
    pub(crate) async fn append(&self, records: Vec<VersionedRecord>) -> Offset {
        loop {
            let epoch = self.log.wait_for_leadership(None).await.unwrap().epoch;
            let expected = Some(self.log.end().await.unwrap().end_offset);
            let append = AppendRequest { epoch, expected, txn: TransactionPart::None, records: records.clone() };
            if let Ok(position) = self.log.append(append).await {
                return position.end_offset;
            }
        }
    }
}
