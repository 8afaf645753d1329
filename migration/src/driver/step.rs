//! The step: takes the state and an answer, returns the new state and orders. Nothing else decides.

use broker_registry::ClaimReadiness;
use metadata_core::error::{Error, ErrorKind};
use metadata_core::id::KRaftLeaderEpoch;
use metadata_core::leadership::KraftLeadership;
use metadata_core::store::ClaimGrant;

use super::decision::{DriverDecision, MarkerFinding};
use super::effect::{DriverEffect, DriverOrder};
use super::event::{DriverAnswer, DriverEvent, EventKind};
use super::facts::DecisionFacts;
use super::state::DriverState;
use super::table::transition;
use crate::wait_cause::WaitReasons;

/// The warning that announces an automatic finalization, while operators can still call it off.
const FINALIZATION_ANNOUNCED: &str = "no controller has zookeeper.metadata.migration.enable any more, so the migration is \
    about to be finalized, which can't be undone; to call it off, restart one controller with the flag";

/// The reason to wait when only the operator's order to take over is missing.
const AWAITS_ORDER: &str = "the checks have passed; waiting until the takeover is ordered";

/// The reason to wait when that order is missing, and the controller role was already taken for a copy that was
/// interrupted.
const INTERRUPTED: &str = "the copy was interrupted, so the brokers have no controller: it resumes if the takeover was \
    ordered or is ordered now, and a rollback undoes it";

/// Whether the operator allows the first claim of ZooKeeper. Once everything is copied, claims need no permit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TakeoverPermit {
    /// Brokers run in migration mode, which is the operator's consent.
    NotNeeded,
    /// The operator has not run `takeover`, or the order was withdrawn.
    Missing,
    /// The order stood when this controller led in this epoch. It does not count in a later one, because another leader
    /// may have withdrawn it in between.
    Given(KRaftLeaderEpoch),
}

/// Everything the driver remembers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MigrationDriver {
    /// The present state.
    pub(crate) state: DriverState,
    /// This controller's leadership, while it leads.
    pub(crate) leadership: Option<KraftLeadership>,
    /// The present claim of ZooKeeper, from its success until the driver stops using it.
    pub(crate) claimed: Option<ClaimGrant>,
    /// Whether ZooKeeper's controller role was taken under this leadership, or by an earlier leader that did not finish
    /// the copy. Unlike the claim, this outlasts failures, because the role is not given back.
    pub(crate) holds_role: bool,
    /// Why the migration is stalled, according to the last failure or finding; cleared by progress.
    pub(crate) reason: Option<WaitReasons>,
    /// The kind of the failure in `reason`; `None` when it is a finding.
    pub(crate) failure_kind: Option<ErrorKind>,
    /// Failures in a row without progress; the pause before the next attempt grows with them.
    pub(crate) attempt: u32,
    /// The last decision under this leadership.
    pub(crate) decision: Option<DriverDecision>,
    /// What an operator should fix although the migration goes on, a sentence each.
    pub(crate) warnings: Vec<String>,
    /// Whether the operator allows the first claim.
    pub(crate) permit: TakeoverPermit,
}

impl Default for MigrationDriver {
    fn default() -> Self {
        Self {
            state: DriverState::Inactive,
            leadership: None,
            claimed: None,
            holds_role: false,
            reason: None,
            failure_kind: None,
            attempt: 0,
            decision: None,
            warnings: Vec::new(),
            permit: TakeoverPermit::NotNeeded,
        }
    }
}

impl MigrationDriver {
    /// The epoch in which this controller leads, which every new order gets.
    pub(crate) fn epoch(&self) -> Option<KRaftLeaderEpoch> {
        self.leadership.map(|leadership| leadership.epoch)
    }

    /// Whether [`Self::holds_role`] is set, or a claim may have been sent whose outcome is not known yet.
    pub(crate) fn may_hold_role(&self) -> bool {
        self.holds_role || self.state == DriverState::BecomeController
    }

    /// Whether the answer still counts. The answer to an order must be from the present epoch. A gained leadership must
    /// not be older than the present one, and a lost leadership always counts.
    pub(crate) fn is_current(&self, answer: &DriverAnswer) -> bool {
        match &answer.event {
            DriverEvent::LeadershipGained(gained) => self.epoch().is_none_or(|present| present <= gained.epoch),
            DriverEvent::LeadershipLost => true,
            _ => answer.epoch == self.epoch(),
        }
    }

    /// Takes an answer, or news about the leader. Returns the orders, to be carried out in sequence.
    ///
    /// An answer to an order of another epoch changes nothing, and neither does an event without a row in the table.
    pub(crate) fn step(&mut self, answer: DriverAnswer) -> Vec<DriverOrder> {
        if !self.is_current(&answer) {
            return Vec::new();
        }
        let event = answer.event;
        let kind = self.kind_of(&event);
        let Some(row) = transition(self.state, kind) else { return Vec::new() };
        self.state = row.next.unwrap_or(self.state);
        if row.effects.contains(&DriverEffect::Stop) {
            self.claimed = None;
        }
        match kind {
            EventKind::ReadyWithoutOrder => self.note_setback(Some(WaitReasons::awaiting_takeover(AWAITS_ORDER)), None),
            EventKind::InterruptedWithoutOrder => {
                self.apply_event(event);
                self.note_setback(Some(WaitReasons::awaiting_takeover(INTERRUPTED)), None);
            }
            _ => self.apply_event(event),
        }
        row.effects.iter().map(|effect| DriverOrder { epoch: self.epoch(), effect: *effect }).collect()
    }

