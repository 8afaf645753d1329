//! The quorum's members.

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::id::{DirectoryId, NodeId};

use super::types::{MemberAddress, QuorumSeal, RaftMembership, StandingOrder, node_id};

/// The members that Raft currently uses.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct QuorumMembers {
    /// The voters. While they are being changed, both the old and the new ones.
    pub(crate) voters: BTreeSet<NodeId>,
    /// All members with their addresses, including those without a vote.
    pub(crate) all: BTreeMap<NodeId, MemberAddress>,
}

impl QuorumMembers {
    /// The log's id, once it has one.
    pub(crate) fn log_id(&self) -> Option<DirectoryId> {
        self.all.values().find_map(|member| member.log_id)
    }

    /// The log's last seal.
    pub(crate) fn seal(&self) -> Option<QuorumSeal> {
        self.all.values().find_map(|member| member.seal)
    }

    /// The order that every leader must carry out.
    pub(crate) fn order(&self) -> Option<&StandingOrder> {
        self.all.values().find_map(|member| member.order.as_ref())
    }

    /// The ledger that release 0.1.0 has left.
    pub(crate) fn ledger(&self) -> Option<&StandingOrder> {
        self.all.values().find_map(|member| member.ledger.as_ref())
    }

    /// Whether the log is sealed, so that no new leader acts on it.
    pub(crate) fn sealed(&self) -> bool {
        self.seal().is_some_and(QuorumSeal::is_closing)
    }
}

impl From<&RaftMembership> for QuorumMembers {
    fn from(membership: &RaftMembership) -> Self {
        Self {
            voters: membership.voter_ids().map(node_id).collect(),
            all: membership.nodes().map(|(id, member)| (node_id(*id), member.clone())).collect(),
        }
    }
}
