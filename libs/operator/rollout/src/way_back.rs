//! Tries the way back without taking it, for `status` and `rollback --dry-run`. It changes nothing, and takes no lock
//! and no permit.
//!
//! | what is found | a rollback would work |
//! | --- | --- |
//! | a broker is being restarted, or has changed while it was tried | not known |
//! | no controller leads, or the trial takes too long | not known |
//! | a migrated broker has no old file, or edits that can't be carried back | no |
//! | its machine would refuse the switch | no |
//! | the controllers would not give the role back | no |
//! | a migrated broker is down, or can't be reached | not known, unless a row above says no |
//! | the rollback would first wait, as for a replica that is out of sync | not known, unless a row above says no |
//! | none of these | yes |

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use control_protocol::RollbackCheck;
use control_protocol::roll::{RollPlace, RollReport};
use diagnostics::{Failure, format_duration};
use futures::future::join;
use metadata_core::id::NodeId;
use tokio::time::{sleep, timeout};

use crate::broker_file::derive_returned_file;
use crate::context::for_each_broker;
use crate::port::timed::WORK;
use crate::port::{BrokerState, ReturnTrial, SwitchOrder, SwitchTarget};
use crate::wording::refuse_all;
use crate::{ClusterSurvey, Rollout};

const TRIAL_TIME_MAX: Duration = Duration::from_secs(300);

/// How long the controllers may take to notice a broker's restart, or to have it delete a replica.
const OBJECTIONS_PASS_WITHIN: Duration = Duration::from_secs(10);

const SEE_TROUBLESHOOTING: &str = "see \"During a rollback\" in docs/guides/troubleshooting.md";

/// What a trial of the way back has found. It is displayed as one line.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RollbackOutlook {
    /// Why a rollback would be refused.
    refusals: Vec<Failure>,
    /// Why a part of the trial has no result.
    doubts: Vec<String>,
    /// What can never be tried on these servers.
    limits: BTreeSet<&'static str>,
}

impl RollbackOutlook {
    fn unknown(why: impl fmt::Display) -> Self {
        Self { doubts: vec![why.to_string()], ..Self::default() }
    }

    /// Whether a rollback would work; `None` if that is not known.
    pub fn would_work(&self) -> Option<bool> {
        if !self.refusals.is_empty() {
            Some(false)
        } else if self.doubts.is_empty() {
            Some(true)
        } else {
            None
        }
    }

    /// Why it would fail, or why that is not known. If it would work, these name what could not be tried.
    pub fn list_reasons(&self) -> Vec<String> {
        match self.would_work() {
            Some(false) => self.refusals.iter().map(ToString::to_string).collect(),
            None => self.doubts.clone(),
            Some(true) => self.limits.iter().map(ToString::to_string).collect(),
        }
    }

    /// Checks that nothing was found that would refuse a rollback.
    ///
    /// # Errors
    /// Blocked, with every reason and its next steps.
    pub fn check(&self) -> Result<(), Failure> {
        refuse_all(Failure::blocked("a rollback would fail"), &self.refusals)
    }

    fn add_controllers(&mut self, check: &RollbackCheck, report: &RollReport, may_be_left: impl Fn(NodeId) -> bool) {
        if !check.refusal.is_empty() {
            let refusal = Failure::blocked("the controllers would not give the controller role back");
            self.refusals.push(refusal.whys(check.refusal.clone()).next(SEE_TROUBLESHOOTING));
        }
        for (ids, objection) in [
            (&check.unseen_restarts, "was restarted, and no controller is known to have seen that"),
            (&check.leftover_replicas, "may still have replicas of deleted topics"),
        ] {
            // The controllers can't ask a broker in KRaft mode for its replicas, and the rollback restarts it first.
            for id in ids.iter().filter(|id| !may_be_left(**id) && !report.place_of(**id).is_migrated()) {
                let reason = format!("broker {id} {objection}");
                if report.place_of(*id) == RollPlace::OnZooKeeper {
                    self.refusals.push(Failure::blocked(reason).next(SEE_TROUBLESHOOTING));
                } else {
                    self.doubts.push(reason);
                }
            }
        }
    }
}

