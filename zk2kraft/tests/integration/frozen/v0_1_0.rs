//! The migration of 0.1.0.

use std::fs;

use control_protocol::roll::{RollPlace, RollReport};
use control_protocol::verdict::{ClientVerdict, RollCall};
use control_protocol::{BrokerModes, HealthReport, StatusReport, VerifyReport};
use controller_engine::testkit::{open_stopped_log, read_client_requests};
use controller_engine::{ControllerConfig, Properties};
use data_directory::hand_over::HandOverRecord;
use data_directory::on_disk::LogOnDisk;
use data_directory::rollback_seal::RollbackSeal;
use deployment::hosts::parse_old_process;
use deployment::kubernetes::{BrokerPods, ControllerSet};
use kafka_log::{DumpItem, FoundQuorumState, LogDump, MetaProperties};
use metadata_core::id::NodeId;
use offline::compose::SavedConversion;
use restart_control::roll::read_end_offset_file;
use rollout::broker_file::ConfigFile;
use rollout::port::BrokerServers as _;
use serde_json::{Value, json};
use znodes::znode::controller::ControllerZnode;
use znodes::znode::marker::{MigrationMarker, SyncState};

use super::answers::{
    assert_fields_are_kept, assert_verb_prints, remove_fields, rewrite, rewrite_as_is, run_with_json,
};
use super::readers::{
    assert_clients_are_kept, describe_audit_log, describe_metadata, describe_partitions, import_backup, list_orders,
    list_permits, open_setup, read_record_entries,
};
use super::{FrozenCopy, frozen_tests};

frozen_tests! {
    "0.1.0";
    "folder" => the_operators_folder_has_its_setup_its_backups_and_its_readings,
    "controller" => a_controller_in_dual_write_has_its_log_its_quorum_and_its_permits,
    "rolled-back" => a_directory_that_was_rolled_back_stays_sealed,
    "handed-over" => a_directory_that_was_handed_over_stays_kafkas,
    "znodes.jsonl" => zookeeper_has_our_claim_and_the_same_metadata_as_the_log,
    "broker" => a_migrated_broker_has_its_way_back,
    "socket" => the_answers_of_the_socket_mean_the_same,
    "kubernetes" => a_statefulset_half_way_has_its_files_and_its_way_back,
    "compose" => a_converted_project_can_be_verified_or_undone,
    "json" => scripts_find_every_field_with_its_type,
}

const CLUSTER: &str = "ySxHqgOQSe-lECjN1h_Ewg";
const LOG_ID: &str = "kXjsr173SHWna90GNF6rpg";
const DATA_DIR: &str = "controller/var/lib/kafka-controller/3000";

const METADATA: [&str; 8] = [
    "topic orders: 36 partitions",
    "topic payments: 2 partitions",
    "config of payments: cleanup.policy=compact",
    "config of payments: retention.ms=86400000",
    // A literal topic, which may be read.
    "ACL on payments: User:alice at *, [2, 3, 3, 3]",
    "SCRAM user alice: mechanism 1, 4096 iterations",
    "SCRAM user kafka: mechanism 2, 4096 iterations",
    "quota of {\"user\": Some(\"alice\")}: producer_byte_rate=1048576",
];

const PAYMENTS: [&str; 2] = [
    "uhAIRrOuQrKB7x25tlzKKg-0: [2, 1, 3], ISR [2, 3, 1], leader 2 in 4",
    "uhAIRrOuQrKB7x25tlzKKg-1: [3, 2, 1], ISR [3, 2, 1], leader 3 in 4",
];

const SECOND_ATTEMPT: [&str; 2] =
    ["operator@lab: take over [], done", "operator@lab: restart, accepting TOO_FEW_REPLICAS:scratch [1], permitted"];

/// What a controller reads in its data directory at its start, beside its Raft log.
const KAFKAS_FILES: [&str; 6] = [
    ".lock",
    "meta.properties",
    "__cluster_metadata-0/00000000000000000000.log",
    "__cluster_metadata-0/leader-epoch-checkpoint",
    "__cluster_metadata-0/partition.metadata",
    "__cluster_metadata-0/quorum-state",
];
const RAFT_FILES: [&str; 6] =
    ["00000000000000000000.entries", "directories", "empty-snapshot", "sidecar", "synced", "vote"];

