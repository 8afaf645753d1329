//! What an export wrote, or would write, for people and programs.

use std::collections::BTreeMap;
use std::path::PathBuf;

use checks::HOW_TO_RESTORE;
use diagnostics::counted;
use kafka_config::kraft_mode::removed::{SettingAdvice, advice_of_all};
use kafka_config::kraft_mode::{format_redacted_lines, needed_at_start};
use offline::export::{
    CombinedQuorum, ExportPlan, ExportRequest, NamedBrokers, count_records_by_type, list_cautions, list_files,
    list_metadata_dirs, propose_configs,
};
use preflight::DirectoryConversion;
use serde::Serialize;
use serde_json::json;
use terminal::VerbOutcome;

/// A log directory, for programs.
#[derive(Serialize)]
struct DirectoryObject {
    broker: i32,
    path: String,
    directory_id: String,
    replicas: usize,
    /// `done` if it was converted earlier, `converted` if this run has converted it, or else `to do`.
    state: &'static str,
}

#[derive(Serialize)]
struct SettingObject {
    setting: String,
    replacement: Option<String>,
    why: String,
}

/// The verb's outcome.
pub(super) fn report(request: &ExportRequest, plan: &ExportPlan) -> VerbOutcome {
    let image = &plan.prepared.image;
    let checked = &plan.checked_brokers;
    let counts = count_records_by_type(plan);
    let files = list_files(request, plan);
    let total: u64 = counts.values().sum();

    let verb = if request.dry_run { "would write" } else { "wrote" };
    let mut lines = Vec::new();
    let dirs = list_metadata_dirs(request, plan);
    if !dirs.is_empty() {
        lines.push(format!(
            "{verb} {total} metadata records of cluster {} at metadata version {} into {}",
            plan.cluster_id,
            request.metadata_version,
            dirs.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(", ")
        ));
    }
    if !request.combined {
        if !dirs.is_empty() {
            lines.extend(counts.iter().map(|(name, count)| format!("  {name}: {count}")));
        }
        lines.extend(files.iter().map(|file| format!("{verb} {file}")));
    }

    let changes = plan.prepared.config_changes.iter();
    lines.extend(format_section(
        "configs that Kafka 4.x no longer accepts",
        changes.clone().map(|change| format!("{} of {}: {}", change.name, change.resource, change.describe())),
    ));
    lines.extend(format_section(
        "directories that are not in the metadata: Kafka sets them aside when it starts",
        checked.strays.iter().cloned(),
    ));
    lines.extend(format_section(
        "topics of which brokers have messages, and ZooKeeper has nothing",
        checked.lost_topics.iter().map(|topic| format!("{topic}: {HOW_TO_RESTORE}")),
    ));

    let without_topic_id =
        checked.without_topic_id.iter().map(|missing| format!("{}/{}", missing.dir.display(), missing.replica));
    if !request.converts() {
        lines.extend(format_section(
            "replicas without partition.metadata, which Kafka would set aside (--convert-brokers writes it)",
            without_topic_id.clone(),
        ));
    }
    lines.extend(format_section("worth knowing", checked.notes.iter().chain(&plan.warnings).cloned()));

    let advice = advice_of_all(plan.brokers.configs.iter().map(|(_, config)| config));
    lines.extend(format_section("settings that are no longer accepted", advice.iter().map(SettingAdvice::to_string)));
    lines.extend(format_section(
        "before you use the configurations",
        list_cautions(request, &plan.brokers.configs).into_iter(),
    ));
    let proposals = if request.combined { BTreeMap::new() } else { propose_configs(request, plan) };
    for (name, config) in &proposals {
        lines.extend(format_section(&format!("configuration of {name}"), config.iter().cloned()));
    }

    let directories: Vec<_> =
        checked.conversions.iter().map(|conversion| describe_directory(request, conversion)).collect();
    let settings: Vec<_> = advice
        .into_iter()
        .map(|advice| SettingObject {
            replacement: advice.describe_replacements(),
            setting: advice.setting,
            why: advice.why,
        })
        .collect();
    let changes: Vec<_> = changes
        .map(|change| json!({"resource": change.resource, "config": change.name, "change": change.describe()}))
        .collect();

    let mut outcome = VerbOutcome::done();
    for line in lines {
        outcome = outcome.add_line(line);
    }
    outcome = match &plan.quorum {
        Some(quorum) => describe_nodes(request, plan, quorum, outcome),
        None => outcome.field("node_id", request.node_id.0).field("proposed", proposals),
    };
    outcome
        .field("cluster_id", &plan.cluster_id)
        .field("data_dir", request.data_dir.as_ref().map(|dir| dir.display().to_string()))
        .field("metadata_version", request.metadata_version.to_string())
        .field("migration_state", image.zk_migration_state().to_string())
        .field("dry_run", request.dry_run)
        .field("records", total)
        .field("by_type", counts)
        .field("topics", image.topics().len())
        .field("partitions", image.topics().partition_count())
        .field("pending_deletions", plan.pending_deletions)
        .field("files", files)
        .field("config_changes", changes)
        .field("log_directories", directories)
        .field("strays", &checked.strays)
        .field("lost_topics", &checked.lost_topics)
        .field("without_topic_id", without_topic_id.collect::<Vec<_>>())
        .field("notes", &checked.notes)
        .field("warnings", &plan.warnings)
        .field("warning_count", plan.warning_count)
        .field("settings", settings)
}

