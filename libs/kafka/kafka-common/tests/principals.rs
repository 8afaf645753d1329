//! Principals in Kafka's notation.

#![cfg(test)]

use kafka_common::*;

#[test]
fn a_name_may_have_colons_and_a_kind_may_not() {
    let read = |text: &str| text.parse::<KafkaPrincipal>();
    assert_eq!(read("User:alice"), Ok(KafkaPrincipal::user("alice")));
    assert_eq!(read("User:CN=a:b,O=c").unwrap().to_string(), "User:CN=a:b,O=c");
    assert_eq!(read("Group:x").map(|principal| principal.is_user()), Ok(false));
    for none in ["", "alice", ":alice", "User:"] {
        assert!(read(none).is_err(), "{none}");
    }
}
