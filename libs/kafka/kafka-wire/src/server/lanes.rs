//! Keeps the requests of different kinds of clients from waiting for each other.
//!
//! Decoding and answering a request costs CPU time, and several times its size in memory, before we know whether the
//! client is authorized. So each kind of client has its own lane, with a few permits for large requests. In the lanes
//! of clients without `ClusterAction`, requests also proceed one at a time.

use tokio::sync::{Mutex, Semaphore, SemaphorePermit};

use super::api::RequestAudience;

/// Requests with more bytes than this are large.
const LARGE_ABOVE: usize = 64 << 10;
/// The most large requests that are in one lane at a time.
const LARGE_AT_ONCE: usize = 8;

/// What is known about the sender of a request. It follows from the login and the ACLs, never from the request alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallerKind {
    /// It has not logged in yet, at a listener that requires it.
    Unauthenticated,
    /// It lacks `ClusterAction`.
    User,
    /// It has `ClusterAction`, but the request is not a broker's own. Such a request may have to wait for ZooKeeper, so
    /// it gets a separate lane in order not to delay brokers.
    Trusted,
    /// It has `ClusterAction`, and the request is one that only brokers send on their own behalf.
    Broker,
}

impl CallerKind {
    /// The kind of a client that has logged in.
    pub(super) fn of_user(has_cluster_action: bool, audience: Option<RequestAudience>) -> Self {
        match (has_cluster_action, audience) {
            (false, _) => Self::User,
            (true, Some(RequestAudience::Brokers)) => Self::Broker,
            (true, _) => Self::Trusted,
        }
    }

    pub(super) fn has_cluster_action(self) -> bool {
        matches!(self, Self::Trusted | Self::Broker)
    }
}

/// The lanes of one listener, one for each [`CallerKind`].
#[derive(Debug, Default)]
pub(super) struct RequestLanes([RequestLane; 4]);

#[derive(Debug)]
struct RequestLane {
    large: Semaphore,
    turn: Mutex<()>,
}

impl Default for RequestLane {
    fn default() -> Self {
        Self { large: Semaphore::new(LARGE_AT_ONCE), turn: Mutex::default() }
    }
}

impl RequestLanes {
    /// Waits for a permit if a request of this size needs one.
    pub(super) async fn permit(&self, kind: CallerKind, bytes: usize) -> Option<SemaphorePermit<'_>> {
        if bytes > LARGE_ABOVE { self.0[kind as usize].large.acquire().await.ok() } else { None }
    }

    /// Lets the requests of clients without `ClusterAction` proceed one at a time, and yields to all other ready tasks
    /// before each. So a broker's request waits behind one such request, instead of one from every connection.
    pub(super) async fn wait_for_turn(&self, kind: CallerKind) {
        if !kind.has_cluster_action() {
            let _turn = self.0[kind as usize].turn.lock().await;
            tokio::task::yield_now().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::FutureExt as _;

    use super::*;

    const ALL: [CallerKind; 4] =
        [CallerKind::Unauthenticated, CallerKind::User, CallerKind::Trusted, CallerKind::Broker];

    #[test]
    fn large_requests_wait_only_for_those_in_their_own_lane() {
        for full in ALL {
            let lanes = RequestLanes::default();
            let permit = |kind, bytes| lanes.permit(kind, bytes).now_or_never();
            let _held: Vec<_> = (0..LARGE_AT_ONCE).map(|_| permit(full, LARGE_ABOVE + 1)).collect();
            for kind in ALL {
                assert_eq!(permit(kind, LARGE_ABOVE + 1).is_none(), kind == full, "{full:?}, {kind:?}");
                assert!(permit(kind, LARGE_ABOVE).is_some());
            }
        }
    }

    #[tokio::test]
    async fn a_broker_overtakes_the_requests_of_users_that_came_before_it() {
        let lanes = Arc::<RequestLanes>::default();
        let served = Arc::<AtomicUsize>::default();
        let request = |kind| {
            let lanes = Arc::clone(&lanes);
            let served = Arc::clone(&served);
            tokio::spawn(async move {
                lanes.wait_for_turn(kind).await;
                served.fetch_add(1, Ordering::Relaxed)
            })
        };
        let _flood: Vec<_> =
            (0..500).flat_map(|_| [request(CallerKind::User), request(CallerKind::Unauthenticated)]).collect();
        let served_before = request(CallerKind::Broker).await.unwrap();
        assert!(served_before < 50, "{served_before}");
    }
}
