//! What a mirror does while its controller leads: claim, sync if needed, dual-write, and after a failure the same again.

#![expect(clippy::disallowed_methods, reason = "a store that has failed is tried again after a pause")]

use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures::FutureExt as _;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::foreign_text::PrintableText;
use metadata_core::image::MetadataImage;
use metadata_core::leadership::KraftLeadership;
use metadata_core::projection::StoreComparison;
use metadata_core::store::StoreWriter;
use tokio::sync::{mpsc, oneshot, watch};

use super::timed_writer::{CALL_MAX, TimedWriter};
use super::{ComparisonRequest, Mirror, MirrorState};
use crate::RetryPolicy;
use crate::dual_write::{
    DualWriteEnd, DualWriteProgress, DualWriteRequest, DualWriter, HoldRequest, find_resume_image, read_image_of,
};
use crate::gate::LogPhase;
use crate::time_limit::write_within;

/// How many of the entities that differ a comparison lists.
const DIFFERENCES_LISTED_MAX: usize = 100;

/// What a person does about a store that is refused.
const REFUSAL_ADVICE: &str = "If this is the right store and its content is no longer needed, for example after a migration \
                              that was rolled back, empty it; the mirror then begins by itself";

/// Why an attempt has ended.
enum AttemptEnd {
    Failed(Error),
    /// The store's content is not ours to overwrite.
    Refused(Error),
}

impl From<Error> for AttemptEnd {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl AttemptEnd {
    /// For the error of a claim or a sync. The log has just confirmed the leadership, so a newer claim is most likely another log's.
    fn judge(error: Error) -> Self {
        match error.kind() {
            ErrorKind::Invalid | ErrorKind::Corrupt | ErrorKind::ControllerFenced | ErrorKind::GovernedElsewhere => {
                Self::Refused(error)
            }
            _ => Self::Failed(error),
        }
    }
}

impl Mirror {
    /// Returns only if the log has stopped before it had the metadata.
    pub(super) async fn lead(&mut self, leadership: KraftLeadership) -> Error {
        if let Err(stopped) = self.wait_for_copy().await {
            return stopped;
        }
        self.handle.reset(MirrorState::Syncing);

        let mut failures: u32 = 0;
        loop {
            // The panic's text is left out, because it may quote a row.
            let attempt = AssertUnwindSafe(self.attempt(leadership)).catch_unwind().await;
            let Err(end) = attempt
                .unwrap_or_else(|_| Err(Error::unknown(ErrorKind::Unavailable, "the store has panicked").into()));
            let has_followed = self.handle.activity.lock().state == MirrorState::Following;
            failures = if has_followed { 1 } else { failures.saturating_add(1) };
            self.report(&end);
            tokio::time::sleep(RetryPolicy::default().pause(failures)).await;
        }
    }

    async fn wait_for_copy(&self) -> Result<()> {
        loop {
            let image = self.handle.log.image();
            if !matches!(LogPhase::of(&image), LogPhase::Empty | LogPhase::PreMigration) {
                return Ok(());
            }
            self.handle.reset(MirrorState::WaitingForCopy);
            self.handle.log.wait_for_commit(image.position().end_offset).await?;
        }
    }

    fn report(&self, end: &AttemptEnd) {
        let describe = |error| PrintableText(crate::failure::chain(error)).to_string();
        let (state, error) = match end {
            AttemptEnd::Failed(error) => (MirrorState::Retrying, describe(error)),
            AttemptEnd::Refused(error) => (MirrorState::Refused, format!("{}. {REFUSAL_ADVICE}", describe(error))),
        };
        self.handle.update(|activity| {
            // A repeated failure is logged once.
            if activity.last_error.as_ref() != Some(&error) {
                tracing::warn!(mirror = self.handle.name(), error, "a mirror does not follow the log");
            }
            activity.state = state;
            activity.last_error = Some(error);
            if state == MirrorState::Refused {
                activity.progress = None;
            }
        });
    }

    async fn attempt(&mut self, leadership: KraftLeadership) -> Result<Infallible, AttemptEnd> {
        let log = Arc::clone(&self.handle.log);
        read_image_of(&*log, leadership).await?;
        let claiming = self.admission.claim(&*self.store, leadership, self.quorum.identity(), log.extent());
        let mut claimed = write_within(CALL_MAX, claiming).await.map_err(AttemptEnd::judge)?;
        let resumed = find_resume_image(&*log, &self.acknowledged, &mut claimed).await?;

        let mut writer = TimedWriter::new(write_within(CALL_MAX, self.store.open_writer(claimed)).await?);
        let image = match resumed {
            Some(image) => image,
            None => self.sync(&mut writer, leadership).await?,
        };
        self.admission.note_synced();

        let progress = Arc::new(watch::Sender::new(DualWriteProgress::default()));
        let watched = progress.subscribe();
        let acknowledged = self.acknowledged.clone();
        let dual_writer =
            DualWriter::new(log, leadership.epoch, Box::new(writer), image, claimed.batch_end, progress, acknowledged);
        Err(self.follow(dual_writer.for_mirror(), watched).await.into())
    }

