//! The wording of the main screens, as snapshots in `testdata/screens`. The README there says how to renew them.

use std::sync::Arc;
use std::time::Duration;

use checks::{BrokerFile, ControllerFacts, check_all};
use diagnostics::Failure;
use kafka_config::{BrokerConfig, Properties};
use kafka_wire::client::ChannelSecurity;
use preflight::{CheckResults, CheckSummary, ZooKeeperTarget, gather};
use rollout::{MigrationRoute, RolloutOptions, StageName};
use rollout_sim::CalmCluster;
use terminal::wording::FailureText as _;
use zk_session::config::ZkSettings;
use zk_session::fake::FakeZooKeeper;
use znodes::backup::ZkBackup;

const CAPTURED: &str = include_str!("../../libs/kafka/znodes/testdata/captured/kafka-3.9.2.jsonl");

/// Longer than a broker's session.
const NOTICED_WITHIN: Duration = Duration::from_secs(30);

/// Compares what a command has printed, and how it has ended, with the snapshot of this name.
fn assert_screen(name: &str, mut lines: Vec<String>, ending: Result<String, Failure>) {
    match ending {
        Ok(line) => lines.push(line),
        Err(failure) => lines.extend(failure.lines()),
    }
    insta::with_settings!({ snapshot_path => "../testdata/screens", prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!(name, lines.join("\n").replace(env!("CARGO_PKG_VERSION"), "VERSION").trim());
    });
}

fn run_with_cluster(story: impl AsyncFnOnce(&CalmCluster<'_>)) {
    let cluster = "eUmHqxUWR2KR32Gjx16DXA".to_owned();
    let route = MigrationRoute { cluster, release: "kafka_2.13-4.4.0".to_owned(), ..MigrationRoute::default() };
    CalmCluster::run(route, story).unwrap();
}

fn choose_options() -> RolloutOptions {
    RolloutOptions { within: Duration::from_secs(60), ..RolloutOptions::default() }
}

async fn migrate(cluster: &CalmCluster<'_>) -> Result<String, Failure> {
    cluster.begin(choose_options()).migrate(StageName::Finish).await.map(|survey| survey.summarize().to_string())
}

/// The first `migrate` stops after one broker.
async fn go_half_way(cluster: &CalmCluster<'_>) {
    migrate(cluster).await.unwrap();
    cluster.take_screen();
}

async fn assert_status(name: &str, cluster: &CalmCluster<'_>) {
    let rollout = cluster.begin(choose_options());
    let survey = rollout.survey().await;
    let ending = rollout.watch(&survey).await.result.map(|()| String::new());
    assert_screen(name, [rollout.describe(&survey), cluster.take_screen()].concat(), ending);
}

async fn assert_migrate(name: &str, cluster: &CalmCluster<'_>) {
    let ending = migrate(cluster).await;
    assert_screen(name, cluster.take_screen(), ending);
}

async fn assert_rollback(name: &str, cluster: &CalmCluster<'_>) {
    let ending = cluster.begin(choose_options()).roll_back().await.map(|outcome| outcome.to_string());
    assert_screen(name, cluster.take_screen(), ending);
}

#[tokio::test(start_paused = true)]
async fn check_shows_each_cause_with_its_remedy() {
    let backup = ZkBackup::parse(CAPTURED).unwrap();
    let server = FakeZooKeeper::holding(&backup);
    let text = format!("zookeeper.connect=zk1:2181\npassword.encoder.secret={}", backup.origin.password_encoder_secret);
    let settings = ZkSettings::from_properties(&Properties::parse(&text).unwrap(), &|_| Ok(String::new())).unwrap();
    let zookeeper = ZooKeeperTarget { settings, connector: Arc::new(server.connector()) };
    let file = BrokerFile { name: "server.properties".to_owned(), config: BrokerConfig::parse("node.id=0").unwrap() };
    let mut cluster =
        gather(&zookeeper, &ControllerFacts::default(), vec![file], &ChannelSecurity::default()).await.unwrap();
    // The captured brokers don't run, and why they can't be reached depends on the machine.
    cluster.facts.brokers.query_failures.clear();
    let mut findings = check_all(&cluster.facts);
    findings.retain(|finding| finding.code != diagnostics::Code::ListenerUnreachable);
    let summary =
        CheckSummary::of(&CheckResults { zookeeper, cluster, findings, changes: Vec::new(), deferred: [].into() });
    let ending = summary.refuse_blockers().map(|()| summary.summary);
    assert_screen("check", summary.lines, ending);
}

#[test]
fn a_migration_shows_its_progress_and_closes_the_way_back() {
    run_with_cluster(async |cluster| {
        assert_migrate("migrate-first-broker", cluster).await;
        assert_status("status-half-way", cluster).await;
        assert_migrate("migrate-to-the-end", cluster).await;
        assert_rollback("rollback-too-late", cluster).await;
    });
}

#[test]
fn a_rollback_shows_its_plan_and_its_progress() {
    run_with_cluster(async |cluster| {
        go_half_way(cluster).await;
        assert_rollback("rollback", cluster).await;
    });
}

#[test]
fn a_broker_that_is_down_is_named_with_the_ways_on() {
    run_with_cluster(async |cluster| {
        go_half_way(cluster).await;
        cluster.cut_power(1);
        tokio::time::sleep(NOTICED_WITHIN).await;
        assert_status("status-without-a-broker", cluster).await;
        assert_migrate("migrate-without-a-broker", cluster).await;
        assert_rollback("rollback-without-a-broker", cluster).await;
    });
}

#[test]
fn a_cluster_without_a_controller_is_an_error() {
    run_with_cluster(async |cluster| {
        go_half_way(cluster).await;
        cluster.cut_power(3000);
        cluster.cut_power(3001);
        tokio::time::sleep(NOTICED_WITHIN).await;
        assert_status("status-without-controllers", cluster).await;
        assert_migrate("migrate-without-controllers", cluster).await;
    });
}
