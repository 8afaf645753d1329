//! ACLs admit only the cluster's own address, as is usual at a listener without a login. A client at another address
//! asks the controller, whose connections to the brokers come from an admitted one.

use std::net::Ipv4Addr;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster, change_of_all_brokers, failed, wait_until};
use diagnostics::Failure;
use kafka_protocol::ResponseError::{ClusterAuthorizationFailed, NotController, TopicAuthorizationFailed};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{CreateAclsRequest, DeleteRecordsRequest, ListGroupsRequest};
use kafka_protocol::protocol::StrBytes;
use testbed::kafka::acl::{ALL, ALLOW, CLUSTER, LITERAL, TOPIC};
use testbed::kafka::topic_name;

use super::ask_from;

const ADMITTED: Ipv4Addr = Ipv4Addr::LOCALHOST;
const STRANGER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 9);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = ClusterSetup::brokers(2)
        .relaying_clients()
        .broker_setting("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
        .broker_setting("allow.everyone.if.no.acl.found", "true");
    let cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;
    admit_one_host(&cluster).await?;
    for address in cluster.client.read_metadata(0).await?.brokers.values() {
        wait_until("a broker refuses the stranger", async || trespass(address).await.is_empty()).await?;
    }

    cluster.migrate("--until controllers").await?;
    let controller = cluster.controllers.relay_address("PLAINTEXT")?;
    let check_stranger = async |when: &str| {
        let done = trespass(&controller).await;
        run.check(
            &format!("the controller refuses the stranger {when}"),
            done.is_empty(),
            format_args!("let through: {done:?}"),
        );
    };
    let brokers_are_known = async || cluster.ask_about_takeover().await.succeeded();
    wait_until("the controller knows the brokers", brokers_are_known).await?;
    check_stranger("before the takeover").await;
    cluster.take_over().await?;
    check_stranger("after the takeover").await;
    check_admitted(run, &controller).await;
    cluster.migrate_broker(0, "").await?;
    check_stranger("once a broker is in KRaft mode").await;
    check_admitted(run, &controller).await;
    cluster.check_works().await
}

async fn admit_one_host(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let entries = [(CLUSTER, "kafka-cluster"), (TOPIC, "orders")].map(|(resource_type, name)| {
        AclCreation::default()
            .with_resource_type(resource_type)
            .with_resource_name(name.into())
            .with_resource_pattern_type(LITERAL)
            .with_principal("User:ANONYMOUS".into())
            .with_host(StrBytes::from_string(ADMITTED.to_string()))
            .with_operation(ALL)
            .with_permission_type(ALLOW)
    });
    let request = CreateAclsRequest::default().with_creations(entries.into());
    cluster.client.ask(0, &request, 1).await.map(drop).map_err(failed("rights can't be granted"))
}

/// What the server at `address` does not refuse the stranger.
async fn trespass(address: &str) -> Vec<&'static str> {
    // Nothing precedes offset 0, so nothing is lost while a broker is still learning the ACLs.
    let topic = DeleteRecordsTopic::default().with_name(topic_name("orders"));
    let deletion = DeleteRecordsRequest::default()
        .with_topics(vec![topic.with_partitions(vec![DeleteRecordsPartition::default()])]);
    let deleted =
        ask_from(STRANGER, address, &deletion, 1).await.map(|answer| answer.topics[0].partitions[0].error_code);
    let changed = change_config(STRANGER, address).await;
    let refusals = [TopicAuthorizationFailed, ClusterAuthorizationFailed, NotController].map(|error| error.code());
    let outcomes = [("a deletion of messages", deleted), ("a change of the brokers' configs", changed)];
    outcomes
        .into_iter()
        .filter(|(_, code)| code.as_ref().is_ok_and(|code| !refusals.contains(code)))
        .map(|(what, _)| what)
        .collect()
}

async fn check_admitted(run: &ScenarioRun, controller: &str) {
    let listed = ask_from(ADMITTED, controller, &ListGroupsRequest::default(), 1).await.map(|answer| answer.error_code);
    let codes = [change_config(ADMITTED, controller).await, listed];
    run.check("it serves the admitted host", codes == [Ok(0), Ok(0)], format_args!("codes {codes:?}"));
}

async fn change_config(source: Ipv4Addr, address: &str) -> Result<i16, Failure> {
    let request = change_of_all_brokers("log.retention.ms", "172800000");
    ask_from(source, address, &request, 1).await.map(|answer| answer.responses[0].error_code)
}
