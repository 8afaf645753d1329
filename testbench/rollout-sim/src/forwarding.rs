//! When the brokers have the forwarding agent.

use std::cell::RefCell;
use std::time::Duration;

use diagnostics::Failure;
use metadata_core::id::NodeId;
use rollout::{MigrationRoute, RollbackCompletion, Rollout, RolloutOptions, RolloutPorts, StageName};

use crate::history::run_in_world;
use crate::ports::SimPorts;
use crate::world::{BROKER_IDS, LogPhase, SESSION, SimBroker, SimWorld};

const RELAYED: &str = "CLIENTS_RELAYED:2";

fn play(story: impl AsyncFnOnce(&RefCell<SimWorld>)) {
    let (world, ()) = run_in_world(MigrationRoute::default(), 0, story).unwrap();
    assert_eq!(world.violation, None);
}

fn accept(findings: &str) -> RolloutOptions {
    let mut options = RolloutOptions { is_confirmed: true, ..RolloutOptions::default() };
    options.restarts.accepted = findings.parse().unwrap();
    options
}

fn connect(world: &RefCell<SimWorld>) -> SimPorts<'_> {
    SimPorts::new(world, "operator".to_owned(), Duration::ZERO)
}

fn begin<'a>(ports: &'a SimPorts<'_>, options: RolloutOptions) -> Rollout<'a> {
    let route = ports.world.borrow().route.clone();
    let all = RolloutPorts { brokers: ports, controllers: ports, leader: ports, cluster: ports, console: ports };
    Rollout::new(route, options, all)
}

/// Returns the codes of the warnings on its last screen.
async fn migrate(world: &RefCell<SimWorld>, options: RolloutOptions, until: StageName) -> Result<Vec<String>, Failure> {
    Ok(begin(&connect(world), options).migrate(until).await?.list_warning_codes())
}

async fn roll_back(world: &RefCell<SimWorld>) -> Result<RollbackCompletion, Failure> {
    begin(&connect(world), accept("")).roll_back().await
}

async fn is_warned_of(world: &RefCell<SimWorld>, accepted: &str) -> bool {
    begin(&connect(world), accept(accepted)).survey().await.list_warning_codes().iter().any(|code| code == RELAYED)
}

fn change_broker_2(world: &RefCell<SimWorld>, change: impl FnOnce(&mut SimBroker)) {
    change(world.borrow_mut().reach_broker(2).unwrap());
}

/// The brokers that forward, and those that have a watcher.
fn list_agents(world: &RefCell<SimWorld>) -> [Vec<i32>; 2] {
    let brokers = &world.borrow().brokers;
    let forwarding = BROKER_IDS.into_iter().filter(|id| brokers[id].is_forwarding());
    let watched = BROKER_IDS.into_iter().filter(|id| brokers[id].state.has_watcher);
    [forwarding.collect(), watched.collect()]
}

fn has_no_agent(world: &RefCell<SimWorld>) -> bool {
    list_agents(world).iter().all(Vec::is_empty)
}

#[test]
fn a_trial_leaves_no_agent_on() {
    play(async |world| {
        migrate(world, RolloutOptions { trial_seconds: Some(1), ..accept("") }, StageName::Finish).await.unwrap();
        assert_eq!((world.borrow().trials, has_no_agent(world)), (1, true));
    });
}

#[test]
fn a_refusal_stops_the_takeover_unless_it_is_accepted_and_never_a_rollback() {
    play(async |world| {
        change_broker_2(world, |broker| broker.refuses_agent = true);
        let refusal = migrate(world, accept("CLIENTS_RELAYED:1"), StageName::Takeover).await.unwrap_err();
        assert!(refusal.list_codes().iter().any(|code| code == RELAYED), "{refusal:#}");
        assert!(world.borrow().quorum.phase == LogPhase::Waiting && has_no_agent(world));

        migrate(world, accept(RELAYED), StageName::Takeover).await.unwrap();
        assert_eq!(list_agents(world), [[1, 3, 4]; 2]);
        assert_eq!([is_warned_of(world, "").await, is_warned_of(world, RELAYED).await], [true, false]);

        migrate(world, accept(""), StageName::Brokers).await.unwrap();
        assert_eq!(roll_back(world).await, Ok(RollbackCompletion::Complete));
        assert!(has_no_agent(world));
    });
}

