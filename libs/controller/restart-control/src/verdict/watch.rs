//! All that one controller has seen of the clients, and the verdict that follows from it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use control_protocol::verdict::{AwaitedEvidence, ClientCoverage, ClientFault, ClientVerdict, NameSample};
use diagnostics::{Acceptance, AcceptedFindings, Code};
use kafka_wire::client::{ListedGroup, PartitionName};
use metadata_core::foreign_text::{abbreviate_list, excerpt};
use metadata_core::id::{NodeId, PartitionId};
use tokio::time::Instant;

use super::groups::{GroupActivity, GroupProgress, GroupWatch};
use super::moves::{OffsetUsage, READINGS_AWAITED_FOR};
use super::topics::{DelayState, PartitionOffsets, TopicWatch, UNSEEN_AFTER};
use super::turns::{Turn, TurnCandidate, choose_turns};
use crate::periods::RestartPeriods;

/// No broker is restarted until the clients have been watched for `BASELINE_MIN`. While it is not known whether an open
/// transaction is an ordinary one, the wait is extended up to `BASELINE_MAX`.
const BASELINE_MIN: Duration = Duration::from_secs(5);
const BASELINE_MAX: Duration = Duration::from_secs(60);

/// How many polls must have followed the first, however slow they are. It takes two to see that transactions end.
const LATER_POLLS_MIN: u32 = 2;

/// How many partitions one poll asks for in the whole cluster. Topics are taken whole.
const PARTITIONS_PER_POLL: usize = 50_000;

/// How many committed offsets one poll asks a broker for, and how many a group counts as at least. So a poll asks a
/// broker for up to 2,000 groups.
const COMMITS_PER_POLL: usize = 50_000;
const GROUP_COST_MIN: usize = 25;

/// Groups that have vanished are remembered only while there are fewer groups than this, because any client can make up
/// names.
const REMEMBERED_GROUPS_MAX: usize = 20_000;

/// How long a coordinator may take to load.
const LOADED_WITHIN: Duration = Duration::from_secs(600);

/// Writes to these topics are not reported, because they already show up as the activity of groups and transactions.
const INTERNAL_TOPICS: [&str; 2] = ["__consumer_offsets", "__transaction_state"];

/// How many things a sentence names.
const NAMED_MAX: usize = 3;

/// What one poll of all brokers has seen.
#[derive(Debug, Default)]
pub(super) struct ClusterActivity {
    pub(super) topics: BTreeMap<Arc<str>, Vec<(PartitionId, PartitionOffsets)>>,
    /// Each group that a broker has listed.
    pub(super) groups: BTreeMap<String, GroupActivity>,
    /// The brokers that have listed their groups.
    pub(super) listed_by: BTreeSet<NodeId>,
    /// Whether every unfenced broker has, so that a missing group has vanished.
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

/// The topics and groups of which more polls will show more.
#[derive(Debug, Default)]
struct OpenQuestions {
    /// Those that were busy until the last restart, and may be used again at any moment.
    busy_topics: NameSample,
    busy_groups: NameSample,
    /// How many others have not been read often enough, although their brokers answer.
    unread_topics: usize,
    unread_groups: usize,
}

impl OpenQuestions {
    fn has_busy(&self) -> bool {
        self.busy_topics.count + self.busy_groups.count > 0
    }

    fn has_unread(&self) -> bool {
        self.unread_topics + self.unread_groups > 0
    }

