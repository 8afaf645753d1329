//! Rules for the machines of brokers and controllers.

use std::collections::BTreeSet;

use crate::{Code, Facts, Finding, MachineFacts, MachineFault, Subject};

/// Kerberos allows five minutes, and a new certificate is refused by a clock that is behind.
const SKEW_MAX_SECONDS: u64 = 60;

/// With less a metadata log can't grow by a segment, and the server stops.
const FREE_MIB_MIN: u64 = 1024;

fn subject(machine: &MachineFacts) -> Subject {
    match machine.broker {
        Some(id) => Subject::of_broker(id, format!("broker {id} ({})", machine.host)),
        None => Subject::Other(format!("machine {}", machine.host)),
    }
}

fn explain(fault: &MachineFault) -> (Code, String, String) {
    let unfit = |cause: String, remedy: &str| (Code::MachineUnfit, cause, remedy.to_owned());
    match fault {
        MachineFault::Unusable { cause, remedy } => unfit(cause.clone(), remedy),
        MachineFault::NoSystemd => unfit(
            "it has no systemd".to_owned(),
            "add commands that start and stop the controllers to zk2kraft.toml: see docs/cli/migrate.md",
        ),
        MachineFault::NoRelease => unfit(
            "it has no release of Kafka in the folder of brokers.release".to_owned(),
            "unpack it there, or correct that in zk2kraft.toml",
        ),
        MachineFault::ReleaseDoesNotRun(why) => unfit(
            format!("the new release does not run: {why}"),
            "Kafka 4 needs Java 17 or later, in JAVA_HOME of its service or as `java`, and its user must be able to read the folder",
        ),
        MachineFault::ConfigRefused(why) => (
            Code::BrokerConfigRefused,
            format!("the new release refuses the file for KRaft mode: {why}"),
            "change that in the broker's present file, or for a controller under [settings] in zk2kraft.toml"
                .to_owned(),
        ),
        MachineFault::Overridden(key) => (
            Code::BrokerConfigRefused,
            format!("its command line overrides {key}, so its file for KRaft mode would not count for that"),
            "take that out of its service; if it runs with that setting, move it into its file, and restart it"
                .to_owned(),
        ),
        MachineFault::MissingOption(option) => (
            Code::JavaOptionMissing,
            "as Kafka 4 it starts only with the addresses of its OAuth provider on its command line".to_owned(),
            format!(
                "add this to KAFKA_OPTS in an Environment line of its systemd service; it need not be restarted for that: {option}"
            ),
        ),
        MachineFault::ChangedFile(what) => (
            Code::FileChanged,
            format!("it was started with other settings than its file has: {what}"),
            "write the settings that are right into the file, and migrate with --despite-differences".to_owned(),
        ),
        MachineFault::LogDirectory { cause, remedy } => (Code::LogDirectory, cause.clone(), remedy.clone()),
        MachineFault::ClosedPort(address) => (
            Code::PortClosed,
            format!("it can't connect to {address}"),
            "check that name there, and the firewalls".to_owned(),
        ),
        MachineFault::NotChecked(what) => {
            (Code::NotChecked, format!("not tried: {what}"), "check that yourself".to_owned())
        }
    }
}

pub(super) fn faults(facts: &Facts) -> Vec<Finding> {
    let of_machine = |machine: &MachineFacts| {
        let findings = machine.faults.iter().map(explain);
        findings.map(|(code, cause, remedy)| Finding::new(code, subject(machine), cause, remedy)).collect::<Vec<_>>()
    };
    facts.machines.iter().flat_map(of_machine).collect()
}

pub(super) fn full_disks(facts: &Facts) -> Vec<Finding> {
    let full = facts.machines.iter().filter(|it| it.free_mib.is_some_and(|free| free < FREE_MIB_MIN));
    let cause = format!("less than {FREE_MIB_MIN} MiB are free where the metadata log will be");
    full.map(|it| Finding::new(Code::MachineUnfit, subject(it), &cause, "make room there")).collect()
}

pub(super) fn skewed_clocks(facts: &Facts) -> Vec<Finding> {
    let skewed = facts.machines.iter().filter(|it| it.clock_skew_seconds.is_some_and(|skew| skew > SKEW_MAX_SECONDS));
    let cause = format!("its clock and that of this machine differ by more than {SKEW_MAX_SECONDS} s");
    skewed
        .map(|it| Finding::new(Code::ClockSkew, subject(it), &cause, "synchronize them, for example with NTP"))
        .collect()
}

/// `metadata.version` can only be raised to what all have.
pub(super) fn other_releases(facts: &Facts) -> Vec<Finding> {
    let line =
        |machine: &MachineFacts| Some(machine.release.as_ref()?.split('.').take(2).collect::<Vec<_>>().join("."));
    let lines: BTreeSet<_> = facts.machines.iter().filter_map(line).collect();
    let finding = |machine| {
        let own = line(machine).filter(|own| lines.len() > 1 || own != "3.9" && !own.starts_with("4."))?;
        let cause = format!("the folder of brokers.release has Kafka {own}");
        Some(Finding::new(
            Code::MachineUnfit,
            subject(machine),
            cause,
            "unpack the same release on every machine: 3.9, or any 4.x",
        ))
    };
    facts.machines.iter().filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Stage, check, check_all};

    #[test]
    fn what_stops_a_restart_is_named_before_and_a_sound_machine_has_no_finding() {
        let sound = MachineFacts {
            release: Some("4.4.0".into()),
            free_mib: Some(1024),
            clock_skew_seconds: Some(60),
            ..MachineFacts::new("a", None)
        };
        let with_release = |release: &str| MachineFacts { release: Some(release.into()), ..sound.clone() };
        for (machines, named, refused) in [
            (vec![sound.clone(), with_release("4.4.1")], None, false),
            (vec![with_release("3.9.2")], None, false),
            (vec![with_release("3.8.1")], Some(Code::MachineUnfit), true),
            (vec![sound.clone(), with_release("4.3.0")], Some(Code::MachineUnfit), true),
            (vec![MachineFacts { free_mib: Some(1023), ..sound.clone() }], Some(Code::MachineUnfit), true),
            (vec![MachineFacts { clock_skew_seconds: Some(61), ..sound.clone() }], Some(Code::ClockSkew), false),
            (vec![sound.clone().with(MachineFault::ClosedPort("c:1".into()))], Some(Code::PortClosed), true),
        ] {
            let facts = Facts { machines, ..Facts::default() };
            assert_eq!(check_all(&facts).first().map(|it| it.code), named, "{:?}", facts.machines);
            assert_eq!(!check(Stage::Restart, &facts).is_empty(), refused, "{:?}", facts.machines);
        }
    }
}
