//! `cargo xtask sim`: runs histories of the simulator and reports the results.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use diagnostics::Failure;
use parking_lot::Mutex;
use serde_json::{Value, json};
use terminal::{Shell, VerbOutcome, VerbResult};

use crate::{EventCoverage, HistoryKind, HistoryResult, SimMutant};

#[derive(clap::Args)]
pub(crate) struct SimArgs {
    /// Run only this history
    #[arg(long, value_name = "N", conflicts_with = "seconds")]
    seed: Option<u64>,

    /// In that history, brokers without migration settings keep changing settings themselves
    #[arg(long, requires = "seed", conflicts_with = "mutant")]
    two_writers: bool,

    /// Run the other kind of histories, in which complete controllers migrate brokers with messages
    #[arg(long, conflicts_with_all = ["two_writers", "mutant", "list_mutants"])]
    messages: bool,

    /// Run the stages of `migrate` and `rollback` over simulated machines
    #[arg(long, conflicts_with_all = ["two_writers", "messages", "mutant", "list_mutants"])]
    rollout: bool,

    /// Run new histories for N seconds, after those that have failed before
    #[arg(long, value_name = "N", default_value_t = 10)]
    seconds: u64,

    /// Instead, run N new histories, however long they take. With --from the run is repeatable, and fails if a kind of
    /// event never happened
    #[arg(long, value_name = "N", conflicts_with_all = ["seed", "seconds", "mutant"])]
    histories: Option<u64>,

    /// Begin the new ones at this seed
    #[arg(long, value_name = "N", conflicts_with_all = ["seed", "mutant"])]
    from: Option<u32>,

    /// Inject a known bug; without --seed, seeds are tried until it is found
    #[arg(long, value_name = "NAME")]
    mutant: Option<String>,

    /// List the known bugs, and which invariants are to find each
    #[arg(long)]
    list_mutants: bool,
}

/// When a run starts no further new history.
#[derive(Debug, Clone, Copy)]
pub(super) enum RunLimit {
    Time(Duration),
    Histories(u64),
}

impl RunLimit {
    pub(super) fn is_reached(self, new_histories: u64, elapsed: Duration) -> bool {
        match self {
            Self::Time(time) => elapsed >= time,
            Self::Histories(count) => new_histories >= count,
        }
    }
}

pub(crate) fn run(args: &SimArgs, shell: &Shell) -> VerbResult {
    let limit = match args.histories {
        Some(count) => RunLimit::Histories(count),
        None => RunLimit::Time(Duration::from_secs(args.seconds)),
    };
    let is_fixed = args.histories.is_some() && args.from.is_some();
    if args.rollout {
        return match args.seed {
            Some(seed) => super::rollout::run_one(seed, shell),
            None => super::rollout::run_many(limit, choose_first_seed(args.from)?, is_fixed),
        };
    }
    if args.list_mutants {
        return Ok(list_mutants());
    }
    let mutant = args.mutant.as_deref().map(find_mutant).transpose()?;
    match (args.seed, mutant) {
        (Some(seed), mutant) => {
            let play = match (args.messages, args.two_writers) {
                (true, _) => HistoryKind::Messages,
                (_, true) => HistoryKind::TwoWriters,
                _ => HistoryKind::OneWriter,
            };
            one(seed, mutant.map_or(play, SimMutant::play), mutant)
        }
        (None, Some(mutant)) => find(mutant, shell),
        (None, None) => many(limit, args.from, args.messages, is_fixed, shell),
    }
}

fn find_mutant(name: &str) -> Result<SimMutant, Failure> {
    SimMutant::named(name).ok_or_else(|| {
        Failure::usage(format!("there is no mutant {name}")).next("see `cargo xtask sim --list-mutants`")
    })
}

fn list_mutants() -> VerbOutcome {
    let mut outcome = VerbOutcome::done();
    let mut listed = Vec::new();
    for mutant in SimMutant::ALL {
        let story = mutant.story();
        outcome = outcome.add_line(format!("{}: {} [{}]", story.name, story.story, story.caught_by.join(", ")));
        listed.push(json!({"mutant": story.name, "story": story.story, "caught_by": story.caught_by}));
    }
    for (id, never) in crate::rules() {
        outcome = outcome.add_line(format!("{id} must never happen: {never}"));
    }
    outcome.field("mutants", listed)
}

pub(super) fn not_run(reason: impl std::fmt::Display) -> Failure {
    Failure::failed("can't run a history").why(reason.to_string())
}

/// The command that repeats a history.
fn replay(history: &HistoryResult, mutant: Option<SimMutant>) -> String {
    let mutant = match mutant {
        Some(mutant) => format!(" --mutant {mutant}"),
        None => String::new(),
    };
    let play = match history.play {
        HistoryKind::TwoWriters if mutant.is_empty() => " --two-writers",
        HistoryKind::Messages => " --messages",
        _ => "",
    };
    format!("cargo xtask sim --seed {}{play}{mutant}", history.seed)
}

