use metadata_core::record::ZkMigrationState;

use super::*;
use crate::review::NoReview;
use crate::testkit::{image, then};

fn upsert(user: &str) -> ScramUpsertion {
    ScramUpsertion { user: user.into(), mechanism: 1, iterations: 4096, salt: vec![1], salted_password: vec![2; 32] }
}

fn delete(user: &str) -> ScramDeletion {
    ScramDeletion { user: user.into(), mechanism: 1 }
}

fn hex(text: &str) -> Vec<u8> {
    text.as_bytes().chunks(2).map(|two| u8::from_str_radix(std::str::from_utf8(two).unwrap(), 16).unwrap()).collect()
}

/// Derived from the exchange that RFC 7677, section 3, prints: password `pencil`, 4096 iterations; the server's
/// signature there belongs to this server key.
#[test]
fn keys_are_those_of_the_rfc() {
    let salted = hex("c4a49510323ab4f952cac1fa99441939e78ea74d6be81ddf7096e87513dc615d");
    let (stored, server) = ScramMechanism::Sha256.keys(&salted);
    assert_eq!(stored, hex("586e5df283e6dceb5c3e791d8b8528ec191e664045ce971792e2e6b5bb13e2a6"));
    assert_eq!(server, hex("c1f3cbc1c13a9d35a14c0990eed97629ea225863e566a4314ab99f3f00e5d9d5"));
    assert_eq!(ScramMechanism::Sha512.keys(&[7; 64]).0.len(), 64);
}

#[test]
fn credentials_come_change_and_go() {
    let empty = image(ZkMigrationState::Migration, []);
    let made = alter(&empty, &[], &[upsert("alice"), upsert("bob")], &NoReview);
    assert!(made.answer.values().all(Result::is_ok), "{:?}", made.answer);
    let two = then(&empty, &made.records);
    let other = ScramUpsertion { iterations: 8192, ..upsert("bob") };
    let changed = alter(&two, &[delete("alice")], &[other], &NoReview);
    let one = then(&two, &changed.records);
    assert_eq!(one.scram().len(), 1);
    assert_eq!(one.scram()[&credential_key("bob", ScramMechanism::Sha256)].iterations, 8192);
}

#[test]
fn what_can_not_be_changes_nothing_and_keeps_no_other_from_being_changed() {
    let empty = image(ZkMigrationState::Migration, []);
    use KafkaError::*;
    let table = [
        (upsert(""), UnacceptableCredential),
        (ScramUpsertion { iterations: 4095, ..upsert("a") }, UnacceptableCredential),
        (ScramUpsertion { iterations: 16_385, ..upsert("a") }, UnacceptableCredential),
        (ScramUpsertion { salt: Vec::new(), ..upsert("a") }, UnacceptableCredential),
        (ScramUpsertion { salted_password: Vec::new(), ..upsert("a") }, UnacceptableCredential),
        (ScramUpsertion { mechanism: 0, ..upsert("a") }, UnsupportedSaslMechanism),
        (ScramUpsertion { mechanism: 3, ..upsert("a") }, UnsupportedSaslMechanism),
    ];
    for (at, (bad, error)) in table.into_iter().enumerate() {
        let user = bad.user.clone();
        let decided = alter(&empty, &[], &[bad, upsert("good")], &NoReview);
        assert_eq!(decided.answer[&user].as_ref().unwrap_err().error, error, "row {at}");
        assert_eq!((decided.records.len(), &decided.answer["good"]), (1, &Ok(())), "row {at}");
    }
    let missing = alter(&empty, &[delete("nobody")], &[], &NoReview);
    assert_eq!(missing.answer["nobody"].as_ref().unwrap_err().error, ResourceNotFound);
}

/// `AlterUserScramCredentialsRequestTest`.
#[test]
fn the_first_error_of_a_user_stands_and_two_changes_are_one_too_many() {
    let empty = image(ZkMigrationState::Migration, []);
    let there = then(&empty, &alter(&empty, &[], &[upsert("a")], &NoReview).records);
    let unknown = |user: &str| ScramDeletion { mechanism: 9, ..delete(user) };
    let few = ScramUpsertion { iterations: 1, ..upsert("a") };
    use KafkaError::*;
    let table: [(&[ScramDeletion], &[ScramUpsertion], &str, KafkaError); 6] = [
        (&[delete("a")], &[upsert("a")], "a", DuplicateResource),
        (&[], &[upsert("b"), upsert("b")], "b", DuplicateResource),
        (&[delete("a"), delete("a"), delete("a")], &[], "a", DuplicateResource),
        (&[unknown("a")], &[upsert("a")], "a", UnsupportedSaslMechanism),
        (&[delete("")], &[upsert("")], "", UnacceptableCredential),
        (&[delete("a")], &[few], "a", DuplicateResource),
    ];
    for (at, (deletions, upsertions, user, error)) in table.into_iter().enumerate() {
        let decided = alter(&there, deletions, upsertions, &NoReview);
        assert_eq!(decided.answer[user].as_ref().unwrap_err().error, error, "row {at}");
        assert_eq!((decided.answer.len(), decided.records.len()), (1, 0), "row {at}");
    }
}

#[test]
fn a_salted_password_may_have_any_length() {
    let short = ScramUpsertion { salted_password: b"saltedPassword".to_vec(), ..upsert("a") };
    assert_eq!(alter(&image(ZkMigrationState::Migration, []), &[], &[short], &NoReview).answer["a"], Ok(()));
}

#[test]
fn nothing_shows_a_password() {
    let shown = format!("{:?}", ScramUpsertion { salted_password: vec![219; 32], salt: vec![218], ..upsert("alice") });
    assert!(shown.contains("alice") && !shown.contains("219") && !shown.contains("218"), "{shown}");
}
