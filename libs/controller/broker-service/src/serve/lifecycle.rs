//! Registrations, heartbeats and shutdowns of brokers (KIP-631). The registrar writes them to the log
//! (`migration::registrar`); this module only has the responses, and the timeout of sessions.

mod heartbeats;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use broker_registry::{BrokerHeartbeat, RegistrationRequest, ShutdownProgress};
use decisions::shut_down::{led_by, shut_down};
use decisions::unregister::unregister;
use kafka_common::{ApiError, KafkaError};
use kafka_protocol::messages::controlled_shutdown_response::RemainingPartition;
use kafka_protocol::messages::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerRegistrationRequest, BrokerRegistrationResponse,
    ControlledShutdownRequest, ControlledShutdownResponse,
};
use kafka_wire::convert::{from_kafka, node, topic_name};
use kafka_wire::server::RequestCaller;
use metadata_core::id::{BrokerEpoch, DirectoryId, IncarnationId, KRaftLeaderEpoch, NodeId, Offset};
use metadata_core::image::{BrokerRegistration, FeatureRange, ListenerEndpoint, MetadataImage};
use metadata_core::log::{LeaderAndEpoch, MetadataLog};
use migration::MigrationHandle;
use migration::gate::WriteClass;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use self::heartbeats::HeartbeatTracker;
use super::admission::{AGENT_FEATURE, BrokerAdmission};
use crate::write::MetadataWriter;

/// How long a request waits for its registration to appear in the log. After that the broker retries.
const REGISTRATION_WAIT_MAX: Duration = Duration::from_secs(5);

/// A heartbeat that asks for a change is answered once that change is written, or after this time: then the broker
/// learns of it with its next heartbeat.
const HEARTBEAT_WAIT_MAX: Duration = Duration::from_secs(1);

/// A broker in ZooKeeper mode that shuts down is answered once it leads no partitions, or after this time, which is
/// less than its own timeout (`controller.socket.timeout.ms`). Then it asks again.
const CONTROLLED_SHUTDOWN_WAIT_MAX: Duration = Duration::from_secs(20);

/// How often sessions are checked.
const SESSION_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Answers registrations, heartbeats and shutdowns.
pub(super) struct LifecycleService {
    log: Arc<dyn MetadataLog>,
    migration: MigrationHandle,
    writer: MetadataWriter,
    admission: Arc<BrokerAdmission>,
    heartbeat_tracker: Mutex<HeartbeatTracker>,
}

impl LifecycleService {
    pub(super) fn new(
        log: Arc<dyn MetadataLog>,
        migration: MigrationHandle,
        writer: MetadataWriter,
        admission: Arc<BrokerAdmission>,
    ) -> Self {
        Self { log, migration, writer, admission, heartbeat_tracker: Mutex::default() }
    }

    pub(super) async fn register(&self, request: &BrokerRegistrationRequest) -> BrokerRegistrationResponse {
        let response = BrokerRegistrationResponse::default();
        match self.register_and_wait(request).await {
            Ok(epoch) => response.with_broker_epoch(epoch.0),
            Err(code) => response.with_error_code(code),
        }
    }

    async fn register_and_wait(&self, request: &BrokerRegistrationRequest) -> Result<BrokerEpoch, i16> {
        let leader = self.writer.check_leads().await.map_err(KafkaError::code)?;
        let mut request = convert_registration(request).map_err(KafkaError::code)?;
        let has_agent = request.features.remove(AGENT_FEATURE).is_some();
        let id = request.id;
        let incarnation_id = request.incarnation_id;

        // The rules depend on the log's first records, which say whether it is for a migration.
        self.wait_for_image(REGISTRATION_WAIT_MAX, |image| image.features().metadata_version())
            .await
            .map_err(KafkaError::code)?;

        let admitted = if request.is_migrating_zk_broker {
            Ok(())
        } else {
            let outcome = self.admission.check_kraft_mode(&self.log.image(), id).await;
            outcome.and_then(|()| self.admission.check_agent(id, has_agent))
        };
        if let Err(refusal) = admitted.and_then(|()| self.migration.register_broker(request)) {
            tracing::warn!(code = %refusal.code().about(id), broker = %id, %refusal, "a broker's registration was refused");
            return Err(refusal.error().code());
        }

        self.note_heartbeat(id, leader.epoch);
        let find_epoch = |image: &MetadataImage| {
            image
                .cluster()
                .broker(id)
                .filter(|broker| broker.incarnation_id == incarnation_id)
                .map(|broker| broker.epoch)
        };
        self.wait_for_image(REGISTRATION_WAIT_MAX, find_epoch).await.map_err(KafkaError::code)
    }

    /// Waits until `find` finds something in the image, while this controller leads.
    async fn wait_for_image<T>(
        &self,
        within: Duration,
        find: impl Fn(&MetadataImage) -> Option<T>,
    ) -> Result<T, KafkaError> {
        let waiting = async {
            loop {
                let image = self.log.image();
                if let Some(found) = find(&image) {
                    return Ok(found);
                }
                let leadership = self.writer.check_leads().await?;
                tokio::select! {
                    end = self.log.wait_for_commit(image.position().end_offset) => drop(end.map_err(|_| KafkaError::NotController)?),
                    other = self.log.wait_for_leadership(Some(leadership)) => drop(other.map_err(|_| KafkaError::NotController)?),
                }
            }
        };
        timeout(within, waiting).await.unwrap_or(Err(KafkaError::RequestTimedOut))
    }