    fn may_take_over(&self) -> bool {
        match self.permit {
            TakeoverPermit::NotNeeded => true,
            TakeoverPermit::Missing => false,
            TakeoverPermit::Given(epoch) => self.epoch() == Some(epoch),
        }
    }

    /// The kind of an event, given the last decision and the permit.
    fn kind_of(&self, event: &DriverEvent) -> EventKind {
        match event.kind() {
            EventKind::BrokersTold if self.decision == Some(DriverDecision::DualWriteToFinalize) => {
                EventKind::BrokersToldToFinalize
            }
            EventKind::BrokersReady | EventKind::Rehearsed if !self.may_take_over() => EventKind::ReadyWithoutOrder,
            EventKind::Decided(DriverDecision::ResumeCopy) if !self.may_take_over() => {
                EventKind::InterruptedWithoutOrder
            }
            kind => kind,
        }
    }

    /// Updates all fields but `state`. A successful claim does not count as progress, so that the pause between
    /// attempts keeps growing if the claim succeeds each time and the step after it fails.
    fn apply_event(&mut self, event: DriverEvent) {
        match event {
            DriverEvent::LeadershipGained(leadership) => self.reset_for_leadership(Some(leadership)),
            DriverEvent::LeadershipLost => self.reset_for_leadership(None),
            DriverEvent::Surveyed(facts) => self.apply_decision(&facts),
            DriverEvent::Claimed(claimed) => {
                self.claimed = Some(claimed);
                self.holds_role = true;
            }
            DriverEvent::Copied | DriverEvent::Synced(_) | DriverEvent::InStep => self.note_progress(),
            DriverEvent::Failed(error) => {
                self.note_setback(Some(crate::failure::chain(&error).into()), Some(error.kind()));
                // The controller that was active in ZooKeeper in the meantime has the role now.
                self.holds_role &= error.kind() != ErrorKind::GovernedElsewhere;
            }
            DriverEvent::RepairRequested => {
                let reason = "ZooKeeper is being made equal to the log".to_owned();
                self.note_setback(Some(reason.into()), Some(ErrorKind::Unavailable));
            }
            DriverEvent::BrokersJudged(ClaimReadiness::Waiting(brokers)) => {
                self.note_setback(WaitReasons::of(brokers.iter().map(ToString::to_string)), None);
            }
            // A new finding replaces the last one. A failure stays the reason until there is progress.
            DriverEvent::BrokersJudged(ClaimReadiness::Ready { .. }) if self.failure_kind.is_none() => {
                self.note_progress()
            }
            DriverEvent::FlagsDiffer(warnings) => {
                let agreed = warnings.is_empty();
                let decision = if agreed { DriverDecision::DualWrite } else { DriverDecision::DualWriteDisagreed };
                self.decision = Some(decision);
                self.warnings = warnings;
            }
            DriverEvent::FlagsGone => self.announce_finalization(),
            DriverEvent::BrokersTold if self.decision == Some(DriverDecision::DualWriteToFinalize) => {
                self.announce_finalization()
            }
            DriverEvent::Finalized => {
                self.decision = Some(DriverDecision::Finalized);
                self.warnings.clear();
                self.note_progress();
            }
            DriverEvent::FinalizationRefused(reasons) => self.note_setback(WaitReasons::of(reasons), None),
            DriverEvent::BrokersJudged(_)
            | DriverEvent::Bootstrapped
            | DriverEvent::Rehearsed
            | DriverEvent::BrokersTold
            | DriverEvent::FinalizationDue
            | DriverEvent::RetryDue => {}
        }
    }

    fn announce_finalization(&mut self) {
        self.decision = Some(DriverDecision::DualWriteToFinalize);
        self.warnings = vec![FINALIZATION_ANNOUNCED.to_owned()];
    }

    fn reset_for_leadership(&mut self, leadership: Option<KraftLeadership>) {
        self.leadership = leadership;
        self.holds_role = false;
        self.decision = None;
        self.warnings.clear();
        self.note_progress();
    }

    /// Records a decision. What it waits for becomes `reason`, and anything else worth fixing goes into `warnings`.
    fn apply_decision(&mut self, facts: &DecisionFacts) {
        let decision = facts.decision();
        self.decision = Some(decision);
        self.warnings = match decision {
            DriverDecision::DualWriteDisagreed => facts.disagreement(),
            _ => facts.unused_settings_hint().map(str::to_owned).into_iter().collect(),
        };
        if let Some(reasons) = facts.wait_reasons() {
            self.note_setback(Some(reasons), facts.refusal.as_ref().map(Error::kind));
        } else if self.failure_kind.is_none() {
            self.note_progress();
        }
        match facts.marker {
            MarkerFinding::Unwritten => self.holds_role = true,
            MarkerFinding::Absent | MarkerFinding::Governed => self.holds_role = false,
            _ => {}
        }
    }

    fn note_progress(&mut self) {
        self.reason = None;
        self.failure_kind = None;
        self.attempt = 0;
    }

    fn note_setback(&mut self, reasons: Option<WaitReasons>, failed_by: Option<ErrorKind>) {
        self.reason = reasons;
        self.failure_kind = failed_by;
        self.attempt = self.attempt.saturating_add(1);
    }
}
