//! Controllers without ZooKeeper: after the finalization, and of a new cluster.

use control_protocol::HandOverOptions;
use control_protocol::roll::RollDirection;
use metadata_core::id::NodeId;
use metadata_core::record::ZkMigrationState;
use metadata_core::secret::Secret;
use migration::DriverDecision;
use restart_control::roll::PermitRequest;

use super::*;
use crate::change::ConfigTarget;

async fn wait_for_decision(running: &RunningController, decision: DriverDecision) {
    patiently(running.watch().wait_for(|status| status.decision == Some(decision))).await.unwrap();
}

fn set_default(value: &str) -> MetadataChange {
    let values = [("log.retention.ms".to_owned(), Secret::new(value))].into();
    MetadataChange::SetConfigs { resource: ConfigTarget::AllBrokers, values }
}

#[tokio::test]
async fn a_finalized_controller_goes_on_and_restarts_without_zookeeper() {
    let machine = Machine::new();
    let zookeeper = CountedZooKeeper::new(None);
    let running = machine.run_until_dual_write(&zookeeper).await;
    assert_fails_with(running.finalize(&Default::default()).await, FailureCode::TooEarly);
    running.finalize(&"BROKER_LEFT_BEHIND:*".parse().unwrap()).await.unwrap();
    wait_for_decision(&running, DriverDecision::Finalized).await;

    let attempts = *zookeeper.attempts.borrow();
    zookeeper.server.set_reachable(false);
    for session in zookeeper.server.sessions() {
        zookeeper.server.expire(session);
    }
    running.change(&set_default("1000")).await.unwrap();
    // Longer than the pause of any task that polls ZooKeeper.
    assert!(timeout(Duration::from_secs(6), running.wait_for_end()).await.is_err());
    let before = running.stop().await.unwrap();

    let leftovers = format!(
        "zookeeper.metadata.migration.enable=true\nzookeeper.auth.sasl.file=/gone\nzk2kraft.relay.plaintext=3000@{}\nauthorizer.class.name=",
        Machine::new().brokers
    );
    let mut options = machine.serving(&leftovers);
    options.connector = Some(Arc::<CountedZooKeeper>::clone(&zookeeper));
    let running = Controller::run(options).await.unwrap();
    wait_for_decision(&running, DriverDecision::Finalized).await;
    running.change(&set_default("2000")).await.unwrap();
    assert_fails_with(running.take_over(Default::default()).await, FailureCode::NoMigration);
    assert_fails_with(running.check_takeover(&Default::default()).await, FailureCode::NoMigration);
    let after = running.read_status().await;
    assert_eq!((&after.cluster_id, after.topics, after.finalized), (&before.cluster_id, before.topics, true));
    assert_eq!((after.zookeeper, running.health().unfit), (None, None));
    assert!(after.warnings.iter().all(|warning| !warning.contains("ZooKeeper settings")), "{:?}", after.warnings);
    running.stop().await.unwrap();
    assert_eq!(*zookeeper.attempts.borrow(), attempts);
}

#[tokio::test]
async fn a_controller_that_has_stayed_hands_over_and_a_drop_leaves_its_directory_to_kafka() {
    let machine = Machine::new();
    let zookeeper = CountedZooKeeper::new(None);
    let running = machine.run_until_dual_write(&zookeeper).await;
    let dry_run = HandOverOptions { dry_run: true, ..HandOverOptions::default() };
    assert_fails_with(running.hand_over("4.0".parse().unwrap(), dry_run).await, FailureCode::TooEarly);
    running.finalize(&"BROKER_LEFT_BEHIND:*".parse().unwrap()).await.unwrap();
    drop(running);

    let running = Controller::run(machine.serving("authorizer.class.name=")).await.unwrap();
    running.hand_over("4.0".parse().unwrap(), HandOverOptions::default()).await.unwrap();
    assert_eq!(patiently(running.wait_for_end()).await, Ok(ControllerEnd::HandedOver));
    drop(running);
    assert_fails_with(Controller::run(machine.serving("")).await, FailureCode::DirectoryHandedOver);
}

#[tokio::test]
async fn a_finalization_is_worth_waiting_for_if_a_permit_is_open_but_not_if_a_rollback_has_begun() {
    let machine = Machine::new();
    let running = machine.run_until_dual_write(&CountedZooKeeper::new(None)).await;
    let image = running.image();
    let accepted: diagnostics::AcceptedFindings = "BROKER_LEFT_BEHIND:*".parse().unwrap();

    let brokers = [NodeId(1)];
    let permit =
        PermitRequest { holder: "a test", brokers: &brokers, direction: RollDirection::Forward, valid_for: None };
    running.ledger.lock().await.update(|ledger| ledger.grant(&permit, false, &image)).await.unwrap();
    assert_fails_with(running.finalize(&accepted).await, FailureCode::TooEarly);

    running.ledger.lock().await.update(|ledger| ledger.turn(RollDirection::Back, &image)).await.unwrap();
    assert_fails_with(running.finalize(&accepted).await, FailureCode::Blocked);
    running.stop().await.unwrap();
}

