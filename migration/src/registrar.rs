//! The registrar: writes the registrations of brokers into the log while this controller leads.
//!
//! What to write is decided by [`broker_registry::plan_registrations`], from the image, the brokers in `/brokers/ids`, and
//! their requests. This module only writes it. A broker epoch is the offset of its record, so every append expects the
//! log's end; if the end has moved, everything is decided again. Nothing is remembered: if the outcome of a
//! registration is unknown, it is looked up in the image before anything else is written.
//!
//! The registrar runs whatever the migration does: before the copy, because brokers must be registered for it; while
//! the copy's transaction is open, whose batches get their offsets at its end; and in dual-write mode, whether or not
//! ZooKeeper can be reached.

#![expect(clippy::disallowed_methods, reason = "a log that can't be reached is retried later")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use broker_registry::{
    BrokerSessions, ClusterView, PlannedChange, RegistrationPlan, RegistrySettings, UnreadyBroker, plan_registrations,
    records,
};
use metadata_core::brokers::BrokerPresence;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{NodeId, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::KraftLeadership;
use metadata_core::log::{AppendRequest, LeaderAndEpoch, MetadataLog};
use metadata_core::store::TransactionPart;
use tokio::sync::watch;

#[cfg(test)]
mod tests;

/// How long to wait after a temporary failure.
const PAUSE: Duration = Duration::from_millis(200);

/// Changes in one append. Each is at most two records, so an append stays far below Kafka's limit.
const CHANGES_PER_APPEND: usize = 1_000;

/// The registrar's inputs. An input without a sender never changes again.
#[derive(Debug, Clone)]
pub struct RegistrarInputs {
    /// The brokers in `/brokers/ids`; `None` while they are unknown.
    pub watched: watch::Receiver<Option<BTreeMap<NodeId, BrokerPresence>>>,
    /// What brokers have requested.
    pub sessions: watch::Receiver<BrokerSessions>,
    /// What else the rules need.
    pub settings: watch::Receiver<RegistrySettings>,
}

/// What the registrar has done, and which brokers it keeps out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RegistrarReport {
    /// The log's end (exclusive) when the registrar last read it.
    pub log_end: Position,
    /// Changes of registrations that were acknowledged.
    pub written: u64,
    /// Brokers that are alive but kept out of the log, or fenced in it, with every reason, by id.
    pub kept_out: Vec<UnreadyBroker>,
    /// Why the last append failed, until one succeeds.
    pub failure: Option<String>,
}

/// Registers brokers in the log during one leadership.
pub struct BrokerRegistrar {
    log: Arc<dyn MetadataLog>,
    leadership: KraftLeadership,
    inputs: RegistrarInputs,
    report: watch::Sender<RegistrarReport>,
}

/// What to do after an append.
enum RegistrarStep {
    /// Decide again.
    Decide,
    /// Wait a little first.
    Pause,
    /// Wait until something changes, because the same append would be refused again.
    Wait,
}

impl BrokerRegistrar {
    /// A registrar for this leadership, and its report. Nothing is read or written before [`Self::run`].
    pub fn new(
        log: Arc<dyn MetadataLog>,
        leadership: KraftLeadership,
        inputs: RegistrarInputs,
    ) -> (Self, watch::Receiver<RegistrarReport>) {
        let report = watch::Sender::new(RegistrarReport::default());
        let reported = report.subscribe();
        (Self { log, leadership, inputs, report }, reported)
    }

    /// Runs until the leadership is lost or the log ends, and returns the reason: `ControllerFenced` for the former,
    /// the log's own error for the latter. Dropping the future loses nothing: an append under way happens or not, and
    /// the next registrar finds out.
    pub async fn run(mut self) -> Error {
        match self.run_rounds().await {
            Ok(never) => match never {},
            Err(error) => error,
        }
    }

    async fn run_rounds(&mut self) -> Result<std::convert::Infallible> {
        // Appends of a predecessor, or of this leader before an interruption, may still be under way.
        let mut next = self.wait_for_pending_appends().await;
        loop {
            let known = self.check_leads().await?;
            match next {
                RegistrarStep::Decide => {}
                RegistrarStep::Pause => self.pause(known).await?,
                RegistrarStep::Wait => self.wait_for_input(known).await?,
            }

            let image = self.log.image();
            let RegistrationPlan { mut changes, kept_out } = self.decide(&image);
            let log_end = image.position();
            self.report.send_if_modified(|report| {
                let kept_out_has_changed = report.kept_out != kept_out;
                if kept_out_has_changed {
                    for broker in &kept_out {
                        tracing::warn!(%broker, "a broker is not registered in the metadata log, or stays fenced");
                    }
                }
                let log_has_moved = std::mem::replace(&mut report.log_end, log_end) != log_end;
                report.kept_out = kept_out;
                kept_out_has_changed || log_has_moved
            });

            changes.truncate(CHANGES_PER_APPEND);
            next = if changes.is_empty() { RegistrarStep::Wait } else { self.write(&changes, &image).await };
        }
    }

