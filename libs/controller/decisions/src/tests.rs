//! Strings that no log can hold, in requests of clients.

use std::collections::BTreeSet;

use kafka_common::KafkaPrincipal;
use metadata_core::codec::STRING_BYTES_MAX;
use metadata_core::id::{AclId, TimestampMs};
use metadata_core::image::{AccessControlEntry, ConfigResource, ResourcePattern};
use metadata_core::record::ZkMigrationState;
use metadata_core::uuid::Uuid;

use super::testkit::image;
use super::*;
use crate::review::NoReview;

type Outcome = Result<(), KafkaError>;

fn first<T>(decided: ControllerResult<Vec<Result<T, ApiError>>>) -> (Outcome, usize) {
    let outcome = decided.answer.into_iter().next().unwrap();
    (outcome.map(drop).map_err(|refused| refused.error), decided.records.len())
}

fn config(image: &MetadataImage, text: &str) -> (Outcome, usize) {
    let name = "leader.replication.throttled.replicas".to_owned();
    let ops = vec![(name, alter_configs::ConfigOp::Set(text.to_owned()))];
    let wanted =
        alter_configs::ConfigAlteration { resource: ConfigResource::topic("orders"), ops, replaces_all: false };
    first(alter_configs::alter_configs(image, &Default::default(), &BTreeSet::new(), &[wanted], &NoReview))
}

fn quota(image: &MetadataImage, text: &str) -> (Outcome, usize) {
    let entity = vec![("user".to_owned(), Some(text.to_owned()))];
    let wanted = quotas::QuotaAlteration { entity, ops: vec![("producer_byte_rate".to_owned(), Some(1.0))] };
    first(quotas::alter(image, &[wanted], &NoReview))
}

fn user(image: &MetadataImage, text: &str) -> (Outcome, usize) {
    let user = text.to_owned();
    let salt = vec![1];
    let salted_password = vec![2; 32];
    let wanted = scram::ScramUpsertion { user, mechanism: 1, iterations: 4096, salt, salted_password };
    let ControllerResult { records, answer } = scram::alter(image, &[], &[wanted], &NoReview);
    first(ControllerResult { records, answer: answer.into_values().collect() })
}

fn entry(image: &MetadataImage, name: &str, principal: &str, host: &str) -> (Outcome, usize) {
    let pattern = ResourcePattern { resource_type: 2, name: name.into(), pattern_type: 3 };
    let principal = format!("User:{principal}").into();
    let host = host.into();
    let entry = AccessControlEntry { pattern, principal, host, operation: 3, permission_type: 3 };
    first(acls::create(image, &[(AclId(Uuid::from_u64_pair(6, 1)), entry)], &NoReview))
}

fn token(image: &MetadataImage, text: &str) -> (Outcome, usize) {
    let wanted = tokens::TokenRequest {
        owner: KafkaPrincipal::user("alice"),
        requester: KafkaPrincipal::user("alice"),
        renewers: vec![KafkaPrincipal::user(text)],
        max_lifetime: None,
    };
    let settings = tokens::TokenSettings::new(*b"key");
    match tokens::create(image, Some(&settings), TimestampMs(1), "a-token", &wanted) {
        Ok(decided) => (Ok(()), decided.records.len()),
        Err(error) => (Err(error), 0),
    }
}

#[test]
fn what_is_longer_than_a_log_can_hold_is_refused_whatever_it_is_about() {
    type Ask = fn(&MetadataImage, &str) -> (Outcome, usize);
    // Columns: the case, the request, the bytes that are added to the client's string, and Kafka's error.
    let cases: [(&str, Ask, usize, KafkaError); 7] = [
        ("a config", config, 0, KafkaError::InvalidConfig),
        ("a quota's user", quota, 0, KafkaError::InvalidRequest),
        ("a user with a credential", user, 0, KafkaError::InvalidRequest),
        ("an entry's resource", |image, text| entry(image, text, "a", "*"), 0, KafkaError::InvalidRequest),
        ("an entry's principal", |image, text| entry(image, "t", text, "*"), "User:".len(), KafkaError::InvalidRequest),
        ("an entry's host", |image, text| entry(image, "t", "a", text), 0, KafkaError::InvalidRequest),
        ("a token's renewer", token, "User:".len(), KafkaError::InvalidRequest),
    ];
    let image = image(ZkMigrationState::Migration, []);
    for (what, ask, added, error) in cases {
        let longest = "1".repeat(STRING_BYTES_MAX - added);
        // A list must contain replicas.
        let longest = if what == "a config" { format!("{}1:1", "1:1,".repeat(8_191)) } else { longest };
        assert!(longest.len() + added <= STRING_BYTES_MAX);
        assert_eq!(ask(&image, &longest), (Ok(()), 1), "{what}");
        let more = if what == "a config" { format!("{longest},1:1") } else { format!("{longest}1") };
        assert_eq!(ask(&image, &more), (Err(error), 0), "{what}");
    }
}
