//! The controllers' machines.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use control_protocol::{BrokerModes, HandOverOutcome};
use diagnostics::Failure;
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::NodeId;
use rollout::port::DataDirState::{Absent, HandedOver, KafkaInCharge, KafkaStarted, Ours, RolledBack};
use rollout::port::{ControllerServers, ControllerState, FeatureState, OutdatedFiles, RecordCopy};
use tokio::time::{Instant, sleep};

use super::SimPorts;
use crate::RolloutRule;
use crate::world::{
    BuildFault, CONTROLLER_IDS, LogPhase, SimBuild, SimController, SimWorld, TICK, fail_fixably, name_host,
};

pub(super) fn require(is_met: bool, otherwise: &str) -> Result<(), Failure> {
    if is_met { Ok(()) } else { Err(fail_fixably(otherwise)) }
}

fn reach_kafka(world: &mut SimWorld, id: NodeId) -> Result<&mut SimController, Failure> {
    if !world.quorum.has_kafka_leader() {
        return Err(Failure::blocked("Kafka's controllers have no leader").next("run the same command again"));
    }
    world.reach_controller(id.0)
}

/// Asks a question about a controller's machine.
fn inspect(id: NodeId, question: fn(&SimController) -> bool) -> impl FnOnce(&mut SimWorld) -> Result<bool, Failure> {
    move |world| Ok(question(world.reach_controller(id.0)?))
}

fn is_outdated(machine: &SimController) -> bool {
    !machine.has_program || machine.build != SimBuild::Own
}

fn install_program(machine: &mut SimController) {
    machine.has_program = true;
    machine.build = SimBuild::Own;
}

