//! Keeps asking the brokers what their clients do, from the takeover until the finalization.

mod broker_poller;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use control_protocol::verdict::ClientVerdict;
use diagnostics::AcceptedFindings;
use futures::future::join_all;
use kafka_wire::client::ChannelSecurity;
use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::{NodeId, PartitionId, TimestampMs};
use metadata_core::image::MetadataImage;
use metadata_core::log::MetadataLog;
use metadata_core::proof_topics::proof_topics;
use metadata_core::record::ZkMigrationState;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use self::broker_poller::{BrokerPoller, DeniedNames};
use super::requests::PartitionsByTopic;
use super::topics::{OVERDUE_AFTER, TransactionStatus};
use super::watch::{ClientWatch, ClusterActivity, RollPosition};
use crate::periods::RestartPeriods;
use crate::roll::{BrokerRun, LeadershipKeeper};

/// The pause between two polls is `PAUSE_FACTOR` times as long as the last poll took, up to `POLL_PAUSE_MAX`. It is
/// at least `SHORT_PAUSE` while a verdict is due, and at least `LONG_PAUSE` at other times.
const SHORT_PAUSE: Duration = Duration::from_secs(1);
const LONG_PAUSE: Duration = Duration::from_secs(10);
const PAUSE_FACTOR: u32 = 10;
const POLL_PAUSE_MAX: Duration = Duration::from_secs(30);
/// While evidence is missing, the pause is only as long as the last poll took, from `SHORT_PAUSE` up to this.
const URGENT_PAUSE_MAX: Duration = Duration::from_secs(3);
/// How often the observer checks whether a poll is due, or whether an awaited verdict is known.
const TICK: Duration = Duration::from_millis(250);

/// For how long after a restart a verdict is due.
const JUDGED_WITHIN: Duration = Duration::from_secs(150);

/// How many brokers, topics or groups a sentence names.
const NAMED_MAX: usize = 3;

type BrokerPollers = BTreeMap<NodeId, BrokerPoller>;

/// When a poll ended, and how long it took.
#[derive(Clone, Copy)]
struct FinishedPoll {
    ended: Instant,
    took: Duration,
    /// Whether the verdict still lacked evidence afterwards.
    has_open_question: bool,
}

impl FinishedPoll {
    fn is_next_due(self, restarts: &RestartPeriods, now: Instant) -> bool {
        let is_judging = restarts.last_end().is_some_and(|end| now - end < JUDGED_WITHIN);
        let shortest = if is_judging { SHORT_PAUSE } else { LONG_PAUSE };
        let pause = if self.has_open_question {
            self.took.clamp(SHORT_PAUSE, URGENT_PAUSE_MAX)
        } else {
            (self.took * PAUSE_FACTOR).clamp(shortest, POLL_PAUSE_MAX)
        };
        if now - self.ended >= pause {
            return true;
        }

        // Poll at once if a restart has ended since the last poll began. That poll may have been slow because a broker
        // hung, and the long pause after it must not delay the verdict.
        restarts.last_end().is_some_and(|end| end > self.ended - self.took)
    }
}

/// The `ClientWatch` of one controller. Every controller has its own, so that the next leader has a baseline too.
pub struct ClientObserver {
    log: Arc<dyn MetadataLog>,
    leadership: Arc<LeadershipKeeper>,
    security: ChannelSecurity,
    inter_broker_listener: String,
    watch: Mutex<ClientWatch>,
}

fn now_ms() -> i64 {
    TimestampMs::from(SystemTime::now()).0
}

/// The number of partitions of each topic that is watched.
fn measure_topics(image: &MetadataImage) -> BTreeMap<Arc<str>, usize> {
    let proof_topic_ids = BTreeSet::from_iter(proof_topics(image));
    let mut sizes = BTreeMap::new();
    for (id, name) in image.topics().iter().filter(|(id, _)| !proof_topic_ids.contains(id)) {
        sizes.insert(Arc::clone(name), image.topics().partitions(id).count());
    }
    sizes
}

