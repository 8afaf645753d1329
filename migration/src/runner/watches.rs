//! The watches beside the log: the brokers, and the other controllers.

#![expect(clippy::disallowed_methods, reason = "a failed watch is retried later")]

use std::collections::BTreeMap;
use std::time::Duration;

use broker_registry::ControllerExpectations;
use futures::future::BoxFuture;
use metadata_core::brokers::{BrokerIds, BrokerPresence};
use metadata_core::controllers::{ControllerAnnouncement, ControllerWatch};
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::NodeId;
use tokio::sync::watch;

use crate::driver::PeerSummary;

pub(super) type PresentBrokers = BTreeMap<NodeId, BrokerPresence>;
pub(super) type VoterAnnouncements = BTreeMap<NodeId, Option<ControllerAnnouncement>>;

/// How long a decision waits for the first report about the voters.
const VOTERS_WITHIN: Duration = Duration::from_secs(10);

/// What a watch has reported so far.
pub(super) enum WatchState<T> {
    /// There was no report yet.
    NotYet,
    /// The watch works, and this is its latest report.
    Known(T),
    /// The watch failed, so the present state is unknown.
    Lost(ErrorKind, String),
}

impl<T> WatchState<T> {
    /// The present report, where there is one.
    pub(super) const fn known(&self) -> Option<&T> {
        match self {
            Self::Known(present) => Some(present),
            Self::NotYet | Self::Lost(..) => None,
        }
    }

    /// Notes that the watch failed. A lasting failure is logged once, as `message`.
    pub(super) fn mark_lost(watched: &watch::Sender<Self>, error: &Error, message: &str) {
        let text = crate::failure::chain(error);
        let before = watched.send_replace(Self::Lost(error.kind(), text.clone()));
        if !matches!(before, Self::Lost(_, logged) if logged == text) {
            tracing::warn!(error = text, "{message}");
        }
    }
}

impl<T: Clone> WatchState<T> {
    /// The present report, waiting for the first one. `what` is for the error's text.
    pub(super) async fn wait_for_current(mut watched: watch::Receiver<Self>, what: &str) -> Result<T> {
        let unknown = |kind, reason: &str| Error::not_applied(kind, format!("{what} is unknown: {reason}"));
        let report = watched.wait_for(|watched| !matches!(watched, Self::NotYet)).await;
        match report.as_deref() {
            Ok(Self::Known(present)) => Ok(present.clone()),
            Ok(Self::Lost(kind, reason)) => Err(unknown(*kind, reason)),
            Ok(Self::NotYet) | Err(_) => Err(unknown(ErrorKind::Unavailable, "the watch has ended")),
        }
    }
}

impl WatchState<VoterAnnouncements> {
    /// Summarizes the other voters. They are judged for entering the migration if this controller has the flag,
    /// and otherwise for leaving it. If they are unknown, they count as disagreeing.
    pub(super) fn peers(&self, expected: &ControllerExpectations, has_own_flag: bool) -> PeerSummary {
        match self.known() {
            Some(voters) => PeerSummary::of(voters, expected, has_own_flag),
            None => PeerSummary::unknown(),
        }
    }

    /// Waits for the first report or failure, but not for long, because a decision can be made without it.
    pub(super) async fn wait_for_first(watched: &mut watch::Receiver<Self>) {
        let report = watched.wait_for(|watched| !matches!(watched, Self::NotYet));
        // In either case the caller reads the present value.
        let _ = tokio::time::timeout(VOTERS_WITHIN, report).await;
    }
}

/// The next report of a port, as a future that lives across turns of the loop: a read takes a few round trips, and if
/// it started over at every turn it might never finish.
pub(super) type NextReport<P, T> = BoxFuture<'static, (P, Result<T>)>;

pub(super) fn next_brokers(
    mut broker_ids: Box<dyn BrokerIds>,
    pause: Duration,
) -> NextReport<Box<dyn BrokerIds>, PresentBrokers> {
    Box::pin(async move {
        tokio::time::sleep(pause).await;
        let report = broker_ids.next_brokers().await;
        (broker_ids, report)
    })
}

pub(super) fn next_voters(
    mut controllers: Box<dyn ControllerWatch>,
    pause: Duration,
) -> NextReport<Box<dyn ControllerWatch>, VoterAnnouncements> {
    Box::pin(async move {
        tokio::time::sleep(pause).await;
        let report = controllers.next_announcements().await;
        (controllers, report)
    })
}
