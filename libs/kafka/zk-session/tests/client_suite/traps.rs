//! The three traps of the underlying crate, each shown with the crate itself and then with our session.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use metadata_core::id::ZkVersion;
use tokio::time::timeout;
use zk_servers::proxy::{FaultProxy, ProxyFault, RequestFilter};
use zk_servers::server::ServerOptions;
use zk_servers::unique_path;
use zk_session::config::ZkClientConfig;
use zk_session::real::ZooKeeperConnector;
use zk_session::{CreateMode, OpResult, SessionState, UnknownCause, ZkAcl, ZkFuture, ZkOp, ZkSession};
use zookeeper_client as zk;

use crate::{SESSION_TIMEOUT, config, connect, node, own_server, run, session, shared_server};

/// A proxy in front of the shared server, and a separate path behind it.
async fn proxied() -> (FaultProxy, String) {
    let server = shared_server().await;
    let path = unique_path();
    session(&server.address()).await.multi(vec![node(&path)]).await.unwrap();
    (FaultProxy::start(server.socket_address()).await.unwrap(), path)
}

async fn raw(address: &str, session_timeout: Duration) -> zk::Client {
    zk::Client::connector().with_session_timeout(session_timeout).connect(address).await.unwrap()
}

const OPEN: zk::CreateOptions<'static> = zk::CreateMode::Persistent.with_acls(zk::Acls::anyone_all());

async fn reaches(client: &zk::Client, wanted: zk::SessionState) {
    let mut states = client.state_watcher();
    while states.peek_state() != wanted {
        states.changed().await;
    }
}

/// Trap 1: requests that are issued while disconnected are sent after the reconnect, behind those that were lost.
#[test]
fn the_crate_writes_behind_a_hole_and_our_session_does_not() {
    run(async {
        let (proxy, path) = proxied().await;
        let lost = format!("{path}/lost");
        let late = format!("{path}/late");

        let client = raw(&proxy.address(), SESSION_TIMEOUT).await;
        proxy.set_refusing(true);
        proxy.fail(RequestFilter::Any, 0, ProxyFault::DropRequest);
        client.create(&lost, b"", &OPEN).await.unwrap_err();
        reaches(&client, zk::SessionState::Disconnected).await;
        let behind = client.create(&late, b"", &OPEN);
        proxy.set_refusing(false);
        behind.await.unwrap();
        assert_eq!(client.check_stat(&lost).await.unwrap(), None, "lost, and yet a later one was applied");
        client.delete(&late, None).await.unwrap();

        let s = session(&proxy.address()).await;
        proxy.set_refusing(true);
        proxy.fail(RequestFilter::Multi, 0, ProxyFault::DropRequest);
        // The answer is not read yet, because the loss itself must end the object, not its discovery.
        let lost = s.multi(vec![node(&lost)]);
        while proxy.seen(RequestFilter::Multi) == 0 {
            tokio::task::yield_now().await;
        }
        let behind = s.multi(vec![node(&late)]);
        proxy.set_refusing(false);
        assert_eq!(behind.await.unwrap_err().cause(), Some(UnknownCause::ConnectionLost));
        assert_eq!(lost.await.unwrap_err().cause(), Some(UnknownCause::ConnectionLost));
        let s = s.resume().await.unwrap();
        s.multi(vec![ZkOp::check(path.clone(), ZkVersion(0))]).await.unwrap();
        assert_eq!(s.get_children(&path).await.unwrap().names, Vec::<String>::new());
    });
}

