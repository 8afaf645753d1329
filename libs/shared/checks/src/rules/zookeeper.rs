//! Rules for what ZooKeeper shows beside the metadata.

use diagnostics::Code;
use metadata_core::id::NodeId;
use znodes::import::{ImportConcern, ImportProblem, ImportRemedy};
use znodes::znode::path;

use super::absent_brokers::list_absent_of_deletion;
use crate::{ClusterFacts, ControllerRoleHolder, Finding, FindingSubject, MarkerState, MigrationTraces};

fn registration_subject(name: &str) -> FindingSubject {
    let znode = format!("{}/{name}", path::BROKER_IDS);
    match name.parse() {
        Ok(id) => FindingSubject::of_broker(NodeId(id), znode),
        Err(_) => FindingSubject::Znode(znode),
    }
}

pub(super) fn ownerless_registrations(facts: &ClusterFacts) -> Vec<Finding> {
    let cause = "belongs to no session, so no broker is behind it";
    let remedy = "delete it, because it came with a backup or a copy";
    facts
        .zookeeper
        .ownerless
        .iter()
        .map(|name| Finding::new(Code::Orphaned, registration_subject(name), cause, remedy))
        .collect()
}

pub(super) fn odd_registrations(facts: &ClusterFacts) -> Vec<Finding> {
    let registrations = &facts.zookeeper.registrations;
    let mut found = Vec::new();
    for (id, broker) in registrations {
        if let Some(cause) = &broker.malformed {
            let subject = registration_subject(&id.to_string());
            let remedy = "restart that broker, which writes it again";
            found.push(Finding::new(Code::RegistrationUnreadable, subject, cause.clone(), remedy));
        }
    }

    // The registration is used only for brokers that have not reported their settings.
    for (id, broker) in registrations {
        if !facts.brokers.settings.contains_key(id)
            && let Some(versions) = broker.metadata_versions
            && !versions.contains(facts.controllers.metadata_version)
        {
            let cause = format!("inter.broker.protocol.version is {versions}, according to {}", path::BROKER_IDS);
            let remedy = "set it to 2.8 or later on every broker, with one rolling restart. That can't be undone";
            found.push(Finding::new(Code::BrokerProtocol, *id, cause, remedy));
        }
    }
    found
}

/// Finds access lists in ZooKeeper that lock the controllers out, or that the controllers' own znodes would lack.
pub(super) fn access_lists(facts: &ClusterFacts) -> Vec<Finding> {
    let lists = &facts.zookeeper.access_lists;
    let secure_acls = facts.controllers.file.secures_znodes();
    let mut found = Vec::new();
    for (writers, znodes) in &lists.locked {
        let cause = if writers.is_empty() {
            "no client may write there".to_owned()
        } else {
            format!(
                "only {writers} may write there, and this configuration authenticates as another user, or not at all"
            )
        };
        let remedy = "give the controllers the brokers' user for ZooKeeper (zookeeper.auth.sasl.file); if the brokers \
                      use Kerberos, see docs/guides/kerberos.md";
        found.push(Finding::new(Code::AccessDenied, FindingSubject::Znode(znodes.to_string()), cause, remedy));
    }

    if !secure_acls && let Some(znodes) = &lists.owned {
        let cause = "only the brokers' user may write there, and what the controllers create would be open to every \
                     client of ZooKeeper";
        let remedy = "set zookeeper.set.acl=true in the controllers' configuration file, as the brokers have it";
        found.push(Finding::new(Code::ZnodesOpen, FindingSubject::Znode(znodes.to_string()), cause, remedy));
    }
    found
}

/// If any client can register a broker, logins are only as safe as access to ZooKeeper (`docs/guides/security.md`).
pub(super) fn open_broker_list(facts: &ClusterFacts) -> Vec<Finding> {
    let has_logins =
        facts.brokers.listeners.values().flat_map(|listeners| listeners.values()).any(|protocol| protocol.sasl);
    if !facts.zookeeper.access_lists.anyone_may_register || !has_logins {
        return Vec::new();
    }
    let cause = "brokers ask for a login, but every client of ZooKeeper may register a broker. The controllers would log in \
                     there, as Kafka's controller does, and believe what it says about their clients' logins";
    let remedy = "let only brokers and controllers reach ZooKeeper's port, for example with a firewall";
    vec![Finding::new(Code::BrokerListOpen, FindingSubject::Znode(path::BROKER_IDS.to_owned()), cause, remedy)]
}

