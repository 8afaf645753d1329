//! Compares the znodes in ZooKeeper with the expected ones, by meaning and never by bytes.
//!
//! Differences that don't change the meaning are *masked*, which means that they are counted but not reported:
//!
//! | family | masked |
//! | --- | --- |
//! | all | order of keys, unknown keys, the version of the format |
//! | configs, quotas, access control entries | an empty znode where none should exist |
//! | containers, topics' inner nodes | data |
//! | partition states | `controller_epoch` between 1 and the claimed one, both inclusive; a version above the epoch |
//! | configs | the encryption of passwords; passwords altogether if no secret is set |
//! | quotas | the format of numbers; whether a node that only holds client ids has an empty config or no data |
//! | producer ids | the block's broker and first id |
//! | access control entries | their order, and the spelling of words |
//!
//! If Kafka's own controllers have written the znodes, their peculiarities are masked too:
//!
//! - Partition states contain the epoch of the metadata log as their controller epoch.
//! - A partition state is written once for several changes, so its version falls behind the partition's epoch.
//! - The block of producer ids starts at the next id, instead of ending just before it.
//! - Before Kafka 3.8 a topic without configs has no config znode (KAFKA-16003), which brokers read as an empty one.
//! - Before metadata version 3.6-IV2 delegation tokens are not written.
//!
//! Passwords that can't be decrypted with the secret count as a difference, because they can't be compared.
//!
//! A partition's version below its epoch is a difference. A version above it can't be repaired by writing: it is
//! masked, and reported as a warning.

mod meaning;
mod redact;

use std::cmp::Ordering;
use std::collections::BTreeMap;

pub(crate) use meaning::{ZnodeComparison, compare_by_meaning};
pub use meaning::{is_empty_equivalent, same_property};
use metadata_core::id::ZkControllerEpoch;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::projection::{EntityDifference, FamilyCounts, StoreComparison};

pub(crate) use self::redact::looks_secret;
use crate::expected_znode::ExpectedZnode;
use crate::znode::Znode;
use crate::znode::password::PasswordSecret;
use crate::znode::path::{ZnodeFamily, ZnodeKind, walk_order};

/// The context of a comparison.
#[derive(Debug, Clone)]
pub struct CompareContext {
    /// The claimed ZooKeeper controller epoch: the highest that a partition state may have.
    pub zk_epoch: ZkControllerEpoch,
    /// `password.encoder.*`, to compare passwords in clear text.
    pub secret: Option<PasswordSecret>,
    /// The metadata version at which Kafka's own controllers have written the znodes, if they have.
    pub written_by_kafka: Option<MetadataVersion>,
}

impl CompareContext {
    /// Whether this is a delegation token that Kafka's own controllers have left untouched, because their metadata
    /// version does not support tokens.
    fn is_skipped_by_kafka(&self, kind: &ZnodeKind<'_>) -> bool {
        matches!(kind, ZnodeKind::Token(_))
            && self.written_by_kafka.is_some_and(|version| !version.supports_delegation_tokens())
    }
}

/// How many unknown paths are listed.
const LISTED_MAX: usize = 1000;

/// Compares znode by znode and counts the results.
///
/// Pass every expected or existing path to it once; [`compare_trees`] does so for two walks.
#[derive(Debug)]
pub struct ZnodeComparer {
    context: CompareContext,
    differences_max: usize,
    families: BTreeMap<ZnodeFamily, FamilyCounts>,
    comparison: StoreComparison,
    /// The first partition state with a version above its epoch, and how many there are.
    versions_ahead: Option<(String, u64)>,
}

impl ZnodeComparer {
    /// Returns a comparer that lists at most `differences_max` differences; all of them are counted.
    pub fn new(context: CompareContext, differences_max: usize) -> Self {
        Self {
            context,
            differences_max,
            families: BTreeMap::new(),
            comparison: StoreComparison::default(),
            versions_ahead: None,
        }
    }

