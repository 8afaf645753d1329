//! Detects that ZooKeeper went back in time, for example because it was restored from a backup:
//! `docs/design/two-writers.md`.
//!
//! A claim notices it by comparing ZooKeeper with the [`ZkWatermark`], and records it in the marker, where every later
//! leader finds it. From then on the log imports no setting from ZooKeeper, until an operator requests a repair, which
//! writes the log's settings to ZooKeeper.

use std::sync::atomic::{AtomicBool, Ordering};

use fencing::SyncState;
use metadata_core::id::{Position, ZkControllerEpoch};
use metadata_core::leadership::{ExpectedContent, ZkWatermark};
use znodes::znode::marker::MigrationMarker;

/// The error for a ZooKeeper that has lost writes which it had confirmed. Its message tells the operator what to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "ZooKeeper went back in time, as after a restore from a backup, so it may have ACLs, \
    passwords and configs that were changed since. The log keeps its own, and takes over none from ZooKeeper: look at \
    the differences, and repair ZooKeeper, which writes the log's settings to it. Afterwards restart \
    the brokers in ZooKeeper mode, because they ignore change notifications whose numbers they have seen before"
)]
#[doc(hidden)]
pub struct RestoredZooKeeper;

/// What a store and its chain tell each other about a restore.
#[derive(Debug, Default)]
pub(crate) struct RestoreFlags {
    /// Whether the chain's marker says that ZooKeeper was restored.
    pub(crate) is_restored: AtomicBool,
    /// Whether the operator wants the next full sync to write the log's settings.
    pub(crate) is_repair_requested: AtomicBool,
}

impl RestoreFlags {
    pub(crate) fn publish(&self, is_restored: bool) {
        self.is_restored.store(is_restored, Ordering::Relaxed);
        // Once ZooKeeper is no longer marked as restored, clear the request for a repair, so that it does not apply to
        // a later restore that the operator has not seen.
        self.is_repair_requested.fetch_and(is_restored, Ordering::Relaxed);
    }
}

/// Whether a ZooKeeper with this `/controller_epoch` and this marker has less than it once confirmed.
pub(crate) fn is_behind_watermark(
    confirmed: Option<ZkWatermark>,
    epoch: ZkControllerEpoch,
    marker: Option<&MigrationMarker>,
    expected: &ExpectedContent,
) -> bool {
    let Some(confirmed) = confirmed else { return false };
    if *expected == ExpectedContent::Nothing {
        return false;
    }
    let is_behind = match marker {
        // A claim has recreated a marker that was deleted by hand. Its position is at the start, but nothing was lost.
        Some(MigrationMarker { position: Position::START, chain: Some(chain), .. })
            if matches!(chain.sync, SyncState::Running | SyncState::Overruling) =>
        {
            false
        }
        Some(marker) => marker.position.end_offset < confirmed.end_offset,
        // Unless the operator has allowed the log to overrule ZooKeeper, the claim only succeeds while `/controller` is
        // still ours. Otherwise this may be a backup from before the takeover, in which brokers have raised the epoch.
        None => matches!(expected, ExpectedContent::LogOverruling(_)),
    };
    is_behind || epoch < confirmed.epoch
}

#[cfg(test)]
mod tests {
    use fencing::QuorumIdentity;
    use metadata_core::id::{KRaftLeaderEpoch, Offset, ZkVersion};
    use metadata_core::leadership::LogExtent;
    use znodes::znode::marker::ChainState;

    use super::*;

    fn marker(position: Position, sync: SyncState) -> Option<MigrationMarker> {
        let chain = ChainState {
            quorum: QuorumIdentity::for_apache_kafka("c"),
            epoch_zk_version: ZkVersion(1),
            epoch_began: None,
            sync,
            batch_end: None,
            next_op: 0,
            notify: false,
            projection: 1,
            restored: false,
            recreated: false,
        };
        Some(MigrationMarker { position, chain: Some(chain), ..MigrationMarker::default() })
    }

    #[test]
    fn less_than_was_confirmed_is_a_restore() {
        let confirmed = Some(ZkWatermark { epoch: ZkControllerEpoch(5), end_offset: Offset(75) });
        let at = |end| marker(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(end) }, SyncState::Done);
        let log = ExpectedContent::Log(LogExtent::default());
        let overruling = ExpectedContent::LogOverruling(LogExtent::default());
        for (what, confirmed, epoch, marker, expected, is_restore) in [
            ("as it was left", confirmed, 5, at(75), &log, false),
            ("another leader has gone on", confirmed, 6, at(90), &log, false),
            ("an older marker", confirmed, 5, at(71), &log, true),
            ("an older epoch", confirmed, 4, at(75), &log, true),
            (
                "a backup from the time of the copy",
                confirmed,
                5,
                marker(Position::START, SyncState::Copied),
                &log,
                true,
            ),
            ("the marker was deleted", confirmed, 5, None, &log, false),
            ("and created again", confirmed, 6, marker(Position::START, SyncState::Running), &log, false),
            ("a backup from before the takeover", confirmed, 5, None, &overruling, true),
            ("a broker was the controller", confirmed, 6, at(75), &overruling, false),
            ("nothing is known", None, 4, at(71), &log, false),
            ("nothing was copied", confirmed, 4, None, &ExpectedContent::Nothing, false),
        ] {
            assert_eq!(
                is_behind_watermark(confirmed, ZkControllerEpoch(epoch), marker.as_ref(), expected),
                is_restore,
                "{what}"
            );
        }
    }
}
