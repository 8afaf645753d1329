//! The rules by which a request is judged, in Kafka's order (`ClusterControlManager.registerBroker`), and some that
//! Kafka 3.9 lacks.

use std::collections::BTreeSet;

use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::ZkMigrationState;

use super::{RegistrationRefusal, RegistrationRequest};
use crate::view::ClusterView;

type RegistrationResult = Result<(), RegistrationRefusal>;

/// Judges a request; `Ok` if the broker may be registered. An existing registration of the broker does not matter,
/// except for another process that has a session.
///
/// | case | answer | Kafka 3.9 |
/// | --- | --- | --- |
/// | another cluster | `INCONSISTENT_CLUSTER_ID` | same |
/// | another process, unfenced, with a session | `DUPLICATE_BROKER_REGISTRATION` | same |
/// | KRaft broker, and a broker in ZooKeeper mode with its id is alive | `DUPLICATE_BROKER_REGISTRATION` | registered |
/// | a controller's id | `INVALID_REGISTRATION` | registered |
/// | ZooKeeper mode, flag off or metadata.version below 3.4-IV0 | `BROKER_ID_NOT_REGISTERED` | same |
/// | ZooKeeper mode, log state not PRE_MIGRATION or MIGRATION | `BROKER_ID_NOT_REGISTERED` | registered |
/// | KRaft broker in PRE_MIGRATION | `BROKER_ID_NOT_REGISTERED` | same |
/// | ZooKeeper mode, no inter-broker listener | `INVALID_REGISTRATION` | same |
/// | from 3.7-IV2 on: no log directory, a reserved, doubled or foreign one | `INVALID_REGISTRATION` | same |
/// | below 3.7-IV2: several log directories | `INVALID_REGISTRATION` | ZooKeeper brokers don't start |
/// | metadata.version or a feature not supported at its level | `UNSUPPORTED_VERSION` | same |
///
/// # Errors
/// The first rule that the request breaks.
pub(crate) fn check_registration(request: &RegistrationRequest, view: &ClusterView<'_>) -> RegistrationResult {
    check_cluster(request, view)?;
    check_id(request, view)?;
    check_mode(request, view)?;
    check_listener(request, view)?;
    check_directories(request, view)?;
    check_features(request, view)
}

fn check_cluster(request: &RegistrationRequest, view: &ClusterView<'_>) -> RegistrationResult {
    let expected = &view.settings.cluster_id;
    if request.cluster_id == *expected {
        return Ok(());
    }
    Err(RegistrationRefusal::OtherCluster { broker: request.cluster_id.clone(), expected: expected.clone() })
}

fn check_id(request: &RegistrationRequest, view: &ClusterView<'_>) -> RegistrationResult {
    let id = request.id;
    // Kafka: `BrokerHeartbeatManager.hasValidSession`, which is never true for a fenced broker. A fenced broker serves
    // no clients, so the process that asked last may replace it. After a failover no broker has sent a heartbeat yet,
    // so an unfenced one counts as alive until its session has expired.
    let is_other_process_alive = view.registered_by_itself(id).is_some_and(|registered| {
        let has_session = match view.sessions.live(id) {
            Some(session) => session.request.incarnation_id == registered.incarnation_id,
            None => !view.sessions.has_expired(id),
        };
        !registered.fenced && registered.incarnation_id != request.incarnation_id && has_session
    });
    if is_other_process_alive {
        return Err(RegistrationRefusal::LiveSession);
    }
    if !request.is_migrating_zk_broker && view.present(id).is_some() {
        return Err(RegistrationRefusal::ZkBrokerIsAlive);
    }
    if view.settings.controllers.contains(&id) {
        return Err(RegistrationRefusal::HasAControllersId);
    }
    Ok(())
}

fn check_mode(request: &RegistrationRequest, view: &ClusterView<'_>) -> RegistrationResult {
    let state = view.image.zk_migration_state();
    let version = view.metadata_version();
    if !request.is_migrating_zk_broker {
        if state == ZkMigrationState::PreMigration {
            return Err(RegistrationRefusal::NotBeforeTheCopy);
        }
        return Ok(());
    }

    if !view.takes_part_in_migration(state) {
        return Err(RegistrationRefusal::MigrationDisabled);
    }
    if !version.supports_zk_migration_state() {
        return Err(RegistrationRefusal::MetadataVersionTooOld(version));
    }
    if !matches!(state, ZkMigrationState::PreMigration | ZkMigrationState::Migration) {
        return Err(RegistrationRefusal::NoMigration(state));
    }
    Ok(())
}

fn check_listener(request: &RegistrationRequest, view: &ClusterView<'_>) -> RegistrationResult {
    match &view.settings.inter_broker_listener {
        Some(wanted) if request.is_migrating_zk_broker && !request.listeners.contains_key(wanted) => {
            Err(RegistrationRefusal::NoInterBrokerListener { wanted: wanted.clone() })
        }
        _ => Ok(()),
    }
}

fn check_directories(request: &RegistrationRequest, view: &ClusterView<'_>) -> RegistrationResult {
    let directories = &request.log_dirs;
    let metadata_version = view.metadata_version();
    if !metadata_version.supports_directories() {
        return match directories.len() {
            0 | 1 => Ok(()),
            count => Err(RegistrationRefusal::SeveralDirectories { count, metadata_version }),
        };
    }
    if directories.is_empty() {
        return Err(RegistrationRefusal::NoLogDirectory);
    }

    let mut seen = BTreeSet::new();
    for directory in directories {
        if directory.is_reserved() {
            return Err(RegistrationRefusal::ReservedDirectory(*directory));
        }
        if !seen.insert(*directory) {
            return Err(RegistrationRefusal::DuplicateDirectory(*directory));
        }
    }

    for (owner, registration) in view.image.cluster().brokers() {
        if owner != request.id
            && let Some(shared) = registration.directories.iter().find(|directory| seen.contains(directory))
        {
            return Err(RegistrationRefusal::DirectoryOfOtherBroker { directory: *shared, owner });
        }
    }
    Ok(())
}

fn check_features(request: &RegistrationRequest, view: &ClusterView<'_>) -> RegistrationResult {
    let expected = view.metadata_version();
    let supported = request.metadata_versions();
    if !supported.is_some_and(|range| range.contains(expected)) {
        let is_migrating_zk_broker = request.is_migrating_zk_broker;
        return Err(RegistrationRefusal::OtherMetadataVersion { supported, expected, is_migrating_zk_broker });
    }

    for (feature, level) in view.image.features().finalized() {
        let supported = request.features.get(&**feature).copied();
        if !supported.is_some_and(|range| (range.min..=range.max).contains(level)) {
            let feature = feature.to_string();
            return Err(RegistrationRefusal::UnsupportedFeature { feature, level: *level, supported });
        }
    }
    debug_assert!(!view.image.features().finalized().contains_key(MetadataVersion::FEATURE_NAME));
    Ok(())
}
