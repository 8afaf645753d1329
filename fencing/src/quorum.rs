//! Which quorum this controller belongs to.

use std::collections::BTreeSet;
use std::fmt;

use metadata_core::id::NodeId;

use crate::QuorumIdentity;

/// The current identity and voters of this quorum. Both can change: a new log gets its identity when its first leader
/// is elected, and voters come and go. The leader knows both.
pub trait QuorumMembership: fmt::Debug + Send + Sync {
    /// The quorum's identity, as it is written to the marker.
    fn identity(&self) -> QuorumIdentity;

    /// The voters of the quorum, this controller included.
    fn voters(&self) -> BTreeSet<NodeId>;
}

/// A quorum that never changes.
#[derive(Debug, Clone)]
pub struct FixedQuorum {
    identity: QuorumIdentity,
    voters: BTreeSet<NodeId>,
}

impl FixedQuorum {
    /// A quorum with this identity and these voters.
    pub fn new(identity: QuorumIdentity, voters: BTreeSet<NodeId>) -> Self {
        Self { identity, voters }
    }
}

impl QuorumMembership for FixedQuorum {
    fn identity(&self) -> QuorumIdentity {
        self.identity.clone()
    }

    fn voters(&self) -> BTreeSet<NodeId> {
        self.voters.clone()
    }
}
