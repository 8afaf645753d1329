//! Changes metadata of every kind with Kafka's own tools, and checks the result through the brokers.

use std::path::PathBuf;

use controller::failure::Failure;
use futures::{StreamExt as _, stream};

use super::phase::Phase;
use super::tools::KafkaTools;
use crate::interop::ZkModeCluster;
use crate::kafka::{Kafka, Program, Properties};

/// Number of tools that run at the same time. Most of their time is the start of Java.
const TOOLS_AT_ONCE: usize = 2;

/// The prefix of topics that the user creates.
const USERS_TOPICS: &str = "by-user-";

/// How often to run a tool until brokers have received a change.
const LOOKS_MAX: u32 = 20;
const LOOK_PAUSE: std::time::Duration = std::time::Duration::from_secs(1);

/// The tools, and the user that they authenticate as where it is necessary.
pub(super) struct Changes {
    asked: KafkaTools,
    kafka: Kafka,
    sasl_bootstrap: String,
    folder: PathBuf,
    user: String,
    login: PathBuf,
    /// Number of retries for a tool that was sent to a broker which is not the controller.
    misdirected_max: u32,
}

/// The result of a phase's changes.
#[derive(Debug, Default)]
pub(super) struct Changed {
    /// Number of changes that were made.
    pub(super) made: usize,
    /// Changes that were refused, or are not visible.
    pub(super) broken: Vec<String>,
}

/// A tool with its arguments, and a name for its change.
struct Call {
    what: &'static str,
    program: Program,
    arguments: Vec<String>,
}

fn call(what: &'static str, program: Program, line: &str) -> Call {
    Call { what, program, arguments: line.split(' ').map(str::to_owned).collect() }
}

impl Changes {
    /// With `one_restart`, tools are sometimes sent to the wrong broker: a KRaft-mode broker names any other one as the
    /// controller, even a ZooKeeper-mode broker that can't forward the request
    /// (`KRaftMetadataCache.getRandomAliveBroker`).
    pub(super) fn new(
        cluster: &ZkModeCluster,
        user: &str,
        settings: &Properties,
        one_restart: bool,
    ) -> Result<Self, Failure> {
        let login = cluster.folder().join("changes.login");
        settings
            .write(&login)
            .map_err(|error| Failure::failed(format!("can't write {}", login.display())).because(&error))?;
        Ok(Self {
            asked: KafkaTools::new(cluster),
            kafka: cluster.kafka().clone(),
            sasl_bootstrap: cluster.sasl_bootstrap(),
            folder: cluster.folder().to_owned(),
            user: user.to_owned(),
            login,
            misdirected_max: if one_restart { 10 } else { 0 },
        })
    }

    /// Changes everything that can be changed, with names of this phase, and deletes the topic of the previous phase.
    pub(super) async fn make(&self, phase: Phase, before: Option<Phase>) -> Result<Changed, Failure> {
        let mut changed = Changed::default();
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
        self.as_a_client(phase, &mut changed).await;
        match self.asked.goes_through(&format!("born-{phase}"), "first").await {
            Ok(()) => changed.made += 1,
            Err(failure) => changed.broken.push(format!("{phase}: a topic that its first message creates: {failure}")),
        }
        self.look(phase, before, &mut changed).await;
        Ok(changed)
    }

    /// Makes only the changes that depend on the user's login.
    pub(super) async fn make_few(&self, phase: Phase) -> Result<Changed, Failure> {
        if phase == Phase::ZooKeeper {
            for call in
                first(phase, &self.user).iter().filter(|call| call.arguments.iter().any(|it| it == USERS_TOPICS))
            {
                self.ask(call)
                    .await
                    .map_err(|why| Failure::failed("the user gets no right to create topics").why(why))?;
            }
        }
        let mut changed = Changed::default();
        self.as_a_client(phase, &mut changed).await;
        Ok(changed)
    }

