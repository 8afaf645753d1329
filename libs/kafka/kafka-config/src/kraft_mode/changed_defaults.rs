//! The settings whose default differs between Kafka 3.9 and Kafka 4, and the lines with which a broker keeps behaving as before.
//!
//! `testbench/conformance/tests/integration/config_defs.rs` checks the table against the definitions of 3.9 and 4.4.

use super::oauth::allow_unverified_claims;
use crate::{BrokerConfig, Properties};

/// The reporter that publishes most of a broker's metrics over JMX.
pub const JMX_REPORTER: &str = "org.apache.kafka.common.metrics.JmxReporter";

/// The setting with the classes that publish a broker's metrics.
pub const METRIC_REPORTERS: &str = "metric.reporters";

const TIMESTAMP_LIMIT: &str = "log.message.timestamp.after.max.ms";
const REMOTE_THREADS: &str = "remote.log.manager.thread.pool.size";

/// Kafka 3.9's default for [`REMOTE_THREADS`].
const OLD_REMOTE_THREADS: &str = "10";

/// A setting whose default has changed.
#[derive(Debug)]
pub struct ChangedDefault {
    /// The setting's name.
    pub name: &'static str,
    /// Its default in Kafka 3.9, as Kafka's documentation prints it.
    pub old: &'static str,
    /// Its default in Kafka 4.4, likewise.
    pub new: &'static str,
    /// Whether the file for KRaft mode keeps the old behaviour.
    pub handling: DefaultHandling,
}

