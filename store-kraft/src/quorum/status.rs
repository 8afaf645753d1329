//! The state of a quorum, as one of its members sees it.

use std::time::Duration;

use metadata_core::controllers::ControllerAnnouncement;
use metadata_core::id::{DirectoryId, KRaftLeaderEpoch, NodeId, Offset};

/// The state of the quorum, as in Kafka's `DescribeQuorum`.
#[derive(Debug, Clone, PartialEq)]
#[doc(hidden)]
pub struct QuorumStatus {
    /// This controller's id.
    pub own: NodeId,
    /// The leader, if it is known and has been heard from within
    /// [`QuorumTimeouts::unconfirmed_max`](crate::QuorumTimeouts::unconfirmed_max).
    pub leader: Option<NodeId>,
    /// The newest epoch that this member has seen.
    pub epoch: KRaftLeaderEpoch,
    /// The candidate that this member voted for in that epoch.
    pub voted_for: Option<NodeId>,
    /// All members, ordered by id.
    pub members: Vec<QuorumMember>,
    /// Only set on a member that Raft considers the leader, in a quorum of more than one: how long ago a majority
    /// confirmed it. Beyond [`QuorumTimeouts::unconfirmed_max`](crate::QuorumTimeouts::unconfirmed_max) it no longer
    /// acts.
    pub confirmed: Option<Duration>,
}

impl QuorumStatus {
    /// Whether this controller is a voter.
    pub fn is_voter(&self) -> bool {
        self.members.iter().any(|member| member.id == self.own && member.voter)
    }

    /// The voters that have not been heard from recently, except this one.
    pub fn silent_voters(&self) -> Vec<NodeId> {
        let silent = |member: &&QuorumMember| member.voter && member.id != self.own && member.announcement.is_none();
        self.members.iter().filter(silent).map(|member| member.id).collect()
    }

    /// Whether more than half of the voters have been heard from recently, including this one if it is a voter.
    pub fn has_majority(&self) -> bool {
        let voters = self.members.iter().filter(|member| member.voter).count();
        let responsive = voters - self.silent_voters().len();
        responsive > voters / 2
    }
}

/// A member of the quorum.
#[derive(Debug, Clone, PartialEq)]
#[doc(hidden)]
pub struct QuorumMember {
    /// The member's node id.
    pub id: NodeId,
    /// The member's address; empty in a quorum of one.
    pub address: String,
    /// The data directory by which it is identified.
    pub directory_id: Option<DirectoryId>,
    /// Whether it is a voter, or only follows.
    pub voter: bool,
    /// The end of its log (exclusive), as it reported within the last fifteen seconds.
    pub end_offset: Option<Offset>,
    /// How long ago the last message came from it; zero for this controller, `None` if there never was one.
    pub silent: Option<Duration>,
    /// Its announcement within the last fifteen seconds.
    pub announcement: Option<ControllerAnnouncement>,
}

#[cfg(test)]
mod tests {
    use metadata_core::metadata_version::MetadataVersionRange;

    use super::*;

    fn member(id: i32, voter: bool, heard: bool) -> QuorumMember {
        let announcement = ControllerAnnouncement {
            migration_enabled: true,
            metadata_versions: MetadataVersionRange::production(),
            zookeeper_fingerprint: None,
            zookeeper_reachable: None,
            settings: Default::default(),
        };
        QuorumMember {
            id: NodeId(id),
            address: String::new(),
            directory_id: None,
            voter,
            end_offset: None,
            silent: None,
            announcement: heard.then_some(announcement),
        }
    }

    #[test]
    fn a_majority_is_more_than_half_of_the_voters() {
        let status = |members: &[(bool, bool)]| QuorumStatus {
            own: NodeId(0),
            leader: None,
            epoch: KRaftLeaderEpoch(1),
            voted_for: None,
            members: (0..).zip(members).map(|(id, (voter, heard))| member(id, *voter, *heard)).collect(),
            confirmed: None,
        };
        for (members, silent, majority) in [
            (&[(true, true)][..], 0, true),
            (&[(true, true), (true, true), (true, false)], 1, true),
            (&[(true, true), (true, false), (true, false)], 2, false),
            (&[(true, true), (true, false)], 1, false),
            (&[(true, true), (true, true), (true, false), (true, false)], 2, false),
            // Members without a vote don't count.
            (&[(true, true), (true, false), (true, false), (false, true)], 2, false),
            (&[(false, true), (true, true), (true, false)], 1, false),
        ] {
            let status = status(members);
            assert_eq!((status.silent_voters().len(), status.has_majority()), (silent, majority), "{members:?}");
        }
    }
}
