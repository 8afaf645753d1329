//! Compares both log tools on the same files: Kafka's, and our `dump-log` as an operator runs it.

use std::fs;
use std::path::{Path, PathBuf};

use cluster::failed;
use diagnostics::Failure;
use testbed::kafka::dump_comparison::{DumpSummary, differences, kafkas, ours};
use testbed::kafka::{KafkaInstallation, TestedRelease};
use testbed::subprocess::{RUN_MAX, this_program};

/// The comparison of the two tools' output.
pub(super) struct DumpAgreement {
    pub(super) file: PathBuf,
    pub(super) theirs: DumpSummary,
    /// Number of records whose type we only know by its number.
    pub(super) unknown: u64,
    /// The differences between the tools.
    pub(super) differences: Vec<String>,
}

/// The files of a data directory's metadata log with this ending, in order.
pub(super) fn log_files(data_dir: &Path, end: &str) -> Result<Vec<PathBuf>, Failure> {
    let partition = data_dir.join("__cluster_metadata-0");
    let entries = fs::read_dir(&partition).and_then(|entries| entries.collect::<Result<Vec<_>, _>>());
    let entries =
        entries.map_err(|error| Failure::failed(format!("can't list {}", partition.display())).because(&error))?;
    let mut files: Vec<PathBuf> = entries.iter().map(fs::DirEntry::path).collect();
    files.retain(|file| file.file_name().is_some_and(|name| name.to_string_lossy().ends_with(end)));
    files.sort();
    Ok(files)
}

/// Runs both tools on the files.
pub(super) async fn compare_dumps(kafka: &KafkaInstallation, files: &[PathBuf]) -> Result<Vec<DumpAgreement>, Failure> {
    let dumps = kafka.dump_files(files).await.map_err(failed("Kafka does not read a log"))?;
    let mut agreements = Vec::new();
    for (file, dump) in files.iter().zip(&dumps) {
        let release = kafka.release();
        let theirs = kafkas(release, dump).map_err(failed("can't parse Kafka's dump of a log"))?;
        let ours = run_our_dump(release, file).await?;
        let differences = differences(&theirs, &ours);
        agreements.push(DumpAgreement { file: file.clone(), theirs, unknown: ours.unknown, differences });
    }
    Ok(agreements)
}

/// The summary of what `dump-log` prints for a file, with the same details as Kafka's tool of this release. Files with
/// damage or unknown records are included: their lines show it.
async fn run_our_dump(release: TestedRelease, file: &Path) -> Result<DumpSummary, Failure> {
    let size = fs::metadata(file)
        .map_err(|error| Failure::failed(format!("can't look at {}", file.display())).because(&error))?;
    let mut command = this_program("dump-log")?;
    command.arg("--show-secrets").arg(file);
    let output = tokio::time::timeout(RUN_MAX, command.output())
        .await
        .map_err(|_| Failure::failed("dump-log took too long").why(format!("longer than {} s", RUN_MAX.as_secs())))?
        .map_err(|error| Failure::failed("can't run dump-log").because(&error))?;
    let said = String::from_utf8_lossy(&output.stdout);
    ours(release, &said, size.len()).map_err(failed("can't parse the output of dump-log"))
}