    pub(super) async fn handle_heartbeat(&self, request: &BrokerHeartbeatRequest) -> BrokerHeartbeatResponse {
        // A broker that gets an error continues as before.
        let response = BrokerHeartbeatResponse::default();
        match self.apply_heartbeat(request).await {
            Ok(state) => response
                .with_is_caught_up(state.caught_up)
                .with_is_fenced(state.fenced)
                .with_should_shut_down(state.shuts_down),
            Err(code) => response.with_error_code(code),
        }
    }

    async fn apply_heartbeat(&self, request: &BrokerHeartbeatRequest) -> Result<BrokerState, i16> {
        let leader = self.writer.check_leads().await.map_err(KafkaError::code)?;
        let id = node(request.broker_id);
        let heartbeat = BrokerHeartbeat {
            epoch: BrokerEpoch(request.broker_epoch),
            metadata_offset: Offset(request.current_metadata_offset),
            want_fence: request.want_fence,
            want_shutdown: request.want_shut_down,
        };
        let shutdown = self.migration.handle_broker_heartbeat(id, heartbeat).map_err(|error| error.code())?;
        self.note_heartbeat(id, leader.epoch);

        let own_registration = |image: &MetadataImage| {
            image
                .cluster()
                .broker(id)
                .filter(|broker| broker.epoch == heartbeat.epoch)
                .map(|broker| broker.as_ref().clone())
        };
        let failed: Vec<_> = request.offline_log_dirs.iter().map(|id| DirectoryId(from_kafka(*id))).collect();
        if !failed.is_empty() {
            // The broker repeats this until the response confirms that it was written.
            self.migration.note_directories_failed(id, &failed);
            let without_failed_directories = |image: &MetadataImage| {
                own_registration(image)
                    .filter(|broker| !broker.directories.iter().any(|directory| failed.contains(directory)))
            };
            self.wait_for_image(REGISTRATION_WAIT_MAX, without_failed_directories).await.map_err(KafkaError::code)?;
        }

        let mut registered = own_registration(&self.log.image()).ok_or(KafkaError::StaleBrokerEpoch.code())?;
        let settled = |image: &MetadataImage| {
            own_registration(image).filter(|broker| is_heartbeat_settled(&heartbeat, shutdown, broker, image, id))
        };
        if let Ok(updated) = self.wait_for_image(HEARTBEAT_WAIT_MAX, settled).await {
            registered = updated;
        }
        Ok(BrokerState::of(&registered, &heartbeat))
    }

    /// Handles the controlled shutdown of a broker in ZooKeeper mode. The response lists the partitions that it still
    /// leads.
    pub(super) async fn shut_down(
        &self,
        request: &ControlledShutdownRequest,
    ) -> Result<ControlledShutdownResponse, KafkaError> {
        let id = node(request.broker_id);
        let epoch = BrokerEpoch(request.broker_epoch);
        self.writer.write(WriteClass::BrokerLifecycle, |image| shut_down(image, id, epoch)).await?;

        let leads_nothing = |image: &MetadataImage| if leads_any_partition(image, id) { None } else { Some(()) };
        match self.wait_for_image(CONTROLLED_SHUTDOWN_WAIT_MAX, leads_nothing).await {
            Err(KafkaError::RequestTimedOut) | Ok(()) => {}
            Err(error) => return Err(error),
        }

        let image = self.log.image();
        let remaining = led_by(&image, id).filter_map(|place| {
            let name = image.topics().name(place.topic_id)?;
            let partition = RemainingPartition::default().with_topic_name(topic_name(name));
            Some(partition.with_partition_index(place.partition.0))
        });
        Ok(ControlledShutdownResponse::default().with_remaining_partitions(remaining.collect()))
    }

    /// Removes a broker, unless a policy refuses that: the inner error.
    pub(super) async fn unregister(
        &self,
        caller: Option<&RequestCaller>,
        id: NodeId,
    ) -> Result<Result<(), ApiError>, KafkaError> {
        self.writer.check_leads().await?;
        // The session is forgotten before the write, so a veto has to come before both.
        let image = self.log.image();
        let removal = unregister(&image, id);
        if let Ok(removal) = &removal
            && let Err(refusal) = self.writer.ask_policies(caller, &image, &removal.records).await
        {
            return Ok(Err(refusal));
        }

        self.migration.note_broker_unregistered(id);
        let decide = |image: &MetadataImage| match &removal {
            Ok(_) => unregister(image, id),
            // No policy was asked, so a broker that has just registered stays.
            Err(error) => Err(*error),
        };
        self.writer.write(WriteClass::BrokerLifecycle, decide).await?;
        Ok(Ok(()))
    }

