//! Changes metadata of every kind with Kafka's own tools, and checks the result through the brokers.

use std::path::PathBuf;

use cluster::{SASL_LISTENER, TestCluster};
use diagnostics::Failure;
use futures::{StreamExt as _, stream};
use testbed::kafka::{KafkaInstallation, KafkaProgram, Properties};

use super::phase::MigrationPhase;
use super::tools::KafkaTools;

/// Number of tools that run at the same time. Most of their time is the start of Java.
const TOOLS_AT_ONCE: usize = 2;

/// The prefix of topics that the user creates.
const USERS_TOPICS: &str = "by-user-";

/// How often to run a tool until brokers have received a change.
const LOOKS_MAX: u32 = 20;
const LOOK_PAUSE: std::time::Duration = std::time::Duration::from_secs(1);

/// The tools, and the user that they authenticate as where it is necessary.
pub(super) struct ChangeTools {
    asked: KafkaTools,
    kafka: KafkaInstallation,
    sasl_bootstrap: String,
    folder: PathBuf,
    user: String,
    login: PathBuf,
    /// Number of retries for a tool that was sent to a broker which is not the controller.
    misdirected_max: u32,
}

/// The result of a phase's changes.
#[derive(Debug, Default)]
pub(super) struct ChangeResults {
    /// Number of changes that were made.
    pub(super) made: usize,
    /// Number of changes that were then looked for at the brokers.
    pub(super) looked_for: usize,
    /// Changes that were refused, or are not visible.
    pub(super) broken: Vec<String>,
}

/// A tool with its arguments, and a name for its change.
struct ToolCall {
    what: &'static str,
    program: KafkaProgram,
    arguments: Vec<String>,
}

fn call(what: &'static str, program: KafkaProgram, line: &str) -> ToolCall {
    ToolCall { what, program, arguments: line.split(' ').map(str::to_owned).collect() }
}

impl ChangeTools {
    /// With `one_restart`, tools are sometimes sent to the wrong broker: a KRaft-mode broker names any other one as the
    /// controller, even a ZooKeeper-mode broker that can't forward the request
    /// (`KRaftMetadataCache.getRandomAliveBroker`).
    pub(super) fn new(
        cluster: &TestCluster<'_>,
        kafka: &KafkaInstallation,
        user: &str,
        settings: &Properties,
        one_restart: bool,
    ) -> Result<Self, Failure> {
        let login = cluster.run.folder.join("changes.login");
        settings
            .write(&login)
            .map_err(|error| Failure::failed(format!("can't write {}", login.display())).because(&error))?;
        Ok(Self {
            asked: KafkaTools::new(cluster, kafka),
            kafka: kafka.clone(),
            sasl_bootstrap: cluster.bootstrap_at(SASL_LISTENER),
            folder: cluster.run.folder.clone(),
            user: user.to_owned(),
            login,
            misdirected_max: if one_restart { 10 } else { 0 },
        })
    }