/// What becomes of a changed default, each with the reason.
#[derive(Debug, Clone, Copy)]
pub enum DefaultHandling {
    /// The file gets a line, with this comment above it.
    Kept(&'static str),
    /// The new default applies, because it takes nothing away.
    Adopted(&'static str),
}

const fn kept(name: &'static str, old: &'static str, new: &'static str, comment: &'static str) -> ChangedDefault {
    ChangedDefault { name, old, new, handling: DefaultHandling::Kept(comment) }
}

const fn adopted(name: &'static str, old: &'static str, new: &'static str, why: &'static str) -> ChangedDefault {
    ChangedDefault { name, old, new, handling: DefaultHandling::Adopted(why) }
}

const OF_NEW_COORDINATOR: &str = "only the new group coordinator reads it, which brokers on ZooKeeper don't have";
const OF_REMOTE_TASKS: &str = "As before: in Kafka 3 this followed remote.log.manager.thread.pool.size.";
const REQUIRED: &str = "the file for KRaft mode always has it";

/// Every such setting that both releases document, by name.
pub const CHANGED_DEFAULTS: [ChangedDefault; 15] = [
    adopted("controller.listener.names", "null", "", REQUIRED),
    adopted(
        "group.consumer.assignors",
        "org.apache.kafka.coordinator.group.assignor.UniformAssignor,org.apache.kafka.coordinator.group.assignor.RangeAssignor",
        "uniform,range",
        OF_NEW_COORDINATOR,
    ),
    adopted("group.coordinator.append.linger.ms", "10", "-1", OF_NEW_COORDINATOR),
    adopted(
        "group.coordinator.rebalance.protocols",
        "classic",
        "classic,consumer,streams",
        "only clients that ask for the new protocols get them",
    ),
    adopted("group.coordinator.threads", "1", "4", OF_NEW_COORDINATOR),
    adopted("group.share.partition.max.record.locks", "200", "2000", OF_NEW_COORDINATOR),
    kept(
        TIMESTAMP_LIMIT,
        "9223372036854775807",
        "3600000",
        "As before: by default Kafka 4 refuses messages whose timestamp is more than an hour ahead.",
    ),
    kept(
        METRIC_REPORTERS,
        "\"\"",
        JMX_REPORTER,
        "As before: Kafka 4 has JmxReporter only if this list names it, and no auto.include.jmx.reporter.",
    ),
    adopted("node.id", "-1", "", REQUIRED),
    kept(
        "num.recovery.threads.per.data.dir",
        "1",
        "2",
        "As before: by default Kafka 4 reads each disk with two threads at its start.",
    ),
    adopted("process.roles", "\"\"", "", REQUIRED),
    kept("remote.log.manager.copier.thread.pool.size", "-1", "10", OF_REMOTE_TASKS),
    kept("remote.log.manager.expiration.thread.pool.size", "-1", "10", OF_REMOTE_TASKS),
    kept(REMOTE_THREADS, OLD_REMOTE_THREADS, "2", "As before: by default Kafka 4 has two of these threads."),
    adopted(
        "sasl.oauthbearer.expected.audience",
        "null",
        "\"\"",
        "both mean that none is named; `oauth.rs` lets Kafka start without one",
    ),
];

impl BrokerConfig {
    /// Adds the lines that keep the old defaults to `new`, which has this broker's other settings.
    pub(super) fn keep_defaults(&self, new: &mut Properties) {
        for setting in &CHANGED_DEFAULTS {
            let DefaultHandling::Kept(comment) = setting.handling else { continue };
            if let Some(value) = self.choose_kept_value(setting, new.get(setting.name)) {
                new.set_with_comment(setting.name, value, comment);
            }
        }
        allow_unverified_claims(new);
    }

    /// The value with which Kafka 4 behaves as Kafka 3 did, given the `written` one. `None` if no line is needed.
    fn choose_kept_value(&self, setting: &ChangedDefault, written: Option<&str>) -> Option<String> {
        if setting.name == METRIC_REPORTERS {
            return self.list_reporters(written);
        }
        if written.is_some() {
            return None;
        }
        if !setting.name.starts_with("remote.") {
            return Some(setting.old.to_owned());
        }

        // In Kafka 3 all thread pools of remote storage had the same size by default.
        let has_remote_storage = self.is_enabled("remote.log.storage.system.enable") == Some(true);
        let pool_size = self.written.get(REMOTE_THREADS).unwrap_or(OLD_REMOTE_THREADS);
        if has_remote_storage { Some(pool_size.to_owned()) } else { None }
    }

    /// The `metric.reporters` with which Kafka 4 loads the same reporters as Kafka 3 did. Returns `None` if the
    /// `written` value already does that.
    fn list_reporters(&self, written: Option<&str>) -> Option<String> {
        let has_jmx = self.is_enabled("auto.include.jmx.reporter") != Some(false);
        let Some(written) = written.map(str::trim) else {
            // Kafka 4's default is the JMX reporter, and only an empty list switches it off.
            return if has_jmx { None } else { Some(String::new()) };
        };
        if !has_jmx || self.get(METRIC_REPORTERS).is_some_and(|list| list.contains(JMX_REPORTER)) {
            return None;
        }
        if written.is_empty() { Some(JMX_REPORTER.to_owned()) } else { Some(format!("{written},{JMX_REPORTER}")) }
    }

    fn is_enabled(&self, key: &str) -> Option<bool> {
        self.get(key)?.to_lowercase().parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_keeps_what_it_did_by_default_and_what_its_file_says() {
        const COPIERS: &str = "remote.log.manager.copier.thread.pool.size";
        let tiered = "remote.log.storage.system.enable=true\n";
        let both = format!("a.B,{JMX_REPORTER}");
        for (file, key, expected) in [
            ("", TIMESTAMP_LIMIT, Some("9223372036854775807")),
            ("log.message.timestamp.after.max.ms=5", TIMESTAMP_LIMIT, Some("5")),
            ("log.message.timestamp.difference.max.ms=7", TIMESTAMP_LIMIT, Some("7")),
            ("", "num.recovery.threads.per.data.dir", Some("1")),
            ("", METRIC_REPORTERS, None),
            ("metric.reporters=", METRIC_REPORTERS, Some(JMX_REPORTER)),
            ("metric.reporters=a.B", METRIC_REPORTERS, Some(&both)),
            (&format!("metric.reporters={both}"), METRIC_REPORTERS, Some(&both)),
            ("auto.include.jmx.reporter=FALSE", METRIC_REPORTERS, Some("")),
            ("auto.include.jmx.reporter=false\nmetric.reporters=a.B", METRIC_REPORTERS, Some("a.B")),
            ("metrics.jmx.blacklist=kafka.*", "metrics.jmx.exclude", Some("kafka.*")),
            ("metrics.jmx.include=new\nmetrics.jmx.whitelist=old", "metrics.jmx.include", Some("new")),
            ("", REMOTE_THREADS, None),
            (tiered, REMOTE_THREADS, Some("10")),
            (&format!("{tiered}{REMOTE_THREADS}=3"), COPIERS, Some("3")),
            (&format!("{tiered}{REMOTE_THREADS}=3\n{COPIERS}=-1"), COPIERS, Some("3")),
            (&format!("{tiered}{COPIERS}=4"), COPIERS, Some("4")),
        ] {
            let old = BrokerConfig::parse(file).unwrap();
            let mut new = old.without_zookeeper();
            old.keep_defaults(&mut new);
            assert_eq!(new.get(key), expected, "{file}");
            assert_eq!(Properties::parse(&new.text()).unwrap(), new, "{file}");
        }
    }

    #[test]
    fn each_added_line_says_why_it_is_there() {
        let mut new = Properties::new();
        BrokerConfig::from(Properties::new()).keep_defaults(&mut new);
        let text = new.text();
        assert_eq!(text.lines().step_by(2).filter(|line| line.starts_with("# As before")).count(), 2, "{text}");
    }
}
