//! What follows from a plan: the files that it writes, and the configurations that it proposes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use kafka_config::kraft_mode::{
    PASSWORD_PLACEHOLDER, PluginClass, QuorumAddresses, format_redacted_lines, list_plugins, needed_at_start,
};
use kafka_config::{BrokerConfig, QuorumVoters};
use kafka_log::{BACKUP, list_full_directory_files};
use metadata_core::id::NodeId;

use super::{ExportPlan, ExportRequest};

/// What the operator must do before the proposed configurations work.
pub fn list_cautions(request: &ExportRequest, configs: &[(NodeId, BrokerConfig)]) -> BTreeSet<String> {
    let is_local = !request.combined && request.quorum_voters.is_none();
    let local_port = if is_local { request.controller.strip_prefix("localhost:") } else { None };
    let mut cautions = BTreeSet::new();
    for (id, config) in configs {
        if config.adds_login() {
            cautions.insert(format!(
                "this cluster has logins or an authorizer, so all nodes log in at the controllers, as user `controller`: put the \
                 same password in place of {PASSWORD_PLACEHOLDER} on all nodes; on a shared network, use SASL_SSL"
            ));
        }
        for PluginClass { name, setting, .. } in list_plugins(&config.without_zookeeper()) {
            cautions.insert(format!(
                "{name} must work with the new release and without ZooKeeper, on every node that has {setting}"
            ));
        }
        if let Some(port) = local_port
            && config.listeners().iter().any(|listener| listener.ends_with(&format!(":{port}")))
        {
            cautions.insert(format!(
                "broker {id} has port {port} too: choose another for the controller with --controller"
            ));
        }
    }
    cautions
}

/// The directories that get a metadata log.
pub fn list_metadata_dirs<'a>(request: &'a ExportRequest, plan: &'a ExportPlan) -> &'a [PathBuf] {
    match &plan.quorum {
        Some(quorum) => &quorum.metadata_dirs,
        None => request.data_dir.as_slice(),
    }
}

/// The paths of the files that are written.
pub fn list_files(request: &ExportRequest, plan: &ExportPlan) -> Vec<String> {
    let mut files: Vec<String> = Vec::new();
    if request.converts() {
        for missing in &plan.checked_brokers.without_topic_id {
            files.push(missing.dir.join(&missing.replica).join("partition.metadata").display().to_string());
        }
        for conversion in plan.checked_brokers.conversions.iter().filter(|conversion| !conversion.is_done) {
            let names = if conversion.is_new { &["meta.properties"][..] } else { &[BACKUP, "meta.properties"] };
            files.extend(names.iter().map(|name| conversion.dir.join(name).display().to_string()));
        }
    }
    for dir in list_metadata_dirs(request, plan) {
        let written = list_full_directory_files(plan.prepared.image.position());
        let written = written.iter().map(|file| dir.join(file).display().to_string());
        files.extend(written.filter(|file| !files.contains(file)).collect::<Vec<_>>());
    }
    files
}

/// How many records of each type are exported.
pub fn count_records_by_type(plan: &ExportPlan) -> BTreeMap<&'static str, u64> {
    let mut counts = BTreeMap::new();
    for record in plan.prepared.image.to_records().into_iter().flatten() {
        *counts.entry(record.record.name()).or_default() += 1;
    }
    counts
}

/// The proposed configurations beside a separate controller, by node, without secrets.
pub fn propose_configs(request: &ExportRequest, plan: &ExportPlan) -> BTreeMap<String, Vec<String>> {
    let node_id = request.node_id;
    let single_voter = || QuorumVoters([(node_id, request.controller.clone())].into());
    let voters = request.quorum_voters.clone().unwrap_or_else(single_voter);
    let data_dir = request.data_dir.clone().unwrap_or_else(|| "the controller's --data-dir".into());
    let quorum = QuorumAddresses { node_id, voters, data_dir };

    let mut proposals = BTreeMap::new();
    for (id, config) in &plan.brokers.configs {
        let config = config.clone().with_settings(&needed_at_start(&plan.prepared.image, *id));
        proposals.insert(format!("broker {id}"), format_redacted_lines(&config.as_broker(*id, &quorum)));
    }
    if let Some((_, config)) = plan.brokers.configs.first() {
        proposals
            .insert(format!("controller {}", quorum.node_id), format_redacted_lines(&config.as_controller(&quorum)));
    }
    proposals
}
