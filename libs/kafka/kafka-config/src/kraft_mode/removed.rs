//! Settings that KRaft or Kafka 4.x no longer accepts, and their replacements.
//!
//! `testbench/conformance/tests/integration/config_defs.rs` checks the table against the definitions of 3.9 and 4.4.

use std::collections::BTreeMap;
use std::fmt;

use super::{SEGMENT_BYTES_MIN, STANDARD_AUTHORIZER};
use crate::BrokerConfig;

/// The authorizers that keep their rules in ZooKeeper.
const ZOOKEEPERS_AUTHORIZERS: [&str; 2] =
    ["kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"];

/// A setting that is no longer accepted.
pub struct RemovedSetting {
    /// The setting's name; a `*` at the end stands for any suffix.
    pub name: &'static str,
    /// What to set instead, if anything.
    pub replacements: &'static [&'static str],
    /// Why it is no longer accepted.
    pub why: &'static str,
}

const fn removed(name: &'static str, replacements: &'static [&'static str], why: &'static str) -> RemovedSetting {
    RemovedSetting { name, replacements, why }
}

/// Every such setting. The first match applies.
pub const REMOVED: [RemovedSetting; 34] = [
    removed("broker.id", &["node.id"], "brokers and controllers share one id space"),
    removed("broker.id.generation.enable", &["node.id"], "ids are always configured, never generated"),
    removed("reserved.broker.max.id", &[], "there are no generated ids"),
    removed("zookeeper.metadata.migration.*", &[], "there is no longer a ZooKeeper to migrate from"),
    removed("zookeeper.connect", &["controller.quorum.voters"], "the controllers replace ZooKeeper"),
    removed("zookeeper.session.timeout.ms", &[], "broker.session.timeout.ms in the controllers' file takes its place"),
    removed("zookeeper.*", &[], "the controllers replace ZooKeeper"),
    removed(
        "control.plane.listener.name",
        &[],
        "controllers have listeners of their own, and the broker's stays a listener like any other",
    ),
    removed(
        "inter.broker.protocol.version",
        &["metadata.version"],
        "it is in the metadata: kafka-features raises it for all nodes at once",
    ),
    removed("log.message.format.version", &[], "every message is written in the newest format"),
    removed("message.format.version", &[], "every message is written in the newest format"),
    removed("log.message.downconversion.enable", &[], "messages are no longer converted to older formats"),
    removed(
        "log.message.timestamp.difference.max.ms",
        &["log.message.timestamp.before.max.ms", "log.message.timestamp.after.max.ms"],
        "past and future timestamps have separate limits (KIP-937)",
    ),
    removed(
        "password.encoder.*",
        &[],
        "passwords in dynamic configs are not encrypted in the metadata log: protect the controllers' directories",
    ),
    removed("delegation.token.master.key", &["delegation.token.secret.key"], "it was renamed"),
    removed("controlled.shutdown.max.retries", &[], "the broker sends heartbeats until it may shut down"),
    removed("controlled.shutdown.retry.backoff.ms", &[], "the broker sends heartbeats until it may shut down"),
    removed("offsets.commit.required.acks", &[], "commits are always acknowledged by all in-sync replicas"),
    removed("leader.imbalance.per.broker.percentage", &[], "KRaft's controller balances by partition"),
    removed(
        "auto.include.jmx.reporter",
        &["metric.reporters"],
        "JmxReporter is enabled unless metric.reporters omits it",
    ),
    removed("metrics.jmx.blacklist", &["metrics.jmx.exclude"], "it was renamed"),
    removed("metrics.jmx.whitelist", &["metrics.jmx.include"], "it was renamed"),
    removed("alter.config.policy.kraft.compatibility.enable", &[], "policies see what KRaft gives them"),
    removed("eligible.leader.replicas.enable", &["eligible.leader.replicas.version"], "it is a feature of the cluster"),
    removed(
        "group.coordinator.new.enable",
        &["group.coordinator.rebalance.protocols"],
        "only the new coordinator remains",
    ),
    removed("group.share.enable", &["share.version"], "it is a feature of the cluster"),
    removed("group.share.max.groups", &[], "the number is no longer limited"),
    removed("metadata.log.segment.min.bytes", &[], "it was meant for tests"),
    removed("advertised.host.name", &["advertised.listeners"], "listeners have names"),
    removed("advertised.port", &["advertised.listeners"], "listeners have names"),
    removed("host.name", &["listeners"], "listeners have names"),
    removed("port", &["listeners"], "listeners have names"),
    removed("quota.producer.default", &["kafka-configs --entity-type clients --entity-default"], "quotas are metadata"),
    removed("quota.consumer.default", &["kafka-configs --entity-type clients --entity-default"], "quotas are metadata"),
];

/// A setting that an operator has to change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingAdvice {
    /// The setting and its value.
    pub setting: String,
    /// What to set instead, each a name or `NAME=VALUE`; empty if nothing replaces it.
    pub replacements: Vec<String>,
    /// Why it has to change.
    pub why: String,
}