    fn list_awaited(self, restarts: &RestartPeriods, now: Instant) -> Vec<AwaitedEvidence> {
        let mut awaited = Vec::new();
        if self.has_unread() && restarts.last_end().is_some_and(|end| now < end + READINGS_AWAITED_FOR) {
            awaited.push(AwaitedEvidence::Readings { topics: self.unread_topics, groups: self.unread_groups });
        }
        if self.has_busy() {
            awaited.push(AwaitedEvidence::Usage { topics: self.busy_topics, groups: self.busy_groups });
        }
        awaited
    }
}

#[derive(Debug, Default)]
pub(super) struct ClientWatch {
    /// The first poll that has seen a partition.
    began: Option<Instant>,
    polled_at: Option<Instant>,
    /// How many polls have followed that first one.
    later_polls: u32,
    pub(super) topics: BTreeMap<Arc<str>, TopicWatch>,
    groups: BTreeMap<String, GroupWatch>,
    /// Whether a broker was in KRaft mode already when the watch began, as after a reboot of this controller.
    has_missed_restarts: bool,
    /// The brokers that have listed their groups at the last poll, and whether those were all.
    pub(super) listed_by: BTreeSet<NodeId>,
    has_all_groups: bool,
    loading_since: BTreeMap<NodeId, Instant>,
    silent: BTreeSet<NodeId>,
    unseen: Vec<String>,
}

impl ClientWatch {
    /// Takes the cluster's topics with their numbers of partitions, and returns those whose turn it is in the poll that
    /// begins `now`.
    pub(super) fn choose_topics(&mut self, sizes: &BTreeMap<Arc<str>, usize>, now: Instant) -> BTreeSet<Arc<str>> {
        self.topics.retain(|name, _| sizes.contains_key(name));
        let turn = Turn::new(self.polled_at.and(Some(now)));
        let mut candidates = Vec::new();
        for (name, size) in sizes {
            let topic = self.topics.entry(Arc::clone(name)).or_insert_with(|| TopicWatch::new(turn));
            candidates.push(TurnCandidate { name, turn: topic.turn, cost: *size, is_busy: topic.is_busy() });
        }

        let mut chosen = BTreeSet::new();
        for name in choose_turns(candidates, PARTITIONS_PER_POLL) {
            if let Some(topic) = self.topics.get_mut(name) {
                topic.turn.note_question(now);
            }
            chosen.insert(Arc::clone(name));
        }
        chosen
    }