    /// Decides on the newest inputs, and marks them as seen.
    fn decide(&mut self, image: &MetadataImage) -> RegistrationPlan {
        let RegistrarInputs { watched, sessions, settings } = &mut self.inputs;
        let watched = watched.borrow_and_update();
        let sessions = sessions.borrow_and_update();
        let settings = settings.borrow_and_update();
        let view = ClusterView { image, watched: watched.as_ref(), sessions: &sessions, settings: &settings };
        plan_registrations(&view)
    }

    /// Appends the changes that were decided on `image`. The append fails if the log has grown since that image.
    async fn write(&self, changes: &[PlannedChange], image: &MetadataImage) -> RegistrarStep {
        let base = image.position().end_offset;
        let append = AppendRequest {
            epoch: self.leadership.epoch,
            expected: Some(base),
            txn: TransactionPart::None,
            records: records(changes, base, image.metadata_version_or_lowest()),
        };
        let error = match self.log.append(append).await {
            Ok(_) => {
                for PlannedChange { id, reason, .. } in changes {
                    tracing::info!(broker = %id, %reason, "registration");
                }
                self.report.send_modify(|report| {
                    report.written += changes.len() as u64;
                    report.failure = None;
                });
                return RegistrarStep::Decide;
            }
            Err(error) => error,
        };

        match error.kind() {
            // Another append came first.
            ErrorKind::Conflict => self.wait_for_pending_appends().await,
            kind => {
                let text = crate::failure::chain(&error);
                tracing::warn!(error = text, "registrations were not written");
                self.report.send_modify(|report| report.failure = Some(text));
                self.wait_for_pending_appends().await;
                match kind {
                    // The log refuses the records themselves.
                    ErrorKind::Invalid | ErrorKind::Unsupported => RegistrarStep::Wait,
                    // The next round sees in the image whether the append happened, and notices a lost leadership.
                    _ => RegistrarStep::Pause,
                }
            }
        }
    }

    /// Waits until the outcome of every append so far is decided, so that the image shows it.
    async fn wait_for_pending_appends(&self) -> RegistrarStep {
        match self.log.end().await {
            Ok(_) => RegistrarStep::Decide,
            Err(_) => RegistrarStep::Pause,
        }
    }

    /// Returns the present leader and epoch, or an error if this controller no longer leads.
    async fn check_leads(&self) -> Result<LeaderAndEpoch> {
        let current = self.log.wait_for_leadership(None).await?;
        self.check_still_leads(current).map(|()| current)
    }

    fn check_still_leads(&self, current: LeaderAndEpoch) -> Result<()> {
        let KraftLeadership { id, epoch } = self.leadership;
        if current.epoch == epoch && current.leader == Some(id) && current.active {
            return Ok(());
        }
        let message = format!("node {id} no longer leads the log in epoch {epoch}, so it can't register brokers");
        Err(Error::not_applied(ErrorKind::ControllerFenced, message))
    }

    /// Waits for a new input. Returns at once if there is one that was not looked at yet.
    async fn wait_for_input(&mut self, known: LeaderAndEpoch) -> Result<()> {
        let RegistrarInputs { watched, sessions, settings } = &mut self.inputs;
        let seen = self.report.borrow().log_end.end_offset;
        tokio::select! {
            biased;
            () = wait_for_change(watched) => Ok(()),
            () = wait_for_change(sessions) => Ok(()),
            () = wait_for_change(settings) => Ok(()),
            end = self.log.wait_for_commit(seen) => end.map(drop),
            current = self.log.wait_for_leadership(Some(known)) => self.check_still_leads(current?),
        }
    }

    /// Pauses, but not for longer than the leadership lasts.
    async fn pause(&self, known: LeaderAndEpoch) -> Result<()> {
        tokio::select! {
            biased;
            () = tokio::time::sleep(PAUSE) => self.log.end().await.map(drop).or_else(|error| match error.kind() {
                ErrorKind::Corrupt => Err(error),
                _ => Ok(()),
            }),
            current = self.log.wait_for_leadership(Some(known)) => self.check_still_leads(current?),
        }
    }
}

/// Waits for something new; forever, once all senders are gone.
async fn wait_for_change<T>(receiver: &mut watch::Receiver<T>) {
    if receiver.changed().await.is_err() {
        std::future::pending::<()>().await;
    }
}
