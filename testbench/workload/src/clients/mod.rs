//! Kafka's own clients, which use a cluster while it is changed, and an evaluation of their messages.
//!
//! There are three topics. An idempotent producer writes to the *plain* one continuously, with acknowledgements from
//! all in-sync replicas, and a group of two consumers reads it. Messages in the *input* are copied to the *output* in
//! transactions, where a reader of committed messages follows. Each client is a program from Kafka's jars, and each
//! line of its output is evaluated:
//!
//! - [`WorkloadPlan`] defines the clients, and creates what they need;
//! - [`ClientWorkload`] runs them;
//! - `ClientLedger` stores their output in compact form, with the longest pauses of each phase;
//! - `WorkloadVerdict` lists messages that were lost, moved, duplicated, only partly committed or never read, after every
//!   topic was read again from its beginning.

mod access;
mod client;
mod client_events;
mod copying;
mod final_read;
mod ledger;
mod light_use;
mod message;
mod pauses;
mod plan;
mod verdict;

use std::time::{Duration, Instant};

use diagnostics::Failure;
use serde::Serialize;
use tokio::time::sleep;

use self::client::{SharedLedger, WorkloadClient};
pub(crate) use self::copying::RoundCounts;
use self::copying::TransactionalCopy;
pub use self::ledger::WorkloadTopic;
pub(crate) use self::ledger::{AllPauses, EventCounts};
pub use self::light_use::brokers_for_clients;
pub use self::pauses::PhasePauses;
pub use self::plan::{LIGHT_RATE, WorkloadPlan};
pub(crate) use self::verdict::WorkloadVerdict;

/// How long it may take until all clients work.
const STARTED_WITHIN: Duration = Duration::from_secs(120);

/// How long a client may take to stop. A producer waits for its last acknowledgements.
const STOP_MAX: Duration = Duration::from_secs(120);

/// How long readers may take to read the last messages.
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(120);

const POLL: Duration = Duration::from_millis(200);

/// Running clients. Dropping it kills them; their files stay.
pub struct ClientWorkload {
    plan: WorkloadPlan,
    heard: SharedLedger,
    producer: WorkloadClient,
    readers: Vec<WorkloadClient>,
    copying: TransactionalCopy,
}

/// The results of the workloads.
#[derive(Debug, Clone, Serialize)]
pub struct WorkloadOutcome {
    /// The evaluation of the messages.
    pub judgement: WorkloadVerdict,
    /// The longest pauses, by phase.
    pub pauses: AllPauses,
    /// Counts of events other than messages.
    pub counts: EventCounts,
    /// The rounds of copying.
    pub rounds: RoundCounts,
    /// The broken guarantees, one per line. There should be none.
    pub broken: Vec<String>,
}

/// The progress of the clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct WorkloadProgress {
    /// Number of acknowledged messages of the plain topic.
    pub acknowledged: usize,
    /// Number of messages that the group has read.
    pub read: usize,
    /// Number of committed messages that were read from the output.
    pub committed_read: usize,
    /// Number of committed transactions.
    pub transactions: u64,
}

impl ClientWorkload {
    /// Starts the clients, and waits until all of them work.
    ///
    /// # Errors
    /// One of them can't be started, ends, or gets no answer within two minutes.
    pub async fn start(plan: WorkloadPlan) -> Result<Self, Failure> {
        let logging = plan.logging_file();
        std::fs::write(&logging, plan::LOGGING)
            .map_err(|error| Failure::failed(format!("can't write {}", logging.display())).because(&error))?;
        let heard = SharedLedger::new();
        let start = |spec| WorkloadClient::start(&plan, &spec, &heard);
        let mut readers = plan.members().into_iter().map(start).collect::<Result<Vec<_>, _>>()?;
        readers.push(start(plan.output_reader())?);
        let producer = start(plan.producer())?;
        let copying = TransactionalCopy::start(&plan, &heard);
        let workload = Self { plan, heard, producer, readers, copying };
        let at_work = |progress: WorkloadProgress| {
            let WorkloadProgress { acknowledged, read, committed_read, transactions } = progress;
            acknowledged > 0 && read > 0 && committed_read > 0 && transactions > 0
        };
        workload.wait("start", STARTED_WITHIN, || at_work(workload.progress())).await?;
        Ok(workload)
    }

