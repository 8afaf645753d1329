//! What `status` says of the way back.

use std::cell::RefCell;
use std::time::Duration;

use diagnostics::{ExitStatus, Failure};
use futures::future::join;
use metadata_core::id::NodeId;
use rollout::{MigrationRoute, Rollout, RolloutOptions, RolloutPorts, StageName, WatchFindings};
use tokio::time::sleep;

use crate::history::run_in_world;
use crate::ports::SimPorts;
use crate::world::{SimBroker, SimWorld};

fn play(story: impl AsyncFnOnce(&RefCell<SimWorld>)) {
    let (world, ()) = run_in_world(MigrationRoute::default(), 0, story).unwrap();
    assert_eq!(world.violation, None);
}

fn connect(world: &RefCell<SimWorld>) -> SimPorts<'_> {
    SimPorts::new(world, "operator".to_owned(), Duration::ZERO)
}

/// A run that restarts only broker 1.
fn begin<'a>(ports: &'a SimPorts<'_>) -> Rollout<'a> {
    let mut options = RolloutOptions { is_confirmed: true, ..RolloutOptions::default() };
    options.restarts.among = [NodeId(1)].into();
    let all = RolloutPorts { brokers: ports, controllers: ports, leader: ports, cluster: ports, console: ports };
    Rollout::new(MigrationRoute::default(), options, all)
}

async fn migrate(world: &RefCell<SimWorld>, until: StageName) -> Result<(), Failure> {
    begin(&connect(world)).migrate(until).await.map(drop)
}

async fn watch(world: &RefCell<SimWorld>) -> WatchFindings {
    let ports = connect(world);
    let rollout = begin(&ports);
    rollout.watch(&rollout.survey().await).await
}

async fn would_work(world: &RefCell<SimWorld>) -> Option<bool> {
    watch(world).await.way_back.unwrap().would_work()
}

fn change_broker_1(world: &RefCell<SimWorld>, change: impl FnOnce(&mut SimBroker)) {
    change(world.borrow_mut().reach_broker(1).unwrap());
}

#[test]
fn the_way_back_is_tried_from_the_takeover_on() {
    play(async |world| {
        let before = watch(world).await;
        assert_eq!((before.way_back, before.clients_harmed), (None, None));

        migrate(world, StageName::Takeover).await.unwrap();
        assert_eq!((would_work(world).await, watch(world).await.clients_harmed), (Some(true), Some(false)));

        migrate(world, StageName::Brokers).await.unwrap();
        assert_eq!(would_work(world).await, Some(true));
        assert_eq!(world.borrow().brokers[&1].stops, 1);
    });
}

#[test]
fn a_sick_member_of_zookeeper_fails_status_and_the_dry_run_until_it_is_repaired() {
    play(async |world| {
        migrate(world, StageName::Brokers).await.unwrap();
        change_broker_1(world, |broker| broker.is_zookeeper_sick = true);
        let refusal = watch(world).await.result.unwrap_err();
        assert!(refusal.exit() == ExitStatus::Blocked && refusal.has_code("OLD_LAUNCH_FAILS:1"), "{refusal:?}");
        assert_eq!(begin(&connect(world)).check_rollback().await, Err(refusal));

        change_broker_1(world, |broker| broker.is_zookeeper_sick = false);
        assert_eq!(would_work(world).await, Some(true));
    });
}

#[test]
fn an_edit_that_cant_be_carried_back_is_found() {
    play(async |world| {
        migrate(world, StageName::Brokers).await.unwrap();
        change_broker_1(world, |broker| broker.append_line("metadata.log.dir=/other"));
        let outlook = watch(world).await.way_back.unwrap();
        assert_eq!((outlook.would_work(), outlook.list_reasons().len()), (Some(false), 1));
        assert!(outlook.to_string().contains("metadata.log.dir"), "{outlook}");
    });
}

#[test]
fn a_machine_that_is_off_leaves_the_answer_open() {
    play(async |world| {
        migrate(world, StageName::Brokers).await.unwrap();
        world.borrow_mut().cut_power(1);
        assert_eq!(would_work(world).await, None);
    });
}

#[test]
fn a_restart_raises_no_alarm_and_is_not_disturbed() {
    play(async |world| {
        migrate(world, StageName::Takeover).await.unwrap();
        change_broker_1(world, |broker| broker.is_stop_held = true);
        let meanwhile = async {
            while world.borrow().brokers[&1].stops == 0 {
                sleep(Duration::from_millis(100)).await;
            }
            let answer = would_work(world).await;
            change_broker_1(world, |broker| broker.is_stop_held = false);
            answer
        };
        assert_eq!(join(migrate(world, StageName::Brokers), meanwhile).await, (Ok(()), None));
    });
}