impl fmt::Display for RollbackOutlook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reasons = self.list_reasons();
        let first = reasons.first().map(|reason| reason.replace('\n', " ")).unwrap_or_default();
        match self.would_work() {
            Some(true) if reasons.is_empty() => f.write_str("a rollback would work")?,
            Some(true) => write!(f, "a rollback would work, but {first}")?,
            Some(false) => write!(f, "a rollback would FAIL: {first}")?,
            None => write!(f, "whether a rollback would work is not known: {first}")?,
        }
        if let Some(step) = self.refusals.first().and_then(|refusal| refusal.remedies().first()) {
            write!(f, "; {}", step.text)?;
        }
        if reasons.len() > 1 {
            write!(f, " (and {} more)", reasons.len() - 1)?;
        }
        Ok(())
    }
}

/// A broker that zk2kraft or its operator is restarting. Its files and its process may not belong together.
fn find_restarting(survey: &ClusterSurvey) -> Option<NodeId> {
    let permitted = survey.roll().and_then(|report| report.list_permits().into_keys().next());
    permitted.or_else(|| survey.seen_brokers().find(|(_, state)| state.is_switching).map(|(id, _)| id))
}

/// Whether a migration or a restart has gone on between two surveys, or a machine has come or gone.
fn has_moved_on(before: &ClusterSurvey, after: &ClusterSurvey) -> bool {
    let summarize = |survey: &ClusterSurvey| {
        Vec::from_iter(survey.seen_brokers().map(|(id, state)| (id, state.is_running, state.is_switched())))
    };
    after.roll().is_none() || find_restarting(after).is_some() || summarize(before) != summarize(after)
}

