//! The active controller.

use std::time::Duration;

use async_trait::async_trait;
use control_protocol::record::{RecordChange, RecordCursor, RecordPage, RecordWriteOutcome};
use control_protocol::roll::{RestartBaseline, RollDirection, RollQuestion, RollReport, refuse_way_back};
use control_protocol::{
    BrokerModes, FinalizeReport, HandOverOptions, HandOverReport, RollbackCheck, RollbackOrder, TakeoverReport,
    TakeoverRequest,
};
use diagnostics::{AcceptedFindings, Failure};
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::NodeId;
use restart_control::roll::{PermitRequest, check_request, check_retirement};
use rollout::port::{ActiveController, RoleReturn};
use tokio::time::Instant;

use super::SimPorts;
use super::cluster::require_all_brokers;
use super::controllers::require;
use crate::rules::RolloutRule;
use crate::world::{LogPhase, ProcessMode, SimWorld};

fn check_takeover(world: &mut SimWorld) -> Result<TakeoverReport, Failure> {
    world.reach_leader()?;
    world.quorum.ledger.direction().require(RollDirection::Forward)?;
    // As in the decision table, a controller that is out of reach counts as not ready.
    if world.quorum.phase == LogPhase::Waiting {
        let do_all_follow = world.quorum.voters.iter().all(|id| world.quorum.is_following(*id));
        require(do_all_follow, "not every controller is ready")?;
    }
    require_all_brokers(world)?;
    Ok(TakeoverReport { brokers: world.brokers.keys().copied().collect(), ..TakeoverReport::default() })
}

/// A broker that has been restarted is left out, because that may have happened since it got the agent.
fn check_agents(world: &mut SimWorld) {
    let lacks_agent = |id: &i32| {
        let broker = &world.brokers[id];
        !broker.refuses_agent && broker.process.is_some_and(|process| process.number == 1)
    };
    let lacking = world.list_relayed().into_iter().find(lacks_agent);
    if let Some(id) = lacking
        && world.route.uses_agent()
        && !world.has_had_colleague
    {
        world.violate(RolloutRule::AgentIsAsChosen, format!("broker {id} was taken over without the agent"));
    }
}

fn check_finalization(world: &mut SimWorld) -> Result<FinalizeReport, Failure> {
    let image = world.reach_leader()?;
    world.quorum.ledger.check_may_finalize()?;
    require(BrokerModes::of(&image).are_all_back(), "not every broker is in KRaft mode")?;
    Ok(FinalizeReport { end_offset: 0, already: false, checked: None })
}

