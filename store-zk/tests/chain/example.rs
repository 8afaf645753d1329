//! Runs `examples/under_replicated.rs`.

#[path = "../../examples/under_replicated.rs"]
#[expect(dead_code, reason = "its main is for people")]
mod under_replicated;

use std::sync::Arc;

use store_zk::ZkConnection;
use zk_session::fake::FakeZooKeeper;
use znodes::backup::ZkBackup;

#[tokio::test(start_paused = true)]
async fn it_lists_the_partitions_that_lack_a_replica() {
    let captured = include_str!("../../../libs/kafka/znodes/testdata/captured/kafka-3.9.2-half-done.jsonl");
    let tree = ZkBackup::parse(captured).unwrap();
    let connector = Arc::new(FakeZooKeeper::holding(&tree).connector().as_superuser());
    let connection = ZkConnection::over(connector).with_password_secret(&tree.origin.password_encoder_secret);
    let mut out = Vec::new();
    under_replicated::run(&connection, &mut out).await.unwrap();
    let out = String::from_utf8(out).unwrap();
    assert!(out.contains("orders-1: 1 of 2 replicas are in sync\n") && !out.contains("orders-0:"), "{out}");
}
