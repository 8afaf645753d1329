//! However a controller ends, it leaves nothing behind.

use std::error::Error as _;

use control_protocol::{HandOverOptions, RollbackOrder, TakeoverRequest};
use diagnostics::AcceptedFindings;
use futures::FutureExt as _;
use metadata_core::id::NodeId;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use super::*;

const ROLLBACK: RollbackOrder = RollbackOrder { dry_run: false, election_max: Duration::ZERO, despite_brokers: false };

async fn runtime_of(running: &RunningController) -> Handle {
    running.run_to_completion(|_| async { Ok(Handle::current()) }).await.unwrap()
}

#[tokio::test]
async fn a_drop_ends_every_task_and_the_next_run_succeeds_at_once() {
    let machine = Machine::new();
    let zookeeper = CountedZooKeeper::new(None);
    let first = machine.run_until_dual_write(&zookeeper).await;
    let runtime = runtime_of(&first).await;
    let controller = Arc::downgrade(first.controller());
    assert!(runtime.metrics().num_alive_tasks() > 0);

    drop(first);
    let second = machine.run_until_dual_write(&zookeeper).await;
    assert_eq!(runtime.metrics().num_alive_tasks(), 0);
    assert_eq!(controller.strong_count(), 0);

    let controller = Arc::clone(second.controller());
    drop(second);
    assert_eq!(patiently(controller.wait_for_end()).await, Ok(ControllerEnd::Stopped));
    machine.assert_is_free();
    assert_eq!(Handle::current().metrics().num_alive_tasks(), 0);
}

#[test]
fn a_drop_needs_no_runtime() {
    let new_runtime = || Builder::new_current_thread().enable_all().build().unwrap();
    let machine = Machine::new();
    let run = || Controller::run(machine.new_cluster(""));

    let idle = new_runtime();
    drop(idle.block_on(run()).unwrap());

    let ending = new_runtime();
    let running = ending.block_on(run()).unwrap();
    ending.spawn(async move { running.wait_for_end().await });
    drop(ending);

    let running = new_runtime().block_on(run()).unwrap();
    new_runtime().block_on(running.stop()).unwrap();
    machine.assert_is_free();
}

#[tokio::test]
async fn only_a_controller_that_leaves_is_waited_for() {
    let machine = Machine::new();
    let first = Controller::run(machine.new_cluster("")).await.unwrap();
    let link = machine.folder.path().join("link");
    std::os::unix::fs::symlink(machine.data_dir(), &link).unwrap();
    let through_link = || machine.new_cluster(&format!("log.dirs={}", link.display()));
    let refusal = assert_fails_with(Controller::run(through_link()).await, FailureCode::DirectoryInUse);
    assert!(refusal.what().ends_with("another controller of this program"), "{refusal}");

    drop(first);
    drop(Controller::run(through_link()).await.unwrap());
    let with_same_ports = machine.new_cluster(&format!("log.dirs={}", machine.folder.path().join("other").display()));
    Controller::run(with_same_ports).await.unwrap().stop().await.unwrap();
}

#[tokio::test]
async fn a_start_that_is_cancelled_at_any_time_leaves_nothing() {
    let mut delay = Duration::from_micros(200);
    loop {
        let machine = Machine::new();
        let has_started = timeout(delay, Controller::run(machine.new_cluster(""))).await.map(Result::unwrap).is_ok();
        Controller::run(machine.new_cluster("")).await.unwrap().stop().await.unwrap();
        machine.assert_is_free();
        if has_started {
            break;
        }
        delay = delay * 3 / 2;
    }
    assert_eq!(Handle::current().metrics().num_alive_tasks(), 0);
}

/// The first session is opened before the directory is formatted, and the second one while the log is open.
#[tokio::test]
async fn a_start_that_waits_for_zookeeper_ends_by_a_drop_or_a_shutdown() {
    for attempt in [1, 2] {
        let machine = Machine::new();
        let zookeeper = CountedZooKeeper::new(Some(attempt));
        tokio::select! {
            started = Controller::run(machine.migrating(&zookeeper)) => panic!("{started:?}"),
            () = zookeeper.wait_for_attempt(attempt) => {}
        }

        let zookeeper = CountedZooKeeper::new(Some(attempt));
        let options = machine.migrating(&zookeeper);
        let options = options.with_shutdown(async move { zookeeper.wait_for_attempt(attempt).await });
        assert_fails_with(patiently(Controller::run(options)).await, FailureCode::ControllerStopped);
        machine.assert_is_free();
        assert_eq!(machine.data_dir().exists(), attempt == 2);
    }
}

#[tokio::test]
async fn a_start_that_fails_says_to_wait_and_leaves_nothing() {
    let machine = Machine::new();
    for address in [machine.peers, machine.brokers, machine.metrics] {
        let other = TcpListener::bind(address).unwrap();
        let failure = assert_fails_with(Controller::run(machine.new_cluster("")).await, FailureCode::PortInUse);
        let cause = std::iter::successors(failure.source(), |error| (*error).source()).last();
        let cause = cause.and_then(|cause| cause.downcast_ref::<std::io::Error>());
        assert_eq!(cause.map(std::io::Error::kind), Some(std::io::ErrorKind::AddrInUse), "{failure}");
        drop(other);
        machine.assert_is_free();
    }
    Controller::run(machine.new_cluster("")).await.unwrap().stop().await.unwrap();

    let machine = Machine::new();
    let zookeeper = CountedZooKeeper::new(None);
    zookeeper.server.set_reachable(false);
    assert_fails_with(Controller::run(machine.migrating(&zookeeper)).await, FailureCode::ZookeeperUnreachable);
    machine.assert_is_free();
}

