use std::collections::BTreeSet;

use super::MismatchKind::{BrokersDisagree, Differs, Unloadable, Unverified};
use super::*;
use crate::definitions::{ConfigDefs, inherited_by_topics};
use crate::{BrokerConfig, Properties};

/// Settings, parted by spaces. A key without a value is hidden; `broker:` and `cluster:` mark dynamic configs.
fn settings(words: &str) -> ClusterSettings {
    let words = words.replace("AUTHORIZER", "authorizer.class.name=kafka.security.authorizer.AclAuthorizer");
    ClusterSettings::of_broker(words.split_whitespace().map(|word| {
        let (origin, word) = match (word.strip_prefix("broker:"), word.strip_prefix("cluster:")) {
            (Some(word), _) => (SettingOrigin::BrokerOverride, word),
            (_, Some(word)) => (SettingOrigin::ClusterDefault, word),
            _ => (SettingOrigin::Static, word),
        };
        word.split_once('=').map_or((word, None, origin), |(key, value)| (key, Some(value), origin))
    }))
}

fn mismatches(brokers: &[&str], controllers: &ClusterSettings) -> Vec<SettingMismatch<usize>> {
    let brokers: Vec<_> = brokers.iter().copied().map(settings).collect();
    compare(&brokers.iter().enumerate().collect::<Vec<_>>(), controllers)
}

#[test]
fn every_setting_of_kafka_is_classified_once() {
    let classified: BTreeSet<&str> = roles().map(|row| row.name).collect();
    assert_eq!(classified.len(), crate::setting_role::TABLE.lines().count() - 1, "a line is malformed or repeated");
    let of_authorizers = ["super.users", "allow.everyone.if.no.acl.found"];
    let known: BTreeSet<&str> = ConfigDefs::broker().iter().map(|def| def.name).chain(of_authorizers).collect();
    let unmatched: Vec<_> = known.symmetric_difference(&classified).collect();
    assert!(unmatched.is_empty(), "data/setting-roles.tsv must have each setting, and no other: {unmatched:?}");
    for name in inherited_by_topics() {
        assert!(is_compared(name), "topics inherit {name}, so a controller validates their configs against it");
    }
}

#[test]
fn kafkas_controllers_get_every_compared_setting_that_kafka_4_has() {
    for SettingRole { name, .. } in roles().filter(|row| row.role.is_compared()) {
        let value = "2000000";
        let handed_over =
            BrokerConfig::from(Properties::new().with(name, value)).select_controller_settings("CONTROLLER");
        let is_removed = crate::kraft_mode::removed::advice(name, value).is_some();
        assert_eq!(handed_over.get(name), (!is_removed).then_some(value), "{name}");
    }
}

