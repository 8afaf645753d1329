//! The published part of a member's applied state.

use metadata_core::id::Offset;
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{LogExtent, ZkWatermark};

use super::apply::StartedLeader;
use crate::map::QuorumMap;

/// The applied state at one moment. Readers of the log must not look beyond its end.
#[derive(Debug, Clone, Default)]
pub(crate) struct AppliedView {
    /// The image at the committed end.
    pub(crate) image: MetadataImage,
    /// The first offset of the log (inclusive). Anything earlier is only in snapshots.
    pub(crate) start: Offset,
    /// The log's epochs and end.
    pub(crate) extent: LogExtent,
    /// The last leader that had its first entry applied by this process.
    pub(crate) started: Option<StartedLeader>,
    /// The number of snapshots that this process completed, including those that already existed.
    pub(crate) snapshots_finished: u64,
    /// The number of snapshots that could not be written, and the reason for the last failure.
    pub(crate) snapshots_failed: (u64, String),
    /// Whether enough was written since the last snapshot for another one.
    pub(crate) snapshot_due: bool,
    /// Whether something was removed that the store that lags behind would need.
    pub(crate) hold_given_up: bool,
    /// The committed watermark.
    pub(crate) watermark: Option<ZkWatermark>,
    /// The committed map.
    pub(crate) map: QuorumMap,
}