/// Trap 1 again, at the moment of the loss itself: requests are issued continuously before, during and after the loss
/// of the connection. None of those behind the first lost one may be applied.
#[test]
fn no_request_that_is_issued_during_a_loss_comes_through() {
    run(async {
        let (proxy, path) = proxied().await;
        let mut s = session(&proxy.address()).await;
        for round in 0..10 {
            let sent = 200 * round;
            proxy.fail(RequestFilter::Multi, sent as u64, ProxyFault::DropRequest);
            let requests = issue_through_a_loss(&s, &format!("{path}/{round}-")).await;
            let mut answered = 0;
            for (i, request) in requests.into_iter().enumerate() {
                if request.await.is_ok() {
                    assert_eq!(i, answered, "round {round}: a hole");
                    answered += 1;
                }
            }
            s = s.resume().await.unwrap();
            s.multi(vec![ZkOp::check(path.clone(), ZkVersion(0))]).await.unwrap();
            let names = s.get_children(&path).await.unwrap().names;
            let applied = names.iter().filter(|name| name.starts_with(&format!("{round}-"))).count();
            assert_eq!(applied, sent, "round {round}: exactly what was sent before the fault");
            assert!(answered <= applied);
        }
    });
}

/// Issues requests from a separate thread until some time after the object has ended.
async fn issue_through_a_loss(s: &Arc<dyn ZkSession>, prefix: &str) -> Vec<ZkFuture<Vec<OpResult>>> {
    let s = Arc::clone(s);
    let prefix = prefix.to_owned();
    let issue = move || {
        let mut requests = Vec::new();
        let mut behind = 0;
        while behind < 500 && requests.len() < 30_000 {
            requests.push(s.multi(vec![node(&format!("{prefix}{:05}", requests.len()))]));
            behind += usize::from(*s.state().borrow() != SessionState::Connected);
        }
        requests
    };
    tokio::task::spawn_blocking(issue).await.unwrap()
}

/// Trap 2: a lost connection shows in several ways, none of which means that the write was not applied.
#[test]
fn the_crates_errors_after_a_loss_are_never_definite() {
    run(async {
        let (proxy, path) = proxied().await;
        let lost = format!("{path}/lost");

        let client = raw(&proxy.address(), SESSION_TIMEOUT).await;
        proxy.fail(RequestFilter::Any, 0, ProxyFault::LoseReply);
        let error = client.create(&lost, b"", &OPEN).await.unwrap_err();
        assert_matches!(error, zk::Error::ConnectionLoss | zk::Error::Custom(_));
        reaches(&client, zk::SessionState::SyncConnected).await;
        assert!(client.check_stat(&lost).await.unwrap().is_some(), "it had been applied");
        client.delete(&lost, None).await.unwrap();

        let s = session(&proxy.address()).await;
        proxy.fail(RequestFilter::Any, 0, ProxyFault::LoseReply);
        let error = s.multi(vec![node(&lost)]).await.unwrap_err();
        assert_eq!(error.cause(), Some(UnknownCause::ConnectionLost));
        assert_eq!(*s.state().borrow(), SessionState::Lost, "an unknown answer ends the object");
        assert!(s.resume().await.unwrap().exists(&lost).await.unwrap().is_some());
    });
}

/// Trap 3: the crate considers a session expired by its own clock, while the server still has it.
#[test]
fn the_crate_expires_a_session_that_lives_and_ours_is_resumed() {
    run(async {
        let mut server = own_server(ServerOptions::default()).await;
        // The test waits this long for the crate to give up, and later must resume within the same time.
        let session_timeout = Duration::from_secs(15);
        let client = raw(&server.address(), session_timeout).await;
        let ephemeral = zk::CreateMode::Ephemeral.with_acls(zk::Acls::anyone_all());
        client.create("/crates", b"", &ephemeral).await.unwrap();
        let ours = ZooKeeperConnector::new(ZkClientConfig { session_timeout, ..config(&server.address()) });
        let s = connect(&ours).await;
        let data = Bytes::new();
        let acl = ZkAcl::world_all();
        s.multi(vec![ZkOp::Create { path: "/ours".to_owned(), data, acl, mode: CreateMode::Ephemeral }]).await.unwrap();

        server.kill();
        reaches(&client, zk::SessionState::Expired).await;
        assert_eq!(*s.state().borrow(), SessionState::Lost);
        server.restart().await.unwrap();

        let resumed = s.resume().await.unwrap();
        assert_eq!(resumed.session_id(), s.session_id());
        assert_eq!(resumed.get_children("/").await.unwrap().names, ["crates", "ours", "zookeeper"]);
    });
}

