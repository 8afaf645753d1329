//! Runs the examples for developers who build or embed a controller, on a real ZooKeeper.

#[path = "../../../libs/controller/controller/examples/custom_controller.rs"]
#[expect(dead_code, reason = "its main function is for the command line")]
mod custom_controller;

use broker_registry::BrokerServiceKind;
use controller_engine::{Controller, ControllerConfig, RunOptions};
use kafka_config::Properties;
use migration::DriverState;
use stand_ins::seed;
use stand_ins::seed::{ClusterBlueprint, PASSWORD_ENCODER_SECRET, SeedOptions};
use terminal::{InterruptSignal, ProgressDisplay};
use zk_servers::{start_shared_server, unique_path};
use zk_session::config::ZkClientConfig;

#[tokio::test]
async fn it_moves_a_cluster_and_a_second_log_is_refused() {
    let place = format!("{}{}", start_shared_server().await.unwrap().address(), unique_path());
    let client = ZkClientConfig::from_connect_string(&place).unwrap();
    let options = SeedOptions { topics: 20, partitions_per_topic: 3, awkward: false, ..SeedOptions::default() };
    let blueprint = ClusterBlueprint::new(options).unwrap();
    seed::ensure_chroot(&client, false).await.unwrap();
    let session = client.connector().unwrap().connect().await.unwrap();
    let hidden = ProgressDisplay::hidden();
    let never = InterruptSignal::never();
    let manifest = seed::write(session.as_ref(), &blueprint, false, &hidden, &never).await.unwrap();

    // Without the secret, encrypted passwords can't be copied, so nothing is claimed.
    let error = custom_controller::run(&place, BrokerServiceKind::UnservedAccepted, &mut Vec::new()).await.unwrap_err();
    assert!(error.to_string().contains("password.encoder.secret"), "{error}");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("kafka.properties");
    let properties = format!("zookeeper.connect={place}\npassword.encoder.secret={PASSWORD_ENCODER_SECRET}\n");
    std::fs::write(&file, properties).unwrap();
    let place = file.to_str().unwrap().to_owned();

    // The replicas show that there are brokers, and no controller would serve them.
    let error = custom_controller::run(&place, BrokerServiceKind::None, &mut Vec::new()).await.unwrap_err().to_string();
    assert!(error.contains("broker 1"), "{error}");
    assert_eq!(session.exists("/migration").await.unwrap(), None, "nothing was claimed");

    let mut said = Vec::new();
    custom_controller::run(&place, BrokerServiceKind::UnservedAccepted, &mut said).await.unwrap();
    let said = String::from_utf8(said).unwrap();
    assert!(said.contains(&format!("cluster {}: DUAL_WRITE", manifest.cluster_id)), "{said}");
    assert!(said.contains("ZooKeeper is 0 records behind; MIGRATION"), "{said}");
    let topic = session.get_data("/brokers/topics/made-by-a-custom-controller").await.unwrap();
    assert!(String::from_utf8_lossy(&topic.data).contains("topic_id"));
    let marker = session.get_data("/migration").await.unwrap();

    // The log is gone. A new one has copied nothing, whatever its name.
    let again = custom_controller::run(&place, BrokerServiceKind::UnservedAccepted, &mut Vec::new()).await;
    let error = again.unwrap_err().to_string();
    assert!(error.contains("/migration"), "{error}");
    assert_eq!(session.get_data("/migration").await.unwrap().stat.version, marker.stat.version);
}

#[tokio::test]
async fn a_whole_controller_is_embedded_in_a_few_lines() {
    let place = format!("{}{}", start_shared_server().await.unwrap().address(), unique_path());
    let client = ZkClientConfig::from_connect_string(&place).unwrap();
    let options = SeedOptions { topics: 20, partitions_per_topic: 3, seed: 7, ..SeedOptions::default() };
    let blueprint = ClusterBlueprint::new(options).unwrap();
    seed::ensure_chroot(&client, false).await.unwrap();
    let session = client.connector().unwrap().connect().await.unwrap();
    let hidden = ProgressDisplay::hidden();
    let never = InterruptSignal::never();
    seed::write(session.as_ref(), &blueprint, false, &hidden, &never).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let data_dir = folder.path().join("data");
    let properties = Properties::new()
        .with("process.roles", "controller")
        .with("node.id", "3000")
        .with("log.dirs", data_dir.to_str().unwrap())
        .with("zookeeper.connect", &place)
        .with("password.encoder.secret", PASSWORD_ENCODER_SECRET);
    let config = ControllerConfig::of(properties).unwrap();
    let options = || {
        let mut options = RunOptions::from(config.clone());
        options.unserved_brokers = true;
        options
    };
    let controller = Controller::run(options()).await.unwrap();
    controller
        .watch()
        .wait_for(|status| status.state == DriverState::DualWrite && status.lag_records() == Some(0))
        .await
        .unwrap();
    let second = Controller::run(options()).await.err().unwrap();
    assert!(second.what().contains("is in use"), "{second}");
    let report = controller.stop().await.unwrap();
    assert_eq!((report.migration_state.to_string().as_str(), report.lag_records), ("MIGRATION", Some(0)));
    assert!(session.exists("/migration").await.unwrap().is_some());
}

#[tokio::test]
async fn what_keeps_it_from_beginning_is_said() {
    let nowhere =
        custom_controller::run("127.0.0.1:1", BrokerServiceKind::None, &mut Vec::new()).await.unwrap_err().to_string();
    assert!(nowhere.contains("127.0.0.1:1"), "{nowhere}");
    let wrong = custom_controller::run("127.0.0.1:port", BrokerServiceKind::None, &mut Vec::new())
        .await
        .unwrap_err()
        .to_string();
    assert!(wrong.contains("port"), "{wrong}");
}
