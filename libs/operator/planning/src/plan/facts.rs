//! The facts from which a runbook is made.

use std::collections::{BTreeMap, BTreeSet};

use checks::{AcceptedRisk, ClusterFacts, Finding};
use control_protocol::roll::RollQuestion;
use deployment::setup::MigrationFile;
use diagnostics::Code;
use kafka_config::kraft_mode::TargetRelease;
use kafka_config::{BrokerRelease, ProtocolVersion, SecurityProtocol};
use restart_control::roll::{RestartSchedule, schedule};

use super::summary::CODES_ABOUT_CLIENTS;

/// What the operator has chosen.
#[derive(Debug, Clone, Default)]
pub struct OperatorChoices {
    /// `zk2kraft.toml`, once it is written.
    pub file: Option<MigrationFile>,
    /// Whether each broker is first restarted with migration settings.
    pub migration_mode: bool,
    /// How many brokers may be restarted at the same time.
    pub at_once: usize,
    /// How long a restart takes, until the broker is back and in sync.
    pub restart_minutes: u64,
}

/// What is known of a cluster before its migration.
#[derive(Debug, Clone, Default)]
pub struct RunbookFacts {
    /// What the operator has chosen.
    pub choices: OperatorChoices,
    /// How many partitions there are.
    pub partitions: usize,
    /// The brokers' listeners, by name.
    pub listeners: BTreeMap<String, SecurityProtocol>,
    /// The listeners at which clients authenticate with mTLS alone.
    pub mtls_listeners: BTreeSet<String>,
    /// The brokers' `control.plane.listener.name`, in upper case.
    pub control_plane_listener: Option<String>,
    /// The inter-broker listener; `None` if the brokers have several listeners, and did not say which one it is.
    pub inter_broker_listener: Option<String>,
    /// Whether the brokers have an authorizer.
    pub has_authorizer: bool,
    /// Each running broker's address at the inter-broker listener, or else at its first listener.
    pub addresses: BTreeMap<i32, String>,
    /// Each running broker's rack.
    pub racks: BTreeMap<i32, Option<String>>,
    /// The order of the brokers' restarts.
    pub schedule: RestartSchedule,
    /// The releases of the brokers that have answered.
    pub releases: BTreeSet<BrokerRelease>,
    /// The version of the new release, such as `4.4.0`; `None` until a machine has shown it.
    pub new_release: Option<String>,
    /// Whether the new release is Kafka 3.9, which serves all clients.
    pub goes_to_3_9: bool,
    /// The oldest release that a broker runs, if it is before 3.5.
    pub old_release: Option<BrokerRelease>,
    /// The oldest `inter.broker.protocol.version`.
    pub protocol: Option<ProtocolVersion>,
    /// Brokers that have replicas, and are down.
    pub down_brokers: Vec<i32>,
    /// The kinds of blockers that the cluster has, and that the operator has accepted.
    pub accepted_blockers: BTreeSet<Code>,
    /// The findings about what clients will notice, whether they are accepted or not.
    pub client_findings: Vec<Finding>,
}

impl RunbookFacts {
    /// Selects what a runbook needs from the facts that a check has gathered.
    pub fn of(facts: &ClusterFacts, choices: OperatorChoices, findings: &[Finding], accepted: &[AcceptedRisk]) -> Self {
        let accepted_blockers = accepted.iter().flat_map(|risk| &risk.findings).map(|finding| finding.code).collect();
        let mut result = Self { choices, accepted_blockers, ..Self::default() };
        let all_findings = findings.iter().chain(accepted.iter().flat_map(|risk| &risk.findings));
        result.client_findings =
            all_findings.filter(|finding| CODES_ABOUT_CLIENTS.contains(&finding.code)).cloned().collect();
        result.releases = facts.brokers.releases.values().copied().collect();
        result.new_release = facts.machines.iter().find_map(|machine| machine.release.clone());
        result.goes_to_3_9 = facts.controllers.target == TargetRelease::Kafka3_9;

        let settings = || facts.brokers.settings.values();
        result.listeners =
            facts.brokers.listeners.values().flatten().map(|(name, protocol)| (name.clone(), *protocol)).collect();
        result.old_release = facts.brokers.old_release();
        result.protocol = facts.brokers.protocols.values().min().copied();
        result.has_authorizer = settings().any(|broker| broker.get("authorizer.class.name").is_some());
        let has_mtls = |name: &&String| settings().any(|broker| broker.has_mtls_at(name));
        result.mtls_listeners = result.listeners.keys().filter(has_mtls).cloned().collect();
        // `listeners_for_controller` yields the inter-broker listener, and then the control plane listener, if any.
        result.control_plane_listener = settings().find_map(|broker| broker.listeners_for_controller().nth(1));

        let only_listener = if result.listeners.len() == 1 { result.listeners.keys().next().cloned() } else { None };
        let reported_listener = settings().next().map(|broker| broker.inter_broker_listener());
        result.inter_broker_listener =
            facts.controllers.inter_broker_listener.clone().or(reported_listener).or(only_listener);
        for (id, broker) in &facts.zookeeper.registrations {
            let inter_broker = result.inter_broker_listener.as_ref().and_then(|name| broker.endpoints.get(name));
            if let Some(endpoint) = inter_broker.or(broker.endpoints.values().next()) {
                result.addresses.insert(id.0, endpoint.to_string());
            }
            result.racks.insert(id.0, broker.rack.clone());
        }

        let Some(image) = &facts.image else {
            // Without the partitions it is unknown which brokers may be down together.
            result.schedule.groups = result.racks.keys().map(|id| vec![*id]).collect();
            return result;
        };
        let question = RollQuestion {
            at_once: result.choices.at_once,
            min_in_sync: facts.brokers.min_in_sync(),
            accepted: facts.accepted.clone(),
            ..RollQuestion::default()
        };
        result.partitions = image.topics().partition_count();
        result.schedule = schedule(image, &result.racks, &question);
        result.down_brokers =
            image.topics().tally().brokers().map(|id| id.0).filter(|id| !result.racks.contains_key(id)).collect();
        result
    }
}
