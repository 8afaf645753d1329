//! Tests on a log and a ZooKeeper as Kafka's own controllers leave them: zk2kraft's controllers migrate, then what only
//! they write is removed.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use control_protocol::RollbackOrder;
use controller::change::MetadataChange;
use controller::control::ProgressReporter;
use controller::{ComparisonDetail, Controller, ControllerOptions, inspect_cluster};
use data_directory::data_dir::DataDir;
use diagnostics::ExitStatus;
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;
use planning::rehearse::{ControllerCandidate, wait_until_in_step};
use zk_session::fake::FakeZooKeeper;
use zk_session::{ZkConnector, ZkOp};
use znodes::backup::ZkBackup;
use znodes::znode::marker::MigrationMarker;
use znodes::znode::path;

use super::*;
use crate::backup::load_in_memory;
use crate::cli::{ZooKeeperArgs, ZooKeeperTarget};

const CAPTURED: &str = "libs/kafka/znodes/testdata/captured/kafka-3.9.2.jsonl";
const SHOWING: ComparisonDetail = ComparisonDetail { differences_max: 10, secrets: false };

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// The files of a metadata log, in a controller's directory.
fn directory(of: &Path, properties: &str, into: &Path) {
    let log = into.join("__cluster_metadata-0");
    fs::create_dir_all(&log).unwrap();
    for file in fs::read_dir(of).unwrap().map(|file| file.unwrap().path()).filter(|file| file.is_file()) {
        fs::copy(&file, log.join(file.file_name().unwrap())).unwrap();
    }
    fs::write(into.join("meta.properties"), properties).unwrap();
}

mod on_files {
    use super::*;

    #[tokio::test]
    async fn a_directory_of_kafkas_controller_is_told_from_ours_and_from_a_brokers() {
        let folder = tempfile::tempdir().unwrap();
        let captured = repository().join("libs/kafka/kafka-log/testdata/captured/3.9.2-static");
        let voter = KafkaDir::open;
        let properties = |id: i32| format!("version=1\ncluster.id=a-cluster\nnode.id={id}\n");
        let quorum = kafka_log::FoundQuorumState::read(&captured.join("quorum-state")).unwrap();
        let controller = folder.path().join("controller");
        directory(&captured, &properties(quorum.voters[0].0), &controller);
        let dir = voter(&controller).unwrap().unwrap();
        let report = CompanionReport::read(&dir, None).await.unwrap();
        assert_eq!((report.standing.stage, report.running), (CompanionStage::NotMigrating, false));
        assert!(report.topics > 0);

        let broker = folder.path().join("broker");
        directory(&captured, &properties(77), &broker);
        assert!(voter(&broker).unwrap_err().to_string().contains("broker 77"));
        fs::create_dir(controller.join("raft")).unwrap();
        assert!(voter(&controller).unwrap().is_none(), "it is one of ours");
        assert!(voter(folder.path()).unwrap().is_none(), "it is not a data directory");
    }

    #[tokio::test]
    async fn a_migration_by_kafkas_controllers_is_compared_and_taken_back() {
        compare_and_roll_back(None).await;
    }

    #[tokio::test]
    async fn a_topic_that_kafkas_controllers_have_deleted_prevents_the_rollback() {
        compare_and_roll_back(Some(MetadataChange::DeleteTopic { name: "orders".to_owned() })).await;
    }

    async fn compare_and_roll_back(deletion: Option<MetadataChange>) {
        let file = repository().join(CAPTURED);
        let server = FakeZooKeeper::holding(&ZkBackup::parse(&fs::read_to_string(&file).unwrap()).unwrap());
        let connector: Arc<dyn ZkConnector> = Arc::new(server.connector().as_superuser());
        let settings = load_in_memory(&file, &ZooKeeperArgs::default()).unwrap().settings;
        let zookeeper = ZooKeeperTarget { settings: settings.clone(), connector: Arc::clone(&connector) };
        let seen = inspect_cluster(connector.as_ref()).await.unwrap();
        let _candidate =
            ControllerCandidate::start_candidacy(*seen.alive_ids().first().unwrap(), connector.as_ref()).await.unwrap();

        let folder = tempfile::tempdir().unwrap();
        let ours = folder.path().join("ours");
        let version = MetadataVersion::LATEST_PRODUCTION;
        let data_dir =
            DataDir::prepare_async(ours.clone(), NodeId(3000), seen.cluster_id.clone(), version).await.unwrap();
        let mut options = ControllerOptions::new(connector, settings);
        options.unserved_brokers = true;
        let controller = Controller::start(options, data_dir).await.unwrap();
        wait_until_in_step(&controller).await.unwrap();
        if let Some(deletion) = &deletion {
            controller.change(deletion).await.unwrap();
            // A comparison waits until ZooKeeper has the change.
            controller.verify(SHOWING, &ProgressReporter::new().0).await.unwrap();
        }
        controller.stop().await.unwrap();

        let kafkas = folder.path().join("kafkas");
        let properties = fs::read_to_string(ours.join("meta.properties")).unwrap();
        directory(&ours.join("__cluster_metadata-0"), &properties, &kafkas);
        let marker = MigrationMarker::decode(Some(&server.node(path::MIGRATION).unwrap().data)).unwrap();
        let marker = MigrationMarker { chain: None, ..marker }.encode();
        server.foreign(vec![ZkOp::set_data(path::MIGRATION, marker, None)]).unwrap();

        let dir = KafkaDir::open(&kafkas).unwrap().unwrap();
        let report = CompanionReport::read(&dir, Some(&zookeeper)).await.unwrap();
        assert_eq!(report.standing.stage, CompanionStage::DualWrite, "{report:#?}");
        assert_eq!(report.governed_by.as_deref(), Some("KRaft controller 3000"));
        let (reporter, _reports) = ProgressReporter::new();
        let compared = compare(&dir, &zookeeper, SHOWING, &reporter).await.unwrap();
        assert!(compared.total.compared > 100 && compared.total.divergent == 0, "{compared:#?}");

        let order =
            RollbackOrder { dry_run: false, election_max: std::time::Duration::from_secs(60), despite_brokers: false };
        let topic = "/config/topics/audit-log";
        let before = server.node(topic).unwrap().data;
        server.foreign(vec![ZkOp::set_data(topic, "{}", None)]).unwrap();
        let refused = roll_back(&dir, &zookeeper, order, &reporter).await.unwrap_err();
        assert_eq!(refused.exit(), ExitStatus::Blocked);
        assert!(refused.reasons().iter().any(|reason| reason == topic), "{refused}");
        server.foreign(vec![ZkOp::set_data(topic, before, None)]).unwrap();

        if deletion.is_some() {
            let refused = roll_back(&dir, &zookeeper, order, &reporter).await.unwrap_err();
            assert!(refused.reasons().iter().any(|reason| reason.contains("(orders)")), "{refused:#?}");
        }
        let order = RollbackOrder { despite_brokers: deletion.is_some(), ..order };
        let done = roll_back(&dir, &zookeeper, order, &reporter).await.unwrap();
        assert_eq!(
            (done.stage.name(), done.elected.is_some(), done.troubles.len()),
            ("MIGRATING", true, 0),
            "{done:#?}"
        );
        assert!(server.node(path::MIGRATION).is_none());
        assert!(compare(&dir, &zookeeper, SHOWING, &reporter).await.is_err(), "there is no longer anything to compare");
        assert!(fs::read_dir(&kafkas).unwrap().count() == 2, "nothing was written there");
    }
}
