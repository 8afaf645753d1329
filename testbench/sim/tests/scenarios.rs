//! The runs of `sim` for `cargo xtask prove` and `cargo xtask explore`, as named tests.

use std::process::ExitCode;

use trials::TrialList;
use trials::judges::{check_histories, find_broken_rule};

/// It ends at the first broken rule.
const SEARCH: &str = "sim --messages --histories 200 --from 1";

/// The fixes in `unmended.patch` whose faults the simulator must find.
const FIXES: &[&str] = &[
    "failed-disk",
    "unseen-restart",
    "without-takeover",
    "deleted-controller",
    "vanishing-brokers",
    "down-at-takeover",
    "no-spare-replica",
    "unanswered-rollback",
    "old-producer-ids",
    "restored-zookeeper",
    "interrupted-takeover",
    "stalled-health",
    "unheard-broker",
];

fn main() -> ExitCode {
    let mut list = TrialList::new(env!("CARGO_BIN_EXE_sim"));
    // `prove` always has the same histories, so that a change is never refused for an older bug. Every run begins
    // with those that have failed before.
    list.add("sim::metadata", "sim --histories 300 --from 1", check_histories);
    list.add("sim::messages", "sim --messages --histories 200 --from 1", check_histories);
    list.add("sim::machines", "sim --rollout --histories 2000 --from 1", check_histories);
    list.add_search("sim::metadata", "sim", check_histories);
    list.add_search("sim::messages", "sim --messages", check_histories);
    list.add_search("sim::machines", "sim --rollout", check_histories);
    // With all fixes the search must find nothing, or its findings below would prove nothing.
    list.add_unmended("nothing", SEARCH, 0, check_histories);
    for fix in FIXES {
        list.add_unmended(fix, SEARCH, 5, find_broken_rule);
    }
    list.run()
}
