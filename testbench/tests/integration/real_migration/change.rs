//! Changes through the running controller, and where they take effect.

use std::fs;

use controller_engine::change::ConfigTarget::{self, AllBrokers, Broker, Topic};
use controller_engine::change::CredentialMechanism::Sha512;
use controller_engine::change::MetadataChange::{
    self, AddAcl, AddPartitions, DeleteConfigs, DeleteScram, DeleteTopic, Reassign, SetConfigs, SetScram,
};
use controller_engine::change::{
    AclBinding, AclOperation, AclPatternType, AclPermission, AclResourceType, SaltedPassword, Secret,
};
use diagnostics::ExitStatus;
use stand_ins::change::{quota_change, topic_creation};
use terminal::wording::FailureText as _;

use crate::harness::{Cluster, RunningController, xtask};

fn config(resource: ConfigTarget, key: &str, value: &str) -> MetadataChange {
    SetConfigs { resource, values: [(key.to_owned(), Secret::new(value))].into() }
}

#[tokio::test]
async fn changes_of_every_kind_arrive_in_zookeeper() {
    let cluster = Cluster::seeded(40).await;
    let _running = RunningController::start(&cluster).await;
    let name = || "orders".to_owned();
    let user = || "zed".to_owned();
    let acl = AclBinding {
        resource_type: AclResourceType::Topic,
        resource_name: name(),
        pattern_type: AclPatternType::Literal,
        principal: "User:zed".into(),
        host: "*".into(),
        operation: AclOperation::Read,
        permission: AclPermission::Allow,
    };
    let password = SaltedPassword::derive(Sha512, "hunter2", b"salt".into(), 4096);
    for (change, path, expected) in [
        (topic_creation("orders", 4, 3), "/brokers/topics/orders", "\"3\":["),
        (AddPartitions { name: name(), total: 5 }, "/brokers/topics/orders/partitions/4/state", "leader"),
        (Reassign { name: name(), partition: 0, replicas: vec![1, 2] }, "/brokers/topics/orders", "\"0\":[1,2"),
        (config(Topic(name()), "retention.ms", "7"), "/config/topics/orders", "\"retention.ms\":\"7\""),
        (
            DeleteConfigs { resource: Topic(name()), keys: ["retention.ms".into()].into() },
            "/config/topics/orders",
            "\"config\":{}",
        ),
        (
            config(Broker(2), "listener.name.external.ssl.key.password", "hunter2"),
            "/config/brokers/2",
            "encryptedPassword",
        ),
        (config(AllBrokers, "log.cleaner.threads", "3"), "/config/brokers/<default>", "\"log.cleaner.threads\":\"3\""),
        (quota_change("zed", "producer_byte_rate", Some(1024)), "/config/users/zed", "1024"),
        (AddAcl(acl), "/kafka-acl/Topic/orders", "User:zed"),
        (SetScram { user: user(), mechanism: Sha512, password }, "/config/users/zed", "SCRAM-SHA-512"),
        (DeleteScram { user: user(), mechanism: Sha512 }, "/config/users/zed", "1024"),
    ] {
        let made = cluster.change(change).await.unwrap();
        let line = made.summary.unwrap();
        assert!(made.changes == 1 && !line.contains("hunter2"), "{line}");
        // `verify` waits until ZooKeeper has the change.
        let verified = cluster.get("verify", &[]).await;
        assert_eq!(verified["divergent"], 0, "{line}: {verified}");
        let session = cluster.session().await;
        let found = session.get_data(path).await.unwrap();
        let text = String::from_utf8_lossy(&found.data).into_owned();
        assert!(text.contains(expected) && !text.contains("hunter2"), "{line}: {text}");
    }
    cluster.change(DeleteTopic { name: name() }).await.unwrap();
    cluster.get("verify", &[]).await;
    assert_eq!(cluster.session().await.exists("/brokers/topics/orders").await.unwrap(), None);
    let log = fs::read_to_string(cluster.file("migrate.log")).unwrap();
    assert!(!log.contains("hunter2"), "{log}");
}

#[tokio::test]
async fn random_changes_are_fast_to_make_and_exact_to_compare() {
    let cluster = Cluster::seeded(41).await;
    let _running = RunningController::start(&cluster).await;
    let before = cluster.get("status", &[]).await["log_end_offset"].as_i64().unwrap();
    let made = cluster.change_at_random(2000, 3).await.unwrap();
    assert_eq!(made.changes, 2000);
    assert_eq!(made.last_offset, before + i64::try_from(made.records).unwrap() - 1);
    let verified = cluster.get("verify", &[]).await;
    assert_eq!((&verified["divergent"], &verified["behind_records"]), (&0.into(), &0.into()), "{verified}");
}

#[tokio::test]
async fn a_change_that_breaks_a_rule_is_refused_with_the_reason() {
    let cluster = Cluster::seeded(42).await;
    let _running = RunningController::start(&cluster).await;
    let before = cluster.get("status", &[]).await["log_end_offset"].clone();
    for (change, expected) in [
        (DeleteTopic { name: "absent".into() }, "there is no topic \"absent\""),
        (topic_creation("a/b", -1, -1), "is not a valid topic name"),
        (topic_creation("big", -1, 99), "99 replicas need as many brokers"),
        (config(Topic("absent".into()), "retention.ms", "1"), "there is no topic"),
        (DeleteScram { user: "nobody".into(), mechanism: Sha512 }, "nobody does not have this credential"),
    ] {
        let refusal = cluster.change(change).await.unwrap_err();
        assert_eq!(refusal.exit(), ExitStatus::Failed, "{refusal}");
        assert!(refusal.to_string().contains(expected) && !refusal.steps().is_empty(), "{refusal}");
    }
    assert_eq!(cluster.get("status", &[]).await["log_end_offset"], before, "nothing was written");
}

#[tokio::test]
async fn without_a_controller_no_change_is_made() {
    let cluster = Cluster::seeded(43).await;
    let refusal = cluster.change(DeleteTopic { name: "t".into() }).await.unwrap_err();
    assert_eq!(refusal.exit(), ExitStatus::Failed);
    let text = refusal.lines().concat();
    assert!(text.contains("no controller holds") && text.contains("start the controller"), "{text}");
    let said = xtask(&["controller", "status", "--data-dir", &cluster.path("absent")]).await;
    assert_eq!(said.code, Some(1));
    assert!(said.stderr.contains("is not a data directory"), "{}", said.stderr);
}
