//! What a scenario can say of any cluster.

use std::fmt::Display;
use std::time::Duration;

use diagnostics::Failure;
use futures::StreamExt as _;

use crate::{CommandOutput, REACTION_MAX, RunningCommand, STEP_MAX, ScenarioRun, TrackingClient, holds_within};

/// How long a new leader may take until consumers get all of its messages: its followers must fetch once.
const READABLE_WITHIN: Duration = Duration::from_secs(15);

/// Each write opens connections, and a small broker can't accept thousands in time.
const WRITES_AT_ONCE: usize = 32;

/// A real cluster and its operator. `words` are always what follows `zk2kraft` in a shell.
#[expect(async_fn_in_trait, reason = "a scenario runs on one thread")]
pub trait ClusterFixture<'a> {
    /// The run that gets the transcript and the checks.
    fn run(&self) -> &'a ScenarioRun;

    /// The client whose messages must not be lost.
    fn client(&self) -> &TrackingClient;

    /// All brokers, running or not.
    fn broker_ids(&self) -> Vec<i32>;

    /// Whether the operator has a `zk2kraft.toml` to go on with.
    fn is_initialized(&self) -> bool;

    /// Types `init`.
    async fn init(&self) -> Result<(), Failure>;

    /// Types a command with `--json`, and leaves it running.
    fn spawn(&self, words: &str) -> Result<RunningCommand<'a>, Failure>;

    /// Lets a command run to its end.
    async fn finish(&self, command: RunningCommand<'a>) -> Result<CommandOutput, Failure>;

    /// Runs a command to its end, whatever its exit code.
    async fn attempt(&self, words: &str) -> Result<CommandOutput, Failure> {
        self.finish(self.spawn(words)?).await
    }

    /// Runs a command without whose success the scenario can't go on.
    async fn require(&self, words: &str) -> Result<CommandOutput, Failure> {
        self.run().step(words);
        self.attempt(words).await?.require_success(words)
    }

    /// Checks that a command is refused, for a reason with this code.
    async fn check_refusal(&self, words: &str, code: impl Display) -> Result<(), Failure> {
        let output = self.attempt(words).await?;
        self.run().check(&format!("`{words}` is refused with {code}"), output.was_refused_with(&code), output);
        Ok(())
    }

    /// Checks that a command is refused, and suggests another one with the words in `advice`.
    async fn check_advice(&self, words: &str, advice: &str) -> Result<(), Failure> {
        let output = self.attempt(words).await?;
        let holds = output.was_refused() && output.suggests(advice);
        self.run().check(&format!("`{words}` is refused, and suggests {advice}"), holds, output);
        Ok(())
    }

    /// Types `migrate --yes` with these flags, after `init` if this is a new migration.
    async fn migrate(&self, flags: &str) -> Result<(), Failure> {
        if !self.is_initialized() {
            self.init().await?;
        }
        self.require(format!("migrate --yes {flags}").trim_end()).await.map(drop)
    }

    /// Migrates until the controllers are in charge, and waits until the ISRs that their proof has shrunk are complete.
    async fn take_over(&self) -> Result<(), Failure> {
        self.migrate("--until takeover").await?;
        self.wait_until_in_sync().await
    }

    /// Migrates until this broker runs in KRaft mode.
    async fn migrate_broker(&self, id: i32, flags: &str) -> Result<(), Failure> {
        self.migrate(&format!("--brokers {id} {flags}")).await
    }

    /// Types `rollback`.
    async fn roll_back(&self) -> Result<CommandOutput, Failure> {
        self.require("rollback --yes").await
    }

    /// The broker that the client asks first.
    fn pick_broker(&self) -> Result<i32, Failure> {
        self.broker_ids().first().copied().ok_or_else(|| Failure::failed("there is no broker"))
    }

    /// Creates a topic with these replicas for each partition, and writes this many messages to each.
    async fn fill_topic(&self, name: &str, replicas: &[&[i32]], messages: u64) -> Result<(), Failure> {
        let via = self.pick_broker()?;
        self.client().create_topic(via, name, replicas).await?;
        for (partition, _) in (0..).zip(replicas) {
            self.client().write(via, name, partition, messages).await?;
        }
        Ok(())
    }

    /// Waits at most this long until every broker runs, and every replica is in sync.
    ///
    /// # Errors
    /// The first thing that is still not so.
    async fn wait_for_sync_within(&self, within: Duration) -> Result<(), Failure> {
        let mut state = Ok(());
        holds_within(within, async || {
            state = self.client().check_in_sync(&self.broker_ids()).await;
            state.is_ok()
        })
        .await;
        state
    }

    /// Waits until every broker runs, and every replica is in sync.
    async fn wait_until_in_sync(&self) -> Result<(), Failure> {
        self.wait_for_sync_within(STEP_MAX)
            .await
            .map_err(|reason| Failure::failed("the brokers are not in sync").because(&reason))
    }

    /// Checks that the cluster works: every replica gets in sync, every partition takes a write, and every message that
    /// was ever acknowledged can be read. All brokers must have been started.
    async fn check_works(&self) -> Result<(), Failure> {
        let in_sync = self.wait_for_sync_within(2 * REACTION_MAX).await;
        self.run().check(
            "every replica is in sync",
            in_sync.is_ok(),
            in_sync.err().as_ref().map_or("all are", Failure::what),
        );
        // The write comes before the read, because a follower only truncates its log when it fetches.
        let via = self.pick_broker()?;
        let mut partitions = self.client().read_metadata(via).await?.partitions;
        // The controllers' own topics last only for seconds.
        partitions.retain(|partition| !partition.topic.starts_with(metadata_core::proof_topics::PROOF_TOPIC_PREFIX));
        // Only brokers write to these.
        partitions
            .retain(|partition| !["__consumer_offsets", "__transaction_state"].contains(&partition.topic.as_str()));
        let writes =
            partitions.iter().map(|partition| self.client().write(via, &partition.topic, partition.partition, 1));
        let written: Vec<_> = futures::stream::iter(writes).buffered(WRITES_AT_ONCE).collect().await;
        let refused: Vec<_> = written.into_iter().filter_map(Result::err).map(|failure| failure.to_string()).collect();
        let seen = if refused.is_empty() { format!("all {} do", partitions.len()) } else { refused.join("; ") };
        self.run().check("every partition takes writes", refused.is_empty() && !partitions.is_empty(), seen);
        let mut losses = Vec::new();
        let is_complete = holds_within(READABLE_WITHIN, async || {
            losses = self.client().find_losses(via).await;
            losses.is_empty()
        })
        .await;
        let acknowledged = self.client().acknowledged();
        let seen = if is_complete { format!("all {acknowledged} were read") } else { losses.join("; ") };
        self.run().check("no acknowledged message is lost", is_complete && acknowledged > 0, seen);
        Ok(())
    }
}
