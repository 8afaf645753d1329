//! The runs of `interop` for CI and for `cargo xtask prove`, as named tests.

use std::process::ExitCode;

use trials::judges::{check_part, check_twin, find_broken_check, find_difference};
use trials::{Failed, TrialList};

const ON_ZOOKEEPER: &str =
    "interop kafka-tests --zookeeper-mode DeleteTopicsRequestTest#testValidDeleteTopicRequests(java.lang.String)";

const ONLINE: &[(&str, &str)] = &[
    ("migration-mode", "--migration-mode --to 3.9 --kill-leaders --pause-leaders --outages"),
    ("one-restart", "--kill-leaders"),
    ("mtls", "--few-changes --login mtls"),
    ("kerberos", "--few-changes --login kerberos"),
    ("oauth", "--few-changes --login oauth"),
    ("compared-with-kafka", "--from 2.8 --few-changes --compare"),
];

fn main() -> Result<ExitCode, Failed> {
    let mut list = TrialList::new(env!("CARGO_BIN_EXE_testbench"));
    for scenario in list.list_scenarios("interop --quick")? {
        let name = format!("quick::interop::{}", scenario.replace(' ', "::"));
        list.add(&name, &format!("interop {scenario} --quick"), check_part);
    }
    list.add("quick::interop::kafka-tests-on-zookeeper", ON_ZOOKEEPER, check_part);
    list.add_sharing("quick::interop::rollout", "interop rollout --quick")?;

    for scenario in list.list_scenarios("interop")?.iter().filter(|it| *it != "online") {
        list.add(&format!("interop::{}", scenario.replace(' ', "::")), &format!("interop {scenario}"), check_part);
    }
    for (name, flags) in ONLINE {
        list.add(&format!("interop::online::{name}"), &format!("interop online {flags}"), check_part);
    }
    list.add_sharing("interop::rollout", "interop rollout")?;
    list.add_sharing("interop::installations", "interop installations")?;
    list.add_sharing("interop::containers", "interop containers")?;
    list.add("interop::cost", "interop cost", check_part);
    list.add_unmended("old-producer-ids", "interop faults old-producer-ids", 1, find_broken_check);
    // The brokers of the first history have migration settings and ZooKeeper 3.4, and those of the second a control
    // plane listener.
    list.add("quick::twin::known-histories", "twin --quick --seed 13 --histories 2 --shrink 0", check_twin);
    list.add("twin::new-histories", "twin --histories 50", check_twin);
    list.add_unmended("moved-settings", "twin --seed 1 --histories 6 --shrink 0", 1, find_difference);
    Ok(list.run())
}
