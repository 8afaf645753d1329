//! Whether a leader may decide for the brokers. Being elected by the quorum is not enough during dual-write: if a broker
//! has become the controller in ZooKeeper, both would accept ISR changes for the same partitions.
//!
//! | event | authority |
//! | --- | --- |
//! | elected | unchecked |
//! | the first survey of ZooKeeper finds no other controller, or ZooKeeper does not answer | assumed |
//! | ZooKeeper refuses a write, a survey or a claim because of another controller, or has more than the log | in doubt |
//! | ZooKeeper is claimed | assumed |
//!
//! An outage of ZooKeeper does not change the authority, so it neither takes partitions offline nor ends a doubt.

use metadata_core::error::ErrorKind;

use crate::driver::{DriverEvent, MarkerFinding};

/// What a leader knows about its right to serve brokers while the log is in state MIGRATION.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum LeaderAuthority {
    /// It has not read ZooKeeper yet, which takes a few seconds at most. Changes wait.
    #[default]
    Unchecked,
    /// Nothing suggests that there is another controller.
    Assumed,
    /// Another controller may be active, or was, and the log does not have its changes yet. Changes are refused with
    /// NOT_CONTROLLER.
    InDoubt,
}

impl LeaderAuthority {
    /// The authority after an event, by the table above.
    pub(crate) fn after(self, event: &DriverEvent) -> Self {
        match event {
            DriverEvent::LeadershipGained(_) | DriverEvent::LeadershipLost => Self::Unchecked,
            DriverEvent::Claimed(_) => Self::Assumed,
            DriverEvent::Failed(error)
                if matches!(error.kind(), ErrorKind::ControllerFenced | ErrorKind::GovernedElsewhere) =>
            {
                Self::InDoubt
            }
            DriverEvent::Surveyed(facts)
                if matches!(
                    facts.marker,
                    MarkerFinding::Governed | MarkerFinding::Newer | MarkerFinding::Ahead | MarkerFinding::Refused
                ) =>
            {
                Self::InDoubt
            }
            DriverEvent::Surveyed(_) | DriverEvent::Failed(_) if self == Self::Unchecked => Self::Assumed,
            _ => self,
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::error::Error;

    use super::LeaderAuthority::{Assumed, InDoubt, Unchecked};
    use super::*;
    use crate::driver::{DecisionFacts, LogFinding, PeerSummary};

    #[test]
    fn a_doubt_begins_with_any_sign_of_another_controller_and_outlasts_an_outage() {
        let failed = |kind| DriverEvent::Failed(Error::not_applied(kind, "no"));
        let found = |marker| {
            let log = LogFinding::Migration;
            let peers = PeerSummary::none(true);
            DriverEvent::Surveyed(DecisionFacts { log, has_own_flag: true, peers, marker, refusal: None })
        };
        for (before, event, after) in [
            (Unchecked, found(MarkerFinding::Written), Assumed),
            (Unchecked, failed(ErrorKind::Unavailable), Assumed),
            (Unchecked, found(MarkerFinding::Governed), InDoubt),
            (Unchecked, found(MarkerFinding::Ahead), InDoubt),
            (Assumed, failed(ErrorKind::Unavailable), Assumed),
            (Assumed, failed(ErrorKind::ControllerFenced), InDoubt),
            (Assumed, failed(ErrorKind::GovernedElsewhere), InDoubt),
            (InDoubt, failed(ErrorKind::Unavailable), InDoubt),
            (InDoubt, found(MarkerFinding::Written), InDoubt),
            (Assumed, DriverEvent::LeadershipLost, Unchecked),
        ] {
            assert_eq!(before.after(&event), after, "{before:?}, {event:?}");
        }
    }
}
