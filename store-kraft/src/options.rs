//! The options for opening a log.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use metadata_core::controllers::ControllerAnnouncement;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{DirectoryId, NodeId};
use metadata_core::metadata_version::MetadataVersionRange;

/// Default size of a segment, 64 MiB. With Kafka's default of 1 GiB (`metadata.log.segment.bytes`) the log would take
/// that much space whatever the retention is, because only closed segments are removed.
#[doc(hidden)]
pub const SEGMENT_BYTES_DEFAULT: u64 = 64 << 20;
/// Kafka's minimum size of a segment, 8 MiB (`MetadataLogConfig`), because a batch must fit.
#[doc(hidden)]
pub const SEGMENT_BYTES_MIN: u64 = 8 << 20;
/// Kafka's maximum size of a segment, because it counts a segment's bytes in 31 bits.
#[doc(hidden)]
pub const SEGMENT_BYTES_MAX: u64 = i32::MAX as u64;

/// The directory of a controller's log, its limits, and the other controllers. All sizes are in bytes.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct KraftLogOptions {
    /// The data directory: Kafka's `metadata.log.dir`. See [`KraftLog::format`](crate::KraftLog::format).
    pub data_dir: PathBuf,
    /// The node that the directory must belong to.
    pub node_id: NodeId,
    /// The cluster that the directory must belong to.
    pub cluster_id: String,
    /// A segment is closed when the next batch would exceed this size. Clamped to the range from [`SEGMENT_BYTES_MIN`]
    /// to [`SEGMENT_BYTES_MAX`].
    pub segment_bytes: u64,
    /// A snapshot is taken after this many bytes of Raft's log, including those of discarded transactions. The default
    /// is Kafka's 20 MiB (`metadata.log.max.record.bytes.between.snapshots`). If the last snapshot is more than twice
    /// as large, the next one is taken after half of its size.
    pub snapshot_every: u64,
    /// If the log and its snapshots exceed this total, old snapshots and the segments before them are removed. The
    /// default is Kafka's 100 MiB (`metadata.max.retention.bytes`). The newest snapshot is always kept.
    pub retention_bytes: u64,
    /// Above this total, a [`hold`](metadata_core::log::MetadataLog::hold) is given up: see
    /// [`hold_given_up`](crate::KraftLog::hold_given_up).
    #[doc(hidden)]
    pub hold_bytes: u64,
    /// The sidecar is written after this many bytes of Raft's log, which is also how much is applied again after a
    /// crash.
    #[doc(hidden)]
    pub sidecar_every: u64,
    /// Whether the image is cached in a `sled` database, which makes the next open faster.
    #[doc(hidden)]
    pub cache: bool,
    /// How to communicate with the other controllers; `None` for a quorum that always has one member.
    pub peers: Option<PeerOptions>,
    /// What this controller announces to the others: see [`controllers`](crate::KraftLog::controllers). By default the
    /// migration is not enabled.
    pub announcement: ControllerAnnouncement,
}

/// How a controller communicates with the others of its quorum.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct PeerOptions {
    /// The address to listen on, `host:port`; port 0 for any free port.
    pub listen: String,
    /// The voters by id, with their addresses, `host:port`: Kafka's `controller.quorum.voters`.
    ///
    /// - If this controller is one of them and its log is empty, they form a new quorum. All of them must have the same
    ///   list of ids.
    /// - If it is not one of them, it waits until it is added to a quorum. With TLS the leader must be listed here,
    ///   because its certificate is checked against its address.
    /// - Once there is a quorum, the voters are those in its log. Only the addresses are then taken from here, and they
    ///   take precedence over those in the log.
    pub voters: BTreeMap<NodeId, String>,
    /// Heartbeat and election timeouts.
    #[doc(hidden)]
    pub timeouts: QuorumTimeouts,
    /// How connections are secured.
    pub security: PeerSecurity,
    /// The ids of earlier logs of these controllers. A controller that still runs on one of them is refused. Otherwise
    /// the new quorum would remember that controller's old data directory, and refuse its new one for ever.
    #[doc(hidden)]
    pub ended_logs: BTreeSet<DirectoryId>,
}

impl PeerOptions {
    /// Options to listen at `listen` and form a quorum with `voters`, over plain TCP.
    pub fn new(listen: impl Into<String>, voters: BTreeMap<NodeId, String>) -> Self {
        Self {
            listen: listen.into(),
            voters,
            timeouts: QuorumTimeouts::default(),
            security: PeerSecurity::Plaintext,
            ended_logs: BTreeSet::new(),
        }
    }
}

