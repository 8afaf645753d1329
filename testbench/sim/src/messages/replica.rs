//! Kafka's replication of one partition, without any I/O (`Partition`, `LeaderEpochFileCache`, `AbstractFetcherThread`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use metadata_core::image::MetadataImage;
use tokio::time::Instant;
use uuid::Uuid;

/// `replica.lag.time.max.ms`.
const LAG_MAX: Duration = Duration::from_secs(10);

/// The most messages that a follower gets at once, so that catching up takes time.
const FETCHED_MAX: usize = 40;

/// The id that stands for no leader.
pub(super) const NO_LEADER: i32 = -1;

/// A topic's name, and the number of a partition.
pub(super) type PartitionKey = (Arc<str>, i32);

/// What a controller has decided about every partition.
pub(super) type PartitionDecisions = BTreeMap<PartitionKey, PartitionDecision>;

/// What a controller has decided about a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PartitionDecision {
    pub(super) topic_id: Uuid,
    pub(super) leader: i32,
    pub(super) leader_epoch: i32,
    pub(super) partition_epoch: i32,
    pub(super) isr: Vec<i32>,
    pub(super) replicas: Vec<i32>,
}

/// The partitions in an image of the metadata log.
pub(super) fn partitions_of(image: &MetadataImage) -> PartitionDecisions {
    let all = image.topics().all_partitions().filter_map(|(place, partition)| {
        let state = PartitionDecision {
            topic_id: Uuid::from_bytes(*place.topic_id.0.as_bytes()),
            leader: partition.leader.map_or(NO_LEADER, |id| id.0),
            leader_epoch: partition.leader_epoch.0,
            partition_epoch: partition.partition_epoch.0,
            isr: partition.isr.iter().map(|id| id.0).collect(),
            replicas: partition.replicas.iter().map(|id| id.0).collect(),
        };
        Some(((Arc::clone(image.topics().name(place.topic_id)?), place.partition.0), state))
    });
    all.collect()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SimMessage {
    /// The leader epoch in which it was written.
    pub(super) epoch: i32,
    /// No other message of the history has it.
    pub(super) id: u64,
}

/// A replica's directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ReplicaLog {
    pub(super) topic_id: Uuid,
    /// The number of the broker's disk.
    pub(super) disk: usize,
    /// By offset.
    pub(super) messages: Vec<SimMessage>,
    /// How many of them survive a power cut.
    pub(super) synced: usize,
}

impl ReplicaLog {
    pub(super) fn end(&self) -> usize {
        self.messages.len()
    }

    pub(super) fn truncate(&mut self, end: usize) {
        self.messages.truncate(end);
        self.synced = self.synced.min(end);
    }

    /// The newest epoch of its messages; -1 without any.
    pub(super) fn last_epoch(&self) -> i32 {
        self.messages.last().map_or(-1, |last| last.epoch)
    }

    /// The newest epoch that is not above `epoch`, and where it ends (exclusive).
    pub(super) fn end_of_epoch(&self, epoch: i32) -> (i32, usize) {
        let end = self.messages.partition_point(|message| message.epoch <= epoch);
        (self.messages[..end].last().map_or(-1, |last| last.epoch), end)
    }

    /// The answer to a follower whose log ends at `end`, with `last_epoch` (KIP-101, KIP-595).
    pub(super) fn read(&self, end: usize, last_epoch: i32) -> FetchResult {
        match self.end_of_epoch(last_epoch) {
            (epoch, own_end) if epoch < last_epoch || own_end < end => FetchResult::Diverging { epoch, end: own_end },
            _ => FetchResult::Messages(self.messages[end..].iter().take(FETCHED_MAX).copied().collect()),
        }
    }

    /// Applies the leader's answer.
    pub(super) fn follow(&mut self, fetched: FetchResult) {
        match fetched {
            FetchResult::Messages(messages) => self.messages.extend(messages),
            FetchResult::Diverging { epoch, end } => self.truncate(end.min(self.end_of_epoch(epoch).1)),
        }
    }
}

/// A leader's answer to a follower.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FetchResult {
    Messages(Vec<SimMessage>),
    /// The follower has messages that the leader lacks, at the latest from the end of this epoch on.
    Diverging {
        epoch: i32,
        end: usize,
    },
}

/// What a leader knows of a follower.
#[derive(Debug, Clone, Copy)]
struct FollowerState {
    /// `None` before its first fetch in this epoch.
    end: Option<usize>,
    caught_up: Instant,
    broker_epoch: i64,
}

/// An ISR that a leader has asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct IsrProposal {
    /// Each member with its broker epoch, or -1.
    pub(super) isr: Vec<(i32, i64)>,
    /// The controller has newer metadata, so the leader waits for that.
    pub(super) is_outdated: bool,
}

/// One leader epoch, in the memory of its leader.
#[derive(Debug, Clone)]
pub(super) struct LeaderState {
    /// The end of the log when the epoch began.
    start: usize,
    /// Producers have their answers up to here (exclusive).
    high_watermark: usize,
    followers: BTreeMap<i32, FollowerState>,
    pub(super) proposal: Option<IsrProposal>,
    /// How many acknowledgements the judge has looked up in this leader's log.
    pub(super) judged: usize,
}

