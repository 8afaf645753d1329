//! Whether a leader may decide for the brokers. Being elected by the quorum is not enough during dual-write: if a broker
//! has become the controller in ZooKeeper, both would accept ISR changes for the same partitions.
//!
//! | event | authority |
//! | --- | --- |
//! | elected | unchecked |
//! | the first look at ZooKeeper finds no other controller, or ZooKeeper does not answer | assumed |
//! | ZooKeeper refuses a write, a look or a claim because of another controller, or has more than the log | in doubt |
//! | ZooKeeper is claimed | assumed |
//!
//! An outage of ZooKeeper leaves it as it is: it neither takes partitions offline nor ends a doubt.

use metadata_core::error::ErrorKind;

use crate::driver::{Event, MarkerFinding};

/// What a leader knows about its right to serve brokers while the log is in state MIGRATION.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Authority {
    /// It has not looked at ZooKeeper yet, which takes a few seconds at most. Changes wait.
    #[default]
    Unchecked,
    /// Nothing suggests that there is another controller.
    Assumed,
    /// Another controller may be active, or was, and the log does not have its changes yet. Changes are refused with
    /// NOT_CONTROLLER.
    InDoubt,
}

impl Authority {
    /// The authority after an event, by the table above.
    pub(crate) fn after(self, event: &Event) -> Self {
        match event {
            Event::LeadershipGained(_) | Event::LeadershipLost => Self::Unchecked,
            Event::Claimed(_) => Self::Assumed,
            Event::Failed(error)
                if matches!(error.kind(), ErrorKind::ControllerFenced | ErrorKind::GovernedElsewhere) =>
            {
                Self::InDoubt
            }
            Event::Surveyed(facts)
                if matches!(
                    facts.marker,
                    MarkerFinding::Governed | MarkerFinding::Newer | MarkerFinding::Ahead | MarkerFinding::Refused
                ) =>
            {
                Self::InDoubt
            }
            Event::Surveyed(_) | Event::Failed(_) if self == Self::Unchecked => Self::Assumed,
            _ => self,
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::error::Error;

    use super::Authority::{Assumed, InDoubt, Unchecked};
    use super::*;
    use crate::driver::{Facts, LogFinding, Peers};

    #[test]
    fn a_doubt_begins_with_any_sign_of_another_controller_and_outlasts_an_outage() {
        let failed = |kind| Event::Failed(Error::not_applied(kind, "no"));
        let found = |marker| {
            let (log, peers) = (LogFinding::Migration, Peers::none(true));
            Event::Surveyed(Facts { log, own: true, peers, marker, refusal: None })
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
            (Assumed, Event::LeadershipLost, Unchecked),
        ] {
            assert_eq!(before.after(&event), after, "{before:?}, {event:?}");
        }
    }
}
