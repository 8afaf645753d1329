//! Rules for the clients that Kafka 4 no longer serves (KIP-896).
//!
//! Some are found by the name of their software, which `client_releases` judges. The others are found in the brokers' request
//! counts by API version, which every release keeps. A broker's own list of deprecated versions is used only to name the clients'
//! software, because that list has changed between releases: 3.7 deprecates versions that Kafka 4 has kept.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use diagnostics::{Code, MissingFact};
use kafka_config::kraft_mode::TargetRelease;
use kafka_wire::client::keys::AUTO_CREATE_TOPICS;
use metadata_core::foreign_text::{PrintableText, abbreviate_list};
use metadata_core::id::NodeId;

use crate::census::{OWNERS_NAMED_MAX, describe_evidence};
use crate::inventory::{find_refusal, predict_logins, sum_connections};
use crate::{ClientSoftware, ClusterFacts, Finding, FindingSubject, Kafka4Support, RequestCount, RequestCounts};

/// The requests of Kafka 3.9 whose first versions Kafka 4 refuses, each with the oldest that it accepts.
/// `testbench/conformance/tests/integration/config_defs.rs` checks the table against both releases.
pub const OLDEST_VERSIONS: [(&str, i16); 19] = [
    ("AlterReplicaLogDirs", 1),
    ("CreateAcls", 1),
    ("CreateDelegationToken", 1),
    ("CreateTopics", 2),
    ("DeleteAcls", 1),
    ("DeleteTopics", 1),
    ("DescribeAcls", 1),
    ("DescribeConfigs", 1),
    ("DescribeDelegationToken", 1),
    ("DescribeLogDirs", 1),
    ("ExpireDelegationToken", 1),
    ("Fetch", 4),
    ("ListOffsets", 1),
    ("OffsetCommit", 2),
    ("OffsetFetch", 1),
    ("OffsetForLeaderEpoch", 2),
    ("Produce", 3),
    ("RenewDelegationToken", 1),
    ("WriteTxnMarkers", 1),
];

/// A request rate below this means that there was no such request for a day. A single request raises the decaying rate
/// to 1/900 per second, and a day later that is still 2e-45. The count can't show this, because it is reset only when
/// the broker restarts.
const RATE_AFTER_A_DAY: f64 = 1e-45;

const GO_TO_3_9: &str = "or go to Kafka 3.9, which serves them all: see docs/guides/kafka-4.md";

/// The users and addresses of each kind of software.
type SoftwareOwners<'a> = BTreeMap<&'a ClientSoftware, BTreeSet<String>>;

/// A sentence for the beginning of a remedy, unless the clients were listed already, or may not be.
fn advise_listing(facts: &ClusterFacts) -> &'static str {
    let census = &facts.brokers.census;
    if census.answers.is_empty() && !census.is_forbidden {
        "`zk2kraft check --list-clients clients.csv` shows each client's software, user and address. Then "
    } else {
        ""
    }
}

/// While a topic is being created, a broker in ZooKeeper mode answers Metadata with error 5, and one in KRaft mode with
/// error 3 (`AutoTopicCreationManager`). A running broker reports the setting even if it has the default.
pub(super) fn automatic_topics(facts: &ClusterFacts) -> Vec<Finding> {
    let cause = "it creates topics automatically. While it does, it will answer UNKNOWN_TOPIC_OR_PARTITION in KRaft mode, in place of \
                 LEADER_NOT_AVAILABLE, so a consumer of kafkajs fails when it subscribes to a new topic";
    let remedy = "create such topics before their consumers start, or have those retry `subscribe`";
    let mut found = Vec::new();
    for (id, settings) in &facts.brokers.settings {
        if settings.get(AUTO_CREATE_TOPICS).is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            found.push(Finding::new(Code::TopicsAutoCreated, *id, cause, remedy));
        }
    }
    found
}

