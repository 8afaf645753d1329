//! Group commit: waiting appends share an entry of Raft's log, because each entry costs a sync.
//!
//! An append is atomic: it is entirely in one entry, and is accepted or refused individually. Up to 10,000 records or 8
//! MiB are grouped. A Begin starts its own entry, so that the state before a transaction is the state before an entry.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use kafka_log::batch::BATCH_RECORDS_MAX;
use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::{KRaftLeaderEpoch, Position};
use metadata_core::log::LeaderAndEpoch;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use openraft::type_config::alias::OneshotReceiverOf;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::GROUP_BYTES_MAX;
use super::lease::wait_for_lease;
use super::proposal::{ApplyOutcome, BatchRefusal, ProposedBatch, ProposedTxn, RaftProposal};
use super::types::{Raft, RaftTypes};
use crate::health::LogHealth;

/// The maximum number of entries in progress: one is synced while others are applied. This limits memory use.
const IN_FLIGHT_MAX: usize = 4;

/// An append that waits for an entry.
pub(crate) struct QueuedAppend {
    pub(crate) epoch: KRaftLeaderEpoch,
    pub(crate) records: usize,
    pub(crate) batch: ProposedBatch,
    pub(crate) since: Instant,
    pub(crate) answer: oneshot::Sender<Result<Position>>,
}

/// Counts committed appends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct CommitCounter {
    /// The number of appends.
    pub count: u64,
    /// The sum of the times from call to answer.
    pub time: Duration,
}

#[derive(Debug, Default)]
pub(crate) struct CommitTimes(Mutex<CommitCounter>);

impl CommitTimes {
    pub(crate) fn so_far(&self) -> CommitCounter {
        *self.0.lock()
    }

    fn add(&self, time: Duration) {
        let mut commits = self.0.lock();
        commits.count += 1;
        commits.time += time;
    }
}

/// Takes the next group of appends from the front of the queue: all of one epoch and within the limits. Empty only if
/// the queue is empty.
fn take_group(waiting: &mut VecDeque<QueuedAppend>) -> Vec<QueuedAppend> {
    let mut group: Vec<QueuedAppend> = Vec::new();
    let mut records = 0;
    let mut bytes = 0;
    while let Some(next) = waiting.front() {
        records += next.records;
        bytes += next.batch.batch.0.len();
        let fits = records <= BATCH_RECORDS_MAX && bytes <= GROUP_BYTES_MAX;
        let begins = next.batch.txn == ProposedTxn::Begin;
        let other_epoch = group.first().is_some_and(|first| first.epoch != next.epoch);
        let needs_new_group = !fits || begins || other_epoch;
        if needs_new_group && !group.is_empty() {
            break;
        }
        group.extend(waiting.pop_front());
    }
    group
}

type WriteReceiver = OneshotReceiverOf<RaftTypes, ClientWriteResult<RaftTypes>>;

/// A message to the proposer.
pub(crate) enum ProposerMessage {
    Append(QueuedAppend),
    /// Answered once every earlier append is answered.
    Barrier(oneshot::Sender<()>),
}

/// The time of a call, and the channel for its answer.
type AppendCaller = (Instant, oneshot::Sender<Result<Position>>);

struct InFlightEntry {
    written: WriteReceiver,
    answers: Vec<AppendCaller>,
}

/// Proposes appends in the order of their arrival, and answers them in the same order. Ends when no more appends can
/// arrive and all are answered.
pub(crate) struct AppendProposer {
    pub(crate) raft: Raft,
    pub(crate) health: LogHealth,
    /// The epoch in which this member may append, if any.
    pub(crate) leadership: watch::Receiver<LeaderAndEpoch>,
    pub(crate) arriving: mpsc::UnboundedReceiver<ProposerMessage>,
    pub(crate) commits: Arc<CommitTimes>,
}

/// Appends in progress.
#[derive(Default)]
struct AppendQueue {
    waiting: VecDeque<QueuedAppend>,
    in_flight: VecDeque<InFlightEntry>,
    arrived: u64,
    answered: u64,
    /// Barriers, each with the number of appends that arrived before it.
    barriers: VecDeque<(u64, oneshot::Sender<()>)>,
}

impl AppendQueue {
    fn take_in(&mut self, arriving: ProposerMessage) {
        match arriving {
            ProposerMessage::Append(append) => {
                self.arrived += 1;
                self.waiting.push_back(append);
            }
            ProposerMessage::Barrier(barrier) => self.barriers.push_back((self.arrived, barrier)),
        }
        self.lift_barriers();
    }

