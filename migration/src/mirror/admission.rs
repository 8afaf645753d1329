//! Decides whether a mirror may claim a store, because the full sync after the claim deletes whatever the log lacks.
//!
//! | the store | it is claimed |
//! | --- | --- |
//! | records its log ([`MetadataStore::dedicate`]) | if it has accepted this one |
//! | does not, and was never written from a log | if it is empty, or this process found it empty and has not finished its sync |
//! | does not, and is at a position of this log | yes |
//! | does not, and is at a position that this log has deleted | if this process has written it |

use fencing::QuorumIdentity;
use metadata_core::error::Result;
use metadata_core::id::{Offset, Position};
use metadata_core::leadership::{ExpectedContent, KraftLeadership, LogExtent};
use metadata_core::store::{ClaimGrant, MetadataStore};

use crate::store_answers::{check_claim_follow_up, check_empty};

/// What this process knows about a store that does not record its log.
#[derive(Default, PartialEq, Eq)]
pub(super) enum StoreAdmission {
    #[default]
    Unknown,
    /// It was empty when we claimed it, so its content is from our unfinished sync.
    Filling,
    Synced,
}

impl StoreAdmission {
    pub(super) async fn claim(
        &mut self,
        store: &dyn MetadataStore,
        leadership: KraftLeadership,
        quorum: QuorumIdentity,
        mut extent: LogExtent,
    ) -> Result<ClaimGrant> {
        let is_dedicated = store.dedicate(&format!("{}/{}", quorum.cluster_id, quorum.log_id)).await?;
        let position = store.read_position().await?;
        let is_new = !is_dedicated && position == Position::START;
        if is_new && *self != Self::Filling {
            check_empty(store).await?;
        }
        if is_dedicated || *self != Self::Unknown {
            reach_back_to(&mut extent, position);
        }

        let expected = ExpectedContent::Log(extent);
        let claimed = store.claim(&leadership, &expected).await?;
        check_claim_follow_up(&expected, claimed.next)?;
        if is_new {
            *self = Self::Filling;
        }
        Ok(claimed)
    }

    pub(super) fn note_synced(&mut self) {
        *self = Self::Synced;
    }
}

/// Adds the epoch of `position` if the log has deleted that record. The store would otherwise take this for another log.
fn reach_back_to(extent: &mut LogExtent, position: Position) {
    if let Some(&(first_epoch, start)) = extent.epochs.first()
        && position.last().is_some_and(|last| last < start)
        && position.epoch <= first_epoch
    {
        extent.epochs.insert(0, (position.epoch, Offset::ZERO));
    }
}
