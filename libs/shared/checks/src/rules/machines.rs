//! Rules for the machines of brokers and controllers.

use std::collections::{BTreeMap, BTreeSet};

use diagnostics::Code;
use kafka_config::controller_config::{keys, size_controller_heap};
use kafka_config::kraft_mode::{KafkaRelease, PluginClass, TargetRelease};
use kafka_wire::client::keys::{AUTHORIZER, PRINCIPAL_BUILDER};

use crate::{ClusterFacts, Finding, FindingSubject, MachineFacts, MachineFault};

/// The largest clock skew that is not reported. Kerberos allows five minutes, but a machine whose clock is behind also
/// refuses a new certificate.
const SKEW_MAX_SECONDS: u64 = 60;

/// The free space that a metadata log needs in order to grow by one segment. With less the server stops.
const FREE_MIB_MIN: u64 = 1024;

/// What Java needs beside its heap.
const JAVA_OVERHEAD_MIB: u64 = 256;

/// Releases with known bugs that affect clusters migrated from ZooKeeper, or their older clients. Each has the cause.
const FAULTY_RELEASES: [(&[&str], &str); 2] = [
    (
        &["4.0.0"],
        "it refuses JoinGroup versions 0 and 1, which kafka-go needs, and librdkafka before 2.11 for Kerberos (KAFKA-19444)",
    ),
    (
        &["4.0.0", "4.0.1", "4.0.2", "4.1.0", "4.1.1", "4.1.2", "4.2.0"],
        "it refuses every change of the configs of a topic that has one which Kafka 4 has dropped (KAFKA-19851)",
    ),
];

pub(super) fn machine_subject(machine: &MachineFacts) -> FindingSubject {
    match machine.broker {
        Some(id) => FindingSubject::of_broker(id, format!("broker {id} ({})", machine.host)),
        None => FindingSubject::Other(format!("machine {}", machine.host)),
    }
}

/// The code, the cause and the remedy for a fault. `None` for a closed port, which [`closed_ports`] reports.
fn explain_fault(fault: &MachineFault) -> Option<(Code, String, String)> {
    let unfit = |cause: String, remedy: &str| (Code::MachineUnfit, cause, remedy.to_owned());
    let explanation = match fault {
        MachineFault::Unusable { cause, remedy } => unfit(cause.clone(), remedy),
        MachineFault::NoSystemd => unfit(
            "it has no systemd".to_owned(),
            "add commands that start and stop the controllers to zk2kraft.toml: see docs/guides/machines.md",
        ),
        MachineFault::NoRelease => unfit(
            "it has no release of Kafka in the folder of brokers.release".to_owned(),
            "unpack it there, or correct that in zk2kraft.toml",
        ),
        MachineFault::ReleaseDoesNotRun(why) => unfit(
            format!("the new release does not run: {why}"),
            "unpack all of it, where the server's user can read it. The controllers run as controllers.user: let \
             others read the release (`chmod -R o+rX`), or name the brokers' user there",
        ),
        MachineFault::ConfigRefused(why) => (
            Code::BrokerConfigRefused,
            format!("the new release refuses the file for KRaft mode: {why}"),
            "change that in the broker's present file, or for a controller under [settings] in zk2kraft.toml"
                .to_owned(),
        ),
        MachineFault::MissingClass(PluginClass { name, setting, .. }, why) => {
            // Removing an authorizer or a principal builder is not offered, because it would change the clients'
            // rights.
            let is_needed = [AUTHORIZER, PRINCIPAL_BUILDER].iter().any(|key| setting.ends_with(key));
            let alternative = if is_needed { "" } else { ", or take that line out" };
            (
                Code::ClassMissing,
                format!("the new release can't load {name}, which {setting} names: {why}"),
                format!("put its jar, built for that release, into `libs` there{alternative}"),
            )
        }
        MachineFault::PluginBroken(why) => (
            Code::ClassMissing,
            format!("the authorizer or the principal builder loads in the new release, but fails when it is used: {why}"),
            "put a build for that release into `libs` on every machine, with all libraries that it needs: Kafka 4 lacks some that 3.9 has".to_owned(),
        ),
        MachineFault::PluginTestFailed { user, why } => (
            Code::PluginTestFailed,
            format!("Kafka's controller did not become ready in a smoke test with the authorizer and the principal builder: {why}"),
            format!(
                "brokers and controllers will log in there as {user}: have your authorizer allow that user everything, from 127.0.0.1 too, \
                 under the name that the builder gives it; give the classes their files on this machine, and their settings in zk2kraft.toml"
            ),
        ),
        MachineFault::LaunchUncertain { cause, remedy } => (
            Code::LaunchUncertain,
            cause.clone(),
            remedy.clone(),
        ),
        MachineFault::LaunchChanges { cause, remedy } => (Code::LaunchChanges, cause.clone(), remedy.clone()),
        MachineFault::LaunchLacks(what) => (
            Code::LaunchDiffers,
            format!("its new command line lacks {what}"),
            "undo any edit of the new release's scripts".to_owned(),
        ),
        MachineFault::NoAgent(why) => (
            Code::AgentUnusable,
            format!("beside its old release it needs the Java agent in KRaft mode: {why}"),
            "docs/guides/old-releases.md explains what the agent needs, and how to migrate without it".to_owned(),
        ),
        MachineFault::ChangedFile(what) => (
            Code::FileChanged,
            format!("it was started with other settings than its file has: {what}"),
            "put the values that it runs with back into the file, unless the file is right".to_owned(),
        ),
        MachineFault::LogDirectory { cause, remedy } => (Code::LogDirectory, cause.clone(), remedy.clone()),
        MachineFault::VolatileDirectory(path) => (
            Code::LogDirectoryVolatile,
            format!("a reboot may empty {path}. On ZooKeeper the broker would refill it, but in KRaft mode it does not start"),
            "move it to a persistent disk, or have its service format it before each start: the runbook in `installation` will have the command".to_owned(),
        ),
        MachineFault::ControllersExposed { cause, remedy } => (Code::ControllersExposed, cause.clone(), remedy.clone()),
        MachineFault::ClosedPort(_) => return None,
        MachineFault::NotChecked(what) => {
            (Code::NotChecked, format!("not tried: {what}"), "check that yourself".to_owned())
        }
    };
    Some(explanation)
}

