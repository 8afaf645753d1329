//! A program that embeds a controller, or writes to its socket, gets the safeguards of `migrate`: the check, the backup
//! and the marks. The gates that it sets hold at the socket too.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use control_protocol::roll::{RollDirection, RollPlace, RollQuestion};
use control_protocol::{ControlRequest, RollbackOrder, TakeoverRequest};
use controller_engine::{Controller, GateContext, GatedStage, RunOptions, RunningController, check_cluster};
use diagnostics::{AcceptedFindings, Code, ExitStatus, Failure};
use kafka_config::controller_config::ControllerConfig;
use local_process::free_port;
use metadata_core::id::NodeId;
use metadata_core::record::ZkMigrationState;
use migration::DriverState;
use parking_lot::Mutex;
use preflight::{FileInspector, backup};
use rollout::port::ClusterInspector as _;
use serde_json::{Value, json};
use zk_session::{ZkAcl, ZkOp};

use super::old_cluster::{BROKERS, CONTROLLER, OldCluster, until};
use crate::harness::assert_blocked;

const FEW_REPLICAS_ACCEPTED: &str = "zk2kraft.accept=TOO_FEW_REPLICAS:*";
const STAGES: [GatedStage; 4] = [GatedStage::Takeover, GatedStage::Restart, GatedStage::Finalize, GatedStage::HandOver];

/// Writes a controller's file with these lines, and without relays unless they have one.
fn write_file(old: &OldCluster, lines: &[&str]) -> ControllerConfig {
    let listener = format!("listeners=CONTROLLER://127.0.0.1:{}", free_port().unwrap());
    old.cluster.controller_arguments(&[&[listener.as_str()], lines].concat());
    ControllerConfig::read(&old.cluster.file("controller.properties")).unwrap()
}

fn write_file_with_relay(old: &OldCluster, lines: &[&str]) -> ControllerConfig {
    let relay = format!("zk2kraft.relay.plaintext={CONTROLLER}@{}", old.controller_at);
    write_file(old, &[&[relay.as_str()], lines].concat())
}

