//! Tests of the stand-ins with an in-memory ZooKeeper.

mod on_the_fake {
    use std::sync::Arc;
    use std::time::Duration;

    use kafka_protocol::messages::{ApiKey, BrokerId, MetadataRequest, UpdateMetadataRequest};
    use terminal::{InterruptSignal, ProgressDisplay};
    use testbed::kafka::KafkaConnection;
    use tokio::time::{sleep, timeout};
    use zk_session::fake::FakeZooKeeper;
    use zk_session::{ZkAcl, ZkConnector as _, ZkOp};

    use super::super::{FaultBehaviour, FaultTrigger, StandIns};
    use crate::seed::{self, ClusterBlueprint, SeedOptions};

    async fn three() -> (FakeZooKeeper, StandIns) {
        let zookeeper = FakeZooKeeper::new();
        let options = SeedOptions { topics: 2, brokers: 3, awkward: false, ..SeedOptions::default() };
        let session = zookeeper.connector().connect().await.unwrap();
        let hidden = ProgressDisplay::hidden();
        let never = InterruptSignal::never();
        seed::write(session.as_ref(), &ClusterBlueprint::new(options).unwrap(), false, &hidden, &never).await.unwrap();
        let brokers = StandIns::start(Arc::new(zookeeper.connector()), 3, 1).await.unwrap();
        (zookeeper, brokers)
    }

    /// The id in `/controller`, and the current epoch.
    fn elected(zookeeper: &FakeZooKeeper) -> Option<(i32, i32)> {
        let number = |text: &[u8]| str::from_utf8(text).unwrap().parse().unwrap();
        let node: serde_json::Value = serde_json::from_slice(&zookeeper.node("/controller")?.data).unwrap();
        let id = i32::try_from(node["brokerid"].as_i64()?).unwrap();
        Some((id, number(&zookeeper.node("/controller_epoch")?.data)))
    }

    /// Waits until a broker is elected in an epoch other than this one, and all brokers know it.
    async fn elected_after(zookeeper: &FakeZooKeeper, brokers: &StandIns, before: i32) -> i32 {
        loop {
            match elected(zookeeper) {
                Some((id, epoch)) if epoch != before && brokers.governed_by(id) == [1, 2, 3] => return epoch,
                _ => sleep(Duration::from_millis(1)).await,
            }
        }
    }

    #[tokio::test]
    async fn brokers_elect_one_of_them_whenever_there_is_no_controller_and_leave_another_one_alone() {
        let (zookeeper, brokers) = three().await;
        let (_, first) = elected(&zookeeper).unwrap();
        zookeeper.foreign(vec![ZkOp::delete("/controller", None)]).unwrap();
        let second = elected_after(&zookeeper, &brokers, first).await;
        assert_eq!(second, first + 1);

        let claimed = ZkOp::create("/controller", r#"{"version":2,"brokerid":3000}"#, ZkAcl::world_all());
        let raised = ZkOp::set_data("/controller_epoch", "99", None);
        zookeeper.foreign(vec![ZkOp::delete("/controller", None), claimed, raised]).unwrap();
        while brokers.all.iter().any(|broker| broker.memory().is_controller) {
            sleep(Duration::from_millis(1)).await;
        }
        assert_eq!(elected(&zookeeper), Some((3000, 99)));
        zookeeper.foreign(vec![ZkOp::delete("/controller", None)]).unwrap();
        assert_eq!(elected_after(&zookeeper, &brokers, 99).await, 100);
    }

    #[tokio::test]
    async fn each_fault_shows_in_the_answer_and_in_what_the_broker_does() {
        let (zookeeper, brokers) = three().await;
        let (before, epoch) = elected(&zookeeper).unwrap();
        let at = &brokers.all[1].address;
        let at = format!("{}:{}", at.host, at.port);
        let tell = UpdateMetadataRequest::default()
            .with_controller_id(BrokerId(3000))
            .with_controller_epoch(epoch + 1)
            .with_broker_epoch(-1);
        for (how, code, then) in [
            (Some(FaultBehaviour::Ignored), None, before),
            (Some(FaultBehaviour::Refused), Some(-1), before),
            (Some(FaultBehaviour::Feigned), Some(0), before),
            (Some(FaultBehaviour::Late(Duration::from_millis(1))), Some(0), 3000),
            (None, Some(0), 3000),
        ] {
            brokers.set_fault(2, how.map(|how| FaultTrigger { request: ApiKey::UpdateMetadata, how }));
            let mut connection = KafkaConnection::open(&at).await.unwrap();
            let answer = match how {
                Some(FaultBehaviour::Ignored) => {
                    timeout(Duration::from_millis(50), connection.ask(&tell, 8)).await.ok()
                }
                _ => Some(connection.ask(&tell, 8).await),
            };
            assert_eq!(answer.map(|answer| answer.unwrap().error_code), code, "{how:?}");
            let mut client = KafkaConnection::open(&at).await.unwrap();
            let known = client.ask(&MetadataRequest::default().with_topics(None), 12).await.unwrap();
            assert_eq!(known.controller_id, BrokerId(then), "{how:?}");
            let names: Vec<_> = known.topics.iter().filter_map(|topic| Some(topic.name.as_ref()?.as_str())).collect();
            assert_eq!((names.len(), names.contains(&"forgotten-0")), (5, true), "{names:?}");
        }
    }
}
