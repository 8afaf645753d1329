//! The metadata directory of one of Apache Kafka's own controllers. It is only read.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use data_directory::hand_over::is_handed_over;
use data_directory::on_disk::LogOnDisk;
use diagnostics::Failure;
use fencing::{FixedQuorum, QuorumIdentity, QuorumMembership};
use kafka_log::layout::RAFT_DIR;
use kafka_log::{DirectoryLock, FoundQuorumState};
use metadata_core::id::{NodeId, Offset};
use metadata_core::image::MetadataImage;
use store_kraft::KraftLog;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// The file in which Kafka's controllers keep the state of the quorum. zk2kraft's controllers have it, too.
const QUORUM_STATE: &str = "__cluster_metadata-0/quorum-state";

/// How often to try to read a log, because Kafka may delete old segments and snapshots meanwhile.
const READS_MAX: u32 = 5;
const PAUSE: Duration = Duration::from_millis(200);

/// How long to wait for a connection to a controller.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// A directory in which one of Kafka's own controllers has run.
#[derive(Debug, Clone)]
pub struct KafkaDir {
    /// The directory's path.
    pub path: PathBuf,
    /// The controller's id.
    pub node_id: NodeId,
    /// The cluster's id.
    pub cluster_id: String,
    /// The state of the quorum, as this controller last saw it.
    pub quorum: FoundQuorumState,
}

impl KafkaDir {
    /// Reads `path`; `None` if it isn't such a directory. Those of zk2kraft's controllers aren't, nor those that were
    /// handed over.
    ///
    /// # Errors
    /// It is one, but can't be read.
    pub fn open(path: &Path) -> Result<Option<Self>, Failure> {
        let state = path.join(QUORUM_STATE);
        if path.join(RAFT_DIR).exists() || is_handed_over(path) || !state.exists() {
            return Ok(None);
        }
        let unreadable = |error| Failure::from(error).while_doing(format!("can't read {}", path.display()));
        let properties = KraftLog::properties(path).map_err(unreadable)?;
        let quorum = FoundQuorumState::read(&state).map_err(unreadable)?;
        let Some(properties) = properties else { return Ok(None) };
        let node_id = properties.node_id;
        // Brokers in KRaft mode have such a directory, too. The newer format of the file does not name the voters.
        if !quorum.voters.is_empty() && !quorum.voters.contains(&node_id) {
            return Err(Failure::failed(format!("{} is the directory of broker {node_id}", path.display()))
                .why("a broker only follows the controllers, and may be behind")
                .next("name the metadata.log.dir of a controller"));
        }
        Ok(Some(Self { path: path.to_owned(), node_id, cluster_id: properties.cluster_id, quorum }))
    }

    /// Reads the log, which may grow meanwhile. With `end_offset`, the image is that at this offset (exclusive).
    ///
    /// # Errors
    /// As [`LogOnDisk::read`].
    pub async fn read(&self, end_offset: Option<Offset>) -> Result<LogOnDisk, Failure> {
        for _ in 1..READS_MAX {
            if let Ok(log) = LogOnDisk::read_async(&self.path, end_offset).await {
                return Ok(log);
            }
            sleep(PAUSE).await;
        }
        LogOnDisk::read_async(&self.path, end_offset).await
    }

    /// Whether a process holds the directory.
    pub fn is_locked(&self) -> bool {
        matches!(DirectoryLock::held_by(&self.path), Ok(Some(_)))
    }

    /// The voters, as far as the directory and the log have them.
    pub fn voters(&self, image: &MetadataImage) -> BTreeSet<NodeId> {
        let registered = image.cluster().controllers().map(|(id, _)| id);
        self.quorum.voters.iter().copied().chain(registered).chain(self.quorum.leader).chain([self.node_id]).collect()
    }

    /// The quorum, for reading ZooKeeper. Kafka's controllers leave no name there.
    pub(super) fn identity(&self, image: &MetadataImage) -> Arc<dyn QuorumMembership> {
        Arc::new(FixedQuorum::new(QuorumIdentity::for_apache_kafka(&self.cluster_id), self.voters(image)))
    }

    /// The controllers that seem to run: this one if its directory is held, and those whose listeners accept a
    /// connection.
    pub(crate) async fn find_running(&self, image: &MetadataImage) -> Vec<String> {
        let here = self.is_locked().then(|| format!("controller {} runs, in {}", self.node_id, self.path.display()));
        let others = image.cluster().controllers().filter(|(id, _)| *id != self.node_id);
        let others =
            others.flat_map(|(id, it)| it.endpoints.values().map(move |at| (id, format!("{}:{}", at.host, at.port))));
        let asked = others.map(|(id, address)| async move {
            let answered = timeout(CONNECT_TIMEOUT, TcpStream::connect(&address)).await;
            matches!(answered, Ok(Ok(_))).then(|| format!("controller {id} runs, at {address}"))
        });
        here.into_iter().chain(futures::future::join_all(asked).await.into_iter().flatten()).collect()
    }
}
