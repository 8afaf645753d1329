//! Updates of zk2kraft half-way, with a fault of the new build on each machine, and a fault of each call.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use diagnostics::{ExitStatus, Failure};
use metadata_core::message_code::MessageCode;
use rollout::{MigrationRoute, Rollout, RolloutOptions, RolloutPorts, StageName};
use tokio::time::sleep;

use crate::history::run_in_world;
use crate::ports::{CallFault, SimPorts};
use crate::world::{BuildFault, CONTROLLER_IDS, LogPhase, SimBuild, SimWorld};

#[derive(Debug, Clone, Copy)]
enum TypedVerb {
    Migrate(StageName),
    Rollback,
}

const UPDATE: TypedVerb = TypedVerb::Migrate(StageName::Controllers);

/// Runs a command, and takes the steps that it leaves to the operator, until it ends otherwise or is killed.
async fn run(world: &RefCell<SimWorld>, verb: TypedVerb) -> Result<(), Failure> {
    for _ in 0..100 {
        let ports = &SimPorts::new(world, "operator".to_owned(), Duration::ZERO);
        let route = world.borrow().route.clone();
        let all = RolloutPorts { brokers: ports, controllers: ports, leader: ports, cluster: ports, console: ports };
        let rollout = Rollout::new(route, RolloutOptions { is_confirmed: true, ..RolloutOptions::default() }, all);
        let work = async {
            match verb {
                TypedVerb::Migrate(until) => rollout.migrate(until).await.map(drop),
                TypedVerb::Rollback => rollout.roll_back().await.map(drop),
            }
        };
        let result = tokio::select! {
            result = work => result,
            () = ports.wait_until_killed() => Err(Failure::failed("killed")),
        };
        ports.take_operator_steps().await?;
        if result.as_ref().err().is_none_or(|failure| failure.exit() != ExitStatus::AwaitsOperator) {
            return result;
        }
    }
    panic!("{verb:?} hands out steps for ever");
}

/// Does `work` with a cluster that an older build has taken to `stage`. Returns whether the cluster always had a controller.
fn half_way(by_operator: bool, stage: StageName, work: impl AsyncFnOnce(&RefCell<SimWorld>)) -> bool {
    let route = MigrationRoute { has_restarts_by_operator: by_operator, ..MigrationRoute::default() };
    let has_controller = Cell::new(true);
    let ran = run_in_world(route, 0, async |world| {
        run(world, TypedVerb::Migrate(stage)).await.unwrap();
        give_all(world, SimBuild::Older);
        let watch = async {
            loop {
                has_controller.set(has_controller.get() && world.borrow().has_controller());
                sleep(Duration::from_millis(40)).await;
            }
        };
        tokio::select! {
            () = work(world) => {}
            () = watch => {}
        }
    });
    assert_eq!(ran.unwrap().0.violation, None);
    has_controller.get()
}

fn give_all(world: &RefCell<SimWorld>, build: SimBuild) {
    for machine in world.borrow_mut().quorum.machines.values_mut() {
        machine.build = build;
    }
}

fn break_build(world: &RefCell<SimWorld>, id: i32, fault: BuildFault) {
    world.borrow_mut().quorum.machines.get_mut(&id).unwrap().own_build_fault = Some(fault);
}

#[track_caller]
fn assert_all_run(world: &RefCell<SimWorld>, build: SimBuild, case: impl std::fmt::Debug) {
    for machine in world.borrow().quorum.machines.values() {
        assert_eq!((machine.build, machine.kept_build, machine.runs()), (build, None, true), "{case:?}");
    }
}

#[test]
fn an_update_works_in_every_stage() {
    use StageName::{Brokers, Controllers, Finalize, Finish, HandOver, Takeover};
    for by_operator in [false, true] {
        for stage in [Controllers, Takeover, Brokers, Finalize, HandOver] {
            let always_had_controller = half_way(by_operator, stage, async |world| {
                run(world, UPDATE).await.unwrap();
                let is_new = |machine: &crate::world::SimController| {
                    machine.build == SimBuild::Own && machine.kept_build.is_none()
                };
                assert!(world.borrow().quorum.machines.values().all(is_new), "{stage}");
            });
            assert!(always_had_controller, "{stage}");
            half_way(by_operator, stage, async |world| run(world, TypedVerb::Migrate(Finish)).await.unwrap());
        }
    }
}