/// The other half of trap 3: if the server itself reports it, the session is over, and a new one can be opened.
#[test]
fn a_session_is_expired_when_the_server_says_so() {
    run(async {
        let server = shared_server().await;
        let proxy = FaultProxy::start(server.socket_address()).await.unwrap();
        let session_timeout = Duration::from_secs(1);
        let short = ZooKeeperConnector::new(ZkClientConfig { session_timeout, ..config(&proxy.address()) });
        let observer = session(&server.address()).await;
        // On a busy machine so short a session may end too early.
        let prepare = async {
            loop {
                let s = connect(&short).await;
                let path = unique_path();
                let data = Bytes::new();
                let acl = ZkAcl::world_all();
                let created =
                    s.multi(vec![ZkOp::Create { path: path.clone(), data, acl, mode: CreateMode::Ephemeral }]).await;
                let (stat, gone) = observer.watch_exists(&path).await.unwrap();
                if created.is_ok() && stat.is_some() {
                    return (s, gone);
                }
            }
        };
        let (s, gone) = timeout(Duration::from_secs(60), prepare).await.expect("a session with an ephemeral node");
        assert_eq!(s.session_timeout(), session_timeout);

        proxy.set_refusing(true);
        proxy.cut_all();
        gone.await;
        proxy.set_refusing(false);
        assert_eq!(s.resume().await.map(|_| ()).unwrap_err().cause(), Some(UnknownCause::SessionExpired));
        assert_eq!(s.resume().await.map(|_| ()).unwrap_err().cause(), Some(UnknownCause::SessionExpired));
        let new = connect(&short).await;
        assert_ne!(new.session_id(), s.session_id());
    });
}

/// The crate has no timeout for a single answer; ours ends the connection, but must not end the session with it.
#[test]
fn an_answer_that_never_comes_is_unknown_and_the_session_lives_on() {
    run(async {
        let (proxy, path) = proxied().await;
        let client = raw(&proxy.address(), SESSION_TIMEOUT).await;
        proxy.set_frozen(true);
        let forever = client.check_stat(&path);
        assert!(timeout(Duration::from_millis(300), forever).await.is_err(), "the crate waits on");
        proxy.set_frozen(false);

        let limited = ZkClientConfig { request_timeout: Duration::from_millis(100), ..config(&proxy.address()) };
        let mut s = connect(&ZooKeeperConnector::new(limited)).await;
        let id = s.session_id();
        for round in 0..10 {
            proxy.set_frozen(true);
            let error = s.multi(vec![node(&format!("{path}/{round}"))]).await.unwrap_err();
            assert_eq!(error.cause(), Some(UnknownCause::ConnectionLost));
            assert!(error.to_string().contains("no answer within 100 ms"), "{error}");
            assert_eq!(*s.state().borrow(), SessionState::Lost);
            proxy.set_frozen(false);
            s = s.resume().await.unwrap();
            assert_eq!(s.session_id(), id);
        }
    });
}

/// The tests above, and those of conformance, rely on this.
#[test]
fn the_proxy_delivers_the_replies_that_it_holds_when_it_drops_a_request() {
    run(async {
        let (proxy, path) = proxied().await;
        let s = session(&proxy.address()).await;
        let direct = session(&shared_server().await.address()).await;
        proxy.set_delay(Duration::from_millis(500));
        proxy.fail(RequestFilter::Multi, 1, ProxyFault::DropRequest);
        let earlier = format!("{path}/earlier");
        let answered = s.multi(vec![node(&earlier)]);
        while direct.exists(&earlier).await.unwrap().is_none() {}
        let dropped = s.multi(vec![node(&format!("{path}/dropped"))]);
        answered.await.unwrap();
        dropped.await.unwrap_err();
    });
}