/// Reports topic deletions that don't finish. One that is known to be waiting for a broker that is down is skipped,
/// because the finding about that broker covers it.
pub(super) fn stuck_deletions(facts: &ClusterFacts) -> Vec<Finding> {
    let cause =
        "the topic is still being deleted, so a broker that is down, or has a failed disk, may have a replica of it";
    let remedy = "start or repair that broker; if it is gone for good, run one with its id and an empty folder as log.dirs until the znode is gone";
    let stuck = facts.zookeeper.stuck_deletions.iter().filter(|topic| list_absent_of_deletion(facts, topic).is_empty());
    let marks = stuck.map(|topic| FindingSubject::Znode(path::pending_deletion(topic)));
    marks.map(|mark| Finding::new(Code::DeletionStuck, mark, cause, remedy)).collect()
}

pub(super) fn migration_traces(facts: &ClusterFacts) -> Vec<Finding> {
    let MigrationTraces { role, marker } = &facts.zookeeper.traces;
    let controller = FindingSubject::Znode(path::CONTROLLER.to_owned());
    let role_finding = match role {
        Some(ControllerRoleHolder::KRaft(id)) => Some(Finding::new(
            Code::MigrationUnderWay,
            controller,
            format!("KRaft controller {id} is the active controller of this cluster"),
            "finish that migration, or roll it back",
        )),
        Some(ControllerRoleHolder::Orphaned(id)) => Some(Finding::new(
            Code::Orphaned,
            controller,
            format!("it names {id} and belongs to no session, so no broker created it"),
            "find out what did, then delete it",
        )),
        Some(ControllerRoleHolder::Broker(_)) | None => None,
    };
    // During a migration the marker is expected, so it gets no finding of its own.
    if matches!(role, Some(ControllerRoleHolder::KRaft(_))) {
        return Vec::from_iter(role_finding);
    }

    let report_leftover = |cause: String| {
        let remedy = format!("if that migration was rolled back, delete {}", path::MIGRATION);
        Some(Finding::new(Code::MigrationLeft, FindingSubject::Znode(path::MIGRATION.to_owned()), cause, remedy))
    };
    let marker_finding = match marker {
        MarkerState::None | MarkerState::Begun => None,
        MarkerState::Unreadable(reason) => report_leftover(format!("it can't be understood ({reason})")),
        MarkerState::Copied(offset) => {
            report_leftover(format!("an earlier migration copied this metadata into a log, up to offset {offset}"))
        }
    };
    role_finding.into_iter().chain(marker_finding).collect()
}

pub(super) fn uncopied_znodes(ClusterFacts { zookeeper, .. }: &ClusterFacts) -> Vec<Finding> {
    let mut found = Vec::new();
    found.extend(zookeeper.problems.iter().map(describe_problem));

    // The warnings about stuck deletions are skipped, because those have their own blocker, and will be gone by the
    // time of the copy.
    let stuck = Vec::from_iter(zookeeper.stuck_deletions.iter().map(|topic| path::pending_deletion(topic)));
    for warning in zookeeper.warnings.iter().filter(|warning| !stuck.contains(&warning.path)) {
        let code = match warning.concern {
            ImportConcern::NotCopied => Code::NotCopied,
            ImportConcern::Unsupported => Code::Unsupported,
        };
        found.push(Finding::new(code, FindingSubject::Znode(warning.path.clone()), &warning.reason, ""));
    }
    found
}

/// Reports broker configs with a list that has an empty or repeated entry. Such a value stays in ZooKeeper and is not
/// copied into the log, so a broker loses it at its restart. That is dangerous, because the list may be what keeps
/// messages from being deleted.
pub(super) fn held_back_lists(ClusterFacts { zookeeper, .. }: &ClusterFacts) -> Vec<Finding> {
    zookeeper
        .problems
        .iter()
        .filter(|problem| matches!(problem.remedy, ImportRemedy::SetProperty { .. }))
        .map(describe_problem)
        .collect()
}

fn describe_problem(problem: &ImportProblem) -> Finding {
    let code = match problem.remedy {
        ImportRemedy::StopUsingFeature(_) => Code::VendorFeature,
        _ => Code::ZnodeUnreadable,
    };
    Finding::new(code, FindingSubject::Znode(problem.path.clone()), &problem.reason, problem.remedy.to_string())
}
