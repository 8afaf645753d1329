//! `cargo xtask prove`: the long runs, started by hand before a large piece of work is finished.

use crate::ci::{self, Extent, Stage};
use crate::outcome::Outcome;

/// The stages that have a long run, in order.
const LONG: [Stage; 6] = [Stage::Demo, Stage::Chaos, Stage::Fleet, Stage::Interop, Stage::Twin, Stage::Sim];

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Run only these
    #[arg(value_parser = with_a_long_run)]
    stages: Vec<Stage>,
}

fn with_a_long_run(text: &str) -> Result<Stage, String> {
    let found = LONG.into_iter().find(|stage| stage.name() == text);
    found.ok_or_else(|| format!("there is a long run of {}", LONG.map(Stage::name).join(", ")))
}

pub(crate) async fn run(args: Args) -> anyhow::Result<Outcome> {
    let stages = if args.stages.is_empty() { &LONG[..] } else { &args.stages };
    ci::run(stages, Extent::Long).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_has_a_long_run_is_taken() {
        assert_eq!(with_a_long_run("sim"), Ok(Stage::Sim));
        let refused = with_a_long_run("clippy").unwrap_err();
        assert_eq!(refused, "there is a long run of demo, chaos, fleet, interop, twin, sim");
    }
}