    fn note_heartbeat(&self, id: NodeId, epoch: KRaftLeaderEpoch) {
        self.heartbeat_tracker.lock().record(id, epoch, Instant::now());
    }

    /// Ends the sessions of brokers that sent no heartbeat for `session_timeout`. A broker that is unfenced in the log
    /// has a session from the moment when this controller becomes active. Runs until it is dropped, or the log has
    /// stopped.
    pub(super) async fn watch(&self, session_timeout: Duration) {
        while let Ok(LeaderAndEpoch { epoch, active, .. }) = self.log.wait_for_leadership(None).await {
            if active {
                self.end_sessions(epoch, session_timeout);
            } else {
                *self.heartbeat_tracker.lock() = HeartbeatTracker::default();
            }
            tokio::time::sleep(SESSION_CHECK_INTERVAL).await;
        }
    }

    fn end_sessions(&self, epoch: KRaftLeaderEpoch, session_timeout: Duration) {
        let image = self.log.image();
        // A fenced broker in KRaft mode may still be running. Its session is tracked too, because it can go back to
        // ZooKeeper mode only once that session has expired.
        let may_be_running = |broker: &BrokerRegistration| {
            let sends_heartbeats = broker_registry::watched_czxid(broker.incarnation_id).is_none();
            sends_heartbeats && !(broker.fenced && broker.is_migrating_zk_broker)
        };
        let expected = image.cluster().brokers().filter(|(_, broker)| may_be_running(broker)).map(|(id, _)| id);

        let ended = self.heartbeat_tracker.lock().take_expired(epoch, expected, session_timeout, Instant::now());
        for id in ended {
            // A fenced broker has shut down cleanly, or was never unfenced.
            if image.cluster().broker(id).is_some_and(|broker| !broker.fenced) {
                tracing::warn!(broker = %id, "no heartbeat for {} ms: the broker's session has expired", session_timeout.as_millis());
            }
            self.migration.note_session_ended(id);
        }
    }
}

/// The state of a broker, as the response reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct BrokerState {
    caught_up: bool,
    fenced: bool,
    shuts_down: bool,
}

impl BrokerState {
    fn of(registered: &BrokerRegistration, heartbeat: &BrokerHeartbeat) -> Self {
        Self {
            caught_up: heartbeat.has_caught_up(registered),
            fenced: registered.fenced,
            // A broker that shuts down is fenced, and a fenced broker leads no partitions.
            shuts_down: heartbeat.want_shutdown && registered.fenced,
        }
    }
}

/// Whether the change that a heartbeat asks for was made, or can't be made yet. `registered` is the registration of its
/// sender, `id`, in `image`.
fn is_heartbeat_settled(
    heartbeat: &BrokerHeartbeat,
    shutdown: Option<ShutdownProgress>,
    registered: &BrokerRegistration,
    image: &MetadataImage,
    id: NodeId,
) -> bool {
    match shutdown {
        Some(ShutdownProgress::MayStop) => registered.fenced,
        // The next heartbeat follows soon after the first response, and finds that the broker leads no partitions.
        Some(ShutdownProgress::MovingLeaders) => {
            registered.fenced || (registered.in_controlled_shutdown && !leads_any_partition(image, id))
        }
        Some(ShutdownProgress::LeadsNothing(_)) => true,
        None => {
            let awaits_unfencing = registered.fenced && !heartbeat.want_fence && heartbeat.has_caught_up(registered);
            !awaits_unfencing
        }
    }
}

fn leads_any_partition(image: &MetadataImage, id: NodeId) -> bool {
    image.topics().tally().leader_count(id) > 0
}

/// Converts the request into our own types.
fn convert_registration(request: &BrokerRegistrationRequest) -> Result<RegistrationRequest, KafkaError> {
    let mut listeners = BTreeMap::new();
    for listener in &request.listeners {
        let endpoint = ListenerEndpoint {
            host: listener.host.to_string(),
            port: listener.port,
            security_protocol: listener.security_protocol,
        };
        // Kafka's `SecurityProtocol` has the ids 0 to 3. Brokers exit if they have to write a snapshot with another
        // one.
        let is_known = (0..=3).contains(&listener.security_protocol);
        if !is_known || listeners.insert(listener.name.to_string(), endpoint).is_some() {
            return Err(KafkaError::InvalidRegistration);
        }
    }

    let mut features = BTreeMap::new();
    for feature in &request.features {
        let range = FeatureRange { min: feature.min_supported_version, max: feature.max_supported_version };
        if features.insert(feature.name.to_string(), range).is_some() {
            return Err(KafkaError::InvalidRegistration);
        }
    }

    Ok(RegistrationRequest {
        id: node(request.broker_id),
        incarnation_id: IncarnationId(from_kafka(request.incarnation_id)),
        is_migrating_zk_broker: request.is_migrating_zk_broker,
        cluster_id: request.cluster_id.to_string(),
        listeners,
        features,
        log_dirs: request.log_dirs.iter().map(|id| DirectoryId(from_kafka(*id))).collect(),
        rack: request.rack.as_ref().map(|rack| rack.to_string()),
    })
}

#[cfg(test)]
mod tests;
