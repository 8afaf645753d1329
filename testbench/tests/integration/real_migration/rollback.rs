//! Rollbacks from every stage, and a second migration after each.

use std::fs;

use controller_engine::zk_store;
use data_directory::data_dir::DataDir;
use data_directory::rollback_seal::ROLLBACK_FILE;
use diagnostics::ExitStatus;
use metadata_core::id::{KRaftLeaderEpoch, NodeId};
use metadata_core::leadership::{ExpectedContent, KraftLeadership};
use metadata_core::log::{AppendRequest, MetadataLog as _};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{FeatureLevelRecord, VersionedRecord, ZkMigrationState};
use metadata_core::store::{MetadataStore as _, TransactionPart};
use preflight::ZooKeeperSource;
use serde_json::Value;
use stand_ins::change::topic_creation;
use store_kraft::{KraftLog, KraftLogOptions};
use zk_session::{CreateMode, ZkAcl, ZkOp};

use crate::harness::{Cluster, FinishedRun, RunningController, xtask};

const VERSION: MetadataVersion = MetadataVersion::V3_9_IV0;

async fn roll_back(cluster: &Cluster, more: &[&str]) -> FinishedRun {
    let config = cluster.path("kafka.properties");
    let flags: Vec<&str> = ["--zookeeper-config", &config].into_iter().chain(more.iter().copied()).collect();
    cluster.ask("rollback", &flags).await
}

/// For a cluster in which topics were deleted: it has no brokers that could say that their replicas are gone.
async fn roll_back_despite_deletions(cluster: &Cluster) -> FinishedRun {
    let refused = roll_back(cluster, &[]).await;
    assert!(refused.code == Some(3) && refused.stdout.contains("replicas of deleted topics"), "{refused:#?}");
    roll_back(cluster, &["--accept=BROKER_LEFT_BEHIND:*"]).await
}

fn assert_done(ended: &FinishedRun, stage: &str, wrote: bool) {
    assert_eq!(ended.code, Some(0), "{ended:#?}");
    let found = ["start_state", "rolled_back", "wrote", "dry_run"].map(|field| &ended.object[field]);
    assert_eq!(found, [&Value::from(stage), &true.into(), &wrote.into(), &false.into()], "{ended:#?}");
}

/// Checks that ZooKeeper has nothing of ours, that the directory is closed, that a second run reports this, and that a
/// new directory can migrate.
async fn ends_well(cluster: &Cluster) {
    let session = cluster.session().await;
    for path in ["/migration", "/controller"] {
        assert_eq!(session.exists(path).await.unwrap(), None, "{path}");
    }
    let epoch = session.get_data("/controller_epoch").await.unwrap();
    let again = roll_back(cluster, &[]).await;
    assert_done(&again, "ROLLED_BACK", false);
    assert_eq!(again.object["epoch"].to_string().as_bytes(), epoch.data, "the second run changes nothing");

    let refused = cluster.migrate(&["--unserved-brokers", "--until", "dual-write"]).await;
    assert_eq!(refused.code, Some(3), "{refused:#?}");
    assert!(
        refused.stderr.contains("rolled back at") && refused.stderr.contains("needs a new data directory"),
        "{refused:#?}"
    );
    let status = cluster.get("status", &[]).await;
    assert!(status["reason"].as_str().unwrap().contains("rolled back at"), "{status}");
    let refusal = cluster.change(topic_creation("late", 1, 1)).await.unwrap_err();
    assert_eq!(refusal.exit(), ExitStatus::Blocked, "{refusal}");
    migrates_anew(cluster, "second").await;
    // Later work of another log does not concern this one.
    let again = roll_back(cluster, &[]).await;
    assert_done(&again, "ROLLED_BACK", false);
    assert_eq!(again.object["migrating_anew"], 3000, "{again:#?}");
}

