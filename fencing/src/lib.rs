//! Which controller may write. A store keeps a [`StoreState`], which decides whether a new leader of the quorum may claim it,
//! and refuses the writes of every earlier one. [`QuorumMembership`] tells a store whose quorum claims it.
//!
//! ```
//! use fencing::StoreState;
//! use metadata_core::id::{KRaftLeaderEpoch, NodeId};
//! use metadata_core::leadership::{ExpectedContent, KraftLeadership};
//!
//! let leader = |id, epoch| KraftLeadership { id: NodeId(id), epoch: KRaftLeaderEpoch(epoch) };
//! let mut state = StoreState::default();
//! let first = state.claim(&leader(3000, 1), &ExpectedContent::Nothing)?;
//! let second = state.claim(&leader(3001, 2), &ExpectedContent::Nothing)?;
//! assert!(state.check_fence(&first).is_err());
//! state.check_fence(&second)?;
//! # Ok::<(), metadata_core::error::Error>(())
//! ```
//!
//! `examples/deposed_leader.rs` keeps a deposed controller from writing.

// `claim` and `rollback` have the rules for ZooKeeper. During a migration two kinds of controllers exist, and each can be slow,
// paused or cut off while another takes over. It is ZooKeeper's version checks that keep them apart. These modules only decide
// whether to try a write, using tables that can be read and tested without a server.

mod claim;
mod epoch;
mod quorum;
mod rollback;
mod store_claim;

pub use claim::QuorumIdentity;
pub use quorum::{FixedQuorum, QuorumMembership};
pub use store_claim::{StoreState, StoredClaim};

#[doc(hidden)]
pub use self::{
    claim::{
        ClaimPlan, ClaimRefusal, ControllerStep, MarkerStep, MarkerWriter, ObservedController, ObservedControllerEpoch,
        ObservedMarker, SyncState, ZkFacts, decide_claim,
    },
    epoch::ControllerEpoch,
    rollback::{RollbackDecision, RollbackRefusal, choose_rollback_epoch, decide_rollback},
};
