//! Registrations go from `/brokers/ids` to the metadata log, and from there to Apache Kafka's own controller. It
//! replays every record strictly: a record that it rejects halts the process.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use broker_registry::{BrokerSessions, OperatorsSettings, RegistrySettings, watched_czxid};
use local_process::free_port;
use metadata_core::brokers::BrokerIds as _;
use metadata_core::id::{BrokerEpoch, NodeId, Offset};
use metadata_core::image::BrokerRegistration;
use metadata_core::leadership::KraftLeadership;
use metadata_core::log::MetadataLog;
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};
use metadata_core::record::{MetadataRecord, ZkMigrationState};
use migration::registrar::{BrokerRegistrar, RegistrarInputs};
use store_kraft::{KraftLog, KraftLogOptions};
use store_zk::ZkBrokerIds;
use testbed::kafka::{KafkaInstallation, KafkaServer, Properties, RecordText, ServerSpec, TestedRelease};
use tokio::sync::watch;
use zk_session::fake::FakeZooKeeper;
use zk_session::{ZkAcl, ZkOp};

const NODE: NodeId = NodeId(3000);
const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qg";
const LIMIT: Duration = Duration::from_secs(60);

fn znode(id: i32, host: &str) -> String {
    format!(
        r#"{{"version":5,"host":"{host}","port":9092,"jmx_port":-1,"timestamp":"1","rack":"r{id}","features":{{}},
            "endpoints":["PLAINTEXT://{host}:9092","INSIDE://{host}:9093"],
            "listener_security_protocol_map":{{"PLAINTEXT":"PLAINTEXT","INSIDE":"SASL_SSL"}}}}"#
    )
}

fn create(path: &str, data: &str) -> ZkOp {
    ZkOp::create(path, data.to_owned(), ZkAcl::world_all())
}

/// Waits until a broker's registration meets the condition.
async fn until(log: &KraftLog, id: i32, wanted: impl Fn(&BrokerRegistration) -> bool) {
    let reached = async {
        loop {
            let image = log.image();
            if image.cluster().broker(NodeId(id)).is_some_and(|broker| wanted(broker)) {
                return;
            }
            log.wait_for_commit(image.position().end_offset).await.unwrap();
        }
    };
    tokio::time::timeout(LIMIT, reached).await.unwrap_or_else(|_| panic!("broker {id}: {:?}", log.image().cluster()));
}

