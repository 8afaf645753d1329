//! Makes brokers in KRaft mode list the active controller in their Metadata responses, for as long as brokers without
//! migration settings list it.
//!
//! A client asks any broker for the metadata. If the response lacks a node, the client drops its connection to that
//! node, with the requests in flight. So both kinds of brokers must list the same nodes. Brokers in KRaft mode list
//! what is registered in the log, so the controller is registered there like a broker.

use std::collections::BTreeMap;

use broker_registry::watched_czxid;
use metadata_core::id::NodeId;
use metadata_core::image::{BrokerRegistration, LISTED_CONTROLLER_EPOCH, ListenerEndpoint, MetadataImage};
use metadata_core::record::{MetadataRecord, RegisterBrokerRecord, ZkMigrationState};

/// How the clients of brokers without migration settings reach the controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientRoute {
    /// Some of those brokers have the forwarding agent, and don't list the controller.
    Forwarded,
    /// All of them list it.
    Relayed,
    /// Not all have been asked, for example because the leader is new. The list stays as it is.
    Unknown,
}

/// The records that bring the log's list of controllers up to date. Controller `active` is listed while the cluster has
/// brokers of both kinds and clients are relayed. Any other controller is removed. `relays` has the addresses of `active` by the name of
/// the brokers' listener; it is empty if the controller has no relay listeners.
///
/// The controller is listed only at those listeners. At the others, brokers in ZooKeeper mode give a broker's address
/// for it. We don't copy that, because clients that check a node's id (KIP-1242) could then never finish a request that
/// goes to all brokers.
pub fn list_controller(
    image: &MetadataImage,
    active: NodeId,
    relays: &BTreeMap<String, ListenerEndpoint>,
    route: ClientRoute,
) -> Vec<MetadataRecord> {
    let is_relayed = match route {
        ClientRoute::Forwarded => false,
        ClientRoute::Relayed => true,
        ClientRoute::Unknown => image.cluster().listed_controllers().next().is_some(),
    };
    let mut wanted = None;
    if is_relayed && !relays.is_empty() && has_brokers_of_both_kinds(image) {
        let mut listing = BrokerRegistration::from(&RegisterBrokerRecord::default());
        listing.epoch = LISTED_CONTROLLER_EPOCH;
        listing.endpoints.clone_from(relays);
        listing.fenced = false;
        wanted = Some(listing);
    }

    let stale = image.cluster().unlist_controllers().filter(|record| record.broker_id != active || wanted.is_none());
    let mut records: Vec<_> = stale.map(MetadataRecord::from).collect();
    let Some(wanted) = wanted else { return records };

    let is_listed = image.cluster().listed_controllers().any(|(id, listed)| id == active && **listed == wanted);
    if !is_listed {
        let version = image.metadata_version_or_lowest().register_broker_record_version();
        records.push(wanted.to_record(active, version).into());
    }
    records
}

/// Whether a migration has both brokers in KRaft mode and running brokers without migration settings.
fn has_brokers_of_both_kinds(image: &MetadataImage) -> bool {
    let brokers = || image.cluster().brokers().map(|(_, broker)| broker);
    image.zk_migration_state() == ZkMigrationState::Migration
        && brokers().any(|broker| !broker.is_migrating_zk_broker)
        && brokers().any(|broker| !broker.fenced && watched_czxid(broker.incarnation_id).is_some())
}

#[cfg(test)]
mod tests {
    use broker_registry::watched_incarnation;
    use metadata_core::image::MetadataDelta;

    use super::*;
    use crate::testkit::{broker, image, then};

    const FIRST: NodeId = NodeId(3000);
    const SUCCESSOR: NodeId = NodeId(3001);

    fn old(fenced: bool) -> RegisterBrokerRecord {
        RegisterBrokerRecord {
            is_migrating_zk_broker: true,
            incarnation_id: watched_incarnation(7),
            fenced,
            ..broker(1)
        }
    }

    fn relays() -> BTreeMap<String, ListenerEndpoint> {
        [("A".to_owned(), ListenerEndpoint { host: "c".into(), port: 1, security_protocol: 0 })].into()
    }

    fn with_first_listed() -> MetadataImage {
        let half_way = image(ZkMigrationState::Migration, [old(false).into(), broker(2).into()]);
        then(&half_way, &list_controller(&half_way, FIRST, &relays(), ClientRoute::Relayed))
    }

    #[test]
    fn only_the_active_controller_is_listed_and_only_half_way() {
        let with_settings = RegisterBrokerRecord { is_migrating_zk_broker: true, ..broker(1) };
        let returned = RegisterBrokerRecord { broker_id: NodeId(2), ..old(false) };
        let rows: [(&str, MetadataRecord, _, bool); 7] = [
            ("both kinds still run", broker(2).into(), relays(), true),
            ("it has no relays", broker(2).into(), BTreeMap::new(), false),
            ("the last old broker has stopped", old(true).into(), relays(), false),
            ("it is back in KRaft mode", broker(1).into(), relays(), false),
            ("it has migration settings", with_settings.into(), relays(), false),
            ("the only new broker has gone back", returned.into(), relays(), false),
            ("the migration has ended", ZkMigrationState::PostMigration.to_record().into(), relays(), false),
        ];
        for (what, event, relays, is_listed) in rows {
            let before = then(&with_first_listed(), &[event]);
            for active in [FIRST, SUCCESSOR] {
                let after = then(&before, &list_controller(&before, active, &relays, ClientRoute::Relayed));
                let listed: Vec<_> = after.cluster().listed_controllers().map(|(id, _)| id).collect();
                assert_eq!(listed, Vec::from_iter(is_listed.then_some(active)), "{what}");
                assert_eq!(list_controller(&after, active, &relays, ClientRoute::Relayed), [], "{what}");
            }
        }
    }

    #[test]
    fn no_controller_is_listed_while_brokers_forward_and_a_new_leader_waits_until_it_knows() {
        let unlisted = image(ZkMigrationState::Migration, [old(false).into(), broker(2).into()]);
        for (before, route, is_listed) in [
            (with_first_listed(), ClientRoute::Forwarded, false),
            (with_first_listed(), ClientRoute::Unknown, true),
            (unlisted.clone(), ClientRoute::Forwarded, false),
            (unlisted, ClientRoute::Unknown, false),
        ] {
            let after = then(&before, &list_controller(&before, SUCCESSOR, &relays(), route));
            let listed = Vec::from_iter(after.cluster().listed_controllers().map(|(id, _)| id));
            assert_eq!(listed, Vec::from_iter(is_listed.then_some(SUCCESSOR)), "{route:?}");
        }
    }

    #[test]
    fn a_listed_controller_is_no_broker_and_outlasts_a_snapshot() {
        let image = with_first_listed();
        assert_eq!(image.cluster().brokers().map(|(id, _)| id.0).collect::<Vec<_>>(), [1, 2]);
        let mut loaded = MetadataDelta::new(&MetadataImage::empty());
        for record in image.to_records().unwrap() {
            loaded.replay(&record.record).unwrap();
        }
        let listed: Vec<_> =
            loaded.image().cluster().listed_controllers().map(|(id, controller)| (id, controller.fenced)).collect();
        assert_eq!(listed, [(FIRST, false)]);
    }
}
