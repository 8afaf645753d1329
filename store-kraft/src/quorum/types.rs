//! The types with which openraft is instantiated.

use std::fmt;

use metadata_core::foreign_text::excerpt;
use metadata_core::id::{DirectoryId, NodeId};
use metadata_core::uuid::Uuid;
use openraft::type_config::alias;
use openraft::vote::leader_id_std::{CommittedLeaderId, LeaderId};
use serde::{Deserialize, Serialize};

use super::machine::MachineHandle;
use super::proposal::{ApplyOutcome, RaftProposal};

/// Raft's id of a node, which is its Kafka node id.
pub(crate) type RaftNodeId = u64;

/// Raft's id for a node id.
pub(crate) fn raft_id(node: NodeId) -> RaftNodeId {
    u64::from(node.0.unsigned_abs())
}

/// The node id for Raft's id. The log only contains ids that [`raft_id`] created.
pub(crate) fn node_id(raft: RaftNodeId) -> NodeId {
    i32::try_from(raft).map_or(NodeId::NONE, NodeId)
}

/// A member's address, its data directory, and the log that it belongs to. The text form is `host:port`, followed by
/// the directory's id, the log's id, the seal, the standing order and the ledger, separated by spaces, with `-` for each that is
/// not set. A quorum of one may have no address: the text then begins with a space, or is empty.
///
/// Any other word is refused, because a seal that counted as none would let a leader act on a closed log. A build that
/// adds a word must raise the version in `codec`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct MemberAddress {
    /// `host:port`, or empty.
    pub(crate) address: String,
    /// Set for members that the leader had seen when it assigned the log's id, and for those that were added later.
    pub(crate) directory_id: Option<DirectoryId>,
    /// The log's own id. The first leader sets it for every member, so that it remains whichever member is removed.
    pub(crate) log_id: Option<DirectoryId>,
    /// Whether leaders may act on this log. It is the same for every member.
    pub(crate) seal: Option<QuorumSeal>,
    /// The order that every leader must carry out. It is the same for every member.
    pub(crate) order: Option<StandingOrder>,
    /// The ledger as release 0.1.0 has left it, the same for every member. It is passed on unchanged, and counts until
    /// the map has one.
    pub(crate) ledger: Option<StandingOrder>,
}

/// An order that every leader must carry out, in a format defined by the program that runs the log. It is part of the
/// membership, so that a newly elected leader sees it too.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub struct StandingOrder(String);

impl StandingOrder {
    /// The maximum size in bytes. An order is repeated for each member, so it is not meant for data.
    const BYTES_MAX: usize = 1024;

    /// An order of printable ASCII characters without spaces. `None` for any other text, for `-`, and for a text that
    /// is empty or longer than 1024 bytes.
    pub fn new(text: impl Into<String>) -> Option<Self> {
        let text = text.into();
        let fits = (1..=Self::BYTES_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
        if !fits || text == "-" {
            return None;
        }
        Some(Self(text))
    }

    /// The order's text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Why leaders no longer act on a log. It is part of the membership, so that every later leader sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub enum QuorumSeal {
    /// A rollback has begun. The next leader may complete it, but do nothing else.
    RollbackBegun,
    /// The rollback is complete.
    RolledBack,
    /// Apache Kafka's own controllers are to take over the log. The next leader may complete that, but do nothing else.
    HandOverBegun,
    /// Nothing will be written after this: a member that has applied it has the whole log.
    HandedOver,
    /// The handover was undone, and the log is unsealed. This differs from a log that was never sealed, because a
    /// member may receive all of these changes late and at once.
    HandOverUndone,
}

impl QuorumSeal {
    const ALL: [Self; 5] =
        [Self::RollbackBegun, Self::RolledBack, Self::HandOverBegun, Self::HandedOver, Self::HandOverUndone];

    /// Whether no new leader acts on a log with this seal.
    pub fn is_closing(self) -> bool {
        self != Self::HandOverUndone
    }

    /// Whether the log has ended, so that not even the map may change.
    pub fn is_final(self) -> bool {
        matches!(self, Self::RolledBack | Self::HandedOver)
    }

    const fn word(self) -> &'static str {
        match self {
            Self::RollbackBegun => "rollback-begun",
            Self::RolledBack => "rolled-back",
            Self::HandOverBegun => "hand-over-begun",
            Self::HandedOver => "handed-over",
            Self::HandOverUndone => "hand-over-undone",
        }
    }
}

impl MemberAddress {
    /// A member at `host:port`, with nothing else known about it yet.
    pub(crate) fn at(address: impl Into<String>) -> Self {
        Self { address: address.into(), ..Self::default() }
    }
}

impl From<MemberAddress> for String {
    fn from(member: MemberAddress) -> Self {
        member.to_string()
    }
}

/// A word in the text of a [`MemberAddress`] that this build can't read.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the quorum's membership has the unknown word {:?}", excerpt(.0))]
pub(crate) struct UnknownWord(String);

/// Parses a word that is `-` or missing if it is not set.
fn parse_word<T>(word: Option<&str>, parse: impl Fn(&str) -> Option<T>) -> Result<Option<T>, UnknownWord> {
    match word {
        None | Some("-") => Ok(None),
        Some(word) => parse(word).map(Some).ok_or_else(|| UnknownWord(word.to_owned())),
    }
}

impl TryFrom<String> for MemberAddress {
    type Error = UnknownWord;

