//! The table of all rules, with the source of the facts that each needs, and the occasions on which each is applied.

mod absent_brokers;
mod broker_files;
mod broker_settings;
mod brokers;
mod clients;
mod controllers;
mod forwarding;
mod lapsing_limits;
mod machines;
mod metadata;
mod neighbours;
mod old_releases;
mod partitions;
mod plugins;
mod shared_settings;
mod transactions;
mod wider_access;
mod zookeeper;

pub use self::broker_files::HOW_TO_RESTORE;
pub use self::clients::OLDEST_VERSIONS;
pub use self::forwarding::{list_relayed_brokers, refuse_relayed_brokers};
pub use self::transactions::OPEN_TRANSACTION_AGE;
use diagnostics::Code;

use crate::{ClusterFacts, FactSource, Finding, FindingSubject};

/// A moment at which a step checks the cluster again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckOccasion {
    /// A controller is about to touch its data directory.
    Launch,
    /// A controller has opened a log into which nothing is copied yet. It checks [`Self::Start`] too.
    FirstStart,
    /// A controller has opened its log. The brokers may depend on it already, so only what would do harm counts.
    Start,
    /// The controller role in ZooKeeper is about to be claimed. Any finding about a broker prevents that, whatever its
    /// severity.
    Takeover,
    /// The controllers are in charge, and keep asking the brokers.
    InCharge,
    /// A broker is about to be restarted into KRaft mode.
    Restart,
    /// The active controller is asked to allow that restart.
    Permit,
    /// The log is about to be handed over to Kafka's controllers.
    HandOver,
    /// A report says what remains to be done.
    Report,
}

type CheckRule = fn(&ClusterFacts) -> Vec<Finding>;

