//! When the brokers in ZooKeeper mode get the forwarding agent, and when it is switched off again
//! (`docs/guides/forwarding-agent.md`).
//!
//! Only the takeover depends on it. Afterwards a broker without the agent is served through the relays, so a failure is
//! a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use diagnostics::{Acceptance, Code, Failure};
use metadata_core::foreign_text::PrintableText;
use metadata_core::id::NodeId;
use tokio::time::Instant;

use crate::context::for_each_broker;
use crate::pending::combine_changes;
use crate::port::timed::QUERY;
use crate::port::{AgentOutcome, AgentStop};
use crate::wording::{format_accept_flag, name_brokers, refuse_all};
use crate::{ClusterSurvey, ControllerSurvey, Rollout};

/// An order takes several logins, and the broker's Java may need 20 s to open its socket.
const ORDER_TIMEOUT: Duration = Duration::from_secs(180);
/// The leader asks a relayed broker every ten seconds, so it goes on listing one that has just got the agent.
const LEADER_NOTICES_WITHIN: Duration = Duration::from_secs(30);

/// What came of an order to forward.
#[derive(Debug, Clone, Copy)]
pub(crate) enum AgentAttempt {
    Obeyed(Instant),
    /// The same process would refuse again.
    Refused,
    Failed(Instant),
}

impl AgentAttempt {
    /// Whether the order is given again if the leader lists the broker as relayed.
    fn is_worth_repeating(self, now: Instant) -> bool {
        match self {
            Self::Obeyed(time) | Self::Failed(time) => now >= time + LEADER_NOTICES_WITHIN,
            Self::Refused => false,
        }
    }
}

impl ClusterSurvey {
    /// The brokers whose machines have shown a watcher.
    pub(crate) fn list_watched(&self) -> Vec<NodeId> {
        self.seen_brokers().filter(|(_, state)| state.has_watcher).map(|(id, _)| id).collect()
    }
}