    /// Makes the store equal to the log, and returns the image that it then holds.
    async fn sync(&self, writer: &mut TimedWriter, leadership: KraftLeadership) -> Result<MetadataImage, AttemptEnd> {
        self.handle.update(|activity| {
            activity.progress = None;
            activity.divergent = None;
            if activity.state != MirrorState::Refused {
                activity.state = MirrorState::Syncing;
            }
        });
        let image = read_image_of(&*self.handle.log, leadership).await?;
        let report = match writer.full_sync(&image).await {
            Ok(report) => report,
            Err(error) if error.kind() == ErrorKind::ControllerFenced => return Err(error.into()),
            Err(error) => return Err(AttemptEnd::judge(error)),
        };
        // The log takes nothing from a mirror.
        if let Some(first) = report.ahead.first() {
            let message = format!("the store has a {} that this log has not written", first.record.name());
            return Err(AttemptEnd::Refused(Error::not_applied(ErrorKind::Invalid, message)));
        }
        tracing::info!(mirror = self.handle.name(), report.written, report.deleted, "a mirror is equal to the log");
        Ok(image)
    }

    /// Dual-writes, and serves comparisons. Returns the error that has stopped it.
    async fn follow(&self, dual_writer: DualWriter, progress: watch::Receiver<DualWriteProgress>) -> Error {
        let (requests, received_requests) = mpsc::channel(1);
        let (comparisons, received_comparisons) = mpsc::channel(1);
        // A mirror shares no settings, so no turn is ever requested.
        let (_, mut turns) = mpsc::channel(1);
        self.handle.update(|activity| {
            activity.progress = Some(progress.clone());
            activity.comparisons = Some(comparisons);
        });

        let beside = async {
            self.wait_until_confirmed(progress).await;
            self.serve_comparisons(received_comparisons, requests).await;
            std::future::pending::<Infallible>().await
        };
        let end = tokio::select! {
            biased;
            end = dual_writer.run(received_requests, &mut turns) => end,
            never = beside => match never {},
        };
        match end {
            DualWriteEnd::Failed(error) => error,
            DualWriteEnd::Finalized | DualWriteEnd::ResyncRequested => {
                Error::not_applied(ErrorKind::Unavailable, "the dual writer has ended")
            }
        }
    }

    async fn wait_until_confirmed(&self, mut progress: watch::Receiver<DualWriteProgress>) {
        if progress.wait_for(|progress| progress.confirmed).await.is_ok() {
            tracing::info!(mirror = self.handle.name(), "a mirror follows the log");
            self.handle.update(|activity| {
                activity.state = MirrorState::Following;
                activity.last_error = None;
            });
        }
    }

    async fn serve_comparisons(
        &self,
        mut comparisons: mpsc::Receiver<ComparisonRequest>,
        dual_writer: mpsc::Sender<DualWriteRequest>,
    ) {
        while let Some(mut answer) = comparisons.recv().await {
            let compared = tokio::select! {
                biased;
                () = answer.closed() => None,
                compared = self.compare_while_paused(&dual_writer) => compared,
            };
            let Some(compared) = compared else { continue };
            if let Ok(comparison) = &compared {
                self.handle.update(|activity| activity.divergent = Some(comparison.total().divergent));
            }
            // The caller may be gone.
            let _ = answer.send(compared);
        }
    }

    /// `None` if the dual writer has ended.
    async fn compare_while_paused(
        &self,
        dual_writer: &mpsc::Sender<DualWriteRequest>,
    ) -> Option<Result<StoreComparison>> {
        let (answer, paused) = oneshot::channel();
        let (_release, released) = oneshot::channel();
        dual_writer.send(DualWriteRequest::Hold(HoldRequest { answer, released })).await.ok()?;
        let image = paused.await.ok()?.ok()?;
        let compared = self.projection.compare(&image, DIFFERENCES_LISTED_MAX).await;
        Some(compared.and_then(|comparison| {
            if comparison.total().compared == 0 && !image.is_free_of_cluster_metadata() {
                return Err(Error::not_applied(ErrorKind::Invalid, "the store has compared nothing with the log"));
            }
            Ok(comparison)
        }))
    }
}