fn assert_command_line_parses<'a>(words: impl Iterator<Item = &'a str>) {
    let program = <zk2kraft::ProgramVerb as clap::Subcommand>::augment_subcommands(clap::Command::new("zk2kraft"));
    program.try_get_matches_from(words).unwrap();
}

fn list_keys(object: &Value) -> impl Iterator<Item = &str> {
    object.as_object().unwrap().keys().map(String::as_str)
}

/// Checks the files that a controller keeps beside its Raft log in `folder`.
fn assert_side_files(copy: &FrozenCopy, folder: &str) {
    let counts = read_client_requests(&copy.open_in(folder, &["client-requests.json"])).unwrap();
    assert!(counts.refused.is_empty() && counts.refused_by_kafka_4.is_empty());
    assert_eq!(counts.since, 1_799_511_130_915);
    for id in 1..=3 {
        let file = copy.open(&format!("{folder}/end-offsets-of-broker-{id}.json"));
        assert_eq!(read_end_offset_file(&file), Ok(Some(Vec::new())), "measured, and no partition depends on it");
    }
}

/// Checks the files that only Kafka's controller reads.
fn assert_files_for_kafka(copy: &FrozenCopy, folder: &str) {
    let file = Properties::read(&copy.open(&format!("{folder}/kafka.properties"))).unwrap();
    assert_eq!(file.get("controller.quorum.voters"), Some("3000@broker1:19093,3001@broker2:19093,3002@broker3:19093"));
    let items = LogDump::open(&copy.open(&format!("{folder}/bootstrap.checkpoint"))).unwrap();
    let are_batches = Vec::from_iter(items.map(|item| matches!(item.unwrap(), DumpItem::Batch(_))));
    assert_eq!(are_batches, [true; 3], "a header, the metadata version and a footer");
}

