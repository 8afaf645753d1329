//! All that one controller has seen of the clients, and the verdict that follows from it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use checks::{Acceptance, AcceptedFindings, Code};
use kafka_wire::client::PartitionName;
use metadata_core::foreign_text::{abbreviate_list, excerpt};
use metadata_core::id::{NodeId, PartitionId};
use tokio::time::Instant;

use super::cadence::{MOVES_MIN, OffsetState, PAUSE_MAX, STEADY_AFTER, UNSEEN_AFTER};
use super::groups::{CommittedOffsets, GroupWatch};
use super::topics::{PartitionOffsets, TopicWatch};
use super::{ClientFault, ClientVerdict, RestartPeriods};

/// No broker is restarted until the looks span this time, or up to `BASELINE_MAX` while the watch is still learning what is steady. If they
/// are so slow that no offset could be seen to be steady by then, it takes longer.
const BASELINE_MIN: Duration = Duration::from_secs(5);
const BASELINE_MAX: Duration = Duration::from_secs(60);

/// How long a coordinator may take to load.
const LOADED_WITHIN: Duration = Duration::from_secs(600);

/// The writes to these mean nothing to an operator, and show as those of groups and transactions.
const INTERNAL_TOPICS: [&str; 2] = ["__consumer_offsets", "__transaction_state"];

/// How many things a sentence names.
const NAMED_MAX: usize = 3;

/// What one look at all brokers has seen.
#[derive(Debug, Default)]
pub(super) struct ClusterActivity {
    pub(super) topics: BTreeMap<Arc<str>, Vec<(PartitionId, PartitionOffsets)>>,
    /// Each group that a broker has listed, with its offsets if they were read.
    pub(super) groups: BTreeMap<String, Option<CommittedOffsets>>,
    /// Whether every broker has listed its groups, so that a missing one has vanished.
    pub(super) has_all_groups: bool,
    /// Brokers that have not answered.
    pub(super) silent: BTreeSet<NodeId>,
    /// Brokers that are loading their groups or transactions.
    pub(super) loading: BTreeSet<NodeId>,
    /// What could not be seen, with the reason.
    pub(super) unseen: Vec<String>,
}

/// How far the roll is.
#[derive(Debug, Clone, Copy)]
pub(super) struct RollPosition {
    /// The broker that was last started in KRaft mode.
    pub(super) latest: Option<NodeId>,
    /// Whether any broker is still to be restarted.
    pub(super) has_remaining: bool,
}

#[derive(Debug, Default)]
pub(super) struct ClientWatch {
    /// The first look that has seen a partition.
    began: Option<Instant>,
    looked_at: Option<Instant>,
    /// How many looks have followed that first one.
    later_looks: u32,
    pub(super) topics: BTreeMap<Arc<str>, TopicWatch>,
    groups: BTreeMap<String, GroupWatch>,
    loading_since: BTreeMap<NodeId, Instant>,
    silent: BTreeSet<NodeId>,
    unseen: Vec<String>,
}

fn find_end(topics: &BTreeMap<Arc<str>, TopicWatch>, (topic, number): &PartitionName) -> Option<i64> {
    topics.get(topic)?.find_high_watermark(*number)
}

impl ClientWatch {
    /// Takes a look that began `now`. Only the topics that are still `watched` are kept.
    pub(super) fn note(
        &mut self,
        seen: ClusterActivity,
        is_watched: impl Fn(&str) -> bool,
        now: Instant,
        restarts: &RestartPeriods,
    ) {
        self.later_looks = self.later_looks.saturating_add(self.began.is_some().into());
        self.began = self.began.or((!seen.topics.is_empty()).then_some(now));
        // What appears later may be a job that has just begun.
        let is_early = self.began.is_none_or(|began| now - began < BASELINE_MAX);
        let steady_from = if is_early { now } else { now + STEADY_AFTER };
        self.topics.retain(|name, _| is_watched(name));
        for (name, partitions) in seen.topics {
            let topic = self.topics.entry(name).or_insert_with(|| TopicWatch::new(now, steady_from));
            topic.note(&partitions, (now, steady_from), restarts);
        }
        let find_end = |name: &PartitionName| find_end(&self.topics, name);
        self.groups.retain(|name, group| {
            let has_vanished = seen.has_all_groups && !seen.groups.contains_key(name);
            if has_vanished {
                group.note(CommittedOffsets::new(), find_end, now, restarts);
            }
            !has_vanished || group.commits.is_steady()
        });
        for (name, committed) in seen.groups.into_iter().filter_map(|(name, committed)| Some((name, committed?))) {
            match self.groups.get_mut(&name) {
                Some(group) => group.note(committed, find_end, now, restarts),
                None => drop(self.groups.insert(name, GroupWatch::new(committed, now, steady_from))),
            }
        }
        let since = |id| (id, self.loading_since.get(&id).copied().unwrap_or(now));
        self.loading_since = seen.loading.into_iter().map(since).collect();
        (self.looked_at, self.silent, self.unseen) = (Some(now), seen.silent, seen.unseen);
    }

