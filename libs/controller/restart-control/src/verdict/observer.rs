//! Keeps asking the brokers what their clients do, from the takeover until the finalization.

mod broker_line;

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

use self::broker_line::{BrokerLine, DeniedNames};
use super::requests::PartitionsByTopic;
use super::topics::{PATIENCE, TransactionStatus};
use super::watch::{ClientWatch, ClusterActivity, RollPosition};
use crate::periods::RestartPeriods;
use crate::roll::{BrokerRun, LeadershipKeeper};

/// The pause between two polls is `PAUSE_TIMES` times as long as the last poll took, up to `PAUSE_MAX`. It is at least
/// `SHORT_PAUSE` while a verdict or the baseline is awaited, and at least `LONG_PAUSE` at other times.
const SHORT_PAUSE: Duration = Duration::from_secs(1);
const LONG_PAUSE: Duration = Duration::from_secs(10);
const PAUSE_TIMES: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The longest pause while a restart waits for the baseline.
const LEARNING_PAUSE_MAX: Duration = Duration::from_secs(3);
const TICK: Duration = Duration::from_millis(250);

/// For how long after a restart a verdict is due.
const JUDGED_WITHIN: Duration = Duration::from_secs(150);

/// The most partitions that are watched. Topics are taken whole, in the order of their ids, which are random.
const WATCHED_MAX: usize = 50_000;

type BrokerLines = BTreeMap<NodeId, BrokerLine>;

/// The `ClientWatch` of one controller. Every controller has its own, so that the next leader has a baseline too.
pub struct ClientObserver {
    log: Arc<dyn MetadataLog>,
    leadership: Arc<LeadershipKeeper>,
    security: ChannelSecurity,
    inter_broker_listener: String,
    watch: Mutex<ClientWatch>,
}

fn read_clock() -> i64 {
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
            let is_due = verdict.is_compared && verdict.faults.is_empty() && !verdict.awaited.is_empty();
            if !is_due || Instant::now() > deadline {
                return verdict;
            }
            sleep(TICK).await;
        }
    }

    /// Runs until it is dropped.
    pub async fn run(self: Arc<Self>) {
        let mut lines = BrokerLines::new();
        let mut denied = DeniedNames::default();
        // When the last poll ended, and how long it took.
        let mut last = None::<(Instant, Duration)>;
        loop {
            sleep(TICK).await;
            if self.log.image().zk_migration_state() != ZkMigrationState::Migration {
                lines.clear();
                continue;
            }
            let restarts = self.leadership.read_periods();
            let began = Instant::now();
            let (shortest, longest) = match restarts.last_end() {
                _ if self.watch.lock().is_learning() => (SHORT_PAUSE, LEARNING_PAUSE_MAX),
                Some(end) if began - end < JUDGED_WITHIN => (SHORT_PAUSE, PAUSE_MAX),
                _ => (LONG_PAUSE, PAUSE_MAX),
            };
            let pause = |took: Duration| (took * PAUSE_TIMES).clamp(shortest, longest);
            // Poll at once if a restart has ended since the last poll began. That poll may have been slow because a
            // broker hung, and the long pause after it must not delay the verdict.
            let is_due =
                last.is_none_or(|(end, took)| began - end >= pause(took) || restarts.last_end() > Some(end - took));
            if is_due {
                self.poll(&mut lines, &mut denied, &restarts, began).await;
                last = Some((Instant::now(), began.elapsed()));
            }
        }
    }

    async fn poll(&self, lines: &mut BrokerLines, denied: &mut DeniedNames, restarts: &RestartPeriods, now: Instant) {
        let image = self.log.image();
        let (watched, mut by_leader) = choose_partitions(&image);
        lines.retain(|id, line| {
            image.cluster().broker(*id).is_some_and(|broker| !broker.fenced && BrokerRun::of(broker) == line.run)
        });
        for (id, broker) in image.cluster().brokers().filter(|(_, broker)| !broker.fenced) {
            if let Some(endpoint) = broker.endpoints.get(&self.inter_broker_listener) {
                lines.entry(id).or_insert_with(|| BrokerLine::new(broker, endpoint, &self.security));
            }
        }

        denied.forget_old(now);
        let is_judging = restarts.last_end().is_some_and(|end| now - end < JUDGED_WITHIN);
        let active_groups = &self.watch.lock().list_active_groups();
        let reads = lines.iter_mut().map(|(id, line)| {
            let partitions = by_leader.remove(id).unwrap_or_default();
            let denied = &*denied;
            async move { (*id, line.read_activity(partitions, denied, active_groups, is_judging).await) }
        });
        let answers = join_all(reads).await;

        let mut seen =
            ClusterActivity { has_all_groups: image.cluster().brokers().count() == lines.len(), ..Default::default() };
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
        for (id, line) in lines.iter() {
            if let Some(why) = line.find_lasting_failure() {
                silent.entry(why).or_default().push(id);
            }
        }
        for (why, ids) in &silent {
            seen.unseen.push(format!("the clients of broker {} ({why})", abbreviate_list(ids, 3, ids.len())));
        }
        seen.unseen.extend(denied.describe());
        if image.topics().partition_count() > WATCHED_MAX {
            seen.unseen.push(format!("the topics beyond a sample with {WATCHED_MAX} partitions"));
        }

        self.watch.lock().note(seen, |name| watched.contains(name) && !denied.has_topic(name), now, restarts);
        if !restarts.is_under_way() {
            self.examine_transactions(lines, image.cluster().brokers().count()).await;
        }
    }

    /// Asks the coordinators about transactions that have been open for long, if there are any.
    async fn examine_transactions(&self, lines: &mut BrokerLines, brokers: usize) {
        let now = Instant::now();
        if !self.watch.lock().topics.values().any(|topic| topic.has_unexamined_transaction(now)) {
            return;
        }
        // These transactions have been open for `PATIENCE`. Asking for half that age allows for clocks that differ.
        let began_before = read_clock() - i64::try_from(PATIENCE.as_millis() / 2).unwrap_or_default();
        let asked = lines.values_mut().map(|line| line.list_partitions_in_transactions(began_before));
        let answers = Vec::from_iter(join_all(asked).await.into_iter().flatten());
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