    /// What the user does with its own login.
    async fn as_a_client(&self, phase: Phase, changed: &mut Changed) {
        for (what, outcome) in
            [("a delegation token", self.token().await), ("a topic of a user", self.topic_of_the_user(phase).await)]
        {
            match outcome {
                Ok(()) => changed.made += 1,
                Err(reason) => changed.broken.push(format!("{phase}: {what}: {reason}")),
            }
        }
        // This tool asks every broker, and so the controller that passes for one.
        if let Err(reason) = self.as_the_user(Program::ConsumerGroups, "--list --timeout 30000").await {
            changed.broken.push(format!("{phase}: the list of groups: {reason}"));
        }
    }

    /// Runs a tool, with retries where a user would retry.
    async fn ask(&self, call: &Call) -> Result<String, String> {
        let arguments: Vec<&str> = call.arguments.iter().map(String::as_str).collect();
        let mut outcome = self.asked.tool(call.program, &arguments, "").await;
        // The second error is a broker's answer if one of our changes came first (docs/two-writers.md).
        let passes = ["NotControllerException", "UnknownServerException"];
        for _ in 0..self.misdirected_max {
            if !outcome.as_ref().is_err_and(|reason| passes.iter().any(|it| reason.contains(it))) {
                break;
            }
            outcome = self.asked.tool(call.program, &arguments, "").await;
        }
        outcome
    }

    /// Requests a delegation token as the user itself.
    async fn token(&self) -> Result<(), String> {
        self.as_the_user(
            Program::DelegationTokens,
            "--create --max-life-time-period -1 --renewer-principal User:renewer",
        )
        .await
    }

    /// Creates a topic as the user, at a listener that only clients use.
    async fn topic_of_the_user(&self, phase: Phase) -> Result<(), String> {
        let line = format!("--create --topic {USERS_TOPICS}{phase} --partitions 1 --replication-factor 3");
        let mut outcome = self.as_the_user(Program::Topics, &line).await;
        for _ in 0..LOOKS_MAX.max(self.misdirected_max) {
            // The brokers may not know yet that it is allowed.
            let passes = |reason: &String| {
                reason.contains("AuthorizationException")
                    || self.misdirected_max > 0 && reason.contains("NotControllerException")
            };
            if !outcome.as_ref().is_err_and(passes) {
                break;
            }
            tokio::time::sleep(LOOK_PAUSE).await;
            outcome = self.as_the_user(Program::Topics, &line).await;
        }
        outcome
    }

    async fn as_the_user(&self, program: Program, line: &str) -> Result<(), String> {
        let login = self.login.display().to_string();
        let own = ["--bootstrap-server", &self.sasl_bootstrap, "--command-config", &login];
        let arguments: Vec<&str> = own.into_iter().chain(line.split(' ')).collect();
        self.kafka.run(program, &arguments, "").await.map(drop)
    }

