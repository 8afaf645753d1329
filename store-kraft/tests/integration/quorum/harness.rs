//! A quorum for tests.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, TopicId};
use metadata_core::log::{AppendRequest, MetadataLog as _};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{TopicRecord, VersionedRecord};
use metadata_core::store::TransactionPart;
use metadata_core::uuid::Uuid;
use store_kraft::{KraftLog, KraftLogOptions, PeerOptions, QuorumTimeouts};

use super::proxy::Route;

pub(crate) const CLUSTER: &str = "ZcQrXrnVQj-xXqg6iQ0pGg";

/// The longest that anything in these tests may take.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// So short that tests don't spend their time on elections, but long enough that no leader is deposed on a busy
/// machine.
pub(crate) const TIMEOUTS: QuorumTimeouts = QuorumTimeouts {
    heartbeat: Duration::from_millis(200),
    election_min: Duration::from_millis(1000),
    election_max: Duration::from_millis(2000),
};

/// Controllers with a separate route from each to every other.
pub(crate) struct Quorum {
    dir: tempfile::TempDir,
    ports: BTreeMap<NodeId, SocketAddr>,
    ways: BTreeMap<(NodeId, NodeId), Route>,
    logs: BTreeMap<NodeId, Arc<KraftLog>>,
    voters: Vec<NodeId>,
    /// The controller that waits to be added, instead of forming a quorum.
    pub(crate) joins: Option<NodeId>,
    pub(crate) tune: fn(&mut KraftLogOptions),
}

/// An address that is free now, below the range that is used for outgoing connections, because a controller that is
/// stopped must find it free when it restarts.
fn free_port() -> SocketAddr {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    loop {
        // Each process starts at a different port, and takes the same port again only much later.
        let offset = std::process::id().wrapping_mul(61).wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed));
        let port = 10_000 + u16::try_from(offset % 20_000).unwrap();
        if let Ok(listener) = std::net::TcpListener::bind(("127.0.0.1", port)) {
            return listener.local_addr().unwrap();
        }
    }
}