    /// The groups that would be missed.
    pub(super) fn list_steady_groups(&self) -> BTreeSet<String> {
        self.groups.iter().filter(|(_, it)| it.commits.is_steady()).map(|(name, _)| name.clone()).collect()
    }

    /// Whether it is too early for a restart. If no broker shows its offsets, waiting would not help.
    pub(super) fn is_learning(&self) -> bool {
        let Some(span) = self.began.zip(self.looked_at).map(|(first, last)| last - first) else {
            return self.looked_at.is_none();
        };
        let is_undecided = || {
            self.topics.iter().any(|(name, it)| !INTERNAL_TOPICS.contains(&&**name) && it.is_undecided())
                || self.groups.values().any(|it| it.commits.is_undecided())
        };
        span < BASELINE_MIN || (span < BASELINE_MAX || self.later_looks < MOVES_MIN) && is_undecided()
    }

    pub(super) fn judge(
        &self,
        roll: RollPosition,
        restarts: &RestartPeriods,
        accepted: &AcceptedFindings,
        now: Instant,
    ) -> ClientVerdict {
        let of_clients = || self.topics.iter().filter(|(name, _)| !INTERNAL_TOPICS.contains(&&***name));
        let mut draft =
            VerdictDraft { accepted, awaited: BTreeMap::new(), unseen: BTreeMap::new(), faults: Vec::new() };
        let mut verdict = ClientVerdict {
            broker: roll.latest.map(|id| id.0),
            is_compared: self.began.is_some_and(|began| restarts.last_end().is_some_and(|end| began < end)),
            is_restarting: restarts.is_under_way(),
            steady_topics: of_clients().filter(|(_, it)| it.is_active()).count(),
            steady_groups: self.groups.values().filter(|it| it.commits.is_active()).count(),
            remarks: self.unseen.iter().map(|it| format!("not seen: {it}")).collect(),
            ..ClientVerdict::default()
        };
        if verdict.is_restarting {
            verdict.awaited.push("a broker's restart is not over".to_owned());
        } else if roll.has_remaining && self.is_learning() {
            verdict.awaited.push(
                "the controller is noting what clients do before the next restart, which rarely takes more than a minute".to_owned(),
            );
        } else if verdict.is_compared && self.looked_at < restarts.last_end() {
            verdict.awaited.push("the brokers have not been asked since the restart".to_owned());
        } else if verdict.is_compared
            && let Some(id) = roll.latest.filter(|id| self.silent.contains(id))
            && restarts.last_end().is_some_and(|end| now - end < UNSEEN_AFTER)
        {
            // A new pod's name is not known in DNS at once.
            verdict.awaited.push(format!("broker {id} has not answered since its restart"));
        } else if roll.latest.is_some() {
            self.judge_all(&mut draft, restarts, now);
        }
        if roll.latest.is_some() && self.began.is_some() && !verdict.is_compared && !verdict.is_restarting {
            verdict.remarks.push(
                "not seen: what clients did before that restart, because this controller was started later".to_owned(),
            );
        }
        let slow = self.groups.iter().filter(|(_, it)| it.commits.is_slow()).map(|(name, _)| excerpt(name).to_owned());
        verdict.remarks.extend(list(&Vec::from_iter(slow)).map(|groups| {
            format!(
                "not seen: whether group {groups} goes on, because it is new, or pauses for more than {} s",
                PAUSE_MAX.as_secs()
            )
        }));
        let hanging = self
            .topics
            .iter()
            .flat_map(|(name, it)| it.list_hanging_before(restarts).map(move |number| format!("{name}-{number}")));
        verdict.remarks.extend(list(&Vec::from_iter(hanging)).map(|partitions| {
            format!("a transaction has hung in {partitions} since before this controller saw a restart: `kafka-transactions.sh find-hanging` shows it, and `abort` ends it")
        }));
        draft.add_to(verdict)
    }

