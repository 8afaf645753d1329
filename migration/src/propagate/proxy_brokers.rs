//! Brokers that stand in for a controller on listeners where only brokers can be reached.

use metadata_core::id::NodeId;
use metadata_core::image::{BrokerRegistration, ListenerEndpoint, MetadataImage};

/// How well suited a broker is to stand in; the lowest value is best. First come brokers that are not shutting down.
/// Among those, brokers in KRaft mode come first, because they know the controller and forward clients' requests to it.
fn rank(broker: &BrokerRegistration) -> (bool, bool) {
    (broker.in_controlled_shutdown, broker.is_migrating_zk_broker)
}

/// The best suited brokers on this listener, by id, with their addresses.
#[doc(hidden)]
pub fn best_suited_brokers<'a>(image: &'a MetadataImage, listener: &str) -> Vec<(NodeId, &'a ListenerEndpoint)> {
    let candidates = || {
        let live = image.cluster().brokers().filter(|(_, broker)| !broker.fenced);
        live.filter_map(|(id, broker)| Some((rank(broker), id, broker.endpoints.get(listener)?)))
    };
    let best = candidates().map(|(rank, ..)| rank).min();
    candidates().filter(|(rank, ..)| Some(*rank) == best).map(|(_, id, endpoint)| (id, endpoint)).collect()
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{BrokerEndpoint, RegisterBrokerRecord};

    use super::*;

    #[test]
    fn brokers_that_read_the_log_go_first_and_those_that_leave_last() {
        let broker = |id, fenced, is_migrating_zk_broker, in_controlled_shutdown| {
            let endpoint = BrokerEndpoint { name: "A".into(), host: format!("h{id}"), port: 1, ..Default::default() };
            RegisterBrokerRecord {
                broker_id: NodeId(id),
                fenced,
                is_migrating_zk_broker,
                in_controlled_shutdown,
                end_points: vec![endpoint],
                ..RegisterBrokerRecord::default()
            }
        };
        let at = |listener: &str, brokers: &[RegisterBrokerRecord]| {
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            for broker in brokers {
                delta.replay(&broker.clone().into()).expect("a broker");
            }
            let image = delta.apply(Position::START, TimestampMs(0));
            best_suited_brokers(&image, listener).into_iter().map(|(id, _)| id.0).collect::<Vec<_>>()
        };
        let old = [broker(1, false, true, false), broker(2, false, true, false), broker(3, true, true, false)];
        assert_eq!(at("A", &old), [1, 2]);
        let new = [broker(4, false, false, false), broker(5, true, false, false), broker(6, false, false, true)];
        assert_eq!(at("A", &[&old[..], &new].concat()), [4]);
        assert_eq!(at("A", &[broker(1, false, true, true), broker(6, false, false, true)]), [6]);
        assert!(at("A", &[broker(3, true, true, false)]).is_empty() && at("B", &old).is_empty());
    }
}
