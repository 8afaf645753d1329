//! A controller that was left behind at the hand-over to Apache Kafka's own controllers: it can join them once they
//! lead, and gets everything that is in its log.

mod padded_values;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use data_directory::data_dir::DataDir;
use data_directory::hand_over::{KAFKA_PROPERTIES, check_left_behind};
use diagnostics::Failure;
use local_process::free_port;
use metadata_core::id::NodeId;
use metadata_core::log::{AppendRequest, MetadataLog as _};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{ConfigRecord, VersionedRecord, ZkMigrationState, ZkMigrationStateRecord};
use metadata_core::store::TransactionPart;
use store_kraft::{KraftLog, KraftLogOptions};
use testbed::kafka::{KafkaInstallation, KafkaServer, Properties, ServerSpec, TestedRelease};
use tokio::time::{Instant, sleep};

const IDS: [NodeId; 3] = [NodeId(3000), NodeId(3001), NodeId(3002)];
const LEFT_BEHIND: NodeId = IDS[2];
const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qg";
/// The credentials with which they authenticate to each other.
const LOGIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"controller\" \
                     password=\"hunter2\" user_controller=\"hunter2\";";
const NO_LEADER: &str = "none of Kafka's controllers leads";
const PARTITION: &str = "__cluster_metadata-0";

/// Continues the log in this directory, or creates one in the middle of a migration.
async fn go_on(dir: &Path, id: NodeId, cluster: &str, changes: Vec<VersionedRecord>) {
    let is_new = !dir.exists();
    if is_new {
        KraftLog::format(dir, id, cluster, MetadataVersion::V3_9_IV0).unwrap();
    }
    let log = KraftLog::open(KraftLogOptions::new(dir, id, cluster)).await.unwrap();
    if is_new {
        log.bootstrap(MetadataVersion::V3_9_IV0, ZkMigrationState::Migration).await.unwrap();
    }
    let epoch = log.wait_for_leadership(None).await.unwrap().epoch;
    for record in changes {
        let expected = Some(log.image().position().end_offset);
        log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records: vec![record] }).await.unwrap();
    }
    log.shutdown().await.unwrap();
}

fn configs(count: i32) -> Vec<VersionedRecord> {
    let config = |number| ConfigRecord {
        resource_type: 4,
        resource_name: "1".to_owned(),
        name: format!("change.{number}"),
        value: Some("x".to_owned()),
        ..Default::default()
    };
    (0..count).map(|number| VersionedRecord::new(config(number), 0)).collect()
}

/// Creates the directory of another controller that has the same log.
fn with_the_log_of(from: &Path, dir: &Path, id: NodeId) {
    KraftLog::format(dir, id, CLUSTER, MetadataVersion::V3_9_IV0).unwrap();
    let _ = fs::remove_dir_all(dir.join(PARTITION));
    fs::create_dir(dir.join(PARTITION)).unwrap();
    for entry in fs::read_dir(from.join(PARTITION)).unwrap() {
        let file = entry.unwrap().path();
        fs::copy(&file, dir.join(PARTITION).join(file.file_name().unwrap())).unwrap();
    }
}

async fn may_join(dir: &Path, file: &Properties) -> Result<(), Failure> {
    file.write(&dir.join(KAFKA_PROPERTIES)).unwrap();
    check_left_behind(&DataDir::read(dir).unwrap().unwrap()).await
}

/// On a busy machine Kafka's controllers lose their leader now and then, and the refusal advises running the command again.
async fn may_join_under_leader(dir: &Path, file: &Properties) -> Result<(), Failure> {
    let deadline = Instant::now() + Duration::from_mins(2);
    loop {
        match may_join(dir, file).await {
            Err(refusal) if refusal.to_string().contains(NO_LEADER) && Instant::now() < deadline => {
                sleep(Duration::from_millis(500)).await;
            }
            answer => return answer,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_controller_that_was_left_behind_joins_kafkas_own_once_they_have_all_of_its_log() {
    for release in [TestedRelease::V3_9, TestedRelease::V4] {
        it_joins_those_of(release).await;
    }
}

async fn it_joins_those_of(release: TestedRelease) {
    let find = move || KafkaInstallation::find(release, &|line| eprintln!("{line}")).unwrap();
    let kafka = tokio::task::spawn_blocking(find).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let [first, second, behind, ahead, stranger]: [PathBuf; 5] =
        ["first", "second", "behind", "ahead", "stranger"].map(|name| folder.path().join(name));
    go_on(&first, IDS[0], CLUSTER, configs(1)).await;
    with_the_log_of(&first, &behind, LEFT_BEHIND);
    let finalized =
        ZkMigrationStateRecord { zk_migration_state: ZkMigrationState::PostMigration.code(), ..Default::default() };
    go_on(&first, IDS[0], CLUSTER, vec![VersionedRecord::new(finalized, 0)]).await;
    with_the_log_of(&first, &second, IDS[1]);
    go_on(&ahead, LEFT_BEHIND, CLUSTER, configs(50)).await;
    go_on(&stranger, LEFT_BEHIND, "another-cluster", configs(1)).await;

    let ports = IDS.map(|_| free_port().unwrap());
    let voters: Vec<_> = IDS.iter().zip(ports).map(|(id, port)| format!("{id}@localhost:{port}")).collect();
    let file = |id: NodeId, port: u16, dir: &Path| {
        Properties::new()
            .with("process.roles", "controller")
            .with("node.id", id)
            .with("controller.quorum.voters", voters.join(","))
            .with("listeners", format!("CONTROLLER://localhost:{port}"))
            .with("controller.listener.names", "CONTROLLER")
            .with("listener.security.protocol.map", "CONTROLLER:SASL_PLAINTEXT")
            .with("listener.name.controller.sasl.enabled.mechanisms", "PLAIN")
            .with("listener.name.controller.plain.sasl.jaas.config", LOGIN)
            .with("sasl.mechanism.controller.protocol", "PLAIN")
            .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .with("super.users", "User:controller")
            .with("log.dirs", dir.display())
    };
    let its_own = file(LEFT_BEHIND, ports[2], &behind);
    let early = may_join(&behind, &its_own).await.unwrap_err();
    assert!(early.to_string().contains(NO_LEADER), "{early}");

    let mut servers = Vec::new();
    for (number, dir) in [&first, &second].into_iter().enumerate() {
        // The other files are ours, and only that controller voted for its leader.
        fs::remove_file(dir.join(PARTITION).join("quorum-state")).unwrap();
        let spec =
            ServerSpec::new(&kafka, format!("kafkas-{number}"), folder.path(), file(IDS[number], ports[number], dir));
        servers.push(KafkaServer::launch(spec).unwrap());
    }
    for server in &mut servers {
        server.wait_until_started().await.unwrap();
    }
    may_join_under_leader(&behind, &its_own).await.unwrap();
    for (dir, part) in [(&ahead, "lacks records that are in this directory"), (&stranger, "leads another cluster")] {
        let refused = may_join_under_leader(dir, &its_own).await.unwrap_err();
        assert!(refused.to_string().contains(part), "{refused}");
    }
}
