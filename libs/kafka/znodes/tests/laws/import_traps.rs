//! What an import must notice, one case per test.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

use metadata_core::id::{NodeId, PartitionEpoch, ZkControllerEpoch};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{MetadataRecord, VersionedRecord};
use proptest::prelude::*;
use znodes::import::{
    ImportConcern, ImportContext, ImportError, ImportRemedy, ImportResult, PROBLEMS_KEPT_MAX, ZnodeImporter,
    import_tree,
};
use znodes::znode::password::PasswordSecret;
use znodes::znode::{Znode, password};

use crate::edits::{Editor, edits};
use crate::kafka_tree::{Choices, KafkaTree};
use crate::normal::normal;
use crate::remedies::repaired;

type Result = std::result::Result<(Vec<VersionedRecord>, ImportResult), ImportError>;

fn tree(znodes: &[(&str, &str)]) -> BTreeMap<String, Znode> {
    let znode = |data: &str| if data.is_empty() { Znode::container() } else { Znode::new(data.to_owned(), 5.into()) };
    znodes.iter().map(|(path, data)| ((*path).to_owned(), znode(data))).collect()
}

fn context() -> ImportContext {
    ImportContext {
        secret: Some(PasswordSecret::new("encoder-secret")),
        metadata_version: MetadataVersion::LATEST_PRODUCTION,
    }
}

fn import(znodes: &[(&str, &str)]) -> Result {
    import_tree(&tree(znodes), context())
}

/// The only problem of an import: its path and its text.
fn problem(result: Result) -> (String, String) {
    let error = result.unwrap_err();
    assert_eq!(error.problem_count, 1, "{error:?}");
    (error.problems[0].path.clone(), error.problems[0].to_string())
}

fn names(records: &[VersionedRecord]) -> Vec<&'static str> {
    records.iter().map(|record| record.record.name()).collect()
}

const STATE: &str = r#"{"version":1,"leader":2,"leader_epoch":14,"controller_epoch":7,"isr":[2,1]}"#;
const TOPIC: &str = r#"{"version":3,"topic_id":"AQIDBAUGBwieN3m5f0p8FQ","partitions":{"0":[1,2]},"adding_replicas":{},"removing_replicas":{}}"#;
const CREDENTIAL: &str = "salt=c2FsdA==,stored_key=a2V5MQ==,server_key=a2V5Mg==,iterations=8192";

