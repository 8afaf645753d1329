//! A controller keeps the totals of what it has refused, and of what Kafka 4 will refuse, for as long as the migration lasts.

use std::collections::BTreeSet;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster, wait_until};
use diagnostics::Failure;
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_wire::convert::text;
use serde_json::Value;
use testbed::kafka::{check_codes, topic_name};

fn request_topic(name: &str, config: &str, value: &str) -> CreateTopicsRequest {
    let config = CreatableTopicConfig::default().with_name(text(config)).with_value(Some(text(value)));
    let topic = CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(1).with_replication_factor(2);
    CreateTopicsRequest::default().with_topics(vec![topic.with_configs(vec![config])]).with_timeout_ms(10_000)
}

fn list_kinds(tallies: &Value) -> BTreeSet<&str> {
    tallies.as_object().into_iter().flatten().map(|(kind, _)| kind.as_str()).collect()
}

async fn check_nothing_is_counted(cluster: &TestCluster<'_>, when: &str) {
    let status = cluster.read_status().await;
    let counts = &status["client_requests"];
    let is_empty = list_kinds(&counts["refused"]).is_empty() && list_kinds(&counts["refused_by_kafka_4"]).is_empty();
    cluster.run.check(&format!("nothing is counted {when}"), counts["since"].as_i64() > Some(0) && is_empty, counts);
}

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 20).await?;
    cluster.migrate_broker(0, "").await?;
    check_nothing_is_counted(&cluster, "for the brokers and for `migrate`").await;

    run.step("the new broker forwards a request with a dropped config, and the old broker an invalid one");
    let forwarded = cluster.client.ask(0, &request_topic("old", "message.downconversion.enable", "true"), 5).await?;
    check_codes(forwarded.topics.iter().map(|topic| topic.error_code))?;
    cluster.client.ask_controller(1, &request_topic("invalid", "retention.ms", "soon"), 5).await?;
    let counts = cluster.read_status().await["client_requests"].take();
    let is_true = list_kinds(&counts["refused"]) == ["CreateTopics.INVALID_CONFIG"].into()
        && list_kinds(&counts["refused_by_kafka_4"]) == ["CreateTopics.message.downconversion.enable"].into();
    run.check("both are counted", is_true, &counts);

    run.step("the controller is restarted");
    cluster.controllers.signal(cluster.require_leader().await?, "TERM")?;
    wait_until("it has stopped", async || !cluster.controllers.has_ours()).await?;
    cluster.controllers.restart(|_| true)?;
    cluster.wait_for_dual_write().await?;
    let after = cluster.read_status().await["client_requests"].take();
    run.check("it has the same totals", after == counts, &after);

    cluster.roll_back().await?;
    cluster.take_over().await?;
    check_nothing_is_counted(&cluster, "in the next migration").await;
    Ok(())
}
