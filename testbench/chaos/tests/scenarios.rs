//! The runs of `chaos` for `cargo xtask prove`, as named tests.

use std::process::ExitCode;

use trials::TrialList;
use trials::judges::check_comparison;

fn main() -> ExitCode {
    let mut list = TrialList::new(env!("CARGO_BIN_EXE_chaos"));
    list.add("chaos::random", "chaos", check_comparison);
    list.add("chaos::every-step", "chaos --at all", check_comparison);
    list.add("chaos::two-writers", "chaos --two-writers --kills 50", check_comparison);
    list.run()
}