pub(crate) fn ids(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

impl Quorum {
    /// Formats the directories of all controllers, for a quorum formed by `voters`. No controller is started yet.
    pub(crate) async fn of(all: &[i32], voters: &[i32]) -> Self {
        let all = ids(all);
        let voters = ids(voters);
        let dir = tempfile::tempdir().unwrap();
        let ports: BTreeMap<NodeId, SocketAddr> = all.iter().map(|id| (*id, free_port())).collect();
        let mut ways = BTreeMap::new();
        for from in &all {
            for to in all.iter().filter(|to| *to != from) {
                ways.insert((*from, *to), Route::to(ports[to]).await);
            }
        }
        let quorum = Self { dir, ports, ways, logs: BTreeMap::new(), voters, joins: None, tune: |_| {} };
        for id in all {
            quorum.format(id);
        }
        quorum
    }

    /// Three running voters, one of which is the leader.
    pub(crate) async fn of_three() -> Self {
        let mut quorum = Self::of(&[3000, 3001, 3002], &[3000, 3001, 3002]).await;
        quorum.start_all().await;
        quorum.leader().await;
        quorum
    }

    pub(crate) fn dir_of(&self, id: NodeId) -> PathBuf {
        self.dir.path().join(id.to_string())
    }

    pub(crate) fn port_of(&self, id: NodeId) -> SocketAddr {
        self.ports[&id]
    }

    pub(crate) fn format(&self, id: NodeId) {
        KraftLog::format(self.dir_of(id), id, CLUSTER, MetadataVersion::V3_9_IV0).unwrap();
    }

    pub(crate) fn options(&self, id: NodeId) -> KraftLogOptions {
        let address = |to: NodeId| match self.ways.get(&(id, to)) {
            Some(way) => way.address.to_string(),
            None => self.ports[&to].to_string(),
        };
        let mut voters: BTreeMap<_, _> = self.voters.iter().map(|to| (*to, address(*to))).collect();
        if self.joins == Some(id) || !self.voters.contains(&id) {
            voters.remove(&id);
        }
        let mut peers = PeerOptions::new(self.ports[&id].to_string(), voters);
        peers.timeouts = TIMEOUTS;
        let mut options = KraftLogOptions::new(self.dir_of(id), id, CLUSTER);
        options.announcement.migration_enabled = true;
        options.peers = Some(peers);
        (self.tune)(&mut options);
        options
    }

    pub(crate) async fn start(&mut self, id: NodeId) -> Arc<KraftLog> {
        let log = Arc::new(KraftLog::open(self.options(id)).await.unwrap());
        self.logs.insert(id, Arc::clone(&log));
        log
    }

    pub(crate) async fn start_all(&mut self) {
        for id in self.voters.clone() {
            self.start(id).await;
        }
    }

    pub(crate) async fn stop(&mut self, id: NodeId) {
        self.logs.remove(&id).unwrap().shutdown().await.unwrap();
    }

    /// Stops all controllers. Their logs are then complete.
    pub(crate) async fn stop_all(&mut self) {
        for (_, log) in std::mem::take(&mut self.logs) {
            log.shutdown().await.unwrap();
        }
    }

    pub(crate) fn log(&self, id: NodeId) -> &Arc<KraftLog> {
        &self.logs[&id]
    }

    pub(crate) fn logs(&self) -> impl Iterator<Item = (NodeId, &Arc<KraftLog>)> {
        self.logs.iter().map(|(id, log)| (*id, log))
    }

    /// Cuts `id` off from all others, in both directions.
    pub(crate) fn isolate(&self, id: NodeId) {
        self.each_way_of(id, Route::cut);
    }

    pub(crate) fn join(&self, id: NodeId) {
        self.each_way_of(id, Route::repair);
    }

    /// The route on which `from` sends its requests to `to`, and gets the answers.
    pub(crate) fn route(&self, from: NodeId, to: NodeId) -> &Route {
        &self.ways[&(from, to)]
    }

    fn each_way_of(&self, id: NodeId, act: impl Fn(&Route)) {
        for ((from, to), way) in &self.ways {
            if *from == id || *to == id {
                act(way);
            }
        }
    }

    /// Waits until one of the running controllers is the active leader, and returns it with its epoch.
    pub(crate) async fn leader(&self) -> (Arc<KraftLog>, KRaftLeaderEpoch) {
        self.leader_among(&self.logs.keys().copied().collect::<Vec<_>>()).await
    }

    pub(crate) async fn leader_among(&self, ids: &[NodeId]) -> (Arc<KraftLog>, KRaftLeaderEpoch) {
        let looking = async {
            loop {
                for id in ids {
                    let log = &self.logs[id];
                    let now = log.wait_for_leadership(None).await.unwrap();
                    if now.active {
                        return (Arc::clone(log), now.epoch);
                    }
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(PATIENCE, looking).await.expect("a controller leads")
    }

    /// Waits until all running controllers have the log up to `end` (exclusive).
    pub(crate) async fn reaches(&self, end: Offset) {
        for log in self.logs.values() {
            reaches(log, end).await;
        }
    }

    /// The bytes of each controller's Kafka log, by id. All controllers must be stopped.
    pub(crate) fn bytes(&self) -> BTreeMap<NodeId, Vec<u8>> {
        self.ports.keys().map(|id| (*id, log_bytes(&self.dir_of(*id)))).collect()
    }
}

/// Waits until a condition is met; `what` describes it.
pub(crate) async fn until(what: &str, is_so: impl Fn() -> bool) {
    let waiting = async {
        while !is_so() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, waiting).await.unwrap_or_else(|_| panic!("it is never so: {what}"));
}

pub(crate) async fn reaches(log: &KraftLog, end: Offset) {
    let reached = async {
        let mut seen = log.extent().end_offset;
        while seen < end {
            seen = log.wait_for_commit(seen).await.unwrap();
        }
    };
    tokio::time::timeout(PATIENCE, reached).await.expect("it follows");
}

/// The bytes of all segments, one after the other.
pub(crate) fn log_bytes(data_dir: &Path) -> Vec<u8> {
    let entries = std::fs::read_dir(data_dir.join("__cluster_metadata-0")).unwrap();
    let mut segments: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    segments.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    segments.sort();
    segments.iter().flat_map(|path| std::fs::read(path).unwrap()).collect()
}

pub(crate) fn topic(number: u64) -> VersionedRecord {
    let topic_id = TopicId(Uuid::from_u64_pair(7, number));
    VersionedRecord::new(TopicRecord { name: format!("topic-{number}"), topic_id, ..Default::default() }, 0)
}

/// Appends a topic at the end of the log.
pub(crate) fn one_topic(log: &KraftLog, epoch: KRaftLeaderEpoch, number: u64) -> AppendRequest {
    let expected = Some(log.extent().end_offset);
    AppendRequest { epoch, expected, txn: TransactionPart::None, records: vec![topic(number)] }
}

/// Creates topics with these numbers, one after the other, and returns the end of the log.
pub(crate) async fn make_topics(log: &KraftLog, epoch: KRaftLeaderEpoch, numbers: std::ops::Range<u64>) -> Offset {
    let mut end = log.extent().end_offset;
    for number in numbers {
        end = log.append(one_topic(log, epoch, number)).await.unwrap().end_offset;
    }
    end
}

pub(crate) fn has_topic(log: &KraftLog, number: u64) -> bool {
    log.image().topics().id(&format!("topic-{number}")).is_some()
}

/// Gives a member time to ask for votes. A refused pre-vote leaves no trace that a test could wait for.
pub(crate) async fn let_elections_pass() {
    tokio::time::sleep(TIMEOUTS.election_max * 3).await;
}