#[tokio::test]
async fn a_stop_may_be_cancelled_repeated_and_shared() {
    let machine = Machine::new();
    let running = Arc::new(Controller::run(machine.new_cluster("")).await.unwrap());
    assert!(running.wait_for_end().now_or_never().is_none());
    let waiters = [(); 3].map(|()| {
        let running = Arc::clone(&running);
        tokio::spawn(async move { running.wait_for_end().await })
    });

    assert!(running.stop().now_or_never().is_none());
    for waiter in waiters {
        assert_eq!(patiently(waiter).await.unwrap(), Ok(ControllerEnd::Stopped));
        machine.assert_is_free();
    }
    let (one, other) = tokio::join!(running.stop(), running.stop());
    assert_eq!(one.unwrap(), other.unwrap());
}

#[tokio::test]
async fn a_shutdown_stops_it_even_if_it_panics() {
    let machine = Machine::new();
    for panics in [false, true] {
        let (signal, signalled) = oneshot::channel();
        let options = machine.new_cluster("").with_shutdown(async move { assert!(!signalled.await.unwrap_or(false)) });
        let running = Controller::run(options).await.unwrap();
        signal.send(panics).unwrap();
        assert_eq!(patiently(running.wait_for_end()).await, Ok(ControllerEnd::Stopped));
        machine.assert_is_free();
        running.stop().await.unwrap();
    }
}

#[tokio::test]
async fn calls_to_a_stopped_controller_say_to_give_up() {
    let machine = Machine::new();
    let running = machine.run_until_dual_write(&CountedZooKeeper::new(None)).await;
    let controller = Arc::clone(running.controller());
    running.stop().await.unwrap();
    machine.assert_is_free();

    let results = [
        patiently(controller.take_over(TakeoverRequest::default())).await.map(drop),
        patiently(controller.roll_back(ROLLBACK)).await.map(drop),
        patiently(controller.finalize(&AcceptedFindings::default())).await.map(drop),
        patiently(controller.hand_over("4.0".parse().unwrap(), HandOverOptions::default())).await.map(drop),
        patiently(controller.repair()).await.map(drop),
        patiently(controller.add_voter(NodeId(3001), &machine.brokers.to_string())).await.map(drop),
        patiently(controller.remove_voter(NodeId(3001))).await.map(drop),
        patiently(controller.retire_broker(NodeId(1))).await,
        patiently(controller.change(&create_topic("late"))).await.map(drop),
        patiently(running.run_to_completion(|_| async { Ok(()) })).await,
    ];
    for result in results {
        assert_fails_with(result, FailureCode::ControllerStopped);
    }
}

#[tokio::test]
async fn work_outlives_its_caller_and_a_stop_waits_for_it() {
    let machine = Machine::new();
    let zookeeper = CountedZooKeeper::new(None);
    let running = machine.run_until_dual_write(&zookeeper).await;
    let (release, released) = oneshot::channel();
    let rollback = running.run_to_completion(|controller| async move {
        released.await.unwrap();
        controller.roll_back(ROLLBACK).await
    });
    assert!(rollback.now_or_never().is_none());

    assert!(running.stop().now_or_never().is_none());
    release.send(()).unwrap();
    running.stop().await.unwrap();
    assert_eq!(running.wait_for_end().await, Ok(ControllerEnd::RolledBack));
    assert!(zookeeper.server.node("/controller").is_none());
    assert_fails_with(Controller::run(machine.migrating(&zookeeper)).await, FailureCode::DirectoryRolledBack);
}

#[tokio::test]
async fn work_that_panics_fails_alone_and_work_that_hangs_ends_with_the_controller() {
    let machine = Machine::new();
    let running = Controller::run(machine.new_cluster("")).await.unwrap();
    let panicked = running.run_to_completion::<(), _>(|_| async { panic!("on purpose") }).await;
    assert_fails_with(panicked, FailureCode::Damaged);

    let runtime = runtime_of(&running).await;
    let hanging = running.run_to_completion::<(), _>(|_| std::future::pending());
    let (hung, stopped) = patiently(async { tokio::join!(biased; hanging, running.stop()) }).await;
    stopped.unwrap();
    assert_fails_with(hung, FailureCode::ControllerStopped);
    assert_eq!(runtime.metrics().num_alive_tasks(), 0);
}

#[tokio::test]
async fn debug_output_names_the_controller_and_no_secret() {
    let machine = Machine::new();
    let options = machine.migrating(&CountedZooKeeper::new(None));
    let of_options = format!("{options:?}");
    let running = tokio::spawn(Controller::run(options)).await.unwrap().unwrap();
    for shown in [of_options, format!("{running:?}")] {
        assert!(shown.contains("3000") && !shown.contains("encoders-secret"), "{shown}");
    }
    running.stop().await.unwrap();
}
