//! What `check` works out about a broker, whether it runs on a machine or in a pod.

use std::collections::BTreeMap;

use checks::{BrokerFile, ClusterFacts, MachineFacts, MachineFault};
use kafka_config::kraft_mode::in_kraft_mode;
use kafka_config::{BrokerConfig, BrokerRelease, ConfigError, Properties, differences};
use kafka_wire::client::{ChannelSecurity, read_start_settings, resolve_endpoint};
use metadata_core::id::NodeId;

use crate::restart::disks::BrokerLogs;

/// A broker's machine, and its file and its log directories if those were read.
pub type InspectedBroker = (MachineFacts, Option<(BrokerFile, BrokerLogs)>);

/// Removes the faults about closed ports of ZooKeeper's `servers` unless all of them are closed, because one server may
/// just be down.
pub fn ignore_partial_zk_outage(mut machine: MachineFacts, servers: &[String]) -> MachineFacts {
    let closed: Vec<_> = servers.iter().cloned().map(MachineFault::ClosedPort).collect();
    if !closed.iter().all(|fault| machine.faults.contains(fault)) {
        machine.faults.retain(|fault| !closed.contains(fault));
    }
    machine
}

/// A broker's settings for KRaft mode, beside controllers with the file `controller`.
pub fn convert_settings(
    id: NodeId,
    old: &BrokerConfig,
    dynamic: &BTreeMap<String, String>,
    controller: &Properties,
    old_release: Option<BrokerRelease>,
) -> Result<Properties, ConfigError> {
    let mut new = in_kraft_mode(id, &old.clone().with_settings(dynamic), controller)?;
    if let Some(release) = old_release {
        old.keep_behaviour_of(release, &mut new);
    }
    Ok(new)
}

/// The settings with which a broker runs, but which differ from its `file`. Empty if the broker does not answer at this
/// `listener`, because that is reported elsewhere.
pub async fn find_changed_settings(
    id: NodeId,
    file: &BrokerConfig,
    listener: &str,
    facts: &ClusterFacts,
    security: &ChannelSecurity,
) -> Vec<MachineFault> {
    if !facts.brokers.settings.contains_key(&id) {
        return Vec::new();
    }
    let registration = facts.zookeeper.registrations.get(&id);
    let endpoint = registration.and_then(|registration| resolve_endpoint(registration.endpoints.get(listener)?).ok());
    let Some(endpoint) = endpoint else { return Vec::new() };
    let Ok(running) = read_start_settings(&endpoint, id, security).await else { return Vec::new() };
    differences(file, &running).iter().map(|difference| MachineFault::ChangedFile(difference.to_string())).collect()
}
