//! What an export wrote, or would write, for people and programs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use checks::HOW_TO_RESTORE;
use diagnostics::Failure;
use kafka_config::kraft_mode::removed::{SettingAdvice, advice_of_all};
use kafka_config::kraft_mode::{
    PASSWORD_PLACEHOLDER, PluginClass, QuorumAddresses, format_redacted_lines, list_plugins, needed_at_start,
};
use kafka_config::{BrokerConfig, QuorumVoters};
use kafka_log::{BACKUP, DumpedRecord, RecordContent, list_full_directory_files};
use metadata_core::foreign_text::PrintableText;
use metadata_core::id::{NodeId, Offset};
use serde::Serialize;
use serde_json::json;
use terminal::VerbOutcome;

use super::super::dump_log::record_line;
use super::combined::describe_nodes;
use super::{ExportArgs, ExportPlan};
use crate::export::DirectoryConversion;

/// A log directory, for programs.
#[derive(Serialize)]
struct DirectoryObject {
    broker: i32,
    path: String,
    directory_id: String,
    replicas: usize,
    /// `done` before, `converted` now, or `to do`.
    state: &'static str,
}

#[derive(Serialize)]
struct SettingObject {
    setting: String,
    replacement: Option<String>,
    why: String,
}

/// Prints every record as `dump-log` does.
pub(super) fn print_records(plan: &ExportPlan) -> Result<(), Failure> {
    use std::io::Write as _;
    let mut out = std::io::BufWriter::new(std::io::stdout().lock());
    for (number, record) in plan.prepared.image.to_records().into_iter().flatten().enumerate() {
        let mut frame = Vec::new();
        record.encode(&mut frame).map_err(|error| Failure::failed("a record can't be written").because(&error))?;
        // In the snapshot its header comes first.
        let offset = Offset(i64::try_from(number).unwrap_or(i64::MAX - 1) + 1);
        let content = Ok(RecordContent::Metadata(record));
        let line = record_line(&DumpedRecord { offset, value_len: frame.len(), content }, false);
        // The reader may be gone, which is not a reason to fail.
        drop(writeln!(out, "{}", PrintableText(line)));
    }
    drop(out.flush());
    Ok(())
}

/// The verb's outcome.
pub(super) fn report(args: &ExportArgs, plan: &ExportPlan) -> VerbOutcome {
    let (image, judged) = (&plan.prepared.image, &plan.checked_brokers);
    let (counts, files) = (count_records_by_type(plan), files(args, plan));
    let total: u64 = counts.values().sum();
    let verb = if args.dry_run { "would write" } else { "wrote" };
    let mut lines = Vec::new();
    let dirs = list_log_dirs(args, plan);
    if !dirs.is_empty() {
        lines.push(format!(
            "{verb} {total} metadata records of cluster {} at metadata version {} into {}",
            plan.cluster_id,
            args.metadata_version,
            dirs.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(", ")
        ));
    }
    if !args.combined {
        lines.extend(counts.iter().filter(|_| !dirs.is_empty()).map(|(name, count)| format!("  {name}: {count}")));
        lines.extend(files.iter().map(|file| format!("{verb} {file}")));
    }
    let format_section = |heading: &str, what: &mut dyn Iterator<Item = String>| {
        let what: Vec<_> = what.map(|line| format!("  {line}")).collect();
        if what.is_empty() { Vec::new() } else { std::iter::once(format!("{heading}:")).chain(what).collect() }
    };
    let changes = plan.prepared.config_changes.iter();
    lines.extend(format_section(
        "configs that Kafka 4.x no longer accepts",
        &mut changes.clone().map(|it| format!("{} of {}: {}", it.name, it.resource, it.describe())),
    ));
    lines.extend(format_section(
        "directories that are not in the metadata: Kafka sets them aside when it starts",
        &mut judged.strays.iter().cloned(),
    ));
    lines.extend(format_section(
        "topics of which brokers have messages, and ZooKeeper has nothing",
        &mut judged.lost_topics.iter().map(|topic| format!("{topic}: {HOW_TO_RESTORE}")),
    ));
    let pending = judged.without_topic_id.iter().map(|it| format!("{}/{}", it.dir.display(), it.replica));
    if !args.converts() {
        lines.extend(format_section(
            "replicas without partition.metadata, which Kafka would set aside (--convert-brokers writes it)",
            &mut pending.clone(),
        ));
    }
    lines.extend(format_section("worth knowing", &mut judged.notes.iter().chain(&plan.warnings).cloned()));
    let advice = advice_of_all(plan.brokers.configs.iter().map(|(_, config)| config));
    lines.extend(format_section(
        "settings that are no longer accepted",
        &mut advice.iter().map(SettingAdvice::to_string),
    ));
    lines.extend(format_section(
        "before you use the configurations",
        &mut list_cautions(args, &plan.brokers.configs).into_iter(),
    ));
    let proposals = if args.combined { BTreeMap::new() } else { proposals(args, plan) };
    for (name, config) in &proposals {
        lines.extend(format_section(&format!("configuration of {name}"), &mut config.iter().cloned()));
    }
    let directories: Vec<_> = judged.conversions.iter().map(|it| directory(args, it)).collect();
    let settings: Vec<_> = advice
        .into_iter()
        .map(|it| SettingObject { replacement: it.describe_replacements(), setting: it.setting, why: it.why })
        .collect();
    let changes: Vec<_> =
        changes.map(|it| json!({"resource": it.resource, "config": it.name, "change": it.describe()})).collect();
    let mut outcome = VerbOutcome::done();
    for line in lines {
        outcome = outcome.add_line(line);
    }
    outcome = match &plan.quorum {
        Some(quorum) => describe_nodes(args, plan, quorum, outcome),
        None => outcome.field("node_id", args.node_id).field("proposed", proposals),
    };
    outcome
        .field("cluster_id", &plan.cluster_id)
        .field("data_dir", args.data_dir.as_ref().map(|dir| dir.display().to_string()))
        .field("metadata_version", args.metadata_version.to_string())
        .field("migration_state", image.zk_migration_state().to_string())
        .field("dry_run", args.dry_run)
        .field("records", total)
        .field("by_type", counts)
        .field("topics", image.topics().len())
        .field("partitions", image.topics().partition_count())
        .field("pending_deletions", plan.pending_deletions)
        .field("files", files)
        .field("config_changes", changes)
        .field("log_directories", directories)
        .field("strays", &judged.strays)
        .field("lost_topics", &judged.lost_topics)
        .field("without_topic_id", pending.collect::<Vec<_>>())
        .field("notes", &judged.notes)
        .field("warnings", &plan.warnings)
        .field("warning_count", plan.warning_count)
        .field("settings", settings)
}