fn report_violation(history: &HistoryResult, mutant: Option<SimMutant>) -> Option<Failure> {
    let broken = history.broken.as_ref()?;
    let failure = Failure::damaged(format!("{} was violated in the history of seed {}", broken.id, history.seed))
        .why(format!("this must never happen: {}", broken.never))
        .why(broken.how.clone())
        .whys(history.last.iter().cloned())
        .next(format!("repeat it with `{}`", replay(history, mutant)))
        .field("seed", history.seed)
        .field("invariant", broken.id)
        .field("how", &broken.how)
        .field("replay", replay(history, mutant))
        .field("last_events", &history.last);
    Some(failure)
}

fn one(seed: u64, play: HistoryKind, mutant: Option<SimMutant>) -> VerbResult {
    let history = crate::run(seed, play, mutant).map_err(not_run)?;
    if let Some(failure) = report_violation(&history, mutant) {
        return Err(failure);
    }
    let mut outcome = VerbOutcome::done().add_line(format!(
        "seed {seed}: {} after {} ms of virtual time and {} events; digest {:016x}",
        history.end, history.virtual_ms, history.events, history.digest
    ));
    for (kind, count) in &history.coverage {
        outcome = outcome.add_line(format!("{count:>8} {kind}"));
    }
    Ok(outcome
        .field("seed", seed)
        .field("end", &history.end)
        .field("virtual_ms", u64::try_from(history.virtual_ms).unwrap_or(u64::MAX))
        .field("events", history.events)
        .field("digest", format!("{:016x}", history.digest))
        .field("last_events", &history.last)
        .field("coverage", &history.coverage))
}

/// Runs histories without logging the injected faults.
fn quietly<T>(histories: impl FnOnce() -> T) -> T {
    tracing::subscriber::with_default(tracing::subscriber::NoSubscriber::default(), histories)
}

/// Tries seeds until one finds the bug.
fn find(mutant: SimMutant, shell: &Shell) -> VerbResult {
    let progress = shell.progress("histories", "histories", SimMutant::SEEDS_MAX);
    let found = quietly(|| first_broken(mutant, || progress.advance(1))).map_err(not_run)?;
    drop(progress);
    let Some((history, broken)) = found.and_then(|history| history.broken.clone().map(|broken| (history, broken)))
    else {
        return Err(Failure::failed(format!("{mutant} was not found"))
            .why(format!("{} histories ran without a violation", SimMutant::SEEDS_MAX))
            .next("the simulator's invariants or faults have a gap: please report this")
            .field("mutant", mutant.story().name));
    };
    Ok(VerbOutcome::done()
        .add_line(format!(
            "{mutant} was found by {} in the history of seed {}: {}",
            broken.id, history.seed, broken.how
        ))
        .add_line(format!("see it with `{}`", replay(&history, Some(mutant))))
        .field("mutant", mutant.story().name)
        .field("seed", history.seed)
        .field("invariant", broken.id)
        .field("how", &broken.how)
        .field("replay", replay(&history, Some(mutant))))
}

/// The first of its seeds whose history breaks an invariant.
fn first_broken(mutant: SimMutant, ran: impl Fn()) -> Result<Option<HistoryResult>, Failure> {
    for seed in mutant.seeds() {
        let history = crate::run(seed, mutant.play(), Some(mutant))?;
        ran();
        if history.broken.is_some() {
            return Ok(Some(history));
        }
    }
    Ok(None)
}

/// The totals of all histories of a run.
#[derive(Default)]
struct SimTotals {
    shown_progress: u64,
    histories: u64,
    coverage: EventCoverage,
    broken: Option<HistoryResult>,
    error: Option<Failure>,
}

impl SimTotals {
    fn take(&mut self, history: Result<HistoryResult, Failure>) {
        match history {
            Ok(history) => {
                self.histories += 1;
                for (kind, count) in &history.coverage {
                    *self.coverage.entry(kind).or_default() += count;
                }
                if history.broken.is_some() && self.broken.is_none() {
                    self.broken = Some(history);
                }
            }
            Err(error) => self.error = Some(error),
        }
    }

    fn is_over(&self) -> bool {
        self.broken.is_some() || self.error.is_some()
    }
}

fn choose_first_seed(from: Option<u32>) -> Result<u64, Failure> {
    let mut bytes = [0; 4];
    getrandom::fill(&mut bytes).map_err(|error| not_run(format!("no random seed: {error}")))?;
    Ok(u64::from(from.unwrap_or_else(|| u32::from_le_bytes(bytes))))
}

