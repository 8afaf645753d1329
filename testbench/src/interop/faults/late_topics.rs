//! Brokers create topics for a client while the role goes back to them, and still take our controller for a broker.

use std::time::Duration;

use controller::failure::Failure;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use tokio::time::sleep;

use crate::harness::{Cluster, Run, Setup, topic_name};

const BROKERS: i32 = 3;
const TOPIC_EVERY: Duration = Duration::from_millis(100);
const TOPICS_MAX: usize = 40;

/// With one replica a partition on the controller has no leader; with two it lacks a copy.
pub(super) async fn run(run: &Run, replicas: usize, has_controller: bool) -> Result<(), Failure> {
    let setup = Setup::brokers(BROKERS).controllers(1).setting("num.partitions", "4");
    let mut cluster = Cluster::start(run, setup.setting("default.replication.factor", &replicas.to_string())).await?;
    cluster.fill_topic("orders", &[&[0, 1, 2]], 100).await?;
    cluster.take_over().await?;

    let file = cluster.controllers.file().display().to_string();
    let mut rollback = vec!["rollback"];
    if !has_controller {
        run.step("the controller is killed");
        cluster.controllers.kill();
        rollback.extend(["--zookeeper-config", &file]);
    }
    run.step("a client asks for new topics while `rollback` runs");
    let create = async {
        for number in 0..TOPICS_MAX {
            let topic = MetadataRequestTopic::default().with_name(Some(topic_name(&format!("late-{number}"))));
            let request = MetadataRequest::default().with_topics(Some(vec![topic]));
            cluster.client.ask(0, &request.with_allow_auto_topic_creation(true), 9).await.map_err(Failure::failed)?;
            sleep(TOPIC_EVERY).await;
        }
        Ok::<_, Failure>(())
    };
    tokio::try_join!(create, cluster.operator.require(&rollback))?;

    let mut wrong = Vec::new();
    for name in cluster.zookeeper.children("/brokers/topics").await?.iter().filter(|it| it.starts_with("late-")) {
        let znode = cluster.zookeeper.get(&format!("/brokers/topics/{name}")).await?.unwrap_or_default();
        let is_on_brokers = |ids: &Vec<i32>| ids.len() == replicas && ids.iter().all(|id| *id < BROKERS);
        let partitions: std::collections::BTreeMap<String, Vec<i32>> =
            serde_json::from_value(znode["partitions"].clone()).map_err(|error| Failure::failed(error.to_string()))?;
        wrong.extend((!partitions.values().all(is_on_brokers)).then(|| name.clone()));
    }
    run.check("every replica is on a broker", wrong.is_empty(), format!("{} topics have others", wrong.len()));
    cluster.check_works().await
}