/// Reports the addresses that machines can't connect to. One firewall usually closes many ports for many machines, so
/// all brokers get the same cause, and all controllers another. Their findings are then shown as one group each.
fn closed_ports(facts: &ClusterFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for are_brokers in [true, false] {
        let mut hosts_by_address = BTreeMap::<&str, BTreeSet<&str>>::new();
        let mut machines = Vec::new();
        for machine in facts.machines.iter().filter(|machine| machine.broker.is_some() == are_brokers) {
            let mut is_affected = false;
            for fault in &machine.faults {
                if let MachineFault::ClosedPort(address) = fault {
                    hosts_by_address.entry(address).or_default().insert(&machine.host);
                    is_affected = true;
                }
            }
            if is_affected {
                machines.push(machine);
            }
        }

        let mut addresses_by_hosts = BTreeMap::<BTreeSet<&str>, Vec<&str>>::new();
        for (address, hosts) in hosts_by_address {
            addresses_by_hosts.entry(hosts).or_default().push(address);
        }
        let mut parts = Vec::new();
        for (hosts, closed) in &addresses_by_hosts {
            let from = format!(" from {}", Vec::from_iter(hosts.iter().copied()).join(", "));
            parts.push(format!("{}{}", closed.join(", "), if addresses_by_hosts.len() > 1 { &from } else { "" }));
        }

        let cause = format!("it can't connect to {}", parts.join("; to "));
        let remedy = "check those names there, and the firewalls";
        findings.extend(
            machines
                .into_iter()
                .map(|machine| Finding::new(Code::PortClosed, machine_subject(machine), &cause, remedy)),
        );
    }
    findings
}

pub(super) fn faults(facts: &ClusterFacts) -> Vec<Finding> {
    let mut found = Vec::new();
    for machine in &facts.machines {
        for (code, cause, remedy) in machine.faults.iter().filter_map(explain_fault) {
            found.push(Finding::new(code, machine_subject(machine), cause, remedy));
        }
    }
    found.extend(closed_ports(facts));
    found
}

