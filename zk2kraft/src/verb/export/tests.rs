mod both_roles;

use std::assert_matches;
use std::sync::Arc;

use clap::Parser as _;
use kafka_config::Properties;
use kafka_log::{BrokerDir, MetaPropertiesVersion, write_topic_id};
use metadata_core::id::TopicId;
use offline::export::ExportPlan;
use preflight::ZooKeeperTarget;
use zk_session::config::ZkSettings;
use zk_session::fake::FakeZooKeeper;
use zk_session::{ZkAcl, ZkOp};

use super::*;

#[derive(clap::Parser)]
struct Command {
    #[command(flatten)]
    args: ExportArgs,
}

fn parse(line: &[&str]) -> Result<ExportArgs, clap::Error> {
    Command::try_parse_from(["export"].iter().chain(line)).map(|command| command.args)
}

const TOPIC_ID: &str = "Ur2NuSrDQ8CsDQQKBgcHaQ";

/// A stopped cluster with one topic of one partition on broker 1, and that broker's log directory.
struct Stage {
    zookeeper: FakeZooKeeper,
    outer: tempfile::TempDir,
}

impl Stage {
    fn new() -> Self {
        let zookeeper = FakeZooKeeper::new();
        let topic = format!(
            r#"{{"version":3,"topic_id":"{TOPIC_ID}","partitions":{{"0":[1]}},"adding_replicas":{{}},"removing_replicas":{{}}}}"#
        );
        let state = r#"{"controller_epoch":1,"leader":1,"version":1,"leader_epoch":4,"isr":[1]}"#;
        let config = r#"{"version":1,"config":{"retention.ms":"7","message.format.version":"2.4"}}"#;
        let stage = Self { zookeeper, outer: tempfile::tempdir().unwrap() };
        stage.make(&[
            ("/cluster", ""),
            ("/cluster/id", r#"{"version":"1","id":"ours"}"#),
            ("/brokers", ""),
            ("/brokers/ids", ""),
            ("/brokers/topics", ""),
            ("/brokers/topics/t", &topic),
            ("/brokers/topics/t/partitions", ""),
            ("/brokers/topics/t/partitions/0", ""),
            ("/brokers/topics/t/partitions/0/state", state),
            ("/config", ""),
            ("/config/topics", ""),
            ("/config/topics/t", config),
            ("/controller_epoch", "1"),
        ]);
        let logs = stage.logs();
        std::fs::create_dir_all(logs.join("t-0")).unwrap();
        std::fs::create_dir(logs.join("gone-3")).unwrap();
        std::fs::write(logs.join("meta.properties"), "version=0\nbroker.id=1\ncluster.id=ours\n").unwrap();
        stage
    }

    fn make(&self, nodes: &[(&str, &str)]) {
        let made = nodes.iter().map(|(path, data)| ZkOp::create(*path, (*data).to_owned(), ZkAcl::world_all()));
        self.zookeeper.foreign(made.collect()).unwrap();
    }

    fn logs(&self) -> PathBuf {
        self.outer.path().canonicalize().unwrap().join("logs")
    }

    fn out(&self) -> PathBuf {
        self.outer.path().join("out")
    }

    async fn export(&self, more: &[&str]) -> VerbResult {
        self.export_into(Some(&self.out().display().to_string()), more).await
    }

    async fn export_into(&self, out: Option<&str>, more: &[&str]) -> VerbResult {
        let logs = format!("1={}", self.logs().display());
        let into: Vec<_> = out.into_iter().flat_map(|out| ["--data-dir", out]).collect();
        let args = parse(&[&into[..], &["--broker-dir", &logs], more].concat()).unwrap().to_request();
        let planned = self.plan(&args).await?;
        if !args.dry_run {
            write_export(&args, &planned, &|_| {})?;
        }
        Ok(report(&args, &planned))
    }

    async fn plan(&self, args: &ExportRequest) -> Result<ExportPlan, Failure> {
        let properties = Properties::parse("zookeeper.connect=fake:1\n").unwrap();
        let settings = ZkSettings::from_properties(&properties, &|_| Ok(String::new())).unwrap();
        let connector = Arc::new(self.zookeeper.connector());
        plan_export(args, &ZooKeeperTarget { settings, connector }).await
    }

    fn everything(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let mut found = Vec::new();
        let mut folders = vec![self.outer.path().to_owned()];
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                if path.is_dir() {
                    folders.push(path)
                } else {
                    found.push((path.clone(), std::fs::read(path).unwrap()))
                }
            }
        }
        found.sort();
        found
    }
}