impl Rollout<'_> {
    /// The brokers that send their clients to the relays, without those that have just got the agent from this run.
    pub(crate) fn list_relayed(&self, controllers: &ControllerSurvey) -> BTreeSet<NodeId> {
        if !controllers.has_taken_over() || controllers.is_finalized() {
            return BTreeSet::new();
        }
        let attempts = self.agent_attempts.borrow();
        let has_just_obeyed = |id: &NodeId| match attempts.get(id) {
            Some(attempt @ AgentAttempt::Obeyed(_)) => !attempt.is_worth_repeating(Instant::now()),
            _ => false,
        };
        let listed = controllers.leader().into_iter().flat_map(|leader| &leader.relayed_brokers);
        listed.map(|id| NodeId(*id)).filter(|id| !has_just_obeyed(id)).collect()
    }

    /// Those of [`Self::list_relayed`] that the operator expects to have the agent.
    pub(crate) fn list_lacking_agent(&self, controllers: &ControllerSurvey) -> BTreeSet<NodeId> {
        let mut relayed = self.list_relayed(controllers);
        relayed.retain(|id| self.route.uses_agent() && !self.may_relay(*id));
        relayed
    }

    fn may_relay(&self, id: NodeId) -> bool {
        self.accepted().covers(Code::ClientsRelayed, id)
    }

    /// Gives these brokers the order to forward, and prints which have obeyed. Returns the others, each with the reason
    /// for its refusal, or with the failure.
    async fn order_forwarding(&self, ids: BTreeSet<NodeId>) -> BTreeMap<NodeId, Result<String, Failure>> {
        let listed = self.controllers.call_locally(|port| port.list_controllers());
        let controllers = &BTreeSet::from_iter(listed.into_iter().map(|(id, _)| id));
        let order = async |id| {
            self.brokers
                .call(format!("the forwarding agent of broker {id}"), ORDER_TIMEOUT, |port| {
                    port.start_forwarding(id, controllers)
                })
                .await
        };

        let mut obeyed = Vec::new();
        let mut others = BTreeMap::new();
        for (id, outcome) in for_each_broker(ids, order).await {
            let attempt = match outcome {
                Ok(AgentOutcome::Obeyed) => {
                    obeyed.push(id);
                    AgentAttempt::Obeyed(Instant::now())
                }
                Ok(AgentOutcome::Refused(reason)) => {
                    others.insert(id, Ok(reason));
                    AgentAttempt::Refused
                }
                Err(failure) => {
                    others.insert(id, Err(failure));
                    AgentAttempt::Failed(Instant::now())
                }
            };
            self.agent_attempts.borrow_mut().insert(id, attempt);
        }
        if !obeyed.is_empty() {
            self.console.print_event(&format!("attached the forwarding agent to {}", name_brokers(&obeyed)));
        }
        others
    }

    /// Attaches the agent to every running broker, which clients don't notice before the takeover.
    ///
    /// # Errors
    /// A broker has not obeyed, and the operator has not accepted that its clients are relayed.
    pub(crate) async fn attach_for_takeover(&self) -> Result<(), Failure> {
        if !self.route.uses_agent() {
            return Ok(());
        }
        let mut refusals = BTreeMap::new();
        let mut failures = Vec::new();
        for (id, outcome) in self.order_forwarding(self.read_zookeeper().await?.registered).await {
            match outcome {
                _ if self.may_relay(id) => {
                    self.console.print_event(&format!("as accepted, broker {id} goes without the forwarding agent"));
                }
                Ok(reason) => _ = refusals.insert(id, reason),
                Err(failure) => failures.push(failure.while_doing(format!("broker {id}"))),
            }
        }
        checks::refuse_relayed_brokers(&refusals)?;
        let summary = "the brokers were not taken over, because the forwarding agent could not be set up";
        refuse_all(Failure::failed(summary).next("fix that, then run the same command again"), &failures)
    }

    /// Attaches the agent to these brokers, which our controllers are in charge of.
    async fn attach_or_warn(&self, ids: BTreeSet<NodeId>) {
        for (id, outcome) in self.order_forwarding(ids).await {
            if self.may_relay(id) {
                continue;
            }
            let reason = outcome.unwrap_or_else(|failure| failure.to_string());
            self.console.print_event(&format!(
                "WARNING: the forwarding agent could not be set up for broker {id}, so its clients may be sent to the controllers: {}. \
                 See docs/guides/forwarding-agent.md, or add {}",
                PrintableText(reason),
                format_accept_flag(Code::ClientsRelayed, [id])
            ));
            self.console.announce(&Acceptance::new(Code::ClientsRelayed, id).to_string());
        }
    }

    async fn attach_to_relayed(&self, controllers: &ControllerSurvey) {
        let mut due = self.list_relayed(controllers);
        due.retain(|id| {
            self.agent_attempts.borrow().get(id).is_none_or(|attempt| attempt.is_worth_repeating(Instant::now()))
        });
        self.attach_or_warn(due).await;
    }

    /// At the start of a run, attaches the agent to the brokers that lack it, or removes the watchers if it is forbidden.
    ///
    /// # Errors
    /// The operator has asked for a stop.
    pub(crate) async fn mend_forwarding(&self, survey: &ClusterSurvey) -> Result<(), Failure> {
        let mending = async {
            if self.route.uses_agent() {
                self.attach_to_relayed(&survey.controllers).await;
            } else {
                self.remove_watchers_or_warn(survey).await;
            }
            Ok(())
        };
        self.run_unless_interrupted(mending).await
    }

    /// Attaches the agent to the brokers that have lost it since the last look, as by an unplanned restart.
    pub(crate) async fn attach_before_restart(&self) {
        if self.route.uses_agent() {
            self.attach_to_relayed(&self.survey_controllers().await).await;
        }
    }

    /// Attaches the agent once to brokers that a rollback has restarted, without waiting until the leader lists them.
    pub(crate) async fn attach_after_return(&self, mut ids: BTreeSet<NodeId>) {
        if self.route.uses_agent() {
            ids.retain(|id| !self.agent_attempts.borrow().contains_key(id));
            self.attach_or_warn(ids).await;
        }
    }

    pub(crate) async fn remove_watchers(&self, ids: impl IntoIterator<Item = NodeId>) -> Result<(), Failure> {
        let remove = async |id| {
            let what = format!("the removal of the forwarding agent's service beside broker {id}");
            self.brokers.call(what, QUERY, |port| port.remove_watcher(id)).await
        };
        combine_changes(for_each_broker(ids, remove).await.into_iter().map(|(_, result)| result))
    }

    /// For a watcher that a later step removes if this one can't.
    pub(crate) async fn remove_watchers_or_warn(&self, survey: &ClusterSurvey) {
        if let Err(failure) = self.remove_watchers(survey.list_watched()).await {
            self.console.print_event(&format!("WARNING: the forwarding agent's service was not removed: {failure}"));
        }
    }

    /// Switches off the agent of each broker. The watchers must be removed first. Returns why it may still be on in some.
    pub(crate) async fn stop_agents(&self, survey: &ClusterSurvey, extent: AgentStop) -> BTreeMap<NodeId, Failure> {
        if self.route.forbids_agent || self.route.has_embedded_controllers {
            return BTreeMap::new();
        }
        let stop = async |id: NodeId| match survey.brokers.get(&id) {
            // A machine that is off would only cost another timeout.
            Some(Err(failure)) => Err(failure.clone()),
            _ => {
                let what = format!("the forwarding agent of broker {id} to stop");
                self.brokers.call(what, ORDER_TIMEOUT, |port| port.stop_agent(id, extent)).await
            }
        };
        let results = for_each_broker(survey.brokers.keys().copied(), stop).await;
        results.into_iter().filter_map(|(id, result)| Some((id, result.err()?))).collect()
    }

    /// Undoes [`Self::attach_for_takeover`] after a trial or a failure, unless our controllers may still be in charge.
    pub(crate) async fn stop_forwarding(&self) {
        if !self.route.uses_agent() {
            return;
        }
        let survey = self.survey().await;
        // A controller's status may lag behind the end of a trial, so ZooKeeper decides.
        let has_ended = survey.zookeeper().is_some_and(|zookeeper| !zookeeper.has_migration);
        let may_still_claim = survey.controllers.leader().is_some_and(|leader| leader.taking_over && !leader.sealed);
        if !has_ended || may_still_claim {
            return;
        }
        self.remove_watchers_or_warn(&survey).await;
        let failures = self.stop_agents(&survey, AgentStop::Forwarding).await;
        for (id, failure) in &failures {
            self.console.print_event(&format!("WARNING: {}", describe_unstopped_agent(*id, failure)));
        }
        if failures.is_empty() {
            self.console.print_event("the forwarding agent is switched off");
        }
    }
}

/// The warning for a broker that has not confirmed the order to stop.
pub(crate) fn describe_unstopped_agent(id: NodeId, failure: &Failure) -> String {
    format!(
        "the forwarding agent may still be on in broker {id} ({failure}). It is idle without our controllers, and \
         `zk2kraft rollback` switches it off"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_is_repeated_once_the_leader_could_have_noticed_it_but_never_after_a_refusal() {
        let then = Instant::now();
        for (attempt, later, expected) in [
            (AgentAttempt::Obeyed(then), Duration::ZERO, false),
            (AgentAttempt::Obeyed(then), LEADER_NOTICES_WITHIN, true),
            (AgentAttempt::Failed(then), Duration::ZERO, false),
            (AgentAttempt::Failed(then), LEADER_NOTICES_WITHIN, true),
            (AgentAttempt::Refused, LEADER_NOTICES_WITHIN, false),
        ] {
            assert_eq!(attempt.is_worth_repeating(then + later), expected, "{attempt:?} after {later:?}");
        }
    }
}
