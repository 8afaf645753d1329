use metadata_core::record::ZkMigrationState;

use super::*;
use crate::review::NoReview;
use crate::testkit::{image, then};

type Entity<'a> = &'a [(&'a str, Option<&'a str>)];

fn wanted(entity: Entity<'_>, ops: &[(&str, Option<f64>)]) -> QuotaAlteration {
    QuotaAlteration {
        entity: entity.iter().map(|(kind, name)| ((*kind).into(), name.map(Into::into))).collect(),
        ops: ops.iter().map(|(key, value)| ((*key).into(), *value)).collect(),
    }
}

#[test]
fn quotas_are_set_changed_and_removed() {
    let empty = image(ZkMigrationState::Migration, []);
    let alice: Entity<'_> = &[("user", Some("alice")), ("client-id", None)];
    let set = alter(
        &empty,
        &[wanted(alice, &[("producer_byte_rate", Some(1024.0)), ("request_percentage", Some(0.5))])],
        &NoReview,
    );
    assert_eq!(set.answer, [Ok(())]);
    let one = then(&empty, &set.records);
    let again =
        alter(&one, &[wanted(alice, &[("producer_byte_rate", Some(1024.0)), ("request_percentage", None)])], &NoReview);
    assert_eq!(again.records.len(), 1, "an unchanged value is not written again");
    let entity = QuotaEntity::of([("client-id", None), ("user", Some("alice"))]);
    assert_eq!(then(&one, &again.records).quotas()[&entity].len(), 1);
    let absent = alter(&empty, &[wanted(alice, &[("producer_byte_rate", None)])], &NoReview);
    assert_eq!((absent.answer, absent.records.len()), (vec![Ok(())], 0), "removing an absent quota succeeds");
}

#[test]
fn what_can_not_be_changes_nothing() {
    let image = image(ZkMigrationState::Migration, []);
    let alice: Entity<'_> = &[("user", Some("alice"))];
    let address: Entity<'_> = &[("ip", Some("10.0.0.1"))];
    let rate = |value| [("producer_byte_rate", Some(value))];
    let bad = [
        wanted(&[], &rate(1.0)),
        wanted(&[("user", Some("")), ("client-id", Some("a"))], &rate(1.0)),
        wanted(&[("user", Some("a")), ("user", Some("b"))], &rate(1.0)),
        wanted(&[("group", Some("a"))], &rate(1.0)),
        wanted(&[("ip", Some("10.0.0.1")), ("user", None)], &[("connection_creation_rate", Some(1.0))]),
        wanted(&[("ip", Some("no address"))], &[("connection_creation_rate", Some(1.0))]),
        wanted(address, &rate(1.0)),
        wanted(alice, &[("connection_creation_rate", Some(1.0))]),
        wanted(alice, &[("no_such_quota", Some(1.0))]),
        wanted(alice, &rate(0.0)),
        wanted(alice, &rate(-1.0)),
        wanted(alice, &rate(1.5)),
        wanted(alice, &rate(f64::NAN)),
        wanted(alice, &rate(f64::INFINITY)),
        wanted(alice, &rate(1e19)),
        wanted(address, &[("connection_creation_rate", Some(3e9))]),
        wanted(alice, &[("producer_byte_rate", Some(1.0)), ("producer_byte_rate", None)]),
    ];
    for (at, bad) in bad.into_iter().enumerate() {
        let decided = alter(&image, &[bad], &NoReview);
        assert!(decided.records.is_empty(), "row {at}");
        assert_eq!(decided.answer[0].as_ref().unwrap_err().error, KafkaError::InvalidRequest, "row {at}");
    }
    let twice = alter(&image, &[wanted(alice, &rate(1.0)), wanted(alice, &rate(2.0))], &NoReview);
    assert!(twice.records.is_empty() && twice.answer.iter().all(Result::is_err));
}
