//! Kafka's Java client and librdkafka. Each is one process for all histories, which answers calls in any order.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use cluster::{InteropLab, failed};
use diagnostics::{Failure, run_blocking};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use testbed::kafka::TestedRelease;
use testbed::kafka::compiler::{compile, compiler_artifact};
use testbed::kafka::packages::LIBRDKAFKA;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::Mutex;
use tokio::time::timeout;
use zk_servers::{JAVA_QUICK_START, MavenArtifact, class_path, find_default_java, maven_jars};

use super::request::{ClientLibrary, PASSWORD, RequestUser, TwinRequest};

const JAVA_SOURCES: [(&str, &str); 4] = [
    ("Main.java", include_str!("../../java/twin/Main.java")),
    ("Session.java", include_str!("../../java/twin/Session.java")),
    ("Requests.java", include_str!("../../java/twin/Requests.java")),
    ("Survey.java", include_str!("../../java/twin/Survey.java")),
];
const PYTHON_SOURCE: &str = include_str!("../../python/twin.py");

/// How long a client keeps retrying one request.
const TIMEOUT_MS: u32 = 8_000;

/// A call has several requests. One that takes longer than this is considered hung.
const CALL_MAX: Duration = Duration::from_secs(180);

/// Answers by question. A question begins with its subject, as in `topic orders: leader of partition 0`.
pub(super) type AnswerMap = BTreeMap<String, String>;

/// What to ask about, beyond what is asked of every cluster.
#[derive(Debug, Clone, Serialize)]
pub(super) struct SurveyScope {
    /// The topics whose replicas, leaders and ISRs must be the same in both clusters.
    pub(super) assigned: BTreeSet<String>,
    /// The topics whose messages must be.
    pub(super) readable: BTreeSet<String>,
    /// The brokers that run.
    pub(super) brokers: Vec<i32>,
}

pub(super) struct TwinClients {
    java: ClientProcess,
    librdkafka: ClientProcess,
}

impl TwinClients {
    /// Downloads what is missing, and starts both.
    pub(super) async fn start(lab: &InteropLab) -> Result<Self, Failure> {
        let folder = lab.create_folder("clients")?;
        let shell = lab.shell().clone();
        let prepare = move || commands(&folder, &|line| shell.note(line)).map_err(failed("the twin has no clients"));
        let [java, librdkafka] = run_blocking("can't prepare the clients", prepare).await?;
        Ok(Self { java: ClientProcess::spawn(java)?, librdkafka: ClientProcess::spawn(librdkafka)? })
    }

    /// Returns `OK`, which a detail may follow, or the name of an error.
    pub(super) async fn send(
        &self,
        client: ClientLibrary,
        bootstrap: &str,
        user: RequestUser,
        request: &TwinRequest,
    ) -> Result<String, Failure> {
        let mut answers = self.call(client, bootstrap, user, json!({ "request": request })).await?;
        let answer = answers.remove("answer").unwrap_or_default();
        // A mistake in our use of the client would be the same for both clusters.
        let code = answer.split(':').next().unwrap_or_default();
        if !code.is_empty() && code.chars().all(|character| character.is_ascii_uppercase() || character == '_') {
            Ok(answer)
        } else {
            Err(Failure::failed(format!("{client:?} can't send {request:?}")).why(answer))
        }
    }

    pub(super) async fn survey(
        &self,
        client: ClientLibrary,
        bootstrap: &str,
        user: RequestUser,
        survey: &SurveyScope,
    ) -> Result<AnswerMap, Failure> {
        self.call(client, bootstrap, user, json!({ "survey": survey })).await
    }

