//! What the operator waits for: a migration beside plain restarts of the same cluster.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use chrono::DateTime;
use cluster::lab::{ClusterLayout, DESK, FOLDER, ORDERS, RolloutSite, SharedCluster};
use cluster::{ClusterFixture as _, MessageCode, ScenarioRun, includes_code, wait_until};
use diagnostics::Failure;
use futures::future::{join, try_join_all};
use futures::stream::{FuturesUnordered, StreamExt as _};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, interval, sleep};

use crate::interop::PartFindings;

const RECORD: &str = "scripts/record.jsonl";
const PROBE_INTERVAL: Duration = Duration::from_millis(200);
const OUTPUT_INTERVAL: Duration = Duration::from_millis(50);

/// Times in seconds. The lists have an entry for each broker.
#[derive(Serialize)]
struct MigrationCost {
    restarts_on_zookeeper: Vec<f64>,
    restarts_as_kafka_4: Vec<f64>,
    /// From the verdict on the broker before, so that all of our work in between counts, until it leads its partitions again.
    turns: Vec<f64>,
    /// The part of each turn before the broker is stopped. For the first that includes the rest of the baseline.
    preparations: Vec<f64>,
    /// From then until the verdict on its clients.
    verdicts: Vec<f64>,
    migration: f64,
    /// For how long scripts of each purpose ran, on any machine. Purposes overlap.
    scripts: BTreeMap<String, f64>,
    without_controller_at_takeover: f64,
    without_controller_at_hand_over: f64,
    start_of_kafkas_controllers: f64,
}

/// The moments at which a controller has answered a client.
#[derive(Default)]
struct ControllerProbe(RefCell<Vec<Instant>>);

impl ControllerProbe {
    /// Only a controller refuses a topic because it exists. No request waits for another, which may hang.
    async fn run(&self, cluster: &SharedCluster) -> Infallible {
        let mut requests = FuturesUnordered::new();
        let mut ticks = interval(PROBE_INTERVAL);
        loop {
            tokio::select! {
                _ = ticks.tick() => requests.push(cluster.client.try_create_topic(2, ORDERS, &[&[1]])),
                Some(answer) = requests.next() => {
                    if answer.is_err_and(|failure| failure.what().contains("TopicAlreadyExists")) {
                        self.0.borrow_mut().push(Instant::now());
                    }
                }
            }
        }
    }

    fn find_longest_silence(&self, from: Instant, to: Instant) -> f64 {
        let answers = self.0.borrow().iter().copied().filter(|moment| (from..to).contains(moment)).collect();
        list_intervals(&[vec![from], answers, vec![to]].concat()).into_iter().fold(0.0, f64::max)
    }

    async fn wait_for_answer(&self) -> Result<(), Failure> {
        let now = Some(Instant::now());
        wait_until("a controller answers", async || self.0.borrow().last().copied() > now).await
    }
}

fn list_intervals(moments: &[Instant]) -> Vec<f64> {
    moments.windows(2).map(|pair| (pair[1] - pair[0]).as_secs_f64()).collect()
}

async fn time_rolling_restart(site: &RolloutSite<'_>) -> Result<Vec<f64>, Failure> {
    site.run.step("a plain rolling restart");
    let mut moments = vec![Instant::now()];
    for broker in site.brokers() {
        broker.restart().await?;
        moments.push(Instant::now());
    }
    Ok(list_intervals(&moments))
}

/// Returns when the first broker's turn began, and then for each broker when it was stopped, when it was back, and when it was judged.
async fn time_migration(site: &RolloutSite<'_>) -> Result<Vec<Instant>, Failure> {
    const EVENTS: [MessageCode; 4] =
        [MessageCode::BrokersChecked, MessageCode::RestartBegun, MessageCode::BrokerBack, MessageCode::RestartJudged];
    let mut migrate = site.spawn("migrate --yes")?;
    let mut moments = Vec::new();
    while !migrate.has_ended() {
        for code in migrate.take_new_codes() {
            site.run.step(&code);
            let announced = [code];
            moments.extend(EVENTS.iter().any(|event| includes_code(&announced, event)).then(Instant::now));
        }
        sleep(OUTPUT_INTERVAL).await;
    }
    let output = migrate.finish().await?;
    if output.succeeded() && moments.len() == 3 * site.brokers().count() + 1 {
        Ok(moments)
    } else {
        Err(Failure::failed("`migrate` has not taken each broker across").why(output.to_string()))
    }
}

/// Reads from the auditor's record where the time has gone.
async fn time_scripts(site: &RolloutSite<'_>) -> Result<BTreeMap<String, f64>, Failure> {
    #[derive(Deserialize)]
    struct RecordLine {
        id: String,
        time: String,
        purpose: Option<String>,
    }
    let mut running = BTreeMap::<String, String>::new();
    let mut seconds = BTreeMap::<String, f64>::new();
    let mut previous_time = None;
    for line in site.run_on(DESK, &format!("cat {FOLDER}/{RECORD}")).await?.lines() {
        let line: RecordLine = serde_json::from_str(line).map_err(Failure::from_error)?;
        let time = DateTime::parse_from_rfc3339(&line.time).map_err(Failure::from_error)?;
        let elapsed = time - previous_time.replace(time).unwrap_or(time);
        let mut purposes = BTreeSet::from_iter(running.values().map(String::as_str));
        if purposes.is_empty() {
            purposes.insert("(no script runs)");
        }
        for purpose in purposes {
            *seconds.entry(purpose.to_owned()).or_default() += elapsed.as_seconds_f64();
        }
        match line.purpose {
            Some(purpose) => running.insert(line.id, purpose.replace(char::is_numeric, "").replace("  ", " ")),
            None => running.remove(&line.id),
        };
    }
    Ok(seconds)
}