fn config(properties: &[(&str, &str)]) -> String {
    let map: BTreeMap<&str, &str> = properties.iter().copied().collect();
    format!(r#"{{"version":1,"config":{}}}"#, serde_json::to_string(&map).unwrap())
}

#[test]
fn records_come_in_kafkas_order_at_version_zero() {
    let token = r#"{"version":3,"owner":"User%3Aa","tokenRequester":"User%3Aa","renewers":[],"issueTimestamp":1,"maxTimestamp":2,"expiryTimestamp":3,"tokenId":"t"}"#;
    let acl = r#"{"version":1,"acls":[{"principal":"User:a","permissionType":"Allow","operation":"Read","host":"*"}]}"#;
    let user = config(&[("SCRAM-SHA-256", CREDENTIAL), ("request_percentage", "10.0")]);
    let quota = config(&[("request_percentage", "1.0")]);
    let (records, imported) = import(&[
        ("/brokers/topics/a", TOPIC),
        ("/brokers/topics/a/partitions/0/state", STATE),
        ("/config/topics/a", &config(&[("retention.ms", "1")])),
        ("/config/brokers/<default>", &config(&[("x", "1")])),
        ("/config/users/u", &user),
        ("/config/users/u/clients", ""),
        ("/config/users/u/clients/c", &quota),
        ("/config/clients/c", &quota),
        ("/config/ips/<default>", &config(&[("connection_creation_rate", "3")])),
        ("/latest_producer_id_block", r#"{"version":1,"broker":4,"block_start":"3000","block_end":"3999"}"#),
        ("/kafka-acl/Topic/x", acl),
        ("/kafka-acl-extended/prefixed/Group/x", acl),
        ("/delegation_token/tokens/t", token),
    ])
    .unwrap();
    let expected = [
        "TOPIC_RECORD",
        "CONFIG_RECORD",
        "PARTITION_RECORD",
        "CONFIG_RECORD",
        "USER_SCRAM_CREDENTIAL_RECORD",
        "CLIENT_QUOTA_RECORD",
        "CLIENT_QUOTA_RECORD",
        "CLIENT_QUOTA_RECORD",
        "CLIENT_QUOTA_RECORD",
        "PRODUCER_IDS_RECORD",
        "ACCESS_CONTROL_ENTRY_RECORD",
        "ACCESS_CONTROL_ENTRY_RECORD",
        "DELEGATION_TOKEN_RECORD",
    ];
    assert_eq!(names(&records), expected);
    assert!(records.iter().all(|record| record.version == 0));
    assert_eq!(imported.manifest.record_count(), 13);
    assert_eq!(imported.manifest.records["CLIENT_QUOTA_RECORD"], 4);
    assert_eq!(imported.warnings, []);

    let MetadataRecord::Config(default_broker) = &records[3].record else { panic!() };
    assert_eq!((default_broker.resource_type, default_broker.resource_name.as_str()), (4, ""));
    // The order of the entity's parts is the same as in Kafka.
    let MetadataRecord::ClientQuota(both) = &records[7].record else { panic!() };
    let parts: Vec<_> =
        both.entity.iter().map(|part| (part.entity_type.as_str(), part.entity_name.as_deref())).collect();
    assert_eq!(parts, [("user", Some("u")), ("client-id", Some("c"))]);
    // KAFKA-16411: the default entity is null in a quota, but empty in a config.
    let MetadataRecord::ClientQuota(default_ip) = &records[8].record else { panic!() };
    assert_eq!(default_ip.entity[0].entity_name, None);
}

#[test]
fn the_partition_epoch_is_the_znodes_version() {
    let (records, _) =
        import(&[("/brokers/topics/a", TOPIC), ("/brokers/topics/a/partitions/0/state", STATE)]).unwrap();
    let MetadataRecord::Partition(partition) = &records[1].record else { panic!() };
    assert_eq!(partition.partition_epoch, PartitionEpoch(5));
    assert_eq!((partition.leader, partition.leader_epoch.0), (NodeId(2), 14));
    assert!(partition.directories.is_empty());
}

/// KAFKA-15552: the block in ZooKeeper is in use.
#[test]
fn the_next_producer_id_is_the_one_after_the_block() {
    let (records, _) =
        import(&[("/latest_producer_id_block", r#"{"broker":4,"block_start":"3000","block_end":"3999"}"#)]).unwrap();
    let MetadataRecord::ProducerIds(ids) = &records[0].record else { panic!() };
    assert_eq!((ids.next_producer_id.0, ids.broker_id, ids.broker_epoch.0), (4000, NodeId(4), -1));
    assert_eq!(import(&[("/latest_producer_id_block", "")]).unwrap().0, []);
}

/// G19: topics without an id are problems, one for each topic.
#[test]
fn all_topics_without_an_id_are_named() {
    let old = r#"{"version":2,"partitions":{"0":[1]}}"#;
    let error = import(&[("/brokers/topics/one", old), ("/brokers/topics/two", old)]).unwrap_err();
    let paths: Vec<&str> = error.problems.iter().map(|problem| problem.path.as_str()).collect();
    assert_eq!(paths, ["/brokers/topics/one", "/brokers/topics/two"]);
    assert!(error.problems[0].reason.contains("has no id"));
    assert!(
        error
            .to_string()
            .contains("2 things that can't be copied; repair them, then run again:\n  /brokers/topics/one")
    );
}

#[test]
fn two_topics_with_one_id_are_named() {
    let (path, reason) = problem(import(&[
        ("/brokers/topics/a", TOPIC),
        ("/brokers/topics/a/partitions/0/state", STATE),
        ("/brokers/topics/b", TOPIC),
        ("/brokers/topics/b/partitions/0/state", STATE),
    ]));
    assert_eq!(path, "/brokers/topics/b");
    assert!(reason.contains("\"a\" has the same id"), "{reason}");
}

/// G20: a partition that never had a state gets the one that Kafka assumes.
#[test]
fn a_missing_state_is_made_up_as_kafka_does_and_reported() {
    let (records, imported) = import(&[("/brokers/topics/a", TOPIC)]).unwrap();
    let MetadataRecord::Partition(partition) = &records[1].record else { panic!() };
    assert_eq!((partition.leader, partition.leader_epoch.0, partition.partition_epoch.0), (NodeId(1), 0, 0));
    assert_eq!(partition.isr, partition.replicas);
    assert_eq!(imported.warnings[0].path, "/brokers/topics/a/partitions/0/state");
}

/// G20: if it were imported as new, it would start again at leader epoch 0, and brokers would refuse its leaders
/// forever.
#[test]
fn a_partition_that_lost_its_state_is_named() {
    let (path, reason) = problem(import(&[("/brokers/topics/a", TOPIC), ("/brokers/topics/a/partitions/0", "")]));
    assert_eq!(path, "/brokers/topics/a/partitions/0/state");
    assert!(reason.contains("has lost its state"), "{reason}");
}

#[test]
fn states_that_no_controller_writes_are_named() {
    let cases = [
        (STATE.replace("[2,1]", "[2,-1]"), "-1 among its in-sync replicas"),
        (STATE.replace("[2,1]", "[1,1]"), "broker 1 is listed twice among its in-sync replicas"),
        (STATE.replace("14", "-5"), "`leader_epoch` is -5"),
        (STATE.replace("\"leader\":2", "\"leader\":-2"), "`leader` is -2"),
    ];
    for (state, expected) in cases {
        let (path, reason) =
            problem(import(&[("/brokers/topics/a", TOPIC), ("/brokers/topics/a/partitions/0/state", &state)]));
        assert_eq!(path, "/brokers/topics/a/partitions/0/state");
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn a_leader_or_an_in_sync_replica_that_is_no_replica_is_copied_and_reported() {
    let cases = [
        (STATE.to_owned(), &[][..]),
        (STATE.replace("\"leader\":2", "\"leader\":-1"), &[]),
        (STATE.replace("\"leader\":2", "\"leader\":3"), &["broker 3"]),
        (STATE.replace("[2,1]", "[2,5,4]"), &["broker 4", "broker 5"]),
    ];
    for (state, expected) in cases {
        let (records, imported) =
            import(&[("/brokers/topics/a", TOPIC), ("/brokers/topics/a/partitions/0/state", &state)]).unwrap();
        assert_eq!(records.len(), 2);
        assert_eq!(imported.warning_count, expected.len() as u64, "{state}");
        for (warning, broker) in imported.warnings.iter().zip(expected) {
            assert_eq!(warning.path, "/brokers/topics/a/partitions/0/state");
            assert!(warning.reason.starts_with(broker), "{warning}");
        }
    }
}

#[test]
fn what_is_not_looked_at_is_reported() {
    let topic = TOPIC.replace("\"adding_replicas\":{}", "\"adding_replicas\":{\"7\":[3]}");
    let (records, imported) = import(&[
        ("/brokers/topics/a", &topic),
        ("/brokers/topics/a/partitions/0/state", STATE),
        ("/kafka-acl/Topic", ""),
        ("/kafka-acl/topic/x", ""),
        ("/kafka-acl-extended/PREFIXED/Topic/x", ""),
        ("/kafka-acl-extended/prefixed/Broker/x", ""),
    ])
    .unwrap();
    assert_eq!(records.len(), 2);
    let paths: Vec<&str> = imported.warnings.iter().map(|warning| warning.path.as_str()).collect();
    let expected = [
        "/brokers/topics/a",
        "/kafka-acl-extended/PREFIXED",
        "/kafka-acl/topic",
        "/kafka-acl-extended/prefixed/Broker",
    ];
    assert_eq!(paths, expected);
    assert!(imported.warnings[0].reason.starts_with("partition 7 is being reassigned"), "{}", imported.warnings[0]);
}

#[test]
fn a_broken_state_is_no_missing_state() {
    for broken in ["{", "", r#"{"leader":1}"#] {
        let (path, _) =
            problem(import(&[("/brokers/topics/a", TOPIC), ("/brokers/topics/a/partitions/0/state", broken)]));
        assert_eq!(path, "/brokers/topics/a/partitions/0/state");
    }
}

/// KAFKA-15605.
#[test]
fn a_topic_that_is_being_deleted_is_left_out() {
    let (records, imported) =
        import(&[("/brokers/topics/a", "broken"), ("/admin/delete_topics/a", ""), ("/admin/delete_topics/b", "")])
            .unwrap();
    assert_eq!(records, []);
    assert_eq!(imported.manifest.pending_deletions, 1);
    assert_eq!(imported.warnings[0].path, "/admin/delete_topics/a");
}

#[test]
fn a_topic_is_imported_whole_or_not_at_all() {
    let bad_config = r#"{"version":1,"config":{"a":1}}"#;
    let error = import(&[
        ("/brokers/topics/a", &TOPIC.replace("[1,2]", "[1,1,-1]")),
        ("/brokers/topics/a/partitions/0/state", "{"),
        ("/config/topics/a", bad_config),
    ])
    .unwrap_err();
    let paths: Vec<&str> = error.problems.iter().map(|problem| problem.path.as_str()).collect();
    assert_eq!(paths, ["/brokers/topics/a", "/config/topics/a", "/brokers/topics/a/partitions/0/state"]);

    let mut importer = ZnodeImporter::new(context());
    let topic = Znode::new(TOPIC, 0.into());
    let state = Znode::new("{", 0.into());
    let states = BTreeMap::from([(0.into(), state)]);
    let znodes = znodes::import::TopicZnodes {
        name: "a",
        topic: Some(&topic),
        config: None,
        states: &states,
        stateless: &BTreeSet::new(),
    };
    assert_eq!(importer.import_topic(&znodes), []);
    assert_eq!(importer.manifest().record_count(), 0);
    // The replicas are still known.
    assert_eq!(importer.manifest().replicas, [NodeId(1), NodeId(2)].into());
}

#[test]
fn assignments_that_no_controller_makes_are_named() {
    let cases = [
        ("[]", "no replicas"),
        ("[1,2,1]", "broker 1 is listed twice among its replicas"),
        ("[1,-2]", "-2 among its replicas"),
    ];
    for (replicas, expected) in cases {
        let topic = TOPIC.replace("[1,2]", replicas);
        let (path, reason) =
            problem(import(&[("/brokers/topics/a", &topic), ("/brokers/topics/a/partitions/0/state", STATE)]));
        assert_eq!(path, "/brokers/topics/a");
        assert!(reason.contains("partition 0") && reason.contains(expected), "{reason}");
    }
}

/// KAFKA-14801.
#[test]
fn passwords_are_decrypted_on_the_way_in() {
    let encoded = password::encode("hunter2", "elsewhere", "k", &PasswordSecret::new("encoder-secret"));
    let data = config(&[("listener.name.x.ssl.key.password", &encoded), ("a", "b")]);
    let (records, _) = import(&[("/config/brokers/1", &data)]).unwrap();
    let values: Vec<_> = records
        .iter()
        .map(|record| match &record.record {
            MetadataRecord::Config(config) => config.value.as_deref(),
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(values, [Some("b"), Some("hunter2")]);
}

#[test]
fn passwords_without_a_secret_are_named_one_by_one() {
    let data = config(&[("ssl.key.password", "x"), ("ssl.keystore.password", "y"), ("a", "b")]);
    let context = ImportContext { secret: None, ..context() };
    let error = import_tree(&tree(&[("/config/brokers/1", &data)]), context).unwrap_err();
    assert_eq!(error.problem_count, 2);
    assert!(error.problems[0].reason.contains("`ssl.key.password`"));
    assert_eq!(error.problems[0].remedy, ImportRemedy::ProvideSecret("ssl.key.password".to_owned()));
    // Set again through a broker with another secret, it would be encrypted with that one.
    assert!(
        error.problems[0]
            .remedy
            .to_string()
            .contains("if each broker has its own, first give all of them the same one")
    );
}

#[test]
fn findings_never_show_secrets() {
    let wrong = password::encode("hunter2", "elsewhere", "k", &PasswordSecret::new("another"));
    let data = config(&[("ssl.key.password", &wrong), ("sasl.jaas.config", "hunter2")]);
    let user = config(&[("SCRAM-SHA-256", "salt=hunter2"), ("SCRAM-SHA-1", "hunter2")]);
    let error = import(&[("/config/brokers/1", &data), ("/config/users/a", &user)]).unwrap_err();
    assert_eq!(error.problem_count, 4);
    assert!(!format!("{error:?} {error}").contains("hunter2"));
}

#[test]
fn a_quota_that_is_no_number_is_named_with_its_key() {
    let data = config(&[("producer_byte_rate", "many"), ("stray.property", "x")]);
    for path in ["/config/users/u", "/config/clients/c", "/config/ips/i", "/config/users/u/clients/c"] {
        let mut znodes = vec![(path, data.as_str())];
        if path.ends_with("clients/c") && path.contains("users") {
            znodes.push(("/config/users/u", ""));
        }
        let error = import(&znodes).unwrap_err();
        let found: Vec<_> =
            error.problems.iter().map(|problem| (problem.path.as_str(), &problem.reason[..10])).collect();
        assert_eq!(found, [(path, "`producer_"), (path, "`stray.pro")]);
    }
}

#[test]
fn a_quota_that_kafka_does_not_know_is_copied_and_reported() {
    let (records, imported) = import(&[("/config/users/u", &config(&[("connection_creation_rate", "7")]))]).unwrap();
    assert_eq!(records.len(), 1);
    let reason = &imported.warnings[0].reason;
    assert!(reason.contains("connection_creation_rate") && reason.contains("takes it out of ZooKeeper"), "{reason}");
}

#[test]
fn what_is_copied_and_makes_trouble_in_kraft_mode_is_reported() {
    let fits = format!("/brokers/topics/{}", "t".repeat(249));
    let too_long = format!("/brokers/topics/{}", "u".repeat(250));
    let quota = config(&[("connection_creation_rate", "7")]);
    for (path, data, expected) in [
        (fits.as_str(), TOPIC, None),
        (&too_long, TOPIC, Some((ImportConcern::Unsupported, "more than 249 characters"))),
        ("/config/ips/10.0.0.1", &quota, None),
        ("/config/ips/%3A%3A1", &quota, None),
        ("/config/ips/<default>", &quota, None),
        ("/config/ips/no-such-host.example", &quota, Some((ImportConcern::Unsupported, "host name"))),
        ("/config/ips/no-such-host.example", &config(&[]), None),
        (
            "/admin/reassign_partitions",
            "{}",
            Some((ImportConcern::NotCopied, "after a rollback a broker would carry it out")),
        ),
    ] {
        let state = format!("{path}/partitions/0/state");
        let mut znodes = vec![(path, data)];
        if data == TOPIC {
            znodes.push((&state, STATE));
        }
        let (records, imported) = import(&znodes).unwrap();
        let found: Vec<_> = imported.warnings.iter().map(|warning| (warning.concern, warning.to_string())).collect();
        match expected {
            None => assert_eq!(found, [], "{path}"),
            Some((concern, part)) => {
                assert_matches!(&found[..], [one] if one.0 == concern && one.1.contains(part), "{path}: {found:?}");
                assert_eq!(records.is_empty(), concern == ImportConcern::NotCopied, "{path}");
            }
        }
    }
}

#[test]
fn credentials_and_tokens_need_a_metadata_version_that_has_them() {
    let token = r#"{"version":1,"owner":"User%3Aa","renewers":[],"issueTimestamp":1,"maxTimestamp":2,"expiryTimestamp":3,"tokenId":"t"}"#;
    let user = config(&[("SCRAM-SHA-512", CREDENTIAL)]);
    let znodes = tree(&[("/config/users/u", &user), ("/delegation_token/tokens/t", token)]);
    let at = |metadata_version| import_tree(&znodes, ImportContext { metadata_version, ..context() });
    let cases = [
        (MetadataVersion::V3_4_IV0, 2),
        (MetadataVersion::V3_5_IV2, 1),
        (MetadataVersion::V3_6_IV1, 1),
        (MetadataVersion::V3_6_IV2, 0),
    ];
    for (version, problems) in cases {
        let found = match at(version) {
            Ok(_) => 0,
            Err(error) => error.problem_count,
        };
        assert_eq!(found, problems, "{version}");
    }
    let error = at(MetadataVersion::V3_4_IV0).unwrap_err();
    let remedies = [MetadataVersion::V3_5_IV2, MetadataVersion::V3_6_IV2].map(ImportRemedy::RaiseMetadataVersion);
    assert_eq!([&error.problems[0].remedy, &error.problems[1].remedy], [&remedies[0], &remedies[1]]);
}

#[test]
fn names_that_kafka_would_not_find_again_are_named() {
    let quota = config(&[("request_percentage", "1.0")]);
    for (path, expected) in [
        ("/config/users/a+b", "a%20b"),
        ("/config/clients/%7e", "%7E"),
        ("/config/ips/%zz", "hexadecimal"),
        ("/config/brokers/01", "broker id"),
        ("/config/brokers/abc", "broker id"),
        ("/config/brokers/-1", "broker id"),
    ] {
        let (found, reason) = problem(import(&[(path, &quota)]));
        assert_eq!(found, path);
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn credentials_of_the_default_user_are_refused() {
    let data = config(&[("SCRAM-SHA-256", CREDENTIAL), ("request_percentage", "1.0")]);
    let (path, reason) = problem(import(&[("/config/users/<default>", &data)]));
    assert_eq!(path, "/config/users/<default>");
    assert!(reason.contains("can't have credentials"), "{reason}");
    // A user whose name is really `<default>` has another node.
    let (records, _) = import(&[("/config/users/%3Cdefault%3E", &data)]).unwrap();
    let MetadataRecord::UserScramCredential(credential) = &records[0].record else { panic!() };
    assert_eq!(credential.name, "<default>");
}

#[test]
fn access_control_entries_keep_unknown_words_as_unknown() {
    let acl = r#"{"version":1,"acls":[{"principal":"User:a","permissionType":"Deny","operation":"CLUSTER_ACTION","host":"*"}]}"#;
    let (records, imported) = import(&[("/kafka-acl/Cluster/kafka-cluster", acl)]).unwrap();
    let MetadataRecord::AccessControlEntry(entry) = &records[0].record else { panic!() };
    assert_eq!((entry.operation, entry.permission_type, entry.pattern_type), (0, 2, 3));
    assert!(imported.warnings[0].reason.contains("\"CLUSTER_ACTION\""));
}

#[test]
fn equal_access_control_entries_are_one_and_their_ids_are_always_the_same() {
    let entry = r#"{"principal":"User:a","permissionType":"Allow","operation":"Read","host":"*"}"#;
    let twice = format!(r#"{{"version":1,"acls":[{entry},{entry}]}}"#);
    let once = format!(r#"{{"acls":[{entry}],"version":1}}"#);
    let literal = import(&[("/kafka-acl/Topic/x", &twice)]).unwrap().0;
    assert_eq!(literal, import(&[("/kafka-acl/Topic/x", &once)]).unwrap().0);
    assert_eq!(literal.len(), 1);
    let prefixed = import(&[("/kafka-acl-extended/prefixed/Topic/x", &once)]).unwrap().0;
    assert_ne!(literal, prefixed);
}

#[test]
fn other_broken_znodes_are_named() {
    let token = r#"{"version":4,"tokenId":"t"}"#;
    let cases = [
        ("/kafka-acl/Topic/x", r#"{"version":2,"acls":[]}"#, "version 2"),
        ("/kafka-acl/Topic/x", "broken", "not JSON"),
        ("/delegation_token/tokens/t", token, "version 4"),
        ("/latest_producer_id_block", r#"{"broker":1,"block_start":"x","block_end":"1"}"#, "`block_start`"),
        ("/config/brokers/1", "[]", "an array"),
    ];
    for (path, data, expected) in cases {
        let (found, reason) = problem(import(&[(path, data)]));
        assert_eq!(found, path);
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn a_token_under_another_name_is_refused() {
    let token = r#"{"version":1,"owner":"User%3Aa","renewers":[],"issueTimestamp":1,"maxTimestamp":2,"expiryTimestamp":3,"tokenId":"t"}"#;
    let (_, reason) = problem(import(&[("/delegation_token/tokens/u", token)]));
    assert!(reason.contains("not the znode's name"), "{reason}");
    // A node without data is a token that was still being created.
    assert_eq!(import(&[("/delegation_token/tokens/u", "")]).unwrap().0, []);
}

#[test]
fn a_thousand_problems_are_listed_and_the_rest_counted() {
    let znodes: BTreeMap<String, Znode> =
        (0..1200).map(|n| (format!("/brokers/topics/t{n}"), Znode::new("{}", 0.into()))).collect();
    let error = import_tree(&znodes, context()).unwrap_err();
    assert_eq!((error.problems.len(), error.problem_count), (PROBLEMS_KEPT_MAX, 1200));
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// Whatever ZooKeeper contains, an import ends with records or with problems that name their znodes, and following
    /// their remedies makes the import succeed.
    #[test]
    fn damaged_trees_never_panic(
        edits in edits(), seed: u64, damage in proptest::collection::vec((any::<usize>(), any::<usize>(), any::<u8>()), 1..20),
    ) {
        let secret = PasswordSecret::new("encoder-secret");
        let mut tree = KafkaTree {
            choices: Choices::new(seed), secret: &secret, zk_epoch: ZkControllerEpoch(3), znodes: BTreeMap::new(),
        };
        tree.write(&normal(&Editor::new().apply(&edits), true));
        let mut znodes = tree.znodes;
        for (which, place, byte) in damage {
            let count = znodes.len();
            let znode = znodes.values_mut().nth(which % count).unwrap();
            if let Some(data) = &znode.data {
                let mut data = data.to_vec();
                match place % 3 {
                    0 => data.truncate(place / 3 % (data.len() + 1)),
                    _ if !data.is_empty() => {
                        let at = place / 3 % data.len();
                        data[at] = byte;
                    }
                    _ => {}
                }
                znode.data = Some(data.into());
            }
        }
        match import_tree(&znodes, context()) {
            Ok((records, imported)) => prop_assert_eq!(records.len() as u64, imported.manifest.record_count()),
            Err(error) => {
                prop_assert!(error.problems.iter().all(|problem| problem.path.starts_with('/')), "{error:?}");
                let repaired = repaired(znodes, context());
                prop_assert!(repaired.is_ok(), "{repaired:?}");
            }
        }
    }
}

/// ZooKeeper holds longer values than the metadata log can, for example lists of throttled replicas that grow by
/// appending.
#[test]
fn what_is_longer_than_the_log_can_hold_is_named_with_what_to_do() {
    let entry = |principal: &str| {
        let entry =
            format!(r#"{{"principal":"User:{principal}","permissionType":"Deny","operation":"Read","host":"*"}}"#);
        format!(r#"{{"version":1,"acls":[{entry}]}}"#)
    };
    let token = |owner: &str| {
        format!(
            r#"{{"version":1,"owner":"User%3A{owner}","renewers":[],"issueTimestamp":1,"maxTimestamp":2,"expiryTimestamp":3,"tokenId":"t"}}"#
        )
    };
    let list = "leader.replication.throttled.replicas";
    type Data<'a> = &'a dyn Fn(&str) -> String;
    let cases: [(&str, usize, Data<'_>); 5] = [
        ("/config/topics/orders", 0, &|text| config(&[(list, text), ("retention.ms", "1")])),
        ("/config/brokers/1", 0, &|text| config(&[("ssl.keystore.certificate.chain.of.ours", text)])),
        ("/config/brokers/<default>", 0, &|text| config(&[("plugin", text)])),
        ("/kafka-acl/Topic/t", "User:".len(), &entry),
        ("/delegation_token/tokens/t", "User:".len(), &token),
    ];
    let topic = r#"{"version":3,"topic_id":"AQIDBAUGBwieN3m5f0p8FQ","partitions":{"0":[1]}}"#;
    for (path, added, data) in cases {
        let import =
            |bytes: usize| import(&[("/brokers/topics/orders", topic), (path, &data(&"x".repeat(bytes - added)))]);
        assert!(import(32_767).is_ok(), "{path}");
        let error = import(32_768).unwrap_err();
        assert_eq!((error.problem_count, &*error.problems[0].path), (1, path));
        let reason = &error.problems[0].reason;
        assert!(reason.ends_with("the text has 32768 bytes, at most 32767 can be written"), "{reason}");
    }
    let data = config(&[(list, &"x".repeat(33_000))]);
    let error = import(&[("/brokers/topics/orders", topic), ("/config/topics/orders", &data)]).unwrap_err().to_string();
    for part in [
        "/config/topics/orders: `leader.replication.throttled.replicas`: ",
        "kafka-reassign-partitions.sh --bootstrap-server BROKER:PORT --verify",
        r#"{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[N,..]}]}"#,
    ] {
        assert!(error.contains(part), "{error}");
    }
}
