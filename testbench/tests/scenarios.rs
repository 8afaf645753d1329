//! The runs of `interop` and `twin` for CI, `cargo xtask prove` and `cargo xtask explore`, as named tests.

use std::process::ExitCode;

use trials::judges::{check_part, check_twin, find_broken_check, find_difference};
use trials::{Failed, TrialList};

const ON_ZOOKEEPER: &str = "interop kafka-tests --zookeeper-mode DeleteTopicsRequestTest#testValidDeleteTopicRequests";

/// The brokers of the first history have migration settings and ZooKeeper 3.4, and those of the second a control plane listener.
const SHORT_HISTORIES: &str = "twin --quick --seed 13 --histories 2 --shrink 0";

/// The parts that the proof runs with flags.
const WITH_FLAGS: [&str; 2] = ["configurations", "online"];

const ONLINE: &[(&str, &str)] = &[
    ("migration-mode", "--migration-mode --to 3.9 --kill-leaders --pause-leaders --outages"),
    ("one-restart", "--kill-leaders --login mtls"),
    ("kerberos-from-2.8", "--few-changes --login kerberos --from 2.8"),
    ("oauth", "--few-changes --login oauth"),
];

/// The scenarios of `interop kinds` that the proof also runs from these releases.
const FROM_OLDER_RELEASES: [(&str, &[&str]); 2] = [
    ("forwarding-agent", &["2.8", "3.0", "3.1", "3.2", "3.3", "3.4", "3.5", "3.6", "3.7", "3.8"]),
    ("unnoticed", &["2.8"]),
];

/// Neighbours in the catalog of `interop rollout` share their clusters, so they run in groups. Each has a name and its
/// first case, and ends where the next begins. So a new case changes only the group that it joins.
const ROLLOUT_GROUPS: [(&str, &str); 8] = [
    ("first-contact", "required-zookeeper"),
    ("lost-machines", "stopped-controller"),
    ("changed-files", "broken-old-launch"),
    ("endings", "both-directions"),
    ("agent-and-logins", "lost-agent"),
    ("to-the-end", "changed-listener"),
    ("second-net", "second-net"),
    ("two-weeks", "two-weeks"),
];

fn main() -> Result<ExitCode, Failed> {
    let mut list = TrialList::new(env!("CARGO_BIN_EXE_testbench"));
    list.add("quick::interop::rollout::there-and-back", "interop rollout there-and-back --quick", check_part);
    add_proof(&mut list)?;
    add_searches(&mut list);
    Ok(list.run())
}

fn add_proof(list: &mut TrialList) -> Result<(), Failed> {
    for line in ["interop", "interop installations", "interop containers", "interop cost", "interop update"] {
        for scenario in list.list_scenarios(line)?.iter().filter(|scenario| !WITH_FLAGS.contains(&scenario.as_str())) {
            let name = format!("interop::{}", scenario.replace(' ', "::"));
            list.add_shipped(&name, &format!("interop {scenario}"), check_part);
        }
    }
    // The others have golden files, which change only after a real broker has started with them.
    list.add("interop::configurations", "interop configurations --quick", check_part);
    for (name, flags) in ONLINE {
        list.add_shipped(&format!("interop::online::{name}"), &format!("interop online {flags}"), check_part);
    }
    for (scenario, releases) in FROM_OLDER_RELEASES {
        for release in releases {
            let name = format!("interop::kinds::{scenario}-from-{release}");
            list.add_shipped(&name, &format!("interop kinds {scenario} --from {release}"), check_part);
        }
    }
    add_rollout_groups(list)?;
    list.add("interop::kafka-tests::kraft-mode", "interop kafka-tests --quick", check_part);
    list.add("interop::kafka-tests::zookeeper-mode", ON_ZOOKEEPER, check_part);
    list.add_shipped("twin::short-histories", &format!("{SHORT_HISTORIES} --jobs 1"), check_twin);
    Ok(())
}

fn add_rollout_groups(list: &mut TrialList) -> Result<(), Failed> {
    let listed = list.list_scenarios("interop rollout")?;
    let mut cases: Vec<&str> = listed.iter().map(|scenario| scenario.trim_start_matches("rollout ")).collect();
    for (name, first_case) in ROLLOUT_GROUPS.into_iter().rev() {
        let Some(start) = cases.iter().position(|case| *case == first_case) else {
            return Err(format!("the group {name} begins with {first_case}, which is not in its place").into());
        };
        let group = cases.split_off(start).join(" ");
        list.add_shipped(&format!("interop::rollout::{name}"), &format!("interop rollout {group}"), check_part);
    }
    if !cases.is_empty() {
        return Err(format!("these cases come before the first group: {}", cases.join(", ")).into());
    }
    Ok(())
}

fn add_searches(list: &mut TrialList) {
    // Shrinking would take as long as eight more histories.
    list.add_search("twin", "twin --shrink 0", check_twin);
    list.add("explore::configurations", "interop configurations", check_part);
    list.add("explore::kafka-tests::kraft-mode", "interop kafka-tests", check_part);
    list.add("explore::kafka-tests::zookeeper-mode", "interop kafka-tests --zookeeper-mode", check_part);
    list.add_unmended("old-producer-ids", "interop faults old-producer-ids", 1, find_broken_check);
    list.add_unmended("moved-settings", "twin --seed 1 --histories 6 --shrink 0", 1, find_difference);
}