pub(super) fn old_clients(facts: &ClusterFacts) -> Vec<Finding> {
    let counted: Vec<_> =
        list_request_counts(facts).filter_map(|(id, counts)| Some((id, counts.as_ref().ok()?))).collect();
    let Some(shortest_uptime) = counted.iter().map(|(_, counts)| counts.uptime).min() else { return Vec::new() };
    let period = describe_period(shortest_uptime);
    let subject = || FindingSubject::Other("the clients".to_owned());
    let listing = advise_listing(facts);

    let mut found = Vec::new();
    // Each request has a finding of its own, because it is accepted by its name.
    for (request, lines) in list_refused(&counted, &facts.brokers.census.list_owners()) {
        let cause = format!("Kafka 4 refuses these requests, which the brokers have counted for {period}:{lines}");
        let remedy = format!(
            "{listing}upgrade these clients, or raise the version that they are set to. A broker keeps its counts until it is restarted, so accept \
             this once you have found every sender, including jobs that run rarely, and the counts no longer grow; {GO_TO_3_9}"
        );
        found.push(Finding::with_lines(Code::OldClients, subject(), cause, remedy).accepted_for([request]));
    }

    if found.is_empty() {
        let cause = format!("the brokers have counted requests for {period}, and none that Kafka 4 refuses");
        found.push(Finding::new(
            Code::ClientsCounted,
            subject(),
            cause,
            "clients that have not run in that time are not covered, so check those yourself",
        ));
    }
    found
}

/// Finds client software that Kafka 4 is known to refuse. Software without a current connection counts too, because it
/// may be a job that runs at night. A refusal with any of the listener's login methods counts, because the brokers
/// don't show which one a client uses.
pub(super) fn unsupported_software(facts: &ClusterFacts) -> Vec<Finding> {
    let mut found = Vec::new();
    if facts.controllers.target != TargetRelease::Kafka4 {
        return found;
    }
    let listing = advise_listing(facts);
    let connections = sum_connections(facts);
    let owners = facts.brokers.census.list_owners();
    for software in BTreeSet::from_iter(connections.keys().chain(owners.keys()).copied()) {
        let predictions = predict_logins(software, facts);
        let Some(Kafka4Support::Refused { reason, remedy: upgrade }) = find_refusal(&predictions) else { continue };
        let mut cause = format!("it would fail with Kafka 4, because {reason}");
        if predictions.iter().any(|(_, support)| !matches!(support, Kafka4Support::Refused { .. })) {
            cause += ". The listener has other logins too, and the brokers don't show which one it uses";
        }
        if connections.get(software) == Some(&0) {
            cause += ". It is not connected now, and may be a scheduled job";
        }
        let affected = Vec::from_iter(owners.get(software).into_iter().flatten().cloned());
        if !affected.is_empty() {
            cause += &format!(". It is run by {}", abbreviate_list(&affected, OWNERS_NAMED_MAX, affected.len()));
        }
        let remedy = format!(
            "{listing}{upgrade}. A broker remembers the old name until it is restarted, so accept this once you have upgraded every program that uses it, including jobs; {GO_TO_3_9}"
        );
        let finding = Finding::new(Code::ClientUnsupported, FindingSubject::Other(software.to_string()), cause, remedy);
        found.push(Finding { affected, ..finding.accepted_for([format!("{}-{}", software.name, software.version)]) });
    }
    found
}

pub(super) fn unknown_clients(facts: &ClusterFacts) -> Vec<Finding> {
    let listing = advise_listing(facts);
    let remedy = format!(
        "{listing}to learn the versions of its clients' requests, give it the variable JMX_PORT, which takes a restart, or look at its metrics yourself as docs/guides/troubleshooting.md shows; {GO_TO_3_9}"
    );
    let mut found = Vec::new();
    for (id, counts) in list_request_counts(facts) {
        if let Err(missing) = counts {
            let mut cause = format!("it is not known whether it has clients that Kafka 4 refuses: {missing}");
            if let Some(evidence) = describe_evidence(id, facts) {
                cause += &format!(". {evidence}");
            }
            found.push(Finding::new(Code::ClientsUnknown, id, cause, &remedy));
        }
    }
    found
}

/// The finding for a step that has not tried to read the counts.
pub(super) fn report_unread_counts(subject: FindingSubject, facts: &ClusterFacts) -> Option<Finding> {
    if facts.controllers.target != TargetRelease::Kafka4 {
        return None;
    }
    let cause = format!(
        "it is not known whether Kafka 4 refuses any of them, because the counts of their requests were not read ({})",
        Code::ClientsUnknown.name()
    );
    let remedy = format!("run this in the folder with zk2kraft.toml, so that they are read; {GO_TO_3_9}");
    Some(Finding::new(Code::ClientsUnknown, subject, cause, remedy))
}

/// The request counts of each broker, or why they are missing. There are none unless the target is Kafka 4.
fn list_request_counts(facts: &ClusterFacts) -> impl Iterator<Item = (NodeId, &Result<RequestCounts, MissingFact>)> {
    let machines = if facts.controllers.target == TargetRelease::Kafka4 { facts.machines.as_slice() } else { &[] };
    machines.iter().filter_map(|machine| Some((machine.broker?, machine.requests.as_ref()?)))
}

