//! Hands the log over to Apache Kafka's controllers: every member gets all of it, and no controller writes any more.
//!
//! Kafka's controllers don't read our Raft log, only the Kafka log that is made from it. If all members were simply
//! killed, an acknowledged record could be in a single Kafka log, and be lost when two others elect a leader. So the
//! end is recorded in the quorum's own log: first that it begins ([`QuorumSeal::HandOverBegun`]), after which no new
//! leader becomes active; then, once the present leader has stopped writing, that nothing follows any more
//! ([`QuorumSeal::HandedOver`]). A member that has applied the latter has everything that was ever acknowledged.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use metadata_core::id::NodeId;
use serde::{Deserialize, Serialize};
use store_kraft::{QuorumLog, QuorumSeal};

use crate::failure::Failure;
use crate::hand_over::{HandedOver, Judgement, KafkaRelease, Standing, judge};
use crate::process::Controller;
use crate::quorum::{SILENT_MS, leads};
use crate::rollback::Ending;

/// How long reachable members may take to get the last entries before they are left behind.
const REPLICATED_WITHIN: Duration = Duration::from_secs(5);
/// How long it takes at most until followers learn, with the next heartbeats, that the last entries are committed.
const COMMITTED_WITHIN: Duration = Duration::from_secs(1);
/// The pause between attempts to open the log again. A new leader refuses until its own first entries are committed.
const REOPEN_PAUSE: Duration = Duration::from_millis(200);

/// How to hand over.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HandOverOptions {
    /// Check every condition, but change nothing.
    pub dry_run: bool,
    /// Go on even if brokers can't be asked for their settings.
    pub despite_brokers: bool,
}

/// The result of a hand-over, or what it would be.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandOverReport {
    /// The release that takes over.
    pub release: KafkaRelease,
    /// Whether nothing was changed.
    pub dry_run: bool,
    /// End of the log (exclusive).
    pub end_offset: i64,
    /// Controllers that have all of it.
    pub complete: Vec<i32>,
    /// Controllers that were unreachable.
    pub left_behind: Vec<i32>,
    /// What an operator should know.
    pub notes: Vec<String>,
}

impl Controller {
    /// Hands the log over, or only checks whether it could. Afterwards this controller and all that it reaches stop,
    /// and hand their directories over.
    ///
    /// # Errors
    /// Blocked, with every reason, and nothing was changed. Failed: the hand-over was begun, and the cluster has no
    /// active controller until it is finished or called off.
    pub async fn hand_over(
        &self,
        release: KafkaRelease,
        HandOverOptions { dry_run, despite_brokers }: HandOverOptions,
    ) -> Result<HandOverReport, Failure> {
        leads(&*self.log).await?;
        let (image, quorum) = (self.log.image(), self.log.quorum());
        let Judgement { mut blockers, mut notes } = judge(&Standing {
            image: &image,
            voters: &quorum.members.iter().map(|member| member.id).collect(),
            release,
            successor: self.successor.as_ref(),
            authorizer: self.rules.admin.authorizer.as_ref(),
        });
        if let Some(settings) = &self.settings_check {
            blockers.extend(settings.blockers(&*self.log, despite_brokers).await);
        }
        let silent_max = Duration::from_millis(SILENT_MS);
        let (there, away): (Vec<_>, Vec<_>) =
            quorum.members.iter().partition(|member| member.silent.is_some_and(|silent| silent < silent_max));
        if !quorum.has_majority() {
            blockers.push("no majority of the controllers is running: start those that are missing".to_owned());
        }
        let ids = |members: &[&store_kraft::QuorumMember]| {
            members.iter().map(|member| member.id).collect::<BTreeSet<NodeId>>()
        };
        let (there, mut left_behind) = (ids(&there), ids(&away));
        let uncompared = quorum.members.iter().filter(|it| it.announcement.is_none() || left_behind.contains(&it.id));
        notes.extend(uncompared.map(|member| member.id).map(|id| {
            format!("the settings of controller {id} were not compared: check its kafka.properties against the others'")
        }));
        if !blockers.is_empty() {
            let failure = Failure::blocked("Apache Kafka's controllers can't take over yet, and nothing was changed");
            return Err(failure
                .whys(blockers)
                .next("fix these problems, then run the same command again")
                .field("notes", notes));
        }
        let report = |end: i64, complete: BTreeSet<NodeId>, left_behind: BTreeSet<NodeId>| HandOverReport {
            release,
            dry_run,
            end_offset: end,
            complete: complete.iter().map(|id| id.0).collect(),
            left_behind: left_behind.iter().map(|id| id.0).collect(),
            notes,
        };
        if dry_run {
            return Ok(report(image.position().end_offset.0, there, left_behind));
        }
        // Lets a change that is under way finish.
        let _turn = self.turns.turn.lock().await;
        let several = quorum.members.len() > 1;
        if several {
            self.log.set_seal(Some(QuorumSeal::HandOverBegun)).await.map_err(|error| {
                Failure::from(error)
                    .while_doing("the hand-over was not begun")
                    .next("`status` shows the leader; run the same command again")
            })?;
        }
        self.turns.closed.store(true, Ordering::SeqCst);
        self.stand_still().await;
        let sealing = async {
            let end = self.log.end().await?;
            if several {
                self.log.set_seal(Some(QuorumSeal::HandedOver)).await?;
            }
            Ok::<_, metadata_core::error::Error>(end.end_offset.0)
        };
        let end =
            match sealing.await {
                Ok(end) => end,
                Err(error) => {
                    self.giving_back.over.send_replace(Some(Err(format!("a hand-over was begun and failed: {error}"))));
                    return Err(Failure::from(error)
                    .while_doing("the hand-over was begun and may not be finished: the cluster has no active \
                                  controller now")
                    .next(
                        "run the same command again once a controller leads, to finish it; or call it off with --undo",
                    ));
                }
            };
        let mut complete = BTreeSet::from([self.data_dir.node_id]);
        if several {
            complete = self.log.replicated(&there, REPLICATED_WITHIN).await;
            tokio::time::sleep(COMMITTED_WITHIN).await;
            left_behind.extend(there.difference(&complete));
        }
        self.giving_back.over.send_replace(Some(Ok(Ending::HandedOver)));
        Ok(report(end, complete, left_behind))
    }

