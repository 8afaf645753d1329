//! Histories with messages: three whole controllers take a cluster of simulated brokers over, in virtual time, while
//! producers write, machines fail, and an operator takes over, restarts brokers, finalizes or rolls back. Half of the histories
//! that end with a rollback go on with a second migration.
//!
//! The controllers are the real [`controller_engine::Controller`], and speak Kafka's protocol with the brokers. Everything
//! around them is a model:
//!
//! | module | what it stands for |
//! | --- | --- |
//! | `replica` | Kafka's replication: offsets, leader epochs, the high watermark, an unsynced end |
//! | `broker`, `cluster` | a broker with its disks, in either mode; all of them, and their producers |
//! | `listener`, `requests` | what a broker answers, and what it asks its controller |
//! | `kafka_controller`, `znodes` | the controller that brokers elect among themselves, and what it reads |
//! | `network` | connections that are late, blocked or refused |
//! | `controllers`, `member` | the processes of our controllers, and their quorum |
//! | `faults`, `operator` | what goes wrong, and who runs the commands |
//!
//! `judge` has the rules.

mod broker;
mod checker;
mod cluster;
mod controllers;
mod faults;
mod kafka_controller;
mod listener;
mod member;
mod network;
mod operator;
mod replica;
mod requests;
mod znodes;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use diagnostics::Failure;
use parking_lot::{Mutex, MutexGuard};
use stand_ins::seed::SeededRandom;
use tokio::time::{Instant, sleep};
use zk_session::fake::FakeZooKeeper;

pub(super) use self::checker::MessageRule;
use self::cluster::{ROUND, SimCluster};
use self::controllers::SimControllers;
pub(super) use self::faults::kinds;
use self::faults::{FaultInjector, SECOND_MIGRATION};
use self::network::SimWires;
use self::operator::SimOperator;
use super::net::SimNetwork;
use super::{HistoryKind, HistoryResult};

/// The step of time while the controllers have requests under way, and while they have none.
const BUSY_STEP: Duration = Duration::from_millis(2);
const IDLE_STEP: Duration = Duration::from_millis(25);

/// How long the operator may need once every fault is cured, and the cluster after that.
const FINISHED_WITHIN: Duration = Duration::from_secs(400);

/// How long the operator keeps trying with a cluster that must be refused.
const REFUSED_FOR: Duration = Duration::from_secs(90);

/// The events that are kept for the report, because a loss shows long after its cause.
const EVENTS_KEPT: usize = 300;

/// State that several tasks use.
struct SharedState<T>(Arc<Mutex<T>>);

impl<T> Clone for SharedState<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> SharedState<T> {
    fn new(value: T) -> Self {
        Self(Arc::new(Mutex::new(value)))
    }

    fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock()
    }
}

/// A duration from `least` (inclusive) to `most` seconds (exclusive).
fn draw_seconds(random: &mut SeededRandom, least: u32, most: u32) -> Duration {
    Duration::from_millis(u64::from(least * 1000 + random.draw_below((most - least) * 1000)))
}

/// One of `items`; `None` if there are none.
fn draw_one<T: Clone>(random: &mut SeededRandom, items: &[T]) -> Option<T> {
    items.get(random.draw_below(u32::try_from(items.len()).ok()?) as usize).cloned()
}

/// Runs one history.
///
/// # Errors
/// Its cluster or its folder can't be created.
pub(super) async fn run(seed: u64) -> Result<HistoryResult, Failure> {
    let net = Arc::new(SimNetwork::new(FakeZooKeeper::new(), None, SeededRandom::of(seed, "sim net", 0)));
    net.state().trace.keep(EVENTS_KEPT);
    let wires = Arc::new(SimWires::new(seed));
    let cluster = SharedState::new(SimCluster::draw(seed, Arc::clone(&net), Arc::clone(&wires))?);
    let controllers = SharedState::new(SimControllers::new(seed, Arc::clone(&net), wires)?);
    let mut faults = FaultInjector::draw(seed, &mut cluster.lock());
    let begin_migration = |seed| SimOperator::draw(seed, cluster.clone(), controllers.clone()).run();
    let mut operator = pin!(begin_migration(seed));
    let mut end = None;
    let mut step = BUSY_STEP;
    let mut round = Instant::now();
    let mut second_seed = SeededRandom::of(seed, "sim second migration", 0).draw_chance(50).then_some(!seed);
    let broken = loop {
        tokio::select! {
            biased;
            reached = &mut operator, if end.is_none() => {
                end = Some(reached);
                faults.wind_down();
            }
            () = sleep(step) => {}
        }
        let mut brokers = cluster.lock();
        let mut controllers = controllers.lock();
        let is_busy = controllers.carry_out_requests(|view| brokers.check_step(view));
        faults.spoil_rollback(&brokers, &controllers);
        step = if is_busy { BUSY_STEP } else { IDLE_STEP };
        if Instant::now() < round {
            continue;
        }
        round += ROUND;
        controllers.supervise();
        faults.take_step(&mut brokers, &mut controllers);
        brokers.run_round(&cluster);
        brokers.check_round(&controllers);
        if let Some(broken) = brokers.judge.broken.take() {
            break Some(broken);
        }
        let Some(calm) = faults.calm_for() else { continue };
        let unsettled = brokers.unsettled().next().cloned();
        match (end, unsettled) {
            (Some("finalized"), _) if brokers.must_be_refused && !brokers.judge.has_excused => {
                break Some(MessageRule::Loss.broken("a cluster with a rewritten topic id is finalized"));
            }
            (Some("given back"), None)
                if let Some(seed) = second_seed.take()
                    && !brokers.must_be_refused =>
            {
                net.state().trace.count(SECOND_MIGRATION, "with new controllers");
                controllers.replace(seed)?;
                brokers.judge.forget_log();
                faults.resume();
                operator.set(begin_migration(seed));
                end = None;
            }
            (Some(_), None) => break None,
            _ if brokers.must_be_refused && calm >= REFUSED_FOR => break None,
            _ if calm < FINISHED_WITHIN => {}
            (None, _) => break Some(MessageRule::Stuck.broken("the operator's commands are still refused")),
            (_, Some((topic, number))) => {
                break Some(MessageRule::Stuck.broken(format!("{topic}-{number} is not in sync")));
            }
        }
    };
    // The brokers' tasks refer to the cluster.
    cluster.lock().brokers.clear();
    let end = if broken.is_some() { "broken" } else { end.unwrap_or("refused") };
    let trace = &mut net.state().trace;
    trace.tick(end);
    Ok(trace.history(seed, HistoryKind::Messages, end.to_owned(), broken))
}