/// Runs the kept seeds, then new ones.
fn many(limit: RunLimit, from: Option<u32>, only_messages: bool, is_fixed: bool, shell: &Shell) -> VerbResult {
    let mut kept = crate::seeds::kept().map_err(not_run)?;
    kept.retain(|kept| (kept.play == HistoryKind::Messages) == only_messages);
    let first_fresh = choose_first_seed(from)?;
    shell.note(format!("{} kept seeds, then new ones from {first_fresh} on", kept.len()));
    let account = Mutex::new(SimTotals::default());
    let began = Instant::now();
    let next = AtomicU64::new(0);
    let stop = AtomicBool::new(false);
    let kept_count = u64::try_from(kept.len()).unwrap_or_default();
    let progress = match limit {
        RunLimit::Time(time) => shell.progress("histories", "seconds", time.as_secs()),
        RunLimit::Histories(count) => shell.progress("histories", "histories", kept_count + count),
    };
    let work = || {
        while !stop.load(Ordering::Relaxed) {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let old = usize::try_from(number).ok().and_then(|at| kept.get(at));
            if old.is_none() && limit.is_reached(number - kept_count, began.elapsed()) {
                return;
            }
            let fresh = || first_fresh + number - kept_count;
            // The other kept seeds were all found with one writer.
            let play = match number % 2 {
                _ if only_messages => HistoryKind::Messages,
                1 if old.is_none() => HistoryKind::TwoWriters,
                _ => HistoryKind::OneWriter,
            };
            let seed = match old {
                Some(kept) => kept.seed,
                None => fresh(),
            };
            let history = quietly(|| crate::run(seed, play, None));
            let mut account = account.lock();
            account.take(history);
            stop.fetch_or(account.is_over(), Ordering::Relaxed);
            let done = match limit {
                RunLimit::Time(time) => began.elapsed().min(time).as_secs(),
                RunLimit::Histories(_) => account.histories,
            };
            progress.advance(done.saturating_sub(account.shown_progress));
            account.shown_progress = done;
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(work);
        }
    });
    drop(progress);
    let account = account.into_inner();
    conclude(account, crate::kinds(only_messages), kept.len(), first_fresh, began.elapsed(), is_fixed)
}

/// Fails unless every kind of event has happened, because no rule was tested against one that has not. A search with new
/// seeds may miss a rare event by chance, so this is only for runs that always have the same histories.
pub(super) fn require_all_events(missing: &[impl ToString], coverage: &Value) -> Result<(), Failure> {
    if missing.is_empty() {
        return Ok(());
    }
    let missing = Vec::from_iter(missing.iter().map(ToString::to_string));
    Err(Failure::failed("no rule was broken, but some kinds of events never happened")
        .whys(missing.iter().cloned())
        .next("if these histories had them before, find out why they no longer do; otherwise run more histories")
        .field("coverage", coverage)
        .field("never_happened", missing))
}

fn conclude(
    account: SimTotals,
    kinds: Vec<&str>,
    kept: usize,
    first_fresh: u64,
    took: Duration,
    is_fixed: bool,
) -> VerbResult {
    if let Some(error) = account.error {
        return Err(not_run(error));
    }
    let missing: Vec<&str> = kinds.into_iter().filter(|kind| !account.coverage.contains_key(kind)).collect();
    let rate = account.histories as f64 / took.as_secs_f64().max(0.001);
    let fields: [(&str, Value); 6] = [
        ("histories", account.histories.into()),
        ("kept_seeds", kept.into()),
        ("first_fresh_seed", first_fresh.into()),
        ("histories_per_second", json!((rate * 10.0).round() / 10.0)),
        ("coverage", json!(account.coverage)),
        ("never_happened", json!(missing)),
    ];
    if let Some(failure) = account.broken.as_ref().and_then(|history| report_violation(history, None)) {
        return Err(fields.into_iter().fold(failure, |failure, (key, value)| failure.field(key, value)));
    }
    if is_fixed {
        require_all_events(&missing, &json!(account.coverage))?;
    }
    let mut outcome = VerbOutcome::done()
        .add_line(format!("{} histories, {kept} of them from kept seeds, the new ones from seed {first_fresh} on: no violations ({rate:.1} per second)", account.histories));
    for (kind, count) in &account.coverage {
        outcome = outcome.add_line(format!("{count:>9} {kind}"));
    }
    if !missing.is_empty() {
        outcome = outcome.add_line(format!("not covered in this run: {}", missing.join(", ")));
    }
    Ok(fields.into_iter().fold(outcome, |outcome, (key, value)| outcome.field(key, value)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fixed_run_fails_for_an_event_that_never_happened() {
        let end = |kinds: &[&str], is_fixed| {
            let totals = SimTotals { histories: 1, coverage: [("kills", 1)].into(), ..SimTotals::default() };
            conclude(totals, kinds.to_vec(), 0, 1, Duration::ZERO, is_fixed)
        };
        assert!(end(&["kills"], true).is_ok());
        assert!(end(&["kills", "restores"], false).is_ok());
        assert_eq!(end(&["kills", "restores"], true).unwrap_err().reasons(), ["restores"]);
    }
}