/// What the brokers have counted of one version of a request.
#[derive(Default)]
struct VersionUse<'a> {
    count: u64,
    brokers: BTreeSet<NodeId>,
    senders: BTreeSet<&'a str>,
    is_recent: bool,
}

impl VersionUse<'_> {
    fn describe(&self) -> String {
        let place = match Vec::from_iter(&self.brokers).as_slice() {
            [id] => format!("broker {id}"),
            several => format!("{} brokers", several.len()),
        };
        let names = Vec::from_iter(self.senders.iter().copied()).join(", ");
        let senders = if names.is_empty() { "software whose name is not known" } else { &names };
        let age = if self.is_recent { "" } else { "; none within the last day" };
        format!("{} at {place}, from {}{age}", self.count, PrintableText(senders))
    }

    /// A line for each of the senders whose users and addresses are known.
    fn name_owners(&self, owners: &SoftwareOwners<'_>) -> String {
        let mut lines = String::new();
        for (software, names) in owners {
            if self.senders.contains(software.describe().as_str()) {
                let names = abbreviate_list(names, OWNERS_NAMED_MAX, names.len());
                lines += &format!("\n    {} is run by {}", PrintableText(software), PrintableText(names));
            }
        }
        lines
    }
}

/// By the name of each request, a line of text for each of its versions that was counted, and that Kafka 4 refuses. An
/// old count weighs as much as a new one, because it may be that of a weekly job.
fn list_refused<'a>(counted: &[(NodeId, &'a RequestCounts)], owners: &SoftwareOwners<'_>) -> BTreeMap<&'a str, String> {
    let mut all = BTreeMap::<_, VersionUse<'_>>::new();
    for (id, counts) in counted {
        for ((request, version), RequestCount { count, rate, software }) in &counts.by_version {
            if OLDEST_VERSIONS.iter().any(|(name, oldest)| name == request && version < oldest) {
                let used = all.entry((request.as_str(), version)).or_default();
                used.count = used.count.saturating_add(*count);
                used.brokers.insert(*id);
                used.senders.extend(software.iter().map(String::as_str));
                // A broker reports a rate of 0 for the first seconds after the first request.
                let is_old = *rate > 0.0 && *rate < RATE_AFTER_A_DAY;
                used.is_recent |= !is_old;
            }
        }
    }

    let mut lines = BTreeMap::<_, String>::new();
    for ((request, version), used) in all {
        *lines.entry(request).or_default() +=
            &format!("\n  {request} version {version}: {}{}", used.describe(), used.name_owners(owners));
    }
    lines
}