pub(super) fn full_disks(facts: &ClusterFacts) -> Vec<Finding> {
    let full = facts.machines.iter().filter(|machine| machine.free_mib.is_some_and(|free| free < FREE_MIB_MIN));
    let cause = format!("less than {FREE_MIB_MIN} MiB are free where the metadata log will be");
    full.map(|machine| Finding::new(Code::MachineUnfit, machine_subject(machine), &cause, "make room there")).collect()
}

pub(super) fn scarce_memory(facts: &ClusterFacts) -> Vec<Finding> {
    let partitions = facts.image.as_ref().map_or(0, |image| image.topics().partition_count());
    let needed = size_controller_heap(partitions as u64).start() + JAVA_OVERHEAD_MIB;
    let controllers = facts.machines.iter().filter(|machine| machine.broker.is_none());
    let small = controllers.filter(|machine| machine.available_mib.is_some_and(|available| available < needed));
    let cause = format!("less than {needed} MiB of memory are available for Kafka's controller");
    small
        .map(|machine| {
            Finding::new(Code::MachineUnfit, machine_subject(machine), &cause, "add memory, or choose another machine")
        })
        .collect()
}

pub(super) fn skewed_clocks(facts: &ClusterFacts) -> Vec<Finding> {
    let skewed =
        facts.machines.iter().filter(|machine| machine.clock_skew_seconds.is_some_and(|skew| skew > SKEW_MAX_SECONDS));
    let cause = format!("its clock and that of this machine differ by more than {SKEW_MAX_SECONDS} s");
    skewed
        .map(|machine| {
            Finding::new(Code::ClockSkew, machine_subject(machine), &cause, "synchronize them, for example with NTP")
        })
        .collect()
}

/// Checks that all machines have the same minor release, and that it is the controllers' target. `metadata.version` can
/// only be raised to a level that all servers support.
pub(super) fn mismatched_releases(facts: &ClusterFacts) -> Vec<Finding> {
    let minor_release =
        |machine: &MachineFacts| Some(machine.release.as_ref()?.split('.').take(2).collect::<Vec<_>>().join("."));
    let minor_releases: BTreeSet<_> = facts.machines.iter().filter_map(minor_release).collect();
    let finding = |machine: &MachineFacts| {
        let target = machine.release.as_ref()?.parse().ok().map(KafkaRelease::target);
        let are_all_alike = minor_releases.len() == 1;
        let remedy = match target {
            Some(release) if are_all_alike && release == facts.controllers.target => return None,
            Some(release) if are_all_alike => {
                format!(
                    "write \"{}\" = \"{release}\" under [settings] in zk2kraft.toml, or set that in the controllers' own files",
                    keys::TARGET_RELEASE
                )
            }
            _ => "unpack the same release on every machine: 3.9, or any 4.x".to_owned(),
        };
        let cause = format!("the folder of the new release has Kafka {}", minor_release(machine)?);
        Some(Finding::new(Code::MachineUnfit, machine_subject(machine), cause, remedy))
    };
    facts.machines.iter().filter_map(finding).collect()
}

/// Kafka 4.2.0 sends version 2 of WriteTxnMarkers to brokers that don't know it (KAFKA-20322).
pub(super) fn unfit_releases(facts: &ClusterFacts) -> Vec<Finding> {
    let cause = "older brokers refuse its transaction markers, so transactions would hang, and read_committed consumers would stop (KAFKA-20322)";
    let is_unfit =
        facts.machines.iter().any(|machine| machine.broker.is_some() && machine.release.as_deref() == Some("4.2.0"));
    if !is_unfit {
        return Vec::new();
    }
    let subject = FindingSubject::Other("Kafka 4.2.0".to_owned());
    vec![Finding::new(Code::ReleaseUnfit, subject, cause, "take 4.2.1 or later")]
}

pub(super) fn faulty_releases(facts: &ClusterFacts) -> Vec<Finding> {
    let releases: BTreeSet<_> = facts.machines.iter().filter_map(|machine| machine.release.as_deref()).collect();
    let mut found = Vec::new();
    for (faulty, cause) in FAULTY_RELEASES {
        for release in releases.iter().filter(|release| faulty.contains(release)) {
            let subject = FindingSubject::Other(format!("Kafka {release}"));
            found.push(Finding::new(Code::ReleaseFault, subject, cause, "take 4.2.1 or later"));
        }
    }
    found
}