#[tokio::test]
async fn a_stopped_cluster_is_exported_once_and_whole() {
    let stage = Stage::new();
    let before = stage.everything();
    let tried = stage.export(&["--dry-run", "--convert-brokers"]).await.unwrap().into_fields().unwrap();
    assert_eq!(stage.everything(), before, "a dry run writes nothing");
    let done = stage.export(&["--convert-brokers"]).await.unwrap().into_fields().unwrap();
    assert_eq!(tried["files"], done["files"]);
    for file in done["files"].as_array().unwrap() {
        assert!(Path::new(file.as_str().unwrap()).is_file(), "{file}");
    }
    assert_eq!(done["by_type"]["PARTITION_RECORD"], 1);
    assert_eq!((&done["topics"], &done["partitions"]), (&1.into(), &1.into()));
    assert_eq!(done["strays"].as_array().unwrap().len(), 1);
    assert_eq!(done["config_changes"][0]["config"], "message.format.version");
    assert_eq!(done["log_directories"][0]["state"], "converted");
    let logs = BrokerDir::inspect(&stage.logs()).unwrap();
    let (version, properties) = logs.properties.unwrap();
    assert_eq!(version, MetaPropertiesVersion::V1);
    assert_eq!(done["log_directories"][0]["directory_id"], properties.directory_id.unwrap().to_string());
    assert_eq!(logs.replicas[1].topic_id.unwrap().to_string(), TOPIC_ID);
    let refused = stage.export(&["--convert-brokers"]).await.unwrap_err();
    assert!(refused.to_string().contains("formatted already"), "{refused}");
    crate::documents::assert_fields_are_documented(done.keys().map(String::as_str));
    let nested = ["log_directories", "config_changes"].map(|field| done[field][0].as_object().unwrap());
    crate::documents::assert_fields_are_documented(
        nested.into_iter().flat_map(|object| object.keys().map(String::as_str)),
    );
}

#[tokio::test]
async fn a_directory_that_exists_becomes_private() {
    use std::os::unix::fs::PermissionsExt as _;
    let stage = Stage::new();
    std::fs::create_dir(stage.out()).unwrap();
    std::fs::set_permissions(stage.out(), std::fs::Permissions::from_mode(0o755)).unwrap();
    let refused = stage.export(&[]).await.unwrap_err();
    assert!(refused.to_string().contains("would set them aside: add --convert-brokers"), "{refused}");
    stage.export(&["--convert-brokers"]).await.unwrap();
    assert_eq!(stage.out().metadata().unwrap().permissions().mode() & 0o777, 0o700);
}