/// The partitions of the `chosen` topics, by leader.
fn sort_by_leader(image: &MetadataImage, chosen: &BTreeSet<Arc<str>>) -> BTreeMap<NodeId, PartitionsByTopic> {
    let mut by_leader = BTreeMap::<_, PartitionsByTopic>::new();
    for (id, name) in image.topics().iter() {
        if !chosen.contains(name) {
            continue;
        }
        for (number, partition) in image.topics().partitions(id) {
            if let Some(leader) = partition.leader {
                by_leader.entry(leader).or_default().entry(Arc::clone(name)).or_default().push(number);
            }
        }
    }
    by_leader
}

impl ClientObserver {
    /// An observer that has seen nothing yet.
    pub fn new(
        log: Arc<dyn MetadataLog>,
        leadership: Arc<LeadershipKeeper>,
        security: ChannelSecurity,
        inter_broker_listener: String,
    ) -> Self {
        Self { log, leadership, security, inter_broker_listener, watch: Mutex::default() }
    }

    /// The verdict by the latest poll. After the finalization there is none.
    pub fn judge(&self, accepted: &AcceptedFindings) -> ClientVerdict {
        let restarts = self.leadership.read_periods();
        let image = self.log.image();
        if image.zk_migration_state() != ZkMigrationState::Migration {
            return ClientVerdict::default();
        }
        let (remaining, migrated): (Vec<_>, Vec<_>) =
            image.cluster().brokers().partition(|(_, broker)| broker.is_migrating_zk_broker);
        // In KRaft mode the broker epoch is an offset of the log, so the highest one belongs to the latest start.
        let latest = migrated.iter().max_by_key(|(_, broker)| broker.epoch).map(|(id, _)| *id);
        let roll = RollPosition { latest, has_remaining: !remaining.is_empty() };
        let watch = self.watch.lock();
        let mut verdict = watch.judge(roll, &restarts, accepted, Instant::now());
        // The image decides which brokers count, because a controller that has just started has polled none.
        for (id, broker) in image.cluster().brokers() {
            if !broker.fenced && !watch.listed_by.contains(&id) {
                verdict.coverage.unasked_brokers.add(&id.to_string());
            }
        }
        verdict
    }

    /// The verdict on the last restart once it is known, or as it stands after a few minutes.
    pub async fn await_verdict(&self, accepted: &AcceptedFindings) -> ClientVerdict {
        let deadline = Instant::now() + JUDGED_WITHIN;
        loop {
            let verdict = self.judge(accepted);
            let is_pending = verdict.is_compared && verdict.faults.is_empty() && !verdict.awaited.is_empty();
            if !is_pending || Instant::now() > deadline {
                return verdict;
            }
            sleep(TICK).await;
        }
    }

    /// Keeps polling the brokers during dual-write. Runs until it is dropped.
    pub async fn run(self: Arc<Self>) {
        let mut pollers = BrokerPollers::new();
        let mut denied = DeniedNames::default();
        let mut last_poll: Option<FinishedPoll> = None;
        loop {
            sleep(TICK).await;
            if self.log.image().zk_migration_state() != ZkMigrationState::Migration {
                pollers.clear();
                continue;
            }

            let restarts = self.leadership.read_periods();
            let began = Instant::now();
            if last_poll.is_none_or(|poll| poll.is_next_due(&restarts, began)) {
                self.poll(&mut pollers, &mut denied, &restarts, began).await;
                let ended = Instant::now();
                let has_open_question = self.watch.lock().has_open_question(&restarts, ended);
                last_poll = Some(FinishedPoll { ended, took: ended - began, has_open_question });
            }
        }
    }