    /// Changes everything that can be changed, with names of this phase, and deletes the topic of the previous phase.
    pub(super) async fn make(
        &self,
        phase: MigrationPhase,
        before: Option<MigrationPhase>,
    ) -> Result<ChangeResults, Failure> {
        let mut changed = ChangeResults::default();
        let moves = self.folder.join(format!("moves-{phase}.json"));
        let text =
            format!(r#"{{"version":1,"partitions":[{{"topic":"moved-{phase}","partition":0,"replicas":[1,2]}}]}}"#);
        std::fs::write(&moves, text)
            .map_err(|error| Failure::failed(format!("can't write {}", moves.display())).because(&error))?;
        for calls in [first(phase, &self.user), second(phase, before, &moves.display().to_string())] {
            let runs = calls.into_iter().map(|call| async move { (call.what, self.ask(&call).await) });
            let outcomes: Vec<_> = stream::iter(runs).buffer_unordered(TOOLS_AT_ONCE).collect().await;
            for (what, outcome) in outcomes {
                match outcome {
                    Ok(_) => changed.made += 1,
                    Err(reason) => changed.broken.push(format!("{phase}: {what}: {reason}")),
                }
            }
        }
        self.act_as_client(phase, &mut changed).await;
        match self.asked.check_round_trip(&format!("born-{phase}"), "first").await {
            Ok(()) => changed.made += 1,
            Err(failure) => changed.broken.push(format!("{phase}: a topic that its first message creates: {failure}")),
        }
        self.check_visible(phase, before, &mut changed).await;
        Ok(changed)
    }

    /// Makes only the changes that depend on the user's login.
    pub(super) async fn make_few(&self, phase: MigrationPhase) -> Result<ChangeResults, Failure> {
        if phase == MigrationPhase::ZooKeeper {
            for call in first(phase, &self.user)
                .iter()
                .filter(|call| call.arguments.iter().any(|argument| argument == USERS_TOPICS))
            {
                self.ask(call)
                    .await
                    .map_err(|why| Failure::failed("the user gets no right to create topics").because(&why))?;
            }
        }
        let mut changed = ChangeResults::default();
        self.act_as_client(phase, &mut changed).await;
        Ok(changed)
    }

    /// What the user does with its own login.
    async fn act_as_client(&self, phase: MigrationPhase, changed: &mut ChangeResults) {
        for (what, outcome) in [
            ("a delegation token", self.request_token().await),
            ("a topic of a user", self.create_topic_as_user(phase).await),
        ] {
            match outcome {
                Ok(()) => changed.made += 1,
                Err(reason) => changed.broken.push(format!("{phase}: {what}: {reason}")),
            }
        }
        // This tool asks every broker, and so the controller that passes for one.
        if let Err(reason) = self.run_as_user(KafkaProgram::ConsumerGroups, "--list --timeout 30000").await {
            changed.broken.push(format!("{phase}: the list of groups: {reason}"));
        }
    }

    /// Runs a tool, with retries where a user would retry.
    async fn ask(&self, call: &ToolCall) -> Result<String, Failure> {
        let arguments: Vec<&str> = call.arguments.iter().map(String::as_str).collect();
        let mut outcome = self.asked.run_tool(call.program, &arguments, "").await;
        // The second error is a broker's answer if one of our changes came first (docs/design/two-writers.md).
        let passes = ["NotControllerException", "UnknownServerException"];
        for _ in 0..self.misdirected_max {
            if !outcome.as_ref().is_err_and(|reason| passes.iter().any(|text| reason.to_string().contains(text))) {
                break;
            }
            outcome = self.asked.run_tool(call.program, &arguments, "").await;
        }
        outcome
    }

    /// Requests a delegation token as the user itself.
    async fn request_token(&self) -> Result<(), Failure> {
        self.run_as_user(
            KafkaProgram::DelegationTokens,
            "--create --max-life-time-period -1 --renewer-principal User:renewer",
        )
        .await
    }

    /// Creates a topic as the user, at a listener that only clients use.
    async fn create_topic_as_user(&self, phase: MigrationPhase) -> Result<(), Failure> {
        let line = format!("--create --topic {USERS_TOPICS}{phase} --partitions 1 --replication-factor 3");
        let mut outcome = self.run_as_user(KafkaProgram::Topics, &line).await;
        for _ in 0..LOOKS_MAX.max(self.misdirected_max) {
            // The brokers may not know yet that it is allowed.
            let passes = |failure: &Failure| {
                let reason = failure.to_string();
                reason.contains("AuthorizationException")
                    || self.misdirected_max > 0 && reason.contains("NotControllerException")
            };
            if !outcome.as_ref().is_err_and(passes) {
                break;
            }
            tokio::time::sleep(LOOK_PAUSE).await;
            outcome = self.run_as_user(KafkaProgram::Topics, &line).await;
        }
        outcome
    }

    async fn run_as_user(&self, program: KafkaProgram, line: &str) -> Result<(), Failure> {
        let login = self.login.display().to_string();
        let own = ["--bootstrap-server", &self.sasl_bootstrap, "--command-config", &login];
        let arguments: Vec<&str> = own.into_iter().chain(line.split(' ')).collect();
        self.kafka.run(program, &arguments, "").await.map(drop)
    }

    /// Checks that each change is visible through the brokers.
    async fn check_visible(&self, phase: MigrationPhase, before: Option<MigrationPhase>, changed: &mut ChangeResults) {
        let topic = format!("made-{phase}");
        let moved = format!("Topic: moved-{phase}");
        let looks: Vec<(&str, KafkaProgram, String, Vec<String>)> = vec![
            (
                "its partitions",
                KafkaProgram::Topics,
                format!("--describe --topic {topic}"),
                vec!["PartitionCount: 4".into()],
            ),
            (
                "the move",
                KafkaProgram::Topics,
                format!("--describe --topic moved-{phase}"),
                vec![moved, "Replicas: 1,2".into()],
            ),
            (
                "its config",
                KafkaProgram::Configs,
                format!("--describe --entity-type topics --entity-name {topic}"),
                vec!["retention.ms=7200001".into(), "max.message.bytes=1000013".into()],
            ),
            (
                "the brokers' config",
                KafkaProgram::Configs,
                "--describe --entity-type brokers --entity-default".to_owned(),
                vec![format!("log.retention.ms={}", retention(phase))],
            ),
            (
                "the quota and the credential",
                KafkaProgram::Configs,
                format!("--describe --entity-type users --entity-name user-{phase}"),
                vec!["producer_byte_rate=1.048576E8".into(), "SCRAM-SHA-256".into()],
            ),
            (
                "the access control",
                KafkaProgram::Acls,
                format!("--list --topic {topic}"),
                vec![format!("User:user-{phase}")],
            ),
        ];
        for (what, program, line, wanted) in looks {
            let arguments: Vec<&str> = line.split(' ').collect();
            let mut seen = String::new();
            for _ in 0..LOOKS_MAX {
                seen = self.asked.run_tool(program, &arguments, "").await.unwrap_or_else(|reason| reason.to_string());
                if wanted.iter().all(|wanted| seen.contains(wanted)) {
                    break;
                }
                tokio::time::sleep(LOOK_PAUSE).await;
            }
            changed.looked_for += 1;
            if let Some(missing) = wanted.iter().find(|wanted| !seen.contains(*wanted)) {
                changed.broken.push(format!("{phase}: {what} is not visible: no {missing:?} in {seen:?}"));
            }
        }
        let listed = self.asked.run_tool(KafkaProgram::Topics, &["--list"], "").await;
        let gone = before.map(|before| format!("made-{before}"));
        match (listed, gone) {
            (Ok(listed), Some(gone)) if listed.lines().any(|line| line == gone) => {
                changed.broken.push(format!("{phase}: topic {gone} still exists after its deletion"));
            }
            (Err(reason), _) => changed.broken.push(format!("{phase}: topics can't be listed: {reason}")),
            _ => {}
        }
    }
}

/// A retention time that is unique to the phase.
fn retention(phase: MigrationPhase) -> u64 {
    604_800_000 + MigrationPhase::ALL.iter().position(|other| *other == phase).map_or(0, |at| at as u64 + 1)
}

/// Changes that depend on nothing else.
fn first(phase: MigrationPhase, user: &str) -> Vec<ToolCall> {
    let create =
        format!("--create --topic made-{phase} --partitions 3 --replication-factor 3 --config retention.ms=7200001");
    let alter_user = format!("--alter --entity-type users --entity-name user-{phase} --add-config");
    vec![
        call("a topic", KafkaProgram::Topics, &create),
        call(
            "a topic of two brokers",
            KafkaProgram::Topics,
            &format!("--create --topic moved-{phase} --replica-assignment 0:1"),
        ),
        call("a quota", KafkaProgram::Configs, &format!("{alter_user} producer_byte_rate=104857600")),
        call(
            "the brokers' config",
            KafkaProgram::Configs,
            &format!(
                "--alter --entity-type brokers --entity-default --add-config log.retention.ms={}",
                retention(phase)
            ),
        ),
        call(
            "a user's right to make topics",
            KafkaProgram::Acls,
            &format!(
                "--add --allow-principal User:{user} --operation Create --resource-pattern-type prefixed --topic {USERS_TOPICS}"
            ),
        ),
    ]
}

/// Changes that depend on earlier ones. The credential is in the same znode as the quota, and ZooKeeper-mode
/// controllers read and write it without checking its version: of two simultaneous changes, one can be lost.
fn second(phase: MigrationPhase, before: Option<MigrationPhase>, moves: &str) -> Vec<ToolCall> {
    let user = format!("--alter --entity-type users --entity-name user-{phase} --add-config");
    let mut calls = vec![
        call(
            "a credential",
            KafkaProgram::Configs,
            &format!("{user} SCRAM-SHA-256=[iterations=4096,password=secret-{phase}]"),
        ),
        call("more partitions", KafkaProgram::Topics, &format!("--alter --topic made-{phase} --partitions 4")),
        call(
            "a topic's config",
            KafkaProgram::Configs,
            &format!("--alter --entity-type topics --entity-name made-{phase} --add-config max.message.bytes=1000013"),
        ),
        call(
            "access control",
            KafkaProgram::Acls,
            &format!("--add --allow-principal User:user-{phase} --operation Read --topic made-{phase}"),
        ),
        call("a move", KafkaProgram::Reassign, &format!("--execute --reassignment-json-file {moves}")),
        call("preferred leaders", KafkaProgram::LeaderElection, "--election-type preferred --all-topic-partitions"),
    ];
    if let Some(before) = before {
        calls.push(call("a topic deleted", KafkaProgram::Topics, &format!("--delete --topic made-{before}")));
        calls.push(call(
            "a quota removed",
            KafkaProgram::Configs,
            &format!("--alter --entity-type users --entity-name user-{before} --delete-config producer_byte_rate"),
        ));
        calls.push(call(
            "access control taken away",
            KafkaProgram::Acls,
            &format!("--remove --force --allow-principal User:user-{before} --operation Read --topic made-{before}"),
        ));
    }
    calls
}