    /// Compares the expected znode at `path` with the existing one.
    pub fn compare_znode(&mut self, path: &str, expected: Option<&ExpectedZnode>, actual: Option<&Znode>) {
        let kind = ZnodeKind::of(path);
        let family = kind.family();
        let counts = self.families.entry(family).or_default();
        if !family.is_projected() {
            counts.ignored += 1;
            if family == ZnodeFamily::Unknown && self.comparison.unknown.len() < LISTED_MAX {
                self.comparison.unknown.push(path.to_owned());
            }
            return;
        }

        counts.compared += 1;
        let is_equal = match (expected, actual) {
            (Some(expected), Some(actual)) => match compare_by_meaning(&kind, expected, actual, &self.context) {
                ZnodeComparison::Same { masked } => {
                    if masked {
                        counts.masked += 1;
                    }
                    true
                }
                ZnodeComparison::VersionAhead { version, epoch } => {
                    counts.masked += 1;
                    let describe = || format!("{path} has version {version}, above its partition epoch {epoch}");
                    let (_, ahead_count) = self.versions_ahead.get_or_insert_with(|| (describe(), 0));
                    *ahead_count += 1;
                    true
                }
                ZnodeComparison::VersionBehind { .. } if self.context.written_by_kafka.is_some() => {
                    counts.masked += 1;
                    true
                }
                ZnodeComparison::VersionBehind { .. }
                | ZnodeComparison::Undecryptable(_)
                | ZnodeComparison::ProducerIdsAhead { .. }
                | ZnodeComparison::Different
                | ZnodeComparison::Malformed(_) => false,
            },
            // Kafka would create this container on its next start anyway.
            (None, Some(_)) if matches!(kind, ZnodeKind::Container) => true,
            (None, Some(actual))
                if is_empty_equivalent(&kind, actual.content()) || self.context.is_skipped_by_kafka(&kind) =>
            {
                counts.masked += 1;
                true
            }
            (Some(expected), None)
                if self.context.written_by_kafka.is_some() && is_empty_equivalent(&kind, expected.data.as_deref()) =>
            {
                counts.masked += 1;
                true
            }
            (None, None) => true,
            _ => false,
        };

        if !is_equal {
            counts.divergent += 1;
            if self.comparison.differences.len() < self.differences_max {
                let (expected, actual) = redact::describe_sides(&kind, expected, actual, &self.context);
                self.comparison.differences.push(EntityDifference { entity: path.to_owned(), expected, actual });
            }
        }
    }

    /// The result, and what an operator must know before going back to ZooKeeper, if anything.
    pub fn finish(mut self) -> (StoreComparison, Option<String>) {
        let families = self.families.into_iter().map(|(family, counts)| (family.to_string(), counts));
        self.comparison.families = families.collect();
        let warning = self.versions_ahead.map(|(first, count)| match count {
            1 => format!("{first}: restart the brokers of this partition after a rollback"),
            _ => format!("{first}, and so have {} others: restart the brokers after a rollback", count - 1),
        });
        (self.comparison, warning)
    }
}

