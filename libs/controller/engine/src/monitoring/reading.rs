//! The metrics of a controller at one moment, under the names that dashboards use.
//!
//! Kafka's metrics are named as the usual rules of the JMX exporter name them (`kafka_<domain>_<type>_<name>`, lower case), so that
//! dashboards and alerts for Kafka's own controllers go on working. Ours begin with `zk2kraft_`.

use std::time::Duration;

use control_protocol::record::DatedAnswer;

use super::census::MetadataCensus;
use super::family::MetricFamily;

/// The role of a controller in its quorum, as Kafka spells it (`KafkaRaftMetrics`).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum RaftRole {
    Leader,
    Follower,
    /// It does not vote.
    Observer,
    /// No leader is known.
    #[default]
    Unattached,
}

impl RaftRole {
    fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Observer => "observer",
            Self::Unattached => "unattached",
        }
    }
}

/// How long writes to ZooKeeper took.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct WriteTimes {
    /// How many writes there were.
    pub(crate) count: u64,
    /// The times of the latest ones, ascending.
    pub(crate) last: Vec<Duration>,
}

/// A controller of the quorum, as another one sees it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct MemberReading {
    pub(crate) id: i32,
    pub(crate) lag_records: Option<i64>,
    pub(crate) silent: Option<Duration>,
}

/// An answer that an operator has stored at the controllers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AgedAnswer {
    is_true: bool,
    age: Duration,
}

impl AgedAnswer {
    /// A time in the future counts as an age too, so that an operator's wrong clock can't keep an answer fresh.
    pub(crate) fn of(answer: DatedAnswer, now_ms: i64) -> Self {
        Self { is_true: answer.is_true, age: Duration::from_millis(now_ms.abs_diff(answer.at_ms)) }
    }
}

/// The values of a controller at one moment; `None` stands for an unknown one.
#[derive(Debug, Clone, Default)]
pub struct MetricsReading {
    /// Whether it is the active controller.
    pub(crate) is_active: bool,
    pub(crate) role: RaftRole,
    pub(crate) leader: Option<i32>,
    pub(crate) epoch: i32,
    pub(crate) voted_for: Option<i32>,
    /// End of the log here (exclusive).
    pub(crate) log_end: i64,
    pub(crate) append_rate: Option<f64>,
    pub(crate) fetch_rate: Option<f64>,
    pub(crate) commit_latency: Option<Duration>,
    /// The migration state in the log, by Kafka's number.
    pub(crate) migration_state: i8,
    /// Where the authoritative metadata is, by Kafka's number. Unknown while the log is empty, because an empty log may
    /// still be used either for a migration or for a new cluster.
    pub(crate) metadata_type: Option<i8>,
    /// Whether the cluster is only taken over on trial.
    pub(crate) on_trial: bool,
    pub(crate) driver_state: String,
    /// Known once everything is copied.
    pub(crate) census: Option<MetadataCensus>,
    /// Records that ZooKeeper lacks.
    pub(crate) lag_records: Option<i64>,
    pub(crate) full_syncs: WriteTimes,
    pub(crate) deltas: WriteTimes,
    /// How long something has kept the migration waiting.
    pub(crate) waiting: Duration,
    /// Brokers for which the migration waits.
    pub(crate) unready_brokers: Option<usize>,
    /// Brokers that are alive and have no controller.
    pub(crate) unserved_brokers: Option<usize>,
    /// For each broker with an unanswered request, how long the oldest one has waited, in milliseconds.
    pub(crate) unanswered: Vec<(i32, i64)>,
    /// Changes that wait for ZooKeeper.
    pub(crate) held_back: Option<u64>,
    pub(crate) foreign_writes: u64,
    /// Elections of leaders that were not in sync.
    pub(crate) unclean_elections: u64,
    pub(crate) members: Vec<MemberReading>,
    pub(crate) clients_harmed: Option<AgedAnswer>,
    pub(crate) rollback_would_work: Option<AgedAnswer>,
}

/// Kafka's quantiles (`KafkaYammerMetrics`), as the JMX exporter's rules write them.
const QUANTILES: [(&str, f64); 6] =
    [("0.50", 0.5), ("0.75", 0.75), ("0.95", 0.95), ("0.98", 0.98), ("0.99", 0.99), ("0.999", 0.999)];

