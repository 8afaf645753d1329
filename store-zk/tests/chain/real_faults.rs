//! The chain on real servers that are killed, disconnected, and whose sessions expire.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use metadata_core::leadership::{ClaimFollowUp, ExpectedContent};
use metadata_core::store::MetadataStore;
use zk_servers::proxy::{FaultProxy, ProxyFault, RequestFilter};
use zk_servers::server::{ServerOptions, ZkServer};
use zk_servers::{start_shared_server, unique_path};
use zk_session::config::ZkClientConfig;
use zk_session::real::ZooKeeperConnector;
use zk_session::{CreateMode, WatchFuture, ZkAcl, ZkConnector, ZkOp, ZkSession};

use crate::story::{Story, leader, make_cluster, store};

/// A connector with timeouts for a busy machine.
pub(crate) fn connector(address: &str) -> ZooKeeperConnector {
    let config = ZkClientConfig::from_connect_string(address).expect("an address of ours");
    ZooKeeperConnector::new(ZkClientConfig {
        session_timeout: Duration::from_secs(8),
        connection_timeout: Duration::from_secs(20),
        request_timeout: Duration::from_secs(20),
        ..config
    })
}

/// Opens a session with an ephemeral node. Returns it, and a watch of `observer` that fires when the server ends it.
pub(crate) async fn watch_for_expiry(
    doomed: &ZooKeeperConnector,
    observer: &Arc<dyn ZkSession>,
) -> (Arc<dyn ZkSession>, WatchFuture) {
    // On a busy machine a short session may end too early.
    let attempts = async {
        loop {
            let session = doomed.connect().await.expect("a session");
            let path = unique_path();
            let ephemeral = ZkOp::Create {
                path: path.clone(),
                data: Default::default(),
                acl: ZkAcl::world_all(),
                mode: CreateMode::Ephemeral,
            };
            _ = session.multi(vec![ephemeral]).await;
            if let (Some(_), expired) = observer.watch_exists(&path).await.expect("a read") {
                return (session, expired);
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(60), attempts).await.expect("a session with an ephemeral node")
}

/// A separate path in the server that all tests share.
pub(crate) async fn chroot_of_shared_server() -> String {
    let server =
        start_shared_server().await.unwrap_or_else(|error| panic!("this test needs a real ZooKeeper: {error}"));
    let path = unique_path();
    let session = connector(&server.address()).connect().await.expect("a session");
    session.multi(vec![ZkOp::create(&path, "", ZkAcl::world_all())]).await.expect("a chroot");
    format!("{}{path}", server.address())
}

pub(crate) async fn own_server() -> ZkServer {
    let started = ZkServer::start(ServerOptions::default()).await;
    started.unwrap_or_else(|error| panic!("this test needs a real ZooKeeper: {error}"))
}

/// Runs a test's body on its own runtime. This function is compiled once for all tests.
pub(crate) fn run<T>(body: impl Future<Output = T>) -> T {
    let body: Pin<&mut dyn Future<Output = T>> = pin!(body);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.expect("a runtime").block_on(body)
}

#[test]
fn real_a_request_or_an_answer_lost_at_any_multi_loses_nothing() {
    run(async {
        let story = Story::new(21, 48);
        let chroot = chroot_of_shared_server().await;
        let (address, path) = chroot.split_once('/').expect("an address with a chroot");
        for fault in [ProxyFault::DropRequest, ProxyFault::LoseReply] {
            for at in 0..14 {
                let proxy = FaultProxy::start(address.parse().expect("a socket address")).await.expect("a proxy");
                let cluster = format!("/{path}-{fault:?}-{at}");
                let root = connector(address).connect().await.expect("a session");
                root.multi(vec![ZkOp::create(&*cluster, "", ZkAcl::world_all())]).await.expect("a chroot");
                make_cluster(&connector(&format!("{address}{cluster}"))).await;

                let store = store(connector(&format!("{}{cluster}", proxy.address())));
                let mut writer = story.begin(&store, 1).await;
                proxy.fail(RequestFilter::Multi, at, fault);
                let end = story.tell(&mut *writer).await.unwrap_or_else(|e| panic!("{fault:?} at multi {at}: {e}"));
                assert_eq!(end, story.last().position());
                story.is_told(&store).await;
            }
        }
    });
}

#[test]
fn real_a_server_killed_in_the_middle_leaves_a_prefix_and_the_chain_goes_on() {
    run(async {
        let mut server = own_server().await;
        let story = Story::new(22, 1200);
        make_cluster(&connector(&server.address())).await;
        let store = store(connector(&server.address()));
        let mut writer = story.begin(&store, 1).await;
        let mut receipts = Vec::new();
        for (index, batch) in story.batches.iter().enumerate() {
            writer.wait_until_ready().await.expect("room");
            receipts.push(writer.submit(batch.clone()));
            if index % 60 == 59 {
                server.kill();
                server.restart().await.expect("the server comes back");
            }
        }
        assert_eq!(writer.barrier().await.expect("the chain goes on"), story.last().position());
        for receipt in receipts {
            receipt.await.expect("every batch is acknowledged");
        }
        story.is_told(&store).await;
    });
}

#[test]
fn real_a_controller_that_vanishes_with_multis_in_flight_is_succeeded_where_it_was() {
    run(async {
        let server = own_server().await;
        for round in 0..6 {
            let cluster = format!("/round-{round}");
            let root = connector(&server.address()).connect().await.expect("a session");
            root.multi(vec![ZkOp::create(&*cluster, "", ZkAcl::world_all())]).await.expect("a chroot");
            make_cluster(&connector(&format!("{}{cluster}", server.address()))).await;
            let proxy = FaultProxy::start(server.socket_address()).await.expect("a proxy");
            let story = Story::new(30 + round, 400);
            let dying = store(connector(&format!("{}{cluster}", proxy.address())));
            let mut writer = story.begin(&dying, 1).await;
            for batch in &story.batches {
                drop(writer.submit(batch.clone()));
            }
            // Some multis are in flight, and from here on their answers are lost.
            tokio::time::sleep(Duration::from_millis(5 * round)).await;
            proxy.set_refusing(true);
            proxy.cut_all();
            drop(writer);

            let successor = store(connector(&format!("{}{cluster}", server.address())));
            story.succeed(&successor, 2).await;
            story.is_told(&successor).await;
        }
    });
}

#[test]
fn real_a_session_that_expires_is_claimed_again_by_the_chain_itself() {
    run(async {
        let server = own_server().await;
        make_cluster(&connector(&server.address())).await;
        let proxy = FaultProxy::start(server.socket_address()).await.expect("a proxy");
        let config = ZkClientConfig::from_connect_string(&proxy.address()).expect("an address");
        let short = ZooKeeperConnector::new(ZkClientConfig {
            session_timeout: Duration::from_secs(5),
            connection_timeout: Duration::from_secs(30),
            request_timeout: Duration::from_secs(30),
            ..config
        });
        let store = store(short.clone());
        let story = Story::new(40, 200);
        let mut writer = story.begin(&store, 1).await;
        let half = story.batches.len() / 2;
        for batch in &story.batches[..half] {
            writer.submit(batch.clone()).await.expect("a batch before the cut");
        }
        // The server hears from this session after the chain's last batch, so it outlives the chain's.
        let observer = connector(&server.address()).connect().await.expect("a session");
        let (_doomed, expired) = watch_for_expiry(&short, &observer).await;
        proxy.set_refusing(true);
        proxy.cut_all();
        let mut receipts = Vec::new();
        for batch in &story.batches[half..] {
            receipts.push(writer.submit(batch.clone()));
        }
        expired.await;
        proxy.set_refusing(false);
        match writer.barrier().await {
            Ok(position) => {
                assert_eq!(position, story.last().position());
                for receipt in receipts {
                    receipt.await.expect("every batch is acknowledged");
                }
            }
            // The chain may have given up while no server was reachable; then a new claim by the same leader continues.
            Err(error) => {
                assert_eq!(error.kind(), metadata_core::error::ErrorKind::Unavailable, "{error}");
                let claimed = store.claim(&leader(1), &story.log()).await.expect("a new claim");
                assert_eq!(claimed.next, ClaimFollowUp::Resume);
                let mut writer = store.open_writer(claimed).await.expect("a new writer");
                story.tell_from(&mut *writer, claimed.position).await.expect("the rest");
            }
        }
        story.is_told(&store).await;
    });
}

#[test]
fn real_many_rivals_claim_one_after_the_other_and_one_writes() {
    run(async {
        let chroot = chroot_of_shared_server().await;
        make_cluster(&connector(&chroot)).await;
        let story = Story::new(50, 40);
        drop(story.begin(&store(connector(&chroot)), 1).await);
        // Epochs increase; each claim fences the previous one, and a claim with an older epoch is refused.
        let first = store(connector(&chroot));
        let claimed = first.claim(&leader(2), &story.log()).await.expect("epoch 2");
        let mut deposed = first.open_writer(claimed).await.expect("its writer");
        let second = store(connector(&chroot));
        story.succeed(&second, 3).await;
        let error = deposed.submit(story.batches[0].clone()).await.expect_err("deposed");
        assert_eq!(error.kind(), metadata_core::error::ErrorKind::ControllerFenced);
        let old = first.claim(&leader(2), &story.log()).await.expect_err("an older epoch");
        assert_eq!(old.kind(), metadata_core::error::ErrorKind::ControllerFenced);
        assert!(first.claim(&leader(4), &ExpectedContent::Nothing).await.is_err(), "a log without metadata");
        story.is_told(&second).await;
    });
}