/// Compares two trees by merging them. Each must be sorted in [`walk_order`].
pub fn compare_trees(
    expected_tree: impl IntoIterator<Item = ExpectedZnode>,
    actual_tree: impl IntoIterator<Item = (String, Znode)>,
    comparer: &mut ZnodeComparer,
) {
    let mut expected_tree = expected_tree.into_iter().peekable();
    let mut actual_tree = actual_tree.into_iter().peekable();
    loop {
        let order = match (expected_tree.peek(), actual_tree.peek()) {
            (Some(expected), Some((path, _))) => walk_order(&expected.path, path),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => return,
        };
        let expected = if order.is_le() { expected_tree.next() } else { None };
        let found = if order.is_ge() { actual_tree.next() } else { None };
        match (&expected, &found) {
            (_, Some((path, znode))) => comparer.compare_znode(path, expected.as_ref(), Some(znode)),
            (Some(expected), None) => comparer.compare_znode(&expected.path, Some(expected), None),
            (None, None) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use metadata_core::id::PartitionEpoch;

    use super::*;
    use crate::znode::password;

    const KAFKAS: Option<MetadataVersion> = Some(MetadataVersion::LATEST_PRODUCTION);
    const STATE: &str = "/brokers/topics/t/partitions/0/state";

    fn context() -> CompareContext {
        let secret = Some(PasswordSecret::new("encoder-secret"));
        CompareContext { zk_epoch: ZkControllerEpoch(9), secret, written_by_kafka: None }
    }

    fn expected(path: &str, data: &str) -> ExpectedZnode {
        let data = (!data.is_empty()).then(|| Bytes::from(data.to_owned()));
        let partition_epoch = path.ends_with("/state").then_some(PartitionEpoch(5));
        ExpectedZnode { path: path.into(), data, partition_epoch }
    }

    fn found(data: &str, version: i32) -> Znode {
        if data.is_empty() { Znode::container() } else { Znode::new(data.to_owned(), version.into()) }
    }

    /// Compares one znode. Returns the masked and divergent counts, and the result.
    fn compare(
        path: &str,
        oracle: &str,
        candidate: Option<(&str, i32)>,
    ) -> (u64, u64, StoreComparison, Option<String>) {
        let mut comparer = ZnodeComparer::new(context(), 10);
        let candidate = candidate.map(|(data, version)| found(data, version));
        comparer.compare_znode(path, Some(&expected(path, oracle)), candidate.as_ref());
        let (comparison, warning) = comparer.finish();
        let total = comparison.total();
        assert_eq!((total.compared, total.ignored), (1, 0));
        (total.masked, total.divergent, comparison, warning)
    }

    fn config(properties: &str) -> String {
        format!(r#"{{"version":1,"config":{{{properties}}}}}"#)
    }

    #[test]
    fn what_is_masked_is_what_the_table_says() {
        let state =
            |epoch: i32| format!(r#"{{"version":1,"leader":1,"leader_epoch":0,"controller_epoch":{epoch},"isr":[1]}}"#);
        let secret = PasswordSecret::new("encoder-secret");
        let encoded = |password: &str, place: &str| {
            config(&format!(r#""ssl.key.password":"{}""#, password::encode(password, place, "k", &secret)))
        };
        let block = |broker: i32, first: i32, last: i32| {
            format!(r#"{{"version":1,"broker":{broker},"block_start":"{first}","block_end":"{last}"}}"#)
        };
        let acl = |operation: &str| {
            format!(
                r#"{{"version":1,"acls":[{{"principal":"User:a","permissionType":"Allow","operation":"{operation}","host":"*"}}]}}"#
            )
        };
        let topic = r#"{"version":3,"topic_id":"AAAAAAAAAAEAAAAAAAAABw","partitions":{"0":[1]},"adding_replicas":{},"removing_replicas":{}}"#;
        let old_topic = r#"{"version":1,"topic_id":"AAAAAAAAAAEAAAAAAAAABw","partitions":{"0":[1]}}"#;
        let credential = |order: &str| config(&format!(r#""SCRAM-SHA-256":"{order}""#));
        let same_credential = credential("iterations=1,salt=YQ,stored_key=Yg==,server_key=Yw==");
        let credential = credential("salt=YQ==,stored_key=Yg==,server_key=Yw==,iterations=1");
        // Path, expected znode, existing znode, masked, divergent.
        let cases: Vec<(&str, String, String, u64, u64)> = vec![
            ("/brokers/topics/t", topic.into(), topic.into(), 0, 0),
            ("/brokers/topics/t", topic.into(), old_topic.into(), 1, 0),
            ("/brokers/topics/t", topic.into(), topic.replace("[1]", "[2]"), 0, 1),
            ("/brokers/topics/t", topic.into(), topic.replace("ABw", "ABg"), 0, 1),
            ("/brokers/topics/t/partitions", String::new(), "junk".into(), 1, 0),
            (STATE, state(9), state(9), 0, 0),
            (STATE, state(9), state(1), 1, 0),
            (STATE, state(9), state(10), 0, 1),
            (STATE, state(9), state(0), 0, 1),
            (STATE, state(9), state(9).replace("\"leader\":1", "\"leader\":2"), 0, 1),
            ("/config/topics/t", config(r#""a":"1""#), r#"{"config":{"a":"1"},"x":0}"#.into(), 1, 0),
            ("/config/topics/t", config(r#""a":"1""#), config(r#""a":"2""#), 0, 1),
            ("/config/topics/t", config(""), String::new(), 1, 0),
            ("/config/brokers/1", encoded("p", "here"), encoded("p", "there"), 1, 0),
            ("/config/brokers/1", encoded("p", "here"), encoded("q", "here"), 0, 1),
            ("/config/users/u", config(r#""request_percentage":"10.0""#), config(r#""request_percentage":"10""#), 1, 0),
            ("/config/users/u", config(r#""request_percentage":"10.0""#), config(r#""request_percentage":"11""#), 0, 1),
            ("/config/users/u", config(""), String::new(), 1, 0),
            ("/config/users/u", credential.clone(), same_credential, 1, 0),
            ("/config/users/u", credential.clone(), credential.replace("YQ==", "YR=="), 1, 0),
            ("/config/users/u", credential.clone(), credential.replace("Yg==", "Ww=="), 0, 1),
            ("/latest_producer_id_block", block(-1, 0, 999), block(4, 500, 999), 1, 0),
            ("/latest_producer_id_block", block(-1, 0, 999), block(-1, 0, 1999), 0, 1),
            ("/latest_producer_id_block", block(-1, 0, 999), String::new(), 0, 1),
            ("/kafka-acl/Topic/t", acl("Read"), acl("READ"), 1, 0),
            ("/kafka-acl/Topic/t", acl("Read"), acl("Write"), 0, 1),
            ("/kafka-acl/Topic/t", acl("Read"), String::new(), 0, 1),
            ("/kafka-acl/Topic", String::new(), "junk".into(), 1, 0),
            ("/config/topics/t", config(""), "[]".into(), 0, 1),
        ];
        for (path, oracle, candidate, masked, divergent) in cases {
            let (got_masked, got_divergent, _, warning) = compare(path, &oracle, Some((&candidate, 5)));
            assert_eq!((got_masked, got_divergent), (masked, divergent), "{path} {candidate}");
            assert_eq!(warning, None);
        }
    }

    #[test]
    fn a_version_below_the_epoch_differs_and_one_above_is_a_warning() {
        let state = r#"{"version":1,"leader":1,"leader_epoch":0,"controller_epoch":9,"isr":[1]}"#;
        let (masked, divergent, comparison, _) = compare(STATE, state, Some((state, 4)));
        assert_eq!((masked, divergent), (0, 1));
        let difference = &comparison.differences[0];
        assert_eq!(difference.expected.as_deref(), Some("version 5"));
        assert_eq!(difference.actual.as_deref(), Some("version 4"));
        let (masked, divergent, _, warning) = compare(STATE, state, Some((state, 6)));
        assert_eq!((masked, divergent), (1, 0));
        assert!(warning.unwrap().contains("version 6, above its partition epoch 5: restart"));
        let mut comparer = ZnodeComparer::new(context(), 10);
        for path in [STATE, "/brokers/topics/t/partitions/1/state", "/brokers/topics/t/partitions/2/state"] {
            comparer.compare_znode(path, Some(&expected(path, state)), Some(&found(state, 6)));
        }
        let warning = comparer.finish().1.unwrap();
        assert!(warning.starts_with(STATE) && warning.contains("and so have 2 others"), "{warning}");
    }

    #[test]
    fn missing_and_surplus_znodes_differ() {
        let (_, divergent, comparison, _) = compare("/config/brokers/1", &config(""), None);
        assert_eq!(divergent, 1);
        assert_eq!((comparison.differences[0].expected.is_some(), &comparison.differences[0].actual), (true, &None));
        let mut comparer = ZnodeComparer::new(context(), 10);
        comparer.compare_znode("/admin/delete_topics/t", None, Some(&Znode::container()));
        comparer.compare_znode("/cluster", None, Some(&Znode::container()));
        let (comparison, _) = comparer.finish();
        assert_eq!(comparison.differences[0].entity, "/admin/delete_topics/t");
        assert_eq!(comparison.families["pending-deletions"].divergent, 1);
        assert_eq!(comparison.families["containers"].divergent, 0);
    }

    #[test]
    fn secrets_are_redacted_on_both_sides() {
        let secret = PasswordSecret::new("encoder-secret");
        let text = |password: &str| {
            config(&format!(
                r#""a":"{password}1","ssl.key.password":"{}""#,
                password::encode(password, "p", "k", &secret)
            ))
        };
        let (_, _, comparison, _) = compare("/config/brokers/1", &text("x"), Some((&text("y"), 0)));
        let difference = &comparison.differences[0];
        assert_eq!(
            difference.expected.as_deref(),
            Some(config(r#""a":"x1","ssl.key.password":"[redacted]""#).as_str())
        );
        let other = config(r#""a":"y1","ssl.key.password":"[redacted, another]""#);
        assert_eq!(difference.actual.as_deref(), Some(other.as_str()));

        // A config that Kafka doesn't know may be a secret of any plugin, and counts as one if its name sounds like it.
        let plugin = |text: &str| config(&format!(r#""a":"{text}","x.password":"{text}","my.Secret.token":"{text}""#));
        let (_, _, comparison, _) = compare("/config/brokers/1", &plugin("hunter2"), Some((&plugin("hunter3"), 0)));
        let found = comparison.differences[0].actual.as_deref().unwrap();
        assert_eq!(found.matches("hunter3").count(), 1, "{found}");

        let user = |keys: &str| config(&format!(r#""SCRAM-SHA-256":"{keys}","request_percentage":"1.0""#));
        let (_, _, comparison, _) = compare("/config/users/u", &user("hunter2"), Some((&user("hunter3"), 0)));
        assert!(!format!("{comparison:?}").contains("hunter"));
        assert!(format!("{comparison:?}").contains("request_percentage"));
        // Malformed data is not shown either.
        let (_, divergent, comparison, _) = compare("/config/users/u", &user("x"), Some(("{\"config\":hunter2", 0)));
        assert_eq!(divergent, 1);
        assert!(comparison.differences[0].actual.as_deref().unwrap().starts_with("malformed: not JSON"));
        assert!(!format!("{comparison:?}").contains("hunter2"));
    }

    #[test]
    fn what_kafkas_own_controllers_write_otherwise_is_known() {
        let state =
            |epoch: i32| format!(r#"{{"version":1,"leader":1,"leader_epoch":0,"controller_epoch":{epoch},"isr":[1]}}"#);
        let block =
            |first, last| format!(r#"{{"version":1,"broker":-1,"block_start":"{first}","block_end":"{last}"}}"#);
        let ids = "/latest_producer_id_block";
        for (path, oracle, candidate, divergent) in [
            (STATE, state(9), state(10), 0),
            (STATE, state(9), state(0), 1),
            (ids, block(0, 999), block(1000, 1999), 0),
            (ids, block(0, 999), block(2000, 2999), 1),
        ] {
            let mut comparer = ZnodeComparer::new(CompareContext { written_by_kafka: KAFKAS, ..context() }, 10);
            comparer.compare_znode(path, Some(&expected(path, &oracle)), Some(&found(&candidate, 5)));
            assert_eq!(comparer.finish().0.total().divergent, divergent, "{candidate}");
        }
        let topic = "/config/topics/t";
        for (kafkas, properties, divergent) in [(KAFKAS, "", 0), (KAFKAS, r#""a":"1""#, 1), (None, "", 1)] {
            let mut comparer = ZnodeComparer::new(CompareContext { written_by_kafka: kafkas, ..context() }, 10);
            comparer.compare_znode(topic, Some(&expected(topic, &config(properties))), None);
            assert_eq!(comparer.finish().0.total().divergent, divergent, "{kafkas:?} {properties}");
        }
        for (kafkas, divergent) in [(Some(MetadataVersion::V3_6_IV1), 0), (KAFKAS, 1), (None, 1)] {
            let mut comparer = ZnodeComparer::new(CompareContext { written_by_kafka: kafkas, ..context() }, 10);
            comparer.compare_znode("/delegation_token/tokens/t", None, Some(&found("{}", 0)));
            assert_eq!(comparer.finish().0.total().divergent, divergent, "a token, {kafkas:?}");
        }
        let mut comparer = ZnodeComparer::new(CompareContext { written_by_kafka: KAFKAS, ..context() }, 10);
        comparer.compare_znode(STATE, Some(&expected(STATE, &state(9))), Some(&found(&state(9), 4)));
        let total = comparer.finish().0.total();
        assert_eq!((total.masked, total.divergent), (1, 0), "its version is behind, as Kafka leaves it");
    }

    #[test]
    fn without_a_secret_passwords_are_not_compared() {
        let context = CompareContext { secret: None, ..context() };
        let mut comparer = ZnodeComparer::new(context, 10);
        let path = "/config/brokers/1";
        let with = config(r#""a":"1","ssl.key.password":"anything""#);
        comparer.compare_znode(path, Some(&expected(path, &config(r#""a":"1""#))), Some(&found(&with, 0)));
        let total = comparer.finish().0.total();
        assert_eq!((total.masked, total.divergent), (1, 0));
    }

    #[test]
    fn passwords_that_the_secret_does_not_decrypt_differ_and_say_why() {
        let text = |secret: &str| {
            let encoded = password::encode("hunter2", "p", "k", &PasswordSecret::new(secret));
            config(&format!(r#""ssl.key.password":"{encoded}""#))
        };
        let (masked, divergent, comparison, _) =
            compare("/config/brokers/1", &text("encoder-secret"), Some((&text("another"), 0)));
        assert_eq!((masked, divergent), (0, 1));
        let found = comparison.differences[0].actual.as_deref().unwrap();
        assert!(found.starts_with("`ssl.key.password`: the password can't be decrypted"), "{found}");
    }

    #[test]
    fn all_differences_are_counted_and_only_some_listed() {
        let mut comparer = ZnodeComparer::new(context(), 2);
        for broker in 0..5 {
            comparer.compare_znode(&format!("/config/brokers/{broker}"), None, Some(&found(&config(r#""a":"1""#), 0)));
        }
        let (comparison, _) = comparer.finish();
        assert_eq!((comparison.total().divergent, comparison.differences.len()), (5, 2));
    }

    #[test]
    fn two_walks_are_merged_and_everything_is_counted() {
        let oracle = ["/config/brokers", "/config/brokers/1", "/config/topics"];
        let oracle = oracle
            .map(|path| expected(path, if path.ends_with('1') { r#"{"version":1,"config":{"a":"1"}}"# } else { "" }));
        let candidate = [
            "/config/brokers",
            "/config/brokers-old",
            "/config/changes/config_change_1",
            "/config/topics",
            "/controller",
        ];
        let mut comparer = ZnodeComparer::new(context(), 10);
        compare_trees(oracle, candidate.map(|path| (path.to_owned(), Znode::container())), &mut comparer);
        let (comparison, _) = comparer.finish();
        let counts = |name: &str| comparison.families[name];
        assert_eq!(counts("containers").compared, 2);
        assert_eq!((counts("broker-configs").compared, counts("broker-configs").divergent), (1, 1));
        assert_eq!(counts("notifications").ignored, 1);
        assert_eq!(counts("controller").ignored, 1);
        assert_eq!(counts("unknown").ignored, 1);
        assert_eq!(comparison.unknown, ["/config/brokers-old"]);
        assert_eq!(comparison.total().divergent, 1);
    }
}