    /// Calls off a hand-over that was begun and is not done: the leader becomes active again.
    ///
    /// # Errors
    /// No hand-over is under way, or the quorum can't decide now.
    pub async fn call_off_hand_over(&self) -> Result<(), Failure> {
        leads(&*self.log).await?;
        if self.log.seal() != Some(QuorumSeal::HandOverBegun) {
            return Err(
                Failure::failed("no hand-over is under way").next("`status` shows the state of the controllers")
            );
        }
        self.log.set_seal(None).await.map_err(|error| {
            Failure::from(error)
                .while_doing("it is not known whether the hand-over was called off")
                .next("run the same command again")
        })
    }
}

/// Opens the log again in a directory that was taken back from Kafka, once this controller leads. Runs until this
/// controller knows that the log is open, and only then removes the note: after an earlier restart it must not take the
/// undone hand-over for a valid one.
pub(crate) async fn open_again(log: std::sync::Arc<dyn QuorumLog>, data_dir: std::path::PathBuf) {
    let own = log.node_id();
    while log.seal() != Some(QuorumSeal::HandOverUndone) {
        let Ok(now) = log.leadership(None).await else { return };
        // `--undo` leaves its note in any directory, but must not undo a rollback.
        let is_rolled_back = matches!(log.seal(), Some(QuorumSeal::RollbackBegun | QuorumSeal::RolledBack));
        if now.leader == Some(own)
            && !is_rolled_back
            && let Err(error) = log.set_seal(Some(QuorumSeal::HandOverUndone)).await
        {
            tracing::warn!(%error, "the log is not opened yet after the hand-over was undone; trying again");
        }
        if log.seal() != Some(QuorumSeal::HandOverUndone) {
            tokio::time::sleep(REOPEN_PAUSE).await;
        }
    }
    let forgotten = tokio::task::spawn_blocking(move || HandedOver::forget(&data_dir)).await;
    if let Ok(Err(failure)) = forgotten {
        tracing::warn!(%failure, "the note of the undone hand-over could not be removed");
    }
}

#[cfg(test)]
mod on_files {
    use std::sync::Arc;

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
            timeout(3 * REOPEN_PAUSE, open_again(Arc::<KraftLog>::clone(&log), folder.path().to_owned()))
                .await
                .unwrap_err();
            assert_eq!(log.seal(), Some(rollback));
        }
        seal(QuorumSeal::HandedOver).await;
        open_again(Arc::<KraftLog>::clone(&log), folder.path().to_owned()).await;
        assert!(!log.is_sealed());
    }
}
