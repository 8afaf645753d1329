//! Every transition of the driver, as a table. `step` looks it up, the docs print it, and a test walks it.

use super::decision::DriverDecision as D;
use super::effect::DriverEffect;
use super::event::EventKind;
use super::state::DriverState;

/// One row: in this state, on this event, enter the next state and order these effects.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StateTransition {
    /// The state that the row applies to; `None` for any.
    pub(crate) state: Option<DriverState>,
    /// The event that the row applies to.
    pub(crate) event: EventKind,
    /// The next state; `None` to stay.
    pub(crate) next: Option<DriverState>,
    /// The effects to order, in sequence.
    pub(crate) effects: &'static [DriverEffect],
}

const fn row(
    state: DriverState,
    event: EventKind,
    next: DriverState,
    effects: &'static [DriverEffect],
) -> StateTransition {
    StateTransition { state: Some(state), event, next: Some(next), effects }
}

/// A row that applies in every state.
const fn any(event: EventKind, next: DriverState, effects: &'static [DriverEffect]) -> StateTransition {
    StateTransition { state: None, event, next: Some(next), effects }
}

/// The row for `RetryDue`: the effects to order again in this state when the pause is over.
const fn again(state: DriverState, effects: &'static [DriverEffect]) -> StateTransition {
    StateTransition { state: Some(state), event: EventKind::RetryDue, next: None, effects }
}

/// The row for a temporary failure: stay in the state, and retry after a pause.
const fn later(state: DriverState) -> StateTransition {
    StateTransition {
        state: Some(state),
        event: EventKind::FailedForNow,
        next: None,
        effects: &[DriverEffect::RetryLater],
    }
}

/// The row for another failure in a state that holds no claim: stay in the state, report it, and retry after a pause.
const fn then_later(state: DriverState, event: EventKind) -> StateTransition {
    StateTransition {
        state: Some(state),
        event,
        next: None,
        effects: &[DriverEffect::Report, DriverEffect::RetryLater],
    }
}

/// A failure after which ZooKeeper is claimed again, following a pause.
const fn reclaim(state: DriverState, event: EventKind) -> StateTransition {
    row(state, event, DriverState::BecomeController, &[DriverEffect::Stop, DriverEffect::RetryLater])
}

use DriverEffect::{
    AnnounceFinalization, BootstrapKRaft, BootstrapMigration, CallOffFinalization, Claim, Copy, DualWrite, Finalize,
    JudgeBrokers, Rehearse, Report, RetryLater, Stop, Survey, Sync, TellBrokers,
};
use DriverState as S;
use EventKind as On;

