//! The runs of `demo` for CI and for `cargo xtask prove`, as named tests.

use std::process::ExitCode;

use trials::TrialList;
use trials::judges::check_comparison;

fn main() -> ExitCode {
    let mut list = TrialList::new(env!("CARGO_BIN_EXE_demo"));
    list.add("quick::demo::alone", "demo --topics 50 --partitions-per-topic 3 --changes 50", check_comparison);
    // This cluster must be large enough for the leader to be killed during the copy.
    list.add("quick::demo::killed-leaders", "demo --controllers 3 --kill-leader --repeat 2", check_comparison);
    list.add("demo::alone", "demo", check_comparison);
    list.add("demo::killed-leaders", "demo --controllers 3 --kill-leader --repeat 20", check_comparison);
    list.run()
}
