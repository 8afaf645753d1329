//! A broker that knows the controllers of the metadata quorum: a KRaft-mode broker (`BrokerServer`), or a
//! ZooKeeper-mode broker with migration settings. It registers, reads the log, and sends heartbeats. In KRaft mode it
//! is also unfenced, reports the directory of its replicas, and requests missing ISR changes.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use diagnostics::Failure;
use kafka_protocol::messages::alter_partition_request::{self, BrokerState};
use kafka_protocol::messages::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::{
    AlterPartitionRequest, AssignReplicasToDirsRequest, BrokerHeartbeatRequest, BrokerId, BrokerRegistrationRequest,
};
use kafka_protocol::protocol::StrBytes;
use metadata_core::id::{DirectoryId, NodeId};
use metadata_core::image::TopicPartition;
use metadata_core::metadata_version::MetadataVersion;
use tokio::task::JoinSet;
use tokio::time::sleep;
use uuid::Uuid;

use super::controllers::ControllerAddresses;
use super::log_view::{IndexedImage, LogView};
use super::observer::LogObserver;
use super::replicas::push_to_topic;
use super::{LISTENER, StandInBroker};

/// `broker.heartbeat.interval.ms`. While a broker is fenced, it does not wait that long.
const HEARTBEAT_EVERY: Duration = Duration::from_secs(2);
const HEARTBEAT_AT_FIRST: Duration = Duration::from_millis(10);

/// `AssignReplicasToDirsRequest.MAX_ASSIGNMENTS_PER_REQUEST`.
const ASSIGNED_AT_ONCE: usize = 2_250;

/// How often followers fetch, which shows that they keep up.
const FOLLOWERS_ASK_EVERY: Duration = Duration::from_millis(500);

/// A broker shuts down without permission after this time (`BrokerServer.shutdown`).
const SHUT_DOWN_WITHIN: Duration = Duration::from_secs(300);

/// Pause after a request that failed.
const AGAIN: Duration = Duration::from_millis(100);

/// A broker, and what it needs to be a member of the cluster.
#[derive(Clone)]
pub(super) struct QuorumClient {
    pub(super) broker: Arc<StandInBroker>,
    pub(super) controllers: Arc<ControllerAddresses>,
    pub(super) log: Arc<LogView>,
    /// The number of this run of a broker; each run has its own id.
    pub(super) run: u64,
    /// Whether it runs in ZooKeeper mode.
    pub(super) migrates: bool,
}

/// What a broker reports as its offset before it has reached the end of the log for the first time.
pub(super) const NOTHING: i64 = -1;

fn heartbeat(broker: &StandInBroker, epoch: i64, migrates: bool) -> BrokerHeartbeatRequest {
    let read = broker.read.load(Ordering::Relaxed);
    BrokerHeartbeatRequest::default()
        .with_broker_id(broker.id)
        .with_broker_epoch(epoch)
        .with_current_metadata_offset(read)
        .with_want_fence(read == NOTHING && !migrates)
}