/// How connections between controllers are secured.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum PeerSecurity {
    /// No security: any client that reaches the port can read everything, including secrets, and can impersonate a
    /// controller. Only for loopback and isolated networks.
    Plaintext,
    /// mTLS.
    #[cfg(feature = "tls")]
    Tls(PeerTls),
}

/// The files for TLS between controllers, all of them PEM.
#[cfg(feature = "tls")]
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct PeerTls {
    /// The certificates of the authorities that signed the controllers' certificates.
    pub authorities: PathBuf,
    /// This controller's certificate, followed by its chain. It must be valid for both server and client, and contain
    /// the host name by which the others reach this controller. They check that in both directions.
    pub certificate: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
}

#[cfg(feature = "tls")]
impl PeerTls {
    /// TLS with these files. The certificate and its key may be in the same one.
    pub fn new(authorities: impl Into<PathBuf>, certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        Self { authorities: authorities.into(), certificate: certificate.into(), key: key.into() }
    }
}

/// Heartbeat and election timeouts of a quorum. The range from `election_min` to `election_max` is divided into five
/// parts, and each voter uses one of them, according to its place among [`PeerOptions::voters`], so that two voters
/// don't keep competing. When the leader goes silent, a voter waits until the end of its part (the leader's lease),
/// then for a random time within its part, and then asks whether it would be elected. After
/// elections without a winner it waits longer, up to four times `election_max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub struct QuorumTimeouts {
    /// The interval of the leader's heartbeats.
    pub heartbeat: Duration,
    /// The start of the range (inclusive). Kafka's `controller.quorum.election.timeout.ms`.
    pub election_min: Duration,
    /// The end of the range (exclusive).
    pub election_max: Duration,
}

impl Default for QuorumTimeouts {
    /// Kafka's 1000 ms, up to twice that to spread the candidates, and a heartbeat every 250 ms.
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(250),
            election_min: Duration::from_millis(1000),
            election_max: Duration::from_millis(2000),
        }
    }
}

impl QuorumTimeouts {
    /// A leader that has not been confirmed by a majority for this long steps down, because the others then elect a new
    /// one. This does not rule out two leaders at once, because a voter that was already a candidate may be elected
    /// sooner. That is safe: an append needs a majority, a read that decides something needs a confirmation, and a
    /// write to ZooKeeper needs the current claim.
    pub fn unconfirmed_max(&self) -> Duration {
        self.election_min * 2
    }

    /// Checks that the timeouts are usable.
    ///
    /// # Errors
    /// `Invalid`: they are not in ascending order (heartbeat, `election_min`, `election_max`), or the heartbeat is
    /// shorter than a millisecond.
    pub fn check(&self) -> Result<()> {
        let Self { heartbeat, election_min, election_max } = self;
        if heartbeat.as_millis() > 0 && heartbeat < election_min && election_min < election_max {
            return Ok(());
        }
        let message = format!(
            "invalid timeouts: the heartbeat interval ({} ms) and the minimum and maximum election timeouts ({} and {} ms) \
             must be above 0, and each must be longer than the one before",
            heartbeat.as_millis(),
            election_min.as_millis(),
            election_max.as_millis()
        );
        Err(Error::not_applied(ErrorKind::Invalid, message))
    }
}

impl KraftLogOptions {
    /// Options for the log of `node_id` in cluster `cluster_id`, stored in `data_dir`, with Kafka's limits.
    pub fn new(data_dir: impl Into<PathBuf>, node_id: NodeId, cluster_id: impl Into<String>) -> Self {
        Self {
            data_dir: data_dir.into(),
            node_id,
            cluster_id: cluster_id.into(),
            segment_bytes: SEGMENT_BYTES_DEFAULT,
            snapshot_every: 20 << 20,
            retention_bytes: 100 << 20,
            hold_bytes: 10 << 30,
            sidecar_every: 16 << 20,
            cache: true,
            peers: None,
            announcement: ControllerAnnouncement {
                migration_enabled: false,
                metadata_versions: MetadataVersionRange::production(),
                zookeeper_fingerprint: None,
                zookeeper_reachable: None,
                settings: Default::default(),
            },
        }
    }
}
