//! Long runs: topics are created and deleted all the time, and the controllers' memory and disk use must stay within
//! bounds.

use std::path::Path;
use std::time::{Duration, Instant};

use diagnostics::Failure;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use serde::Serialize;
use testbed::kafka::KafkaConnection;

use super::journey::FleetMigration;

/// Number of topics that are created together, and deleted once the next ones exist.
const TOPICS: usize = 20;
const PARTITIONS: i32 = 10;

/// The newest request version without fields that are not needed here.
const CREATE_TOPICS_VERSION: i16 = 5;
const DELETE_TOPICS_VERSION: i16 = 5;

/// How often to measure the controllers.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// How often to report the measurements.
const SAY_EVERY: Duration = Duration::from_secs(60);

/// Limit for a controller's directory, in MiB: Kafka's `metadata.max.retention.bytes` and a segment for Kafka's log,
/// two segments for Raft's, and the cache. Snapshots come on top.
const DISK_MIB_MAX: u64 = 100 + 64 + 2 * 64 + 10;
const SNAPSHOTS_MAX: u64 = 4;

/// What was measured while topics were created and deleted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub(crate) struct SoakReport {
    pub(crate) seconds: f64,
    /// Number of partitions that were created. All but the last 200 were deleted again.
    pub(crate) partitions: u64,
    /// The largest size of a controller's directory, in MiB. The limit is higher if snapshots are larger.
    pub(crate) disk_mib: u64,
    pub(crate) disk_mib_max: u64,
    /// The largest number of files in it.
    pub(crate) files: u64,
    /// The most memory that a controller had used after a tenth of the time, and at the end, in MiB.
    pub(crate) memory_mib: [u64; 2],
}

/// Size and number of the files in a directory, and the size of its largest snapshot.
#[derive(Debug, Clone, Copy, Default)]
struct DiskUsage {
    bytes: u64,
    files: u64,
    snapshot: u64,
}

impl DiskUsage {
    /// Files that are deleted meanwhile are left out.
    fn of(directory: &Path) -> Self {
        let mut all = Self::default();
        for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            let found = if metadata.is_dir() {
                Self::of(&entry.path())
            } else {
                let is_snapshot = entry.path().extension().is_some_and(|extension| extension == "checkpoint");
                let snapshot = if is_snapshot { metadata.len() } else { 0 };
                Self { bytes: metadata.len(), files: 1, snapshot }
            };
            all.bytes += found.bytes;
            all.files += found.files;
            all.snapshot = all.snapshot.max(found.snapshot);
        }
        all
    }
}

fn names(round: u64) -> Vec<TopicName> {
    let name = |number| TopicName(StrBytes::from_string(format!("comes-and-goes-{round}-{number}")));
    (0..TOPICS).map(name).collect()
}

/// Creates the topics of this round, and deletes those of the previous one.
async fn change(at: &str, round: u64) -> Result<(), Failure> {
    let mut connection = KafkaConnection::open(at).await?;
    let topic =
        |name| CreatableTopic::default().with_name(name).with_num_partitions(PARTITIONS).with_replication_factor(3);
    let topics = names(round).into_iter().map(topic).collect();
    let create = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(30_000);
    let made = connection.ask(&create, CREATE_TOPICS_VERSION).await?;
    if let Some(refused) = made.topics.iter().find(|topic| topic.error_code != 0) {
        return Err(Failure::failed(format!("{} was not made: error {}", refused.name.0, refused.error_code)));
    }
    let Some(before) = round.checked_sub(1) else { return Ok(()) };
    let delete = DeleteTopicsRequest::default().with_topic_names(names(before)).with_timeout_ms(30_000);
    let gone = connection.ask(&delete, DELETE_TOPICS_VERSION).await?;
    match gone.responses.iter().find(|topic| topic.error_code != 0) {
        Some(refused) => Err(Failure::failed(format!("a topic was not deleted: error {}", refused.error_code))),
        None => Ok(()),
    }
}

impl FleetMigration<'_> {
    /// Creates and deletes topics for this many minutes. The controllers must stay within their limits, and all brokers
    /// must be up to date at the end.
    pub(super) async fn hold(&mut self, minutes: u32) -> Result<(), Failure> {
        let whole = Duration::from_secs(60) * minutes;
        self.shell.note(format_args!("creating and deleting topics for {minutes} minutes"));
        let began = Instant::now();
        let mut looked = Instant::now();
        let mut said = Instant::now();
        let mut held = SoakReport::default();
        for round in 0.. {
            if began.elapsed() >= whole {
                break;
            }
            let (leader, _) = self.wait_for_leader(None).await?;
            let at = self.controllers.for_clients(leader).unwrap_or_default();
            change(&at, round).await.map_err(|reason| Failure::failed("topics can't come and go").because(&reason))?;
            held.partitions += TOPICS as u64 * u64::from(PARTITIONS.unsigned_abs());
            held.seconds = began.elapsed().as_secs_f64();
            if looked.elapsed() < LOOK_EVERY {
                continue;
            }
            looked = Instant::now();
            let memory = self.controllers.peak_mib().unwrap_or_default();
            let is_early = began.elapsed() * 10 < whole;
            held.memory_mib = if is_early { [memory; 2] } else { [held.memory_mib[0].max(1), memory] };
            for found in self.controllers.directories().iter().map(|directory| DiskUsage::of(directory)) {
                held.disk_mib = held.disk_mib.max(found.bytes >> 20);
                held.files = held.files.max(found.files);
                held.disk_mib_max = held.disk_mib_max.max(DISK_MIB_MAX + SNAPSHOTS_MAX * (found.snapshot >> 20));
            }
            if said.elapsed() > SAY_EVERY {
                said = Instant::now();
                self.shell.note(format_args!(
                    "after {:.0} s and {} partitions a controller has used at most {memory} MiB of memory and {} MiB of disk, in {} files",
                    held.seconds, held.partitions, held.disk_mib, held.files
                ));
            }
        }
        self.report.held = Some(held);
        if held.disk_mib > held.disk_mib_max {
            let why = format!("{} MiB instead of at most {}", held.disk_mib, held.disk_mib_max);
            return Err(Failure::failed("a controller keeps too much on its disk").why(why));
        }
        self.wait_for_full_state("topics have been created and deleted").await.map(drop)
    }
}
