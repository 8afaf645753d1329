//! Mirrors: further stores that get every change of the log, through the same dual writer as ZooKeeper.
//!
//! A mirror only follows. No change waits for it, it can't write to the log, and the log keeps no records for it: a store that is too far
//! behind gets a full sync. Only the leader writes, fenced by its epoch. It begins once the log has the cluster's metadata, and goes on
//! after the finalization. `docs/guides/stores.md` shows how to add one to a controller.

mod admission;
mod leader;
mod status;
mod timed_writer;

use std::sync::Arc;

use fencing::QuorumMembership;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::leadership::KraftLeadership;
use metadata_core::log::{LeaderAndEpoch, MetadataLog};
use metadata_core::projection::{StoreComparison, StoreProjection};
use metadata_core::store::MetadataStore;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

use self::admission::StoreAdmission;
pub use self::status::{MirrorState, MirrorStatus};
use self::timed_writer::WHOLE_STORE_MAX;
use crate::dual_write::{AcknowledgedImage, DualWriteProgress};
use crate::time_limit::read_within;

/// Keeps one store in step with the log.
#[doc(hidden)]
pub struct Mirror {
    store: Arc<dyn MetadataStore>,
    projection: Arc<dyn StoreProjection>,
    quorum: Arc<dyn QuorumMembership>,
    admission: StoreAdmission,
    acknowledged: AcknowledgedImage,
    handle: MirrorHandle,
}

/// Shows the status of a [`Mirror`], and has it compared.
#[derive(Clone)]
#[doc(hidden)]
pub struct MirrorHandle {
    name: Arc<str>,
    log: Arc<dyn MetadataLog>,
    activity: Arc<Mutex<MirrorActivity>>,
}

struct MirrorActivity {
    state: MirrorState,
    last_error: Option<String>,
    divergent: Option<u64>,
    /// The progress of the last dual writer of this leadership.
    progress: Option<watch::Receiver<DualWriteProgress>>,
    /// Closed unless a dual writer is running.
    comparisons: Option<mpsc::Sender<ComparisonRequest>>,
}

type ComparisonRequest = oneshot::Sender<Result<StoreComparison>>;

impl Mirror {
    /// A mirror of `log` in `store`, which does nothing until [`Self::run`]. `quorum` says which log that is.
    ///
    /// # Errors
    /// `Unsupported`: the store has no full sync. `Invalid`: brokers depend on it, so that a claim would take their controller away.
    pub fn new<S>(
        name: &str,
        log: Arc<dyn MetadataLog>,
        quorum: Arc<dyn QuorumMembership>,
        store: Arc<S>,
    ) -> Result<(Self, MirrorHandle)>
    where
        S: MetadataStore + StoreProjection + 'static,
    {
        let capability = store.capability();
        if !capability.full_sync {
            let message = format!("the store `{}` does not support full syncs", capability.name);
            return Err(Error::not_applied(ErrorKind::Unsupported, message));
        }
        if capability.has_brokers {
            let message =
                format!("brokers register in the store `{}`, and would lose their controller", capability.name);
            return Err(Error::not_applied(ErrorKind::Invalid, message));
        }

        let activity = MirrorActivity {
            state: MirrorState::Standby,
            last_error: None,
            divergent: None,
            progress: None,
            comparisons: None,
        };
        let handle = MirrorHandle { name: name.into(), log, activity: Arc::new(Mutex::new(activity)) };
        let mirror = Self {
            store: Arc::<S>::clone(&store),
            projection: store,
            quorum,
            admission: StoreAdmission::default(),
            acknowledged: AcknowledgedImage::default(),
            handle: handle.clone(),
        };
        Ok((mirror, handle))
    }

    /// Runs until the log stops. Dropping the future stops the mirror; the next one goes on where the store is.
    pub async fn run(mut self) {
        let log = Arc::clone(&self.handle.log);
        let mut news = log.wait_for_leadership(None).await;
        while let Ok(known) = news {
            self.handle.reset(MirrorState::Standby);
            news = match known {
                LeaderAndEpoch { leader: Some(id), epoch, active: true } => tokio::select! {
                    biased;
                    news = log.wait_for_leadership(Some(known)) => news,
                    stopped = self.lead(KraftLeadership { id, epoch }) => Err(stopped),
                },
                _ => log.wait_for_leadership(Some(known)).await,
            };
        }
    }
}

impl Drop for Mirror {
    fn drop(&mut self) {
        self.handle.mark_stopped();
    }
}

impl MirrorHandle {
    /// The mirror's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The present status. It does not call the store.
    pub fn status(&self) -> MirrorStatus {
        let activity = self.activity.lock();
        let acknowledged = activity.progress.as_ref().map(|progress| progress.borrow().acknowledged.end_offset);
        let end = self.log.image().position().end_offset;
        MirrorStatus {
            name: self.name.to_string(),
            state: activity.state,
            lag_records: acknowledged.map(|acknowledged| u64::try_from(end.0 - acknowledged.0).unwrap_or(0)),
            last_error: activity.last_error.clone(),
            divergent: activity.divergent,
        }
    }

    /// Waits until the store has what the log has now, and compares the two. The mirror pauses meanwhile, but the log does not.
    /// Dropping the future ends the comparison.
    ///
    /// # Errors
    /// `Unavailable`: the mirror does not follow now, for example because this controller does not lead. Or the error of the store.
    pub async fn compare(&self) -> Result<StoreComparison> {
        let comparisons = self.activity.lock().comparisons.clone();
        let Some(comparisons) = comparisons else { return Err(self.refuse_comparison()) };
        let (answer, answered) = oneshot::channel();
        read_within(WHOLE_STORE_MAX, async {
            comparisons.send(answer).await.map_err(|_| self.refuse_comparison())?;
            answered.await.unwrap_or_else(|_| Err(self.refuse_comparison()))
        })
        .await
    }

    fn refuse_comparison(&self) -> Error {
        let MirrorStatus { name, state, last_error, .. } = self.status();
        let reason = match (state, last_error) {
            (MirrorState::Standby, _) => "this controller does not lead".to_owned(),
            (_, Some(error)) => error,
            (MirrorState::Following, None) => "it has just failed".to_owned(),
            (state, None) => format!("it is in state {state}"),
        };
        Error::not_applied(ErrorKind::Unavailable, format!("the mirror `{name}` does not follow the log now: {reason}"))
    }

    /// Reports the mirror as stopped for good, even if a store that blocks its thread keeps it from being dropped.
    pub fn mark_stopped(&self) {
        self.reset(MirrorState::Stopped);
    }

    /// Enters a state in which nothing is known about the store.
    fn reset(&self, state: MirrorState) {
        self.update(|activity| {
            *activity = MirrorActivity { state, last_error: None, divergent: None, progress: None, comparisons: None };
        });
    }

    fn update(&self, change: impl FnOnce(&mut MirrorActivity)) {
        let mut activity = self.activity.lock();
        if activity.state != MirrorState::Stopped {
            change(&mut activity);
        }
    }
}
