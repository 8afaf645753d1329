//! The runs of `fleet` for `cargo xtask prove`, as named tests.

use std::process::ExitCode;

use trials::TrialList;
use trials::judges::check_fleet;

fn main() -> ExitCode {
    let mut list = TrialList::new(env!("CARGO_BIN_EXE_fleet"));
    list.add("fleet::hundred-brokers", "fleet --brokers 100 --partitions 200000 --restarts 5", check_fleet);
    list.run()
}
