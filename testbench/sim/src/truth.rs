//! The real state, which no member sees directly: the znodes that decide a claim, and the committed log.

use std::collections::BTreeSet;

use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, Position, ZkVersion};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::LogExtent;
use metadata_core::log::LogBatch;
use metadata_core::record::ZkMigrationState;
use zk_session::{SessionId, ZkOp};
use znodes::znode::controller::{ControllerZnode, decode_epoch};
use znodes::znode::marker::MigrationMarker;

use super::net::ClaimSnapshot;
use super::tamper::MultiKind;

/// `/migration`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum MarkerNode {
    Absent,
    Unreadable,
    There(MigrationMarker),
}

/// The znodes that decide which controller may write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ClaimTruth {
    /// Data and version of `/controller_epoch`.
    pub(super) epoch: Option<(i32, ZkVersion)>,
    /// The node in `/controller`, and its KRaft epoch.
    pub(super) controller: Option<(NodeId, Option<KRaftLeaderEpoch>)>,
    pub(super) marker: MarkerNode,
}

impl From<&ClaimSnapshot> for ClaimTruth {
    fn from([epoch, controller, marker]: &ClaimSnapshot) -> Self {
        Self {
            epoch: epoch.as_ref().and_then(|node| Some((decode_epoch(&node.data).ok()?.0, node.stat.version))),
            controller: controller.as_ref().and_then(|node| {
                let found = ControllerZnode::decode(&node.data).ok()?;
                Some((found.id, found.kraft_epoch.filter(|epoch| epoch.0 > 0)))
            }),
            marker: match marker {
                None => MarkerNode::Absent,
                Some(node) => {
                    MigrationMarker::decode(Some(&node.data)).map_or(MarkerNode::Unreadable, MarkerNode::There)
                }
            },
        }
    }
}

impl ClaimTruth {
    pub(super) fn marker(&self) -> Option<&MigrationMarker> {
        match &self.marker {
            MarkerNode::There(marker) => Some(marker),
            MarkerNode::Absent | MarkerNode::Unreadable => None,
        }
    }

    /// Whether a KRaft controller holds `/controller` although there is no `/migration`.
    pub(super) fn is_claimed_without_marker(&self) -> bool {
        self.marker == MarkerNode::Absent && matches!(self.controller, Some((_, Some(_))))
    }

    /// Whether, after the copy, a controller that is not one of the voters is or was the active one in ZooKeeper.
    pub(super) fn is_governed_elsewhere(&self, voters: &BTreeSet<NodeId>) -> bool {
        match &self.marker {
            MarkerNode::There(marker) => {
                let claimed = marker.chain.as_ref().map(|chain| chain.epoch_zk_version);
                claimed != self.epoch.map(|(_, version)| version)
            }
            MarkerNode::Unreadable => false,
            MarkerNode::Absent => !matches!(self.controller, Some((id, Some(_))) if voters.contains(&id)),
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct LogTruth {
    pub(super) extent: LogExtent,
    pub(super) image: MetadataImage,
}

impl LogTruth {
    pub(super) fn state(&self) -> ZkMigrationState {
        self.image.zk_migration_state()
    }

    /// Whether the log has this position.
    pub(super) fn has(&self, position: Position) -> bool {
        position.last().is_none_or(|last| self.extent.epoch_at(last) == Some(position.epoch))
    }
}

/// A multi that ZooKeeper carried out.
pub(super) struct MultiStep<'a> {
    /// The sender; `None` for an operator or a broker.
    pub(super) by: Option<(NodeId, SessionId)>,
    pub(super) kind: MultiKind,
    pub(super) ops: &'a [ZkOp],
    pub(super) before: &'a ClaimTruth,
    pub(super) after: &'a ClaimTruth,
    pub(super) log: &'a LogTruth,
    pub(super) voters: &'a BTreeSet<NodeId>,
    /// The image at a batch boundary of the log (exclusive end), if it is one.
    pub(super) image_at: &'a dyn Fn(Offset) -> Option<MetadataImage>,
}

impl MultiStep<'_> {
    /// The number of ops that concern metadata, that is, znodes other than those of the claim.
    pub(super) fn content(&self) -> usize {
        let change = |op: &&ZkOp| !matches!(op, ZkOp::Check { .. });
        let is_of_claim =
            |path| super::net::CLAIMED_NODES.contains(&path) || path == znodes::znode::path::CONTROLLER_GUARD;
        self.ops.iter().filter(change).filter(|op| !is_of_claim(op.path())).count()
    }
}

/// A batch that the quorum committed.
pub(super) struct AppendStep<'a> {
    pub(super) batch: &'a LogBatch,
    pub(super) before: &'a LogTruth,
    pub(super) after: &'a LogTruth,
}
