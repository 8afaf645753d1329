//! A cluster whose brokers have no migration settings, and a controller that waits for the command to take them over.

use std::fs;
use std::io::Write as _;
use std::time::Duration;

use control_protocol::ControlRequest;
use control_protocol::roll::{RollQuestion, RollReport};
use kafka_protocol::messages::ApiKey;
use local_process::free_port;
use serde_json::Value;
use stand_ins::seed::SeedOptions;
use stand_ins::stand_in::StandIns;
use tokio::time::{sleep, timeout};

use crate::harness::{Cluster, RunningController, place};

/// The number of brokers; their ids are 1 to 3.
pub(crate) const BROKERS: i32 = 3;

/// The controller's id.
pub(crate) const CONTROLLER: i32 = 3000;

/// How long a test waits for a condition.
const PATIENCE: Duration = Duration::from_secs(60);

/// The brokers, and their ZooKeeper.
pub(crate) struct OldCluster {
    pub(crate) cluster: Cluster,
    pub(crate) brokers: StandIns,
    /// The address where the controller listens for brokers.
    pub(crate) controller_at: String,
}

impl OldCluster {
    /// Starts the cluster. The brokers also have this many partitions that ZooKeeper does not.
    pub(crate) async fn start(number: u64, forgotten: u32) -> Self {
        let options = SeedOptions {
            topics: 5,
            partitions_per_topic: 3,
            brokers: BROKERS.unsigned_abs(),
            seed: number,
            awkward: false,
            ..SeedOptions::default()
        };
        let cluster = Cluster::seeded_with(place().await, options, None).await;
        // The seed has access control entries, which the stand-ins ignore.
        let mut config = fs::File::options().append(true).open(cluster.file("kafka.properties")).unwrap();
        writeln!(config, "authorizer.class.name=").unwrap();
        let brokers = StandIns::start(cluster.connector().await, BROKERS, forgotten).await.unwrap();
        let controller_at = format!("127.0.0.1:{}", free_port().unwrap());
        Self { cluster, brokers, controller_at }
    }

    /// Starts the controller, and waits until it waits for the order to take over.
    pub(crate) async fn controller(&self) -> RunningController<'_> {
        self.controller_that(|status| status["driver_state"] == "WAIT_FOR_BROKERS").await
    }

    /// Starts the controller, and waits until its `status` meets the condition.
    pub(crate) async fn controller_that(&self, is_so: impl Fn(&Value) -> bool) -> RunningController<'_> {
        let listener = format!("listeners=CONTROLLER://127.0.0.1:{}", free_port().unwrap());
        let relay = format!("zk2kraft.relay.plaintext={CONTROLLER}@{}", self.controller_at);
        RunningController::start_until(&self.cluster, &[&listener, &relay], is_so).await
    }

    /// Waits until every broker names the new controller, and sends it all requests that brokers send to controllers.
    pub(crate) async fn are_governed(&self) {
        let governed = || {
            let all: Vec<i32> = (1..=BROKERS).collect();
            let asks = |id: &i32, request| self.brokers.asks_at(*id, request).as_ref() == Some(&self.controller_at);
            self.brokers.governed_by(CONTROLLER) == all
                && all.iter().all(|id| asks(id, ApiKey::AlterPartition) && asks(id, ApiKey::AllocateProducerIds))
        };
        until("every broker works with the new controller", async || governed()).await;
    }

    /// Which brokers the controller would allow to be restarted, although the stand-ins have few replicas.
    pub(crate) async fn assess_roll(&self) -> RollReport {
        let question = RollQuestion { accepted: "TOO_FEW_REPLICAS:*".parse().unwrap(), ..RollQuestion::default() };
        self.cluster.request(ControlRequest::Roll(question)).await.unwrap()
    }

    pub(crate) async fn until_restart_is_due(&self) {
        until("a broker may be restarted", async || !self.assess_roll().await.list_ready().is_empty()).await;
    }

    /// Waits until one of the brokers is ZooKeeper's controller and all others know it, and nothing of ours is left
    /// there.
    pub(crate) async fn govern_themselves(&self) {
        let session = self.cluster.session().await;
        until("a broker is the controller, and all know it", async || {
            let Ok(node) = session.get_data("/controller").await else { return false };
            let id = serde_json::from_slice::<Value>(&node.data).unwrap()["brokerid"].as_i64().unwrap();
            let id = i32::try_from(id).unwrap();
            (1..=BROKERS).contains(&id) && self.brokers.governed_by(id).len() == BROKERS as usize
        })
        .await;
        assert_eq!(session.exists("/migration").await.unwrap(), None);
    }
}

/// Waits until a condition holds.
pub(crate) async fn until(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !is_so().await {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, waiting).await.unwrap_or_else(|_| panic!("not so: {what}"));
}