#[async_trait(?Send)]
impl ActiveController for SimPorts<'_> {
    async fn check_takeover(&self) -> Result<TakeoverReport, Failure> {
        self.call("check_takeover", check_takeover).await
    }

    async fn take_over(&self, order: TakeoverRequest) -> Result<TakeoverReport, Failure> {
        self.call("take_over", |world| {
            let report = check_takeover(world)?;
            if world.quorum.phase == LogPhase::Waiting {
                check_agents(world);
                for broker in world.brokers.values_mut() {
                    _ = broker.registration.take_if(|registration| registration.heard.is_none());
                }
                match order.trial_seconds {
                    Some(_) => {
                        world.trials += 1;
                        world.quorum.roll_back();
                    }
                    None => world.quorum.phase = LogPhase::InCharge,
                }
            }
            Ok(report)
        })
        .await
    }

    async fn assess_roll(&self, question: &RollQuestion) -> Result<RollReport, Failure> {
        self.call("assess_roll", |world| {
            let image = world.reach_leader()?;
            world.assess_roll(&image, question)
        })
        .await
    }

    async fn record_baseline(&self, _: NodeId) -> Result<RestartBaseline, Failure> {
        self.call("record_baseline", |world| {
            world.reach_leader()?;
            Ok(RestartBaseline {
                needed_at_start: [].into(),
                started_with: Ok([].into()),
                controller: Ok(String::new()),
                silent: Vec::new(),
                old_release: None,
                replicas_to_check: [].into(),
                metadata_level: None,
            })
        })
        .await
    }

    async fn allow_restart(&self, question: &RollQuestion, holder: &str, valid_for: Duration) -> Result<(), Failure> {
        self.call("allow_restart", |world| {
            let image = world.reach_leader()?;
            let brokers = Vec::from_iter(question.among.iter().copied());
            let request =
                PermitRequest { holder, brokers: &brokers, direction: question.direction, valid_for: Some(valid_for) };
            if !world.quorum.ledger.has_granted(&request) {
                let are_down = check_request(&world.assess_roll(&image, question)?, &request, question)?;
                world.quorum.ledger.grant(&request, are_down, &image)?;
            }
            world.quorum.renewals.renew(holder, Instant::now());
            Ok(())
        })
        .await
    }

    async fn reserve_restart(&self, id: NodeId, holder: &str, valid_for: Duration) -> Result<(), Failure> {
        self.call("reserve_restart", |world| {
            let image = world.reach_leader()?;
            let request =
                PermitRequest { holder, brokers: &[id], direction: RollDirection::Forward, valid_for: Some(valid_for) };
            world
                .quorum
                .ledger
                .grant(&request, false, &image)
                .map(|()| world.quorum.renewals.renew(holder, Instant::now()))
        })
        .await
    }

    async fn renew_permits(&self, holder: &str) -> Result<(), Failure> {
        self.call("renew_permits", |world| {
            world.reach_leader().map(|_| world.quorum.renewals.renew(holder, Instant::now()))
        })
        .await
    }

    async fn return_permits(&self, holder: &str) -> Result<(), Failure> {
        self.call("return_permits", |world| world.reach_leader().map(|_| world.quorum.ledger.revoke(holder))).await
    }

    async fn set_direction(&self, direction: RollDirection) -> Result<(), Failure> {
        self.call("set_direction", |world| {
            let image = world.reach_leader()?;
            world.quorum.ledger.turn(direction, &image)
        })
        .await
    }

    async fn read_record(&self, after: &RecordCursor) -> Result<RecordPage, Failure> {
        self.call("read_record", |world| world.reach_leader().map(|_| world.quorum.read_record(after))).await
    }

    async fn write_record(&self, log: &str, changes: &[RecordChange]) -> Result<RecordWriteOutcome, Failure> {
        self.call("write_record", |world| world.reach_leader().map(|_| world.quorum.write_record(log, changes))).await
    }

    async fn retire_broker(&self, id: NodeId) -> Result<(), Failure> {
        self.call("retire_broker", |world| {
            check_retirement(&world.reach_leader()?, id, world.list_in_zookeeper().contains(&id.0))?;
            world.brokers.entry(id.0).and_modify(|broker| broker.registration = None);
            Ok(())
        })
        .await
    }

    async fn remove_voter(&self, id: NodeId) -> Result<(), Failure> {
        self.call("remove_voter", |world| {
            world.reach_leader()?;
            world.quorum.known.remove(&id.0);
            require(world.quorum.voters.remove(&id.0), "it is not a member")
        })
        .await
    }

    async fn add_voter(&self, id: NodeId) -> Result<(), Failure> {
        self.call("add_voter", |world| {
            world.reach_leader()?;
            require(world.reach_controller(id.0)?.runs(), "it does not answer")?;
            require(world.quorum.voters.insert(id.0), "it is a voter already")
        })
        .await
    }

    async fn check_finalization(&self, _: &AcceptedFindings) -> Result<FinalizeReport, Failure> {
        self.call("check_finalization", check_finalization).await
    }

    async fn finalize(&self, _: &AcceptedFindings) -> Result<FinalizeReport, Failure> {
        self.call("finalize", |world| check_finalization(world).inspect(|_| world.quorum.phase = LogPhase::Finalized))
            .await
    }

    async fn hand_over(&self, release: KafkaRelease, options: HandOverOptions) -> Result<HandOverReport, Failure> {
        self.call("hand_over", |world| {
            world.reach_leader()?;
            require(world.quorum.phase == LogPhase::Finalized, "the migration is not finalized")?;
            if !options.dry_run {
                world.quorum.phase = LogPhase::HandedOver;
            }
            Ok(HandOverReport {
                release,
                dry_run: options.dry_run,
                end_offset: 0,
                complete: Vec::new(),
                left_behind: Vec::new(),
                notes: Vec::new(),
            })
        })
        .await
    }

    /// This world deletes no topic, and its controllers see every restart.
    async fn check_role_return(&self) -> Result<RollbackCheck, Failure> {
        self.call("check_role_return", |world| {
            world.reach_leader()?;
            Ok(RollbackCheck::default())
        })
        .await
    }

    async fn give_role_back(&self, order: RollbackOrder) -> Result<RoleReturn, Failure> {
        self.call("give_role_back", |world| {
            world.reach_leader()?;
            if world.quorum.phase >= LogPhase::Finalized {
                return Err(refuse_way_back());
            }
            if !order.despite_brokers {
                world.quorum.ledger.check_no_permits()?;
                require(
                    world.brokers.values().all(|broker| broker.registered_mode() != Some(ProcessMode::Kraft)),
                    "brokers run in KRaft mode",
                )?;
            }
            world.quorum.roll_back();
            Ok(RoleReturn::default())
        })
        .await
    }
}