    /// Those of one broker's groups whose turn it is, the busy ones first.
    pub(super) fn choose_groups<'a>(&self, listed: &'a [ListedGroup]) -> Vec<&'a str> {
        let mut candidates = Vec::new();
        for ListedGroup { name, .. } in listed {
            let mut candidate =
                TurnCandidate { name: name.as_str(), turn: Turn::default(), cost: GROUP_COST_MIN, is_busy: false };
            if let Some(group) = self.groups.get(name) {
                candidate.turn = group.turn;
                candidate.cost = group.count_partitions().max(GROUP_COST_MIN);
                candidate.is_busy = group.commits.has_moved_lately();
            }
            candidates.push(candidate);
        }
        choose_turns(candidates, COMMITS_PER_POLL)
    }

    /// Records a poll that began `now`.
    pub(super) fn note(&mut self, seen: ClusterActivity, now: Instant, restarts: &RestartPeriods) {
        if self.began.is_some() {
            self.later_polls = self.later_polls.saturating_add(1);
        }
        if self.began.is_none() && !seen.topics.is_empty() {
            self.began = Some(now);
            self.has_missed_restarts = seen.topics.values().flatten().any(|(_, offsets)| offsets.is_in_kraft_mode);
        }

        for (name, partitions) in seen.topics {
            self.topics.entry(name).or_default().note(&partitions, now, restarts);
        }

        // During a restart a group may be between two coordinators.
        let has_all_groups = seen.has_all_groups && !restarts.is_under_way();
        let has_room = self.groups.len() < REMEMBERED_GROUPS_MAX;
        self.groups.retain(|name, group| {
            if seen.groups.contains_key(name) {
                return true;
            }
            if !has_all_groups {
                group.note_unlisted();
                return true;
            }
            group.note_vanished(now);
            has_room && group.commits.count > 0
        });

        let turn = Turn::new(self.has_all_groups.then_some(now));
        let find_end = |(topic, number): &PartitionName| self.topics.get(topic)?.find_last_stable_offset(*number);
        for (name, group) in seen.groups {
            self.groups.entry(name).or_insert_with(|| GroupWatch::new(turn, now)).note(group, find_end, now);
        }
        self.listed_by = seen.listed_by;
        self.has_all_groups = has_all_groups;

        let since = |id| (id, self.loading_since.get(&id).copied().unwrap_or(now));
        self.loading_since = seen.loading.into_iter().map(since).collect();
        self.polled_at = Some(now);
        self.silent = seen.silent;
        self.unseen = seen.unseen;
    }

    /// Whether the verdict lacks evidence that more polls will bring.
    pub(super) fn has_open_question(&self, restarts: &RestartPeriods, now: Instant) -> bool {
        let (_, questions) = self.measure_coverage(restarts, now);
        questions.has_busy() || questions.has_unread() || self.is_learning()
    }

    /// Whether the baseline is still being measured, so that it is too early for a restart. False if no broker reports
    /// any offsets, because waiting would not help then.
    pub(super) fn is_learning(&self) -> bool {
        let Some(last_poll) = self.polled_at else { return true };
        let Some(first_poll) = self.began else { return false };
        let span = last_poll - first_poll;
        if span < BASELINE_MIN || self.later_polls < LATER_POLLS_MIN {
            return true;
        }
        let mut client_topics = self.topics.iter().filter(|(name, _)| !is_internal_topic(name));
        span < BASELINE_MAX && client_topics.any(|(_, topic)| topic.is_undecided())
    }

    pub(super) fn judge(
        &self,
        roll: RollPosition,
        restarts: &RestartPeriods,
        accepted: &AcceptedFindings,
        now: Instant,
    ) -> ClientVerdict {
        let mut verdict = ClientVerdict {
            broker: roll.latest,
            is_compared: self.began.is_some_and(|began| restarts.last_end().is_some_and(|end| began < end)),
            is_restarting: restarts.is_under_way(),
            unseen: self.unseen.clone(),
            ..ClientVerdict::default()
        };
        let (coverage, questions) = self.measure_coverage(restarts, now);
        verdict.coverage = coverage;

        let mut unseen_transactions = Vec::new();
        if verdict.is_restarting {
            verdict.awaited.push(AwaitedEvidence::RestartEnd);
        } else if roll.has_remaining && self.is_learning() {
            verdict.awaited.push(AwaitedEvidence::Baseline);
        } else if verdict.is_compared && self.polled_at < restarts.last_end() {
            verdict.awaited.push(AwaitedEvidence::FirstQuery);
        } else if verdict.is_compared
            && let Some(id) = roll.latest.filter(|id| self.silent.contains(id))
            && restarts.last_end().is_some_and(|end| now - end < UNSEEN_AFTER)
        {
            // Wait for the restarted broker to answer, because the name of a new pod takes a while to appear in DNS.
            verdict.awaited.push(AwaitedEvidence::BrokerAnswer(id));
        } else if roll.latest.is_some() {
            verdict.awaited.extend(questions.list_awaited(restarts, now));
            unseen_transactions = self.judge_transactions(&mut verdict, restarts, accepted, now);
            self.judge_coordinators(&mut verdict, accepted, now);
        }

        let was_started_later = self.began.is_some() && !verdict.is_compared && !verdict.is_restarting;
        if roll.latest.is_some() && was_started_later {
            verdict
                .unseen
                .push("what clients did before that restart, because this controller was started later".to_owned());
        }
        if let Some(topics) = abbreviate_names(&unseen_transactions) {
            verdict.unseen.push(format!("the end of transactions in {topics}, because the brokers don't report it"));
        }

        let mut hanging = Vec::new();
        for (name, topic) in &self.topics {
            hanging.extend(topic.list_hanging_before(restarts).map(|number| format!("{name}-{number}")));
        }
        if let Some(partitions) = abbreviate_names(&hanging) {
            verdict.remarks.push(format!("a transaction has hung in {partitions} since before this controller saw a restart: `kafka-transactions.sh find-hanging` shows it, and `abort` ends it"));
        }
        verdict
    }

    /// Sorts the topics and groups by how they were used since the last restart.
    fn measure_coverage(&self, restarts: &RestartPeriods, now: Instant) -> (ClientCoverage, OpenQuestions) {
        let began = self.began.unwrap_or(now);
        let since = match restarts.last() {
            Some(restart) => restart.end.max(began),
            None => began,
        };
        let mut coverage = ClientCoverage {
            watched_seconds: (now - began).as_secs(),
            seconds_since_restart: (now - since).as_secs(),
            ..ClientCoverage::default()
        };
        let mut questions = OpenQuestions::default();
        self.sort_topics(&mut coverage, &mut questions, restarts, now);
        self.sort_groups(&mut coverage, &mut questions, restarts, now);
        (coverage, questions)
    }

    fn sort_topics(
        &self,
        coverage: &mut ClientCoverage,
        questions: &mut OpenQuestions,
        restarts: &RestartPeriods,
        now: Instant,
    ) {
        for (name, topic) in &self.topics {
            if is_internal_topic(name) {
                continue;
            }
            let usage = topic.judge_writes(restarts, now);
            if usage.is_awaited {
                questions.busy_topics.add(name);
            }
            if usage.is_written_in_kraft_mode || usage.is_written_on_zookeeper {
                for number in &usage.silent {
                    coverage.silent_partitions.add(&format!("{name}-{number}"));
                }
            }
            if usage.is_written_in_kraft_mode {
                coverage.served_topics.add(name);
            } else if usage.is_written_on_zookeeper {
                coverage.topics_on_zookeeper += 1;
            } else if usage.is_unasked {
                if topic.turn.is_new(now) {
                    continue;
                }
                coverage.unasked_topics.add(name);
                if topic.turn.is_answered() && !usage.is_awaited {
                    questions.unread_topics += 1;
                }
            } else if !usage.silent.is_empty() {
                coverage.silent_topics.add(name);
            } else if usage.has_offsets {
                coverage.idle_topics.add(name);
            }
        }
    }

    fn sort_groups(
        &self,
        coverage: &mut ClientCoverage,
        questions: &mut OpenQuestions,
        restarts: &RestartPeriods,
        now: Instant,
    ) {
        for (name, group) in &self.groups {
            let is_awaited = group.commits.is_awaited(restarts, now) && !group.is_deserted();
            if is_awaited {
                questions.busy_groups.add(name);
            }
            let progress = group.judge_progress(restarts, self.has_missed_restarts, now);
            if progress == GroupProgress::Undecided {
                coverage.undecided_groups.add(name);
            }
            match group.commits.judge(restarts) {
                _ if progress == GroupProgress::Stalled => coverage.stalled_groups.add(name),
                _ if progress == GroupProgress::PartlyStuck => coverage.partly_stuck_groups.add(name),
                OffsetUsage::Idle => coverage.idle_groups.add(name),
                OffsetUsage::InUse if group.is_in_kraft_mode => coverage.served_groups.add(name),
                OffsetUsage::InUse => coverage.groups_on_zookeeper += 1,
                OffsetUsage::Silent if group.has_members() => coverage.silent_groups.add(name),
                OffsetUsage::Silent => coverage.empty_groups.add(name),
                OffsetUsage::NotAsked if group.turn.is_new(now) => {}
                OffsetUsage::NotAsked => {
                    coverage.unasked_groups.add(name);
                    if group.is_answered() && !is_awaited {
                        questions.unread_groups += 1;
                    }
                }
            }
        }
    }

    /// Adds to the verdict the transactions that hang, or may hang. Returns the topics for which the brokers don't
    /// report that.
    fn judge_transactions(
        &self,
        verdict: &mut ClientVerdict,
        restarts: &RestartPeriods,
        accepted: &AcceptedFindings,
        now: Instant,
    ) -> Vec<String> {
        let mut awaited = NameSample::default();
        let mut unseen = Vec::new();
        for (name, topic) in &self.topics {
            let (state, held) = topic.judge_transactions(restarts, now);
            match state {
                DelayState::Harmless => {}
                _ if accepted.covers(Code::TransactionHangs, name) => {}
                DelayState::Unseen => unseen.push(excerpt(name).to_owned()),
                DelayState::Awaited => awaited.add(name),
                DelayState::Stopped(time) => {
                    let partitions =
                        abbreviate_names(&Vec::from_iter(held.iter().map(|number| format!("{name}-{number}"))))
                            .unwrap_or_default();
                    let seconds = time.as_secs();
                    let cause = format!(
                        "a transaction in {partitions} has not ended for {seconds} s, so read_committed consumers get \
                         nothing after it"
                    );
                    verdict.faults.push(ClientFault { accept: Acceptance::new(Code::TransactionHangs, name), cause });
                }
            }
        }
        if awaited.count > 0 {
            verdict.awaited.push(AwaitedEvidence::TransactionEnd(awaited));
        }
        unseen
    }

    /// Adds the brokers that are loading their groups or transactions.
    fn judge_coordinators(&self, verdict: &mut ClientVerdict, accepted: &AcceptedFindings, now: Instant) {
        let mut awaited = Vec::new();
        for (id, since) in &self.loading_since {
            if accepted.covers(Code::CoordinatorLoading, id) {
                continue;
            }
            let time = now - *since;
            if time < LOADED_WITHIN {
                awaited.push(*id);
                continue;
            }
            let seconds = time.as_secs();
            let cause = format!(
                "broker {id} has been loading its groups or transactions for {seconds} s, and serves none of those meanwhile"
            );
            verdict.faults.push(ClientFault { accept: Acceptance::new(Code::CoordinatorLoading, id), cause });
        }
        if !awaited.is_empty() {
            verdict.awaited.push(AwaitedEvidence::CoordinatorLoading(awaited));
        }
    }
}

fn is_internal_topic(name: &str) -> bool {
    INTERNAL_TOPICS.contains(&name)
}

/// Joins the first few names for a sentence; `None` if there are none.
fn abbreviate_names(names: &[String]) -> Option<String> {
    if names.is_empty() {
        return None;
    }
    Some(abbreviate_list(names, NAMED_MAX, names.len()))
}
