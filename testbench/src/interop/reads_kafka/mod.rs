//! We read Kafka's files: every file that real controllers leave is decoded, compared record by record with the output
//! of Kafka's own tool, and replayed to the expected image.

mod changes;
mod keep;
mod kraft_cluster;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::{InteropLab, failed};
use data_directory::on_disk::LogOnDisk;
use diagnostics::Failure;
use kafka_log::FoundQuorumState;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use serde::Serialize;
use testbed::kafka::{KafkaInstallation, KafkaProgram, TestedRelease};
use tokio::time::{Instant, sleep};

use self::changes::ToolListings;
use self::kraft_cluster::{CONTROLLER, KraftCluster, VoterStorage};
use super::PartFindings;
use super::agreement::{DumpAgreement, compare_dumps, log_files};

/// Record types that both releases must have written, each in its newest version.
const TYPES: [(&str, i64); 24] = [
    ("ACCESS_CONTROL_ENTRY_RECORD", 0),
    ("BEGIN_TRANSACTION_RECORD", 0),
    ("BROKER_REGISTRATION_CHANGE_RECORD", 0),
    ("BROKER_REGISTRATION_CHANGE_RECORD", 1),
    ("CLIENT_QUOTA_RECORD", 0),
    ("CONFIG_RECORD", 0),
    ("DELEGATION_TOKEN_RECORD", 0),
    ("END_TRANSACTION_RECORD", 0),
    ("FEATURE_LEVEL_RECORD", 0),
    ("KRAFT_VERSION", 0),
    ("KRAFT_VOTERS", 0),
    ("LEADER_CHANGE", 0),
    ("NO_OP_RECORD", 0),
    ("PRODUCER_IDS_RECORD", 0),
    ("REGISTER_CONTROLLER_RECORD", 0),
    ("REMOVE_ACCESS_CONTROL_ENTRY_RECORD", 0),
    ("REMOVE_DELEGATION_TOKEN_RECORD", 0),
    ("REMOVE_TOPIC_RECORD", 0),
    ("REMOVE_USER_SCRAM_CREDENTIAL_RECORD", 0),
    ("SNAPSHOT_FOOTER", 0),
    ("SNAPSHOT_HEADER", 0),
    ("TOPIC_RECORD", 0),
    ("UNREGISTER_BROKER_RECORD", 0),
    ("USER_SCRAM_CREDENTIAL_RECORD", 0),
];

/// The same, for Kafka 3.9 only.
const TYPES_3_9: [(&str, i64); 4] = [
    ("PARTITION_CHANGE_RECORD", 1),
    ("PARTITION_RECORD", 1),
    ("REGISTER_BROKER_RECORD", 3),
    ("ZK_MIGRATION_STATE_RECORD", 0),
];

/// The same, for Kafka 4.4 only.
const TYPES_4: [(&str, i64); 6] = [
    ("BROKER_REGISTRATION_CHANGE_RECORD", 3),
    ("CLEAR_ELR_RECORD", 0),
    ("PARTITION_CHANGE_RECORD", 2),
    ("PARTITION_RECORD", 2),
    ("REGISTER_BROKER_RECORD", 4),
    ("UNREGISTER_CONTROLLER_RECORD", 0),
];

/// How long it may take until a log grows because of a change.
const GROWTH_MAX: Duration = Duration::from_secs(60);

/// What was read from one release.
#[derive(Default, Serialize)]
struct ReleaseReading {
    clusters: usize,
    files: usize,
    segments: usize,
    snapshots: usize,
    batches: u64,
    records: u64,
    types: BTreeMap<String, u64>,
    unknown: u64,
    differences: usize,
    images_compared: usize,
    #[serde(skip)]
    versions: BTreeSet<(String, i64)>,
}

pub(super) async fn run(lab: &InteropLab, keep: Option<&Path>) -> Result<PartFindings, Failure> {
    let mut findings = PartFindings::new();
    let mut fields = BTreeMap::new();
    for release in [TestedRelease::V3_9, TestedRelease::V4] {
        let kafka = lab.install_kafka(release).await?;
        let mut read = ReleaseReading::default();
        for quorum in [VoterStorage::Static, VoterStorage::Dynamic] {
            let name = format!("{release}-{}", quorum.name());
            lab.note(format_args!("Kafka {release}, voters {}: a cluster is started and changed", quorum.name()));
            let (data_dir, listed) = write_log(lab, &kafka, &name, quorum).await?;
            lab.note(format_args!("reading {name}"));
            let found = read_all(lab, &kafka, &name, (&data_dir, quorum), &mut read, &mut findings).await?;
            compare_images(lab, &name, &data_dir, &listed, &mut read, &mut findings)?;
            check_quorum_state(&name, &data_dir, quorum, &mut findings);
            if let Some(keep) = keep {
                keep::keep(&keep.join(&name), &data_dir, &found)?;
            }
        }
        report_missing(release, &read, &mut findings);
        findings.count_checks("`dump-log` shows a record of Kafka's log as Kafka's tool does", read.records);
        findings.add_line(format!(
            "Kafka {release}: {} clusters, {} segments and {} snapshots, {} batches, {} records of {} types, {} unknown, \
             {} differences, {} images compared",
            read.clusters,
            read.segments,
            read.snapshots,
            read.batches,
            read.records,
            read.types.len(),
            read.unknown,
            read.differences,
            read.images_compared
        ));
        fields.insert(release.to_string(), read);
    }
    findings.add_field("reads", fields);
    Ok(findings)
}