/// Old tools leave a topic's id out of its znode, or put another one there. The advice that `export` prints must lead
/// back to the id under which the brokers keep the messages.
#[tokio::test]
async fn a_topic_keeps_its_messages_whatever_became_of_its_id() {
    let znode = |id: &str| format!(r#"{{"version":1,{id}"partitions":{{"0":[1]}}}}"#);
    let stage = Stage::new();
    let topic_id = TOPIC_ID.parse().map(TopicId).unwrap();
    write_topic_id(&stage.logs(), "t-0", topic_id).unwrap();
    let set = |id: &str| stage.zookeeper.foreign(vec![ZkOp::set_data("/brokers/topics/t", znode(id), None)]).unwrap();
    for more in [&["--dry-run"][..], &["--dry-run", "--make-topic-ids"]] {
        set("");
        let done = stage.export(more).await.unwrap().into_fields().unwrap();
        assert!(done["warnings"].to_string().contains(&format!("with the id {TOPIC_ID}")), "{:?}", done["warnings"]);
    }
    set(r#""topic_id":"AQIDBAUGBwieN3m5f0p8FQ","#);
    let refused = stage.export(&["--dry-run"]).await.unwrap_err();
    let [reason] = refused.reasons() else { panic!("{refused:?}") };
    let (_, advised) = reason.rsplit_once("to \"").unwrap();
    set(&format!(r#""topic_id":"{}","#, advised.trim_end_matches('"')));
    stage.export(&["--dry-run"]).await.unwrap();
}

/// Each machine converts its own log directories; the controller may be on one of them, or on another one.
#[tokio::test]
async fn brokers_are_converted_where_they_are_and_the_controller_where_it_is() {
    let stage = Stage::new();
    let new = stage.logs().with_file_name("new-disk");
    std::fs::create_dir(&new).unwrap();
    let more = ["--convert-brokers", "--broker-dir", &format!("1={}", new.display())];
    let done = stage.export_into(None, &more).await.unwrap().into_fields().unwrap();
    assert!(done["data_dir"].is_null() && !stage.out().exists());
    for dir in [stage.logs(), new] {
        let found = BrokerDir::inspect(&dir).unwrap();
        assert_eq!(found.properties.unwrap().0, MetaPropertiesVersion::V1);
    }
    // Broker 1 is the only in-sync replica of the partition.
    let done = stage.export(&["--absent-broker", "1"]).await.unwrap().into_fields().unwrap();
    assert!(done["notes"].to_string().contains("1 partitions, t-0 among them"), "{}", done["notes"]);
}

/// Follows the advice for a directory that has replicas and no `meta.properties`.
#[tokio::test]
async fn a_directory_that_lost_its_file_gets_it_back() {
    let stage = Stage::new();
    let file = stage.logs().join("meta.properties");
    std::fs::remove_file(&file).unwrap();
    let refused = stage.export(&["--dry-run"]).await.unwrap_err();
    let reason = refused.reasons().join("\n");
    let (_, lines) = reason.split_once("with the lines ").unwrap();
    let lines = lines.split('\n').next().unwrap().replace(" and ", ", ").replace(", ", "\n");
    std::fs::write(&file, lines).unwrap();
    stage.export(&["--dry-run"]).await.unwrap();
}

#[tokio::test]
async fn an_export_again_into_another_directory_gives_the_same_snapshot() {
    let stage = Stage::new();
    stage.export(&["--convert-brokers"]).await.unwrap();
    let partition = stage.out().join("__cluster_metadata-0");
    let snapshot = |folder: &Path| {
        let files = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        let snapshot = files.filter(|file| file.extension().is_some_and(|extension| extension == "checkpoint"));
        snapshot.map(|file| std::fs::read(file).unwrap()).next().unwrap()
    };
    let first = snapshot(&partition);
    std::fs::remove_dir_all(stage.out()).unwrap();
    let again = stage.export(&["--convert-brokers"]).await.unwrap().into_fields().unwrap();
    assert_eq!(again["log_directories"][0]["state"], "done");
    assert_eq!(snapshot(&partition), first);
    std::fs::remove_dir_all(stage.out()).unwrap();
    stage.export(&["--metadata-version", "3.6"]).await.unwrap();
    assert_ne!(snapshot(&partition), first);
}

/// Brokers read the configs of all topics at startup, and exit if there is one that they don't accept.
#[tokio::test]
async fn a_config_over_which_no_broker_starts_is_told() {
    for (name, value) in [("delete.retention.ms", "-1"), ("message.timestamp.type", "boom")] {
        let stage = Stage::new();
        let config = format!(r#"{{"version":1,"config":{{"{name}":"{value}","nobody.knows.it":"1"}}}}"#);
        stage.zookeeper.foreign(vec![ZkOp::set_data("/config/topics/t", config, None)]).unwrap();
        let refused = stage.export(&["--dry-run"]).await.unwrap_err();
        assert_matches!(refused.reasons(), [one] if one.contains(name));
    }
}

#[tokio::test]
async fn every_reason_is_told_at_once_and_nothing_is_written() {
    let stage = Stage::new();
    stage.make(&[("/brokers/ids/1", "{}"), ("/brokers/topics/bad", "{")]);
    std::fs::create_dir(stage.out()).unwrap();
    std::fs::write(stage.out().join("thesis.tex"), "x").unwrap();
    let before = stage.everything();
    let refused = stage.export(&["--convert-brokers"]).await.unwrap_err();
    assert_eq!(refused.exit(), diagnostics::ExitStatus::Blocked);
    for part in ["/brokers/ids/1 belongs to no session", "/brokers/topics/bad", "thesis.tex"] {
        assert!(refused.reasons().iter().any(|reason| reason.contains(part)), "{part}: {:?}", refused.reasons());
    }
    assert_eq!(stage.everything(), before);
    let stage = Stage::new();
    let refused = stage.export(&["--node-id", "1"]).await.unwrap_err();
    assert!(refused.to_string().contains("node id 1 belongs to a broker"), "{refused}");
}

#[test]
fn flags_that_make_no_sense_are_refused() {
    for line in [
        &["--zookeeper", "z:1"][..],
        &["--data-dir", "d", "--broker-dir", "/x"],
        &["--data-dir", "d", "--broker-dir", "x=/x"],
        &["--data-dir", "d", "--broker-dir", "-1=/x"],
        &["--data-dir", "d", "--broker-dir", "1="],
        &["--data-dir", "d", "--metadata-version", "3.2"],
        &["--data-dir", "d", "--metadata-version", "4.0"],
        &["--data-dir", "d", "--node-id", "-1"],
        &["--dry-run"],
        &["--combined"],
        &["--combined", "--broker-dir", "1=/x", "--data-dir", "d"],
        &["--combined", "--broker-dir", "1=/x", "--env", "apache"],
        &["--undo", "--broker-dir", "1=/x", "--convert-brokers"],
        &["--data-dir", "d", "--controller", "h:1", "--quorum-voters", "1@h:1"],
    ] {
        assert!(parse(line).is_err(), "{line:?}");
    }
    let args = parse(&["--data-dir", "d", "--broker-dir", "1=/x=y", "--dry-run"]).unwrap();
    assert_eq!(args.broker_dir, [(NodeId(1), PathBuf::from("/x=y"))]);
    assert_eq!(args.metadata_version, MetadataVersion::V3_9_IV0);
}
