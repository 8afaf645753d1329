//! A cluster with logins and ACLs that our controller has taken over. User `broker` may do everything, and `mallory`
//! nothing.

use std::net::Ipv4Addr;
use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, FIRST_CONTROLLER, ScenarioRun, TestCluster};
use diagnostics::Failure;
use kafka_protocol::messages::alter_partition_request::{PartitionData, TopicData};
use kafka_protocol::messages::{AlterPartitionRequest, BrokerId, SaslAuthenticateRequest, SaslHandshakeRequest};
use metadata_core::id::NodeId;
use testbed::kafka::{KafkaConnection, Properties, check_code};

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
        let protocols = "PLAINTEXT:PLAINTEXT,INTERNAL:SASL_PLAINTEXT,CLIENTS:SASL_PLAINTEXT";
        // The fixture itself uses the listener without a login.
        let setup = ClusterSetup::brokers(2)
            .relaying_clients()
            .listener("INTERNAL")
            .listener("CLIENTS")
            .broker_setting("listener.security.protocol.map", protocols)
            .broker_setting("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
            .broker_setting("super.users", "User:broker;User:ANONYMOUS")
            .broker_setting("inter.broker.listener.name", "INTERNAL")
            .broker_setting("sasl.enabled.mechanisms", "PLAIN")
            .broker_setting("sasl.mechanism.inter.broker.protocol", "PLAIN")
            .broker_setting("listener.name.internal.plain.sasl.jaas.config", &jaas)
            .broker_setting("listener.name.clients.plain.sasl.jaas.config", &jaas)
            .broker_setting("listener.name.clients.plain.connections.max.reauth.ms", &SESSION.as_millis().to_string());
        let mut cluster = TestCluster::start(run, setup).await?;
        cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;

        cluster.init().await?;
        cluster.edit_file("listeners = {", r#"listeners = { "PLAINTEXT" = "PLAINTEXT","#)?;
        // Both users can log in at the controllers' own listener too.
        let file = run.folder.join("secrets/controllers.properties");
        let secrets = Properties::read(&file)?.with("listener.name.controller.plain.sasl.jaas.config", &jaas);
        secrets.write(&file).map_err(Failure::unwritten(&file))?;
        script.clone_into(&mut cluster.controllers.prelude);
        cluster.take_over().await?;
        let own = cluster.controllers.voters.0.get(&CONTROLLER).cloned().unwrap_or_default();
        let [internal, clients] = ["INTERNAL", "CLIENTS"].map(|name| cluster.controllers.relay_address(name));
        Ok(Self { own, internal: internal?, clients: clients?, cluster })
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