/// Makes a cluster write its log, and stops it. With static voters, it is stopped properly after all kinds of changes;
/// with voters in the log, the controller is killed during a change.
async fn write_log(
    lab: &InteropLab,
    kafka: &KafkaInstallation,
    name: &str,
    quorum: VoterStorage,
) -> Result<(PathBuf, ToolListings), Failure> {
    let mut cluster = KraftCluster::start(lab, kafka, name, quorum).await?;
    let listed = match quorum {
        VoterStorage::Static => {
            changes::make_all_changes(&mut cluster).await?;
            let listed = changes::list_metadata(&cluster).await?;
            for broker in &mut cluster.brokers {
                broker.stop().await.map_err(failed("a broker does not stop"))?;
            }
            cluster.controller.stop().await.map_err(failed("a controller does not stop"))?;
            listed
        }
        VoterStorage::Dynamic => {
            changes::make_few_changes(&cluster).await?;
            if kafka.release() == TestedRelease::V4 {
                changes::cycle_controller(&cluster).await?;
            }
            let listed = changes::list_metadata(&cluster).await?;
            kill_amid_a_change(&mut cluster).await?;
            listed
        }
    };
    Ok((cluster.data_dir(), listed))
}

/// Kills the controller as soon as a large change reaches its log.
async fn kill_amid_a_change(cluster: &mut KraftCluster) -> Result<(), Failure> {
    let data_dir = cluster.data_dir();
    let before = log_size(&data_dir)?;
    let large = ["--create", "--topic", "large", "--partitions", "500", "--replication-factor", "2"];
    let grown = async {
        let deadline = Instant::now() + GROWTH_MAX;
        // More than an idle log grows.
        while log_size(&data_dir)? < before + 20_000 {
            if Instant::now() > deadline {
                return Err(Failure::failed("the log of a controller does not grow under a change"));
            }
            sleep(Duration::from_millis(2)).await;
        }
        Ok(())
    };
    // The tool waits for an answer that never comes; it is killed at the end of this scope.
    tokio::select! {
        grown = grown => grown?,
        done = cluster.run_tool(KafkaProgram::Topics, &large) => drop(done?),
    }
    cluster.controller.kill();
    Ok(())
}

fn log_size(data_dir: &Path) -> Result<u64, Failure> {
    let sizes = log_files(data_dir, ".log")?.into_iter().map(|file| fs::metadata(&file).map_or(0, |found| found.len()));
    Ok(sizes.sum())
}

/// Runs both tools on every file.
async fn read_all(
    lab: &InteropLab,
    kafka: &KafkaInstallation,
    name: &str,
    (data_dir, quorum): (&Path, VoterStorage),
    read: &mut ReleaseReading,
    findings: &mut PartFindings,
) -> Result<Vec<DumpAgreement>, Failure> {
    let segments = log_files(data_dir, ".log")?;
    let mut files = log_files(data_dir, ".checkpoint")?;
    // Kafka 4 writes its first records to a snapshot at offset 0 instead.
    files.extend([data_dir.join("bootstrap.checkpoint")].into_iter().filter(|file| file.exists()));
    // If it is killed early, there is no second segment.
    let needed = if quorum == VoterStorage::Static { 2 } else { 1 };
    if segments.len() < needed || files.len() < needed {
        let counts = format!("{} segments and {} snapshots", segments.len(), files.len());
        findings.add_not_run(format!("{name}: there were only {counts}"));
    }
    read.clusters += 1;
    read.segments += segments.len();
    read.snapshots += files.len();
    files.extend(segments);
    let found = compare_dumps(kafka, &files).await?;
    for DumpAgreement { file, theirs, unknown, differences } in &found {
        let file = file.strip_prefix(lab.path()).unwrap_or(file).display().to_string();
        read.files += 1;
        read.batches += theirs.batches.len() as u64;
        read.records += theirs.records();
        read.unknown += unknown;
        read.differences += differences.len();
        read.versions.extend(theirs.kinds());
        for (kind, count) in theirs.types() {
            *read.types.entry(kind).or_default() += count;
        }
        if *unknown > 0 {
            findings.add_problem(format!("{file}: {unknown} records have unknown types or versions"));
        }
        for difference in differences {
            findings.add_problem(format!("{file}: {difference}"));
        }
    }
    Ok(found)
}

