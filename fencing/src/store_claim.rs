//! The claim rules for a store that can change a few values atomically, such as a file, a table or a key in etcd. ZooKeeper has
//! rules of its own, because other controllers claim it too.

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{Position, TimestampMs};
use metadata_core::leadership::{ClaimFollowUp, ExpectedContent, KraftLeadership, StoreFence, StoreLeadership};
use metadata_core::store::{ClaimGrant, ClaimSurvey};

/// The last claim of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredClaim {
    /// The leader that made it.
    pub holder: KraftLeadership,
    /// When the holder's epoch began in its log; `None` if that log keeps no such times.
    pub epoch_began: Option<TimestampMs>,
    /// The number of claims so far, including this one. It is the fencing token that keeps out the writers of earlier
    /// claims.
    pub count: u64,
}

/// What a store must keep durably beside the metadata. The default is a store that was never claimed.
///
/// Read it, apply a rule, and write the result under one lock or in one transaction:
///
/// ```
/// use fencing::StoreState;
/// use metadata_core::id::{KRaftLeaderEpoch, NodeId};
/// use metadata_core::leadership::{ClaimFollowUp, ExpectedContent, KraftLeadership};
///
/// let leader = |epoch| KraftLeadership { id: NodeId(3000), epoch: KRaftLeaderEpoch(epoch) };
/// let mut state = StoreState::default();
/// let first = state.claim(&leader(1), &ExpectedContent::Nothing)?;
/// assert_eq!(first.next, ClaimFollowUp::Copy);
///
/// state.claim(&leader(2), &ExpectedContent::Nothing)?;
/// assert!(state.check_fence(&first).is_err());
/// # Ok::<(), metadata_core::error::Error>(())
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StoreState {
    /// The last claim; `None` before the first.
    pub claim: Option<StoredClaim>,
    /// The end of the last complete batch or finished full sync (exclusive).
    pub position: Position,
    /// Whether the last full sync was finished, and reported nothing as ahead of the log.
    pub is_synced: bool,
}