/// Warns of Log4j 1 configuration files, because Kafka 4 uses Log4j 2 (KIP-653).
pub(super) fn logging_files(facts: &ClusterFacts) -> Vec<Finding> {
    if facts.controllers.target != TargetRelease::Kafka4 {
        return Vec::new();
    }
    let finding = |machine: &MachineFacts| {
        let path = machine.logging_file.as_ref()?;
        let cause = format!(
            "Kafka 4 has Log4j 2, which reads {path} through its limited bridge for Log4j 1: KafkaLog4jAppender is missing, and there is a T in %d{{ISO8601}}"
        );
        let remedy = "look at the first broker's logs. After the migration convert the file, and name it with -Dlog4j2.configurationFile in KAFKA_LOG4J_OPTS";
        Some(Finding::new(Code::LoggingChanges, machine_subject(machine), cause, remedy))
    };
    facts.machines.iter().filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FactSource::{Machines, NewRelease};
    use crate::{CheckOccasion, check_all, check_part};

    #[test]
    fn what_stops_a_restart_is_named_before_and_a_sound_machine_has_no_finding() {
        let sound = MachineFacts {
            release: Some("4.4.0".into()),
            free_mib: Some(1024),
            clock_skew_seconds: Some(60),
            ..MachineFacts::new("a", Some(metadata_core::id::NodeId(1)))
        };
        let with_release = |release: &str| MachineFacts { release: Some(release.into()), ..sound.clone() };
        for (machines, named, refused) in [
            (vec![sound.clone(), with_release("4.4.1")], None, false),
            (vec![with_release("3.9.2")], Some(Code::MachineUnfit), true),
            (vec![with_release("4.0.0")], Some(Code::ReleaseFault), false),
            (vec![with_release("4.2.0")], Some(Code::ReleaseUnfit), true),
            (vec![with_release("4.2.1")], None, false),
            (
                vec![MachineFacts { broker: None, available_mib: Some(511), ..sound.clone() }],
                Some(Code::MachineUnfit),
                true,
            ),
            (vec![with_release("3.8.1")], Some(Code::MachineUnfit), true),
            (vec![sound.clone(), with_release("4.3.0")], Some(Code::MachineUnfit), true),
            (vec![MachineFacts { free_mib: Some(1023), ..sound.clone() }], Some(Code::MachineUnfit), true),
            (vec![MachineFacts { clock_skew_seconds: Some(61), ..sound.clone() }], Some(Code::ClockSkew), false),
            (vec![sound.clone().with(MachineFault::ClosedPort("c:1".into()))], Some(Code::PortClosed), true),
        ] {
            let facts = ClusterFacts { machines, ..ClusterFacts::default() };
            let first = check_all(&facts).into_iter().next();
            assert_eq!(first.map(|finding| finding.code), named, "{:?}", facts.machines);
            assert_eq!(
                !check_part(CheckOccasion::Restart, &[Machines, NewRelease], &facts).is_empty(),
                refused,
                "{:?}",
                facts.machines
            );
        }
    }

    #[test]
    fn ports_that_one_firewall_closes_are_one_finding() {
        let closed = |host: &str, addresses: &[&str]| MachineFacts {
            faults: addresses.iter().map(|address| MachineFault::ClosedPort((*address).to_owned())).collect(),
            ..MachineFacts::new(host, None)
        };
        for (machines, expected) in [
            (vec![closed("a", &["z:1", "z:2"]), closed("b", &["z:1", "z:2"]), closed("c", &[])], "z:1, z:2"),
            (vec![closed("a", &["b:1", "b:2"]), closed("b", &["a:1"])], "b:1, b:2 from a; to a:1 from b"),
        ] {
            let findings = faults(&ClusterFacts { machines, ..ClusterFacts::default() });
            let groups = crate::group_findings(&findings);
            assert_eq!((findings.len(), groups.len()), (2, 1));
            assert_eq!(groups[0].cause, format!("it can't connect to {expected}"));
        }
    }
}
