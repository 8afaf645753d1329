use metadata_core::record::{MetadataRecord, ZkMigrationState};
use metadata_core::uuid::Uuid;

use super::*;
use crate::review::NoReview;
use crate::testkit::{image, then};

fn entry(name: &str, pattern_type: i8, principal: &str) -> AccessControlEntry {
    AccessControlEntry {
        pattern: ResourcePattern { resource_type: 2, name: name.into(), pattern_type },
        principal: principal.into(),
        host: "*".into(),
        operation: 3,
        permission_type: 3,
    }
}

fn id(number: u64) -> AclId {
    AclId(Uuid::from_u64_pair(6, number))
}

fn with(entries: &[AccessControlEntry]) -> MetadataImage {
    let records = (0..).map(id).zip(entries).map(|(id, entry)| MetadataRecord::from(entry.to_record(id)));
    image(ZkMigrationState::Migration, records)
}

#[test]
fn an_entry_that_is_there_is_not_made_again() {
    let before = with(&[entry("orders", 3, "User:alice")]);
    let new = entry("orders", 4, "User:alice");
    let wanted = [(id(10), entry("orders", 3, "User:alice")), (id(11), new.clone()), (id(12), new)];
    let decided = create(&before, &wanted, &NoReview);
    assert!(decided.answer.iter().all(Result::is_ok));
    assert_eq!(then(&before, &decided.records).acls().len(), 2);
}

#[test]
fn an_entry_that_can_not_be_is_refused_alone() {
    let good = || entry("orders", 3, "User:alice");
    let pattern = |resource_type, name: &str, pattern_type| AccessControlEntry {
        pattern: ResourcePattern { resource_type, name: name.into(), pattern_type },
        ..good()
    };
    let bad = [
        pattern(0, "orders", 3),
        pattern(1, "orders", 3),
        pattern(8, "orders", 3),
        pattern(2, "", 3),
        pattern(2, "orders", 1),
        pattern(2, "orders", 2),
        pattern(4, "my-cluster", 3),
        AccessControlEntry { operation: 1, ..good() },
        AccessControlEntry { operation: 15, ..good() },
        AccessControlEntry { permission_type: 1, ..good() },
        AccessControlEntry { host: "".into(), ..good() },
        entry("orders", 3, "alice"),
    ];
    let mut wanted: Vec<_> = (0..).map(id).zip(bad).collect();
    let count = wanted.len();
    wanted.push((id(99), pattern(4, "kafka-cluster", 3)));
    let decided = create(&with(&[]), &wanted, &NoReview);
    let errors = decided
        .answer
        .iter()
        .filter(|result| result.as_ref().is_err_and(|refusal| refusal.error == KafkaError::InvalidRequest));
    assert_eq!((errors.count(), decided.records.len()), (count, 1));
}

#[test]
fn filters_mean_what_kafkas_mean() {
    let all = [
        entry("orders", 3, "User:alice"),
        entry("ord", 4, "User:alice"),
        entry("*", 3, "User:bob"),
        entry("orders-2", 3, "User:bob"),
    ];
    let image = with(&all);
    let any = AclFilter {
        resource_type: 1,
        resource_name: None,
        pattern_type: 1,
        principal: None,
        host: None,
        operation: 1,
        permission_type: 1,
    };
    let named = |name: &str, pattern_type| AclFilter { resource_name: Some(name.into()), pattern_type, ..any.clone() };
    let table: [(AclFilter, &[usize]); 10] = [
        (any.clone(), &[0, 1, 2, 3]),
        (AclFilter { resource_type: 3, ..any.clone() }, &[]),
        (AclFilter { pattern_type: 4, ..any.clone() }, &[1]),
        (AclFilter { principal: Some("User:bob".into()), ..any.clone() }, &[2, 3]),
        (AclFilter { operation: 4, ..any.clone() }, &[]),
        (AclFilter { host: Some("10.0.0.1".into()), ..any.clone() }, &[]),
        (named("orders", 3), &[0]),
        (named("orders", 2), &[0, 1, 2]),
        (named("ord", 1), &[1]),
        (named("ord", 3), &[]),
    ];
    for (at, (filter, expected)) in table.into_iter().enumerate() {
        let decided = delete(&image, &[filter], &NoReview);
        let mut gone = decided.answer[0].clone().unwrap();
        gone.sort();
        let mut expected: Vec<_> = expected.iter().map(|at| all[*at].clone()).collect();
        expected.sort();
        assert_eq!(gone, expected, "row {at}");
        assert_eq!(then(&image, &decided.records).acls().len(), all.len() - gone.len());
    }
    // Two filters that match the same entry both report it, and it is deleted once.
    let twice = delete(&image, &[named("orders", 3), named("orders", 3)], &NoReview);
    assert_eq!((twice.records.len(), twice.answer.iter().flatten().map(Vec::len).sum::<usize>()), (1, 2));
    for unknown in [AclFilter { resource_type: 0, ..any.clone() }, AclFilter { operation: 0, ..any }] {
        assert!(delete(&image, &[unknown], &NoReview).answer[0].is_err());
    }
}
