//! Checks our rules for a broker's configuration in KRaft mode: Kafka's own classes judge the same files.

mod token_validator;
mod zookeeper;

use deployment::restart::{find_libs, parse_storage_tool_output};
use futures::{StreamExt as _, stream};
use kafka_config::kraft_mode::find_refusals;
use kafka_config::{BrokerConfig, Properties};
use metadata_core::id::NodeId;
use testbed::kafka::{KafkaInstallation, TestedRelease};
use tokio::process::Command;

/// A configuration that every release accepts.
const GOOD: &str = "process.roles=broker\nnode.id=1\ncontroller.quorum.voters=3000@localhost:1\nlog.dirs=/nowhere\n\
                    controller.listener.names=CTRL\nlisteners=IN://localhost:9092,OUT://localhost:9093\n\
                    inter.broker.listener.name=IN\nlistener.security.protocol.map=IN:PLAINTEXT,OUT:PLAINTEXT,CTRL:PLAINTEXT\n";

/// Changes of it, and whether Kafka accepts the result.
const ROWS: [(&str, &str, bool); 9] = [
    ("", "", true),
    ("num.io.threads", "many", false),
    ("controller.listener.names", "OUT", false),
    ("listener.security.protocol.map", "IN:PLAINTEXT,CTRL:PLAINTEXT", false),
    ("listeners", "IN://localhost:9092,IN://localhost:9093", false),
    ("advertised.listeners", "IN://localhost:9092,ELSEWHERE://localhost:9093", false),
    ("advertised.listeners", "OUT://localhost:9093", false),
    ("security.inter.broker.protocol", "PLAINTEXT", false),
    ("inter.broker.listener.name", "in", true),
];

/// Two Java processes at a time.
const AT_ONCE: usize = 2;

/// Why this release refuses a configuration, if it does. `info` reads one as a server does.
async fn find_kafkas_refusal(kafka: &KafkaInstallation, config: &Properties) -> Option<String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("server.properties");
    config.write(&file).unwrap();
    let mut command = Command::new(kafka.java());
    command.arg("-cp").arg(find_libs(kafka.folder()).unwrap().join("*"));
    command.args(["kafka.tools.StorageTool", "info", "--config"]).arg(&file);
    let output = command.output().await.unwrap();
    parse_storage_tool_output(&String::from_utf8_lossy(&[output.stdout, output.stderr].concat())).unwrap()
}

#[tokio::test]
async fn kafka_refuses_what_we_refuse() {
    for release in [TestedRelease::V3_9, TestedRelease::V4] {
        let kafka =
            tokio::task::spawn_blocking(move || KafkaInstallation::find(release, &|line| eprintln!("{line}")).unwrap());
        let kafka = kafka.await.unwrap();
        let judged = stream::iter(ROWS).map(|(key, value, accepted)| {
            let kafka = &kafka;
            async move {
                let mut config = Properties::parse(GOOD).unwrap();
                if !key.is_empty() {
                    config.set(key, value);
                }
                let theirs = find_kafkas_refusal(kafka, &config).await;
                let ours = find_refusals(&config);
                let found = (theirs.is_none(), ours.is_empty());
                assert_eq!(found, (accepted, accepted), "{release}: {key}={value}: {theirs:?}, {ours:?}");
            }
        });
        judged.buffer_unordered(AT_ONCE).collect::<()>().await;
    }
}

#[tokio::test]
async fn kafka_accepts_a_node_with_both_roles_that_advertises_its_address_as_a_voter() {
    for release in [TestedRelease::V3_9, TestedRelease::V4] {
        let find = move || KafkaInstallation::find(release, &|line| eprintln!("{line}")).unwrap();
        let kafka = tokio::task::spawn_blocking(find).await.unwrap();
        for lines in ["", "listeners=PLAINTEXT://0.0.0.0:9092\nadvertised.listeners=PLAINTEXT://kafka:9092"] {
            let broker = BrokerConfig::parse(&format!("log.dirs=/nowhere\n{lines}")).unwrap();
            let node = broker.as_combined_node(NodeId(1), &"1@localhost:9093".parse().unwrap());
            assert_eq!(find_kafkas_refusal(&kafka, &node).await, None, "{release}: {lines}");
        }
    }
}