impl Rollout<'_> {
    /// Tries all that a rollback would check before it stops a broker, and before it gives the controller role back.
    /// Returns `None` if there is no such rollback: before the takeover, after the finalization, and once the brokers
    /// have the role back.
    pub async fn try_way_back(&self, survey: &ClusterSurvey) -> Option<RollbackOutlook> {
        if survey.controllers.is_finalized() {
            return None;
        }
        let report = match &survey.roll {
            Some(Ok(report)) => report,
            Some(Err(failure)) => return Some(RollbackOutlook::unknown(failure)),
            None if survey.controllers.leader().is_some() || survey.has_migration() == Ok(false) => return None,
            None => return Some(RollbackOutlook::unknown("none of zk2kraft's controllers is known to be active")),
        };
        if let Some(id) = find_restarting(survey) {
            return Some(RollbackOutlook::unknown(format!("broker {id} is being restarted")));
        }

        let Ok(outlook) = timeout(TRIAL_TIME_MAX, self.try_every_part(survey, report)).await else {
            let time = format_duration(TRIAL_TIME_MAX);
            return Some(RollbackOutlook::unknown(format!("the trial has not ended within {time}")));
        };
        if outlook.would_work() == Some(false) && has_moved_on(survey, &self.survey().await) {
            return Some(RollbackOutlook::unknown("the cluster has changed during the trial"));
        }
        Some(outlook)
    }

    async fn try_every_part(&self, survey: &ClusterSurvey, report: &RollReport) -> RollbackOutlook {
        let try_broker = async |id: NodeId| self.try_broker(id, survey.brokers.get(&id)?, report.place_of(id)).await;
        let brokers = for_each_broker(survey.brokers.keys().copied(), try_broker);
        let (trials, mut outlook) = join(brokers, self.try_controllers(report)).await;
        if outlook.would_work().is_none() && survey.controllers.machines.iter().any(|machine| machine.has_older_build())
        {
            outlook = RollbackOutlook::unknown("the controllers have an older build, which can't check it");
        }

        for (id, trial) in trials {
            match trial {
                None => {}
                Some(Ok(ReturnTrial::Passed { limit })) => outlook.limits.extend(limit),
                Some(Ok(ReturnTrial::Refused(refusal))) => outlook.refusals.push(refusal),
                Some(Err(failure)) => outlook.doubts.push(format!("broker {id} was not tried: {failure}")),
            }
        }
        // The plan also fails for much of what was found above, which must not be listed twice.
        if outlook.would_work() == Some(true) {
            outlook.refusals.extend(self.plan_rollback(survey).err());
        }
        let obstacles = report.list_obstacles_to_return(self.accepted());
        outlook.doubts.extend(obstacles.iter().map(|obstacle| format!("it would have to wait: {obstacle}")));
        outlook
    }

    /// Returns `None` if a rollback would not restart this broker, or may leave it behind.
    async fn try_broker(
        &self,
        id: NodeId,
        state: &Result<BrokerState, Failure>,
        place: RollPlace,
    ) -> Option<Result<ReturnTrial, Failure>> {
        if self.may_leave_behind(id) && (state.is_err() || !place.is_serving()) {
            return None;
        }
        let state = match state {
            Ok(state) if state.is_switched() || place == RollPlace::InKraftMode => state,
            Err(failure) if place != RollPlace::OnZooKeeper => return Some(Err(failure.clone())),
            Ok(_) | Err(_) => return None,
        };
        let order = match derive_returned_file(state) {
            Ok(returned) => SwitchOrder::new(SwitchTarget::ZooKeeperMode, state, returned.file),
            Err(refusal) => return Some(Ok(ReturnTrial::Refused(refusal))),
        };
        let what = format!("the trial of broker {id}'s way back");
        Some(self.brokers.call(what, WORK, |port| port.try_return(id, &order)).await)
    }

    async fn try_controllers(&self, report: &RollReport) -> RollbackOutlook {
        let outlook = self.ask_controllers(report).await;
        if outlook.would_work() != Some(false) {
            return outlook;
        }
        sleep(OBJECTIONS_PASS_WITHIN).await;
        self.ask_controllers(report).await
    }

    async fn ask_controllers(&self, report: &RollReport) -> RollbackOutlook {
        match self.leader.call("the controllers' check of a rollback", WORK, |port| port.check_role_return()).await {
            Ok(check) => {
                let mut outlook = RollbackOutlook::default();
                outlook.add_controllers(&check, report, |id| self.may_leave_behind(id));
                outlook
            }
            Err(failure) => RollbackOutlook::unknown(format!("the controllers have not checked it: {failure}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_objection_of_the_controllers_counts_only_against_a_broker_that_serves_on_zookeeper() {
        let id = NodeId(1);
        let unseen = RollbackCheck { unseen_restarts: [id].into(), ..RollbackCheck::default() };
        let leftover = RollbackCheck { leftover_replicas: [id].into(), ..RollbackCheck::default() };
        let refused = RollbackCheck { refusal: vec!["it was restored".to_owned()], ..RollbackCheck::default() };
        for (check, place, may_be_left, expected) in [
            (&RollbackCheck::default(), RollPlace::OnZooKeeper, false, Some(true)),
            (&unseen, RollPlace::OnZooKeeper, false, Some(false)),
            (&leftover, RollPlace::OnZooKeeper, false, Some(false)),
            (&leftover, RollPlace::OnZooKeeper, true, Some(true)),
            (&leftover, RollPlace::InKraftMode, false, Some(true)),
            (&leftover, RollPlace::Down, false, None),
            (&refused, RollPlace::InKraftMode, true, Some(false)),
        ] {
            let mut report = RollReport::default();
            report.broker_mut(id).place = place;
            let mut outlook = RollbackOutlook::default();
            outlook.add_controllers(check, &report, |_| may_be_left);
            assert_eq!(outlook.would_work(), expected, "{check:?} {place:?} {may_be_left}");
        }
    }

    #[test]
    fn the_line_has_the_first_reason_and_its_next_step() {
        let refusal = Failure::failed("it fails").why("a\nb").next("repair it").next("or accept it");
        let unknown = RollbackOutlook::unknown("it is down");
        for (outlook, expected) in [
            (RollbackOutlook::default(), "a rollback would work"),
            (
                RollbackOutlook { limits: ["a was not tried"].into(), ..RollbackOutlook::default() },
                "a rollback would work, but a was not tried",
            ),
            (unknown.clone(), "whether a rollback would work is not known: it is down"),
            (
                RollbackOutlook { refusals: vec![refusal; 2], ..unknown },
                "a rollback would FAIL: it fails: a b; repair it (and 1 more)",
            ),
        ] {
            assert_eq!(outlook.to_string(), expected);
            assert_eq!(outlook.check().is_err(), expected.contains("FAIL"));
        }
    }
}
