//! How a program reaches a store: from a connect string, from a file, and as the examples of 0.1.0 did.

use std::sync::Arc;

use fencing::QuorumIdentity;
use metadata_core::error::ErrorKind;
use metadata_core::id::NodeId;
use store_zk::{ZkConnection, ZkStore, ZkStoreOptions};
use zk_session::fake::FakeZooKeeper;
use znodes::backup::ZkBackup;

fn options() -> ZkStoreOptions {
    ZkStoreOptions::new(QuorumIdentity { cluster_id: String::new(), log_id: String::new() }, [NodeId(3000)].into())
}

#[tokio::test(start_paused = true)]
async fn the_cluster_id_is_read_and_its_absence_is_not_an_outage() {
    let captured = include_str!("../../../libs/kafka/znodes/testdata/captured/kafka-3.9.2-half-done.jsonl");
    let zookeeper = FakeZooKeeper::holding(&ZkBackup::parse(captured).unwrap());
    let connection = ZkConnection::over(Arc::new(zookeeper.connector().as_superuser()));
    let cluster_id = connection.read_cluster_id().await.unwrap();
    let znode = zookeeper.node("/cluster/id").unwrap();
    assert!(String::from_utf8_lossy(&znode.data).contains(&format!(r#""id":"{cluster_id}""#)), "{cluster_id}");

    zookeeper.set_reachable(false);
    assert_eq!(connection.read_cluster_id().await.unwrap_err().kind(), ErrorKind::Unavailable);
    assert_eq!(ZkStore::connect(&connection, options()).await.unwrap_err().kind(), ErrorKind::Unavailable);

    let empty = ZkConnection::over(Arc::new(FakeZooKeeper::new().connector()));
    assert_eq!(empty.read_cluster_id().await.unwrap_err().kind(), ErrorKind::Invalid);
}

#[test]
fn a_wrong_address_or_file_is_invalid_and_named() {
    for (result, named) in [
        (ZkConnection::from_connect_string("localhost:port"), "port"),
        (ZkConnection::from_file("no-such.properties"), "no-such.properties"),
    ] {
        let error = result.unwrap_err();
        assert!(error.kind() == ErrorKind::Invalid && error.to_string().contains(named), "{error}");
    }
}

/// These items are hidden now, so cargo-semver-checks does not guard them.
#[test]
fn the_calls_in_the_examples_of_the_first_release_still_work() {
    use store_zk::client::ZkConnector;
    use store_zk::client::config::ZkClientConfig;
    use store_zk::znodes::znode::password::PasswordSecret;

    let connector: Arc<dyn ZkConnector> =
        ZkClientConfig::from_connect_string("localhost:2181/kafka").unwrap().connector().unwrap();
    let mut options = options();
    options.secret = Some(PasswordSecret::new("secret"));
    options.secure = true;
    assert!(format!("{:?}", ZkStore::new(connector, options)).contains("localhost:2181/kafka"));
}
