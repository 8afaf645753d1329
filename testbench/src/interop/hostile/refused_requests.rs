//! Single requests of a user without rights, or whose login has expired, and the traces that they leave.

use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use cluster::{ClusterFixture as _, MessageCode, ScenarioRun, failed, holds_within};
use diagnostics::Failure;
use kafka_protocol::ResponseError::{BrokerNotAvailable, TopicAuthorizationFailed};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{BrokerId, CreateTopicsRequest, FetchRequest};
use metadata_core::shell_command;
use testbed::kafka::topic_name;
use tokio::time::sleep;

use super::secured_cluster::{ATTACKER, CONTROLLER, SESSION, SecuredCluster, log_in, log_in_with};

/// How long it took at most until a refused request had fenced a broker.
const FENCED_WITHIN: Duration = Duration::from_secs(5);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let data_dir = run.folder.join(format!("data/{CONTROLLER}"));
    let secured = SecuredCluster::start(run, &shell_command!("umask 022; chmod 755 {}", data_dir)).await?;
    let mode = std::fs::metadata(&data_dir).map(|metadata| format!("{:o}", metadata.permissions().mode() & 0o777));
    let mode = mode.unwrap_or_else(|error| error.to_string());
    run.check("a data directory that existed already becomes private", mode == "700", format_args!("mode {mode}"));

    outlast_session(&secured).await?;
    leave_traces(&secured).await?;
    create_long_name(&secured).await?;
    fetch_as_brokers(&secured).await?;
    secured.cluster.check_works().await
}

async fn fetch_as_brokers(SecuredCluster { cluster, own, .. }: &SecuredCluster<'_>) -> Result<(), Failure> {
    let mut mallory = log_in(ATTACKER, own, "mallory").await.map_err(failed("mallory can't log in"))?;
    let mut codes = Vec::new();
    for broker in &cluster.brokers {
        let fetch = FetchRequest::default().with_replica_id(BrokerId(broker.id));
        codes.push(mallory.ask(&fetch, 12).await.map(|answer| answer.error_code));
    }
    // The usual code for a refusal would end the process of a real broker.
    let is_refused = codes.iter().all(|code| *code == Ok(BrokerNotAvailable.code()));
    let mut fenced = serde_json::Value::Null;
    let has_fenced = holds_within(FENCED_WITHIN, async || {
        fenced = cluster.read_status().await["modes"]["fenced"].take();
        fenced != serde_json::json!([])
    })
    .await;
    let seen = format!("codes {codes:?}, fenced: {fenced}");
    cluster.run.check("a Fetch with a broker's id is refused, and fences no broker", is_refused && !has_fenced, seen);
    Ok(())
}

async fn outlast_session(SecuredCluster { cluster, clients, .. }: &SecuredCluster<'_>) -> Result<(), Failure> {
    for version in [0, 1] {
        let login = log_in_with(Ipv4Addr::LOCALHOST, clients, ["broker", "broker-secret"], version).await;
        let mut connection = login.map_err(failed("the super user can't log in"))?;
        sleep(SESSION + Duration::from_secs(1)).await;
        let answer =
            connection.ask(&creation(&format!("late-{version}")), 5).await.map(|answer| answer.topics[0].error_code);
        let promise = format!("a login with version {version} of SaslAuthenticate expires");
        cluster.run.check(&promise, answer.is_err(), format_args!("CreateTopics: {answer:?}"));
    }
    Ok(())
}

async fn leave_traces(secured: &SecuredCluster<'_>) -> Result<(), Failure> {
    let SecuredCluster { cluster, own, clients, .. } = secured;
    for address in [own, clients] {
        let is_refused = log_in_with(ATTACKER, address, ["broker", "a-guess"], 1).await.is_err();
        cluster.run.check("a wrong password is refused", is_refused, address);
    }
    let mut mallory = log_in(ATTACKER, own, "mallory").await.map_err(failed("mallory can't log in"))?;
    for _ in 0..500 {
        mallory.ask(&creation("forbidden"), 5).await.map_err(failed("a request was not answered"))?;
    }
    let [logins, refusals] =
        [MessageCode::LoginFailed.name(), "forbidden"].map(|name| cluster.controllers.count_warnings(name));
    // The flood may span two periods of the limit.
    let are_logged = logins == 2 && (1..=200).contains(&refusals) && !cluster.controllers.has_logged("a-guess");
    let seen = format!("warnings: {logins} for 2 logins, {refusals} for 500 refusals");
    cluster.run.check("failed logins and refusals are logged, at a limited rate", are_logged, seen);

    let mut admin = log_in(Ipv4Addr::LOCALHOST, own, "broker").await.map_err(failed("the super user can't log in"))?;
    let request = creation("audited-topic").with_validate_only(true);
    admin.ask(&request, 5).await.map_err(failed("a request was not answered"))?;
    let is_logged = cluster.controllers.has_logged("audited-topic");
    cluster.run.check("an allowed change is logged", is_logged, "CreateTopics for audited-topic");
    Ok(())
}

async fn create_long_name(secured: &SecuredCluster<'_>) -> Result<(), Failure> {
    let mut mallory = log_in(ATTACKER, &secured.own, "mallory").await.map_err(failed("mallory can't log in"))?;
    let request = creation(&"a".repeat(2_000_000));
    let (answer, ()) =
        tokio::join!(mallory.ask(&request, 5), secured.check_brokers_are_served("beside a name of two megabytes"));
    let code = answer.map(|answer| answer.topics[0].error_code);
    secured.cluster.run.check(
        "that name is refused",
        code == Ok(TopicAuthorizationFailed.code()),
        format_args!("{code:?}"),
    );
    Ok(())
}

fn creation(name: &str) -> CreateTopicsRequest {
    let topic = CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(1).with_replication_factor(1);
    CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000)
}