    /// Checks that each change is visible through the brokers.
    async fn look(&self, phase: Phase, before: Option<Phase>, changed: &mut Changed) {
        let topic = format!("made-{phase}");
        let moved = format!("Topic: moved-{phase}");
        let looks: Vec<(&str, Program, String, Vec<String>)> = vec![
            (
                "its partitions",
                Program::Topics,
                format!("--describe --topic {topic}"),
                vec!["PartitionCount: 4".into()],
            ),
            (
                "the move",
                Program::Topics,
                format!("--describe --topic moved-{phase}"),
                vec![moved, "Replicas: 1,2".into()],
            ),
            (
                "its config",
                Program::Configs,
                format!("--describe --entity-type topics --entity-name {topic}"),
                vec!["retention.ms=7200001".into(), "max.message.bytes=1000013".into()],
            ),
            (
                "the brokers' config",
                Program::Configs,
                "--describe --entity-type brokers --entity-default".to_owned(),
                vec![format!("log.retention.ms={}", retention(phase))],
            ),
            (
                "the quota and the credential",
                Program::Configs,
                format!("--describe --entity-type users --entity-name user-{phase}"),
                vec!["producer_byte_rate=1.048576E8".into(), "SCRAM-SHA-256".into()],
            ),
            (
                "the access control",
                Program::Acls,
                format!("--list --topic {topic}"),
                vec![format!("User:user-{phase}")],
            ),
        ];
        for (what, program, line, wanted) in looks {
            let arguments: Vec<&str> = line.split(' ').collect();
            let mut seen = String::new();
            for _ in 0..LOOKS_MAX {
                seen = self.asked.tool(program, &arguments, "").await.unwrap_or_else(|reason| reason);
                if wanted.iter().all(|wanted| seen.contains(wanted)) {
                    break;
                }
                tokio::time::sleep(LOOK_PAUSE).await;
            }
            if let Some(missing) = wanted.iter().find(|wanted| !seen.contains(*wanted)) {
                changed.broken.push(format!("{phase}: {what} is not visible: no {missing:?} in {seen:?}"));
            }
        }
        let listed = self.asked.tool(Program::Topics, &["--list"], "").await;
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
fn retention(phase: Phase) -> u64 {
    604_800_000 + Phase::ALL.iter().position(|other| *other == phase).map_or(0, |at| at as u64 + 1)
}

/// Changes that depend on nothing else.
fn first(phase: Phase, user: &str) -> Vec<Call> {
    let create =
        format!("--create --topic made-{phase} --partitions 3 --replication-factor 3 --config retention.ms=7200001");
    let alter_user = format!("--alter --entity-type users --entity-name user-{phase} --add-config");
    vec![
        call("a topic", Program::Topics, &create),
        call(
            "a topic of two brokers",
            Program::Topics,
            &format!("--create --topic moved-{phase} --replica-assignment 0:1"),
        ),
        call("a quota", Program::Configs, &format!("{alter_user} producer_byte_rate=104857600")),
        call(
            "the brokers' config",
            Program::Configs,
            &format!(
                "--alter --entity-type brokers --entity-default --add-config log.retention.ms={}",
                retention(phase)
            ),
        ),
        call(
            "a user's right to make topics",
            Program::Acls,
            &format!(
                "--add --allow-principal User:{user} --operation Create --resource-pattern-type prefixed --topic {USERS_TOPICS}"
            ),
        ),
    ]
}

/// Changes that depend on earlier ones. The credential is in the same znode as the quota, and ZooKeeper-mode
/// controllers read and write it without checking its version: of two simultaneous changes, one can be lost.
fn second(phase: Phase, before: Option<Phase>, moves: &str) -> Vec<Call> {
    let user = format!("--alter --entity-type users --entity-name user-{phase} --add-config");
    let mut calls = vec![
        call(
            "a credential",
            Program::Configs,
            &format!("{user} SCRAM-SHA-256=[iterations=4096,password=secret-{phase}]"),
        ),
        call("more partitions", Program::Topics, &format!("--alter --topic made-{phase} --partitions 4")),
        call(
            "a topic's config",
            Program::Configs,
            &format!("--alter --entity-type topics --entity-name made-{phase} --add-config max.message.bytes=1000013"),
        ),
        call(
            "access control",
            Program::Acls,
            &format!("--add --allow-principal User:user-{phase} --operation Read --topic made-{phase}"),
        ),
        call("a move", Program::Reassign, &format!("--execute --reassignment-json-file {moves}")),
        call("preferred leaders", Program::LeaderElection, "--election-type preferred --all-topic-partitions"),
    ];
    if let Some(before) = before {
        calls.push(call("a topic deleted", Program::Topics, &format!("--delete --topic made-{before}")));
        calls.push(call(
            "a quota removed",
            Program::Configs,
            &format!("--alter --entity-type users --entity-name user-{before} --delete-config producer_byte_rate"),
        ));
        calls.push(call(
            "access control taken away",
            Program::Acls,
            &format!("--remove --force --allow-principal User:user-{before} --operation Read --topic made-{before}"),
        ));
    }
    calls
}