    async fn call(
        &self,
        client: ClientLibrary,
        bootstrap: &str,
        user: RequestUser,
        mut call: Value,
    ) -> Result<AnswerMap, Failure> {
        let fields = [
            ("bootstrap", json!(bootstrap)),
            ("user", json!(user.name())),
            ("password", json!(PASSWORD)),
            ("timeout_ms", json!(TIMEOUT_MS)),
        ];
        for (field, value) in fields {
            call[field] = value;
        }
        let process = if client == ClientLibrary::Java { &self.java } else { &self.librdkafka };
        let answered = timeout(CALL_MAX, process.call(call)).await.unwrap_or_else(|_| Err(Failure::failed("it hangs")));
        answered.map_err(|reason| Failure::failed(format!("the client {client:?} does not answer")).because(&reason))
    }
}

/// The command lines of the Java client and of librdkafka.
fn commands(folder: &Path, say: &dyn Fn(&str)) -> Result<[Command; 2], Failure> {
    let java = find_default_java().map_err(Failure::from_error)?;
    let artifacts = [
        MavenArtifact::new("org.apache.kafka", "kafka-clients", TestedRelease::V3_9.version()),
        MavenArtifact::new("com.fasterxml.jackson.core", "jackson-databind", "2.16.2"),
        MavenArtifact::new("org.slf4j", "slf4j-nop", "1.7.36"),
        compiler_artifact(),
    ];
    let jars = maven_jars("twin-clients", &artifacts, say).map_err(Failure::from_error)?;
    let cache = jars
        .first()
        .and_then(|jar| jar.ancestors().nth(2))
        .ok_or_else(|| Failure::failed("Maven has fetched nothing"))?;
    let jars = class_path(&jars);
    let class_path = format!("{}:{jars}", compile(&java, &jars, &JAVA_SOURCES, folder)?.display());
    let mut java = Command::new(java);
    let mut python = LIBRDKAFKA.prepare_python(cache, say)?;
    java.args(JAVA_QUICK_START).args(["-Xmx512m", "-cp", &class_path, "twin.Main"]);
    python.args(["-c", PYTHON_SOURCE]);
    Ok([java, python])
}

/// A process that reads a call from each line, and ends with its input.
struct ClientProcess {
    _child: Child,
    calls: Mutex<ChildStdin>,
    replies: Mutex<Lines<BufReader<ChildStdout>>>,
    last_id: Cell<u64>,
    /// Replies that were read while another call was waited for.
    unclaimed: RefCell<BTreeMap<u64, AnswerMap>>,
    has_arrived: tokio::sync::Notify,
}

#[derive(Deserialize)]
struct ClientReply {
    id: u64,
    answers: AnswerMap,
}

impl ClientProcess {
    fn spawn(mut command: Command) -> Result<Self, Failure> {
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn();
        let mut child = spawned.map_err(|error| Failure::failed("a client does not start").because(&error))?;
        let (stdin, stdout) =
            child.stdin.take().zip(child.stdout.take()).ok_or_else(|| Failure::failed("a client has no pipes"))?;
        Ok(Self {
            _child: child,
            calls: Mutex::new(stdin),
            replies: Mutex::new(BufReader::new(stdout).lines()),
            last_id: Cell::new(0),
            unclaimed: RefCell::default(),
            has_arrived: tokio::sync::Notify::new(),
        })
    }

    async fn call(&self, mut call: Value) -> Result<AnswerMap, Failure> {
        let id = self.last_id.get() + 1;
        self.last_id.set(id);
        call["id"] = json!(id);
        self.calls.lock().await.write_all(format!("{call}\n").as_bytes()).await.map_err(Failure::from_error)?;
        loop {
            let has_arrived = self.has_arrived.notified();
            if let Some(answers) = self.unclaimed.borrow_mut().remove(&id) {
                return Ok(answers);
            }
            tokio::select! {
                () = has_arrived => {}
                line = async { self.replies.lock().await.next_line().await } => {
                    let line = line.map_err(Failure::from_error)?.ok_or_else(|| Failure::failed("it has ended"))?;
                    let reply: ClientReply = serde_json::from_str(&line).map_err(|error| Failure::failed(format!("{error}: {line}")))?;
                    self.unclaimed.borrow_mut().insert(reply.id, reply.answers);
                    self.has_arrived.notify_waiters();
                }
            }
        }
    }
}