/// Each rule, with the source of its facts and the occasions on which it is applied. A rule without an occasion runs
/// only in [`check_all`], which every migration passes before its takeover. The copy or the claim refuses the same
/// fault by itself, or its findings block nothing, or they concern a choice that a running controller can't undo.
const RULES: &[(CheckRule, FactSource, &[CheckOccasion])] = {
    use CheckOccasion::{FirstStart, HandOver, InCharge, Launch, Permit, Report, Restart, Start, Takeover};
    use FactSource::{
        AccessControl, ControllerFile, Deletions, Machines, Metadata, NewRelease, Registrations, Requests, Settings,
        ZnodeAccess,
    };
    &[
        (controllers::taken_ids, Registrations, &[Launch]),
        (controllers::unserved_brokers, Registrations, &[Launch]),
        (controllers::open_listener, ControllerFile, &[Launch]),
        (controllers::open_quorum, ControllerFile, &[Launch]),
        (controllers::exposed_relays, Settings, &[Takeover, InCharge]),
        (controllers::joined_networks, Settings, &[Takeover, InCharge]),
        (controllers::password_in_clear, Settings, &[]),
        (controllers::untranslated_relays, Settings, &[]),
        (controllers::uncertified_host, ControllerFile, &[FirstStart, HandOver]),
        (controllers::missing_authorizer, AccessControl, &[Start]),
        (controllers::missing_super_user, ControllerFile, &[FirstStart, HandOver]),
        (controllers::anonymous_super_user, ControllerFile, &[Launch, Start, Takeover, InCharge]),
        (controllers::refused_keytabs, ControllerFile, &[FirstStart]),
        (controllers::missing_files, ControllerFile, &[]),
        (controllers::unchecked_files, ControllerFile, &[]),
        (wider_access::open_relays, Settings, &[]),
        (wider_access::open_own_listener, Settings, &[]),
        (wider_access::wider_addresses, Settings, &[]),
        (plugins::unaccepted_classes, ControllerFile, &[FirstStart, Takeover]),
        (plugins::missing_broker_users, ControllerFile, &[FirstStart, Takeover]),
        (zookeeper::ownerless_registrations, Registrations, &[Launch]),
        (zookeeper::access_lists, ZnodeAccess, &[FirstStart, Takeover]),
        (zookeeper::stuck_deletions, Deletions, &[Takeover]),
        (zookeeper::open_broker_list, ZnodeAccess, &[]),
        (zookeeper::migration_traces, Metadata, &[]),
        (zookeeper::odd_registrations, Registrations, &[]),
        (zookeeper::uncopied_znodes, Metadata, &[]),
        (zookeeper::held_back_lists, Metadata, &[Permit]),
        (neighbours::zookeeper_users, Metadata, &[]),
        (neighbours::monitors, Metadata, &[]),
        (clients::old_clients, Requests, &[Restart]),
        (clients::unsupported_software, Requests, &[Restart]),
        (clients::unknown_clients, Requests, &[Restart]),
        (clients::automatic_topics, Settings, &[]),
        (forwarding::relayed_clients, Machines, &[]),
        (brokers::registered_protocol_mismatches, Registrations, &[Start]),
        (brokers::unknown_settings, Settings, &[Takeover, InCharge]),
        (brokers::unreachable_listeners, Registrations, &[]),
        (brokers::listener_name_mismatches, Settings, &[Takeover, Restart]),
        (brokers::incomplete_dynamic_maps, Settings, &[Restart]),
        (old_releases::unsupported_releases, Settings, &[Takeover]),
        (old_releases::releases_to_follow, Settings, &[]),
        (old_releases::old_message_formats, Metadata, &[Permit]),
        (lapsing_limits::static_quotas, Metadata, &[Permit]),
        (lapsing_limits::timestamp_limits, Metadata, &[Permit, Report]),
        (broker_settings::unfit_settings, Settings, &[Takeover, InCharge]),
        (shared_settings::harmful_differences, Settings, &[Start]),
        (shared_settings::differences, Settings, &[Takeover, InCharge, Restart]),
        (shared_settings::unverified, Settings, &[Takeover]),
        (absent_brokers::absent_brokers, Metadata, &[Report]),
        (partitions::unhealthy_partitions, Metadata, &[Report]),
        (partitions::too_few_replicas, Metadata, &[Report]),
        (partitions::forgotten_throttles, Metadata, &[Report]),
        (transactions::stuck_transactions, Metadata, &[]),
        (transactions::unread_offsets, Metadata, &[]),
        (metadata::dynamic_configs, Metadata, &[Report]),
        (metadata::ignored_configs, Metadata, &[Report]),
        (metadata::refused_configs, Metadata, &[Permit, HandOver, Report]),
        (metadata::reserved_topic, Metadata, &[Permit, Report]),
        (metadata::dynamic_reporters, Metadata, &[Report]),
        (broker_files::log_directories, Settings, &[Report]),
        (broker_files::unconvertible_settings, Settings, &[Report]),
        (broker_files::unsupported_directories, Settings, &[Restart, Report]),
        (broker_files::unverified_audiences, Settings, &[Restart]),
        (broker_files::changed_sessions, Settings, &[]),
        (machines::faults, Machines, &[Restart]),
        (machines::full_disks, Machines, &[Restart]),
        (machines::scarce_memory, Machines, &[Restart]),
        (machines::mismatched_releases, NewRelease, &[Restart]),
        (machines::unfit_releases, NewRelease, &[Restart]),
        (machines::faulty_releases, NewRelease, &[]),
        (machines::logging_files, Machines, &[]),
        (machines::skewed_clocks, Machines, &[]),
    ]
};

/// Applies every rule to the facts that are known. This is a survey, and does not permit any step. The findings are
/// sorted with the most serious first.
pub fn check_all(facts: &ClusterFacts) -> Vec<Finding> {
    order_findings(apply_all_rules(facts), facts)
}

/// The findings of every rule, whether they are accepted or not. So a rule must not leave out an accepted one.
pub(crate) fn apply_all_rules(facts: &ClusterFacts) -> Vec<Finding> {
    RULES.iter().flat_map(|(rule, ..)| rule(facts)).collect()
}

