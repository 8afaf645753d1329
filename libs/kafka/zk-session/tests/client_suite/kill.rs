//! Servers that are killed with thousands of requests in flight.

use std::time::Duration;

use metadata_core::id::ZkVersion;
use zk_servers::server::{ServerOptions, ZkEnsemble, ZkServer};
use zk_session::config::ZkClientConfig;
use zk_session::real::ZooKeeperConnector;
use zk_session::{SessionState, ZkFuture, ZkOp, ZkSession};

use crate::{config, connect, node, open_long_session, own_server, run};

/// How long an ensemble may take until it serves requests again.
const PATIENCE: Duration = Duration::from_secs(90);

/// The number of chained multis in flight when the server is killed.
const LINKS: i32 = 4000;

/// Issues a chain like the write chain: every multi expects a version of the marker and raises it.
fn issue_chain(s: &dyn ZkSession, from: i32) -> Vec<ZkFuture<()>> {
    let link = |i: i32| {
        let request = s.multi(vec![ZkOp::set_data("/marker", "", ZkVersion(i)), node(&format!("/n/{i:05}"))]);
        Box::pin(async move { request.await.map(drop) }) as ZkFuture<()>
    };
    (from..from + LINKS).map(link).collect()
}

/// Awaits all answers. Returns how many multis are known to be applied.
async fn settle(answers: Vec<ZkFuture<()>>) -> i32 {
    let mut applied = 0;
    for answer in answers {
        match answer.await {
            Ok(()) => applied += 1,
            Err(error) => assert!(!error.is_definite(), "no server refused anything: {error}"),
        }
    }
    applied
}

/// Checks that the nodes are exactly those of the multis before the marker's version. Returns the version.
async fn assert_prefix(s: &dyn ZkSession) -> i32 {
    let barrier = s.multi(vec![ZkOp::check("/", ZkVersion(0))]);
    let marker = s.get_data("/marker");
    let nodes = s.get_children("/n");
    barrier.await.unwrap();
    let version = marker.await.unwrap().stat.version.0;
    let expected: Vec<_> = (0..version).map(|i| format!("{i:05}")).collect();
    assert!(nodes.await.unwrap().names == expected, "a hole, or more than the marker says");
    version
}

#[test]
fn a_chain_cut_by_kill_nine_is_applied_as_a_prefix_and_goes_on_behind_it() {
    run(async {
        let mut server = own_server(ServerOptions::default()).await;
        let mut s = open_long_session(config(&server.address())).await;
        s.multi(vec![node("/marker"), node("/n")]).await.unwrap();
        let mut length = 0;
        for round in 0..4 {
            let mut answers = issue_chain(&*s, length);
            // Wait for some answers, a different number in each round.
            let rest = answers.split_off(100 + 700 * round);
            let known = settle(answers).await;
            server.kill();
            let known = known + settle(rest).await;
            assert_eq!(*s.state().borrow(), SessionState::Lost);
            assert!(s.multi(vec![node("/refused")]).await.is_err());

            server.restart().await.unwrap();
            s = s.resume().await.unwrap();
            let now = assert_prefix(&*s).await;
            assert!(now >= length + known, "what was answered is there");
            length = now;
        }
        assert_eq!(s.exists("/refused").await.unwrap(), None);
    });
}

/// How many ensembles may have servers that differ after their leader was killed. About one in a hundred does.
const ENSEMBLES_MAX: usize = 3;

/// What one server has of the chain: the marker's version, and the nodes.
#[derive(Debug, PartialEq)]
struct ServerView {
    server: String,
    version: i32,
    nodes: usize,
}

async fn shown_by(server: &ZkServer) -> ServerView {
    let patient = ZkClientConfig { connection_timeout: PATIENCE, ..config(&server.address()) };
    let s = connect(&ZooKeeperConnector::new(patient)).await;
    let barrier = s.multi(vec![ZkOp::check("/", ZkVersion(0))]);
    let marker = s.get_data("/marker");
    let nodes = s.get_children("/n");
    barrier.await.unwrap();
    let version = marker.await.unwrap().stat.version.0;
    let nodes = nodes.await.unwrap().names.len();
    s.close().await.unwrap();
    ServerView { server: server.address(), version, nodes }
}

async fn shown_by_all(ensemble: &ZkEnsemble) -> Vec<ServerView> {
    let mut all = Vec::new();
    for server in ensemble.servers().iter().filter(|server| server.pid().is_some()) {
        all.push(shown_by(server).await);
    }
    all
}

/// Whether the remaining servers have the same content.
///
/// A server that loses its leader replays its log while its commit processor may still apply the last transaction, so
/// ZooKeeper's own servers can differ permanently (seen with 3.8.0). A late request of ours would go through the leader
/// instead, and change all of them.
async fn servers_agree(ensemble: &ZkEnsemble) -> bool {
    let all = shown_by_all(ensemble).await;
    assert_eq!(all, shown_by_all(ensemble).await, "something of the chain was still under way");
    let agree = all.iter().all(|shown| (shown.version, shown.nodes) == (all[0].version, all[0].nodes));
    if !agree {
        eprintln!("ZooKeeper's servers differ after the death of their leader, whatever a client does: {all:?}");
    }
    agree
}

/// Returns whether the test was possible: see [`servers_agree`].
async fn survives_two_leaders() -> bool {
    let started = ZkEnsemble::start(3, ServerOptions::default()).await;
    let mut ensemble = started.unwrap_or_else(|error| panic!("this test needs a real ZooKeeper: {error}"));
    let patient = ZkClientConfig { connection_timeout: PATIENCE, ..config(&ensemble.address()) };
    let mut s = connect(&ZooKeeperConnector::new(patient)).await;
    s.multi(vec![node("/marker"), node("/n")]).await.unwrap();
    let mut length = 0;
    for _ in 0..2 {
        let leader = ensemble.find_leader().await.unwrap();
        let mut answers = issue_chain(&*s, length);
        let rest = answers.split_off(200);
        let known = settle(answers).await;
        ensemble.servers_mut()[leader].kill();
        let known = known + settle(rest).await;
        s = s.resume().await.unwrap();
        if !servers_agree(&ensemble).await {
            return false;
        }
        let now = assert_prefix(&*s).await;
        assert!(now >= length + known, "what was answered is there");
        length = now;
        ensemble.restart(leader).await.unwrap();
    }
    true
}

#[test]
fn a_chain_survives_the_death_of_the_leader_of_an_ensemble() {
    run(async {
        for _ in 0..ENSEMBLES_MAX {
            if survives_two_leaders().await {
                return;
            }
        }
        panic!("the servers of {ENSEMBLES_MAX} ensembles differed after the death of their leader");
    });
}
