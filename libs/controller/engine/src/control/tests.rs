//! Conversations over real sockets.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use control_protocol::{ControlRequest, REQUEST_BYTES_MAX, RequestProgress, SOCKET_FILE, ask, from_line, to_line};
use diagnostics::{ExitStatus, Failure};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::sync::Notify;

use super::*;
use crate::change::MetadataChange;

/// Answers with what it was asked.
struct Echo;

#[async_trait]
impl ControlHandler for Echo {
    async fn handle(&self, request: ControlRequest, _: &ProgressReporter) -> Result<Value, Failure> {
        match request {
            ControlRequest::Status
            | ControlRequest::Health
            | ControlRequest::CheckTakeover { .. }
            | ControlRequest::CheckFinalize { .. }
            | ControlRequest::CheckRollback
            | ControlRequest::TakeOver { .. }
            | ControlRequest::Roll(_)
            | ControlRequest::ReturnPermits { .. }
            | ControlRequest::ReserveRestart { .. }
            | ControlRequest::RenewPermits { .. }
            | ControlRequest::SetDirection { .. }
            | ControlRequest::RetireBroker { .. }
            | ControlRequest::AllowRestart { .. }
            | ControlRequest::BeforeRestart { .. } => Ok(json!({"state": "DUAL_WRITE"})),
            ControlRequest::Change { change } => Ok(json!(format!("{change:?}"))),
            ControlRequest::Random { count, .. } => Ok(json!(count)),
            ControlRequest::Finalize { accepted, .. } => Ok(json!(accepted.iter().next().is_some())),
            ControlRequest::AddVoter { id, .. } | ControlRequest::RemoveVoter { id } => Ok(json!(id)),
            ControlRequest::Rollback { .. }
            | ControlRequest::HandOver { .. }
            | ControlRequest::CallOffHandOver
            | ControlRequest::Audition { .. }
            | ControlRequest::ReadRecord { .. }
            | ControlRequest::WriteRecord { .. }
            | ControlRequest::Repair => Ok(Value::Null),
            ControlRequest::Verify { .. } => {
                Err(Failure::blocked("can't verify").why("one").why("two").next("wait").field("n", 7))
            }
        }
    }
}

async fn raw(dir: &Path, bytes: &[u8]) -> Value {
    let mut stream = UnixStream::connect(dir.join(SOCKET_FILE)).await.unwrap();
    // Refused requests are not read to their end.
    let _ = stream.write_all(bytes).await;
    let _ = stream.shutdown().await;
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer).await;
    serde_json::from_slice(answer.split(|b| *b == b'\n').next().unwrap()).unwrap_or_default()
}

#[tokio::test]
async fn a_request_is_answered_and_a_failure_arrives_as_it_was() {
    let dir = tempfile::tempdir().unwrap();
    let _server = ControlServer::start(dir.path(), Arc::new(Echo)).unwrap();
    let status: Option<Value> = ask(dir.path(), &ControlRequest::Status, |_| {}).await.unwrap();
    assert_eq!(status, Some(json!({"state": "DUAL_WRITE"})));
    let verify = ControlRequest::Verify { differences_max: 1, show_secrets: false };
    let failure = ask::<Value>(dir.path(), &verify, |_| {}).await.unwrap_err();
    assert_eq!((failure.exit(), failure.what()), (ExitStatus::Blocked, "can't verify"));
    assert_eq!(failure.reasons(), ["one", "two"]);
    assert_eq!((failure.remedies(), &failure.details()["n"]), (&["wait".into()][..], &json!(7)));
}

/// Reports that half of ten changes are made, and answers once it is released.
#[derive(Default)]
struct HalfDoneWork {
    release: Notify,
}

#[async_trait]
impl ControlHandler for HalfDoneWork {
    async fn handle(&self, _: ControlRequest, reporter: &ProgressReporter) -> Result<Value, Failure> {
        reporter.report(5, Some(10), "changes");
        let released = tokio::time::timeout(Duration::from_secs(60), self.release.notified()).await;
        released.expect("the client hears of the progress");
        Ok(json!(10))
    }
}

#[tokio::test]
async fn long_answers_say_how_far_they_are() {
    let dir = tempfile::tempdir().unwrap();
    let work = Arc::new(HalfDoneWork::default());
    let _server = ControlServer::start(dir.path(), Arc::<HalfDoneWork>::clone(&work)).unwrap();
    let mut heard = Vec::new();
    let hear = |progress| {
        heard.push(progress);
        work.release.notify_one();
    };
    let answer: Option<u64> = ask(dir.path(), &ControlRequest::Random { count: 10, seed: 1 }, hear).await.unwrap();
    assert_eq!(answer, Some(10));
    assert_eq!(heard, [RequestProgress { done: 5, total: Some(10), unit: "changes".into() }]);
}