    fn try_from(text: String) -> Result<Self, UnknownWord> {
        let parse_id = |word: &str| word.parse::<Uuid>().ok().map(DirectoryId);
        let mut words = text.split(' ');
        let member = Self {
            address: words.next().unwrap_or_default().to_owned(),
            directory_id: parse_word(words.next(), parse_id)?,
            log_id: parse_word(words.next(), parse_id)?,
            seal: parse_word(words.next(), |word| QuorumSeal::ALL.into_iter().find(|seal| seal.word() == word))?,
            order: parse_word(words.next(), |word| StandingOrder::new(word))?,
            ledger: parse_word(words.next(), |word| StandingOrder::new(word))?,
        };
        match words.next() {
            Some(word) => Err(UnknownWord(word.to_owned())),
            None => Ok(member),
        }
    }
}

impl fmt::Display for MemberAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.address)?;
        let parts = [
            self.directory_id.map(|id| id.to_string()),
            self.log_id.map(|id| id.to_string()),
            self.seal.map(|seal| seal.word().to_owned()),
            self.order.as_ref().map(|order| order.as_str().to_owned()),
            self.ledger.as_ref().map(|ledger| ledger.as_str().to_owned()),
        ];
        let Some(last_set) = parts.iter().rposition(Option::is_some) else { return Ok(()) };
        for part in parts.iter().take(last_set + 1) {
            write!(f, " {}", part.as_deref().unwrap_or("-"))?;
        }
        Ok(())
    }
}

openraft::declare_raft_types!(
    /// openraft's type configuration.
    pub(crate) RaftTypes:
        D = RaftProposal,
        R = ApplyOutcome,
        NodeId = RaftNodeId,
        Node = MemberAddress,
        // A term has at most one leader, so that it can be Kafka's epoch.
        LeaderId = LeaderId<u64, RaftNodeId>,
);

pub(crate) type LogId = alias::LogIdOf<RaftTypes>;
pub(crate) type RaftEntry = alias::EntryOf<RaftTypes>;
pub(crate) type RaftPayload = alias::EntryPayloadOf<RaftTypes>;
pub(crate) type RaftMembership = alias::MembershipOf<RaftTypes>;
pub(crate) type StoredMembership = alias::StoredMembershipOf<RaftTypes>;
pub(crate) type RaftVote = alias::VoteOf<RaftTypes>;
pub(crate) type Raft = openraft::Raft<RaftTypes, MachineHandle>;
pub(crate) type RaftMetrics = openraft::RaftMetrics<RaftTypes>;
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<RaftTypes>;

/// The log id for a term. A term has at most one leader, so the leader is not part of it.
pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term), index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_members_text_says_where_it_is_which_directory_it_has_and_of_which_log_it_is() {
        let id = |number| DirectoryId(Uuid::from_u64_pair(1, number));
        let member = |address: &str, directory_id, log_id| MemberAddress {
            address: address.into(),
            directory_id,
            log_id,
            ..MemberAddress::default()
        };
        for (member, text) in [
            (MemberAddress::default(), String::new()),
            (MemberAddress::at("h:1"), "h:1".to_owned()),
            (MemberAddress { ledger: StandingOrder::new("a"), ..MemberAddress::at("h:1") }, "h:1 - - - - a".to_owned()),
            (member("h:1", Some(id(2)), None), format!("h:1 {}", id(2))),
            (member("h:1", None, Some(id(3))), format!("h:1 - {}", id(3))),
            (member("", None, Some(id(3))), format!(" - {}", id(3))),
            (member("h:1", Some(id(2)), Some(id(3))), format!("h:1 {} {}", id(2), id(3))),
            (
                MemberAddress { seal: Some(QuorumSeal::RollbackBegun), ..member("h:1", None, Some(id(3))) },
                format!("h:1 - {} rollback-begun", id(3)),
            ),
            (
                MemberAddress { seal: Some(QuorumSeal::RolledBack), ..member("h:1", Some(id(2)), Some(id(3))) },
                format!("h:1 {} {} rolled-back", id(2), id(3)),
            ),
            (
                MemberAddress { seal: Some(QuorumSeal::HandOverBegun), ..member("h:1", None, Some(id(3))) },
                format!("h:1 - {} hand-over-begun", id(3)),
            ),
            (
                MemberAddress { seal: Some(QuorumSeal::HandedOver), ..member("h:1", None, Some(id(3))) },
                format!("h:1 - {} handed-over", id(3)),
            ),
            (
                MemberAddress { seal: Some(QuorumSeal::HandOverUndone), ..member("h:1", None, Some(id(3))) },
                format!("h:1 - {} hand-over-undone", id(3)),
            ),
            (
                MemberAddress { order: StandingOrder::new("a{b}"), ..member("h:1", None, Some(id(3))) },
                format!("h:1 - {} - a{{b}}", id(3)),
            ),
        ] {
            assert_eq!(String::from(member.clone()), text);
            assert_eq!(MemberAddress::try_from(text), Ok(member));
        }
    }

    #[test]
    fn a_word_that_is_not_known_is_never_taken_for_none() {
        for (text, word) in [
            ("h:1 x", "x"),
            ("h:1 - x", "x"),
            ("h:1 - - frozen", "frozen"),
            ("h:1 - - - ö", "ö"),
            ("h:1 - - - - - x", "x"),
        ] {
            assert_eq!(MemberAddress::try_from(text.to_owned()), Err(UnknownWord(word.to_owned())), "{text}");
        }
    }

    #[test]
    fn an_order_has_no_blanks_and_is_never_taken_for_none() {
        for (text, fits) in [("go", true), ("", false), ("-", false), ("a b", false), ("ö", false), ("--", true)] {
            assert_eq!(StandingOrder::new(text).is_some(), fits, "{text:?}");
        }
        assert_eq!(StandingOrder::new("x".repeat(1025)), None);
    }
}
