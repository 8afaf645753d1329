//! Whether a broker that has left `/brokers/ids` is down. A missing znode does not show that: a broker that has lost
//! its session with ZooKeeper still serves clients, and is back within seconds.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::time::Duration;

use kafka_wire::network::NetworkTransport;
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use tokio::time::{Instant, timeout};

/// How long a broker's listener must refuse connections before the broker counts as down. A service manager that
/// restarts it by itself has done so by then.
pub(super) const DOWN_AFTER: Duration = Duration::from_secs(10);

const CONNECTED_WITHIN: Duration = Duration::from_secs(2);

/// Whether the machine at this address says that no process listens there. Silence does not count, because the fault
/// may be in the network between this controller and a broker that clients still reach.
pub(super) async fn is_refusing_connections(network: &dyn NetworkTransport, endpoint: &ListenerEndpoint) -> bool {
    let connected = timeout(CONNECTED_WITHIN, network.connect(&endpoint.host, endpoint.port)).await;
    matches!(connected, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused)
}

/// For each broker whose listener refused the last connection, the first and the last of an unbroken series of
/// refusals.
#[derive(Debug, Default)]
pub(super) struct DowntimeTracker(BTreeMap<NodeId, (Instant, Instant)>);

impl DowntimeTracker {
    /// Records which brokers have refused a connection `now`. The series of every other broker ends.
    pub(super) fn record(&mut self, refusing: impl IntoIterator<Item = NodeId>, now: Instant) {
        let series = |id| match self.0.get(&id) {
            Some((first, _)) => (id, (*first, now)),
            None => (id, (now, now)),
        };
        self.0 = refusing.into_iter().map(series).collect();
    }

    pub(crate) fn is_down(&self, id: NodeId) -> bool {
        self.0.get(&id).is_some_and(|(first, last)| *last - *first >= DOWN_AFTER)
    }
}

#[cfg(test)]
mod tests {
    use kafka_wire::network::TcpTransport;
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn a_broker_is_down_once_it_has_refused_every_connection_for_a_while() {
        let began = Instant::now();
        let mut downtimes = DowntimeTracker::default();
        let id = NodeId(1);
        assert!(!downtimes.is_down(id), "it was not tried yet");
        for (second, refuses, is_down) in [
            (0, true, false),
            (9, true, false),
            (10, true, true),
            (11, false, false),
            (12, true, false),
            (22, true, true),
        ] {
            downtimes.record(refuses.then_some(id), began + Duration::from_secs(second));
            assert_eq!(downtimes.is_down(id), is_down, "second {second}");
        }
    }

    #[tokio::test]
    async fn a_listener_that_accepts_and_never_answers_does_not_refuse() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = |port| ListenerEndpoint { host: "127.0.0.1".into(), port, security_protocol: 0 };
        assert!(!is_refusing_connections(&TcpTransport, &at(listener.local_addr().unwrap().port())).await);
        assert!(is_refusing_connections(&TcpTransport, &at(1)).await);
    }
}
