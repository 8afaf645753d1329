//! The first inspection of a ZooKeeper, before anything is written anywhere.

use std::collections::BTreeSet;
use std::time::Duration;

use diagnostics::{CHECK_CREDENTIALS, Failure};
use metadata_core::id::NodeId;
use tokio::time::timeout;
use zk_session::{ConnectError, ReadOutcome, ZkCode, ZkConnector, ZkError, ZkRead, ZkSession};
use znodes::znode::broker::is_controller;
use znodes::znode::cluster::decode_cluster_id;
use znodes::znode::path;

/// How many children of the root are tried as chroots, for the hint in an error.
const CHROOTS_TRIED_MAX: usize = 200;

/// When to warn that there is no session yet. A wrong address fails only after the connection timeout, which is 18 s by
/// default.
const WARN_AFTER: Duration = Duration::from_secs(3);

/// What the first inspection found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterSummary {
    /// ZooKeeper's connect string.
    pub connect_string: String,
    /// The id in `/cluster/id`.
    pub cluster_id: String,
    /// How many topics there are, including those that are being deleted.
    pub topics: u64,
    /// The names of the live brokers' znodes in `/brokers/ids`. Kafka uses the broker id as the name.
    pub alive: Vec<String>,
    /// The names of the znodes there that belong to no session, and so to no running broker. They come from a restored
    /// backup or a copy.
    pub ownerless: Vec<String>,
}

impl ClusterSummary {
    /// The brokers in `/brokers/ids` by id.
    pub fn alive_ids(&self) -> BTreeSet<NodeId> {
        self.alive.iter().filter_map(|name| name.parse().ok()).map(NodeId).collect()
    }
}

/// Opens a session, reads which cluster the ZooKeeper belongs to, and closes it. Nothing is written.
///
/// # Errors
/// There is no session within the connection timeout, no such chroot or no Kafka cluster, or the credentials are
/// refused.
pub async fn inspect_cluster(connector: &dyn ZkConnector) -> Result<ClusterSummary, Failure> {
    inspect_cluster_if_reachable(connector).await?.map_err(Failure::from)
}

/// [`inspect_cluster`] for callers that can go on without ZooKeeper: the inner error is [`ConnectError::Unreachable`].
///
/// # Errors
/// The other errors of [`inspect_cluster`].
pub(crate) async fn inspect_cluster_if_reachable(
    connector: &dyn ZkConnector,
) -> Result<Result<ClusterSummary, ConnectError>, Failure> {
    let mut connecting = connector.connect();
    let connected = match timeout(WARN_AFTER, &mut connecting).await {
        Ok(connected) => connected,
        Err(_) => {
            tracing::warn!("no ZooKeeper session with {} yet: still trying", connector.describe());
            connecting.await
        }
    };

    let session = match connected {
        Ok(session) => session,
        Err(error @ ConnectError::Unreachable { .. }) => return Ok(Err(error)),
        Err(error) => {
            let step = match &error {
                ConnectError::NoChroot { .. } => {
                    "check the chroot: it must be the one in the brokers' zookeeper.connect"
                }
                ConnectError::AuthFailed { .. } => CHECK_CREDENTIALS,
                _ => "correct the configuration",
            };
            return Err(Failure::from(error).next(step));
        }
    };

    let seen = inspect_zookeeper(session.as_ref(), connector.describe()).await;
    if let Err(error) = session.close().await {
        tracing::debug!("the session of the first inspection was not closed: {error}");
    }
    seen.map(Ok)
}

async fn inspect_zookeeper(session: &dyn ZkSession, connect_string: String) -> Result<ClusterSummary, Failure> {
    let read_failure =
        |error: ZkError| Failure::from(error).while_doing(format!("can't read ZooKeeper at {connect_string}"));
    // Without a sync the server may return data that is older than a broker's latest write.
    session.sync("/").await.map_err(read_failure)?;
    let reads = vec![
        ZkRead::Data(path::CLUSTER_ID.to_owned()),
        ZkRead::Data(path::TOPICS.to_owned()),
        ZkRead::Children(path::BROKER_IDS.to_owned()),
    ];
    let mut outcomes = session.multi_read(reads).await.map_err(read_failure)?.into_iter();

    let mut next_outcome = |path: &str| match outcomes.next() {
        Some(ReadOutcome::Failed(ZkCode::NoNode)) | None => Ok(None),
        Some(ReadOutcome::Failed(code)) => Err(read_failure(ZkError::definite(code, path))),
        Some(outcome) => Ok(Some(outcome)),
    };
    let cluster = next_outcome(path::CLUSTER_ID)?;
    let topics = next_outcome(path::TOPICS)?;
    let alive = next_outcome(path::BROKER_IDS)?;

    let Some(ReadOutcome::Data(cluster)) = cluster else {
        return Err(report_missing_cluster(session, &connect_string).await);
    };
    let cluster_id = decode_cluster_id(&cluster.data).map_err(|error| {
        Failure::failed(format!("{} of ZooKeeper at {connect_string} is not what Kafka writes", path::CLUSTER_ID))
            .because(&error)
            .next("repair the znode, or check that this is the brokers' ZooKeeper")
    })?;

    match (topics, alive) {
        (Some(ReadOutcome::Data(topics)), Some(ReadOutcome::Children(alive))) => {
            let topics = u64::try_from(topics.stat.num_children).unwrap_or_default();
            let (alive, ownerless) = split_by_owner(session, alive).await.map_err(read_failure)?;
            Ok(ClusterSummary { connect_string, cluster_id, topics, alive, ownerless })
        }
        (topics, _) => {
            let missing = if topics.is_none() { path::TOPICS } else { path::BROKER_IDS };
            Err(Failure::failed(format!("the Kafka cluster in ZooKeeper at {connect_string} is incomplete"))
                .why(format!("{missing} does not exist, although every broker creates it when it starts"))
                .next("check that this is the brokers' ZooKeeper; if it is, restore it from a backup"))
        }
    }
}

