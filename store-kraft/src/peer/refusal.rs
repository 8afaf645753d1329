//! Why a controller refuses to communicate with another.

use std::collections::BTreeSet;

use metadata_core::id::{DirectoryId, NodeId};

use super::message::ProtocolRange;

/// The reason for a refusal. The text is written to both sides' logs.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PeerRefusal {
    #[error(
        "this controller supports versions {} to {} of the messages between controllers, the other one {} to {}: run \
         programs with overlapping versions", own.lowest, own.highest, other.lowest, other.highest
    )]
    Versions { own: ProtocolRange, other: ProtocolRange },
    #[error(
        "this controller belongs to cluster {own}, the other one to cluster {other}: check the addresses of the voters"
    )]
    Cluster { own: String, other: String },
    #[error(
        "this controller is a member of log {own}, the other one of another log, {other}: two quorums were formed for one \
         cluster; check the voters and the data directories"
    )]
    Log { own: DirectoryId, other: DirectoryId },
    #[error(
        "controller {0} is still a member of a log that was rolled back: unless it starts over by itself, stop it and delete its \
         data directory"
    )]
    EndedLog(NodeId),
    #[error("this is controller {own}, not controller {wanted}: check the addresses of the voters")]
    WrongNode { own: NodeId, wanted: NodeId },
    #[error("two controllers have the id {0}: give each an id of its own")]
    OwnId(NodeId),
    #[error("controller {0} is not a member of this quorum: add it first, or check the voters in its configuration")]
    NoMember(NodeId),
    #[error(
        "this controller forms a quorum of {}, the other one a quorum of {}: configure the same voters on all",
        list(own),
        list(other)
    )]
    Forming { own: BTreeSet<NodeId>, other: BTreeSet<NodeId> },
    #[error(
        "controller {id} is known by the data directory {known}, but this one has {found}: with a new directory it has \
         forgotten how it voted; remove the controller from the quorum and add it again"
    )]
    Directory { id: NodeId, known: DirectoryId, found: DirectoryId },
    #[error("another process with the id {0} is connected: two processes use one id, or copies of one data directory")]
    DuplicateId(NodeId),
    #[cfg(feature = "tls")]
    #[error(
        "the certificate does not name the host of controller {0}: give that controller one with the host by which the \
         voters list it"
    )]
    Certificate(NodeId),
    #[cfg(feature = "tls")]
    #[error("the address of controller {0} is unknown, so its certificate can't be checked: list it among the voters")]
    NoAddress(NodeId),
    #[error("controller {0} has too many connections open")]
    TooMany(NodeId),
    #[error("the directory ids of the other controllers can't be saved: {0}")]
    Disk(String),
}

fn list(ids: &BTreeSet<NodeId>) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
