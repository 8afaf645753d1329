//! The brokers' files: what one of `testbench/configurations` says about behaviour, and settings that a controller acts
//! on.

use stand_ins::seed::SeededRandom;
use testbed::kafka::Properties;
use zk_servers::ZooKeeperRelease;

use crate::interop::SampleConfiguration;

/// How the settings begin that are taken from a configuration. The others name addresses, files and classes.
const TAKEN: [&str; 14] = [
    "auto.create.",
    "compression.",
    "default.replication.",
    "delete.topic.",
    "log.cleanup.",
    "log.message.",
    "log.retention.",
    "log.roll.",
    "log.segment.",
    "message.max.",
    "min.insync.",
    "num.partitions",
    "offset.metadata.",
    "unclean.leader.",
];

/// Settings that a controller acts on, each with the percentage of histories that have it.
const DRAWN: [(&str, &str, u32); 8] = [
    ("auto.create.topics.enable", "false", 20),
    ("default.replication.factor", "2", 25),
    ("default.replication.factor", "3", 35),
    ("delete.topic.enable", "false", 15),
    ("log.retention.hours", "72", 20),
    ("min.insync.replicas", "2", 40),
    ("num.partitions", "2", 40),
    ("unclean.leader.election.enable", "true", 20),
];

/// What every broker has: small internal topics, and short waits.
const FIXED: [(&str, &str); 11] = [
    ("offsets.topic.num.partitions", "2"),
    ("offsets.topic.replication.factor", "3"),
    ("transaction.state.log.num.partitions", "2"),
    ("transaction.state.log.replication.factor", "3"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("zookeeper.session.timeout.ms", "9000"),
    ("broker.heartbeat.interval.ms", "500"),
    ("replica.fetch.backoff.ms", "200"),
    ("controlled.shutdown.retry.backoff.ms", "500"),
    // A broker notices a failed disk when it writes this checkpoint.
    ("replica.high.watermark.checkpoint.interval.ms", "1500"),
    // It acts at times of its own, so no two clusters would agree.
    ("auto.leader.rebalance.enable", "false"),
];

#[derive(Debug, Clone, PartialEq)]
pub(super) struct TwinSettings {
    /// The name of the configuration.
    pub(super) source: String,
    pub(super) lines: Properties,
    /// Whether the cluster has access control, tokens, and a listener for clients with SCRAM.
    pub(super) is_secured: bool,
    pub(super) has_racks: bool,
    /// Whether the brokers are restarted with migration settings, in place of an order to take over.
    pub(super) uses_migration_settings: bool,
    /// Whether the brokers allow one address no connection.
    pub(super) bans_a_host: bool,
    /// Whether an ACL names a host, if there is access control.
    pub(super) denies_a_host: bool,
    /// Whether logins expire, if there is access control.
    pub(super) limits_sessions: bool,
    /// Whether the brokers have a `control.plane.listener.name`, which Kafka refuses beside migration settings.
    pub(super) has_control_plane: bool,
    /// Whether a principal builder that is not Kafka's names the users, so that `admin` is no super user.
    pub(super) has_builder: bool,
    pub(super) zookeeper: ZooKeeperRelease,
}

impl TwinSettings {
    pub(super) fn draw(seed: u64, shapes: &[SampleConfiguration]) -> Self {
        let mut random = SeededRandom::of(seed, "settings", 0);
        let mut files: Vec<_> = shapes.iter().filter_map(|shape| Some((&shape.name, taken_from(shape)?))).collect();
        random.shuffle(&mut files);
        let (source, mut lines) = files.pop().map(|(name, lines)| (name.clone(), lines)).unwrap_or_default();
        let drawn =
            DRAWN.into_iter().filter(|(.., percent)| random.draw_chance(*percent)).map(|(key, value, _)| (key, value));
        for (key, value) in drawn.chain(FIXED) {
            lines.set(key, value);
        }
        let [is_secured, has_racks, uses_migration_settings] = [60, 30, 30].map(|percent| random.draw_chance(percent));
        let mut releases = ZooKeeperRelease::ALL;
        SeededRandom::of(seed, "zookeeper", 0).shuffle(&mut releases);
        Self {
            source,
            lines,
            is_secured,
            has_racks,
            uses_migration_settings,
            bans_a_host: random.draw_chance(50),
            denies_a_host: random.draw_chance(40),
            limits_sessions: random.draw_chance(50),
            has_control_plane: random.draw_chance(40) && !uses_migration_settings,
            has_builder: random.draw_chance(40) && is_secured && !uses_migration_settings,
            zookeeper: releases[0],
        }
    }

    pub(super) fn deletes_topics(&self) -> bool {
        self.lines.get("delete.topic.enable") != Some("false")
    }

    pub(super) fn creates_topics(&self) -> bool {
        self.lines.get("auto.create.topics.enable") != Some("false")
    }
}

/// `None` if the configuration has no such settings.
fn taken_from(shape: &SampleConfiguration) -> Option<Properties> {
    let all = shape.settings()?;
    let taken = all.iter().filter(|(key, _)| TAKEN.iter().any(|start| key.starts_with(start)));
    let lines = taken.fold(Properties::new(), |lines, (key, value)| lines.with(key, value));
    let has_any = lines.keys().next().is_some();
    has_any.then_some(lines)
}