#[test]
fn the_advice_of_status_brings_a_lost_agent_back_without_a_restart() {
    play(async |world| {
        migrate(world, accept(""), StageName::Takeover).await.unwrap();
        change_broker_2(world, |broker| broker.set_forwarding(false));
        assert!(is_warned_of(world, "").await);

        let warnings = migrate(world, accept(""), StageName::Controllers).await.unwrap();
        assert!(!warnings.iter().any(|code| code == RELAYED) && !is_warned_of(world, "").await);
        assert!(world.borrow().brokers.values().all(|broker| broker.is_forwarding() && broker.stops == 0));
    });
}

async fn wait_for_broker(world: &RefCell<SimWorld>, is_met: impl Fn(&SimBroker) -> bool) {
    while !world.borrow().brokers.values().any(&is_met) {
        tokio::time::sleep(Duration::from_millis(40)).await;
    }
}

#[test]
fn an_agent_that_is_lost_during_a_turn_is_attached_again_by_the_same_run() {
    play(async |world| {
        migrate(world, accept(""), StageName::Takeover).await.unwrap();
        let mut is_back = false;
        let lose_agents = async {
            wait_for_broker(world, |broker| broker.stops > 0).await;
            for broker in world.borrow_mut().brokers.values_mut() {
                broker.set_forwarding(false);
            }
            wait_for_broker(world, SimBroker::is_forwarding).await;
            is_back = true;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            outcome = migrate(world, accept(""), StageName::Brokers) => assert!(outcome.is_ok(), "{outcome:?}"),
            () = lose_agents => {}
        }
        assert!(is_back);
    });
}

#[test]
fn a_broker_without_a_watcher_forwards_again_before_the_role_goes_back() {
    play(async |world| {
        let mut options = accept("");
        options.restarts.among = [NodeId(2)].into();
        migrate(world, options, StageName::Brokers).await.unwrap();
        change_broker_2(world, |broker| broker.state.has_watcher = false);

        let mut has_forwarded = false;
        let watch = async {
            loop {
                let is_in_charge = world.borrow().quorum.phase == LogPhase::InCharge;
                has_forwarded |= is_in_charge && world.borrow().brokers[&2].is_forwarding();
                tokio::time::sleep(Duration::from_millis(40)).await;
            }
        };
        tokio::select! {
            outcome = roll_back(world) => assert_eq!(outcome, Ok(RollbackCompletion::Complete)),
            () = watch => {}
        }
        assert!(has_forwarded && has_no_agent(world));
    });
}

#[test]
fn once_the_agent_is_forbidden_the_watchers_go_and_no_broker_gets_an_order() {
    play(async |world| {
        migrate(world, accept(""), StageName::Takeover).await.unwrap();
        world.borrow_mut().route.forbids_agent = true;
        change_broker_2(world, |broker| broker.set_forwarding(false));

        migrate(world, accept(""), StageName::Controllers).await.unwrap();
        assert_eq!(list_agents(world), [vec![1, 3, 4], Vec::new()]);
        assert!(!is_warned_of(world, "").await);
        assert_eq!(roll_back(world).await, Ok(RollbackCompletion::Complete));
    });
}

#[test]
fn the_finalization_removes_the_watchers() {
    play(async |world| {
        migrate(world, accept(""), StageName::Finalize).await.unwrap();
        assert!(has_no_agent(world));
    });
}

/// Each check starts a Java beside every broker, to try the agent.
#[test]
fn a_run_checks_the_cluster_only_once_up_to_the_takeover() {
    play(async |world| {
        migrate(world, accept(""), StageName::Takeover).await.unwrap();
        assert_eq!(world.borrow().checks, 1);
    });
}

#[test]
fn a_retired_broker_loses_its_watcher_and_the_others_keep_theirs() {
    play(async |world| {
        migrate(world, accept(""), StageName::Takeover).await.unwrap();
        change_broker_2(world, |broker| {
            broker.is_dead = true;
            broker.process = None;
            broker.has_replicas = false;
        });
        tokio::time::sleep(2 * SESSION).await;

        begin(&connect(world), accept("")).retire_broker(NodeId(2)).await.unwrap();
        assert_eq!(list_agents(world), [[1, 3, 4]; 2]);
    });
}
