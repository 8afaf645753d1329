//! One history, from its seed to its verdict.
//!
//! A seed below [`SWEEP`] draws a route, a story, faults, mishaps and a colleague. One from there on names a single
//! fault at a single call of a calm story, so that [`list_sweep_seeds`] can try each in turn.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use diagnostics::ExitStatus;
use futures::future::join3;
use rollout::{MigrationRoute, StageName};
use tokio::time::{sleep, timeout};

use crate::mishaps::MachineMishap;
use crate::operator::{FollowedAdvice, SimOperator, TypedCommand};
use crate::ports::CallFault;
use crate::rules::{RolloutRule, RuleViolation, SuccessClaim};
use crate::world::{SimWorld, TICK};

/// The digits of such a seed are 9, the route, the number of the call in nine places, and the fault.
const SWEEP: u64 = 900_000_000_000;
const ROUTE_PLACE: u64 = 10_000_000_000;
const ROUTES: u64 = 4;
const TIME_MAX: Duration = Duration::from_secs(48 * 3600);

/// What came of a seed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RolloutHistory {
    /// What was typed, printed and done to the machines, up to the violation if there is one.
    pub events: Vec<String>,
    /// How often each of [`list_event_kinds`] has happened.
    pub coverage: BTreeMap<String, u64>,
    /// How many calls went through the ports.
    pub calls: u64,
    /// How many trials the controllers have made.
    pub trials: u64,
    /// The exit status of each command that has failed, apart from `status`.
    pub failures: Vec<ExitStatus>,
    /// The first rule that was broken.
    pub violation: Option<RuleViolation>,
}

/// The faults, mishaps, pieces of advice and successes that a history can have.
pub fn list_event_kinds() -> Vec<String> {
    fn name_all(all: &[impl std::fmt::Debug]) -> Vec<String> {
        all.iter().map(|kind| format!("{kind:?}")).collect()
    }
    [
        name_all(&CallFault::ALL),
        name_all(&MachineMishap::ALL),
        name_all(&FollowedAdvice::ALL),
        name_all(&SuccessClaim::ALL),
    ]
    .concat()
}

/// A seed for each fault at each call on the way half-way, back and to the end, on each route. They are shuffled,
/// always alike.
///
/// # Errors
/// No runtime can be made.
pub fn list_sweep_seeds() -> io::Result<Vec<u64>> {
    let mut seeds = Vec::new();
    for calm in (0..ROUTES).map(|route| SWEEP + route * ROUTE_PLACE) {
        seeds.extend(
            (1..=run_history(calm)?.calls)
                .flat_map(|call| (0..).zip(CallFault::ALL).map(move |(fault, _)| calm + 10 * call + fault)),
        );
    }
    fastrand::Rng::with_seed(SWEEP).shuffle(&mut seeds);
    Ok(seeds)
}

fn choose_route(number: u64) -> MigrationRoute {
    MigrationRoute {
        uses_migration_mode: number >= 2,
        has_restarts_by_operator: number % 2 == 1,
        ..MigrationRoute::default()
    }
}

/// Runs the history of a seed.
///
/// # Errors
/// No runtime can be made.
pub fn run_history(seed: u64) -> io::Result<RolloutHistory> {
    let route =
        choose_route(seed.checked_sub(SWEEP).map_or([0, 1, 2, 0, 0][(seed % 5) as usize], |rest| rest / ROUTE_PLACE));
    let (mut world, ended) = run_in_world(route, seed, async |world| {
        let story =
            async { if seed < SWEEP { play_at_random(world).await } else { play_one_fault(world, seed).await } };
        timeout(TIME_MAX, story).await
    })?;
    if ended.is_err() {
        world.violate(RolloutRule::EndIsReached, "a command does not end");
    }
    let SimWorld { events, coverage, calls, trials, failures, violation, .. } = world;
    Ok(RolloutHistory { events, coverage, calls, trials, failures, violation })
}