#[async_trait(?Send)]
impl ControllerServers for SimPorts<'_> {
    fn list_controllers(&self) -> Vec<(NodeId, String)> {
        CONTROLLER_IDS.map(|id| (NodeId(id), name_host(id))).into()
    }

    fn name_log_command(&self, _: NodeId) -> Option<String> {
        None
    }

    async fn read_state(&self, id: NodeId) -> Result<ControllerState, Failure> {
        self.call("read_state", |world| {
            world.reach_controller(id.0)?;
            let machine = &world.quorum.machines[&id.0];
            machine.build.name().refuse_if_newer(&name_host(id.0))?;
            let answers = machine.runs() && !machine.is_silent;
            Ok(ControllerState {
                data_dir: machine.data_dir,
                has_program: machine.has_program,
                build: machine.has_program.then(|| machine.build.name()),
                has_kept_files: machine.kept_build.is_some(),
                has_files_set_aside: machine.has_files_set_aside,
                has_failed: machine.is_started && machine.has_fault(BuildFault::Crashes),
                is_silent: machine.runs() && machine.is_silent,
                status: answers.then(|| world.report_status(id.0).map(Box::new)).transpose()?,
            })
        })
        .await
    }

    async fn find_outdated(&self, id: NodeId) -> Result<OutdatedFiles, Failure> {
        self.call("find_outdated", |world| {
            Ok(OutdatedFiles {
                paths: Vec::from_iter(is_outdated(world.reach_controller(id.0)?).then(|| "program".to_owned())),
                ..OutdatedFiles::default()
            })
        })
        .await
    }

    async fn install(&self, id: NodeId, _: &OutdatedFiles) -> Result<(), Failure> {
        self.change("install", inspect(id, is_outdated), move |world| world.reach_controller(id.0).map(install_program))
            .await
    }

    async fn keep_files(&self, id: NodeId) -> Result<(), Failure> {
        self.change("keep_files", inspect(id, |machine| machine.kept_build.is_none()), move |world| {
            world.reach_controller(id.0).map(|machine| _ = machine.kept_build.get_or_insert(machine.build))
        })
        .await
    }

    async fn restore_kept_files(&self, id: NodeId) -> Result<(), Failure> {
        self.change("restore_kept_files", inspect(id, |_| true), move |world| {
            world.reach_controller(id.0)?.is_started = false;
            world.quorum.advance();
            // This takes no virtual time, so an outage could not be seen otherwise.
            if world.quorum.phase > LogPhase::Waiting && !world.has_controller() {
                world.violate(RolloutRule::NoBrokerIsStranded, format!("the majority needed controller {id}"));
            }
            let machine = world.reach_controller(id.0)?;
            machine.build = machine.kept_build.unwrap_or(machine.build);
            machine.is_started = true;
            Ok(())
        })
        .await
    }

    async fn discard_kept_files(&self, id: NodeId) -> Result<(), Failure> {
        self.change("discard_kept_files", inspect(id, |machine| machine.kept_build.is_some()), move |world| {
            world.reach_controller(id.0).map(|machine| machine.kept_build = None)
        })
        .await
    }

    async fn audition(&self, id: NodeId, brokers: &BTreeSet<NodeId>) -> Result<(), Failure> {
        self.call("audition", |world| {
            let machine = world.reach_controller(id.0)?;
            require(machine.runs() && machine.build == SimBuild::Own, "it does not understand the request")?;
            if brokers.is_empty() {
                return Ok(());
            }
            require(!machine.has_fault(BuildFault::ServesNoBroker), "the brokers don't work with it")?;
            world.quorum.leader = Some(id.0);
            Ok(())
        })
        .await
    }

    async fn replace_program(&self, id: NodeId) -> Result<(), Failure> {
        self.change("replace_program", inspect(id, is_outdated), move |world| {
            world.reach_controller(id.0).map(install_program)
        })
        .await
    }

    async fn save_setup(&self, id: NodeId) -> Result<(), Failure> {
        self.call("save_setup", |world| world.reach_controller(id.0).map(drop)).await
    }

    fn keeps_record_copies(&self) -> bool {
        !self.world.borrow().route.has_restarts_by_operator
    }

    async fn read_record_copy(&self, id: NodeId) -> Result<Option<RecordCopy>, Failure> {
        self.call("read_record_copy", |world| {
            world.reach_controller(id.0)?;
            Ok(world.record_copies.get(&id.0).cloned())
        })
        .await
    }

    async fn save_record_copy(
        &self,
        id: NodeId,
        json: &[u8],
        replaces: Option<&RecordCopy>,
    ) -> Result<Option<RecordCopy>, Failure> {
        self.call("save_record_copy", |world| {
            world.reach_controller(id.0)?;
            if world.record_copies.get(&id.0) != replaces {
                return Ok(None);
            }
            let copy = RecordCopy { location: name_host(id.0), checksum: String::new(), json: json.to_vec() };
            world.record_copies.insert(id.0, copy.clone());
            Ok(Some(copy))
        })
        .await
    }

    async fn remove_record_copy(&self, id: NodeId) -> Result<(), Failure> {
        self.call("remove_record_copy", |world| {
            world.reach_controller(id.0)?;
            world.record_copies.remove(&id.0);
            Ok(())
        })
        .await
    }

    async fn start(&self, id: NodeId) -> Result<(), Failure> {
        self.change("start", inspect(id, |machine| !machine.is_started), move |world| {
            let begins_anew = !world.route.uses_migration_mode;
            let machine = world.reach_controller(id.0)?;
            require(machine.has_program, "there is no such service")?;
            if machine.data_dir == Absent || machine.data_dir == RolledBack && begins_anew {
                machine.data_dir = Ours;
                machine.log = None;
            }
            machine.is_started = true;
            Ok(())
        })
        .await
    }

    async fn stop(&self, id: NodeId) -> Result<(), Failure> {
        self.change("stop", inspect(id, |machine| machine.is_started), move |world| {
            world.reach_controller(id.0).map(|machine| machine.is_started = false)
        })
        .await
    }

    async fn read_journal(&self, id: NodeId) -> Result<String, Failure> {
        self.call("read_journal", |world| world.reach_controller(id.0).map(|_| String::new())).await
    }

    async fn read_release(&self, id: NodeId) -> Result<KafkaRelease, Failure> {
        self.call("read_release", |world| {
            world.reach_controller(id.0)?;
            "4.4".parse().map_err(Failure::from_error)
        })
        .await
    }

    async fn check_kafka(&self, id: NodeId) -> Result<(), Failure> {
        self.call("check_kafka", |world| world.reach_controller(id.0).map(drop)).await
    }

    async fn prepare_kafka(&self, id: NodeId, _: u64) -> Result<(), Failure> {
        self.change("prepare_kafka", inspect(id, |machine| !machine.is_armed), move |world| {
            world.reach_controller(id.0).map(|machine| machine.is_armed = true)
        })
        .await
    }

    async fn start_kafka(&self, id: NodeId, within: Duration) -> Result<bool, Failure> {
        let deadline = Instant::now() + within;
        self.call("start_kafka", |world| world.reach_controller(id.0).map(drop)).await?;
        while self.world.borrow_mut().reach_controller(id.0)?.data_dir == Ours {
            if Instant::now() >= deadline {
                return Ok(false);
            }
            sleep(TICK).await;
        }
        let mut world = self.world.borrow_mut();
        let machine = world.reach_controller(id.0)?;
        if machine.data_dir == HandedOver {
            machine.data_dir = KafkaStarted;
        }
        require(machine.data_dir.is_handed_over(), "the directory was not handed over").map(|()| true)
    }

    async fn start_kafka_without_log(&self, id: NodeId) -> Result<(), Failure> {
        self.change("start_kafka_without_log", inspect(id, |machine| machine.data_dir == Absent), move |world| {
            let machine = world.reach_controller(id.0)?;
            require(machine.data_dir == Absent, "the directory is not empty").map(|()| machine.data_dir = KafkaStarted)
        })
        .await
    }

    async fn hand_over_left_behind(&self, id: NodeId) -> Result<(), Failure> {
        self.call("hand_over_left_behind", |world| {
            let machine = reach_kafka(world, id)?;
            require(machine.data_dir == Ours, "the directory is not ours").map(|()| machine.hand_over())
        })
        .await
    }

    async fn confirm_hand_over(&self, id: NodeId) -> Result<HandOverOutcome, Failure> {
        self.call("confirm_hand_over", |world| {
            reach_kafka(world, id).map(|_| HandOverOutcome {
                leader: id.0,
                epoch: 2,
                led_after_seconds: 1.0,
                partitions: 1,
                partitions_online: 1,
            })
        })
        .await
    }

    async fn read_brokers(&self, id: NodeId) -> Result<BrokerModes, Failure> {
        self.call("read_brokers", |world| {
            world.reach_controller(id.0)?;
            Ok(BrokerModes::of(&world.build_image()?))
        })
        .await
    }

    async fn read_features(&self, id: NodeId) -> Result<FeatureState, Failure> {
        self.call("read_features", |world| {
            reach_kafka(world, id)?;
            Ok(if world.quorum.are_features_raised { FeatureState::Raised } else { FeatureState::Reversible })
        })
        .await
    }

    async fn raise_features(&self, id: NodeId, _: KafkaRelease) -> Result<(), Failure> {
        self.call("raise_features", |world| {
            reach_kafka(world, id)?;
            world.quorum.are_features_raised = true;
            Ok(())
        })
        .await
    }

    async fn complete_rollback(&self, id: NodeId) -> Result<Vec<String>, Failure> {
        self.call("complete_rollback", |world| world.reach_controller(id.0).map(|_| Vec::new())).await
    }

    async fn read_audit_log(&self, id: NodeId) -> Result<Vec<u8>, Failure> {
        self.call("read_audit_log", |world| world.reach_controller(id.0).map(|_| Vec::new())).await
    }

    async fn make_report(&self, id: NodeId, _: &[u8], _: &[u8]) -> Result<String, Failure> {
        self.call("make_report", |world| world.reach_controller(id.0).map(|_| String::new())).await
    }

    async fn remove_beside_kafka(&self, id: NodeId) -> Result<(), Failure> {
        self.change(
            "remove_beside_kafka",
            inspect(id, |machine| machine.has_program || machine.has_files_set_aside),
            move |world| {
                let machine = world.reach_controller(id.0)?;
                require(matches!(machine.data_dir, KafkaStarted | KafkaInCharge), "the directory is not Kafka's")?;
                machine.has_program = false;
                machine.has_files_set_aside = false;
                Ok(())
            },
        )
        .await
    }

    async fn remove_everything(&self, id: NodeId) -> Result<(), Failure> {
        self.change(
            "remove_everything",
            inspect(id, |machine| machine.has_program || machine.data_dir != Absent),
            move |world| {
                let is_needed = world.quorum.phase != LogPhase::Waiting && world.quorum.has_log(id.0);
                let machine = world.reach_controller(id.0)?;
                require(!machine.runs() && !machine.data_dir.is_handed_over(), "the directory is in use")?;
                *machine = SimController::EMPTY;
                if is_needed {
                    world.violate(
                        RolloutRule::NoBrokerIsStranded,
                        format!("the log of controller {id} was removed while it was in charge"),
                    );
                }
                Ok(())
            },
        )
        .await
    }
}