/// What the operator must do before the proposed configurations work.
pub(super) fn list_cautions(args: &ExportArgs, configs: &[(NodeId, BrokerConfig)]) -> BTreeSet<String> {
    let is_local = !args.combined && args.quorum_voters.is_none();
    let local_port = args.controller.strip_prefix("localhost:").filter(|_| is_local);
    let mut cautions = BTreeSet::new();
    for (id, config) in configs {
        if config.adds_login() {
            cautions.insert(format!(
                "this cluster has logins or an authorizer, so all nodes log in at the controllers, as user `controller`: put the \
                 same password in place of {PASSWORD_PLACEHOLDER} on all nodes; on a shared network, use SASL_SSL"
            ));
        }
        cautions.extend(list_plugins(&config.without_zookeeper()).into_iter().map(
            |PluginClass { name, setting, .. }| {
                format!("{name} must work with the new release and without ZooKeeper, on every node that has {setting}")
            },
        ));
        if let Some(port) =
            local_port.filter(|port| config.listeners().iter().any(|it| it.ends_with(&format!(":{port}"))))
        {
            cautions.insert(format!(
                "broker {id} has port {port} too: choose another for the controller with --controller"
            ));
        }
    }
    cautions
}

/// The directories that get a metadata log.
fn list_log_dirs<'a>(args: &'a ExportArgs, plan: &'a ExportPlan) -> &'a [PathBuf] {
    plan.quorum.as_ref().map_or(args.data_dir.as_slice(), |quorum| &quorum.metadata_dirs)
}

/// The paths of the files that are written.
fn files(args: &ExportArgs, plan: &ExportPlan) -> Vec<String> {
    let mut files: Vec<String> = Vec::new();
    if args.converts() {
        let topic_ids = plan.checked_brokers.without_topic_id.iter();
        files.extend(topic_ids.map(|it| it.dir.join(&it.replica).join("partition.metadata").display().to_string()));
        for conversion in plan.checked_brokers.conversions.iter().filter(|conversion| !conversion.is_done) {
            let names = if conversion.is_new { &["meta.properties"][..] } else { &[BACKUP, "meta.properties"] };
            files.extend(names.iter().map(|name| conversion.dir.join(name).display().to_string()));
        }
    }
    for dir in list_log_dirs(args, plan) {
        let written = list_full_directory_files(plan.prepared.image.position());
        let written = written.iter().map(|file| dir.join(file).display().to_string());
        files.extend(written.filter(|file| !files.contains(file)).collect::<Vec<_>>());
    }
    files
}

fn count_records_by_type(plan: &ExportPlan) -> BTreeMap<&'static str, u64> {
    let mut counts = BTreeMap::new();
    for record in plan.prepared.image.to_records().into_iter().flatten() {
        *counts.entry(record.record.name()).or_default() += 1;
    }
    counts
}

/// The proposed configurations, by node, without secrets.
fn proposals(args: &ExportArgs, plan: &ExportPlan) -> BTreeMap<String, Vec<String>> {
    let node_id = NodeId(args.node_id);
    let alone = || QuorumVoters([(node_id, args.controller.clone())].into());
    let voters = args.quorum_voters.clone().unwrap_or_else(alone);
    let data_dir = args.data_dir.clone().unwrap_or_else(|| "the controller's --data-dir".into());
    let quorum = QuorumAddresses { node_id, voters, data_dir };
    let mut proposals: BTreeMap<_, _> = plan
        .brokers
        .configs
        .iter()
        .map(|(id, config)| {
            let config = config.clone().with_settings(&needed_at_start(&plan.prepared.image, *id));
            (format!("broker {id}"), format_redacted_lines(&config.as_broker(*id, &quorum)))
        })
        .collect();
    if let Some((_, config)) = plan.brokers.configs.first() {
        proposals
            .insert(format!("controller {}", quorum.node_id), format_redacted_lines(&config.as_controller(&quorum)));
    }
    proposals
}

fn directory(args: &ExportArgs, conversion: &DirectoryConversion) -> DirectoryObject {
    let state = match (conversion.is_done, args.converts() && !args.dry_run) {
        (true, _) => "done",
        (false, true) => "converted",
        (false, false) => "to do",
    };
    DirectoryObject {
        broker: conversion.broker.0,
        path: conversion.dir.display().to_string(),
        directory_id: conversion.directory_id.to_string(),
        replicas: conversion.replicas,
        state,
    }
}