/// A heading with the entries indented below it; nothing if there are no entries.
fn format_section(heading: &str, entries: impl Iterator<Item = String>) -> Vec<String> {
    let mut lines: Vec<_> = entries.map(|entry| format!("  {entry}")).collect();
    if !lines.is_empty() {
        lines.insert(0, format!("{heading}:"));
    }
    lines
}

fn describe_directory(request: &ExportRequest, conversion: &DirectoryConversion) -> DirectoryObject {
    let state = if conversion.is_done {
        "done"
    } else if request.converts() && !request.dry_run {
        "converted"
    } else {
        "to do"
    };
    DirectoryObject {
        broker: conversion.broker.0,
        path: conversion.dir.display().to_string(),
        directory_id: conversion.directory_id.to_string(),
        replicas: conversion.replicas,
        state,
    }
}

/// A line for each log directory that says where the node must find it. A new container image may have another default
/// path than the old one, and it would format the empty directory that it finds there.
fn list_mounts(brokers: &NamedBrokers) -> impl Iterator<Item = String> {
    brokers.configs.iter().flat_map(|(id, config)| {
        let dirs = brokers.logs.iter().filter(move |broker| broker.id == *id).flat_map(|broker| &broker.dirs);
        dirs.zip(config.log_dirs()).map(move |(dir, path)| {
            format!(
                "IMPORTANT: node {id} must find at {} the directory that is {} here",
                path.display(),
                dir.path.display()
            )
        })
    })
}

/// Adds each combined node's configuration to `outcome`, and how to start the nodes.
fn describe_nodes(
    request: &ExportRequest,
    plan: &ExportPlan,
    quorum: &CombinedQuorum,
    mut outcome: VerbOutcome,
) -> VerbOutcome {
    let mut proposed = BTreeMap::new();
    let mut lines = Vec::new();
    for (id, config) in &plan.brokers.configs {
        let config = config.clone().with_settings(&needed_at_start(&plan.prepared.image, *id));
        let new = config.as_combined_node(*id, &quorum.voters);
        lines.push(format!("configuration of node {id}:"));
        lines.extend(format_redacted_lines(&new).iter().map(|line| format!("  {line}")));
        proposed.insert(format!("node {id}"), format_redacted_lines(&new));
    }

    let count = quorum.voters.0.len();
    if count > 1 {
        lines.push(format!(
            "{} of the {} must run for any change, even of a leader",
            count / 2 + 1,
            counted(count, "controller")
        ));
    }
    lines.push("keep every line: some of them preserve a default that Kafka 4 has changed".to_owned());
    lines.extend(list_mounts(&plan.brokers));
    lines.push("let only the nodes reach the controllers' ports".to_owned());
    let next = if request.dry_run {
        "next: run this without --dry-run, before any node starts with these settings"
    } else {
        "next: start all nodes with Kafka 4. Until then the same command with --undo reverts this"
    };
    lines.push(next.to_owned());

    for line in lines {
        outcome = outcome.add_line(line);
    }
    outcome.field("voters", quorum.voters.to_string()).field("proposed", proposed)
}

/// The outcome of `--undo`.
pub(super) fn report_undone(dirs: &[PathBuf]) -> VerbOutcome {
    let paths: Vec<_> = dirs.iter().map(|dir| dir.display().to_string()).collect();
    VerbOutcome::done()
        .add_line(format!("restored {}", paths.join(", ")))
        .add_line("next: start the brokers with the old release and the old settings")
        .field("undone", paths)
}