/// All transitions. An event without a row is ignored, for example a late answer.
pub(crate) const TRANSITIONS: &[StateTransition] = &[
    // Leadership, in every state: a newer epoch always starts over, whatever was under way under the old one.
    any(On::LeadershipGained, S::WaitForControllerQuorum, &[Stop, Survey]),
    any(On::LeadershipLost, S::Inactive, &[Stop]),
    // What the decision table says (`decision.rs`). Where it stops, only an election or an operator can restart it.
    any(On::Decided(D::PlainKRaft), S::Inactive, &[Stop]),
    any(On::Decided(D::Finalized), S::Inactive, &[Stop]),
    any(On::Decided(D::RefuseBornInKRaft), S::Blocked, &[Stop, Report]),
    any(On::Decided(D::RefuseFilledLog), S::Blocked, &[Stop, Report]),
    any(On::Decided(D::RefuseFrozen), S::Blocked, &[Stop, Report]),
    any(On::Decided(D::RefuseMarker), S::Blocked, &[Stop, Report]),
    any(On::Decided(D::RefuseOldCopy), S::Blocked, &[Stop, Report]),
    any(On::Decided(D::ZkGoverned), S::ZkGoverned, &[Stop, Report]),
    any(On::Decided(D::BootstrapKRaft), S::WaitForControllerQuorum, &[BootstrapKRaft]),
    any(On::Decided(D::BootstrapMigration), S::WaitForControllerQuorum, &[BootstrapMigration]),
    any(On::Decided(D::WaitForControllers), S::WaitForControllerQuorum, &[Report, RetryLater]),
    any(On::Decided(D::WaitForBrokers), S::WaitForBrokers, &[JudgeBrokers]),
    any(On::Decided(D::ResumeCopy), S::BecomeController, &[Claim]),
    any(On::InterruptedWithoutOrder, S::WaitForControllerQuorum, &[Report, RetryLater]),
    any(On::Decided(D::DualWrite), S::BecomeController, &[Claim]),
    any(On::Decided(D::DualWriteDisagreed), S::BecomeController, &[Report, Claim]),
    any(On::Decided(D::DualWriteToFinalize), S::BecomeController, &[Claim]),
    row(S::WaitForControllerQuorum, On::Decided(D::Deposed), S::WaitForControllerQuorum, &[Report, RetryLater]),
    row(S::BecomeController, On::Decided(D::Deposed), S::BecomeController, &[Report, RetryLater]),
    row(S::WaitForControllerQuorum, On::Bootstrapped, S::WaitForControllerQuorum, &[Survey]),
    later(S::WaitForControllerQuorum),
    then_later(S::WaitForControllerQuorum, On::FailedClaim),
    then_later(S::WaitForControllerQuorum, On::Deposed),
    again(S::WaitForControllerQuorum, &[Survey]),
    // Nothing is claimed until the brokers are ready, the rehearsal has shown that everything can be copied, and the
    // operator has ordered the takeover, if that is needed.
    row(S::WaitForBrokers, On::BrokersReady, S::WaitForBrokers, &[Rehearse]),
    row(S::WaitForBrokers, On::BrokersWaiting, S::WaitForBrokers, &[Report, RetryLater]),
    row(S::WaitForBrokers, On::ReadyWithoutOrder, S::WaitForBrokers, &[Report, RetryLater]),
    row(S::WaitForBrokers, On::Rehearsed, S::BecomeController, &[Claim]),
    later(S::WaitForBrokers),
    then_later(S::WaitForBrokers, On::FailedClaim),
    then_later(S::WaitForBrokers, On::Deposed),
    again(S::WaitForBrokers, &[JudgeBrokers]),
    // The claim. A retry starts with a new survey. If the role was not taken, the brokers are then checked again,
    // because others may have started meanwhile. If it was taken, the survey leads straight to the claim.
    row(S::BecomeController, On::ClaimedToCopy, S::ZkMigration, &[Copy]),
    row(S::BecomeController, On::ClaimedToSync, S::SyncKRaftToZk, &[Sync]),
    row(S::BecomeController, On::ClaimedToResume, S::KRaftControllerToBrokerComm, &[TellBrokers]),
    later(S::BecomeController),
    then_later(S::BecomeController, On::FailedClaim),
    then_later(S::BecomeController, On::Deposed),
    again(S::BecomeController, &[Survey]),
    // The copy. Nothing of a failed copy is visible. It begins again from the start, because ZooKeeper may have
    // changed.
    row(S::ZkMigration, On::Copied, S::SyncKRaftToZk, &[Sync]),
    reclaim(S::ZkMigration, On::FailedForNow),
    reclaim(S::ZkMigration, On::FailedClaim),
    reclaim(S::ZkMigration, On::Deposed),
    // The sync.
    row(S::SyncKRaftToZk, On::Synced, S::KRaftControllerToBrokerComm, &[TellBrokers]),
    reclaim(S::SyncKRaftToZk, On::FailedForNow),
    reclaim(S::SyncKRaftToZk, On::FailedClaim),
    reclaim(S::SyncKRaftToZk, On::Deposed),
    // The brokers are informed before dual-write starts, so that they know every leader that a change may name.
    row(S::KRaftControllerToBrokerComm, On::BrokersTold, S::DualWrite, &[DualWrite]),
    row(
        S::KRaftControllerToBrokerComm,
        On::BrokersToldToFinalize,
        S::DualWrite,
        &[DualWrite, AnnounceFinalization, Report],
    ),
    later(S::KRaftControllerToBrokerComm),
    reclaim(S::KRaftControllerToBrokerComm, On::FailedClaim),
    reclaim(S::KRaftControllerToBrokerComm, On::Deposed),
    again(S::KRaftControllerToBrokerComm, &[TellBrokers]),
    // Dual-write stops only for a reason, and resumes after a new claim. No change is lost, because the log has them
    // all.
    row(S::DualWrite, On::InStep, S::DualWrite, &[]),
    reclaim(S::DualWrite, On::FailedForNow),
    reclaim(S::DualWrite, On::FailedClaim),
    reclaim(S::DualWrite, On::Deposed),
    row(S::DualWrite, On::FlagsDiffer, S::DualWrite, &[CallOffFinalization, Report]),
    // Finalization is announced first, because it can't be undone. The guards are checked again each time, and
    // dual-write goes on meanwhile.
    row(S::DualWrite, On::FlagsGone, S::DualWrite, &[AnnounceFinalization, Report]),
    row(S::DualWrite, On::FinalizationDue, S::DualWrite, &[Finalize]),
    row(S::DualWrite, On::FinalizationRefused, S::DualWrite, &[Report, RetryLater]),
    again(S::DualWrite, &[Finalize]),
    any(On::Finalized, S::Inactive, &[Stop]),
    // What only an operator can fix.
    any(On::GovernedElsewhere, S::ZkGoverned, &[Stop, Report]),
    any(On::FailedForGood, S::Blocked, &[Stop, Report]),
];

/// The row for an event in a state, if there is one. A row for the state itself takes precedence over a row for any
/// state.
pub(crate) fn transition(state: DriverState, event: EventKind) -> Option<&'static StateTransition> {
    let find_row =
        |wanted: Option<DriverState>| TRANSITIONS.iter().find(move |row| row.state == wanted && row.event == event);
    find_row(Some(state)).or_else(|| find_row(None))
}

/// The table as `docs/design/driver.md` prints it.
pub fn as_markdown() -> String {
    let mut text = String::from("| state | event | next state | orders |\n| --- | --- | --- | --- |\n");
    for row in TRANSITIONS {
        let state = row.state.map_or("any", DriverState::name);
        let next = row.next.map_or("same", DriverState::name);
        let event = match row.event {
            EventKind::Decided(decision) => format!("decided {decision}"),
            other => format!("{other:?}"),
        };
        let effects = row.effects.iter().map(|effect| format!("{effect:?}")).collect::<Vec<_>>().join(", ");
        text.push_str(&format!("| {state} | {event} | {next} | {effects} |\n"));
    }
    text
}
