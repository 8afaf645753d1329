//! The runs of `chaos` for CI and for `cargo xtask prove`, as named tests.

use std::process::ExitCode;

use trials::TrialList;
use trials::judges::check_comparison;

fn main() -> ExitCode {
    let mut list = TrialList::new(env!("CARGO_BIN_EXE_chaos"));
    list.add("quick::chaos::random", "chaos --topics 50 --partitions-per-topic 3 --kills 2", check_comparison);
    list.add("quick::chaos::copy-end", "chaos --topics 20 --partitions-per-topic 3 --at copy-end", check_comparison);
    list.add(
        "quick::chaos::two-writers",
        "chaos --topics 20 --partitions-per-topic 3 --two-writers --kills 5",
        check_comparison,
    );
    list.add("chaos::random", "chaos", check_comparison);
    list.add("chaos::every-step", "chaos --at all", check_comparison);
    list.add("chaos::two-writers", "chaos --two-writers --kills 50", check_comparison);
    list.run()
}
