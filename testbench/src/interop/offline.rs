//! A stopped ZooKeeper-mode cluster goes straight to Kafka 4.x.

use cluster::{InteropLab, ScenarioRun, raise_metadata_version};
use diagnostics::Failure;
use testbed::kafka::TestedRelease;

use super::PartFindings;
use super::boot::BootedCluster;
use super::source::SourceCluster;

/// Number of partitions of the largest topic.
const PARTITIONS: i32 = 12;

pub(super) async fn run(lab: &InteropLab, quick: bool) -> Result<PartFindings, Failure> {
    let mut findings = PartFindings::new();
    let sources: &[TestedRelease] =
        if quick { &[TestedRelease::V3_9] } else { &[TestedRelease::V3_9, TestedRelease::V2_4] };
    for source in sources {
        export_and_boot(lab, *source, if quick { 2 } else { 3 }, &mut findings).await?;
    }
    Ok(findings)
}

/// A cluster of an old release is filled, stopped, exported, and served by the newest.
async fn export_and_boot(
    lab: &InteropLab,
    old: TestedRelease,
    brokers: i32,
    findings: &mut PartFindings,
) -> Result<(), Failure> {
    let run = ScenarioRun::new(lab, "offline", false)?;
    let new = lab.install_kafka(TestedRelease::V4).await?;
    let source = SourceCluster::start(&run, old, &new, brokers, PARTITIONS).await?;
    source.stop().await?;
    let exported = source.export(findings).await?;
    lab.note(format_args!("booting Kafka {} on it", new.release()));
    let mut booted = BootedCluster::start(&source.boot(&new, &exported)).await?;
    booted.compare(&source.expected(&exported.object), &source.made, &old.to_string(), findings).await?;
    let level = raise_metadata_version(&new, booted.bootstrap()).await?;
    booted.stop().await?;
    let shown = source.before.counts();
    findings.add_line(format!(
        "Kafka {} serves what Kafka {old} made in ZooKeeper mode: {} records, and {} things that its tools show as before; metadata \
         version then raised to {level}",
        new.release(),
        exported.object["records"],
        shown.values().sum::<usize>(),
    ));
    let of = |field: &str| exported.object[field].clone();
    findings.add_field(
        &format!("from_{old}"),
        serde_json::json!({
            "export_seconds": of("seconds"),
            "records": of("records"),
            "config_changes": of("config_changes"),
            "topic_ids_written": of("without_topic_id").as_array().map_or(0, Vec::len),
            "shown": shown,
            "metadata_version_after_upgrade": level,
        }),
    );
    Ok(())
}
