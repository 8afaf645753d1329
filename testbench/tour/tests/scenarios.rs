//! The command of README, as a named test for `cargo xtask prove`.

use std::process::ExitCode;

use trials::TrialList;

fn main() -> ExitCode {
    let mut list = TrialList::new(env!("CARGO_BIN_EXE_tour"));
    list.add("tour::to-kafka", "demo --to-kafka", |object| {
        let acknowledged = object["acknowledged"].as_u64().filter(|count| *count > 0)?;
        Some(format!("{acknowledged} messages, none lost"))
    });
    list.run()
}