/// Separates the registrations of live brokers from those that belong to no session.
async fn split_by_owner(session: &dyn ZkSession, names: Vec<String>) -> Result<(Vec<String>, Vec<String>), ZkError> {
    let reads = names.iter().map(|name| ZkRead::Data(format!("{}/{name}", path::BROKER_IDS))).collect();
    let outcomes = session.multi_read(reads).await?;

    let mut alive = Vec::new();
    let mut ownerless = Vec::new();
    for (name, outcome) in names.into_iter().zip(outcomes) {
        match outcome {
            ReadOutcome::Data(node) if node.stat.ephemeral_owner == 0 => ownerless.push(name),
            // One of our controllers, which has registered to stand in for a broker.
            ReadOutcome::Data(node) if is_controller(&node.data) => {}
            ReadOutcome::Data(_) => alive.push(name),
            // The broker has just gone.
            ReadOutcome::Failed(ZkCode::NoNode) => {}
            // Without permission to read the znode, all that is known is that it exists.
            ReadOutcome::Failed(_) | ReadOutcome::Children(_) => alive.push(name),
        }
    }
    Ok((alive, ownerless))
}

/// Reports what is missing, and names a cluster that is one level further down, if there is one.
async fn report_missing_cluster(session: &dyn ZkSession, connect_string: &str) -> Failure {
    let failure = Failure::failed(format!("there is no Kafka cluster in ZooKeeper at {connect_string}"))
        .why(format!("{} does not exist", path::CLUSTER_ID));
    let chroots = find_chroots_below(session).await.unwrap_or_default();
    if chroots.is_empty() {
        return failure.next("check the address and the chroot: they must be those in the brokers' zookeeper.connect");
    }
    failure.next(format!(
        "there is a cluster below it: add the chroot, for example {connect_string}{}",
        chroots.join(&format!(" or {connect_string}"))
    ))
}

async fn find_chroots_below(session: &dyn ZkSession) -> Result<Vec<String>, ZkError> {
    let names: Vec<_> = session.get_children("/").await?.names.into_iter().take(CHROOTS_TRIED_MAX).collect();
    let reads = names.iter().map(|name| ZkRead::Data(format!("/{name}{}", path::CLUSTER_ID))).collect();
    let outcomes = session.multi_read(reads).await?;

    let mut chroots = Vec::new();
    for (name, outcome) in names.into_iter().zip(outcomes) {
        if matches!(outcome, ReadOutcome::Data(_)) {
            chroots.push(format!("/{name}"));
        }
    }
    Ok(chroots)
}

#[cfg(test)]
mod tests {
    use zk_session::fake::FakeZooKeeper;
    use zk_session::{ZkAcl, ZkOp};

    use super::*;

    /// A cluster that is mistaken for an empty one would be migrated as such.
    #[tokio::test]
    async fn a_cluster_that_lost_its_brokers_or_topics_is_not_taken_for_an_empty_one() {
        let id = r#"{"version":"1","id":"c"}"#;
        for lost in ["/brokers/topics", "/brokers/ids", ""] {
            let zookeeper = FakeZooKeeper::new();
            let nodes = ["/cluster", "/cluster/id", "/brokers", "/brokers/topics", "/brokers/ids"];
            let make = nodes.into_iter().filter(|node| *node != lost);
            let data = |node: &str| if node == "/cluster/id" { id } else { "" };
            zookeeper.foreign(make.map(|node| ZkOp::create(node, data(node), ZkAcl::world_all())).collect()).unwrap();
            match inspect_cluster(&zookeeper.connector()).await {
                Ok(seen) => assert_eq!((lost, seen.topics), ("", 0)),
                Err(failure) => assert!(!lost.is_empty() && format!("{failure:#}").contains(lost), "{failure}"),
            }
        }
    }
}