#[test]
fn a_build_that_fails_on_any_machine_is_taken_off_all() {
    for by_operator in [false, true] {
        for fault in [BuildFault::Crashes, BuildFault::ServesNoBroker] {
            for id in CONTROLLER_IDS {
                let always_had_controller = half_way(by_operator, StageName::Brokers, async |world| {
                    break_build(world, id, fault);
                    let failure = run(world, UPDATE).await.unwrap_err();
                    let code = if by_operator { MessageCode::UpdateFailed } else { MessageCode::UpdateUndone };
                    assert!(failure.has_code(code), "{failure:#}");
                    assert_all_run(world, SimBuild::Older, (by_operator, fault, id));
                });
                assert!(always_had_controller, "{fault:?} on {id}");
            }
        }
    }
}

#[test]
fn whichever_call_fails_the_next_run_completes_the_update_or_its_undoing() {
    for is_faulty in [false, true] {
        let prepare = |world: &RefCell<SimWorld>| {
            if is_faulty {
                break_build(world, CONTROLLER_IDS[2], BuildFault::ServesNoBroker);
            }
            world.borrow().calls
        };
        let calls = Cell::new(0);
        half_way(false, StageName::Takeover, async |world| {
            let before = prepare(world);
            _ = run(world, UPDATE).await;
            calls.set(world.borrow().calls - before);
        });

        for call in 1..=calls.get() {
            for fault in [CallFault::Refusal, CallFault::LostAnswer, CallFault::Kill] {
                let always_had_controller = half_way(false, StageName::Takeover, async |world| {
                    let before = prepare(world);
                    world.borrow_mut().call_faults.insert(before + call, fault);
                    _ = run(world, UPDATE).await;
                    world.borrow_mut().call_faults.clear();
                    assert_eq!(run(world, UPDATE).await.is_err(), is_faulty, "{fault:?} at {call}");
                    assert_all_run(world, if is_faulty { SimBuild::Older } else { SimBuild::Own }, (fault, call));
                });
                assert!(always_had_controller, "{fault:?} at {call}");
            }
        }
    }
}

#[test]
fn an_older_program_changes_nothing_and_names_the_build_that_it_needs() {
    for verb in [UPDATE, TypedVerb::Rollback] {
        half_way(false, StageName::Takeover, async |world| {
            give_all(world, SimBuild::Own);
            world.borrow_mut().quorum.machines.get_mut(&CONTROLLER_IDS[1]).unwrap().build = SimBuild::Newer;
            let failure = run(world, verb).await.unwrap_err();
            assert_eq!(failure.details()["needed_build"], SimBuild::Newer.name().to_string());
            assert_eq!(world.borrow().quorum.phase, LogPhase::InCharge);
            assert_eq!(world.borrow().quorum.machines[&CONTROLLER_IDS[1]].build, SimBuild::Newer);
        });
    }
}

#[test]
fn a_rollback_tries_the_new_build_first_and_does_without_it_if_a_machine_is_off() {
    half_way(false, StageName::Brokers, async |world| {
        break_build(world, CONTROLLER_IDS[1], BuildFault::Crashes);
        assert!(run(world, TypedVerb::Rollback).await.unwrap_err().has_code(MessageCode::UpdateUndone));
        assert_all_run(world, SimBuild::Older, "after the failed update");

        world.borrow_mut().cut_power(CONTROLLER_IDS[2]);
        // It fails in the end, because it can't remove that machine's controller.
        run(world, TypedVerb::Rollback).await.unwrap_err();
        assert_eq!(world.borrow().quorum.phase, LogPhase::Waiting);
    });
    for by_operator in [false, true] {
        half_way(by_operator, StageName::Brokers, async |world| run(world, TypedVerb::Rollback).await.unwrap());
    }
}

#[test]
fn controllers_that_run_and_do_not_answer_are_not_replaced() {
    let always_had_controller = half_way(false, StageName::Takeover, async |world| {
        for machine in world.borrow_mut().quorum.machines.values_mut() {
            machine.is_silent = true;
        }
        assert_eq!(run(world, UPDATE).await.unwrap_err().exit(), ExitStatus::Blocked);
        assert_all_run(world, SimBuild::Older, "silent");
    });
    assert!(always_had_controller);
}