async fn time_start_of_controllers(site: &RolloutSite<'_>, probe: &ControllerProbe) -> Result<f64, Failure> {
    let command_all = async |verb| {
        let script = format!("cd /etc/systemd/system; systemctl {verb} kafka-controller-*.service");
        try_join_all(site.cluster.layout.controller_hosts().map(|host| site.run_on(host, &script))).await
    };
    site.run.step("Kafka's controllers are stopped, and started together");
    command_all("stop").await?;
    let began = Instant::now();
    command_all("start").await?;
    probe.wait_for_answer().await?;
    Ok(probe.find_longest_silence(began, Instant::now()))
}

async fn measure(site: &RolloutSite<'_>, probe: &ControllerProbe) -> Result<MigrationCost, Failure> {
    site.ask_brokers("drop-requirement").await?;
    let restarts_on_zookeeper = time_rolling_restart(site).await?;
    site.init().await?;
    site.run_on(DESK, &format!("rm {FOLDER}/{RECORD}")).await?;
    probe.wait_for_answer().await?;
    let began = Instant::now();
    let moments = time_migration(site).await?;
    let ended = Instant::now();
    let parts = list_intervals(&moments);
    Ok(MigrationCost {
        restarts_on_zookeeper,
        turns: parts.chunks(3).map(|turn| turn[0] + turn[1]).collect(),
        preparations: parts.chunks(3).map(|turn| turn[0]).collect(),
        verdicts: parts.chunks(3).map(|turn| turn[2]).collect(),
        scripts: time_scripts(site).await?,
        migration: (ended - began).as_secs_f64(),
        without_controller_at_takeover: probe.find_longest_silence(began, moments[0]),
        without_controller_at_hand_over: probe.find_longest_silence(moments[moments.len() - 1], ended),
        restarts_as_kafka_4: time_rolling_restart(site).await?,
        start_of_kafkas_controllers: time_start_of_controllers(site, probe).await?,
    })
}

impl MigrationCost {
    fn report(&self) -> PartFindings {
        let [old, new, turns, verdicts] =
            [&self.restarts_on_zookeeper, &self.restarts_as_kafka_4, &self.turns, &self.verdicts]
                .map(|seconds| seconds.iter().sum::<f64>());
        let hand_over = self.without_controller_at_hand_over;
        let start = self.start_of_kafkas_controllers;
        let mut findings = PartFindings::new();
        for (label, seconds) in [
            ("a plain rolling restart on ZooKeeper", old),
            ("a plain rolling restart as Kafka 4", new),
            ("all of `migrate`", self.migration),
            ("  the brokers' turns", turns),
            ("    our own share for each broker", self.preparations.iter().sum::<f64>() / self.turns.len() as f64),
            ("  the verdicts on the clients", verdicts),
            ("  the fixed part", self.migration - turns - verdicts),
            ("without a controller at the takeover", self.without_controller_at_takeover),
            ("without a controller at the hand-over", hand_over),
            ("a start of Kafka's controllers alone", start),
        ] {
            findings.add_line(format!("{label:<48}{seconds:6.1} s"));
        }
        for (field, label, ratio) in [
            ("migration_ratio", "`migrate` / rolling restart as Kafka 4", self.migration / new),
            ("turn_ratio", "turn / restart as Kafka 4 (goal: 1.2)", turns / new),
            // Kafka 4's controllers have a restarted broker wait for the end of its session, so this one is stricter.
            ("turn_ratio_to_zookeeper", "turn / restart on ZooKeeper", turns / old),
            ("hand_over_ratio", "hand-over / start of controllers (goal: 1.2)", hand_over / start),
        ] {
            findings.add_line(format!("{label:<48}{ratio:7.2}"));
            findings.add_field(field, ratio);
            let is_measured = ratio.is_finite() && ratio > 0.0;
            findings.check("both sides of a ratio were timed", is_measured, format!("{label} is {ratio}"));
        }
        findings.add_line("what ran on the machines for a second or more:".to_owned());
        for (purpose, seconds) in self.scripts.iter().filter(|(_, seconds)| **seconds >= 1.0) {
            findings.add_line(format!("{seconds:6.1} s  {purpose}"));
        }
        findings.add_field("times", self);
        findings
    }
}

/// A goal that is missed is not a failure, because times depend on the machine's other work.
pub(super) async fn run(run: &ScenarioRun) -> Result<PartFindings, Failure> {
    let cluster = SharedCluster::start(run, ClusterLayout::Compact).await?;
    let probe = ControllerProbe::default();
    let site = RolloutSite { run, cluster: &cluster };
    let mut findings = tokio::select! {
        cost = measure(&site, &probe) => cost?.report(),
        (never, _) = join(cluster.produce(), probe.run(&cluster)) => match never {},
    };
    site.check_messages(0).await;
    for check in run.checks() {
        findings.check(&check.promise, check.holds, check.seen);
    }
    Ok(findings)
}