    /// Begins a phase. Pauses that end from now on belong to it.
    pub fn begin_phase(&self, name: &str) {
        let at = self.heard.now();
        self.heard.ledger().begin_phase(name, at);
    }

    /// The clients' current progress.
    pub(crate) fn progress(&self) -> WorkloadProgress {
        let ledger = self.heard.ledger();
        let (read, committed_read) = ledger.read();
        let transactions = ledger.counts().transactions;
        WorkloadProgress { acknowledged: ledger.acknowledged(), read, committed_read, transactions }
    }

    /// Checks that all clients are still running.
    ///
    /// # Errors
    /// A client ended by itself. The error contains its name and the end of its output.
    pub fn check_running(&self) -> Result<(), Failure> {
        for client in self.readers.iter().chain([&self.producer]) {
            if let Some(status) = client.ended() {
                return Err(client.ended_early(status));
            }
        }
        if self.copying.ended() {
            let failed = Failure::failed("the rounds of copying have ended by themselves");
            return Err(failed.next(format!("see feeder.err and copier.err in {}", self.plan.folder.display())));
        }
        Ok(())
    }

    /// Waits until a condition holds. `what` describes what the clients should do.
    async fn wait(&self, what: &str, limit: Duration, reached: impl Fn() -> bool) -> Result<(), Failure> {
        let deadline = Instant::now() + limit;
        while !reached() {
            self.check_running()?;
            if Instant::now() > deadline {
                let limit = limit.as_secs();
                let mut failure = Failure::failed(format!("the clients did not {what} within {limit} s"));
                failure = failure.why(format!("{:?}", self.progress()));
                let words = |client: &WorkloadClient| format!("{}: {}", client.name(), client.last_words());
                return Err(failure.whys(self.readers.iter().chain([&self.producer]).map(words)));
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    /// Stops the clients, first the writers, then the readers once they have read everything. Reads all topics again
    /// from their beginning, and evaluates the results.
    ///
    /// # Errors
    /// A client had ended by itself or does not end, readers do not get to the end, or a topic can't be read again.
    pub async fn stop(mut self) -> Result<WorkloadOutcome, Failure> {
        self.check_running()?;
        let at = self.heard.now();
        self.heard.ledger().end_phases(at);
        let (last_message, rounds) = tokio::join!(self.producer.stop(STOP_MAX), self.copying.stop());
        last_message?;
        let rounds = rounds?;
        let deadline = Instant::now() + CAUGHT_UP_WITHIN;
        // If a reader does not catch up, the evaluation reports what it has missed.
        while Instant::now() < deadline && !caught_up(&self.heard) {
            sleep(POLL).await;
        }
        for reader in &mut self.readers {
            reader.stop(STOP_MAX).await?;
        }
        let uncommitted = final_read::read_all(&self.plan, &self.heard).await?;
        let ledger = self.heard.ledger();
        let judgement = ledger.evaluate();
        let counts = ledger.counts().clone();
        let mut broken = judgement.broken();
        broken.extend(uncommitted);
        if judgement.plain.acknowledged == 0 || judgement.group.read == 0 || counts.transactions == 0 {
            broken.push("the clients did nothing that could be evaluated".to_owned());
        }
        Ok(WorkloadOutcome { judgement, pauses: ledger.pauses(), counts, rounds, broken })
    }
}

fn caught_up(heard: &SharedLedger) -> bool {
    let ledger = heard.ledger();
    ledger.group_has_caught_up() && ledger.output_was_read()
}
