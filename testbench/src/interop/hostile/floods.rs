//! Strangers and a user without rights take what connections, permits, memory and files they can get. The controller
//! starts with a shell's usual limit of open files.

use std::net::Ipv4Addr;
use std::time::Duration;

use cluster::{ClusterFixture as _, REACTION_MAX, ScenarioRun, failed};
use diagnostics::Failure;
use futures::future::join_all;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{AllocateProducerIdsRequest, FetchRequest, SaslHandshakeRequest};
use kafka_wire::network::ConnectionStream;
use kafka_wire::server::REQUEST_BYTES_MAX;
use testbed::kafka::{KafkaConnection, request_frame, topic_name};
use tokio::io::AsyncWriteExt as _;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::secured_cluster::{ATTACKER, CONTROLLER, SecuredCluster, log_in};

/// More than a listener has slots.
const CONNECTIONS: u16 = 1_050;
/// How long a flood runs before it is checked.
const RAMP_UP: Duration = Duration::from_secs(5);
/// A tenth of what the unfinished requests would take together.
const GROWTH_MAX_MIB: u64 = 200;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    zk2kraft::cli::raise_open_files_limit();
    let secured = SecuredCluster::start(run, "ulimit -S -n 1024").await?;
    leave_requests_unfinished(&secured).await?;
    keep_silent(&secured).await?;
    pose_as_brokers(&secured).await?;
    hold_refused_connections(&secured).await;
    leave_responses_unread(&secured).await?;
    secured.cluster.check_works().await
}

/// Several addresses, because one alone may not fill a listener.
fn sources() -> impl Iterator<Item = Ipv4Addr> {
    (1..=6).cycle().take(CONNECTIONS.into()).map(|host| Ipv4Addr::new(127, 0, 1, host))
}

async fn connect(source: Ipv4Addr, address: &str) -> Option<Box<dyn ConnectionStream>> {
    KafkaConnection::open_from(source, address).await.ok().map(KafkaConnection::into_stream)
}

/// A stream from each of the [`sources`]. The controller may close them, but must accept them.
async fn connect_all(address: &str) -> Result<Vec<Box<dyn ConnectionStream>>, Failure> {
    let mut streams = Vec::new();
    for source in sources() {
        streams.push(KafkaConnection::open_from(source, address).await?.into_stream());
    }
    Ok(streams)
}

/// Writes until the controller stops reading or closes the connection, both of which it may do.
async fn write_all_it_takes(stream: &mut Box<dyn ConnectionStream>, bytes: &[u8]) {
    _ = timeout(RAMP_UP, stream.write_all(bytes)).await;
}

async fn leave_requests_unfinished(secured: &SecuredCluster<'_>) -> Result<(), Failure> {
    let SecuredCluster { cluster, clients, .. } = secured;
    let memory =
        || cluster.controllers.resident_mib(CONTROLLER).ok_or_else(|| Failure::failed("the controller is gone"));
    let before = memory()?;
    let mut frame = u32::try_from(REQUEST_BYTES_MAX).unwrap_or(u32::MAX).to_be_bytes().to_vec();
    frame.resize(REQUEST_BYTES_MAX, 0);
    let mut streams = connect_all(clients).await?;
    join_all(streams.iter_mut().map(|stream| write_all_it_takes(stream, &frame))).await;
    let after = memory()?;
    let seen = format!("from {before} to {after} MiB");
    cluster.run.check("unfinished requests of strangers take little memory", after < before + GROWTH_MAX_MIB, seen);
    secured.check_brokers_are_served("beside them").await;
    Ok(())
}

async fn keep_silent(secured: &SecuredCluster<'_>) -> Result<(), Failure> {
    let metrics = secured.cluster.controllers.metrics_address(CONTROLLER);
    let metrics = metrics.ok_or_else(|| Failure::failed("the controller serves no metrics"))?;
    let mut streams = connect_all(&secured.clients).await?;
    for address in [&metrics, &secured.internal] {
        streams
            .extend(join_all(sources().take(120).map(|source| connect(source, address))).await.into_iter().flatten());
    }
    secured.check_brokers_are_served(&format!("beside {} silent connections", streams.len())).await;
    Ok(())
}

/// Each connection sends a large frame that begins like a Fetch, without a login, and starts anew once it is closed.
async fn pose_as_brokers(secured: &SecuredCluster<'_>) -> Result<(), Failure> {
    let handshake = request_frame(&SaslHandshakeRequest::default().with_mechanism("PLAIN".into()), 0, 1);
    let frames = [handshake?, build_large_fetch(400)?].concat();
    let mut flood = JoinSet::new();
    for source in sources() {
        let address = secured.internal.clone();
        let frames = frames.clone();
        flood.spawn(async move {
            loop {
                if let Some(mut stream) = connect(source, &address).await {
                    write_all_it_takes(&mut stream, &frames).await;
                    _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
                }
                sleep(Duration::from_secs(1)).await;
            }
        });
    }
    sleep(RAMP_UP).await;
    secured.check_brokers_are_served("while strangers pose as brokers").await;
    flood.shutdown().await;
    Ok(())
}

async fn hold_refused_connections(secured: &SecuredCluster<'_>) {
    let mut held = Vec::new();
    let connecting = async {
        for source in sources() {
            if let Ok(mut connection) = log_in(source, &secured.internal, "mallory").await
                && connection.ask(&AllocateProducerIdsRequest::default(), 0).await.is_ok()
            {
                held.push(connection);
            }
        }
    };
    // A controller that has run out of files accepts no more.
    _ = timeout(REACTION_MAX, connecting).await;
    secured.check_brokers_are_served(&format!("after a refused request on each of {} connections", held.len())).await;
}

async fn leave_responses_unread(secured: &SecuredCluster<'_>) -> Result<(), Failure> {
    let fetches = build_large_fetch(4_000)?.repeat(30);
    let mut streams = Vec::new();
    for _ in 0..16 {
        let connection =
            log_in(ATTACKER, &secured.internal, "mallory").await.map_err(failed("mallory can't log in"))?;
        streams.push(connection.into_stream());
    }
    join_all(streams.iter_mut().map(|stream| write_all_it_takes(stream, &fetches))).await;
    // The broker needs a while to fill the sockets' buffers.
    sleep(2 * RAMP_UP).await;
    secured.check_brokers_are_served("while large responses are not read").await;
    Ok(())
}

/// A Fetch of about 200 bytes for each topic. The response repeats their names.
fn build_large_fetch(topics: usize) -> Result<bytes::Bytes, Failure> {
    let topic = |number| FetchTopic::default().with_topic(topic_name(&format!("{number:0200}")));
    let topics = (0..topics).map(|number| topic(number).with_partitions(vec![FetchPartition::default()]));
    request_frame(&FetchRequest::default().with_topics(topics.collect()), 4, 2)
}
