//! Kafka 3.9 boots from an exported directory, even if the export was killed on the way.

use std::path::Path;
use std::time::{Duration, Instant};

use cluster::{InteropLab, ScenarioRun};
use control_protocol::explain_store_error;
use data_directory::random_ids::generate_bytes;
use diagnostics::Failure;
use kafka_log::{DirectoryOccupancy, occupancy};
use testbed::kafka::TestedRelease;
use testbed::subprocess::{end, run_to_success};
use tokio::time::sleep;

use crate::interop::PartFindings;
use crate::interop::boot::BootedCluster;
use crate::interop::source::{ExportResult, SourceCluster};

/// Number of times to kill the export.
const KILLS: u32 = 3;

/// Maximum number of attempts, because the export may finish before it is killed.
const TRIES_MAX: u32 = 40;

/// A real cluster is filled, stopped and exported by a process that is killed three times at random moments. Then Kafka
/// 3.9's controller and brokers start with the result, and everything must be there, including data.
///
/// # Errors
/// A step can't be run. Problems are in the findings.
pub(super) async fn run(lab: &InteropLab, quick: bool, findings: &mut PartFindings) -> Result<(), Failure> {
    let kafka = lab.install_kafka(TestedRelease::V3_9).await?;
    let (brokers, partitions) = if quick { (1, 4) } else { (3, 12) };
    let run = ScenarioRun::new(lab, "exported", false)?;
    let source = SourceCluster::start(&run, TestedRelease::V3_9, &kafka, brokers, partitions).await?;
    source.stop().await?;
    let exported = kill_and_finish(lab, &source, findings).await?;
    lab.note("booting Kafka 3.9 on it");
    let mut booted = BootedCluster::start(&source.boot(&kafka, &exported)).await?;
    booted.compare(&source.expected(&exported.object), &source.made, "after the kills", findings).await?;
    booted.stop().await?;
    let shown = source.before.counts();
    findings.add_line(format!(
        "a controller and {brokers} brokers of Kafka {} boot from an export that was killed {KILLS} times: {} records, and {} \
         things that its tools show as before",
        kafka.release(),
        exported.object["records"],
        shown.values().sum::<usize>(),
    ));
    findings.add_field("boot_records", &exported.object["records"]);
    findings.add_field("boot_shown", shown);
    Ok(())
}

/// Exports once undisturbed, without changing the brokers' directories, to find out how long this takes and what it
/// writes. Then exports with three kills, and finally to the end.
async fn kill_and_finish(
    lab: &InteropLab,
    source: &SourceCluster<'_>,
    findings: &mut PartFindings,
) -> Result<ExportResult, Failure> {
    let folder = lab.create_folder("exports")?;
    let dir = folder.join("controller");
    let measured = folder.join("measured");
    let started = Instant::now();
    run_to_success("the export alone", source.build_command(&measured, &[])?).await?;
    let takes = started.elapsed();
    lab.note(format_args!("killing the export {KILLS} times (it takes {:.2} s)", takes.as_secs_f64()));
    let mut kills = 0;
    let mut begun = 0;
    for _ in 0..TRIES_MAX {
        if kills == KILLS {
            break;
        }
        let mut child = source
            .build_command(&dir, &["--convert-brokers"])?
            .spawn()
            .map_err(|error| Failure::failed("can't run this program again").because(&error))?;
        // Kill the last one as soon as it starts to write, which only takes milliseconds; kill the others at any
        // moment.
        if kills + 1 < KILLS {
            sleep(draw_moment(takes)?).await
        } else {
            wait_until_writing(&dir, takes).await
        }
        end(&mut child).await;
        match occupancy(&dir).map_err(explain_store_error)? {
            DirectoryOccupancy::Free => kills += 1,
            DirectoryOccupancy::Begun => {
                kills += 1;
                begun += 1;
            }
            // It finished before the kill, so delete the result and export again.
            DirectoryOccupancy::Formatted(_) => remove(&dir)?,
            DirectoryOccupancy::Foreign(name) => {
                findings.add_problem(format!("after a kill {} holds {name}, which is not recognized", dir.display()));
                remove(&dir)?;
            }
        }
    }
    if kills < KILLS {
        findings.add_not_run(format!("of {TRIES_MAX} exports only {kills} were killed before they were done"));
    }
    findings.count_checks("a killed export leaves a directory that the next one recognizes", kills);
    findings.add_field("kills", kills);
    findings.add_field("kills_while_writing", begun);
    let object =
        run_to_success("the export after the kills", source.build_command(&dir, &["--convert-brokers"])?).await?;
    Ok(ExportResult { dir, object })
}

/// Waits until a directory is being written to, but at most twice as long as the whole export takes.
async fn wait_until_writing(dir: &Path, takes: Duration) {
    let deadline = Instant::now() + takes * 2;
    while !matches!(occupancy(dir), Ok(DirectoryOccupancy::Begun | DirectoryOccupancy::Formatted(_)))
        && Instant::now() < deadline
    {
        tokio::task::yield_now().await;
    }
}

/// A random moment within this duration.
fn draw_moment(takes: Duration) -> Result<Duration, Failure> {
    let mut bytes = [0; 2];
    generate_bytes(&mut bytes)?;
    Ok(takes.mul_f64(f64::from(u16::from_be_bytes(bytes)) / f64::from(u16::MAX)))
}

fn remove(dir: &Path) -> Result<(), Failure> {
    std::fs::remove_dir_all(dir)
        .map_err(|error| Failure::failed(format!("can't remove {}", dir.display())).because(&error))
}
