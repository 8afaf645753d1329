//! Kafka's `DumpLogSegments`, of each release, reads our files like `dump-log`: of a log that is being written, of one
//! whose controller was killed, and of one that was closed, with segments, snapshots and the bootstrap file.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::InteropLab;
use control_protocol::explain_store_error;
use diagnostics::Failure;
use kafka_config::Properties;
use metadata_core::id::NodeId;
use metadata_core::log::{AppendRequest, MetadataLog as _};
use metadata_core::record::{ConfigRecord, VersionedRecord};
use metadata_core::store::TransactionPart;
use serde::Serialize;
use stand_ins::change::make_random_changes;
use stand_ins::seed::{ClusterBlueprint, HeldBrokers, SeedManifest};
use store_kraft::{KraftLog, KraftLogOptions, SEGMENT_BYTES_MIN};
use testbed::kafka::dump_comparison::TYPES_OF_OURS;
use testbed::kafka::{KafkaInstallation, TestedRelease};
use testbed::subprocess::{
    controller_command, end, find_own_program, run_to_success, this_program, wait_for_dual_write,
};
use tokio::process::Child;
use zk_session::config::ZkSettings;

use super::super::PartFindings;
use super::super::agreement::{DumpAgreement, compare_dumps, log_files};

/// The size of the cluster, and the number of changes.
struct DumpSize {
    topics: &'static str,
    changes: u64,
}

const SMALL: DumpSize = DumpSize { topics: "30", changes: 500 };
const FULL: DumpSize = DumpSize { topics: "300", changes: 3000 };

/// Number of changes while files are copied and the controller is killed: more than can be made.
const WITHOUT_END: u64 = 1_000_000;

/// Additional record types in the log if brokers are alive.
const TYPES_OF_BROKERS: [&str; 2] = ["BROKER_REGISTRATION_CHANGE_RECORD", "REGISTER_BROKER_RECORD"];

/// A log, captured in a certain state.
struct DumpedLog {
    state: &'static str,
    files: Vec<PathBuf>,
    /// Whether its last batch may be incomplete.
    may_be_torn: bool,
}

/// The results of one release for all states.
#[derive(Default, Serialize)]
struct DumpTotals {
    files: usize,
    batches: u64,
    records: u64,
    types: usize,
    torn: usize,
    unknown: u64,
    differences: usize,
}

/// Runs the tools of each release, and adds the findings.
pub(super) async fn run(lab: &InteropLab, quick: bool, findings: &mut PartFindings) -> Result<(), Failure> {
    let releases: &[TestedRelease] =
        if quick { &[TestedRelease::V3_9] } else { &[TestedRelease::V3_9, TestedRelease::V4] };
    let mut kafkas = Vec::new();
    for release in releases {
        kafkas.push(lab.install_kafka(*release).await?);
    }
    let zookeeper = lab.start_zookeeper().await?;
    let folder = lab.create_folder("dumps")?;
    let size = if quick { SMALL } else { FULL };
    lab.note("a cluster is seeded, migrated, changed, killed and closed, for Kafka's log tools to read");
    let cluster = SeededCluster::seed(&zookeeper.address(), &folder, &size).await?;
    let found = capture_states(&cluster, &folder, &size).await?;
    let mut fields = BTreeMap::new();
    for kafka in &kafkas {
        let told = ask(kafka, &found, findings).await?;
        findings.add_line(format!(
            "DumpLogSegments of Kafka {}: {} files, {} batches, {} records of {} types, {} torn ends, {} differences",
            kafka.release(),
            told.files,
            told.batches,
            told.records,
            told.types,
            told.torn,
            told.differences
        ));
        fields.insert(kafka.release().to_string(), told);
    }
    findings.add_field("dumps", fields);
    Ok(())
}