impl StoreState {
    /// The answer to [`MetadataStore::survey`](metadata_core::store::MetadataStore::survey).
    ///
    /// | the store | a claim |
    /// | --- | --- |
    /// | was claimed in a newer epoch, or in the same epoch by another node | is refused: `ControllerFenced` |
    /// | is at a position that the claimant's log does not have | is refused: `Corrupt` |
    /// | was claimed by another copy of that log, whose epoch began at another time | is refused: `Corrupt` |
    /// | anything else, and the log has copied nothing | is followed by the copy |
    /// | has finished a full sync | resumes |
    /// | has not finished one, or the operator overrules another controller | is followed by a full sync |
    ///
    /// # Errors
    /// `ControllerFenced` or `Corrupt`, not applied, as in the table.
    pub fn survey(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimSurvey> {
        let corrupt = |message: String| Err(Error::not_applied(ErrorKind::Corrupt, message));
        if let Some(StoredClaim { holder, epoch_began, .. }) = self.claim {
            if holder.epoch > leadership.epoch || holder.epoch == leadership.epoch && holder.id != leadership.id {
                return Err(refuse_fenced(leadership, &holder));
            }
            let began_in_our_log = expected.extent().and_then(|extent| extent.epoch_start_times.get(&holder.epoch));
            if let Some(theirs) = epoch_began
                && let Some(ours) = began_in_our_log
                && theirs != *ours
            {
                return corrupt(format!("another copy of the log of node {} has claimed the store", leadership.id));
            }
        }

        let epoch_in_log = |last| expected.extent().and_then(|extent| extent.epoch_at(last));
        if self.position.last().is_some_and(|last| epoch_in_log(last) != Some(self.position.epoch)) {
            return corrupt(format!(
                "the store is at {}, which is not in the log of node {}",
                self.position, leadership.id
            ));
        }

        let next = match expected {
            ExpectedContent::Nothing => ClaimFollowUp::Copy,
            ExpectedContent::Log(_) if self.is_synced => ClaimFollowUp::Resume,
            ExpectedContent::Log(_) | ExpectedContent::LogOverruling(_) => ClaimFollowUp::FullSync,
        };
        Ok(ClaimSurvey::new(self.claim.is_some(), self.position, next))
    }

    /// Records a claim. Return the result from [`MetadataStore::claim`](metadata_core::store::MetadataStore::claim) only after this
    /// state has been written durably.
    ///
    /// # Errors
    /// As for [`Self::survey`]; the state is unchanged then.
    pub fn claim(&mut self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimGrant> {
        let next = self.survey(leadership, expected)?.next;
        let began = expected.extent().and_then(|extent| extent.epoch_start_times.get(&leadership.epoch).copied());
        let began_before = match self.claim {
            Some(last) if last.holder.epoch == leadership.epoch => last.epoch_began,
            _ => None,
        };
        let count = match self.claim {
            Some(last) => last.count.saturating_add(1),
            None => 1,
        };

        self.claim = Some(StoredClaim { holder: *leadership, epoch_began: began.or(began_before), count });
        let fence = StoreFence::Token(count.into());
        Ok(ClaimGrant::new(StoreLeadership { kraft: *leadership, fence }, self.position, next))
    }

    /// Checks that `grant` is the last claim. A writer must do that atomically with each write.
    ///
    /// # Errors
    /// Not applied. `ControllerFenced`: there is a later claim. `Invalid`: this store was never claimed.
    pub fn check_fence(&self, grant: &ClaimGrant) -> Result<()> {
        let StoreLeadership { kraft, fence } = grant.leadership;
        match self.claim {
            Some(last) if last.holder == kraft && fence == StoreFence::Token(last.count.into()) => Ok(()),
            Some(last) => Err(refuse_fenced(&kraft, &last.holder)),
            None => Err(Error::not_applied(ErrorKind::Invalid, "the claim belongs to another store")),
        }
    }
}

fn refuse_fenced(leadership: &KraftLeadership, holder: &KraftLeadership) -> Error {
    let message = format!(
        "node {} can't write in epoch {}, because node {} has claimed the store in epoch {}",
        leadership.id, leadership.epoch, holder.id, holder.epoch
    );
    Error::not_applied(ErrorKind::ControllerFenced, message)
}

#[cfg(test)]
mod tests {
    use ClaimFollowUp::{Copy, FullSync, Resume};
    use ErrorKind::{ControllerFenced, Corrupt};
    use ExpectedContent::{Log, LogOverruling, Nothing};
    use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset};
    use metadata_core::leadership::LogExtent;

    use super::*;

    fn leader(id: i32, epoch: i32) -> KraftLeadership {
        KraftLeadership { id: NodeId(id), epoch: KRaftLeaderEpoch(epoch) }
    }

    /// A log whose only epoch, 5, began at this time.
    fn log(end: i64, began: i64) -> LogExtent {
        let epoch = KRaftLeaderEpoch(5);
        LogExtent {
            epochs: vec![(epoch, Offset(0))],
            end_offset: Offset(end),
            epoch_start_times: [(epoch, TimestampMs(began))].into(),
        }
    }

    #[test]
    fn each_row_of_the_table_decides_its_example() {
        let claim = Some(StoredClaim { holder: leader(1, 5), epoch_began: Some(TimestampMs(70)), count: 3 });
        let position = Position { epoch: KRaftLeaderEpoch(5), end_offset: Offset(10) };
        let synced = StoreState { claim, position, is_synced: true };
        for (what, state, leadership, expected, result) in [
            ("a new store", StoreState::default(), leader(1, 5), Nothing, Ok(Copy)),
            ("an older epoch", synced, leader(1, 4), Log(log(10, 70)), Err(ControllerFenced)),
            ("a rival", synced, leader(2, 5), Log(log(10, 70)), Err(ControllerFenced)),
            ("a shorter log", synced, leader(2, 6), Log(log(9, 70)), Err(Corrupt)),
            ("a log that has copied nothing", synced, leader(2, 6), Nothing, Err(Corrupt)),
            ("another copy", synced, leader(2, 6), Log(log(10, 71)), Err(Corrupt)),
            ("the holder again", synced, leader(1, 5), Log(log(10, 70)), Ok(Resume)),
            ("a successor", synced, leader(2, 6), Log(log(20, 70)), Ok(Resume)),
            (
                "an unfinished sync",
                StoreState { is_synced: false, ..synced },
                leader(2, 6),
                Log(log(20, 70)),
                Ok(FullSync),
            ),
            ("overruling", synced, leader(2, 6), LogOverruling(log(20, 70)), Ok(FullSync)),
        ] {
            let mut after = state;
            let grant = after.claim(&leadership, &expected);
            assert_eq!(grant.as_ref().map(|grant| grant.next).map_err(Error::kind), result, "{what}");
            match grant {
                Ok(grant) => assert!(after.check_fence(&grant).is_ok() && state.check_fence(&grant).is_err(), "{what}"),
                Err(_) => assert_eq!(after, state, "{what}"),
            }
        }
    }
}
