//! The runs of `demo` for `cargo xtask prove`, as named tests.

use std::process::ExitCode;

use trials::TrialList;
use trials::judges::check_comparison;

fn main() -> ExitCode {
    let mut list = TrialList::new(env!("CARGO_BIN_EXE_demo"));
    list.add("demo::alone", "demo", check_comparison);
    list.add("demo::killed-leaders", "demo --controllers 3 --kill-leader --repeat 20", check_comparison);
    list.run()
}