/// Writes the log of a migration that has not copied anything, with the registrations of brokers that came, changed,
/// restarted and left. Returns the end of the log.
async fn write_registrations(dir: &Path) -> Offset {
    KraftLog::format(dir, NODE, CLUSTER, MetadataVersion::V3_9_IV0).unwrap();
    let log = Arc::new(KraftLog::open(KraftLogOptions::new(dir, NODE, CLUSTER)).await.unwrap());
    log.bootstrap(MetadataVersion::V3_9_IV0, ZkMigrationState::PreMigration).await.unwrap();
    let zookeeper = FakeZooKeeper::new();
    let parents = vec![create("/brokers", ""), create("/brokers/ids", "")];
    zookeeper.foreign(parents).unwrap();

    let (watched, seen) = watch::channel(None);
    let mut broker_ids = ZkBrokerIds::new(Arc::new(zookeeper.connector()));
    let watching = tokio::spawn(async move {
        loop {
            let now = broker_ids.next_brokers().await.ok();
            watched.send_replace(now);
        }
    });
    let leader = log.wait_for_leadership(None).await.unwrap();
    let (_sessions, sessions) = watch::channel(BrokerSessions::new());
    let ibp = Some(MetadataVersionRange::only(MetadataVersion::V3_9_IV0));
    let settings = RegistrySettings {
        operator: OperatorsSettings { inter_broker_protocol: ibp, ..Default::default() },
        ..RegistrySettings::new(CLUSTER, MetadataVersion::V3_9_IV0, NODE)
    };
    let (_settings, settings) = watch::channel(settings);
    let inputs = RegistrarInputs { watched: seen, sessions, settings };
    let leadership = KraftLeadership { id: NODE, epoch: leader.epoch };
    let (registrar, _report) = BrokerRegistrar::new(Arc::<KraftLog>::clone(&log), leadership, inputs);
    let registering = tokio::spawn(registrar.run());

    let ids = ["/brokers/ids/1", "/brokers/ids/2", "/brokers/ids/3"];
    zookeeper.foreign(vec![create(ids[0], &znode(1, "one")), create(ids[1], &znode(2, "two"))]).unwrap();
    until(&log, 1, |broker| !broker.fenced).await;
    until(&log, 2, |broker| !broker.fenced).await;
    let first = log.image().cluster().broker(NodeId(2)).unwrap().epoch;
    // One broker changes its data, one restarts, one comes and goes.
    zookeeper.foreign(vec![ZkOp::set_data(ids[0], znode(1, "moved"), None)]).unwrap();
    until(&log, 1, |broker| broker.endpoints["INSIDE"].host == "moved").await;
    zookeeper.foreign(vec![ZkOp::delete(ids[1], None), create(ids[1], &znode(2, "two"))]).unwrap();
    until(&log, 2, |broker| !broker.fenced && broker.epoch > first).await;
    zookeeper.foreign(vec![create(ids[2], &znode(3, "three"))]).unwrap();
    until(&log, 3, |broker| !broker.fenced).await;
    zookeeper.foreign(vec![ZkOp::delete(ids[2], None)]).unwrap();
    until(&log, 3, |broker| broker.fenced).await;

    for batch in log.read(Offset(0), usize::MAX).await.unwrap() {
        for record in &*batch.records {
            if let MetadataRecord::RegisterBroker(record) = &record.record {
                // Each broker epoch is the transaction that created the broker's znode, as for the broker itself.
                let own = watched_czxid(record.incarnation_id).map(BrokerEpoch);
                assert!(record.is_migrating_zk_broker && own == Some(record.broker_epoch));
            }
        }
    }
    registering.abort();
    watching.abort();
    let end = log.end().await.unwrap().end_offset;
    log.shutdown().await.unwrap();
    end
}

fn segment(dir: &Path) -> PathBuf {
    dir.join("__cluster_metadata-0/00000000000000000000.log")
}

#[tokio::test(flavor = "multi_thread")]
async fn kafkas_controller_goes_on_with_our_registrations() {
    let find = || KafkaInstallation::find(TestedRelease::V3_9, &|line| eprintln!("{line}")).unwrap();
    let kafka = tokio::task::spawn_blocking(find).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().join("controller");
    let end = write_registrations(&dir).await;

    let port = free_port().unwrap();
    let properties = Properties::new()
        .with("process.roles", "controller")
        .with("node.id", NODE)
        .with("controller.quorum.voters", format!("{NODE}@localhost:{port}"))
        .with("listeners", format!("CONTROLLER://localhost:{port}"))
        .with("controller.listener.names", "CONTROLLER")
        .with("listener.security.protocol.map", "CONTROLLER:PLAINTEXT")
        .with("log.dirs", dir.display());
    let mut server =
        KafkaServer::start(ServerSpec::new(&kafka, "controller", folder.path(), properties)).await.unwrap();
    // Only a leader writes, and a controller leads only once it has replayed everything.
    let wrote = async {
        loop {
            let dumps = kafka.dump_files(&[segment(&dir)]).await.unwrap();
            let batches = dumps.into_iter().flat_map(|dump| dump.batches);
            let mut records = batches.filter(|batch| batch.base_offset >= end.0).flat_map(|batch| batch.records);
            if records.any(|record| matches!(record.text, RecordText::Metadata(_))) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::time::timeout(LIMIT, wrote).await.unwrap_or_else(|_| panic!("it never leads:\n{}", server.log()));
    assert!(!server.log().contains("fault handler"), "{}", server.log());
    server.stop().await.unwrap();

    // Our controller also reads what Kafka has written.
    let dumps = kafka.dump_files(&[segment(&dir)]).await.unwrap();
    let registered = dumps.iter().flat_map(|dump| &dump.batches).flat_map(|batch| &batch.records).filter(|record| {
        matches!(&record.text, RecordText::Metadata(value) if value["type"] == "REGISTER_BROKER_RECORD"
            && value["data"]["isMigratingZkBroker"] == true)
    });
    assert_eq!(registered.count(), 5, "two came, one changed, one restarted, one came and went");
}