/// Creates the topic `small`, with a single replica, and with segments that Kafka 4 refuses.
async fn create_unfit_topic(old: &OldCluster) {
    let znodes = [
        ("/brokers/topics/small", r#"{"version":3,"topic_id":"EjRWeBI0RniCNFZ4EjRWeQ","partitions":{"0":[1]}}"#),
        ("/brokers/topics/small/partitions", ""),
        ("/brokers/topics/small/partitions/0", ""),
        (
            "/brokers/topics/small/partitions/0/state",
            r#"{"version":1,"leader":1,"leader_epoch":0,"controller_epoch":1,"isr":[1]}"#,
        ),
        ("/config/topics/small", r#"{"version":1,"config":{"segment.bytes":"10000"}}"#),
    ];
    let creations = znodes.map(|(path, data)| ZkOp::create(path, data, ZkAcl::world_all()));
    old.cluster.session().await.multi(creations.into()).await.unwrap();
}

async fn repair_segments(old: &OldCluster) {
    let repair = ZkOp::set_data("/config/topics/small", r#"{"version":1,"config":{}}"#, None);
    old.cluster.session().await.multi(vec![repair]).await.unwrap();
}

fn list_backups(old: &OldCluster) -> Vec<PathBuf> {
    fs::read_dir(old.cluster.file("data/backups")).into_iter().flatten().map(|entry| entry.unwrap().path()).collect()
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(answer: Result<T, Failure>, code: &str) {
    let refusal = answer.unwrap_err();
    assert!(refusal.exit() == ExitStatus::Blocked && refusal.has_code(code), "{code}: {refusal:#?}");
}

async fn send(old: &OldCluster, request: ControlRequest) -> Result<Value, Failure> {
    old.cluster.request(request).await
}

/// A request as a script writes it, or a build that knows none of the later fields.
fn parse_request(request: Value) -> ControlRequest {
    serde_json::from_value(request).unwrap()
}

fn plain_takeover() -> ControlRequest {
    parse_request(json!({"ask": "take-over", "order": TakeoverRequest::default()}))
}

fn plain_finalization(accepted: &[&str]) -> ControlRequest {
    parse_request(json!({"ask": "finalize", "accepted": accepted}))
}

fn request_permit(id: i32) -> ControlRequest {
    let question = RollQuestion { among: [NodeId(id)].into(), ..RollQuestion::default() };
    ControlRequest::AllowRestart { question, by: "a test".to_owned(), valid_for: None }
}

/// A gate before every stage, which a test opens and closes.
#[derive(Clone, Default)]
struct GateSwitches {
    open: Arc<Mutex<Vec<GatedStage>>>,
}

impl GateSwitches {
    async fn run(&self, config: ControllerConfig) -> RunningController {
        let mut options = RunOptions::from(config);
        for stage in STAGES {
            let open = Arc::clone(&self.open);
            let gate = move |GateContext { stage, brokers, .. }: &GateContext| {
                let ids = Vec::from_iter(brokers.iter().map(|id| id.0));
                if open.lock().contains(stage) { Ok(()) } else { Err(format!("no {stage:?} of {ids:?} today")) }
            };
            options.gates.add(stage, Arc::new(gate));
        }
        Controller::run(options).await.unwrap()
    }

    fn open_only(&self, stages: &[GatedStage]) {
        *self.open.lock() = stages.to_vec();
    }
}

#[track_caller]
fn assert_closed(answer: Result<Value, Failure>, words: &str) {
    assert_blocked(&answer, words);
    assert_refused(answer, "GATE_CLOSED");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_checked_from_a_controllers_file_alone() {
    let old = OldCluster::start(21, 0).await;
    create_unfit_topic(&old).await;
    let config = write_file_with_relay(&old, &[]);
    let accepted: AcceptedFindings = "TOO_FEW_REPLICAS:*".parse().unwrap();

    let checking = tokio::spawn({
        let config = config.clone();
        async move { check_cluster(&config, &AcceptedFindings::default()).await }
    });
    let checked = checking.await.unwrap().unwrap();
    let codes = BTreeSet::from_iter(checked.findings.iter().map(checks::Finding::format_code));
    assert!(codes.contains("TOPIC_CONFIG_REFUSED:small") && codes.contains("TOO_FEW_REPLICAS:small"), "{codes:?}");
    assert!(!checked.is_large() && !config.data_dir.exists());

    let source = preflight::ZooKeeperSource::in_file(old.cluster.file("controller.properties"));
    let of_verb = preflight::check_cluster(&preflight::CheckRequest { zookeeper: source, ..Default::default() }).await;
    assert_eq!(BTreeSet::from_iter(of_verb.unwrap().findings.iter().map(checks::Finding::format_code)), codes);

    let inspector = FileInspector::new(config.clone(), accepted);
    assert_refused(inspector.check().await.map(drop), "TOPIC_CONFIG_REFUSED:small");
    repair_segments(&old).await;
    inspector.check().await.unwrap().summary.unwrap();
    let state = inspector.read_zookeeper().await.unwrap();
    assert_eq!((state.has_migration, state.registered), (false, (1..=BROKERS).map(NodeId).collect()));
    assert_eq!(inspector.read_health().await.unwrap().brokers.len(), 3);

    // A backup does not keep the directory from being formatted.
    assert_eq!([PathBuf::from(inspector.save_backup().await.unwrap())], *list_backups(&old));
    Controller::run(config).await.unwrap().stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_takeover_needs_a_cluster_without_blockers_and_a_backup() {
    let old = OldCluster::start(22, 0).await;
    create_unfit_topic(&old).await;
    let controller = Controller::run(write_file_with_relay(&old, &[])).await.unwrap();
    assert_refused(controller.take_over(TakeoverRequest::default()).await, "TOPIC_CONFIG_REFUSED:small");
    assert_refused(send(&old, plain_takeover()).await, "TOPIC_CONFIG_REFUSED:small");
    repair_segments(&old).await;
    assert_blocked(&controller.take_over(TakeoverRequest::default()).await, "zk2kraft.accept=TOO_FEW_REPLICAS:");
    assert!(list_backups(&old).is_empty());
    controller.stop().await.unwrap();

    let config = write_file_with_relay(&old, &[FEW_REPLICAS_ACCEPTED]);
    let controller = Controller::run(config.clone()).await.unwrap();
    fs::write(old.cluster.file("data/backups"), "not a folder").unwrap();
    let unsaved = controller.take_over(TakeoverRequest::default()).await.unwrap_err();
    assert!(unsaved.what().contains("without a backup"), "{unsaved}");
    old.govern_themselves().await;
    fs::remove_file(old.cluster.file("data/backups")).unwrap();

    send(&old, plain_takeover()).await.unwrap();
    controller.take_over(TakeoverRequest::default()).await.unwrap();
    let [file] = &list_backups(&old)[..] else { panic!("a repeated takeover saves nothing") };
    assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
    let saved = backup::open(file).unwrap();
    assert!(saved.znodes.contains_key("/brokers/topics/small") && !saved.znodes.contains_key("/migration"));
    let for_others = controller.prepare_restart(NodeId(1)).await.unwrap().controller.unwrap();
    assert!(for_others.contains("process.roles") && !for_others.contains("TOO_FEW_REPLICAS"));

    controller.roll_back(RollbackOrder::default()).await.unwrap();
    controller.stop().await.unwrap();
    Controller::run(config).await.unwrap().stop().await.unwrap();
    assert!(file.exists(), "it stays when the log is set aside");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_gate_is_in_the_way_of_a_repeated_takeover_or_of_a_rollback() {
    let old = OldCluster::start(23, 0).await;
    let gates = GateSwitches::default();
    gates.open_only(&[GatedStage::Takeover]);
    let controller = gates.run(write_file_with_relay(&old, &[])).await;
    controller.take_over_checked(TakeoverRequest::default()).await.unwrap();
    assert!(list_backups(&old).is_empty(), "the stage has saved its own");

    gates.open_only(&[]);
    send(&old, plain_takeover()).await.unwrap();
    send(&old, ControlRequest::SetDirection { direction: RollDirection::Back }).await.unwrap();
    send(&old, ControlRequest::Rollback { dry_run: false, election_seconds: 30, despite_brokers: false })
        .await
        .unwrap();
    old.govern_themselves().await;
    controller.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn each_stage_needs_its_gate_at_the_socket_and_the_finalization_needs_the_marks() {
    let old = OldCluster::start(24, 0).await;
    let config = write_file_with_relay(&old, &[FEW_REPLICAS_ACCEPTED]);
    let address = config.listener.clone().unwrap();
    let gates = GateSwitches::default();
    let controller = gates.run(config).await;

    let checked = ControlRequest::TakeOver { order: TakeoverRequest::default(), is_checked: true };
    for request in [plain_takeover(), checked, ControlRequest::CheckTakeover { without: [].into() }] {
        assert_closed(send(&old, request).await, "no Takeover of [1, 2, 3] today");
    }
    let reserve =
        || ControlRequest::ReserveRestart { broker: NodeId(1), by: "a test".to_owned(), valid_for: Duration::MAX };
    assert_closed(send(&old, reserve()).await, "no Restart of [1] today");
    old.govern_themselves().await;
    gates.open_only(&[GatedStage::Takeover]);
    send(&old, plain_takeover()).await.unwrap();
    old.brokers.connect_to_controllers([(CONTROLLER, address)].into());
    old.brokers.keep_up();

    assert_blocked(&send(&old, reserve()).await, "without a check of the cluster");
    until("only the gate holds the restart back", async || {
        send(&old, request_permit(1)).await.is_err_and(|refusal| refusal.has_code("GATE_CLOSED"))
    })
    .await;
    assert_eq!(old.assess_roll().await.list_obstacle_codes(), ["GATE_CLOSED"]);

    // A broker that is down is started although the gate is closed.
    old.brokers.shut_down(1).await.unwrap();
    until("broker 1 is down", async || old.assess_roll().await.place_of(NodeId(1)) == RollPlace::Down).await;
    assert!(!old.assess_roll().await.list_obstacle_codes().contains(&"GATE_CLOSED".to_owned()));
    send(&old, request_permit(1)).await.unwrap();
    old.brokers.start_in_kraft_mode(1).await.unwrap();

    gates.open_only(&[GatedStage::Restart, GatedStage::Finalize]);
    let early = send(&old, plain_finalization(&[])).await.unwrap_err();
    assert!(!format!("{early:#}").contains("meta.properties"), "it is too early for the marks: {early:#}");
    for id in 2..=BROKERS {
        until("the restart is allowed", async || send(&old, request_permit(id)).await.is_ok()).await;
        old.brokers.shut_down(id).await.unwrap();
        old.brokers.start_in_kraft_mode(id).await.unwrap();
        let roll = old.assess_roll().await;
        assert!(roll.brokers[&NodeId(id)].listeners.is_some(), "the permit has recorded a baseline: {roll:#?}");
    }
    let dry_run = || ControlRequest::CheckFinalize { accepted: AcceptedFindings::default() };
    until("the dry run passes without the marks", async || send(&old, dry_run()).await.is_ok()).await;
    assert_refused(controller.finalize(&AcceptedFindings::default()).await, "DIRECTORIES_UNMARKED:1");
    let unmarked = send(&old, plain_finalization(&["DIRECTORIES_UNMARKED:1"])).await.unwrap_err();
    assert_eq!(unmarked.list_codes(), ["DIRECTORIES_UNMARKED:2", "DIRECTORIES_UNMARKED:3"], "{unmarked:#}");

    gates.open_only(&[]);
    let locked_out = || ControlRequest::Finalize { accepted: AcceptedFindings::default(), is_locked_out: true };
    for request in [dry_run(), locked_out(), plain_finalization(&["DIRECTORIES_UNMARKED:*"])] {
        assert_closed(send(&old, request).await, "no Finalize of [1, 2, 3] today");
    }
    assert_eq!(controller.image().zk_migration_state(), ZkMigrationState::Migration);
    gates.open_only(&[GatedStage::Finalize]);
    send(&old, locked_out()).await.unwrap();
    gates.open_only(&[]);
    assert!(controller.finalize(&AcceptedFindings::default()).await.unwrap().already);

    let release = "4.4".parse().unwrap();
    let hand_over = |dry_run| ControlRequest::HandOver { release, dry_run, accepted: AcceptedFindings::default() };
    for dry_run in [true, false] {
        assert_closed(send(&old, hand_over(dry_run)).await, "no HandOver of [1, 2, 3] today");
    }
    gates.open_only(&[GatedStage::HandOver]);
    send(&old, hand_over(false)).await.unwrap();
    controller.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_controller_without_relays_waits_for_its_gate_and_the_check_and_saves_a_backup() {
    let old = OldCluster::start(25, 0).await;
    create_unfit_topic(&old).await;
    let config = write_file(&old, &[FEW_REPLICAS_ACCEPTED]);
    old.brokers.connect_to_controllers([(CONTROLLER, config.listener.clone().unwrap())].into());
    let gates = GateSwitches::default();
    let controller = gates.run(config).await;
    old.brokers.enable_migration_settings().await.unwrap();

    let waits_for = async |code: Code| {
        let is_named = async || format!("{:?}", controller.read_status().await.reason).contains(code.name());
        until(code.name(), is_named).await;
        assert!(old.brokers.govern_themselves() && list_backups(&old).is_empty());
    };
    waits_for(Code::GateClosed).await;
    gates.open_only(&[GatedStage::Takeover]);
    waits_for(Code::TopicConfigRefused).await;
    repair_segments(&old).await;
    until("it has taken over", async || controller.watch().borrow().state == DriverState::DualWrite).await;
    let [file] = &list_backups(&old)[..] else { panic!("one backup is saved") };
    assert!(!backup::open(file).unwrap().znodes.contains_key("/migration"));
    controller.stop().await.unwrap();
}
