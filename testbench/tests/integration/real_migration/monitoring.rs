//! The metrics of a running controller, and its log output for programs.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use control_protocol::{ControlRequest, HandOverReport, ask};
use kafka_config::kraft_mode::KafkaRelease;
use serde_json::Value;
use stand_ins::change::topic_creation;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::harness::{Cluster, RunningController, assert_blocked};

/// Sends a request, and returns the status line and the body.
async fn asked(address: &str, request: &str) -> (String, String) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(format!("{request} HTTP/1.1\r\nHost: {address}\r\n\r\n").as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.lines().next().unwrap().to_owned(), body.to_owned())
}

/// The values without labels.
fn values(text: &str) -> BTreeMap<&str, f64> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| line.split_once(' ')).map(|(name, value)| (name, value.parse().unwrap())).collect()
}

/// The address of the metrics, from the controller's log.
fn metrics_address(cluster: &Cluster) -> String {
    let log = fs::read_to_string(cluster.file("migrate.log")).unwrap();
    log.split_once("metrics at http://").unwrap().1.split_once("/metrics").unwrap().0.to_owned()
}

#[tokio::test]
async fn dashboards_for_kafka_find_their_metrics_and_the_log_is_json() {
    let cluster = Cluster::seeded(44).await;
    let running =
        RunningController::start_with(&cluster, &["zk2kraft.metrics.listener=127.0.0.1:0", "--log-format", "json"])
            .await;
    let log = fs::read_to_string(cluster.file("migrate.log")).unwrap();
    let lines: Vec<Value> = log.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(lines.iter().all(|line| line["timestamp"].is_string() && line["level"].is_string()), "{log}");
    let address = &metrics_address(&cluster);

    cluster.change(topic_creation("orders", -1, -1)).await.unwrap();
    cluster.get("verify", &[]).await;
    let status = cluster.get("status", &[]).await;
    let (head, metrics) = asked(address, "GET /metrics").await;
    assert!(head.ends_with("200 OK"), "{head}");
    let values = values(&metrics);
    let controller = |name: &str| values[format!("kafka_controller_kafkacontroller_{name}").as_str()];
    assert_eq!(controller("activecontrollercount"), 1.0);
    assert_eq!(controller("zkmigrationstate"), 1.0);
    assert_eq!(controller("zkwritebehindlag"), 0.0);
    assert_eq!(controller("globaltopiccount"), status["topics"].as_f64().unwrap());
    assert_eq!(controller("globalpartitioncount"), status["partitions"].as_f64().unwrap());
    assert_eq!(values["kafka_server_raftmetrics_log_end_offset"], status["log_end_offset"].as_f64().unwrap());
    assert!(values["zk2kraft_zookeeper_writes_total"] >= 1.0, "{metrics}");
    assert!(metrics.contains(r#"kafka_server_raftmetrics_current_state{current_state="leader"} 1"#), "{metrics}");
    assert!(metrics.contains(r#"zk2kraft_driver_state{state="DUAL_WRITE"} 1"#), "{metrics}");

    let (head, health) = asked(address, "GET /health").await;
    let health: Value = serde_json::from_str(&health).unwrap();
    assert!(head.ends_with("200 OK") && health["unfit"].is_null() && health["lag_records"] == 0, "{head} {health}");
    for (request, expected) in [("GET /", "404"), ("POST /metrics", "405"), ("nonsense", "400")] {
        assert!(asked(address, request).await.0.contains(expected), "{request}");
    }
    assert_eq!(running.stop().await.code, Some(0));
}

/// Otherwise the last metrics that Prometheus has are those of a migration whose controllers have all failed.
#[tokio::test]
async fn a_hand_over_waits_until_the_scraper_has_seen_the_finalization_and_can_be_interrupted_meanwhile() {
    let cluster = Cluster::seeded(45).await;
    let _running = RunningController::start_with(&cluster, &["zk2kraft.metrics.listener=127.0.0.1:0"]).await;
    let address = metrics_address(&cluster);
    let scrape = async || values(&asked(&address, "GET /metrics").await.1)["zk2kraft_metadata_type"];
    assert_eq!(scrape().await, 3.0);
    cluster.finalize_without_brokers().await.unwrap();

    let data_dir = cluster.file("data");
    let request =
        ControlRequest::HandOver { release: KafkaRelease::V3_9, dry_run: false, accepted: Default::default() };
    // In a hand-over the controller reports no other progress than this wait.
    let hand_over = async |waits: &Notify| ask::<HandOverReport>(&data_dir, &request, |_| waits.notify_one()).await;

    let waits = Notify::new();
    tokio::select! {
        answer = hand_over(&waits) => panic!("it has not waited: {answer:#?}"),
        () = waits.notified() => {}
    }
    // The audit log has one line for the request, and one for its result.
    let audit = || fs::read_to_string(cluster.file("data/audit.jsonl")).unwrap();
    while audit().matches("hand over to").count() < 2 {
        sleep(Duration::from_millis(50)).await;
    }
    assert!(audit().contains("interrupted before the hand-over began"), "{}", audit());

    let waits = Notify::new();
    let scraping = async {
        waits.notified().await;
        scrape().await
    };
    let (answer, scraped) = tokio::join!(hand_over(&waits), scraping);
    assert_eq!(scraped, 2.0);
    // It goes on to its checks, which this controller fails.
    assert_blocked(&answer, "serves no brokers");
    let again = ask::<HandOverReport>(&data_dir, &request, |_| panic!("it waits again")).await;
    assert_blocked(&again, "serves no brokers");
}
