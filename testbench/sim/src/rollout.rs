//! `cargo xtask sim --rollout`: the judge of `migrate` and `rollback`.

use std::collections::BTreeMap;
use std::time::Instant;

use diagnostics::Failure;
use rollout_sim::{RolloutHistory, list_event_kinds, list_sweep_seeds, run_history};
use terminal::{Shell, VerbOutcome, VerbResult};

use crate::verb::{RunLimit, not_run, require_all_events};

fn judge(seed: u64, history: &RolloutHistory) -> Result<(), Failure> {
    let Some(violation) = &history.violation else { return Ok(()) };
    let rule = format!("{:?}", violation.rule);
    let replay = format!("cargo xtask sim --rollout --seed {seed}");
    Err(Failure::damaged(format!("the rule {rule} was broken in the history of seed {seed}"))
        .why(&violation.how)
        .next(format!("see all of it with `{replay}`"))
        .field("seed", seed)
        .field("invariant", rule)
        .field("how", &violation.how)
        .field("replay", replay))
}

pub(super) fn run_one(seed: u64, shell: &Shell) -> VerbResult {
    let history = run_history(seed).map_err(not_run)?;
    for event in &history.events {
        shell.print_line(event);
    }
    judge(seed, &history)?;
    Ok(VerbOutcome::done()
        .add_line(format!("seed {seed}: no rule was broken in {} calls", history.calls))
        .field("seed", seed)
        .field("calls", history.calls)
        .field("coverage", history.coverage))
}

/// Takes turns between random histories from `first_seed` on, and those with a single fault, until all of these have run.
pub(super) fn run_many(limit: RunLimit, first_seed: u64, is_fixed: bool) -> VerbResult {
    let sweep = list_sweep_seeds().map_err(not_run)?;
    let began = Instant::now();
    let mut coverage = BTreeMap::<String, u64>::new();
    let mut random = 0;
    for next in (first_seed..).take_while(|seed| !limit.is_reached(seed - first_seed, began.elapsed())) {
        for seed in [next].into_iter().chain(sweep.get(random).copied()) {
            let history = run_history(seed).map_err(not_run)?;
            judge(seed, &history)?;
            for (kind, count) in history.coverage {
                *coverage.entry(kind).or_default() += count;
            }
        }
        random += 1;
    }
    let swept = random.min(sweep.len());
    let missing = Vec::from_iter(list_event_kinds().into_iter().filter(|kind| !coverage.contains_key(kind)));
    if is_fixed {
        require_all_events(&missing, &serde_json::json!(coverage))?;
    }
    let summary = format!(
        "{random} random histories from seed {first_seed} on, and {swept} of the {} with one fault at one call: no violations",
        sweep.len()
    );
    let lines = coverage
        .iter()
        .map(|(kind, count)| format!("{count:>9} {kind}"))
        .chain((!missing.is_empty()).then(|| format!("not covered in this run: {}", missing.join(", "))));
    Ok(lines
        .fold(VerbOutcome::done().add_line(summary), VerbOutcome::add_line)
        .field("histories", random + swept)
        .field("first_fresh_seed", first_seed)
        .field("single_faults", swept)
        .field("single_faults_in_all", sweep.len())
        .field("coverage", coverage)
        .field("never_happened", missing))
}
