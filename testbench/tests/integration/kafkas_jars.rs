//! Kafka's own `DumpLogSegments` reads every file that a controller leaves, and finds the same batches and records as
//! our `dump-log`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use metadata_core::id::NodeId;
use metadata_core::log::{AppendRequest, MetadataLog as _};
use metadata_core::record::{ConfigRecord, VersionedRecord};
use metadata_core::store::TransactionPart;
use store_kraft::{KraftLog, KraftLogOptions, SEGMENT_BYTES_MIN};
use testbed::kafka::dump_comparison::{DumpSummary, TYPES_OF_OURS, differences, kafkas, ours};
use testbed::kafka::{KafkaInstallation, TestedRelease};

use crate::harness::{Cluster, RunningController, xtask};

async fn kafka() -> KafkaInstallation {
    tokio::task::spawn_blocking(|| KafkaInstallation::find(TestedRelease::V3_9, &|line| eprintln!("{line}")).unwrap())
        .await
        .unwrap()
}

/// The summaries of a file by both tools.
async fn told(kafka: &KafkaInstallation, file: &Path) -> [DumpSummary; 2] {
    let dump = kafka.dump_files(&[file.to_owned()]).await.unwrap().remove(0);
    let lines = xtask(&["dump-log", "--show-secrets", file.to_str().unwrap()]).await.stdout;
    let size = fs::metadata(file).unwrap().len();
    [kafkas(kafka.release(), &dump).unwrap(), ours(kafka.release(), &lines, size).unwrap()]
}

/// Checks that both tools read the whole file and agree on it. Returns the summary.
async fn both_agree(kafka: &KafkaInstallation, file: &Path) -> DumpSummary {
    let [kafkas, ours] = told(kafka, file).await;
    assert_eq!(differences(&kafkas, &ours), Vec::<String>::new(), "{}", file.display());
    assert_eq!((kafkas.torn_bytes, ours.unknown), (0, 0), "{}", file.display());
    assert!(kafkas.records() > 0, "{}", file.display());
    kafkas
}

/// The files in the data directory with this ending, sorted.
fn files(data_dir: &Path, end: &str) -> Vec<PathBuf> {
    let partition = fs::read_dir(data_dir.join("__cluster_metadata-0")).unwrap();
    let mut files: Vec<_> = partition.map(|entry| entry.unwrap().path()).collect();
    files.retain(|file| file.to_str().unwrap().ends_with(end));
    files.sort();
    files
}

fn options(cluster: &Cluster) -> KraftLogOptions {
    KraftLogOptions::new(cluster.data_dir(), NodeId(3000), &cluster.manifest.cluster_id)
}

/// Makes changes until the log has a second segment, and takes a snapshot.
async fn grow(cluster: &Cluster) {
    let mut options = options(cluster);
    options.segment_bytes = SEGMENT_BYTES_MIN;
    let log = KraftLog::open(options).await.unwrap();
    let epoch = log.wait_for_leadership(None).await.unwrap().epoch;
    // Long values fill a segment with few records; a string has at most 32 KiB.
    for i in 0.. {
        if files(Path::new(&cluster.data_dir()), ".log").len() > 1 {
            break;
        }
        let record = |j: u32| ConfigRecord {
            resource_type: 4,
            resource_name: "1".to_owned(),
            name: format!("long.{i}.{j}"),
            value: Some("x".repeat(30_000)),
            ..Default::default()
        };
        let records = (0..20).map(|j| VersionedRecord::new(record(j), 0)).collect();
        let expected = Some(log.image().position().end_offset);
        log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records }).await.unwrap();
    }
    log.take_snapshot().await.unwrap();
    log.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn kafka_reads_every_file_of_a_migrated_cluster_as_we_do() {
    let kafka = kafka().await;
    let cluster = Cluster::seeded(70).await;
    let running = RunningController::start(&cluster).await;
    cluster.change_at_random(2000, 70).await.unwrap();
    assert_eq!(running.stop().await.code, Some(0));
    grow(&cluster).await;

    let data_dir = PathBuf::from(cluster.data_dir());
    let segments = files(&data_dir, ".log");
    let snapshots = files(&data_dir, ".checkpoint");
    assert!(segments.len() >= 2 && !snapshots.is_empty(), "{segments:?} {snapshots:?}");
    let mut types = BTreeSet::new();
    for segment in &segments {
        types.extend(both_agree(&kafka, segment).await.types().into_keys());
    }
    let missing: Vec<_> = TYPES_OF_OURS.iter().filter(|name| !types.contains(**name)).collect();
    assert!(missing.is_empty(), "{missing:?} of {types:?}");
    for snapshot in &snapshots {
        let types = both_agree(&kafka, snapshot).await.types();
        assert!(types.len() >= 8, "{}: {types:?}", snapshot.display());
    }
    both_agree(&kafka, &data_dir.join("bootstrap.checkpoint")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kafka_reads_what_a_killed_controller_had_committed() {
    let kafka = kafka().await;
    let cluster = Cluster::seeded(71).await;
    let running = RunningController::start(&cluster).await;
    let made = cluster.change_at_random(500, 71).await.unwrap();
    // Kill it while more changes are on their way. They fail with it.
    let (_, ()) = tokio::join!(cluster.change_at_random(50000, 1), async {
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        running.kill().await;
    });

    let segments = files(Path::new(&cluster.data_dir()), ".log");
    let mut found = Vec::new();
    for segment in &segments {
        let [kafkas, ours] = told(&kafka, segment).await;
        assert_eq!(
            differences(&kafkas, &ours),
            Vec::<String>::new(),
            "both tools agree, whether or not the end is torn"
        );
        found.push(kafkas);
    }
    let last = found.iter().flat_map(|told| &told.batches).next_back().unwrap().header["lastOffset"].as_i64().unwrap();
    assert!(last >= made.last_offset, "what was acknowledged and applied is there: {last}");

    // Opening the log truncates a torn end, but fails if that would remove records that the sidecar marks as durable.
    let log = KraftLog::open(options(&cluster)).await.unwrap();
    let torn = log.recovery().torn_kafka_log.is_some();
    log.shutdown().await.unwrap();
    assert_eq!(torn, found.iter().any(|told| told.torn_bytes > 0), "both tools see the torn end");
    let repaired = files(Path::new(&cluster.data_dir()), ".log");
    assert!(repaired.starts_with(&segments), "{repaired:?} {segments:?}");
    for (segment, before) in segments.iter().zip(&found) {
        let now = both_agree(&kafka, segment).await;
        assert!(now.batches.starts_with(&before.batches), "{}", segment.display());
    }
}