/// Does `work` in a new world, in virtual time.
pub(crate) fn run_in_world<T>(
    route: MigrationRoute,
    seed: u64,
    work: impl AsyncFnOnce(&RefCell<SimWorld>) -> T,
) -> io::Result<(SimWorld, T)> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()?.block_on(async {
        let world = RefCell::new(SimWorld::new(route, seed));
        let result = tokio::select! {
            biased;
            never = SimWorld::keep_advancing(&world) => match never {},
            result = work(&world) => result,
        };
        (world.into_inner(), result)
    }))
}

async fn play_one_fault(world: &RefCell<SimWorld>, seed: u64) {
    let fault = (0..).zip(CallFault::ALL).find(|(number, _)| *number == seed % 10);
    world.borrow_mut().call_faults.extend(fault.map(|(_, fault)| (seed % ROUTE_PLACE / 10, fault)));
    let operator = SimOperator { world, name: "operator", hesitation: None };
    for goal in [TypedCommand::MigrateHalfWay, TypedCommand::Rollback, TypedCommand::TO_THE_END] {
        operator.pursue(goal).await;
        check_edits(world);
    }
}

async fn play_at_random(world: &RefCell<SimWorld>) {
    let mut random = world.borrow_mut().random.fork();
    for broker in world.borrow_mut().brokers.values_mut() {
        broker.is_killed_to_stop = random.u8(..4) == 0;
        broker.stop_time = TICK * [0, 0, 0, 5, 70][random.usize(..5)];
    }
    for _ in 0..random.u8(..5) {
        world.borrow_mut().call_faults.extend(random.choice(CallFault::ALL).map(|fault| (random.u64(..900), fault)));
    }
    let [operator, colleague] = ["operator", "colleague"].map(|name| SimOperator {
        world,
        name,
        hesitation: random.bool().then(|| TICK * random.u32(..60)),
    });
    let stops = [StageName::Takeover, StageName::Brokers, StageName::Finalize].map(TypedCommand::Migrate);
    let ends = [TypedCommand::Rollback, TypedCommand::TO_THE_END];
    let goals = [
        random.choice([stops[0], stops[1], stops[1], stops[2], TypedCommand::MigrateHalfWay]),
        random.choice(ends),
        random.choice(ends),
    ];
    let has_trial = random.u8(..6) == 0;
    let mut of_colleague = random.fork();
    let mut of_mishaps = random.fork();
    let work = async {
        if has_trial {
            _ = operator.type_command(TypedCommand::Trial).await;
        }
        for goal in goals.into_iter().take(2).flatten() {
            operator.pursue(goal).await;
            sleep(TICK * random.u32(..40)).await;
        }
    };
    let meddle = async {
        for _ in 0..of_colleague.u8(..3) {
            sleep(TICK * of_colleague.u32(..150)).await;
            world.borrow_mut().has_busy_colleague = true;
            world.borrow_mut().has_had_colleague = true;
            _ = colleague.type_command([ends[0], ends[1], stops[2]][of_colleague.usize(..3)]).await;
            world.borrow_mut().has_busy_colleague = false;
        }
    };
    let strike = async {
        for _ in 0..of_mishaps.u8(..6) {
            sleep(Duration::from_millis(of_mishaps.u64(..100_000))).await;
            of_mishaps.choice(MachineMishap::ALL).inspect(|mishap| mishap.strike(&mut world.borrow_mut()));
        }
    };
    join3(work, meddle, strike).await;
    if let Some(goal) = goals[2] {
        operator.pursue(goal).await;
    }
    check_edits(world);
}

fn check_edits(world: &RefCell<SimWorld>) {
    let world = &mut *world.borrow_mut();
    let lost = world.brokers.iter().find_map(|(id, broker)| {
        let mut files = vec![&broker.state.file];
        // A dead broker may have been retired or left behind, and then an edit of its old file stays there.
        if broker.is_dead {
            files.extend(broker.state.unused_file.as_ref().map(|unused| &unused.file));
        }
        let is_kept = |key: &str| files.iter().any(|file| file.parse().unwrap_or_default().get(key).is_some());
        let key = broker.edits.iter().find(|key| !is_kept(key))?;
        Some(format!("the file of broker {id} has lost {key}"))
    });
    if let Some(how) = lost {
        world.violate(RolloutRule::NoEditIsLost, how);
    }
}
