//! When a broker that shuts down cleanly may stop (Kafka: `BrokerHeartbeatManager.calculateNextBrokerState`).

use metadata_core::id::{NodeId, Offset};
use metadata_core::image::BrokerRegistration;

use crate::view::ClusterView;

/// The progress of a broker's controlled shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShutdownProgress {
    /// It must hand over its partitions first.
    MovingLeaders,
    /// It leads no partitions, as of this record (inclusive). Other brokers may still send clients to it.
    LeadsNothing(Offset),
    /// It may stop, as soon as the log shows it as fenced.
    MayStop,
}

impl ShutdownProgress {
    /// The progress of broker `id` at this heartbeat. `before` is its progress at the last one.
    pub(crate) fn next(
        id: NodeId,
        registered: &BrokerRegistration,
        before: Option<Self>,
        view: &ClusterView<'_>,
    ) -> Self {
        if registered.fenced {
            return Self::MayStop;
        }
        if view.image.topics().tally().leader_count(id) > 0 {
            return Self::MovingLeaders;
        }
        if !registered.in_controlled_shutdown {
            // No leaders were moved, so a broker in KRaft mode need not wait for other brokers to learn of them. A
            // broker in ZooKeeper mode must wait until the log says that it is shutting down, because otherwise it
            // would stay in ISRs for as long as it is in /brokers/ids.
            return if registered.is_migrating_zk_broker { Self::MovingLeaders } else { Self::MayStop };
        }

        let since = match before {
            Some(Self::MayStop) => return Self::MayStop,
            Some(Self::LeadsNothing(since)) => since,
            Some(Self::MovingLeaders) | None => view.image.position().last().unwrap_or(Offset::ZERO),
        };
        if others_have_read(id, since, view) { Self::MayStop } else { Self::LeadsNothing(since) }
    }
}

/// Whether every other unfenced broker has read the log up to `offset` (inclusive), according to its heartbeats. A
/// broker that has not sent a heartbeat yet counts as behind. Brokers in ZooKeeper mode are ignored: they learn about
/// leaders from requests, and they report offsets in batches, not in records (Kafka: `OffsetTrackingListener`), so in a
/// quiet log they would seem to lag for ever.
fn others_have_read(id: NodeId, offset: Offset, view: &ClusterView<'_>) -> bool {
    let mut others = view.image.cluster().brokers().filter(|(other, broker)| {
        let serves = !broker.fenced && !broker.in_controlled_shutdown && view.registered_by_itself(*other).is_some();
        *other != id && serves && !broker.is_migrating_zk_broker
    });
    others.all(|(other, _)| {
        let heartbeat = view.sessions.live(other).and_then(|session| session.heartbeat);
        heartbeat.is_some_and(|heartbeat| heartbeat.metadata_offset >= offset)
    })
}