#[tokio::test]
async fn a_migration_does_not_go_on_without_zookeeper() {
    let machine = Machine::new();
    let zookeeper = CountedZooKeeper::new(None);
    drop(machine.run_until_dual_write(&zookeeper).await);
    assert_fails_with(Controller::run(machine.serving("")).await, FailureCode::ZookeeperNeeded);
    machine.assert_is_free();

    let mut of_another_cluster = machine.migrating(&zookeeper);
    of_another_cluster.cluster_id = Some(CLUSTER_ID.to_owned());
    assert_fails_with(Controller::run(of_another_cluster).await, FailureCode::ConfigInvalid);
    machine.run_until_dual_write(&zookeeper).await.stop().await.unwrap();
}

#[tokio::test]
async fn a_new_cluster_needs_a_valid_id_and_a_file_that_is_not_for_a_migration() {
    let machine = Machine::new();
    for (id, lines, code) in [
        (None, "", FailureCode::ClusterIdMissing),
        (Some(""), "", FailureCode::ConfigInvalid),
        (Some("my-cluster"), "", FailureCode::ConfigInvalid),
        (Some("AAAAAAAAAAAAAAAAAAAAAA"), "", FailureCode::ConfigInvalid),
        (Some("MkU3OEVBNTcwNTJENDM2Qg=="), "", FailureCode::ConfigInvalid),
        (Some(CLUSTER_ID), "zookeeper.metadata.migration.enable=true", FailureCode::ConfigInvalid),
        (Some(CLUSTER_ID), "zookeeper.conect=misspelt.invalid", FailureCode::ConfigInvalid),
    ] {
        let mut options = machine.serving(lines);
        options.cluster_id = id.map(str::to_owned);
        assert_fails_with(Controller::run(options).await, code);
        assert!(!machine.data_dir().exists(), "{id:?} {lines}");
    }
}

#[tokio::test]
async fn a_new_cluster_keeps_its_id_and_its_changes() {
    let machine = Machine::new();
    let running = Controller::run(machine.new_cluster("")).await.unwrap();
    wait_for_decision(&running, DriverDecision::PlainKRaft).await;
    running.change(&set_default("1000")).await.unwrap();
    let first = running.stop().await.unwrap();
    assert_eq!((first.cluster_id.as_str(), first.migration_state), (CLUSTER_ID, ZkMigrationState::None));
    assert_eq!((first.zookeeper, first.warnings), (None, Vec::new()));
    let configs = running.image().configs().clone();

    let mut with_another_id = machine.serving("");
    with_another_id.cluster_id = Some("4L6g3nShT-eMCtK--X86sw".to_owned());
    assert_fails_with(Controller::run(with_another_id).await, FailureCode::ConfigInvalid);
    assert_fails_with(
        Controller::run(machine.migrating(&CountedZooKeeper::new(None))).await,
        FailureCode::DirectoryForeign,
    );

    let running = Controller::run(machine.serving("")).await.unwrap();
    assert_eq!(running.image().configs(), &configs);
    assert_fails_with(running.finalize(&Default::default()).await, FailureCode::NoMigration);
    assert_fails_with(running.repair().await, FailureCode::NoMigration);
    assert_fails_with(running.take_over(Default::default()).await, FailureCode::NoMigration);
    let handed_over = running.hand_over("4.0".parse().unwrap(), HandOverOptions::default()).await;
    assert_fails_with(handed_over, FailureCode::NoMigration);
    assert_eq!(running.stop().await.unwrap().cluster_id, CLUSTER_ID);
}

#[tokio::test]
async fn three_controllers_begin_a_cluster_and_outlast_their_leader() {
    let machines = [(); 3].map(|()| Machine::new());
    let list = |address: fn(&Machine) -> SocketAddr| {
        Vec::from_iter((3000..).zip(&machines).map(|(id, machine)| format!("{id}@{}", address(machine)))).join(",")
    };
    let voters = format!(
        "zk2kraft.quorum.voters={}\ncontroller.quorum.voters={}",
        list(|machine| machine.peers),
        list(|machine| machine.brokers)
    );
    let mut all = Vec::new();
    for (id, machine) in (3000..).zip(&machines) {
        all.push(Controller::run(machine.new_cluster(&format!("{voters}\nnode.id={id}"))).await.unwrap());
    }

    let leads = |running: &RunningController| {
        let status = running.watch().borrow().clone();
        status.leadership.is_some() && status.decision == Some(DriverDecision::PlainKRaft)
    };
    for value in ["1000", "2000"] {
        wait_until(|| all.iter().any(leads)).await;
        let leader = all.remove(all.iter().position(leads).unwrap());
        leader.change(&set_default(value)).await.unwrap();
        assert_fails_with(all[0].change(&set_default("1")).await, FailureCode::NotLeader);
        assert_fails_with(all[0].read_record(Default::default()).await, FailureCode::NotLeader);
        assert_fails_with(all[0].write_record("any", Vec::new()).await, FailureCode::NotLeader);
        wait_until(|| all[0].image().configs() == leader.image().configs()).await;
        leader.stop().await.unwrap();
    }
    wait_until(|| all[0].health().leader.is_none()).await;
    assert_fails_with(all[0].change(&set_default("1")).await, FailureCode::NoQuorum);
    all[0].stop().await.unwrap();
}
