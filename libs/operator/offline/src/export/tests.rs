use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kafka_config::Properties;
use kafka_log::{BrokerDir, MetaPropertiesVersion};
use preflight::ZooKeeperTarget;
use zk_session::config::ZkSettings;
use zk_session::fake::FakeZooKeeper;
use zk_session::{ZkAcl, ZkOp};

use super::volumes::{VolumeStep, list_conversion_steps, list_undo_steps};
use super::*;

/// Two stopped brokers of Kafka 2.3, whose topic has no id, and whose directories have no cluster id.
fn create_old_cluster(folder: &Path) -> (ZooKeeperTarget, ExportRequest) {
    let znodes = [
        ("/cluster", ""),
        ("/cluster/id", r#"{"version":"1","id":"ours"}"#),
        ("/brokers", ""),
        ("/brokers/ids", ""),
        ("/brokers/topics", ""),
        ("/brokers/topics/t", r#"{"version":1,"partitions":{"0":[1,2]}}"#),
        ("/brokers/topics/t/partitions", ""),
        ("/brokers/topics/t/partitions/0", ""),
        (
            "/brokers/topics/t/partitions/0/state",
            r#"{"controller_epoch":1,"leader":1,"version":1,"leader_epoch":4,"isr":[1]}"#,
        ),
        ("/config", ""),
        ("/config/topics", ""),
        ("/config/topics/t", r#"{"version":1,"config":{}}"#),
        ("/controller_epoch", "1"),
    ];
    let server = FakeZooKeeper::new();
    server.foreign(znodes.map(|(path, data)| ZkOp::create(path, data, ZkAcl::world_all())).into()).unwrap();
    let properties = Properties::parse("zookeeper.connect=fake:1").unwrap();
    let settings = ZkSettings::from_properties(&properties, &|_| Ok(String::new())).unwrap();
    let mut request = ExportRequest { combined: true, ..ExportRequest::default() };
    for id in [1, 2] {
        let volume = folder.join(id.to_string());
        fs::create_dir_all(volume.join("t-0")).unwrap();
        fs::write(volume.join(".lock"), "").unwrap();
        fs::write(volume.join("meta.properties"), format!("version=0\nbroker.id={id}\n")).unwrap();
        let file = volume.with_extension("properties");
        fs::write(
            &file,
            format!("broker.id={id}\nlog.dirs=/data\nzookeeper.connect=z\nadvertised.listeners=PLAINTEXT://k{id}:9092"),
        )
        .unwrap();
        request.broker_dirs.push((NodeId(id), volume));
        request.broker_configs.push(file);
    }
    (ZooKeeperTarget { settings, connector: Arc::new(server.connector()) }, request)
}

fn read_all_files(root: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() { folders.push(path) } else { found.push((path.clone(), fs::read(path).unwrap())) }
        }
    }
    found.sort();
    found
}

fn steps(plan: &ExportPlan) -> Vec<VolumeStep<'_>> {
    list_conversion_steps(
        &plan.checked_brokers,
        &plan.quorum.as_ref().unwrap().metadata_dirs,
        &plan.prepared.image,
        &plan.cluster_id,
    )
}

/// Whether the old release could start on the directories, and whether the new one could.
fn find_usable(request: &ExportRequest) -> (bool, bool) {
    let dirs: Vec<_> = NamedBrokers::read(request).unwrap().logs.into_iter().flat_map(|log| log.dirs).collect();
    let is_old = |dir: &BrokerDir| dir.properties.as_ref().unwrap().0 == MetaPropertiesVersion::V0;
    let is_complete =
        |dir: &BrokerDir| dir.has_metadata_log && dir.replicas.iter().all(|replica| replica.topic_id.is_some());
    (dirs.iter().all(is_old), dirs.iter().all(is_complete))
}

#[tokio::test]
async fn wherever_an_export_its_repetition_or_its_undoing_ends_one_release_can_start() {
    let folder = tempfile::tempdir().unwrap();
    let (zookeeper, request) = create_old_cluster(folder.path());
    let before = read_all_files(folder.path());
    let run = |steps: Vec<VolumeStep<'_>>| {
        for step in steps {
            step.run().unwrap();
            assert_ne!(find_usable(&request), (false, false), "after {step:?}");
        }
    };
    for _ in 0..2 {
        run(steps(&plan_export(&request, &zookeeper).await.unwrap()));
        assert_eq!(find_usable(&request), (false, true));
    }
    run(list_undo_steps(&NamedBrokers::read(&request).unwrap().logs, "ours"));
    assert_eq!(read_all_files(folder.path()), before);
}

#[test]
fn the_operator_is_told_what_the_proposed_files_lack() {
    for (file, controller, expected) in [
        ("listeners=PLAINTEXT://:9092", "localhost:9093", None),
        ("listeners=SASL_SSL://:9092", "localhost:9093", Some("this cluster has logins")),
        ("principal.builder.class=a.Builder", "localhost:9093", Some("a.Builder must work")),
        ("listeners=SSL://:9093", "localhost:9093", Some("broker 1 has port 9093 too")),
        ("listeners=SSL://:9093", "other:9093", None),
    ] {
        let request = ExportRequest { controller: controller.to_owned(), ..ExportRequest::default() };
        let configs = [(NodeId(1), kafka_config::BrokerConfig::parse(file).unwrap())];
        let cautions = Vec::from_iter(list_cautions(&request, &configs));
        assert_eq!(cautions.len(), usize::from(expected.is_some()), "{file}: {cautions:?}");
        assert!(cautions.concat().starts_with(expected.unwrap_or_default()), "{cautions:?}");
    }
}
