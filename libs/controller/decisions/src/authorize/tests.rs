use metadata_core::id::AclId;
use metadata_core::image::MetadataImage;
use metadata_core::record::{MetadataRecord, ZkMigrationState};
use metadata_core::uuid::Uuid;

use super::*;
use crate::testkit::image;

/// Permission, principal, host, operation, pattern type, name.
type Rule<'a> = (PermissionType, &'a str, &'a str, Operation, PatternType, &'a str);

fn with(rules: &[Rule<'_>]) -> MetadataImage {
    let entry = |(permission, principal, host, operation, pattern, name): &Rule<'_>| AccessControlEntry {
        pattern: ResourcePattern {
            resource_type: ResourceType::Topic.code(),
            name: (*name).into(),
            pattern_type: pattern.code(),
        },
        principal: (*principal).into(),
        host: (*host).into(),
        operation: operation.code(),
        permission_type: permission.code(),
    };
    let ids = (0..).map(|number| AclId(Uuid::from_u64_pair(6, number)));
    image(ZkMigrationState::None, ids.zip(rules).map(|(id, rule)| MetadataRecord::from(entry(rule).to_record(id))))
}

fn alice_may(rules: &[Rule<'_>], operation: Operation, topic: &str) -> bool {
    let host = "10.0.0.7".parse().unwrap();
    AclAuthorizer::default().allows(
        with(rules).acls(),
        &KafkaPrincipal::user("alice"),
        host,
        &AclAction::on_topic(operation, topic),
    )
}

#[test]
fn what_is_allowed_and_what_is_denied() {
    use Operation::*;
    use PatternType::{Literal, Prefixed};
    use PermissionType::{Allow, Deny};
    const A: &str = "User:alice";
    let table: &[(&[Rule<'_>], Operation, &str, bool)] = &[
        (&[], Read, "orders", false),
        (&[(Allow, A, "*", Read, Literal, "orders")], Read, "orders", true),
        (&[(Allow, A, "*", Read, Literal, "orders")], Write, "orders", false),
        (&[(Allow, A, "*", Read, Literal, "orders")], Read, "orders2", false),
        (&[(Allow, "User:bob", "*", Read, Literal, "orders")], Read, "orders", false),
        (&[(Allow, "User:*", "*", Read, Literal, "orders")], Read, "orders", true),
        (&[(Allow, A, "10.0.0.7", Read, Literal, "orders")], Read, "orders", true),
        (&[(Allow, A, "10.0.0.8", Read, Literal, "orders")], Read, "orders", false),
        (&[(Allow, A, "*", All, Literal, "*")], Alter, "orders", true),
        (&[(Allow, A, "*", Read, Prefixed, "ord")], Read, "orders", true),
        (&[(Allow, A, "*", Read, Prefixed, "orders")], Read, "orders", true),
        (&[(Allow, A, "*", Read, Prefixed, "orders-")], Read, "orders", false),
        (&[(Allow, A, "*", Read, Prefixed, "ä")], Read, "äb", true),
        // Some operations imply others, if they are allowed.
        (&[(Allow, A, "*", Read, Literal, "orders")], Describe, "orders", true),
        (&[(Allow, A, "*", Alter, Literal, "orders")], Describe, "orders", true),
        (&[(Allow, A, "*", Create, Literal, "orders")], Describe, "orders", false),
        (&[(Allow, A, "*", AlterConfigs, Literal, "orders")], DescribeConfigs, "orders", true),
        // A deny entry takes precedence, however it matches, and denies nothing else.
        (&[(Allow, A, "*", All, Literal, "orders"), (Deny, A, "*", Read, Prefixed, "o")], Read, "orders", false),
        (&[(Allow, A, "*", All, Literal, "orders"), (Deny, A, "*", All, Literal, "*")], Read, "orders", false),
        (&[(Allow, A, "*", All, Literal, "orders"), (Deny, A, "*", Read, Literal, "orders")], Describe, "orders", true),
        (&[(Allow, A, "*", All, Literal, "orders"), (Deny, "User:bob", "*", All, Literal, "*")], Read, "orders", true),
    ];
    for (at, (rules, operation, topic, expected)) in table.iter().enumerate() {
        assert_eq!(alice_may(rules, *operation, topic), *expected, "row {at}");
    }
}

#[test]
fn super_users_may_everything_and_the_rest_what_no_entry_is_about_if_that_is_said() {
    let rule = (PermissionType::Deny, "User:*", "*", Operation::All, PatternType::Literal, "*");
    let host = "10.0.0.7".parse().unwrap();
    let alice = KafkaPrincipal::user("alice");
    let read = AclAction::on_topic(Operation::Read, "orders");
    let admin = AclAuthorizer { super_users: [alice.clone()].into(), ..AclAuthorizer::default() };
    assert!(admin.allows(with(&[rule]).acls(), &alice, host, &read));
    let open = AclAuthorizer { allow_everyone_if_no_acl_found: true, ..AclAuthorizer::default() };
    assert!(open.allows(with(&[]).acls(), &alice, host, &read));
    let other = (PermissionType::Allow, "User:bob", "*", Operation::Read, PatternType::Literal, "orders");
    assert!(!open.allows(with(&[other]).acls(), &alice, host, &read), "an entry is about it");
    assert!(open.allows(with(&[other]).acls(), &alice, host, &AclAction::on_cluster(Operation::Alter)));
}

#[test]
fn hosts_are_compared_as_kafka_writes_them() {
    let table = [
        ("10.0.0.7", "10.0.0.7"),
        ("::ffff:10.0.0.7", "10.0.0.7"),
        ("2001:db8::7", "2001:db8:0:0:0:0:0:7"),
        ("::1", "0:0:0:0:0:0:0:1"),
    ];
    for (address, written) in table {
        assert_eq!(format_java_host_address(address.parse().unwrap()), written);
    }
}

#[test]
fn a_denial_for_all_users_also_covers_other_kinds_of_principal() {
    let allowed = (PermissionType::Allow, "Service:x", "*", Operation::Read, PatternType::Literal, "orders");
    let denied = (PermissionType::Deny, "User:*", "*", Operation::Read, PatternType::Literal, "orders");
    let service = KafkaPrincipal { kind: "Service".into(), name: "x".into() };
    for (rules, may) in [(&[allowed][..], true), (&[allowed, denied], false)] {
        let read = AclAction::on_topic(Operation::Read, "orders");
        let host = "10.0.0.7".parse().unwrap();
        assert_eq!(AclAuthorizer::default().allows(with(rules).acls(), &service, host, &read), may);
    }
}

proptest::proptest! {
    #[test]
    fn the_patterns_that_are_found_are_those_that_match(
        named in proptest::collection::vec(("[aä*]{1,4}", proptest::bool::ANY), 0..24),
        topic in "[aä*]{0,5}",
    ) {
        let kind = |is_prefix| if is_prefix { PatternType::Prefixed } else { PatternType::Literal };
        let rules = named.iter().map(|(name, is_prefix)| {
            (PermissionType::Allow, ANY_USER, "*", Operation::Read, kind(*is_prefix), &**name)
        });
        let image = with(&rules.collect::<Vec<_>>());
        let matches = |pattern: &&ResourcePattern| match PatternType::from_code(pattern.pattern_type) {
            Some(PatternType::Prefixed) => topic.starts_with(&*pattern.name),
            _ => [&*topic, WILDCARD].contains(&&*pattern.name),
        };
        let mut found = matching_patterns(image.acls(), &AclAction::on_topic(Operation::Read, &topic));
        found.sort();
        assert_eq!(found, image.acls().patterns().filter(matches).collect::<Vec<_>>());
        let on_cluster = AclAction { name: &topic, ..AclAction::on_cluster(Operation::Read) };
        assert!(matching_patterns(image.acls(), &on_cluster).is_empty());
    }
}
