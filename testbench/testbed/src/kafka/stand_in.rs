//! Registers with a KRaft controller in place of a broker that does not run.

use std::time::Duration;

use diagnostics::Failure;
use kafka_protocol::messages::broker_registration_request::{BrokerRegistrationRequest, Feature, Listener};
use kafka_protocol::messages::{BrokerId, BrokerRegistrationResponse};
use kafka_protocol::protocol::StrBytes;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::wire::KafkaConnection;

/// The version of our registration. Kafka 3.9 supports 0 to 4; `IsMigratingZkBroker` exists since 1, `LogDirs` since 2.
const VERSION: i16 = 4;

/// The error code of a controller that is not, or not yet, the active one.
const NOT_CONTROLLER: i16 = 41;

/// Pause before a controller that is not active yet is tried again.
const RETRY: Duration = Duration::from_millis(200);

/// For a controller, this looks like a ZooKeeper-mode broker that wants to migrate. It is registered, answers nothing,
/// and stays fenced because it sends no heartbeats. A fenced broker's session does not expire, and the controller's
/// migration only waits for registrations (`KRaftMigrationDriver`, state WAIT_FOR_BROKERS).
#[derive(Debug, Clone)]
pub struct StandIn {
    /// The broker's id.
    pub id: i32,
    /// The cluster's id, as in ZooKeeper.
    pub cluster_id: String,
    /// The name of the inter-broker listener. The controller must be configured with the same name.
    pub listener: String,
    /// The level of the cluster's metadata version. A ZooKeeper-mode broker supports exactly its
    /// `inter.broker.protocol.version`.
    pub metadata_version: i16,
}

impl StandIn {
    /// Registers with the controller at this address, and waits until the controller is active.
    ///
    /// # Errors
    /// The controller can't be reached, refuses, or is not active within the time limit.
    pub async fn register(&self, controller: &str, limit: Duration) -> Result<(), Failure> {
        let deadline = Instant::now() + limit;
        let failed = |reason: String| {
            Failure::failed(format!("broker {} can't be registered with {controller}: {reason}", self.id))
        };
        let mut connection = KafkaConnection::open(controller).await.map_err(|error| failed(error.to_string()))?;
        loop {
            let answer = connection.ask(&self.request(), VERSION).await.map_err(|error| failed(error.to_string()))?;
            match classify_answer(&answer) {
                RegistrationAnswer::Registered => return Ok(()),
                RegistrationAnswer::Later if Instant::now() < deadline => sleep(RETRY).await,
                RegistrationAnswer::Later => return Err(failed("it is not the active controller".to_owned())),
                RegistrationAnswer::Refused => return Err(failed(format!("error {}", answer.error_code))),
            }
        }
    }

    fn request(&self) -> BrokerRegistrationRequest {
        let text = |text: &str| StrBytes::from_string(text.to_owned());
        // No process listens there, which does not matter because controllers send nothing to a fenced broker.
        let listener = Listener::default().with_name(text(&self.listener)).with_host(text("localhost")).with_port(9);
        let version = Feature::default()
            .with_name(text("metadata.version"))
            .with_min_supported_version(self.metadata_version)
            .with_max_supported_version(self.metadata_version);
        BrokerRegistrationRequest::default()
            .with_broker_id(BrokerId(self.id))
            .with_cluster_id(text(&self.cluster_id))
            .with_incarnation_id(self.unique(1))
            .with_listeners(vec![listener])
            .with_features(vec![version])
            .with_is_migrating_zk_broker(true)
            .with_log_dirs(vec![self.unique(2)])
    }

    /// A unique id. Kafka reserves the first hundred ids, and no two brokers may have the same directory.
    fn unique(&self, kind: u64) -> Uuid {
        Uuid::from_u64_pair(0x7374_616e_6469_6e00 | kind, u64::from(self.id.unsigned_abs()))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RegistrationAnswer {
    Registered,
    Later,
    Refused,
}

fn classify_answer(answer: &BrokerRegistrationResponse) -> RegistrationAnswer {
    match answer.error_code {
        0 => RegistrationAnswer::Registered,
        NOT_CONTROLLER => RegistrationAnswer::Later,
        _ => RegistrationAnswer::Refused,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stand_in(id: i32) -> StandIn {
        StandIn { id, cluster_id: "c".to_owned(), listener: "PLAINTEXT".to_owned(), metadata_version: 21 }
    }

    #[test]
    fn a_stand_in_is_a_migrating_broker_of_exactly_one_metadata_version() {
        let request = stand_in(3).request();
        assert!(request.is_migrating_zk_broker);
        assert_eq!(request.broker_id, BrokerId(3));
        assert_eq!(request.listeners[0].name.as_str(), "PLAINTEXT");
        let feature = &request.features[0];
        assert_eq!((feature.min_supported_version, feature.max_supported_version), (21, 21));
        assert_eq!(request.previous_broker_epoch, -1);
    }

    #[test]
    fn no_two_ids_are_the_same() {
        let ids: std::collections::BTreeSet<_> =
            (0..3).flat_map(|id| [stand_in(id).unique(1), stand_in(id).unique(2)]).collect();
        assert_eq!(ids.len(), 6);
    }

    #[test]
    fn only_a_controller_that_is_not_active_yet_is_asked_again() {
        let judged = |code| classify_answer(&BrokerRegistrationResponse::default().with_error_code(code));
        assert_eq!(judged(0), RegistrationAnswer::Registered);
        assert_eq!(judged(NOT_CONTROLLER), RegistrationAnswer::Later);
        for refusal in [35, 101, 102, 104, 119] {
            assert_eq!(judged(refusal), RegistrationAnswer::Refused);
        }
    }
}