async fn ask(
    kafka: &KafkaInstallation,
    found: &[DumpedLog],
    findings: &mut PartFindings,
) -> Result<DumpTotals, Failure> {
    let mut told = DumpTotals::default();
    let mut types: BTreeMap<String, u64> = BTreeMap::new();
    for DumpedLog { state, files, may_be_torn } in found {
        let place = format!("Kafka {}, {state} log", kafka.release());
        for DumpAgreement { file, theirs, unknown, differences } in compare_dumps(kafka, files).await? {
            let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
            told.files += 1;
            told.batches += theirs.batches.len() as u64;
            told.records += theirs.records();
            told.unknown += unknown;
            told.differences += differences.len();
            told.torn += usize::from(theirs.torn_bytes > 0);
            if theirs.torn_bytes > 0 && !may_be_torn {
                findings
                    .add_problem(format!("{place}: {name}: {} bytes at its end are not a batch", theirs.torn_bytes));
            }
            findings.check("a file has batches", !theirs.batches.is_empty(), format!("{place}: {name} has no batch"));
            check_dumps(findings, &format!("{place}: {name}"), differences);
            for (kind, count) in theirs.types() {
                *types.entry(kind).or_default() += count;
            }
        }
    }
    told.types = types.len();
    findings.count_checks("Kafka's tool shows a record of our log as `dump-log` does", told.records);
    let expected = TYPES_OF_OURS.iter().chain(&TYPES_OF_BROKERS);
    let missing: Vec<_> = expected.filter(|name| !types.contains_key(**name)).collect();
    let problem = format!("Kafka {}: the logs had no records of the types {missing:?}", kafka.release());
    findings.check("the logs have every type of record", missing.is_empty(), problem);
    Ok(told)
}

fn check_dumps(findings: &mut PartFindings, place: &str, differences: Vec<String>) {
    for difference in differences {
        findings.add_problem(format!("{place}: {difference}"));
    }
}

/// Copies of the log while it is written, after a kill, and after it was closed, and the closed log itself.
async fn capture_states(cluster: &SeededCluster, folder: &Path, size: &DumpSize) -> Result<Vec<DumpedLog>, Failure> {
    // The brokers live as long as the first controller, so that it registers and unfences them.
    let held = cluster.hold_brokers().await?;
    let mut controller = cluster.start()?;
    let result = write_and_kill(cluster, &mut controller, folder, size).await;
    end(&mut controller).await;
    held.release().await;
    let mut found = result?;

    // This repairs what the kill left behind, and closes the log.
    let mut command = controller_command(&find_own_program()?, &cluster.config, &Properties::new(), &cluster.data_dir)?;
    command.args(["--until", "dual-write", "--unserved-brokers"]);
    run_to_success("migrate after the kill", command).await?;
    cluster.grow().await?;
    let segments = log_files(&cluster.data_dir, ".log")?;
    let snapshots = log_files(&cluster.data_dir, ".checkpoint")?;
    if segments.len() < 2 || snapshots.is_empty() {
        let counts = format!("{} segments, {} snapshots", segments.len(), snapshots.len());
        return Err(Failure::failed("the closed log is not what was to be read").why(counts));
    }
    let mut files = [segments, snapshots].concat();
    files.push(cluster.data_dir.join("bootstrap.checkpoint"));
    found.push(DumpedLog { state: "closed", files, may_be_torn: false });
    Ok(found)
}

async fn write_and_kill(
    cluster: &SeededCluster,
    controller: &mut Child,
    folder: &Path,
    size: &DumpSize,
) -> Result<Vec<DumpedLog>, Failure> {
    wait_for_dual_write(&cluster.data_dir, controller).await?;
    make_random_changes(&cluster.data_dir, size.changes, 70).await?;
    let (_, live) = tokio::join!(make_random_changes(&cluster.data_dir, WITHOUT_END, 71), async {
        // Changes are in progress, so the copy is a log in the middle of them.
        tokio::time::sleep(Duration::from_millis(1500)).await;
        let live = copy_files(&log_files(&cluster.data_dir, ".log")?, &folder.join("live"));
        tokio::time::sleep(Duration::from_millis(300)).await;
        end(controller).await;
        live
    });
    let killed = copy_files(&log_files(&cluster.data_dir, ".log")?, &folder.join("killed"))?;
    Ok(vec![
        DumpedLog { state: "live", files: live?, may_be_torn: true },
        DumpedLog { state: "killed", files: killed, may_be_torn: true },
    ])
}