fn describe_period(period: Duration) -> String {
    let minutes = period.as_secs() / 60;
    let hours = minutes / 60;
    if minutes == 0 {
        "less than a minute".to_owned()
    } else if hours < 2 {
        format!("{minutes} min")
    } else if hours < 48 {
        format!("{hours} h")
    } else {
        format!("{} days", hours / 24)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CheckOccasion, FactSource, MachineFacts, check_part};

    fn facts_with(requests: Result<(&str, i16, f64), &str>) -> ClusterFacts {
        let counts = requests.map_err(str::to_owned).map(|(request, version, rate)| RequestCounts {
            uptime: Duration::from_secs(3 * 86_400),
            by_version: [(
                (request.to_owned(), version),
                RequestCount { count: 7, rate, software: ["a\n1".into()].into() },
            )]
            .into(),
            connections: BTreeMap::new(),
        });
        let machine = MachineFacts {
            requests: Some(counts.map_err(MissingFact::new)),
            ..MachineFacts::new("b", Some(NodeId(1)))
        };
        ClusterFacts { machines: vec![machine], ..ClusterFacts::default() }
    }

    #[test]
    fn a_restart_into_kafka_4_is_refused_while_old_clients_are_there_or_unknown() {
        let after = |hours: f64| (-4.0 * hours).exp() / 900.0;
        for (requests, expected) in [
            (Ok(("Produce", 2, 5.0)), Code::OldClients),
            (Ok(("Produce", 2, 0.0)), Code::OldClients),
            (Ok(("Produce", 2, after(24.0))), Code::OldClients),
            (Ok(("Produce", 2, after(25.0))), Code::OldClients),
            (Ok(("Produce", 3, 5.0)), Code::ClientsCounted),
            (Ok(("JoinGroup", 0, 5.0)), Code::ClientsCounted),
            (Err("no JMX"), Code::ClientsUnknown),
        ] {
            let mut facts = facts_with(requests);
            let codes = |facts: &ClusterFacts| {
                check_part(CheckOccasion::Restart, &[FactSource::Requests], facts)
                    .iter()
                    .map(|finding| finding.code)
                    .collect::<Vec<_>>()
            };
            assert_eq!(codes(&facts), [expected], "{requests:?}");
            facts.accepted = "OLD_CLIENTS:Fetch,CLIENTS_UNKNOWN:2".parse().unwrap();
            assert_eq!(codes(&facts), [expected], "{requests:?}");
            facts.accepted = "OLD_CLIENTS:Produce,CLIENTS_UNKNOWN:1".parse().unwrap();
            assert_eq!(codes(&facts).is_empty(), expected.severity() == diagnostics::Severity::Blocker, "{requests:?}");
            facts.accepted = Default::default();
            facts.controllers.target = TargetRelease::Kafka3_9;
            assert_eq!(codes(&facts), [], "{requests:?}");
        }
    }

    #[test]
    fn software_is_judged_by_the_logins_of_its_listener() {
        let broker = kafka_wire::client::BrokerSettings::of([
            ("listener.security.protocol.map", "OPEN:PLAINTEXT,SCRAM:SASL_SSL,BOTH:SASL_SSL,KERBEROS:SASL_SSL"),
            ("listener.name.scram.sasl.enabled.mechanisms", "SCRAM-SHA-512"),
            ("listener.name.both.sasl.enabled.mechanisms", "PLAIN, SCRAM-SHA-256"),
        ]);
        for (listener, version, connections, is_blocked, outlook) in [
            ("SCRAM", "2.3.0", 3, true, "REFUSED"),
            ("SCRAM", "2.3.0", 0, true, "REFUSED"),
            ("BOTH", "2.3.0", 3, true, "REFUSED"),
            ("UNHEARD_OF", "2.3.0", 3, true, "REFUSED"),
            ("KERBEROS", "1.6.1", 3, true, "REFUSED"),
            ("KERBEROS", "2.3.0", 3, false, "not measured"),
            ("OPEN", "2.3.0", 3, false, "Kafka 4 serves it"),
            ("SCRAM", "2.6.1", 3, false, "Kafka 4 serves it"),
        ] {
            let mut facts = facts_with(Ok(("Produce", 9, 1.0)));
            facts.brokers.settings.insert(NodeId(1), broker.clone());
            let software =
                crate::ClientSoftware { listener: listener.into(), name: "librdkafka".into(), version: version.into() };
            facts.machines[0].requests.as_mut().unwrap().as_mut().unwrap().connections.insert(software, connections);
            let is_found = |facts: &ClusterFacts| {
                check_part(CheckOccasion::Restart, &[FactSource::Requests], facts)
                    .iter()
                    .any(|finding| finding.code == Code::ClientUnsupported)
            };
            assert_eq!(is_found(&facts), is_blocked, "{version} at {listener}");
            assert!(
                crate::ClientInventory::of(&facts).software[0].outlook.starts_with(outlook),
                "{version} at {listener}"
            );
            facts.accepted = format!("CLIENT_UNSUPPORTED:librdkafka-{version}").parse().unwrap();
            assert!(!is_found(&facts));
            facts.accepted = Default::default();
            facts.controllers.target = TargetRelease::Kafka3_9;
            assert!(!is_found(&facts));
        }
    }

    #[test]
    fn the_finding_has_the_period_the_count_and_the_software() {
        let cause = old_clients(&facts_with(Ok(("Fetch", 3, 1.0)))).remove(0).cause;
        assert!(cause.ends_with("for 3 days:\n  Fetch version 3: 7 at broker 1, from a\\n1"), "{cause}");
        let cause = old_clients(&facts_with(Ok(("Fetch", 3, 1e-300)))).remove(0).cause;
        assert!(cause.ends_with("; none within the last day"), "{cause}");
    }

    #[test]
    fn only_a_broker_that_creates_topics_automatically_is_warned_of() {
        for (value, expected) in [("true", 1), ("TRUE", 1), ("false", 0)] {
            let mut facts = ClusterFacts::default();
            let settings = kafka_wire::client::BrokerSettings::of([(AUTO_CREATE_TOPICS, value)]);
            facts.brokers.settings.insert(NodeId(1), settings);
            assert_eq!(automatic_topics(&facts).len(), expected, "{value}");
        }
    }
}
