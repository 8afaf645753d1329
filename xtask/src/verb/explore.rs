//! `cargo xtask explore`: looks for new faults for a given time. What it finds becomes a fixed case of `prove`.

use std::time::Duration;

use anyhow::ensure;
use serde::Serialize;

use crate::columns::columns;
use crate::fuzz;
use crate::outcome::{TaskOutcome, note};
use crate::suite::{SuiteOptions, SuiteScope, TestSuite};

#[derive(clap::Args)]
pub(crate) struct ExploreArgs {
    /// Run only the searches with this text in their name: sim, twin, fuzz, configurations, unmended or kafka-tests
    filter: Option<String>,

    /// The time for all of them, without the time for building
    #[arg(long, value_name = "N", default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..))]
    minutes: u32,
}

/// How long a search takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SearchLength {
    /// It runs for as long as it is given.
    Open,
    /// It runs to its end, which takes about this many minutes on two cores.
    Fixed(u32),
}

const FUZZERS: &str = "fuzz";

/// All but the fuzzers are the scenarios whose names begin with `explore::` and this name.
const SEARCHES: [(&str, SearchLength); 9] = [
    ("sim::metadata", SearchLength::Open),
    ("sim::messages", SearchLength::Open),
    ("sim::machines", SearchLength::Open),
    ("twin", SearchLength::Open),
    (FUZZERS, SearchLength::Open),
    ("configurations", SearchLength::Fixed(20)),
    ("unmended", SearchLength::Fixed(100)),
    ("kafka-tests::kraft-mode", SearchLength::Fixed(80)),
    ("kafka-tests::zookeeper-mode", SearchLength::Fixed(240)),
];

/// What a search gets of the budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TimeShare {
    Granted(Duration),
    /// It would take this many minutes, and the budget has no room for them.
    Denied(u32),
}

#[derive(Serialize)]
struct SearchRow {
    search: &'static str,
    result: &'static str,
    detail: String,
}

const FAILED: &str = "FAILED";

pub(crate) async fn run(args: ExploreArgs) -> anyhow::Result<TaskOutcome> {
    let filter = args.filter.unwrap_or_default();
    let chosen = Vec::from_iter(SEARCHES.into_iter().filter(|(name, _)| name.contains(&filter)));
    ensure!(!chosen.is_empty(), "no search matches: choose from {}", SEARCHES.map(|(name, _)| name).join(", "));

    let mut rows = Vec::new();
    for (search, share) in divide_budget(&chosen, args.minutes) {
        let (result, detail) = match share {
            TimeShare::Denied(minutes) => {
                ("not run", format!("type `cargo xtask explore {search} --minutes {minutes}`"))
            }
            TimeShare::Granted(time) => match run_search(search, time).await {
                Ok(()) => ("passed", String::new()),
                Err(error) => (FAILED, format!("{error:#}")),
            },
        };
        rows.push(SearchRow { search, result, detail });
    }
    Ok(report(&rows))
}

/// Searches of a fixed length get their time in the order of the list, as long as half of the budget remains for the open ones, if there
/// are any. Those share the rest.
fn divide_budget(searches: &[(&'static str, SearchLength)], budget_minutes: u32) -> Vec<(&'static str, TimeShare)> {
    let open_count = searches.iter().map(|(_, length)| u32::from(*length == SearchLength::Open)).sum::<u32>();

    let reserved = if open_count > 0 { budget_minutes.div_ceil(2) } else { 0 };
    let mut minutes_left = budget_minutes;
    let mut fitting = Vec::new();
    for (name, length) in searches {
        if let SearchLength::Fixed(minutes) = length
            && reserved + minutes <= minutes_left
        {
            minutes_left -= minutes;
            fitting.push(name);
        }
    }

    let mut shares = Vec::new();
    for (name, length) in searches {
        let share = match *length {
            SearchLength::Open => TimeShare::Granted(Duration::from_mins(minutes_left.into()) / open_count),
            SearchLength::Fixed(minutes) if fitting.contains(&name) => {
                TimeShare::Granted(Duration::from_mins(minutes.into()))
            }
            SearchLength::Fixed(minutes) => TimeShare::Denied(minutes),
        };
        shares.push((*name, share));
    }
    shares
}

/// Runs one search for about this long, and prints its report.
///
/// # Errors
/// The search has found something, or could not run.
async fn run_search(search: &str, time: Duration) -> anyhow::Result<()> {
    note(format_args!("== {search}, for about {} s", time.as_secs()));
    let outcome =
        if search == FUZZERS { fuzz::run_all_within(time).await? } else { run_scenarios(search, time).await? };
    for line in &outcome.lines {
        note(line);
    }
    match outcome.failure {
        Some(failure) => Err(anyhow::Error::msg(failure)),
        None => Ok(()),
    }
}

async fn run_scenarios(search: &str, time: Duration) -> anyhow::Result<TaskOutcome> {
    let options = SuiteOptions { scope: SuiteScope::OptimizedScenarios, filter: None, frozen_tree: true };
    let suite = TestSuite::build(options).await?;
    Ok(suite.run_scenarios("explore", &format!("explore::{search}"), Some(time)).await?.to_outcome())
}

fn report(rows: &[SearchRow]) -> TaskOutcome {
    let mut table = vec![["search", "result", ""].map(str::to_owned)];
    table.extend(rows.iter().map(|row| [row.search.to_owned(), row.result.to_owned(), row.detail.clone()]));
    let outcome = TaskOutcome::from_lines(columns(&table, 3)).field("searches", rows);

    let failed = Vec::from_iter(rows.iter().filter(|row| row.result == FAILED).map(|row| row.search));
    if !failed.is_empty() {
        return outcome.failed(format!("failed: {}", failed.join(", ")));
    }
    if rows.iter().all(|row| row.result == "not run") {
        return outcome.failed("no search fits into this time".to_owned());
    }
    outcome
}

#[cfg(test)]
mod tests {
    use super::SearchLength::{Fixed, Open};
    use super::TimeShare::Denied;
    use super::*;

    #[test]
    fn a_search_of_fixed_length_runs_only_if_it_fits_and_the_open_ones_share_the_rest() {
        let granted = |minutes| TimeShare::Granted(Duration::from_mins(minutes));
        let mixed = [("a", Open), ("b", Open), ("c", Fixed(100)), ("d", Fixed(20))];
        for (searches, budget, expected) in [
            (&mixed[..], 30, vec![granted(15), granted(15), Denied(100), Denied(20)]),
            (&mixed[..], 60, vec![granted(20), granted(20), Denied(100), granted(20)]),
            (&mixed[..], 240, vec![granted(60), granted(60), granted(100), granted(20)]),
            (&mixed[2..], 100, vec![granted(100), Denied(20)]),
        ] {
            let shares = Vec::from_iter(divide_budget(searches, budget).into_iter().map(|(_, share)| share));
            assert_eq!(shares, expected, "{budget} minutes");
        }
    }

    #[test]
    fn a_run_in_which_nothing_ran_has_failed() {
        let row = |result| SearchRow { search: "twin", result, detail: String::new() };
        assert!(report(&[row("passed"), row("not run")]).failure.is_none());
        assert!(report(&[row("not run")]).failure.is_some());
        assert!(report(&[row("passed"), row(FAILED)]).failure.is_some());
    }
}
