//! A cluster with logins and ACLs that our controller has taken over. User `broker` may do everything, and `mallory` nothing.

use std::net::Ipv4Addr;
use std::time::Duration;

use controller::failure::Failure;
use kafka_config::controller_config::keys;
use kafka_protocol::messages::alter_partition_request::{PartitionData, TopicData};
use kafka_protocol::messages::{AlterPartitionRequest, BrokerId, SaslAuthenticateRequest, SaslHandshakeRequest};
use metadata_core::id::NodeId;

use crate::harness::{ClusterSetup, FIRST_CONTROLLER, ScenarioRun, TestCluster, check_code};
use crate::interop::lab::reserve_port;
use crate::kafka::KafkaConnection;

pub(super) const CONTROLLER: NodeId = NodeId(FIRST_CONTROLLER);
pub(super) const ATTACKER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 9);
/// How long a login lasts at the clients' listener.
pub(super) const SESSION: Duration = Duration::from_secs(6);

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const USERS: &str = r#"user_broker="broker-secret" user_mallory="mallory-secret""#;

/// The cluster, and the controller's addresses.
pub(super) struct SecuredCluster<'a> {
    pub(super) cluster: TestCluster<'a>,
    /// The controllers' own listener.
    pub(super) own: String,
    /// Where it stands in for the listener between brokers.
    pub(super) internal: String,
    /// Where it stands in for the clients' listener.
    pub(super) clients: String,
}

impl<'a> SecuredCluster<'a> {
    /// Starts it. `script` precedes the start of the controller.
    pub(super) async fn start(run: &'a ScenarioRun, script: &str) -> Result<Self, Failure> {
        let jaas = format!(r#"{PLAIN_MODULE} username="broker" password="broker-secret" {USERS};"#);
        let protocols = "PLAINTEXT:PLAINTEXT,INTERNAL:SASL_PLAINTEXT,CLIENTS:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT";
        // The harness itself uses the listener without a login.
        let setup = ClusterSetup::brokers(2)
            .setting("listener.security.protocol.map", protocols)
            .setting("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
            .setting("super.users", "User:broker;User:ANONYMOUS")
            .setting("inter.broker.listener.name", "INTERNAL")
            .broker_setting("sasl.enabled.mechanisms", "PLAIN")
            .broker_setting("sasl.mechanism.inter.broker.protocol", "PLAIN")
            .broker_setting("listener.name.internal.plain.sasl.jaas.config", &jaas)
            .broker_setting("listener.name.clients.plain.sasl.jaas.config", &jaas)
            .broker_setting("listener.name.clients.plain.connections.max.reauth.ms", &SESSION.as_millis().to_string())
            .controller_setting("zk2kraft.client.sasl.mechanism", "PLAIN")
            .controller_setting("zk2kraft.client.sasl.jaas.config", &jaas)
            .controller_setting("zk2kraft.accept.super.users", "true")
            .controller_setting("listener.name.controller.sasl.enabled.mechanisms", "PLAIN")
            .controller_setting("listener.name.controller.plain.sasl.jaas.config", &jaas);
        let mut cluster = TestCluster::prepare(run, setup).await?;
        for broker in &mut cluster.brokers {
            let listeners = format!("INTERNAL://127.0.0.1:{},CLIENTS://127.0.0.1:{}", reserve_port()?, reserve_port()?);
            broker.settings.set("listeners", format!("PLAINTEXT://{},{listeners}", broker.address));
        }
        cluster.start_brokers().await?;
        cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;

        let (clients, open) = (format!("127.0.0.1:{}", reserve_port()?), format!("127.0.0.1:{}", reserve_port()?));
        cluster.controllers.precede_with(script)?;
        let settings = &mut cluster.controllers.settings;
        settings.set(&keys::relay("CLIENTS"), format!("{CONTROLLER}@{clients}"));
        settings.set(&keys::relay("PLAINTEXT"), format!("{CONTROLLER}@{open}"));
        cluster.start_controllers().await?;
        cluster.operator.require(&["go"]).await?;
        cluster.wait_until_in_sync().await?;
        let own = cluster.controllers.voters.0.get(&CONTROLLER).cloned().unwrap_or_default();
        Ok(Self { own, internal: cluster.controllers.first_address_among_brokers()?, clients, cluster })
    }

    /// Checks that new connections of a broker get small and large requests answered, and that `/health` answers.
    pub(super) async fn check_brokers_are_served(&self, when: &str) {
        let mut failures = Vec::new();
        let addresses = [&self.internal; 9].into_iter().chain([&self.own]);
        for (address, partitions) in addresses.zip([10, 8_000].into_iter().cycle()) {
            if let Err(reason) = ask_as_broker(address, partitions).await {
                failures.push(format!("AlterPartition for {partitions} partitions: {reason}"));
                break;
            }
        }
        if self.cluster.read_health().await.is_none() {
            failures.push("/health does not answer".to_owned());
        }
        let seen = if failures.is_empty() { "all 10 connections".to_owned() } else { failures.join("; ") };
        self.cluster.run.check(&format!("brokers and /health are served {when}"), failures.is_empty(), seen);
    }
}

/// The request has a stale broker epoch, so it changes nothing.
async fn ask_as_broker(address: &str, partitions: i32) -> Result<(), Failure> {
    let partitions = (0..partitions).map(|index| PartitionData::default().with_partition_index(index)).collect();
    let topics = vec![TopicData::default().with_partitions(partitions)];
    let request = AlterPartitionRequest::default().with_broker_id(BrokerId(1)).with_broker_epoch(0).with_topics(topics);
    let mut connection = log_in(Ipv4Addr::LOCALHOST, address, "broker").await?;
    connection.ask(&request, 3).await.map(drop)
}

pub(super) async fn log_in(source: Ipv4Addr, address: &str, user: &str) -> Result<KafkaConnection, Failure> {
    log_in_with(source, address, [user, &format!("{user}-secret")], 1).await
}

/// Logs in with this `version` of SaslAuthenticate.
pub(super) async fn log_in_with(
    source: Ipv4Addr,
    address: &str,
    [user, password]: [&str; 2],
    version: i16,
) -> Result<KafkaConnection, Failure> {
    let mut connection = KafkaConnection::open_from(source, address).await?;
    check_code(connection.ask(&SaslHandshakeRequest::default().with_mechanism("PLAIN".into()), 1).await?.error_code)?;
    let login = SaslAuthenticateRequest::default().with_auth_bytes(format!("\0{user}\0{password}").into());
    check_code(connection.ask(&login, version).await?.error_code)?;
    Ok(connection)
}