    fn judge_all(&self, draft: &mut VerdictDraft<'_>, restarts: &RestartPeriods, now: Instant) {
        // A group whose topic is blocked by a transaction stops too, and so does the producer. That is one fault.
        let mut blocked = BTreeSet::new();
        for (name, topic) in &self.topics {
            let name_all = |numbers: &[PartitionId]| {
                list(&Vec::from_iter(numbers.iter().map(|it| format!("{name}-{it}")))).unwrap_or_default()
            };
            let (state, held) = topic.judge_transactions(restarts, now);
            draft.add(Code::TransactionHangs, name, state, "the end of transactions in", |seconds| {
                format!("a transaction in {} has not ended for {seconds} s, so read_committed consumers get nothing after it", name_all(&held))
            });
            if matches!(state, OffsetState::Stopped(_)) {
                blocked.insert(name);
            } else if !INTERNAL_TOPICS.contains(&&**name) {
                let (written, silent) = topic.judge_writes(restarts, now);
                let written = if state == OffsetState::Awaited { written.min(state) } else { written };
                draft.add(Code::WritesStopped, name, written, "writes to", |seconds| {
                    format!(
                        "nothing has been written to {} for {seconds} s, after steady writes before",
                        name_all(&silent)
                    )
                });
            }
        }
        let find_end = |name: &PartitionName| find_end(&self.topics, name).filter(|_| !blocked.contains(&name.0));
        for (name, group) in &self.groups {
            draft.add(Code::CommitsStopped, name, group.judge(find_end, restarts, now), "commits of group", |seconds| {
                format!("group {} has committed nothing for {seconds} s in partitions that have new messages, and committed steadily before", excerpt(name))
            });
        }
        for (id, since) in &self.loading_since {
            let state =
                if now - *since < LOADED_WITHIN { OffsetState::Awaited } else { OffsetState::Stopped(now - *since) };
            draft.add(Code::CoordinatorLoading, &id.to_string(), state, "the loading of groups and transactions at broker", |seconds| {
                format!("broker {id} has been loading its groups or transactions for {seconds} s, and serves none of those meanwhile")
            });
        }
    }
}

fn list(names: &[String]) -> Option<String> {
    (!names.is_empty()).then(|| abbreviate_list(names, NAMED_MAX, names.len()))
}

/// The things that are not as before, by what they are.
struct VerdictDraft<'a> {
    accepted: &'a AcceptedFindings,
    awaited: BTreeMap<&'static str, Vec<String>>,
    unseen: BTreeMap<&'static str, Vec<String>>,
    faults: Vec<ClientFault>,
}

impl VerdictDraft<'_> {
    /// `label` precedes a list of such things.
    fn add(
        &mut self,
        code: Code,
        thing: &str,
        state: OffsetState,
        label: &'static str,
        explain: impl FnOnce(u64) -> String,
    ) {
        match state {
            OffsetState::AsBefore => {}
            _ if self.accepted.covers(code, thing) => {}
            OffsetState::Unseen => self.unseen.entry(label).or_default().push(excerpt(thing).to_owned()),
            OffsetState::Awaited => self.awaited.entry(label).or_default().push(excerpt(thing).to_owned()),
            OffsetState::Stopped(time) => {
                self.faults.push(ClientFault { accept: Acceptance::new(code, thing), cause: explain(time.as_secs()) });
            }
        }
    }

    fn add_to(self, mut verdict: ClientVerdict) -> ClientVerdict {
        let describe = |(label, things): (&&str, &Vec<String>)| format!("{label} {}", list(things).unwrap_or_default());
        verdict.awaited.extend(self.awaited.iter().map(|it| format!("the verdict waits for {}", describe(it))));
        verdict
            .remarks
            .extend(self.unseen.iter().map(|it| format!("not seen: {}, because the brokers don't say", describe(it))));
        ClientVerdict { faults: self.faults, ..verdict }
    }
}