fn quantiles(times: &WriteTimes) -> impl Iterator<Item = (Vec<(&'static str, String)>, f64)> {
    QUANTILES.into_iter().filter_map(|(name, share)| {
        let rank = (times.last.len() as f64 * share).ceil() as usize;
        let time = times.last.get(rank.saturating_sub(1))?;
        Some((vec![("quantile", name.to_owned())], millis(*time)))
    })
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}

impl MetricsReading {
    /// All metrics. Those that are unknown have no values.
    pub fn families(&self) -> Vec<MetricFamily> {
        let mut families = self.controller_metrics();
        families.extend(self.raft_metrics());
        families.extend(self.zk2kraft_metrics());
        families.extend(self.watch_metrics());
        families
    }

    fn controller_metrics(&self) -> Vec<MetricFamily> {
        let counted = |name, help, count: fn(&MetadataCensus) -> usize| {
            MetricFamily::gauge(name, help, self.census.as_ref().map(|census| count(census) as f64))
        };
        let active_count = Some(f64::from(u8::from(self.is_active)));
        vec![
            MetricFamily::gauge(
                "kafka_controller_kafkacontroller_activecontrollercount",
                "1 on the leader from the takeover on; 0 while a broker is the controller, as after a trial or a rollback",
                active_count,
            ),
            counted("kafka_controller_kafkacontroller_globaltopiccount", "Topics", |census| census.topics),
            counted("kafka_controller_kafkacontroller_globalpartitioncount", "Partitions", |census| census.partitions),
            counted(
                "kafka_controller_kafkacontroller_offlinepartitionscount",
                "Partitions without a leader",
                |census| census.offline,
            ),
            counted(
                "kafka_controller_kafkacontroller_preferredreplicaimbalancecount",
                "Partitions that are not led by their preferred leader",
                |census| census.not_preferred,
            ),
            MetricFamily::counter(
                "kafka_controller_controllerstats_uncleanleaderelections",
                "Partitions for which this controller elected a leader that was not in sync: messages may be lost",
                Some(self.unclean_elections as f64),
            ),
            counted("kafka_controller_kafkacontroller_activebrokercount", "Brokers that are not fenced", |census| {
                census.active
            }),
            counted("kafka_controller_kafkacontroller_fencedbrokercount", "Brokers that are fenced", |census| {
                census.fenced.len()
            }),
            counted(
                "kafka_controller_kafkacontroller_migratingzkbrokercount",
                "Brokers that are registered in ZooKeeper mode",
                |census| census.migrating,
            ),
            MetricFamily::gauge(
                "kafka_controller_kafkacontroller_zkmigrationstate",
                "0 none, 1 migration, 2 pre-migration, 3 post-migration",
                Some(f64::from(self.migration_state)),
            ),
            MetricFamily::gauge(
                "kafka_controller_kafkacontroller_zkwritebehindlag",
                "Records that ZooKeeper lacks; only the leader knows",
                self.lag_records.map(|lag| lag as f64),
            ),
            MetricFamily::labelled(
                "kafka_controller_kafkacontroller_zkwritesnapshottimems",
                "Milliseconds that full syncs of ZooKeeper took",
                quantiles(&self.full_syncs),
            ),
            MetricFamily::labelled(
                "kafka_controller_kafkacontroller_zkwritedeltatimems",
                "Milliseconds until ZooKeeper had acknowledged a change",
                quantiles(&self.deltas),
            ),
        ]
    }

    fn raft_metrics(&self) -> Vec<MetricFamily> {
        let id = |id: Option<i32>| Some(f64::from(id.unwrap_or(-1)));
        let end = self.log_end as f64;
        vec![
            MetricFamily::state(
                "kafka_server_raftmetrics_current_state",
                "The role of this controller in the quorum",
                "current_state",
                self.role.name(),
            ),
            MetricFamily::gauge(
                "kafka_server_raftmetrics_current_leader",
                "The quorum's leader, -1 while none is known",
                id(self.leader),
            ),
            MetricFamily::gauge(
                "kafka_server_raftmetrics_current_epoch",
                "The quorum's epoch",
                Some(f64::from(self.epoch)),
            ),
            MetricFamily::gauge(
                "kafka_server_raftmetrics_current_vote",
                "The controller that this one voted for in that epoch, -1 for none",
                id(self.voted_for),
            ),
            MetricFamily::gauge(
                "kafka_server_raftmetrics_high_watermark",
                "End of what is committed; unknown while there is no leader",
                self.leader.map(|_| end),
            ),
            MetricFamily::gauge("kafka_server_raftmetrics_log_end_offset", "End of the log here", Some(end)),
            MetricFamily::gauge(
                "kafka_server_raftmetrics_append_records_rate",
                "Records a second that the leader appended, over half a minute",
                self.append_rate,
            ),
            MetricFamily::gauge(
                "kafka_server_raftmetrics_fetch_records_rate",
                "Records a second that a follower received, over half a minute",
                self.fetch_rate,
            ),
            MetricFamily::gauge(
                "kafka_server_raftmetrics_commit_latency_avg",
                "Milliseconds from an append to its commit, over half a minute",
                self.commit_latency.map(millis),
            ),
        ]
    }

    fn watch_metrics(&self) -> Vec<MetricFamily> {
        let value = |answer: Option<AgedAnswer>| answer.map(|answer| f64::from(u8::from(answer.is_true)));
        let age = |answer: Option<AgedAnswer>| answer.map(|answer| answer.age.as_secs_f64());
        vec![
            MetricFamily::gauge(
                "zk2kraft_clients_harmed",
                "1 if the last roll call found harm that is not accepted, 0 if it found none; left out before the first",
                value(self.clients_harmed),
            ),
            MetricFamily::gauge(
                "zk2kraft_clients_harmed_age_seconds",
                "How long ago that roll call was taken",
                age(self.clients_harmed),
            ),
            MetricFamily::gauge(
                "zk2kraft_rollback_would_work",
                "1 if the last trial of the way back passed, 0 if it failed; left out before the first, and after the finalization",
                value(self.rollback_would_work),
            ),
            MetricFamily::gauge(
                "zk2kraft_rollback_would_work_age_seconds",
                "How long ago that trial was made",
                age(self.rollback_would_work),
            ),
        ]
    }

    fn zk2kraft_metrics(&self) -> Vec<MetricFamily> {
        let count = |count: Option<usize>| count.map(|count| count as f64);
        let of_members = |value: fn(&MemberReading) -> Option<f64>| {
            self.members
                .iter()
                .filter_map(move |member| Some((vec![("controller", member.id.to_string())], value(member)?)))
                .collect::<Vec<_>>()
        };
        vec![
            MetricFamily::state("zk2kraft_driver_state", "The state of the migration", "state", &self.driver_state),
            MetricFamily::gauge(
                "zk2kraft_metadata_type",
                "Where the authoritative metadata is: 1 in ZooKeeper, 2 in the log, 3 in the log, with a copy in \
                 ZooKeeper",
                self.metadata_type.map(f64::from),
            ),
            MetricFamily::gauge(
                "zk2kraft_trial",
                "1 during a trial, after which the controllers stop on purpose",
                Some(f64::from(u8::from(self.on_trial))),
            ),
            MetricFamily::gauge(
                "zk2kraft_waiting_seconds",
                "How long something has kept the migration waiting",
                Some(self.waiting.as_secs_f64()),
            ),
            MetricFamily::gauge(
                "zk2kraft_unready_brokers",
                "Brokers that the migration waits for",
                count(self.unready_brokers),
            ),
            MetricFamily::gauge(
                "zk2kraft_unserved_brokers",
                "Live brokers in ZooKeeper mode that have not shown that they work with this controller",
                count(self.unserved_brokers),
            ),
            MetricFamily::labelled(
                "zk2kraft_broker_fenced",
                "1 for each broker that is fenced, because it is down or has not read the metadata yet",
                self.census.iter().flat_map(|census| &census.fenced).map(|id| (vec![("broker", id.to_string())], 1.0)),
            ),
            MetricFamily::labelled(
                "zk2kraft_broker_unanswered_seconds",
                "How long the oldest unanswered request to a broker has waited",
                self.unanswered.iter().map(|(id, ms)| (vec![("broker", id.to_string())], *ms as f64 / 1000.0)),
            ),
            MetricFamily::gauge(
                "zk2kraft_changes_held_back",
                "Changes that wait because ZooKeeper is too far behind",
                self.held_back.map(|waiting| waiting as f64),
            ),
            MetricFamily::counter(
                "zk2kraft_foreign_writes",
                "How often another client had written to ZooKeeper where this controller was about to write",
                Some(self.foreign_writes as f64),
            ),
            MetricFamily::counter(
                "zk2kraft_zookeeper_writes",
                "Batches of changes that ZooKeeper has acknowledged",
                Some(self.deltas.count as f64),
            ),
            MetricFamily::labelled(
                "zk2kraft_controller_silent_seconds",
                "How long nothing has been received from another controller of the quorum",
                of_members(|member| member.silent.map(|silent| silent.as_secs_f64())),
            ),
            MetricFamily::labelled(
                "zk2kraft_controller_lag_records",
                "Records of this controller's log that another one lacks",
                of_members(|member| member.lag_records.map(|lag| lag as f64)),
            ),
        ]
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const ALERTS: &str = include_str!("../../../../../zk2kraft/package/monitoring/alerts.yml");
    const ALERT_TESTS: &str = include_str!("../../../../../zk2kraft/package/monitoring/alerts.test.yml");
    const DASHBOARD: &str = include_str!("../../../../../zk2kraft/package/monitoring/dashboard.json");

    fn values(reading: &MetricsReading) -> Vec<String> {
        let text = super::super::family::encode_metrics(reading.families()).unwrap();
        text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
    }

    #[test]
    fn nothing_is_said_that_is_not_known() {
        let values = values(&MetricsReading::default());
        for unknown in [
            "offlinepartitionscount",
            "globalpartitioncount",
            "fencedbrokercount",
            "zkwritebehindlag",
            "high_watermark",
            "_rate",
            "latency",
            "unready",
            "unserved",
            "held_back",
            "metadata_type",
            "clients_harmed",
            "rollback_would_work",
        ] {
            assert!(!values.iter().any(|line| line.contains(unknown)), "{unknown}: {values:#?}");
        }
        assert!(values.contains(&"kafka_server_raftmetrics_current_leader -1.0".to_owned()), "{values:#?}");
        assert!(
            values.contains(&r#"kafka_server_raftmetrics_current_state{current_state="unattached"} 1.0"#.to_owned())
        );
    }

    /// A reading in which everything is known.
    fn complete() -> MetricsReading {
        let times = WriteTimes { count: 4, last: [1, 2, 3, 40].map(Duration::from_millis).into() };
        MetricsReading {
            leader: Some(3000),
            append_rate: Some(1.0),
            fetch_rate: Some(1.0),
            commit_latency: Some(Duration::from_micros(1500)),
            metadata_type: Some(3),
            census: Some(MetadataCensus { fenced: vec![1], ..MetadataCensus::default() }),
            lag_records: Some(0),
            full_syncs: times.clone(),
            deltas: times,
            unready_brokers: Some(1),
            unserved_brokers: Some(0),
            unanswered: vec![(1, 2500)],
            held_back: Some(0),
            members: vec![MemberReading { id: 3001, lag_records: Some(7), silent: Some(Duration::from_secs(2)) }],
            clients_harmed: Some(AgedAnswer::of(DatedAnswer { at_ms: 1000, is_true: false }, 4000)),
            rollback_would_work: Some(AgedAnswer::of(DatedAnswer { at_ms: 9000, is_true: true }, 4000)),
            ..MetricsReading::default()
        }
    }

    #[test]
    fn every_metric_has_a_value_once_it_is_known() {
        let families = complete().families();
        let names: BTreeSet<_> = families.iter().map(|family| family.name).collect();
        assert_eq!(names.len(), families.len(), "each name occurs once");
        let without: Vec<_> =
            families.iter().filter(|family| family.values.is_empty()).map(|family| family.name).collect();
        assert_eq!(without, [""; 0]);
        let values = values(&complete());
        for line in [
            "kafka_server_raftmetrics_commit_latency_avg 1.5",
            r#"kafka_controller_kafkacontroller_zkwritedeltatimems{quantile="0.50"} 2.0"#,
            r#"kafka_controller_kafkacontroller_zkwritedeltatimems{quantile="0.95"} 40.0"#,
            r#"zk2kraft_controller_lag_records{controller="3001"} 7.0"#,
            "zk2kraft_clients_harmed 0.0",
            "zk2kraft_clients_harmed_age_seconds 3.0",
            "zk2kraft_rollback_would_work 1.0",
            "zk2kraft_rollback_would_work_age_seconds 5.0",
        ] {
            assert!(values.iter().any(|value| value == line), "{line}: {values:#?}");
        }
    }

    #[test]
    fn alerts_and_dashboard_ask_for_metrics_that_exist() {
        let values = values(&complete());
        let exposed: BTreeSet<_> = values.iter().filter_map(|line| line.split(['{', ' ']).next()).collect();
        for (file, text) in [("alerts.yml", ALERTS), ("dashboard.json", DASHBOARD)] {
            let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let asked: BTreeSet<_> =
                words.filter(|word| word.starts_with("kafka_") || word.starts_with("zk2kraft_")).collect();
            assert!(asked.contains("zk2kraft_unserved_brokers"), "{file}: {asked:?}");
            assert_eq!(asked.difference(&exposed).collect::<Vec<_>>(), [&""; 0], "{file}");
        }
    }

    #[test]
    fn every_alert_has_a_case_for_promtool() {
        let alerts: Vec<_> = ALERTS.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
        assert!(alerts.len() > 5, "{alerts:?}");
        let without: Vec<_> = alerts.iter().filter(|alert| !ALERT_TESTS.contains(**alert)).collect();
        assert_eq!(without, [&""; 0]);
    }
}