    fn note_answered(&mut self, count: usize) {
        self.answered += count as u64;
        self.lift_barriers();
    }

    fn lift_barriers(&mut self) {
        while self.barriers.front().is_some_and(|(arrived, _)| *arrived <= self.answered) {
            if let Some((_, barrier)) = self.barriers.pop_front() {
                let _ = barrier.send(());
            }
        }
    }

    fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.in_flight.is_empty()
    }
}

impl AppendProposer {
    pub(crate) async fn run(mut self) {
        let mut queue = AppendQueue::default();
        let mut accepts_appends = true;
        let mut is_leadership_published = true;
        while accepts_appends || !queue.is_idle() {
            while let Ok(arriving) = self.arriving.try_recv() {
                queue.take_in(arriving);
            }

            while queue.in_flight.len() < IN_FLIGHT_MAX && !queue.waiting.is_empty() {
                let group = take_group(&mut queue.waiting);
                let size = group.len();
                match self.propose(group).await {
                    Some(entry) => queue.in_flight.push_back(entry),
                    None => queue.note_answered(size),
                }
            }

            tokio::select! {
                arrived = self.arriving.recv(), if accepts_appends => match arrived {
                    Some(arriving) => queue.take_in(arriving),
                    None => accepts_appends = false,
                },
                changed = self.leadership.changed(), if is_leadership_published => {
                    is_leadership_published = changed.is_ok();
                    if !is_leadership_published || !self.leadership.borrow().active {
                        self.fail_in_flight(&mut queue);
                    }
                }
                Some(result) = wait_for_first_write(&mut queue.in_flight) => {
                    if let Some(entry) = queue.in_flight.pop_front() {
                        let size = entry.answers.len();
                        self.answer(entry.answers, result);
                        queue.note_answered(size);
                    }
                }
                // Nothing is in progress and nothing more can arrive, so the loop ends.
                else => {}
            }
        }
    }

    /// Passes a group to Raft, unless it was decided under another epoch than the one in which this member is the
    /// leader.
    async fn propose(&self, group: Vec<QueuedAppend>) -> Option<InFlightEntry> {
        let group_epoch = group.first()?.epoch;
        let mut leadership = self.leadership.clone();
        tokio::select! {
            biased;
            () = wait_for_lease(&self.raft) => {}
            _ = leadership.wait_for(|now| active_epoch(*now) != Some(group_epoch)) => {}
        }
        let active = active_epoch(*self.leadership.borrow());
        if active != Some(group_epoch) {
            for waiting in group {
                let _ = waiting.answer.send(Err(fenced(group_epoch, active)));
            }
            return None;
        }

        let (batches, answers) =
            group.into_iter().map(|waiting| (waiting.batch, (waiting.since, waiting.answer))).unzip();
        let (responder, written) = ProgressResponder::complete_only();
        match self.raft.client_write_ff(RaftProposal::Append { epoch: group_epoch.0, batches }, Some(responder)).await {
            Ok(()) => Some(InFlightEntry { written, answers }),
            Err(fatal) => {
                self.health.stop(ErrorKind::Unavailable, fatal.to_string());
                self.answer(answers, Err(LostProposal));
                None
            }
        }
    }

    /// Answers everything in progress with an unknown outcome: this member is no longer the leader, and can't see
    /// whether the entries will be committed.
    fn fail_in_flight(&self, queue: &mut AppendQueue) {
        for entry in std::mem::take(&mut queue.in_flight) {
            let size = entry.answers.len();
            self.answer(entry.answers, Err(LostProposal));
            queue.note_answered(size);
        }
    }

    fn answer(&self, answers: Vec<AppendCaller>, result: std::result::Result<ApplyOutcome, LostProposal>) {
        let results = match result {
            Ok(ApplyOutcome::Batches(results)) if results.len() == answers.len() => results,
            _ => {
                for (_, answer) in answers {
                    let _ = answer.send(Err(self.unknown()));
                }
                return;
            }
        };
        for ((since, answer), result) in answers.into_iter().zip(results) {
            if result.is_ok() {
                self.commits.add(since.elapsed());
            }
            // If the receipt was dropped, the answer is not needed.
            let _ = answer.send(result.map(Into::into).map_err(refused));
        }
    }

