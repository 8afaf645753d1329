//! Clients with tickets of a real KDC, at a controller that stands in for a listener with Kerberos.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::{ClusterFixture as _, ClusterSetup, MessageCode, REACTION_MAX, ScenarioRun, TestCluster, holds_within};
use diagnostics::Failure;
use kafka_protocol::ResponseError::TopicAuthorizationFailed;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{AlterPartitionRequest, CreateTopicsRequest, MetadataRequest};
use kafka_wire::client::{BrokerConnection, ChannelSecurity};
use kafka_wire::network::{ConnectionStream, NetworkListener, NetworkTransport, TcpTransport};
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use parking_lot::Mutex;
use testbed::kafka::{Properties, topic_name};
use testbed::reserve_port;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

use super::secured_cluster::CONTROLLER;
use crate::interop::issuer::{ADMIN, GUEST, IMPOSTOR, TestKdc};

const TICKET_LIFETIME: Duration = Duration::from_secs(15);
const CLOCK_SKEW: Duration = Duration::from_secs(10);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let kdc = TestKdc::start_with(&run.folder, TICKET_LIFETIME, CLOCK_SKEW).await?;
    let (cluster, endpoint) = take_over(run, &kdc).await?;
    let recorder = Arc::<RecordingNetwork>::default();
    let log_in = async |user: &str| {
        let security = ChannelSecurity::default().over(Arc::<RecordingNetwork>::clone(&recorder));
        BrokerConnection::open(&endpoint, &security.with_kerberos(&kdc.login_of(user), "kafka")?, NodeId::NONE).await
    };

    let logs =
        async |code: MessageCode| holds_within(REACTION_MAX, async || cluster.controllers.has_logged_code(code)).await;
    let count_failed_logins = || cluster.controllers.count_warnings(MessageCode::LoginFailed.name());

    let mut admin = log_in(ADMIN).await.map_err(Failure::from_error)?;
    let created = create_topic(&mut admin, "by-admin").await;
    run.check("the super user creates a topic", created == Ok(0), format_args!("{created:?}"));
    let replayed =
        recorder.replay(&endpoint).await.map_err(|error| Failure::failed("a replay fails").because(&error))?;
    let is_refused = count_failed_logins() > 0 && !replayed.contains("by-admin");
    let is_logged = logs(MessageCode::LoginReplayed).await;
    run.check(
        "a recording of that connection is refused",
        is_refused && is_logged,
        format_args!("logged: {is_logged}"),
    );

    let failed_before = count_failed_logins();
    let refusal = log_in(IMPOSTOR).await.err();
    let is_refused = refusal.is_some() && count_failed_logins() > failed_before;
    run.check("a principal that no rule names is refused", is_refused, format_args!("{refusal:?}"));

    let mut guest = log_in(GUEST).await.map_err(Failure::from_error)?;
    let created = create_topic(&mut guest, "by-guest").await;
    let is_refused = created == Ok(TopicAuthorizationFailed.code());
    run.check("a user without rights creates none", is_refused, format_args!("{created:?}"));
    let brokers = guest
        .ask(&MetadataRequest::default().with_topics(Some(Vec::new())), 9)
        .await
        .map(|answer| answer.brokers.len());
    run.check("it gets the list of brokers, as librdkafka needs to", brokers == Ok(3), format_args!("{brokers:?}"));
    let listed = guest.ask(&MetadataRequest::default().with_topics(None), 9).await.map(|answer| answer.topics.len());
    let is_counted =
        async || cluster.read_status().await["client_requests"]["refused"]["Metadata.NETWORK_EXCEPTION"].is_object();
    let is_closed = listed.is_err() && holds_within(REACTION_MAX, is_counted).await;
    run.check("no request goes to a broker in the controller's name", is_closed, format_args!("{listed:?}"));

    // It has a stale broker epoch, so it changes nothing.
    let of_a_broker = AlterPartitionRequest::default().with_broker_id(1.into());
    sleep(TICKET_LIFETIME + CLOCK_SKEW).await;
    let code = admin.ask(&of_a_broker, 3).await.map(|answer| answer.error_code);
    run.check("a broker's requests outlast its ticket", code.is_ok(), format_args!("{code:?}"));
    let created = create_topic(&mut admin, "too-late").await;
    let has_ended = created.is_err() && logs(MessageCode::TicketExpired).await;
    run.check("the super user's other rights end with the ticket", has_ended, format_args!("{created:?}"));
    let created = create_topic(&mut log_in(ADMIN).await.map_err(Failure::from_error)?, "in-time").await;
    run.check("a new ticket brings them back", created == Ok(0), format_args!("{created:?}"));
    cluster.check_works().await
}