async fn the_operators_folder_has_its_setup_its_backups_and_its_readings(copy: &FrozenCopy) {
    let keys = ["broker1-quorum.pem", "broker2-quorum.pem", "broker3-quorum.pem", "quorum-ca.pem", "quorum-ca.key"];
    let secrets = copy.open_in("folder/secrets", &keys);
    let keys_before = keys.map(|name| fs::read(secrets.join(name)).unwrap());
    let local_file = Properties::read(&copy.open("folder/secrets/this-machine.properties")).unwrap();
    assert_eq!(local_file.get("zookeeper.connect"), Some("zk1:2181"));

    let setup = open_setup(&copy.open_in("folder", &["zk2kraft.toml", "secrets/broker.properties"]));
    assert_eq!(keys.map(|name| fs::read(secrets.join(name)).unwrap()), keys_before, "no key is made anew");
    assert!(setup.missing.is_empty(), "{:?}", setup.missing);
    assert_eq!((setup.file.cluster.as_str(), setup.file.zookeeper.as_str()), (CLUSTER, "zk1:2181"));
    assert!(
        setup
            .file
            .controllers
            .members()
            .eq([3000, 3001, 3002].map(NodeId).into_iter().zip(["broker1", "broker2", "broker3"]))
    );
    assert_eq!(setup.file.brokers.host_of(NodeId(2)), Some("broker2"));
    assert!(setup.file.accept.covers(diagnostics::Code::TooFewReplicas, "scratch"));

    // Brokers that are migrated already log in with what the old file has, so the new one must keep all of that.
    copy.open("folder/secrets/controllers.properties");
    let files = setup.collect_files_for(NodeId(3000)).unwrap();
    let derived = Properties::from_latin1(&files["/etc/kafka-controller/zk2kraft-3000.properties"]).unwrap();
    let installed = Properties::read(&copy.open("controller/etc/kafka-controller/zk2kraft-3000.properties")).unwrap();
    for (key, value) in installed.iter() {
        assert_eq!(derived.get(key), Some(value), "{key}");
    }

    for (time, epoch) in [("160938", "1"), ("161223", "4")] {
        let (backup, image) = import_backup(&copy.open(&format!("folder/secrets/zookeeper-20270109-{time}.backup")));
        assert_eq!(describe_metadata(&image), METADATA);
        assert_eq!(backup.znodes["/controller_epoch"].data, epoch.as_bytes());
    }
    assert_eq!(
        describe_audit_log(copy.open("folder/audit.jsonl")),
        [
            "operator@lab: take over [], done",
            "operator@lab: begin to go back [], done",
            "operator@lab: rollback [], done"
        ]
    );
    // We only append to this record, so it is enough that its lines are whole.
    for line in copy.read_text("folder/scripts/record.jsonl").lines() {
        assert_eq!(serde_json::from_str::<Value>(line).unwrap()["machine"], "broker1");
    }

    let entries = read_record_entries(&setup).unwrap();
    assert_clients_are_kept(&entries, copy, "folder/clients");
    assert!(entries.iter().any(|entry| entry["client"]["identity"]["version"] == "3.9.2"), "the software is recorded");

    let history = copy.open("folder/clients/broker-1-after.json");
    for (text, what) in [("{", "is damaged"), (r#"{"version":2}"#, "was written by a newer zk2kraft")] {
        fs::write(&history, text).unwrap();
        let failure = read_record_entries(&setup).unwrap_err();
        assert!(failure.what().starts_with(&format!("clients/broker-1-after.json in your folder {what}")), "{failure}");
    }
}

async fn a_controller_in_dual_write_has_its_log_its_quorum_and_its_permits(copy: &FrozenCopy) {
    copy.open_in(&format!("{DATA_DIR}/raft"), &RAFT_FILES);
    copy.open_in(&format!("{DATA_DIR}/cache"), &["conf", "db"]);
    let data_dir = copy.open_in(DATA_DIR, &KAFKAS_FILES);
    let on_disk = LogOnDisk::read(&data_dir, None).unwrap();
    assert_eq!((on_disk.end.end_offset.0, on_disk.end.epoch.0, &on_disk.damage), (202, 2, &None));
    RollbackSeal::check(&data_dir, true).unwrap();
    HandOverRecord::check(&data_dir).unwrap();

    let log = open_stopped_log(&data_dir).unwrap();
    assert!(log.image.same_metadata(&on_disk.image));
    // While it stopped, it took part in the next election, and got the first entry of the new leader.
    assert_eq!((log.term, log.unapplied_entries, log.recovery.rewritten_bytes), (3, 1, 0));
    assert_eq!((&log.recovery.torn_raft_log, &log.recovery.torn_kafka_log), (&None, &None));
    assert_eq!(describe_metadata(&log.image), METADATA);
    assert_eq!(describe_partitions(&log.image, "payments"), PAYMENTS);
    assert_eq!(log.image.zk_migration_state().to_string(), "MIGRATION");
    let modes = serde_json::to_value(BrokerModes::of(&log.image)).unwrap();
    assert_eq!(
        (&modes["in_kraft_mode"], &modes["remaining"], &modes["fenced"]),
        (&json!([1]), &json!([2, 3]), &json!([]))
    );

    let quorum = log.memberships.last().unwrap();
    assert!(quorum.voters.values().eq(["broker1:19090", "broker2:19090", "broker3:19090"]));
    assert_eq!(quorum.log_id.unwrap().to_string(), LOG_ID);
    assert_eq!((quorum.seal, &quorum.order), (None, &None));
    assert_eq!(log.known_peers, [NodeId(3001), NodeId(3002)]);
    assert_eq!(
        list_orders(&log),
        [json!({"within-seconds": 60, "trial-seconds": null, "without": [], "proved": false, "newest-run": 105})]
    );
    assert_eq!(list_permits(&log), ["Forward: broker 1 for operator@lab (process 1210)", "Forward: "]);
    assert_side_files(copy, &format!("{DATA_DIR}/raft"));
    assert_files_for_kafka(copy, DATA_DIR);
    assert_eq!(describe_audit_log(copy.open(&format!("{DATA_DIR}/audit.jsonl"))), SECOND_ATTEMPT);

    // The new program is started with the old files, here in another folder.
    let installed = "controller/etc/kafka-controller";
    let folder = copy.open_in(installed, &["broker.properties", "broker1-quorum.pem", "quorum-ca.pem"]);
    let text = copy.read_text(&format!("{installed}/zk2kraft-3000.properties"));
    let file = Properties::parse(&text.replace("/etc/kafka-controller", folder.to_str().unwrap())).unwrap();
    let config = ControllerConfig::of(file).unwrap();
    assert_eq!((config.node_id, config.peer_listener.as_deref()), (NodeId(3000), Some("0.0.0.0:19090")));
    controller_engine::describe_controller(&config).unwrap();
    let unit = copy.read_text("controller/etc/systemd/system/zk2kraft-3000.service");
    let command = unit.lines().find_map(|line| line.strip_prefix("ExecStart=")).unwrap();
    assert_command_line_parses(command.split(' ').filter(|word| *word != "$FLAGS"));

    // From these two `init` rebuilds a lost folder.
    assert_eq!(copy.read(&format!("{installed}/zk2kraft-3000.toml")), copy.read("folder/zk2kraft.toml"));
    assert_eq!(
        copy.read(&format!("{installed}/zk2kraft-3000.secrets")),
        copy.read("folder/secrets/controllers.properties")
    );
}

async fn a_directory_that_was_rolled_back_stays_sealed(copy: &FrozenCopy) {
    let data_dir = copy.open_in("rolled-back", &["rollback.json"]);
    let seal = RollbackSeal::read(&data_dir).unwrap().unwrap();
    assert_eq!((seal.done_ms, seal.raised_to), (Some(1_799_511_011_691), Some(3)));
    assert_eq!((seal.voters, seal.kept[0].znodes.len()), (vec![3000, 3001, 3002], 4));
    let refusal = RollbackSeal::check(&data_dir, true).unwrap_err();
    assert!(refusal.to_string().contains("rolled back at 2027-01-09 16:10:11 UTC"), "{refusal}");
}

async fn a_directory_that_was_handed_over_stays_kafkas(copy: &FrozenCopy) {
    let data_dir = copy.open_in("handed-over", &KAFKAS_FILES);
    // Kafka's own controller has written this state of its producers, which we never read.
    copy.open("handed-over/__cluster_metadata-0/00000000000000000478.snapshot");
    copy.open("handed-over/before-hand-over/hand-over.json");
    let record = HandOverRecord::read(&data_dir).unwrap().unwrap();
    assert_eq!((record.end_offset, record.epoch, record.taken_back), (478, 3, false));
    assert!(HandOverRecord::check(&data_dir).unwrap_err().to_string().contains("it was handed over"));
    assert!(HandOverRecord::check_take_back(&data_dir).unwrap_err().what().contains("Apache Kafka has started on it"));
    let quorum_state = data_dir.join("__cluster_metadata-0/quorum-state");
    assert!(FoundQuorumState::read(&quorum_state).unwrap().leader_epoch.0 > record.epoch);

    let image = LogOnDisk::read(&data_dir, None).unwrap().image;
    assert_eq!(describe_metadata(&image), METADATA);
    assert_eq!(image.zk_migration_state().to_string(), "POST_MIGRATION");
    assert_files_for_kafka(copy, "handed-over");
    assert_side_files(copy, "handed-over/before-hand-over/raft");
    assert_eq!(describe_audit_log(copy.open("handed-over/before-hand-over/audit.jsonl")), SECOND_ATTEMPT);

    // Our own log opens as it would have if the directory had been taken back before Kafka's election.
    fs::rename(copy.open_in("handed-over/before-hand-over/raft", &RAFT_FILES), data_dir.join("raft")).unwrap();
    fs::remove_file(quorum_state).unwrap();
    let log = open_stopped_log(&data_dir).unwrap();
    let mut seals = Vec::from_iter(log.memberships.iter().filter_map(|quorum| Some(format!("{:?}", quorum.seal?))));
    seals.dedup();
    assert_eq!(seals, ["HandOverBegun", "HandedOver"]);
    assert_eq!(log.image.position().end_offset.0, record.end_offset);
}

async fn zookeeper_has_our_claim_and_the_same_metadata_as_the_log(copy: &FrozenCopy) {
    let (backup, image) = import_backup(&copy.open("znodes.jsonl"));
    assert_eq!(describe_metadata(&image), METADATA);
    assert_eq!(describe_partitions(&image, "payments"), PAYMENTS);
    let in_log = LogOnDisk::read(&copy.open_in(DATA_DIR, &[]), None).unwrap().image;
    assert_eq!(image.scram(), in_log.scram());

    let holder = ControllerZnode::decode(&backup.znodes["/controller"].data).unwrap();
    assert_eq!((holder.id, holder.is_kraft(), holder.passes_for_broker), (NodeId(3000), true, true));
    let marker = MigrationMarker::decode(Some(&backup.znodes["/migration"].data)).unwrap();
    assert_eq!((marker.controller, marker.position), (Some(NodeId(3000)), in_log.position()));
    let chain = marker.chain.unwrap();
    assert_eq!((chain.quorum.cluster_id.as_str(), chain.quorum.log_id.as_str()), (CLUSTER, LOG_ID));
    assert_eq!(
        (chain.epoch_zk_version.0, chain.sync, chain.batch_end, chain.projection),
        (5, SyncState::Done, None, 5)
    );
}

async fn a_migrated_broker_has_its_way_back(copy: &FrozenCopy) {
    let home = "broker/etc/kafka-broker-1";
    let process = parse_old_process(&copy.read(&format!("{home}/migration/process")), home).unwrap();
    assert_eq!(process.words[..2], ["java", "-Xmx384m"]);
    assert_eq!(process.words.last().unwrap(), "/etc/kafka/server.properties");
    assert_eq!(
        (process.context.user.as_str(), process.context.environment["KAFKA_HEAP_OPTS"].as_str()),
        ("kafka", "-Xmx384m")
    );
    assert_eq!(process.ports, [9091, 9092, 32821].into());
    assert_eq!(process.class_path[0].path, "/opt/kafka_2.13-3.9.2/libs/activation-1.1.1.jar");

    let old = ConfigFile::new(copy.read("broker/etc/kafka/server.properties"));
    let new = ConfigFile::new(copy.read(&format!("{home}/server.properties")));
    assert!(new.is_for_kraft_mode() && !old.is_for_kraft_mode() && !old.has_migration_settings());
    assert_eq!(old.parse().unwrap().get("zookeeper.connect"), Some("zk1:2181"));
    assert_eq!(new.parse().unwrap().get("node.id"), Some("1"));
    assert_eq!(kafka_config::kraft_mode::find_refusals(&new.parse().unwrap()), [""; 0]);

    // A file that differs from its copy counts as edited by the operator.
    for (file, kept) in [
        ("broker/etc/kafka/server.properties".to_owned(), "old.properties"),
        (format!("{home}/server.properties"), "server.properties"),
        (format!("{home}/kafka-env.sh"), "kafka-env.sh"),
        ("broker/etc/systemd/system/kafka.service.d/zz-kafka-release.conf".to_owned(), "zz-kafka-release.conf"),
    ] {
        assert_eq!(copy.read(&file), copy.read(&format!("{home}/migration/{kept}")), "{kept}");
    }
    let file = open_setup(&copy.open_in("folder", &[])).file;
    assert_eq!(file.brokers.directory_of(NodeId(1)), "/etc/kafka-broker-1");
    let starter = deployment::hosts::locate_starter(&file, NodeId(1));
    assert_eq!(starter, "/etc/systemd/system/kafka.service.d/zz-kafka-release.conf");

    let meta = Properties::read(&copy.open("broker/var/lib/kafka/meta.properties")).unwrap();
    let (_, meta) = MetaProperties::of(&meta).unwrap();
    assert_eq!((meta.node_id, meta.cluster_id.as_str()), (NodeId(1), CLUSTER));
}

async fn a_statefulset_half_way_has_its_files_and_its_way_back(copy: &FrozenCopy) {
    let secrets = "kubernetes/folder/secrets";
    for number in 0..3 {
        copy.open(&format!("{secrets}/kafka-controller-{number}.kafka-controller.streaming.svc-quorum.pem"));
    }
    copy.open_in(secrets, &["quorum-ca.key", "quorum-ca.pem", "controllers.properties"]);
    let folder = copy.open_in("kubernetes/folder", &["zk2kraft.toml"]);
    let mut setup = open_setup(&folder);
    assert!(setup.missing.is_empty(), "{:?}", setup.missing);
    assert_eq!(setup.file.statefulset.as_ref().unwrap().image, "lab/kafka:4.4.0");
    setup.collect_files_for(NodeId(3000)).unwrap();
    let local_file = Properties::read(&copy.open(&format!("{secrets}/this-machine.properties"))).unwrap();
    assert_eq!(local_file.get("zookeeper.connect"), Some("zookeeper:2181/kafka"));
    let (backup, _) = import_backup(&copy.open(&format!("{secrets}/zookeeper-20270109-163314.backup")));
    assert!(String::from_utf8_lossy(&backup.znodes["/cluster/id"].data).contains("NMa5Ab7WQn6aBCFfu2eHhQ"));
    assert_clients_are_kept(&read_record_entries(&setup).unwrap(), copy, "kubernetes/folder/clients");
    // Only kubectl parses YAML.
    assert!(copy.read_text("kubernetes/folder/controller-pod.yaml").contains("containers:"));
    assert!(
        copy.read_text("kubernetes/folder/manifests/controllers-during-migration.yaml").contains("zk2kraft/temporary")
    );

    let objects = copy.open_in("kubernetes", &[]).join("objects");
    for object in copy.read_json("kubernetes/objects.json")["items"].as_array().unwrap() {
        let kind = objects.join(object["kind"].as_str().unwrap().to_lowercase());
        fs::create_dir_all(&kind).unwrap();
        fs::write(kind.join(object["metadata"]["name"].as_str().unwrap()), object.to_string()).unwrap();
    }
    setup.file.replace_kubectl(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/kubectl.sh"), objects.to_str().unwrap());
    let pods = BrokerPods::of(&setup).unwrap();
    let state = pods.read_state(NodeId(2)).await.unwrap();
    assert_eq!(
        (state.location.as_str(), &state.service_fault),
        ("kafka-2.properties in the Secret kafka-kraft", &None)
    );
    assert_eq!(state.file.parse().unwrap().get("process.roles"), Some("broker"));
    assert_eq!(state.zookeeper_file.unwrap().parse().unwrap().get("zookeeper.connect"), Some("zookeeper:2181/kafka"));
    let (template, strategy) = pods.read_way_back().await.unwrap();
    assert_eq!(template["spec"]["containers"][0]["image"], "lab/kafka:3.9.2");
    assert_eq!(strategy, Some(json!({"type": "RollingUpdate", "rollingUpdate": {"partition": 0}})));
    let controllers = ControllerSet::of(&setup).unwrap();
    assert_eq!((controllers.has_traces().await, controllers.is_final().await), (Ok(true), Ok(false)));
}

async fn a_converted_project_can_be_verified_or_undone(copy: &FrozenCopy) {
    let file = "compose/kraft/conversion/conversion.json";
    let saved = SavedConversion::read(&copy.open(file)).unwrap().unwrap();
    assert_eq!(
        (saved.start.as_str(), saved.name_files().as_str()),
        ("docker compose up --detach", "compose.override.yaml")
    );
    let mut understood = serde_json::to_value(&saved).unwrap();
    understood["override_text"] = understood["edits"][0]["converted"].clone();
    assert_fields_are_kept(&copy.read_json(file), &understood);
    assert!(understood["changed_settings"]["1001"].as_array().unwrap().contains(&json!("authorizer.class.name")));
    assert_eq!(understood["export"][2], "--broker-dir=1001=/volumes/4/logs-ff05a443003d");
    assert_eq!(understood["before"]["partitions"], json!({"orders-0": [[1001], 0]}));
    assert_eq!(understood["override_text"], copy.read_text("compose/compose.override.yaml"));
    let flags = understood["export"].as_array().unwrap().iter().map(|flag| flag.as_str().unwrap());
    assert_command_line_parses(["zk2kraft", "export", "--combined", "--undo"].into_iter().chain(flags));

    let read = |name: &str| Properties::read(&copy.open(&format!("compose/kraft/{name}.properties"))).unwrap();
    assert!(read("conversion/logins").get("zookeeper.connect").is_some());
    assert_eq!(read("conversion/1001").get("log.dirs"), Some("/var/lib/kafka/data/logs-ff05a443003d"));
    assert_eq!(read("kafka1/kafka1").get("node.id"), Some("1001"));
    // Only compose and the container read the rest.
    copy.open("compose/compose.yaml");
    copy.open_in("compose/kraft/kafka1", &["kafka1.sh", "admin.properties", "36baf425-log4j.properties"]);
}

/// Only the results are read as they are. The lines around them belong to the protocol, which has a version of its own.
async fn the_answers_of_the_socket_mean_the_same(copy: &FrozenCopy) {
    let read_result = |name: &str| {
        assert_eq!(copy.read_json(&format!("socket/{name}.request"))["ask"], name);
        copy.read_json(&format!("socket/{name}.answer"))["result"].take()
    };
    let health: HealthReport = serde_json::from_value(read_result("health")).unwrap();
    assert_eq!((health.unfit, health.leader, health.log_end_offset), (None, Some(3000), 202));

    let status: StatusReport = serde_json::from_value(rewrite::<StatusReport>(&read_result("status"))).unwrap();
    assert_eq!((status.driver_state, status.lag_records), (Some(migration::DriverState::DualWrite), Some(0)));
    assert_eq!((status.taking_over, status.sealed, status.topics, status.partitions), (false, false, 2, 38));

    let roll: RollReport = serde_json::from_value(read_result("roll")).unwrap();
    assert_eq!(roll.list(RollPlace::is_migrated), [NodeId(1)].into());
    assert_eq!(roll.list(RollPlace::is_remaining), [NodeId(2), NodeId(3)].into());
}

async fn scripts_find_every_field_with_its_type(copy: &FrozenCopy) {
    let read = |name: &str| copy.read_json(&format!("json/{name}.json"));
    let folder = copy.open_in("json", &[]);

    let data_dir = copy.open_in(DATA_DIR, &[]);
    let stopped = run_with_json(&folder, &["controller", "status", "--data-dir", data_dir.to_str().unwrap()]);
    assert_eq!(stopped["log_end_offset"], 202);
    assert_fields_are_kept(&read("controller-status"), &stopped);

    // The brokers of the backup get a port of this test's, at which nothing listens.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let mut backup = copy.read_text("folder/secrets/zookeeper-20270109-160938.backup");
    for (id, port) in (1..=3).flat_map(|id| [(id, 9091), (id, 9092)]) {
        backup = backup.replace(&format!("broker{id}:{port}"), &socket.local_addr().unwrap().to_string());
    }
    assert!(!backup.contains("://broker"));
    fs::write(folder.join("backup"), backup).unwrap();
    let checked = run_with_json(&folder, &["check", "--from", "backup", "--plan", "plan.html"]);
    assert!(checked["rehearsal"].is_object() && checked["findings"][0].is_object(), "{checked}");
    assert_fields_are_kept(&read("check"), &checked);

    let verified = remove_fields(read("verify"), &[]);
    assert_fields_are_kept(&verified, &rewrite_as_is::<VerifyReport>(verified.clone()));
    let details = remove_fields(read("status-details"), &[]);
    assert_fields_are_kept(&details, &rewrite::<StatusReport>(&details));

    let status = read("status");
    let own_fields = ["stage", "can_be_undone", "clients", "roll_call"];
    assert_verb_prints("status", own_fields);
    assert_eq!(status["stage"], json!(rollout::StageName::Brokers));
    assert_fields_are_kept(&status["clients"], &rewrite::<ClientVerdict>(&status["clients"]));
    for answer in [&status, &read("migrate"), &read("migrate-finished")] {
        assert_fields_are_kept(&answer["roll_call"], &rewrite::<RollCall>(&answer["roll_call"]));
    }
    let of_controller = remove_fields(status, &own_fields);
    assert_fields_are_kept(&of_controller, &rewrite::<StatusReport>(&of_controller));

    for verb in ["init", "backup", "migrate", "rollback", "compose"] {
        assert_verb_prints(verb, list_keys(&read(verb)));
    }
}