#[tokio::test]
async fn an_absent_controller_is_not_an_error() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(ask::<Value>(dir.path(), &ControlRequest::Status, |_| {}).await.unwrap(), None);
    assert_eq!(ask::<Value>(&dir.path().join("absent"), &ControlRequest::Status, |_| {}).await.unwrap(), None);
    drop(ControlServer::start(dir.path(), Arc::new(Echo)).unwrap());
    assert_eq!(ask::<Value>(dir.path(), &ControlRequest::Status, |_| {}).await.unwrap(), None);
}

#[tokio::test]
async fn a_malformed_request_is_refused_and_does_no_harm() {
    let dir = tempfile::tempdir().unwrap();
    let _server = ControlServer::start(dir.path(), Arc::new(Echo)).unwrap();
    let too_long = vec![b' '; REQUEST_BYTES_MAX + 1];
    for (bytes, expected) in [
        (&b"hello\n"[..], "not JSON"),
        (b"\xff\xfe\n", "not JSON"),
        (b"{}\n", "it has no version"),
        (b"{\"v\":2,\"ask\":\"status\"}\n", "its version is 2, expected 1"),
        (b"{\"v\":1,\"ask\":\"explode\"}\n", "its fields are not those of version 1"),
        (b"{\"v\":1,\"ask\":\"random\",\"count\":-1,\"seed\":1}\n", "its fields are not those of version 1"),
        (b"{\"v\":1,\"ask\":\"status\"}", "ends before its line does"),
        (&too_long, "longer than 1048576 bytes"),
    ] {
        let answer = raw(dir.path(), bytes).await;
        let shown = answer.to_string();
        assert!(answer["answer"] == "failed" && shown.contains(expected), "{expected}: {shown}");
    }
    assert_eq!(raw(dir.path(), b"").await, Value::Null);
    assert!(ask::<Value>(dir.path(), &ControlRequest::Status, |_| {}).await.unwrap().is_some());
}

/// Waits for ever, and signals when it is dropped.
struct Waits(Arc<Notify>, Arc<AtomicBool>);

#[async_trait]
impl ControlHandler for Waits {
    async fn handle(&self, _: ControlRequest, _: &ProgressReporter) -> Result<Value, Failure> {
        struct GivenUp(Arc<Notify>);
        impl Drop for GivenUp {
            fn drop(&mut self) {
                self.0.notify_one();
            }
        }
        let _given_up = GivenUp(Arc::clone(&self.0));
        self.1.store(true, Ordering::SeqCst);
        std::future::pending().await
    }
}

#[tokio::test]
async fn work_for_an_asker_who_went_away_is_given_up() {
    let dir = tempfile::tempdir().unwrap();
    let given_up = Arc::new(Notify::new());
    let asked = Arc::new(AtomicBool::new(false));
    let _server = ControlServer::start(dir.path(), Arc::new(Waits(Arc::clone(&given_up), Arc::clone(&asked)))).unwrap();
    let mut stream = UnixStream::connect(dir.path().join(SOCKET_FILE)).await.unwrap();
    stream.write_all(&to_line(&ControlRequest::Status).unwrap()).await.unwrap();
    let mut first = [0; 1];
    stream.read_exact(&mut first).await.unwrap();
    drop(stream);
    given_up.notified().await;
    assert!(asked.load(Ordering::SeqCst));
}

/// Does a hand-over in two steps, and signals when it ends.
#[derive(Default)]
struct TwoSteps {
    second: Notify,
    done: AtomicBool,
    ended: Notify,
}

#[async_trait]
impl ControlHandler for TwoSteps {
    async fn handle(&self, request: ControlRequest, _: &ProgressReporter) -> Result<Value, Failure> {
        struct Ends<'a>(&'a Notify);
        impl Drop for Ends<'_> {
            fn drop(&mut self) {
                self.0.notify_one();
            }
        }
        if matches!(request, ControlRequest::HandOver { .. }) {
            let _ends = Ends(&self.ended);
            self.second.notified().await;
            self.done.store(true, Ordering::SeqCst);
        }
        Ok(Value::Null)
    }
}