/// Checks that the newest snapshot and the log after it give the same image as the whole log, and that it has what the
/// tools listed.
fn compare_images(
    lab: &InteropLab,
    name: &str,
    data_dir: &Path,
    listed: &ToolListings,
    read: &mut ReleaseReading,
    findings: &mut PartFindings,
) -> Result<(), Failure> {
    let from_newest = LogOnDisk::read(data_dir, None)?;
    let whole = lab.create_folder(&format!("{name}-whole"))?;
    copy_without_later_snapshots(data_dir, &whole)?;
    let from_start = LogOnDisk::read(&whole, None)?;
    read.images_compared += 1;
    let problem = format!("{name}: the log ends at {:?} or at {:?}", from_newest.end, from_start.end);
    findings.check(
        "the log has the same end with and without its snapshots",
        from_newest.end == from_start.end,
        problem,
    );
    let parts = unlike_parts(&from_newest.image, &from_start.image).join(", ");
    findings.check(
        "the log gives the same image with and without its snapshots",
        from_newest.image.same_metadata(&from_start.image),
        format!("{name}: the newest snapshot and the whole log give different images: {parts}"),
    );
    let mut topics: Vec<String> = from_newest.image.topics().iter().map(|(_, name)| name.to_string()).collect();
    topics.sort();
    // The topic that was being created at the kill did not exist when the tools were run.
    topics.retain(|topic| topic != "large" || listed.topics.contains(topic));
    let problem = format!("{name}: Kafka lists the topics {:?}, our image has {topics:?}", listed.topics);
    findings.check("our image has the topics that Kafka lists", topics == listed.topics, problem);
    let acls = from_newest.image.acls().len();
    let problem = format!("{name}: Kafka lists {} access control entries, our image has {acls}", listed.acls);
    findings.check("our image has as many access control entries as Kafka lists", acls == listed.acls, problem);
    Ok(())
}

/// Copies the log to another data directory, without any snapshot except the one that it begins with.
fn copy_without_later_snapshots(data_dir: &Path, into: &Path) -> Result<(), Failure> {
    let partition = into.join("__cluster_metadata-0");
    let copy = |files: &[PathBuf]| -> std::io::Result<()> {
        fs::create_dir(&partition)?;
        for file in files {
            fs::copy(file, partition.join(file.file_name().unwrap_or_default()))?;
        }
        Ok(())
    };
    let mut files = log_files(data_dir, ".log")?;
    files.extend(log_files(data_dir, "00000000000000000000-0000000000.checkpoint")?);
    copy(&files).map_err(|error| Failure::failed(format!("can't copy a log into {}", into.display())).because(&error))
}

fn unlike_parts(one: &MetadataImage, other: &MetadataImage) -> Vec<&'static str> {
    let parts = [
        ("features", one.features() == other.features()),
        ("registrations", one.cluster() == other.cluster()),
        ("topics", one.topics() == other.topics()),
        ("configs", one.configs() == other.configs()),
        ("quotas", one.quotas() == other.quotas()),
        ("producer ids", one.producer_id() == other.producer_id()),
        ("access control entries", one.acls() == other.acls()),
        ("credentials", one.scram() == other.scram()),
        ("tokens", one.tokens() == other.tokens()),
    ];
    parts.into_iter().filter(|(_, same)| !same).map(|(part, _)| part).collect()
}

/// Checks that the file names the controller as the leader, and the voters.
fn check_quorum_state(name: &str, data_dir: &Path, quorum: VoterStorage, findings: &mut PartFindings) {
    let found = match FoundQuorumState::read(&data_dir.join("__cluster_metadata-0").join("quorum-state")) {
        Ok(found) => found,
        Err(error) => return findings.add_problem(format!("{name}: {error}")),
    };
    let me = NodeId(CONTROLLER);
    let (version, voters) = match quorum {
        VoterStorage::Static => (0, vec![me]),
        VoterStorage::Dynamic => (1, Vec::new()),
    };
    let as_expected = found.version == version && found.voters == voters && found.leader == Some(me);
    let problem = format!("{name}: quorum-state has unexpected content: {found:?}");
    findings.check("quorum-state names the leader and the voters", as_expected && found.leader_epoch.0 >= 1, problem);
}

/// Record types that were not in the files have not been tested.
fn report_missing(release: TestedRelease, read: &ReleaseReading, findings: &mut PartFindings) {
    let of_release: &[(&str, i64)] = if release == TestedRelease::V4 { &TYPES_4 } else { &TYPES_3_9 };
    for (kind, version) in TYPES.iter().chain(of_release) {
        if !read.versions.contains(&((*kind).to_owned(), *version)) {
            findings.add_not_run(format!("Kafka {release} wrote no {kind} of version {version} that could be read"));
        }
    }
}