/// Asks for permission to shut down until it is granted.
///
/// # Errors
/// It is not granted within five minutes, with the reason.
pub(super) async fn shut_down(broker: &StandInBroker, controllers: &ControllerAddresses) -> Result<(), Failure> {
    let epoch = broker.memory().epoch;
    let mut last = None;
    let mut why = Failure::failed("it still leads partitions");
    for _ in 0..SHUT_DOWN_WITHIN.as_millis() / AGAIN.as_millis() {
        let request = heartbeat(broker, epoch, false).with_want_shut_down(true);
        match controllers.ask(&mut last, &request, 1, |answer| answer.error_code).await {
            Ok(answer) if answer.should_shut_down => return Ok(()),
            Ok(_) => {}
            Err(reason) => why = reason,
        }
        sleep(AGAIN).await;
    }
    Err(why)
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn uuid(id: metadata_core::uuid::Uuid) -> Uuid {
    Uuid::from_bytes(*id.as_bytes())
}

/// The registration of a Kafka 3.9 broker, without the ids of its process and its directories. If it `migrates`, it runs
/// in ZooKeeper mode.
pub fn registration(
    id: BrokerId,
    cluster_id: &str,
    (host, port): (&str, u16),
    migrates: bool,
) -> BrokerRegistrationRequest {
    let listener = Listener::default().with_name(text(LISTENER)).with_host(text(host)).with_port(port);
    let feature = |name, min, max| {
        Feature::default().with_name(text(name)).with_min_supported_version(min).with_max_supported_version(max)
    };
    let newest = MetadataVersion::V3_9_IV0.level();
    // A ZooKeeper-mode broker only supports its `inter.broker.protocol.version`.
    let features = if migrates {
        vec![feature("metadata.version", newest, newest)]
    } else {
        vec![feature("metadata.version", 1, newest), feature("kraft.version", 0, 1)]
    };
    BrokerRegistrationRequest::default()
        .with_broker_id(id)
        .with_cluster_id(text(cluster_id))
        .with_listeners(vec![listener])
        .with_features(features)
        .with_is_migrating_zk_broker(migrates)
}

impl QuorumClient {
    /// Registers, and in KRaft mode returns once the broker is unfenced. Its continuous work runs in `tasks`.
    pub(super) async fn start(self, tasks: &mut JoinSet<()>) {
        self.broker.read.store(NOTHING, Ordering::Relaxed);
        tasks.spawn(self.clone().read_log());
        let epoch = self.register().await;
        self.broker.memory().epoch = epoch;
        if self.migrates {
            // Before the copy it stays fenced, and serves clients anyway.
            tasks.spawn(self.keep_beating(epoch));
            return;
        }
        while !self.send_heartbeat(epoch).await {
            sleep(HEARTBEAT_AT_FIRST).await;
        }
        self.broker.world.note_following(self.broker.id, epoch);
        tasks.spawn(self.clone().keep_beating(epoch));
        tasks.spawn(self.clone().assign_directories(epoch));
        tasks.spawn(self.ask_for_isrs(epoch));
    }

    /// A unique id for this broker. Kafka reserves the first hundred.
    fn id_for(&self, what: u64) -> Uuid {
        Uuid::from_u64_pair(0x7374_616e_6400_0000 | what, u64::from(self.broker.id.0.unsigned_abs()))
    }

    fn directory(&self) -> Uuid {
        self.id_for(0)
    }

    async fn register(&self) -> i64 {
        let at = &self.broker.address;
        let port = u16::try_from(at.port).unwrap_or_default();
        let request = registration(self.broker.id, &self.controllers.cluster_id, (&at.host, port), self.migrates)
            .with_incarnation_id(self.id_for(self.run))
            .with_log_dirs(vec![self.directory()]);
        let mut last = None;
        loop {
            match self.controllers.ask(&mut last, &request, 4, |answer| answer.error_code).await {
                Ok(answer) => return answer.broker_epoch,
                Err(reason) => self.note_failure("was not registered", &reason).await,
            }
        }
    }

    async fn note_failure(&self, what: &str, reason: &Failure) {
        tracing::debug!(broker = self.broker.id.0, %reason, "a stand-in {what}");
        sleep(AGAIN).await;
    }

    async fn read_log(self) {
        let mut observer = LogObserver::new(self.broker.id, Arc::clone(&self.controllers));
        loop {
            if let Err(reason) = observer.fetch().await {
                self.note_failure("does not get the log", &reason).await;
                continue;
            }
            if observer.is_caught_up() || self.broker.read.load(Ordering::Relaxed) != NOTHING {
                let before = self.broker.read.swap(observer.offset - 1, Ordering::Relaxed);
                if before != observer.offset - 1 {
                    self.broker.world.note_update();
                }
            }
        }
    }

    /// Sends a heartbeat. Returns whether the broker is unfenced.
    async fn send_heartbeat(&self, epoch: i64) -> bool {
        let request = heartbeat(&self.broker, epoch, self.migrates);
        let mut last = None;
        for _ in 0..3 {
            match self.controllers.ask(&mut last, &request, 1, |answer| answer.error_code).await {
                Ok(answer) => return !answer.is_fenced,
                Err(reason) => self.note_failure("got no answer to a heartbeat", &reason).await,
            }
        }
        false
    }

    async fn keep_beating(self, epoch: i64) {
        loop {
            sleep(HEARTBEAT_EVERY).await;
            let is_following = self.send_heartbeat(epoch).await;
            if self.migrates {
                continue;
            }
            if is_following {
                self.broker.world.note_following(self.broker.id, epoch);
            } else {
                self.broker.world.note_leaving(self.broker.id);
            }
        }
    }

    /// Reports for each replica that it is in the broker's only directory, unless the log already has this.
    async fn assign_directories(self, epoch: i64) {
        let own = DirectoryId(metadata_core::uuid::Uuid::from_bytes(*self.directory().as_bytes()));
        let id = NodeId(self.broker.id.0);
        let places = {
            let image = self.log.now().image.clone();
            let elsewhere = image.topics().all_partitions().filter(|(_, now)| {
                let place = now.replicas.iter().position(|replica| *replica == id);
                place.is_some_and(|place| now.directories_per_replica().get(place) != Some(&own))
            });
            elsewhere.map(|(place, _)| place).collect::<Vec<TopicPartition>>()
        };
        let mut last = None;
        for some in places.chunks(ASSIGNED_AT_ONCE) {
            let topics = some.chunk_by(|one, other| one.topic_id == other.topic_id).filter_map(|of_topic| {
                let partition =
                    |place: &TopicPartition| PartitionData::default().with_partition_index(place.partition.0);
                let partitions = of_topic.iter().map(partition).collect();
                Some(TopicData::default().with_topic_id(uuid(of_topic.first()?.topic_id.0)).with_partitions(partitions))
            });
            let directory = DirectoryData::default().with_id(self.directory()).with_topics(topics.collect());
            let request = AssignReplicasToDirsRequest::default()
                .with_broker_id(self.broker.id)
                .with_broker_epoch(epoch)
                .with_directories(vec![directory]);
            while let Err(reason) = self.controllers.ask(&mut last, &request, 0, |answer| answer.error_code).await {
                self.note_failure("did not report where its replicas are", &reason).await;
            }
        }
    }

    async fn ask_for_isrs(self, epoch: i64) {
        let mut last = None;
        loop {
            sleep(FOLLOWERS_ASK_EVERY).await;
            let wanted = self.wanted(&self.log.now());
            if wanted.is_empty() {
                continue;
            }
            let request = AlterPartitionRequest::default()
                .with_broker_id(self.broker.id)
                .with_broker_epoch(epoch)
                .with_topics(wanted);
            // A refused request is sent again, with the state of the log at that time.
            if let Err(reason) = self.controllers.ask(&mut last, &request, 3, |answer| answer.error_code).await {
                self.note_failure("got no ISR", &reason).await;
            }
        }
    }

    /// The ISRs that lack a replica which keeps up.
    fn wanted(&self, log: &IndexedImage) -> Vec<alter_partition_request::TopicData> {
        let following = self.broker.world.following();
        let mut topics = Vec::new();
        for (place, now) in log.short_of(NodeId(self.broker.id.0)) {
            let state = |id: &NodeId| {
                let epoch = following.get(&BrokerId(id.0)).copied();
                let epoch = epoch.or_else(|| now.isr.contains(id).then_some(-1))?;
                Some(BrokerState::default().with_broker_id(BrokerId(id.0)).with_broker_epoch(epoch))
            };
            let isr: Vec<_> = now.replicas.iter().filter_map(state).collect();
            if isr.len() > now.isr.len() {
                let partition = alter_partition_request::PartitionData::default()
                    .with_partition_index(place.partition.0)
                    .with_leader_epoch(now.leader_epoch.0)
                    .with_partition_epoch(now.partition_epoch.0)
                    .with_new_isr_with_epochs(isr);
                push_to_topic(&mut topics, uuid(place.topic_id.0), partition);
            }
        }
        topics
    }
}