#[tokio::test]
async fn a_change_is_completed_even_if_its_caller_leaves() {
    let dir = tempfile::tempdir().unwrap();
    let handler = Arc::new(TwoSteps::default());
    let _server = ControlServer::start(dir.path(), Arc::<TwoSteps>::clone(&handler)).unwrap();
    let mut stream = UnixStream::connect(dir.path().join(SOCKET_FILE)).await.unwrap();
    let request =
        ControlRequest::HandOver { release: "4.0".parse().unwrap(), dry_run: false, accepted: Default::default() };
    stream.write_all(&to_line(&request).unwrap()).await.unwrap();
    let mut first = [0; 1];
    stream.read_exact(&mut first).await.unwrap();
    drop(stream);
    // Later requests are answered after the server has seen the client disconnect.
    for _ in 0..3 {
        ask::<Value>(dir.path(), &ControlRequest::Status, |_| {}).await.unwrap();
    }
    handler.second.notify_one();
    handler.ended.notified().await;
    assert!(handler.done.load(Ordering::SeqCst), "it was given up between two steps");
}

#[tokio::test]
async fn too_many_at_once_are_told_to_come_later() {
    let dir = tempfile::tempdir().unwrap();
    let given_up = Arc::new(Notify::new());
    let asked = Arc::new(AtomicBool::new(false));
    let _server = ControlServer::start(dir.path(), Arc::new(Waits(given_up, asked))).unwrap();
    let mut streams = Vec::new();
    for _ in 0..32 {
        let mut stream = UnixStream::connect(dir.path().join(SOCKET_FILE)).await.unwrap();
        stream.write_all(&to_line(&ControlRequest::Status).unwrap()).await.unwrap();
        let mut first = [0; 1];
        stream.read_exact(&mut first).await.unwrap();
        streams.push(stream);
    }
    let failure = ask::<Value>(dir.path(), &ControlRequest::Status, |_| {}).await.unwrap_err();
    assert!(failure.to_string().contains("too many other clients"), "{failure}");
    drop(streams);
}

#[test]
fn requests_survive_the_way_and_errors_quote_no_secrets() {
    for request in [
        ControlRequest::Status,
        ControlRequest::Health,
        MetadataChange::DeleteTopic { name: "t".into() }.into(),
        ControlRequest::Random { count: 3, seed: u64::MAX },
        ControlRequest::Finalize { accepted: "BROKER_NOT_ASKED:1".parse().unwrap(), is_locked_out: false },
        ControlRequest::Verify { differences_max: 100, show_secrets: true },
    ] {
        let line = to_line(&request).unwrap();
        assert_eq!(from_line::<ControlRequest>(&line).unwrap(), request);
    }
    let failure = from_line::<ControlRequest>(br#"{"v":1,"ask":"random","count":"hunter2"}"#).unwrap_err();
    assert!(!format!("{failure:#}").contains("hunter2"), "{failure}");
}

#[tokio::test]
async fn a_server_that_finishes_answers_who_has_asked_and_takes_no_more() {
    let dir = tempfile::tempdir().unwrap();
    let work = Arc::new(HalfDoneWork::default());
    let server = ControlServer::start(dir.path(), Arc::<HalfDoneWork>::clone(&work)).unwrap();
    let (heard, hears) = tokio::sync::oneshot::channel();
    let path = dir.path().to_owned();
    let asking = tokio::spawn(async move {
        let mut heard = Some(heard);
        let tell = |_| {
            if let Some(heard) = heard.take() {
                heard.send(()).unwrap();
            }
        };
        ask::<Value>(&path, &ControlRequest::Random { count: 10, seed: 0 }, tell).await
    });
    // It is being worked on.
    hears.await.unwrap();
    let release = async {
        // A server that does not wait would be gone by then.
        tokio::time::sleep(Duration::from_millis(500)).await;
        work.release.notify_one();
    };
    tokio::join!(server.finish(), release);
    assert_eq!(asking.await.unwrap().unwrap(), Some(json!(10)));
    assert_eq!(ask::<Value>(dir.path(), &ControlRequest::Status, |_| {}).await.unwrap(), None);
}

#[tokio::test]
async fn the_audit_log_has_who_changed_something_and_neither_questions_nor_dry_runs() {
    let dir = tempfile::tempdir().unwrap();
    let _server = ControlServer::start(dir.path(), Arc::new(Echo)).unwrap();
    for request in [
        ControlRequest::Status,
        ControlRequest::CheckFinalize { accepted: Default::default() },
        ControlRequest::Finalize { accepted: Default::default(), is_locked_out: false },
    ] {
        ask::<Value>(dir.path(), &request, |_| {}).await.unwrap();
    }
    let entries = crate::audit::read(&[crate::audit::audit_log_path(dir.path())]).unwrap();
    let entries: Vec<_> = entries.into_iter().map(|entry| (entry.operator, entry.command, entry.result)).collect();
    assert_eq!(entries, [(control_protocol::operator(), "finalize".to_owned(), Some("done".to_owned()))]);
}
