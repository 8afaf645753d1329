//! Opens the log again after a hand-over was undone.

use std::time::Duration;

use store_kraft::{QuorumLog, QuorumSeal};

use super::HandOverRecord;

/// The pause between attempts to open the log again. A new leader refuses until its own first entries are committed.
const REOPEN_PAUSE: Duration = Duration::from_millis(200);

/// Reopens the log of a directory that was taken back from Kafka, once this controller leads. Runs until this
/// controller has seen that the log is open, and only then removes the hand-over record. If the controller restarted
/// earlier without the record, it would take the undone hand-over for a valid one.
pub async fn reopen_log(log: std::sync::Arc<dyn QuorumLog>, data_dir: std::path::PathBuf) {
    let own_id = log.node_id();
    while log.seal() != Some(QuorumSeal::HandOverUndone) {
        let Ok(leadership) = log.wait_for_leadership(None).await else { return };
        // `--undo` leaves its record in any directory, but must not undo a rollback.
        let is_rolled_back = matches!(log.seal(), Some(QuorumSeal::RollbackBegun | QuorumSeal::RolledBack));
        if leadership.leader == Some(own_id)
            && !is_rolled_back
            && let Err(error) = log.set_seal(Some(QuorumSeal::HandOverUndone)).await
        {
            tracing::warn!(%error, "the log is not opened yet after the hand-over was undone; trying again");
        }
        if log.seal() != Some(QuorumSeal::HandOverUndone) {
            tokio::time::sleep(REOPEN_PAUSE).await;
        }
    }

    let forgotten = tokio::task::spawn_blocking(move || HandOverRecord::forget(&data_dir)).await;
    if let Ok(Err(failure)) = forgotten {
        tracing::warn!(%failure, "the record of the undone hand-over could not be removed");
    }
}

#[cfg(test)]
mod on_files {
    use std::sync::Arc;

    use metadata_core::id::NodeId;
    use metadata_core::metadata_version::MetadataVersion;
    use store_kraft::{KraftLog, KraftLogOptions};
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn undoing_a_hand_over_does_not_undo_a_rollback() {
        let folder = tempfile::tempdir().unwrap();
        KraftLog::format(folder.path(), NodeId(1), "c", MetadataVersion::V3_9_IV0).unwrap();
        let log = Arc::new(KraftLog::open(KraftLogOptions::new(folder.path(), NodeId(1), "c")).await.unwrap());
        let seal = async |seal| {
            log.set_seal(Some(seal)).await.unwrap();
            while log.seal() != Some(seal) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        for rollback in [QuorumSeal::RollbackBegun, QuorumSeal::RolledBack] {
            seal(rollback).await;
            timeout(3 * REOPEN_PAUSE, reopen_log(Arc::<KraftLog>::clone(&log), folder.path().to_owned()))
                .await
                .unwrap_err();
            assert_eq!(log.seal(), Some(rollback));
        }
        seal(QuorumSeal::HandedOver).await;
        reopen_log(Arc::<KraftLog>::clone(&log), folder.path().to_owned()).await;
        assert!(!log.is_sealed());
    }
}