    fn unknown(&self) -> Error {
        match self.health.stopped() {
            Some(stopped) => stopped.error(WriteOutcome::Unknown),
            None => {
                let message =
                    "the leadership was lost before the answer; read the log to see whether the records are in it";
                Error::unknown(ErrorKind::Unavailable, message)
            }
        }
    }
}

/// Raft did not answer, because this member lost its leadership or Raft stopped.
#[derive(Debug)]
struct LostProposal;

/// The answer to the first entry in progress; `None` at once if there is none.
async fn wait_for_first_write(
    in_flight: &mut VecDeque<InFlightEntry>,
) -> Option<std::result::Result<ApplyOutcome, LostProposal>> {
    let first = in_flight.front_mut()?;
    match (&mut first.written).await {
        Ok(Ok(response)) => Some(Ok(response.data)),
        Ok(Err(_)) | Err(_) => Some(Err(LostProposal)),
    }
}

/// The epoch in which this member may append, if it is the leader.
pub(crate) fn active_epoch(leadership: LeaderAndEpoch) -> Option<KRaftLeaderEpoch> {
    if leadership.active { Some(leadership.epoch) } else { None }
}

/// The error for an append under an epoch in which this member is not the leader.
pub(crate) fn fenced(decided: KRaftLeaderEpoch, active: Option<KRaftLeaderEpoch>) -> Error {
    let message = match active {
        Some(active) => {
            format!("the records were created in epoch {decided}, but this controller leads in epoch {active}")
        }
        None => format!("the records were created in epoch {decided}, but this controller does not lead now"),
    };
    Error::not_applied(ErrorKind::ControllerFenced, message)
}

fn refused(refusal: BatchRefusal) -> Error {
    let kind = match &refusal {
        BatchRefusal::Epoch { .. } => ErrorKind::ControllerFenced,
        // There was another writer, or an append failed. The caller may try again after reading the log.
        BatchRefusal::Offset { .. }
        | BatchRefusal::NoTransaction
        | BatchRefusal::TransactionIncomplete { .. }
        | BatchRefusal::TransactionDiscarded(_) => ErrorKind::Conflict,
        BatchRefusal::Invalid(_) => ErrorKind::Invalid,
    };
    Error::not_applied(kind, refusal.to_string())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::codec::ByteBlob;

    fn waiting(epoch: i32, records: usize, bytes: usize, txn: ProposedTxn) -> QueuedAppend {
        let batch = ProposedBatch { expected: None, txn, batch: ByteBlob(Bytes::from(vec![0; bytes])) };
        QueuedAppend {
            epoch: KRaftLeaderEpoch(epoch),
            records,
            batch,
            since: Instant::now(),
            answer: oneshot::channel().0,
        }
    }

    /// The sizes of the groups into which a queue is divided.
    fn groups(appends: Vec<QueuedAppend>) -> Vec<usize> {
        let mut queue = VecDeque::from(appends);
        let mut sizes = Vec::new();
        while !queue.is_empty() {
            sizes.push(take_group(&mut queue).len());
        }
        sizes
    }

    #[test]
    fn appends_share_an_entry_within_the_limits() {
        use ProposedTxn::{Begin, In, None};
        let end = ProposedTxn::End { batches: 2 };
        for (name, appends, expected) in [
            ("all fit", vec![waiting(1, 10, 10, None), waiting(1, 10, 10, None), waiting(1, 1, 1, None)], vec![3]),
            ("exactly full of records", vec![waiting(1, 9_999, 1, None), waiting(1, 1, 1, None)], vec![2]),
            ("one record too many", vec![waiting(1, 9_999, 1, None), waiting(1, 2, 1, None)], vec![1, 1]),
            ("exactly full of bytes", vec![waiting(1, 1, GROUP_BYTES_MAX - 1, None), waiting(1, 1, 1, None)], vec![2]),
            ("a byte too many", vec![waiting(1, 1, GROUP_BYTES_MAX, None), waiting(1, 1, 1, None)], vec![1, 1]),
            ("another epoch", vec![waiting(1, 1, 1, None), waiting(2, 1, 1, None), waiting(2, 1, 1, None)], vec![1, 2]),
            (
                "a begin starts its own",
                vec![waiting(1, 1, 1, None), waiting(1, 1, 1, Begin), waiting(1, 1, 1, In), waiting(1, 1, 1, end)],
                vec![1, 3],
            ),
        ] {
            assert_eq!(groups(appends), expected, "{name}");
        }
    }
}