#[test]
fn values_that_mean_the_same_match() {
    let rows: &[(&[&str], &str)] = &[
        (&["", ""], ""),
        (&["num.io.threads=3 broker.session.timeout.ms=1"], ""),
        (&["num.partitions=1", ""], "delete.topic.enable=true"),
        (&["delete.topic.enable=FALSE num.partitions=+04"], "delete.topic.enable=false num.partitions=4"),
        (&["log.retention.hours=1", "log.retention.minutes=60"], "log.retention.ms=3600000 log.retention.hours=9"),
        (&["log.retention.hours=-1"], "log.retention.ms=-1"),
        (&["log.retention.hours=168 log.roll.hours=168"], ""),
        (&["log.cleanup.policy=delete,compact"], "log.cleanup.policy=compact,delete"),
        (&["log.cleaner.min.cleanable.ratio=.50"], ""),
        (&["delegation.token.master.key=k"], "delegation.token.secret.key=k"),
        (&["cluster:min.insync.replicas=2 broker:log.retention.ms=5"], ""),
        (&["broker:min.insync.replicas=2 min.insync.replicas=3"], "min.insync.replicas=2"),
        (&["AUTHORIZER super.users=U:a", "AUTHORIZER super.users=U:b"], "AUTHORIZER super.users=U:c;U:b;U:a"),
        (&["AUTHORIZER"], "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        (&["AUTHORIZER super.users"], "authorizer.class.name="),
        (&["super.users allow.everyone.if.no.acl.found"], ""),
        (&["num.partitions=2"], "num.partitions=3 zk2kraft.accept.num.partitions=true"),
        // What the restart into KRaft mode makes of the controllers' values.
        (&["process.roles=broker log.segment.bytes=1048576"], "log.segment.bytes=9 log.message.format.version=2.4"),
        (
            &["process.roles=broker log.message.timestamp.before.max.ms=5 log.message.timestamp.after.max.ms=5"],
            "log.message.timestamp.difference.max.ms=5 leader.imbalance.per.broker.percentage=0",
        ),
    ];
    for (brokers, controllers) in rows {
        assert_eq!(mismatches(brokers, &settings(controllers)), [], "{brokers:?} and {controllers:?}");
    }
}

#[test]
fn each_mismatch_has_its_fix_and_the_fix_ends_it() {
    let add = |line: &str| ConfigFix::Add(line.to_owned());
    let accept = |line: &str| vec![add(line), add(&format!("{ACCEPT_PREFIX}{}=true", line.split('=').next().unwrap()))];
    let policy = "create.topic.policy.class.name=a.Policy";
    let rows: Vec<(Vec<&str>, &str, MismatchKind, Vec<ConfigFix>)> = vec![
        (vec!["num.partitions=4"; 2], "", Differs, vec![add("num.partitions=4")]),
        (vec![""], "delete.topic.enable=false", Differs, vec![add("delete.topic.enable=true")]),
        (vec!["log.retention.hours=1"], "", Differs, vec![add("log.retention.hours=1")]),
        (vec!["log.retention.hours=1"], "log.retention.ms=5", Differs, vec![add("log.retention.ms=3600000")]),
        (vec!["broker:min.insync.replicas=2"], "", Differs, vec![add("min.insync.replicas=2")]),
        (vec!["cluster:min.insync.replicas=2 min.insync.replicas=3"], "", Differs, vec![add("min.insync.replicas=3")]),
        (vec!["num.partitions=2"], "zk2kraft.accept.num.partitions=true", Differs, vec![add("num.partitions=2")]),
        (vec!["process.roles=broker num.partitions=2"], "", Differs, vec![add("num.partitions=2")]),
        (vec![""], "AUTHORIZER", Differs, vec![ConfigFix::Remove("authorizer.class.name")]),
        (vec![""], policy, Differs, vec![ConfigFix::Remove("create.topic.policy.class.name")]),
        (vec!["AUTHORIZER super.users=U:a"], "AUTHORIZER super.users=U:c", Differs, vec![add("super.users=U:a;U:c")]),
        (vec!["AUTHORIZER super.users"], "AUTHORIZER", Differs, vec![ConfigFix::Copy("super.users")]),
        (vec!["AUTHORIZER super.users"], "AUTHORIZER super.users=U:c", Unverified, vec![]),
        (
            vec!["AUTHORIZER allow.everyone.if.no.acl.found=false"],
            "AUTHORIZER",
            Differs,
            vec![add("allow.everyone.if.no.acl.found=false")],
        ),
        (
            vec!["AUTHORIZER"],
            "AUTHORIZER allow.everyone.if.no.acl.found=true",
            Differs,
            vec![add("allow.everyone.if.no.acl.found=false")],
        ),
        (
            vec!["AUTHORIZER allow.everyone.if.no.acl.found", "AUTHORIZER"],
            "AUTHORIZER",
            BrokersDisagree,
            accept("allow.everyone.if.no.acl.found=false"),
        ),
        (vec!["delegation.token.secret.key"], "", Differs, vec![ConfigFix::Copy("delegation.token.secret.key")]),
        (
            vec!["delegation.token.secret.key=hunter2"],
            "delegation.token.secret.key=hunter3",
            Differs,
            vec![ConfigFix::Copy("delegation.token.secret.key")],
        ),
        (
            vec!["delegation.token.secret.key=hunter2", "delegation.token.secret.key"],
            "delegation.token.secret.key=hunter2",
            Unverified,
            vec![],
        ),
        (vec!["", "num.partitions=4", "num.partitions=4"], "", BrokersDisagree, accept("num.partitions=4")),
        (vec!["", "", "num.partitions=4"], "num.partitions=4", BrokersDisagree, accept("num.partitions=1")),
        (
            vec!["broker:min.insync.replicas=2 cluster:min.insync.replicas=1"],
            "min.insync.replicas=2",
            BrokersDisagree,
            accept("min.insync.replicas=2"),
        ),
        (vec![policy], "", Unloadable, accept(policy)),
        (vec![policy], policy, Unloadable, accept(policy)),
        (vec!["", "", policy], "zk2kraft.accept.create.topic.policy.class.name=true", Unloadable, accept(policy)),
    ];
    for (brokers, controllers, kind, fixes) in rows {
        let found = mismatches(&brokers, &settings(controllers));
        let outcome: Vec<_> = found.iter().map(|mismatch| (mismatch.kind, mismatch.fixes.clone())).collect();
        assert_eq!(outcome, [(kind, fixes.clone())], "{brokers:?} and {controllers:?}");
        assert!(!format!("{found:?} {:?}", settings(controllers)).contains("hunter"));
        let fixed = fixes.iter().fold(controllers.to_owned(), |file, fix| match fix {
            ConfigFix::Add(line) => format!("{file} {line}"),
            ConfigFix::Copy(key) => format!("{file} {key}=hunter2"),
            ConfigFix::Remove(_) => String::new(),
        });
        let left = mismatches(&brokers, &settings(&fixed));
        assert!(left.iter().all(|mismatch| mismatch.kind == Unverified), "{brokers:?} and {fixed:?}: {left:?}");
    }
}

#[test]
fn a_brokers_file_reveals_only_what_the_broker_hides() {
    let running = settings("AUTHORIZER super.users num.partitions=2");
    let file = settings("AUTHORIZER super.users=U:a num.partitions=3 delete.topic.enable=false");
    assert_eq!(running.revealed_by(&file), settings("AUTHORIZER super.users=U:a num.partitions=2"));
    let unresolved = ClusterSettings::of_file([("num.partitions", "${env:PARTITIONS}")]);
    assert_eq!(unresolved, settings("num.partitions"));
}

#[test]
fn a_summary_has_what_is_not_the_default_and_no_secret() {
    let summary = settings("num.partitions=1 log.roll.hours=1 delegation.token.master.key=hunter2").summary();
    let expected = [("delegation.token.secret.key", "a hidden value"), ("log.roll.ms", "3600000")];
    assert_eq!(summary, expected.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
}