impl LeaderState {
    pub(super) fn begin(state: &PartitionDecision, log: &ReplicaLog, now: Instant) -> Self {
        let others = state.replicas.iter().filter(|id| **id != state.leader);
        let followers = others.map(|id| (*id, FollowerState { end: None, caught_up: now, broker_epoch: -1 })).collect();
        Self { start: log.end(), high_watermark: log.end(), followers, proposal: None, judged: 0 }
    }

    /// A follower has fetched from `end` on. `is_eligible`: the leader's metadata allows it into the ISR.
    pub(super) fn note_fetch(
        &mut self,
        state: &PartitionDecision,
        (id, broker_epoch): (i32, i64),
        (end, own_end): (usize, usize),
        is_eligible: bool,
        now: Instant,
    ) {
        let Some(follower) = self.followers.get_mut(&id) else { return };
        let caught_up = if end >= own_end { now } else { follower.caught_up };
        *follower = FollowerState { end: Some(end), caught_up, broker_epoch };
        if is_eligible && !state.isr.contains(&id) && end >= self.high_watermark.max(self.start) {
            self.propose(state.isr.iter().copied().chain([id]));
        }
    }

    /// Asks to remove the followers that have lagged for too long.
    pub(super) fn shrink(&mut self, state: &PartitionDecision, log: &ReplicaLog, now: Instant) {
        let lags = |id: &i32| {
            self.followers
                .get(id)
                .is_some_and(|follower| follower.end != Some(log.end()) && now - follower.caught_up > LAG_MAX)
        };
        if state.isr.iter().any(lags) {
            let rest: Vec<_> = state.isr.iter().copied().filter(|id| !lags(id)).collect();
            self.propose(rest.into_iter());
        }
    }

    fn propose(&mut self, isr: impl Iterator<Item = i32>) {
        let isr = isr.map(|id| (id, self.followers.get(&id).map_or(-1, |follower| follower.broker_epoch))).collect();
        self.proposal.get_or_insert(IsrProposal { isr, is_outdated: false });
    }

    /// Raises the high watermark to what the ISR and every proposed member have. Returns the offsets that are
    /// acknowledged by that.
    pub(super) fn advance(
        &mut self,
        state: &PartitionDecision,
        log: &ReplicaLog,
        min_in_sync: usize,
    ) -> std::ops::Range<usize> {
        let proposed = self.proposal.iter().flat_map(|proposal| &proposal.isr).map(|(id, _)| id);
        let ends = state.isr.iter().chain(proposed).filter_map(|id| self.followers.get(id));
        let common = ends.map(|follower| follower.end.unwrap_or(0)).fold(log.end(), usize::min);
        let before = self.high_watermark;
        if state.isr.len() >= min_in_sync {
            self.high_watermark = before.max(common);
        }
        before..self.high_watermark
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(epochs: &[i32]) -> ReplicaLog {
        let messages = epochs.iter().map(|epoch| SimMessage { epoch: *epoch, id: 0 }).collect();
        ReplicaLog { topic_id: Uuid::nil(), disk: 0, messages, synced: 0 }
    }

    #[test]
    fn a_follower_ends_with_the_messages_of_its_leader() {
        let cases: [(&[i32], &[i32]); 5] = [
            (&[], &[0, 0, 1]),
            (&[0, 0, 0], &[0, 0]),
            (&[0, 0, 0], &[0, 1, 1]),
            (&[0, 2, 2], &[0, 1, 1, 3]),
            (&[4], &[]),
        ];
        for (own, leaders) in cases {
            let mut follower = log(own);
            let leader = log(leaders);
            for _ in 0..3 {
                follower.follow(leader.read(follower.end(), follower.last_epoch()));
            }
            assert_eq!(follower, leader, "{own:?}");
        }
    }

    #[test]
    fn a_message_is_acknowledged_once_the_isr_and_every_proposed_member_have_it() {
        let isr = vec![1, 2];
        let replicas = vec![1, 2, 3];
        let now = Instant::now();
        let state =
            PartitionDecision { topic_id: Uuid::nil(), leader: 1, leader_epoch: 0, partition_epoch: 0, isr, replicas };
        let mut leadership = LeaderState::begin(&state, &log(&[]), now);
        let written = log(&[0, 0, 0]);
        assert_eq!(leadership.advance(&state, &written, 2), 0..0, "2 has not fetched");
        leadership.note_fetch(&state, (2, -1), (3, 3), true, now);
        leadership.note_fetch(&state, (3, -1), (1, 3), true, now);
        assert_eq!(leadership.advance(&state, &written, 3), 0..0, "too few are in sync");
        assert_eq!(leadership.advance(&state, &written, 2), 0..1, "3 may be in the ISR by now");
        leadership.proposal = None;
        assert_eq!(leadership.advance(&state, &written, 2), 1..3);
        leadership.shrink(&state, &log(&[0; 4]), now + LAG_MAX * 2);
        assert_eq!(leadership.proposal.unwrap().isr, [(1, -1)]);
    }
}