/// Returns the cluster, and the controller's address at the clients' listener.
async fn take_over<'a>(run: &'a ScenarioRun, kdc: &TestKdc) -> Result<(TestCluster<'a>, ListenerEndpoint), Failure> {
    let mut shared = Properties::new()
        .with("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT")
        .with("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
        .with("super.users", "User:admin;User:ANONYMOUS");
    kdc.set_at("listener.name.clients.gssapi", &mut shared);
    let setup = ClusterSetup::brokers(2).controller_setting("zk2kraft.accept.super.users", "true");
    let setup = shared.iter().fold(setup, |setup, (key, value)| setup.setting(key, value));
    let mut cluster = TestCluster::prepare(run, setup).await?;
    for broker in &mut cluster.brokers {
        broker
            .settings
            .set("listeners", format!("PLAINTEXT://{},CLIENTS://localhost:{}", broker.address, reserve_port()?));
        broker.java.push(kdc.java_option());
    }
    cluster.start_brokers().await?;
    cluster.fill_topic("orders", &[&[0, 1]], 10).await?;
    let endpoint = ListenerEndpoint { host: "localhost".to_owned(), port: reserve_port()?, security_protocol: 2 };
    cluster.controllers.set("zk2kraft.relay.clients", &format!("{CONTROLLER}@localhost:{}", endpoint.port))?;
    cluster.take_over_by_hand().await?;
    Ok((cluster, endpoint))
}

async fn create_topic(connection: &mut BrokerConnection, name: &str) -> Result<i16, Failure> {
    let topic = CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(1).with_replication_factor(2);
    let response = connection
        .ask(&CreateTopicsRequest::default().with_topics(vec![topic]), 5)
        .await
        .map_err(Failure::from_error)?;
    response.topics.first().map(|topic| topic.error_code).ok_or_else(|| Failure::failed("the response names no topic"))
}

/// A network that keeps what clients send, as an eavesdropper would.
#[derive(Debug, Default)]
struct RecordingNetwork(Arc<Mutex<Vec<u8>>>);

impl RecordingNetwork {
    /// Sends the recording on a new connection, and returns what comes back until it ends.
    async fn replay(&self, endpoint: &ListenerEndpoint) -> io::Result<String> {
        let recording = self.0.lock().clone();
        let mut stream = TcpTransport.connect(&endpoint.host, endpoint.port).await?;
        stream.write_all(&recording).await?;
        let mut responses = Vec::new();
        // The connection may be reset, because the controller has not read everything.
        drop(timeout(REACTION_MAX, stream.read_to_end(&mut responses)).await);
        Ok(String::from_utf8_lossy(&responses).into_owned())
    }
}

#[async_trait]
impl NetworkTransport for RecordingNetwork {
    async fn connect(&self, host: &str, port: u16) -> io::Result<Box<dyn ConnectionStream>> {
        let (responses, mut onward) = tokio::io::split(TcpTransport.connect(host, port).await?);
        let (requests, mut sent) = tokio::io::duplex(1 << 16);
        let recording = Arc::clone(&self.0);
        tokio::spawn(async move {
            let mut bytes = Vec::new();
            while sent.read_buf(&mut bytes).await.is_ok_and(|count| count > 0) {
                recording.lock().extend(&bytes);
                if onward.write_all(&std::mem::take(&mut bytes)).await.is_err() {
                    break;
                }
            }
        });
        Ok(Box::new(tokio::io::join(responses, requests)))
    }

    async fn listen(&self, address: &str) -> io::Result<Box<dyn NetworkListener>> {
        TcpTransport.listen(address).await
    }
}
