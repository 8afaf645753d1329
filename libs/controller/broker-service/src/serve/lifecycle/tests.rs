use decisions::testkit::{broker, image, partition, then};
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_wire::convert::text;
use metadata_core::record::{BrokerRegistrationChangeRecord, MetadataRecord, ZkMigrationState};

use super::*;

/// Broker 7, which leads a partition or not.
fn stands(fenced: bool, shuts_down: bool, leads: bool) -> (MetadataImage, BrokerRegistration) {
    let registered = MetadataRecord::from(broker(7));
    let leader = if leads { 7 } else { 8 };
    let image = image(ZkMigrationState::None, [registered, partition(0, &[7, 8], &[7, 8], leader).into()]);
    let change = BrokerRegistrationChangeRecord {
        broker_id: NodeId(7),
        broker_epoch: BrokerEpoch(7),
        fenced: i8::from(fenced),
        in_controlled_shutdown: i8::from(shuts_down),
        ..Default::default()
    };
    let image = then(&image, &[change.into()]);
    let registered = image.cluster().broker(NodeId(7)).unwrap().as_ref().clone();
    (image, registered)
}

fn heartbeat(metadata_offset: i64, want_shutdown: bool) -> BrokerHeartbeat {
    BrokerHeartbeat {
        epoch: BrokerEpoch(7),
        metadata_offset: Offset(metadata_offset),
        want_fence: false,
        want_shutdown,
    }
}

#[test]
fn a_broker_is_told_how_it_stands() {
    // Fenced, offset, wants to shut down; expected: caught up, fenced, may shut down.
    let table = [
        (false, 9, false, (true, false, false)),
        (false, 6, false, (false, false, false)),
        (true, 7, false, (true, true, false)),
        // It may not stop before the log has it fenced.
        (false, 9, true, (true, false, false)),
        (true, 9, true, (true, true, true)),
    ];
    for (fenced, offset, wants, (caught_up, is_fenced, goes)) in table {
        let (_, registered) = stands(fenced, false, false);
        let expected = BrokerState { caught_up, fenced: is_fenced, shuts_down: goes };
        assert_eq!(BrokerState::of(&registered, &heartbeat(offset, wants)), expected, "{fenced} {offset} {wants}");
    }
}

#[test]
fn a_heartbeat_is_answered_when_what_it_asks_for_is_done() {
    use ShutdownProgress::{LeadsNothing, MayStop, MovingLeaders};
    // Offset, progress of the shutdown; fenced, shutting down, leads; expected: whether the change was made.
    let table = [
        (9, None, (true, false, false), false),
        (9, None, (false, false, false), true),
        (6, None, (true, false, false), true),
        (9, Some(MovingLeaders), (false, false, true), false),
        (9, Some(MovingLeaders), (false, true, true), false),
        (9, Some(MovingLeaders), (false, true, false), true),
        (9, Some(MovingLeaders), (true, false, true), true),
        (9, Some(LeadsNothing(Offset(3))), (false, true, false), true),
        (9, Some(MayStop), (false, true, false), false),
        (9, Some(MayStop), (true, true, false), true),
    ];
    for (offset, departure, (fenced, shuts_down, leads), done) in table {
        let (image, registered) = stands(fenced, shuts_down, leads);
        let heartbeat = heartbeat(offset, departure.is_some());
        let got = is_heartbeat_settled(&heartbeat, departure, &registered, &image, NodeId(7));
        assert_eq!(got, done, "{departure:?} {fenced} {shuts_down} {leads}");
    }
}

#[test]
fn a_listener_or_a_feature_that_is_named_twice_is_no_registration() {
    let listener = |name: &str| Listener::default().with_name(text(name)).with_host(text("h")).with_port(9092);
    let feature = |name: &str| Feature::default().with_name(text(name)).with_max_supported_version(21);
    let request = BrokerRegistrationRequest::default()
        .with_broker_id(kafka_protocol::messages::BrokerId(3))
        .with_listeners(vec![listener("A"), listener("B")])
        .with_features(vec![feature("metadata.version")]);
    let asked_for = convert_registration(&request).unwrap();
    assert_eq!((asked_for.id, asked_for.listeners.len()), (NodeId(3), 2));
    let twice = request.clone().with_listeners(vec![listener("A"), listener("A")]);
    assert_eq!(convert_registration(&twice).unwrap_err(), KafkaError::InvalidRegistration);
    let twice = request.with_features(vec![feature("f"), feature("f")]);
    assert_eq!(convert_registration(&twice).unwrap_err(), KafkaError::InvalidRegistration);
}
