//! Which controller may write. Pure rules: the order of epochs, and the decision whether a new leader of the KRaft
//! quorum may claim a ZooKeeper ([`decide_claim`]), or any other store ([`StoreState`]).
//!
//! During a migration two kinds of controllers exist, and each can be slow, paused or cut off while another takes over.
//! It is ZooKeeper's version checks that keep them apart. This crate only decides *whether to try* a write, using
//! tables that can be read and tested without a server.
//!
//! Any KRaft epoch beats any ZooKeeper epoch:
//!
//! ```
//! use fencing::ControllerEpoch;
//! use metadata_core::id::{KRaftLeaderEpoch, ZkControllerEpoch};
//!
//! let zk = ControllerEpoch::Zk(ZkControllerEpoch(41));
//! let kraft = ControllerEpoch::KRaft(KRaftLeaderEpoch(1));
//! assert!(kraft > zk);
//! ```
//!
//! `examples/deposed_leader.rs` keeps a deposed controller from writing.

mod claim;
mod epoch;
mod quorum;
mod rollback;
mod store_claim;

pub use claim::{
    ClaimPlan, ClaimRefusal, ControllerStep, MarkerStep, MarkerWriter, ObservedController, ObservedControllerEpoch,
    ObservedMarker, QuorumIdentity, SyncState, ZkFacts, decide_claim,
};
pub use epoch::ControllerEpoch;
pub use quorum::{FixedQuorum, QuorumMembership};
pub use rollback::{RollbackDecision, RollbackRefusal, choose_rollback_epoch, decide_rollback};
pub use store_claim::{StoreState, StoredClaim};
