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
/// at least `SHORT_PAUSE` while a verdict or the baseline is awaited, and at least `LONG_PAUSE` at other times.
const SHORT_PAUSE: Duration = Duration::from_secs(1);
const LONG_PAUSE: Duration = Duration::from_secs(10);
const PAUSE_FACTOR: u32 = 10;
const POLL_PAUSE_MAX: Duration = Duration::from_secs(30);
/// The longest pause while a restart waits for the baseline.
const LEARNING_PAUSE_MAX: Duration = Duration::from_secs(3);
/// How often the observer checks whether a poll is due, or whether an awaited verdict is known.
const TICK: Duration = Duration::from_millis(250);

/// For how long after a restart a verdict is due.
const JUDGED_WITHIN: Duration = Duration::from_secs(150);

/// The most partitions that are watched. Topics are taken whole, in the order of their ids, which are random.
const WATCHED_MAX: usize = 50_000;

/// How many brokers, topics or groups a sentence names.
const NAMED_MAX: usize = 3;

type BrokerPollers = BTreeMap<NodeId, BrokerPoller>;

/// When a poll ended, and how long it took.
#[derive(Clone, Copy)]
struct FinishedPoll {
    ended: Instant,
    took: Duration,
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

/// The topics that are watched, and the partitions of these by leader.
fn choose_partitions(image: &MetadataImage) -> (BTreeSet<Arc<str>>, BTreeMap<NodeId, PartitionsByTopic>) {
    let proof_topic_ids = BTreeSet::from_iter(proof_topics(image));
    let mut count = 0;
    let mut watched = BTreeSet::new();
    let mut by_leader = BTreeMap::<_, PartitionsByTopic>::new();
    for (id, name) in image.topics().iter().filter(|(id, _)| !proof_topic_ids.contains(id)) {
        if count >= WATCHED_MAX {
            break;
        }
        watched.insert(Arc::clone(name));
        for (number, partition) in image.topics().partitions(id) {
            count += 1;
            if let Some(leader) = partition.leader {
                by_leader.entry(leader).or_default().entry(Arc::clone(name)).or_default().push(number);
            }
        }
    }
    (watched, by_leader)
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
        self.watch.lock().judge(
            RollPosition { latest, has_remaining: !remaining.is_empty() },
            &restarts,
            accepted,
            Instant::now(),
        )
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
            if self.is_poll_due(last_poll, &restarts, began) {
                self.poll(&mut pollers, &mut denied, &restarts, began).await;
                last_poll = Some(FinishedPoll { ended: Instant::now(), took: began.elapsed() });
            }
        }
    }

    fn is_poll_due(&self, last_poll: Option<FinishedPoll>, restarts: &RestartPeriods, now: Instant) -> bool {
        let is_learning = self.watch.lock().is_learning();
        let Some(FinishedPoll { ended, took }) = last_poll else { return true };

        let is_judging = restarts.last_end().is_some_and(|end| now - end < JUDGED_WITHIN);
        let shortest = if is_learning || is_judging { SHORT_PAUSE } else { LONG_PAUSE };
        let longest = if is_learning { LEARNING_PAUSE_MAX } else { POLL_PAUSE_MAX };
        let pause = (took * PAUSE_FACTOR).clamp(shortest, longest);
        if now - ended >= pause {
            return true;
        }

        // Poll at once if a restart has ended since the last poll began. That poll may have been slow because a broker
        // hung, and the long pause after it must not delay the verdict.
        restarts.last_end().is_some_and(|end| end > ended - took)
    }

    async fn poll(
        &self,
        pollers: &mut BrokerPollers,
        denied: &mut DeniedNames,
        restarts: &RestartPeriods,
        now: Instant,
    ) {
        let image = self.log.image();
        let (watched, mut by_leader) = choose_partitions(&image);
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
        let active_groups = &self.watch.lock().list_active_groups();
        let reads = pollers.iter_mut().map(|(id, poller)| {
            let partitions = by_leader.remove(id).unwrap_or_default();
            let denied = &*denied;
            async move { (*id, poller.read_activity(partitions, denied, active_groups, is_judging).await) }
        });
        let answers = join_all(reads).await;

        let mut seen = ClusterActivity {
            has_all_groups: image.cluster().brokers().count() == pollers.len(),
            ..Default::default()
        };
        for (id, answer) in answers {
            match answer {
                Some(answer) => answer.add_to(id, &mut seen, denied),
                None => {
                    seen.has_all_groups = false;
                    seen.silent.insert(id);
                }
            }
        }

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
        if image.topics().partition_count() > WATCHED_MAX {
            seen.unseen.push(format!("the topics beyond a sample with {WATCHED_MAX} partitions"));
        }

        self.watch.lock().note(seen, |name| watched.contains(name) && !denied.has_topic(name), now, restarts);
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