/// Copies files to a new folder.
fn copy_files(files: &[PathBuf], into: &Path) -> Result<Vec<PathBuf>, Failure> {
    let copy = || -> std::io::Result<Vec<PathBuf>> {
        fs::create_dir(into)?;
        let mut copies = Vec::new();
        for file in files {
            let copy = into.join(file.file_name().unwrap_or_default());
            fs::copy(file, &copy)?;
            copies.push(copy);
        }
        Ok(copies)
    };
    copy().map_err(|error| Failure::failed(format!("can't copy a log into {}", into.display())).because(&error))
}

/// A seeded cluster in a path of a ZooKeeper, and the data directory for its migration.
struct SeededCluster {
    config: PathBuf,
    data_dir: PathBuf,
    account: SeedManifest,
}

impl SeededCluster {
    async fn seed(zookeeper: &str, folder: &Path, size: &DumpSize) -> Result<Self, Failure> {
        let [config, manifest] = ["kafka.properties", "manifest.json"].map(|name| folder.join(name));
        let mut command = this_program("seed")?;
        command.args(["--zookeeper", &format!("{zookeeper}/dumps"), "--seed", "70", "--topics", size.topics]);
        command.args(["--partitions-per-topic", "3", "--manifest"]).arg(&manifest);
        command.arg("--zookeeper-config-out").arg(&config);
        run_to_success("seed", command).await?;
        let account = fs::read_to_string(&manifest)
            .map_err(|error| Failure::failed("can't read the seed's account").because(&error))?;
        let account: SeedManifest = serde_json::from_str(&account)
            .map_err(|error| Failure::failed("the seed's account is none").because(&error))?;
        Ok(Self { config, data_dir: folder.join("data"), account })
    }

    /// Registers the seed's brokers in ZooKeeper, as if they were running.
    async fn hold_brokers(&self) -> Result<HeldBrokers, Failure> {
        let blueprint =
            ClusterBlueprint::new(self.account.options.clone()).map_err(|error| Failure::failed(error.to_string()))?;
        let settings = ZkSettings::load(&self.config)
            .map_err(|error| Failure::failed("the configuration can't be used").because(&error))?;
        let connector = settings.client.connector()?;
        HeldBrokers::register(connector.as_ref(), blueprint.brokers().collect(), settings.secure_acls).await
    }

    fn start(&self) -> Result<Child, Failure> {
        let mut command = controller_command(&find_own_program()?, &self.config, &Properties::new(), &self.data_dir)?;
        command.arg("--unserved-brokers");
        // Discard the output, because a full pipe would block the process.
        command.stdout(std::process::Stdio::null()).stderr(std::process::Stdio::null());
        command.spawn().map_err(|error| Failure::failed("can't start the controller").because(&error))
    }

    /// Adds records until the log has a second segment, takes a snapshot, and closes the log.
    async fn grow(&self) -> Result<(), Failure> {
        let mut options = KraftLogOptions::new(&self.data_dir, NodeId(3000), &self.account.cluster_id);
        options.segment_bytes = SEGMENT_BYTES_MIN;
        let log = KraftLog::open(options).await.map_err(explain_store_error)?;
        let epoch = log.wait_for_leadership(None).await.map_err(explain_store_error)?.epoch;
        // Long values fill a segment with few records; a string has at most 32 KiB.
        for round in 0.. {
            if log_files(&self.data_dir, ".log")?.len() > 1 {
                break;
            }
            let record = |number: u32| ConfigRecord {
                resource_type: 4,
                resource_name: "1".to_owned(),
                name: format!("long.{round}.{number}"),
                value: Some("x".repeat(30_000)),
                ..Default::default()
            };
            let records = (0..20).map(|number| VersionedRecord::new(record(number), 0)).collect();
            let expected = Some(log.image().position().end_offset);
            log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records })
                .await
                .map_err(explain_store_error)?;
        }
        log.take_snapshot().await.map_err(explain_store_error)?;
        log.shutdown().await.map_err(explain_store_error)?;
        Ok(())
    }
}