impl SettingAdvice {
    /// The replacements as one phrase, if there are any.
    pub fn describe_replacements(&self) -> Option<String> {
        if self.replacements.is_empty() { None } else { Some(self.replacements.join(" and ")) }
    }
}

impl fmt::Display for SettingAdvice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.describe_replacements() {
            Some(replacement) => write!(f, "{} -> {replacement}: {}", self.setting, self.why),
            None => write!(f, "{}: leave it out; {}", self.setting, self.why),
        }
    }
}

impl BrokerConfig {
    /// Each setting that KRaft or Kafka 4.x no longer accepts, by name.
    pub fn advice(&self) -> Vec<SettingAdvice> {
        self.properties.keys().filter_map(|key| advice(key, self.properties.get(key).unwrap_or_default())).collect()
    }
}

/// What to do about a setting; `None` if it is accepted unchanged.
pub fn advice(key: &str, value: &str) -> Option<SettingAdvice> {
    let replaced =
        |replacements: Vec<String>, why: String| Some(SettingAdvice { setting: key.to_owned(), replacements, why });
    if key == "authorizer.class.name" {
        let class = value.trim();
        if !ZOOKEEPERS_AUTHORIZERS.contains(&class) {
            return None;
        }
        return replaced(vec![format!("{key}={STANDARD_AUTHORIZER}")], format!("{class} keeps its rules in ZooKeeper"));
    }
    if key == "log.segment.bytes" && value.trim().parse().is_ok_and(|bytes: i64| bytes < SEGMENT_BYTES_MIN) {
        return replaced(vec![format!("{key}={SEGMENT_BYTES_MIN}")], "the minimum in Kafka 4.x (KIP-1030)".to_owned());
    }
    if key.starts_with("remote.log.manager.") && key.ends_with(".thread.pool.size") && value.trim() == "-1" {
        return replaced(Vec::new(), "Kafka 4.x has a default of its own, and refuses -1".to_owned());
    }

    let matches_key = |removed: &&RemovedSetting| match removed.name.strip_suffix('*') {
        Some(prefix) => key.starts_with(prefix),
        None => key == removed.name,
    };
    let removed = REMOVED.iter().find(matches_key)?;
    replaced(removed.replacements.iter().map(|name| (*name).to_owned()).collect(), removed.why.to_owned())
}

/// The advice for several files, without duplicates: advice that applies to many brokers is given once.
pub fn advice_of_all<'a>(configs: impl IntoIterator<Item = &'a BrokerConfig>) -> Vec<SettingAdvice> {
    let all = configs.into_iter().flat_map(BrokerConfig::advice).map(|advice| (advice.setting.clone(), advice));
    all.collect::<BTreeMap<_, _>>().into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_of_the_table_is_reached_and_says_something() {
        for removed in &REMOVED {
            let key = removed.name.replace('*', "x");
            let advice = advice(&key, "").unwrap_or_else(|| panic!("{key}"));
            assert!(advice.replacements == removed.replacements && advice.why == removed.why, "{key}");
            assert!(!removed.why.is_empty());
        }
        assert!(advice("remote.log.manager.copier.thread.pool.size", "-1").is_some());
        for kept in ["listeners", "log.dirs", "log.retention.hours", "node.id", "portal", "log.segment.bytes"] {
            assert_eq!(advice(kept, "1048576"), None, "{kept}");
        }
    }
}