/// Applies the rules for one occasion. A rule whose source was not gathered reports that as a blocker. Every other
/// finding is also one of [`check_all`] for the same facts.
pub fn check(occasion: CheckOccasion, facts: &ClusterFacts) -> Vec<Finding> {
    let missing = list_due_rules(occasion).filter(|(_, source)| !facts.gathered.contains(source));
    let missing = missing.filter_map(|(_, source)| report_not_gathered(source, facts));
    order_findings(list_due_rules(occasion).flat_map(|(rule, _)| rule(facts)).chain(missing).collect(), facts)
}

/// Applies only those rules for an occasion that need these sources, which the caller has just read. It is for a step
/// that reads its sources at different moments, and says nothing about the other rules.
pub fn check_part(occasion: CheckOccasion, sources: &[FactSource], facts: &ClusterFacts) -> Vec<Finding> {
    let rules = list_due_rules(occasion).filter(|(_, source)| sources.contains(source));
    order_findings(rules.flat_map(|(rule, _)| rule(facts)).collect(), facts)
}

/// Applies only the rule that no password is sent to the controllers in clear text. This is for combined nodes, which
/// are both broker and controller. It needs the controllers' file and the brokers' settings.
pub fn check_controller_login(facts: &ClusterFacts) -> Vec<Finding> {
    order_findings(controllers::password_in_clear(facts), facts)
}

fn list_due_rules(occasion: CheckOccasion) -> impl Iterator<Item = (CheckRule, FactSource)> {
    RULES.iter().filter(move |(.., occasions)| occasions.contains(&occasion)).map(|(rule, source, _)| (*rule, *source))
}

fn report_not_gathered(source: FactSource, facts: &ClusterFacts) -> Option<Finding> {
    let subject = FindingSubject::Other(source.describe().to_owned());
    match source {
        FactSource::Requests => clients::report_unread_counts(subject, facts),
        _ => Some(Finding::new(Code::NotGathered, subject, "not checked by this step", "check that yourself")),
    }
}

/// Drops the findings that the operator has accepted, sorts the others, and removes duplicates.
fn order_findings(mut found: Vec<Finding>, facts: &ClusterFacts) -> Vec<Finding> {
    found.retain(|finding| !finding.is_accepted(&facts.accepted));
    found.sort_unstable();
    found.dedup();
    found
}

#[cfg(test)]
mod tests {
    use diagnostics::Severity;

    use super::*;

    /// If a row changes, so must the steps that check its occasion with [`check_part`].
    #[test]
    fn an_occasion_passes_only_with_each_of_its_sources() {
        use FactSource::*;
        for (occasion, sources) in [
            (CheckOccasion::Launch, &[ControllerFile, Registrations][..]),
            (CheckOccasion::FirstStart, &[ControllerFile, ZnodeAccess]),
            (CheckOccasion::Start, &[ControllerFile, Registrations, AccessControl, Settings]),
            (CheckOccasion::Takeover, &[ControllerFile, ZnodeAccess, Deletions, Settings]),
            (CheckOccasion::InCharge, &[ControllerFile, Settings]),
            (CheckOccasion::Restart, &[Settings, Machines, NewRelease, Requests]),
            (CheckOccasion::Permit, &[Metadata]),
            (CheckOccasion::HandOver, &[ControllerFile, Metadata]),
            (CheckOccasion::Report, &[Settings, Metadata]),
        ] {
            let check_without = |missing: Option<FactSource>| {
                let gathered = sources.iter().copied().filter(|source| Some(*source) != missing).collect();
                let found = check(occasion, &ClusterFacts { gathered, ..ClusterFacts::default() });
                found.iter().map(|finding| (finding.severity, finding.subject.to_string())).collect::<Vec<_>>()
            };
            assert_eq!(check_without(None), [], "{occasion:?}");
            for source in sources {
                assert_eq!(
                    check_without(Some(*source)),
                    [(Severity::Blocker, source.describe().to_owned())],
                    "{occasion:?}"
                );
            }
        }
    }
}
