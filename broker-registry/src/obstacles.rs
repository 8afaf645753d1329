//! What keeps a broker in `/brokers/ids` from being registered in the log.

use metadata_core::brokers::{BrokerListener, BrokerPresence};
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use metadata_core::metadata_version::MetadataVersion;

use crate::facts::BrokerRecordFacts;
use crate::reasons::UnreadyReason;
use crate::settings::RegistrationMethod;
use crate::view::ClusterView;

/// Every reason why broker `id`, which is in `/brokers/ids`, must not be registered from its znode, or be unfenced if
/// it is already registered. Empty if there is no such reason.
pub(crate) fn find_registration_obstacles(
    id: NodeId,
    presence: &BrokerPresence,
    view: &ClusterView<'_>,
) -> Vec<UnreadyReason> {
    let facts = BrokerRecordFacts::gather(id, view);
    let mut reasons = Vec::new();
    if view.settings.controllers.contains(&id) {
        reasons.push(UnreadyReason::HasTheControllersId { replicas: 0 });
    }
    let is_duplicate = view.is_live_kraft_broker(id);
    if is_duplicate {
        reasons.push(UnreadyReason::DuplicateId);
    }
    reasons.extend(find_incompatibilities(presence, &facts, view));
    if let Some(refused) = view.genuine_refused_request(id) {
        reasons.push(UnreadyReason::Refused(refused.refusal.clone()));
    } else if !is_duplicate && !facts.has_session && may_lack_migration_flag(&facts, view) {
        reasons.push(UnreadyReason::MigrationFlagMissing);
    }
    reasons
}

/// Whether a broker without a session was probably started without the migration flag.
fn may_lack_migration_flag(facts: &BrokerRecordFacts, view: &ClusterView<'_>) -> bool {
    let requires_request = view.settings.register_by == RegistrationMethod::Request;
    match view.registered_by_itself(facts.id) {
        // The broker has registered itself before, so it had the flag. After a controller failover it may just not have
        // sent a heartbeat yet, so wait until its session expires.
        Some(registered) if registered.is_migrating_zk_broker => view.sessions.has_expired(facts.id),
        // It was in KRaft mode, or has never registered.
        Some(_) | None => requires_request,
    }
}

/// The ways in which the broker's znode or settings don't fit this cluster.
fn find_incompatibilities(
    presence: &BrokerPresence,
    facts: &BrokerRecordFacts,
    view: &ClusterView<'_>,
) -> Vec<UnreadyReason> {
    if let Some(reason) = &presence.malformed {
        return vec![UnreadyReason::Malformed(reason.clone())];
    }

    let settings = view.settings;
    let mut reasons = Vec::new();
    if let Err(reason) = convert_listeners(presence) {
        reasons.push(UnreadyReason::Malformed(reason.to_string()));
    }
    if let Some(cluster_id) = &facts.cluster_id
        && cluster_id.value != settings.cluster_id
    {
        reasons.push(UnreadyReason::OtherCluster { broker: cluster_id.clone(), expected: settings.cluster_id.clone() });
    }

    let expected = view.metadata_version();
    if let Some(supported) = facts.metadata_versions
        && !supported.value.contains(expected)
    {
        let is_old = supported.value.max() < MetadataVersion::LOWEST.level();
        if is_old && settings.register_by == RegistrationMethod::Presence {
            reasons.push(UnreadyReason::OldInterBrokerProtocol);
        } else {
            reasons.push(UnreadyReason::OtherMetadataVersion { supported, expected });
        }
    }

    if let Some(wanted) = &settings.inter_broker_listener
        && !presence.endpoints.contains_key(wanted)
    {
        reasons.push(UnreadyReason::NoInterBrokerListener { wanted: wanted.clone() });
    }
    if id_was_generated(facts.id, view) == Some(true) {
        reasons.push(UnreadyReason::GeneratedId { reserved_max: settings.operator.effective_reserved_max_id() });
    }
    reasons
}

/// Whether the broker's id was generated; `None` if that can't be determined. Kafka generates ids by counting up from
/// `reserved.broker.max.id`.
pub(crate) fn id_was_generated(id: NodeId, view: &ClusterView<'_>) -> Option<bool> {
    let above_reserved = i64::from(id.0) - i64::from(view.settings.operator.effective_reserved_max_id().0);
    if above_reserved <= 0 {
        return Some(false);
    }
    view.settings.operator.ids_generated.map(|count| above_reserved <= i64::from(count))
}

/// The broker's listeners, in the form of a registration.
///
/// # Errors
/// A listener that can't be reached, or whose security protocol Kafka does not have.
pub(crate) fn convert_listeners(presence: &BrokerPresence) -> Result<Vec<(String, ListenerEndpoint)>, ListenerError> {
    let mut endpoints = Vec::new();
    for (name, listener) in &presence.endpoints {
        let BrokerListener { host, port, security_protocol } = listener;
        let host = host.clone().ok_or_else(|| ListenerError::new(format!("listener {name} has no host")))?;
        let port = u16::try_from(*port).map_err(|_| ListenerError::new(format!("listener {name} has port {port}")))?;
        // The ids are those of Kafka's `SecurityProtocol`.
        let security_protocol = match security_protocol.as_str() {
            "PLAINTEXT" => 0,
            "SSL" => 1,
            "SASL_PLAINTEXT" => 2,
            "SASL_SSL" => 3,
            unknown => {
                return Err(ListenerError::new(format!("listener {name} has the unknown security protocol {unknown}")));
            }
        };
        endpoints.push((name.clone(), ListenerEndpoint { host, port, security_protocol }));
    }
    Ok(endpoints)
}

/// A listener in a broker's znode that a registration can't hold.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct ListenerError(String);

impl ListenerError {
    /// An error with this reason.
    pub(crate) fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}
