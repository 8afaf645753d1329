//! A topic is deleted and created again, while its leader has not yet learned of the deletion.
//!
//! That broker would acknowledge the new topic's messages in the old topic's log, and its followers would copy the old messages.

use std::time::Duration;

use controller::failure::Failure;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest};
use store_zk::znode::path;

use crate::harness::{Cluster, Run, Setup, accepted, eventually, topic_name, until};

/// A client creates the first again, and a broker the second.
const TOPICS: [&str; 2] = ["orders", "clicks"];

/// Much longer than a broker's topic takes to reach clients otherwise.
const WATCHED_FOR: Duration = Duration::from_secs(2);

pub(super) async fn run(run: &Run) -> Result<(), Failure> {
    let mut cluster = Cluster::start(run, Setup::brokers(2)).await?;
    cluster.fill_topic("kept", &[&[0, 1], &[1, 0]], 100).await?;
    cluster.take_over().await?;
    for topic in TOPICS {
        cluster.client.create_topic(1, topic, &[&[0, 1]]).await?;
    }

    run.step("the leader is paused, and the topics are deleted");
    cluster.brokers[0].signal("STOP")?;
    let deletion =
        DeleteTopicsRequest::default().with_topic_names(TOPICS.map(topic_name).into()).with_timeout_ms(10_000);
    cluster.client.ask_controller(1, &deletion, 5).await.map_err(Failure::failed)?;
    until("the other broker knows that", async || cluster.client.partition(1, TOPICS[0], 0).await.is_err()).await?;
    for (name, expected) in [(TOPICS[0], Err("TopicAlreadyExists".to_owned())), ("other", Ok(()))] {
        let topic =
            CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(1).with_replication_factor(2);
        let creation = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
        let response = cluster.client.ask_controller(1, &creation, 5).await.map_err(Failure::failed)?;
        let answer = response.topics.iter().try_for_each(|it| accepted(it.error_code));
        run.check(&format!("the creation of {name} gets {expected:?}"), answer == expected, format_args!("{answer:?}"));
    }
    until("a broker has written the other one into ZooKeeper", async || {
        cluster.client.ask_for_topic(1, TOPICS[1]).await.is_ok() && cluster.zookeeper.has(&path::topic(TOPICS[1])).await
    })
    .await?;
    let is_served = async || cluster.client.partition(1, TOPICS[1], 0).await.is_ok();
    let is_early = eventually(WATCHED_FOR, is_served).await;
    run.check("clients don't get that one yet", !is_early, if is_early { "they do" } else { "they don't" });

    run.step("the leader goes on");
    cluster.brokers[0].signal("CONT")?;
    until("clients get the topic that the broker has created", async || {
        cluster.client.partition(1, TOPICS[1], 0).await.is_ok()
    })
    .await?;
    cluster.fill_topic(TOPICS[0], &[&[0, 1]], 100).await?;
    for topic in TOPICS {
        let state = cluster.zookeeper.get(&format!("{}/partitions/0/state", path::topic(topic))).await?;
        let epoch = state.and_then(|it| it["leader_epoch"].as_i64());
        run.check(&format!("{topic} begins above the old leader epoch"), epoch > Some(0), format_args!("{epoch:?}"));
    }
    cluster.check_works().await
}