async fn migrates_anew(cluster: &Cluster, name: &str) {
    let config = cluster.path("kafka.properties");
    let data_dir = cluster.path(name);
    let place = ["--zookeeper-config", &config, "--data-dir", &data_dir];
    let ended =
        cluster.migrate(&[&format!("log.dirs={data_dir}"), "--unserved-brokers", "--until", "dual-write"]).await;
    assert_eq!(ended.code, Some(0), "{ended:#?}");
    let verified = xtask(&[&["verify", "--json"][..], &place].concat()).await;
    assert_eq!((verified.code, &verified.object["divergent"]), (Some(0), &0.into()), "{verified:#?}");
    assert!(verified.object["compared"].as_u64().unwrap() > 50, "{}", verified.object);
}

async fn append(log: &KraftLog, records: Vec<VersionedRecord>) {
    let epoch = log.wait_for_leadership(None).await.unwrap().epoch;
    let expected = Some(log.end().await.unwrap().end_offset);
    log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records }).await.unwrap();
}

/// Prepares a formatted directory whose log is in PRE_MIGRATION, and the claim of its controller.
async fn claimed_and_nothing_copied(cluster: &Cluster) {
    let path = cluster.file("data");
    let found = DataDir::prepare(&path, NodeId(3000), &cluster.manifest.cluster_id, VERSION).unwrap();
    let log = KraftLog::open(KraftLogOptions::new(&path, NodeId(3000), &found.cluster_id)).await.unwrap();
    let epoch = log.wait_for_leadership(None).await.unwrap().epoch;
    let level = FeatureLevelRecord {
        name: MetadataVersion::FEATURE_NAME.to_owned(),
        feature_level: VERSION.level(),
        ..Default::default()
    };
    let records =
        vec![VersionedRecord::new(level, 0), VersionedRecord::new(ZkMigrationState::PreMigration.to_record(), 0)];
    append(&log, records).await;
    let source = ZooKeeperSource::in_file(cluster.file("kafka.properties"));
    let settings = source.read_settings().unwrap().unwrap();
    let store = zk_store(cluster.connector().await, &settings, found.quorum(), VERSION, None);
    let leadership = KraftLeadership { id: NodeId(3000), epoch };
    store.claim(&leadership, &ExpectedContent::Nothing).await.unwrap();
    assert!(epoch > KRaftLeaderEpoch(0));
    log.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_running_controller_goes_back_from_dual_write_and_ends() {
    let cluster = Cluster::seeded(90).await;
    let running = RunningController::start(&cluster).await;
    cluster.change_at_random(60, 4).await.unwrap();
    let session = cluster.session().await;
    let before = session.get_data("/migration").await.unwrap();
    let planned = roll_back(&cluster, &["--dry-run"]).await;
    assert_eq!((planned.code, &planned.object["rolled_back"]), (Some(0), &false.into()), "{planned:#?}");
    assert!(planned.object["steps"].as_array().unwrap().len() >= 4, "{planned:#?}");
    assert!(!cluster.file("data").join(ROLLBACK_FILE).exists(), "a plan closes nothing");

    let ended = roll_back_despite_deletions(&cluster).await;
    assert_done(&ended, "MIGRATING", true);
    let removed = ["/migration", "/controller/zk2kraft", "/controller"].map(Value::from).to_vec();
    assert_eq!(ended.object["removed"], Value::from(removed), "{ended:#?}");
    let raised = ended.object["epoch_raised"].as_i64().unwrap();
    assert!(raised > ended.object["partition_epoch_max"].as_i64().unwrap(), "{ended:#?}");
    assert_eq!(ended.object["versions_below"], 0, "no broker would ignore the next controller");
    let kept = fs::read_to_string(cluster.file("data").join(ROLLBACK_FILE)).unwrap();
    let kept: Value = serde_json::from_str(&kept).unwrap();
    let marker =
        kept["kept"][0]["znodes"].as_array().unwrap().iter().find(|znode| znode["path"] == "/migration").unwrap();
    let quorum = |text: &str| serde_json::from_str::<Value>(text).unwrap()["quorum"].clone();
    assert_eq!(quorum(marker["text"].as_str().unwrap()), quorum(std::str::from_utf8(&before.data).unwrap()));
    // The process has exited by itself, successfully.
    let last = running.ends().await;
    assert_eq!(last.code, Some(0), "{last:#?}");
    assert!(last.stdout.contains("DUAL_WRITE"), "{last:#?}");
    ends_well(&cluster).await;
}

#[tokio::test]
async fn a_stopped_and_a_killed_controller_are_rolled_back_without_them() {
    for (number, kill) in [(91, false), (92, true)] {
        let cluster = Cluster::seeded(number).await;
        let running = RunningController::start(&cluster).await;
        cluster.change_at_random(200, 5).await.unwrap();
        if kill {
            running.kill().await
        } else {
            drop(running.stop().await)
        }
        assert_done(&roll_back_despite_deletions(&cluster).await, "MIGRATING", true);
        ends_well(&cluster).await;
    }
}

#[tokio::test]
async fn provisioned_and_claimed_controllers_are_rolled_back() {
    let nobody = Cluster::seeded(93).await;
    let nothing = roll_back(&nobody, &[]).await;
    assert_eq!((nothing.code, &nothing.object["rolled_back"]), (Some(0), &false.into()), "{nothing:#?}");
    DataDir::prepare(&nobody.file("data"), NodeId(3000), &nobody.manifest.cluster_id, VERSION).unwrap();
    assert_done(&roll_back(&nobody, &[]).await, "NOTHING_TAKEN", false);
    ends_well(&nobody).await;

    let claimed = Cluster::seeded(94).await;
    claimed_and_nothing_copied(&claimed).await;
    // Without the directory it is unknown which controller made the claim.
    let elsewhere = xtask(&[
        "controller",
        "rollback",
        "--json",
        "--zookeeper-config",
        &claimed.path("kafka.properties"),
        "--data-dir",
        &claimed.path("elsewhere"),
    ])
    .await;
    assert_eq!(elsewhere.code, Some(3), "{elsewhere:#?}");
    assert_done(&roll_back(&claimed, &[]).await, "ROLE_HELD", true);
    ends_well(&claimed).await;
}

#[tokio::test]
async fn a_rollback_that_was_interrupted_anywhere_is_finished_by_the_next() {
    // Killed before the multi: the copy is kept, and ZooKeeper is unchanged.
    let cluster = Cluster::seeded(95).await;
    RunningController::start(&cluster).await.kill().await;
    let begun = r#"{"version":1,"begun_ms":1000,"done_ms":null,"start_state":"MIGRATING","raised_to":null,"voters":[3000],"kept":[]}"#;
    let file = cluster.file("data").join(ROLLBACK_FILE);
    fs::write(&file, begun).unwrap();
    let refused = cluster.migrate(&["--unserved-brokers", "--until", "dual-write"]).await;
    assert_eq!(refused.code, Some(3), "{refused:#?}");
    assert!(refused.stderr.contains("finish it: `zk2kraft controller rollback --data-dir"), "{refused:#?}");
    assert_done(&roll_back(&cluster, &[]).await, "MIGRATING", true);
    // Killed after the multi, before the seal.
    let mut seal: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    seal["done_ms"] = Value::Null;
    fs::write(&file, seal.to_string()).unwrap();
    assert_done(&roll_back(&cluster, &[]).await, "ROLLED_BACK", false);
    ends_well(&cluster).await;
}

#[tokio::test]
async fn a_rollback_killed_at_any_moment_is_finished_by_the_next() {
    let cluster = Cluster::seeded(96).await;
    for round in 0..6_u64 {
        let name = format!("round-{round}");
        let config = cluster.path("kafka.properties");
        let data_dir = cluster.path(&name);
        let place = ["--zookeeper-config", &config, "--data-dir", &data_dir];
        let ended =
            cluster.migrate(&[&format!("log.dirs={data_dir}"), "--unserved-brokers", "--until", "dual-write"]).await;
        assert_eq!(ended.code, Some(0), "{ended:#?}");
        // Each kill comes after another step has left its trace.
        let rollback = [&["controller", "rollback", "--json"][..], &place].concat();
        crate::harness::kill_when(&rollback, async || match round {
            0 | 1 => cluster.file(&name).join(ROLLBACK_FILE).exists(),
            2 | 3 => cluster.session().await.exists("/migration").await.unwrap().is_none(),
            _ => cluster.file(&name).join(".lock").exists(),
        })
        .await;
        let ended = xtask(&rollback).await;
        assert_eq!((ended.code, &ended.object["rolled_back"]), (Some(0), &true.into()), "round {round}: {ended:#?}");
        let session = cluster.session().await;
        assert_eq!(session.exists("/migration").await.unwrap(), None, "round {round}");
        assert_eq!(session.exists("/controller").await.unwrap(), None, "round {round}");
    }
    migrates_anew(&cluster, "last").await;
}

#[tokio::test]
async fn a_forgotten_marker_goes_and_the_governing_broker_stays() {
    let cluster = Cluster::seeded(97).await;
    drop(RunningController::start(&cluster).await.stop().await);
    let session = cluster.session().await;
    let epoch = session.get_data("/controller_epoch").await.unwrap();
    let raised = String::from_utf8_lossy(&epoch.data).parse::<i32>().unwrap() + 1;
    let registration = ZkOp::Create {
        path: "/controller".to_owned(),
        data: r#"{"version":2,"brokerid":1,"timestamp":"5","kraftControllerEpoch":-1}"#.into(),
        acl: ZkAcl::world_all(),
        mode: CreateMode::Ephemeral,
    };
    let election = vec![
        ZkOp::delete("/controller/zk2kraft", None),
        ZkOp::delete("/controller", None),
        registration,
        ZkOp::set_data("/controller_epoch", raised.to_string(), epoch.stat.version),
    ];
    session.multi(election).await.unwrap();
    let ended = roll_back(&cluster, &[]).await;
    assert_done(&ended, "MARKER_LEFT", true);
    assert_eq!((&ended.object["elected"], &ended.object["epoch"]), (&1.into(), &raised.into()), "{ended:#?}");
    assert_ne!(session.get_data("/controller").await.unwrap().stat.ephemeral_owner, 0);
    session.multi(vec![ZkOp::delete("/controller", None)]).await.unwrap();
    ends_well(&cluster).await;
}

#[tokio::test]
async fn what_must_not_be_rolled_back_is_refused_with_its_reason() {
    let cluster = Cluster::seeded(98).await;
    drop(RunningController::start(&cluster).await.stop().await);
    // The migration belongs to another log.
    let session = cluster.session().await;
    let ours = session.get_data("/migration").await.unwrap();
    let mut other: Value = serde_json::from_slice(&ours.data).unwrap();
    other["quorum"]["log_id"] = "another".into();
    session.multi(vec![ZkOp::set_data("/migration", other.to_string(), None)]).await.unwrap();
    let ended = roll_back(&cluster, &[]).await;
    assert_eq!(ended.code, Some(3), "{ended:#?}");
    assert!(ended.stderr.contains("log another"), "{}", ended.stderr);
    session.multi(vec![ZkOp::set_data("/migration", ours.data.clone(), None)]).await.unwrap();
    // The directory was not closed for it.
    let data_dir = cluster.data_dir();
    assert!(!cluster.file("data").join(ROLLBACK_FILE).exists());

    // The migration is finalized.
    let found = DataDir::read(data_dir.as_ref()).unwrap().unwrap();
    let log =
        KraftLog::open(KraftLogOptions::new(data_dir.as_ref() as &std::path::Path, NodeId(3000), &found.cluster_id));
    let log = log.await.unwrap();
    append(&log, vec![VersionedRecord::new(ZkMigrationState::PostMigration.to_record(), 0)]).await;
    log.shutdown().await.unwrap();
    let before = session.get_data("/migration").await.unwrap();
    let ended = roll_back(&cluster, &[]).await;
    assert_eq!(ended.code, Some(3), "{ended:#?}");
    assert!(ended.stderr.contains("POST_MIGRATION"), "{}", ended.stderr);
    assert_eq!(session.get_data("/migration").await.unwrap(), before);
}

#[tokio::test]
async fn live_brokers_that_elect_no_controller_are_reported_and_the_next_run_sees_the_election() {
    let cluster = Cluster::seeded(99).await;
    drop(RunningController::start(&cluster).await.stop().await);
    // They keep their registrations, but none of them can be elected.
    let brokers = cluster.hold_brokers().await;
    let refused = roll_back(&cluster, &[]).await;
    assert_eq!(refused.code, Some(3), "they have registered while there was no controller: {refused:#?}");
    let ended = roll_back(&cluster, &["--election-seconds", "1", "--accept=BROKER_LEFT_BEHIND:*"]).await;
    assert_eq!(ended.code, Some(1), "{ended:#?}");
    let found = ["rolled_back", "wrote", "elected"].map(|field| &ended.object[field]);
    assert_eq!(found, [&true.into(), &true.into(), &Value::Null], "{ended:#?}");
    assert!(ended.stderr.contains("no broker became the controller within"), "{}", ended.stderr);
    assert!(cluster.file("data").join(ROLLBACK_FILE).exists(), "it is sealed all the same");

    let session = cluster.session().await;
    let registration = ZkOp::Create {
        path: "/controller".to_owned(),
        data: r#"{"version":2,"brokerid":2,"timestamp":"5","kraftControllerEpoch":-1}"#.into(),
        acl: ZkAcl::world_all(),
        mode: CreateMode::Ephemeral,
    };
    session.multi(vec![registration]).await.unwrap();
    let again = roll_back(&cluster, &[]).await;
    assert_done(&again, "ROLLED_BACK", false);
    assert_eq!(again.object["elected"], 2, "{again:#?}");
    brokers.release().await;
    drop(session);
    migrates_anew(&cluster, "second").await;
}

/// The steps are those of "Without a data directory" in docs/guides/going-back.md.
#[tokio::test]
async fn with_a_lost_directory_nothing_is_deleted_and_the_advice_leads_to_a_new_migration() {
    let cluster = Cluster::seeded(59).await;
    let running = RunningController::start(&cluster).await;
    running.kill().await;
    fs::remove_dir_all(cluster.file("data")).unwrap();
    let session = cluster.session().await;
    let topic = session.get_children("/brokers/topics").await.unwrap().names.swap_remove(0);
    let state = format!("/brokers/topics/{topic}/partitions/0/state");
    let found = session.get_data(&state).await.unwrap();
    let mut ahead: Value = serde_json::from_slice(&found.data).unwrap();
    ahead["controller_epoch"] = 900.into();
    session.multi(vec![ZkOp::set_data(state, ahead.to_string(), found.stat.version)]).await.unwrap();

    let refused = roll_back(&cluster, &[]).await;
    assert_eq!((refused.code, &refused.object["epoch_raised"]), (Some(3), &901.into()), "{refused:#?}");
    let epoch = session.get_data("/controller_epoch").await.unwrap().stat.version;
    let by_hand = vec![
        ZkOp::set_data("/controller_epoch", "1", epoch),
        ZkOp::delete("/migration", None),
        ZkOp::delete("/controller/zk2kraft", None),
        ZkOp::delete("/controller", None),
    ];
    session.multi(by_hand).await.unwrap();
    let mistyped = roll_back(&cluster, &[]).await;
    assert_eq!((mistyped.code, &mistyped.object["epoch_raised"]), (Some(3), &901.into()), "{mistyped:#?}");
    session.multi(vec![ZkOp::set_data("/controller_epoch", "901", None)]).await.unwrap();
    assert_eq!(roll_back(&cluster, &[]).await.code, Some(0));
    let again = cluster.migrate(&["--unserved-brokers", "--until", "dual-write"]).await;
    assert_eq!(again.code, Some(0), "{again:#?}");
}