    async fn poll(
        &self,
        pollers: &mut BrokerPollers,
        denied: &mut DeniedNames,
        restarts: &RestartPeriods,
        now: Instant,
    ) {
        let image = self.log.image();
        let sizes = measure_topics(&image);
        let chosen = self.watch.lock().choose_topics(&sizes, now);
        let mut by_leader = sort_by_leader(&image, &chosen);
        pollers.retain(|id, poller| {
            image.cluster().broker(*id).is_some_and(|broker| !broker.fenced && BrokerRun::of(broker) == poller.run)
        });
        for (id, broker) in image.cluster().brokers().filter(|(_, broker)| !broker.fenced) {
            if let Some(endpoint) = broker.endpoints.get(&self.inter_broker_listener) {
                pollers.entry(id).or_insert_with(|| BrokerPoller::new(broker, endpoint, &self.security));
            }
        }

        denied.forget_old(now);
        let is_judging = restarts.last_end().is_some_and(|end| now - end < JUDGED_WITHIN);
        let watch = &self.watch;
        let reads = pollers.iter_mut().map(|(id, poller)| {
            let partitions = by_leader.remove(id).unwrap_or_default();
            let denied = &*denied;
            async move { (*id, poller.read_activity(partitions, denied, watch, is_judging).await) }
        });
        let answers = join_all(reads).await;

        let mut seen = ClusterActivity::default();
        for (id, answer) in answers {
            match answer {
                Some(answer) => answer.add_to(id, &mut seen, denied),
                None => _ = seen.silent.insert(id),
            }
        }
        let has_all_groups =
            image.cluster().brokers().all(|(id, broker)| broker.fenced || seen.listed_by.contains(&id));
        seen.has_all_groups = has_all_groups;

        let mut silent = BTreeMap::<_, Vec<_>>::new();
        for (id, poller) in pollers.iter() {
            if let Some(why) = poller.find_lasting_failure() {
                silent.entry(why).or_default().push(id);
            }
        }
        for (why, ids) in &silent {
            seen.unseen.push(format!("the clients of broker {} ({why})", abbreviate_list(ids, NAMED_MAX, ids.len())));
        }
        seen.unseen.extend(denied.describe());

        self.watch.lock().note(seen, now, restarts);
        if !restarts.is_under_way() {
            self.examine_transactions(pollers, image.cluster().brokers().count()).await;
        }
    }

    /// Asks the coordinators about transactions that have been open for long, if there are any.
    async fn examine_transactions(&self, pollers: &mut BrokerPollers, brokers: usize) {
        let now = Instant::now();
        if !self.watch.lock().topics.values().any(|topic| topic.has_unexamined_transaction(now)) {
            return;
        }

        // These transactions have been open for `OVERDUE_AFTER`. Asking for half that age allows for clocks that
        // differ.
        let began_before = now_ms() - i64::try_from(OVERDUE_AFTER.as_millis() / 2).unwrap_or_default();
        let asked = pollers.values_mut().map(|poller| poller.list_partitions_in_transactions(began_before));
        let answers = Vec::from_iter(join_all(asked).await.into_iter().flatten());

        // A transaction that no coordinator lists counts as abandoned only if all of them have answered.
        let others = if answers.len() == brokers { TransactionStatus::Abandoned } else { TransactionStatus::Unknown };
        let mut ongoing = BTreeMap::<Arc<str>, BTreeSet<PartitionId>>::new();
        for (topic, number) in answers.into_iter().flatten() {
            ongoing.entry(topic).or_default().insert(number);
        }
        for (name, topic) in &mut self.watch.lock().topics {
            topic.note_transactions(ongoing.get(name), others, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_poll_is_followed_by_a_long_pause_only_if_no_evidence_is_missing() {
        let ended = Instant::now();
        let restarts = RestartPeriods::default();
        for (took, has_open_question, pause) in
            [(0, false, 10), (4, false, 30), (0, true, 1), (2, true, 2), (9, true, 3)]
        {
            let poll = FinishedPoll { ended, took: Duration::from_secs(took), has_open_question };
            let due = (0..60).find(|second| poll.is_next_due(&restarts, ended + Duration::from_secs(*second)));
            assert_eq!(due, Some(pause), "after a poll of {took} s");
        }
    }
}
