//! Finds which brokers may be restarted now, from the metadata alone.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use checks::{MinInSync, list_throttled_topics, without_spare_replica};
use control_protocol::roll::{NAMED_MAX, RollQuestion, RollReport, UnavailablePartitions, format_partition_sample};
use decisions::trigger_alter_partition::undeleted_topics;
use diagnostics::Code;
use metadata_core::id::{NodeId, PartitionId};
use metadata_core::image::{MetadataImage, TopicPartition};
use metadata_core::message_code::MessageCode;

use super::restarts::{ListenerStatus, MessageRetention};
use super::schedule::choose_restart_group;

/// Judges the present metadata. `alive` are the brokers in `/brokers/ids`.
pub fn report_roll(
    image: &MetadataImage,
    alive: impl IntoIterator<Item = NodeId>,
    question: &RollQuestion,
) -> RollReport {
    report_roll_leaving_out(image, alive, question, &BTreeSet::new())
}

/// The same after a `takeover` that has left brokers out. One of them that is gone, and whose replicas were moved away,
/// is no longer waited for. It can't be unregistered yet, because only a broker in KRaft mode forwards that
/// request.
pub fn report_roll_leaving_out(
    image: &MetadataImage,
    alive: impl IntoIterator<Item = NodeId>,
    question: &RollQuestion,
    left_out: &BTreeSet<i32>,
) -> RollReport {
    let min_in_sync = MinInSync::of(image, question.min_in_sync);
    let alive: BTreeSet<NodeId> = alive.into_iter().collect();
    let with_replicas: BTreeSet<NodeId> = image.topics().tally().brokers().collect();
    let is_retired = |id: &NodeId| left_out.contains(&id.0) && !alive.contains(id) && !with_replicas.contains(id);
    let brokers =
        || image.cluster().brokers().filter(|(id, broker)| !(broker.is_migrating_zk_broker && is_retired(id)));
    let registered: BTreeSet<NodeId> = brokers().map(|(id, _)| id).collect();
    let not_registered: BTreeSet<NodeId> = alive.difference(&registered).copied().collect();
    let (old, new): (Vec<_>, Vec<_>) = brokers().partition(|(_, broker)| broker.is_migrating_zk_broker);
    let mut partitions = BlockingPartitions::of(image, question);
    // A broker that was down from the beginning was never registered.
    let mut away: BTreeSet<NodeId> = &(&with_replicas - &registered) - &alive;
    let mut waiting_for: Vec<String> =
        away.iter().map(|id| format!("broker {id} has replicas, and is not running")).collect();
    let remaining: BTreeSet<NodeId> = old.iter().map(|(id, _)| *id).chain(away.iter().copied()).collect();
    away.extend(old.iter().filter(|(id, broker)| broker.fenced && !alive.contains(id)).map(|(id, _)| *id));
    waiting_for.extend(brokers().filter_map(|(id, broker)| match (broker.fenced, broker.in_controlled_shutdown) {
        (true, _) => Some(format!("broker {id} is not back yet")),
        (false, true) => Some(format!("broker {id} is shutting down")),
        // It is about to be fenced.
        _ if broker.is_migrating_zk_broker && !alive.contains(&id) => {
            Some(format!("broker {id} has left /brokers/ids"))
        }
        (false, false) => None,
    }));
    if registered.is_empty() && waiting_for.is_empty() {
        waiting_for.push("no broker is registered".to_owned());
    }
    waiting_for.extend(partitions.unsettled());
    // A broker that is down when one is deleted would keep its directory.
    waiting_for.extend(undeleted_topics(image));
    let unavailable = remaining.iter().filter_map(|id| {
        let PartitionSample { count, named } = partitions.by_broker.remove(id)?;
        Some(UnavailablePartitions { broker: id.0, count, partitions: named })
    });
    let unavailable: Vec<_> = unavailable.collect();
    let ids = |ids: &BTreeSet<NodeId>| ids.iter().map(|id| id.0).collect::<Vec<_>>();
    let without: BTreeSet<i32> = unavailable.iter().map(|partitions| partitions.broker).collect();
    let mut ready = if waiting_for.is_empty() { ids(&remaining) } else { Vec::new() };
    ready.retain(|id| !without.contains(id));
    let meant: Vec<i32> = ready.iter().copied().filter(|id| question.is_about(*id)).collect();
    let rack = |id: i32| image.cluster().broker(NodeId(id)).and_then(|broker| broker.rack.as_deref());
    let together = choose_restart_group(image, rack, &min_in_sync, &meant, question.at_once);
    let mut out_of_sync = &list_lagging_brokers(image) | &away;
    out_of_sync.extend(brokers().filter(|(_, it)| it.fenced || it.in_controlled_shutdown).map(|(id, _)| id));
    RollReport {
        out_of_sync: ids(&out_of_sync),
        in_kraft_mode: new.iter().map(|(id, _)| id.0).collect(),
        remaining: ids(&remaining),
        serving: brokers().filter(|(_, broker)| !broker.fenced).map(|(id, _)| id.0).collect(),
        away: ids(&away),
        not_registered: ids(&not_registered),
        ready,
        together,
        waiting_for,
        waiting_codes: partitions
            .throttled
            .named
            .iter()
            .map(|it| MessageCode::ReplicationThrottled.about(it))
            .collect(),
        unavailable,
        ..RollReport::default()
    }
}

impl ListenerStatus {
    /// Adds how the listeners of restarted brokers answer.
    pub fn add_to(self, report: RollReport) -> RollReport {
        let Self { worse, worse_at, renewed, as_before } = self;
        RollReport { as_before, renewed, worse_at, worse: worse.clone(), ..report.with_wait_reasons(worse) }
    }
}

impl MessageRetention {
    /// Adds whether restarted brokers still have their messages.
    pub fn add_to(self, report: RollReport) -> RollReport {
        let Self { compared, unmeasured } = self;
        let (lost_at, lost) = compared.iter().filter_map(|(id, it)| Some((id.0, it.loss.clone()?))).unzip();
        let reasons = compared.into_iter().flat_map(|(_, it)| [it.loss, it.pending]).flatten().collect();
        RollReport { lost, lost_at, unmeasured, ..report.with_wait_reasons(reasons) }
    }
}

/// The brokers with a replica that is out of sync, although its partition has a leader.
pub fn list_lagging_brokers(image: &MetadataImage) -> BTreeSet<NodeId> {
    let unsettled =
        image.topics().tally().unsettled().filter_map(|it| image.topics().partition(it.topic_id, it.partition));
    let led = unsettled.filter(|it| it.leader.is_some());
    led.flat_map(|it| it.replicas.iter().copied().filter(|id| !it.isr.contains(id))).collect()
}

/// Partitions that have something in common: all are counted, and some named.
#[derive(Debug, Default)]
struct PartitionSample {
    count: usize,
    named: Vec<String>,
}

impl PartitionSample {
    fn add(&mut self, topic: &str, partition: PartitionId) {
        self.count += 1;
        if self.named.len() < NAMED_MAX {
            self.named.push(format!("{topic}-{partition}"));
        }
    }

    fn line(&self, what: &str) -> Option<String> {
        (self.count > 0).then(|| format!("{what}: {}", format_partition_sample(&self.named, self.count)))
    }
}

/// The partitions that keep brokers from being restarted.
#[derive(Debug, Default)]
struct BlockingPartitions {
    leaderless: PartitionSample,
    moving: PartitionSample,
    behind: PartitionSample,
    throttled: PartitionSample,
    /// The partitions that can't be written, or perhaps not even read, while a broker is down.
    by_broker: BTreeMap<NodeId, PartitionSample>,
}

impl BlockingPartitions {
    fn of(image: &MetadataImage, question: &RollQuestion) -> Self {
        let (topics, mut found, throttled) =
            (image.topics(), Self::default(), LazyCell::new(|| list_throttled_topics(image)));
        for TopicPartition { topic_id, partition: number } in topics.tally().unsettled() {
            let (Some(name), Some(partition)) = (topics.name(topic_id), topics.partition(topic_id, number)) else {
                continue;
            };
            let alike = match partition.leader {
                None => &mut found.leaderless,
                Some(_) if partition.is_being_reassigned() => &mut found.moving,
                Some(_) if throttled.contains_key(&**name) => &mut found.throttled,
                Some(_) => &mut found.behind,
            };
            alike.add(name, number);
        }
        let unspared = without_spare_replica(image, question.min_in_sync);
        for (name, number, partition) in
            unspared.filter(|(name, ..)| !question.accepted.covers(Code::TooFewReplicas, name))
        {
            partition.replicas.iter().for_each(|id| found.by_broker.entry(*id).or_default().add(name, number));
        }
        found
    }

    /// What a restart must wait for, a line for each reason.
    fn unsettled(&self) -> impl Iterator<Item = String> {
        let lines = [
            self.leaderless.line("partitions without a leader"),
            self.moving.line("partitions being reassigned"),
            self.behind.line("under-replicated partitions"),
            self.throttled.line("under-replicated partitions that a replication throttle slows down").map(|line| {
                format!("{line} (`kafka-configs.sh` removes it: delete the topic's configs that end in .replication.throttled.replicas)")
            }),
        ];
        lines.into_iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use control_protocol::roll::RollStage;
    use metadata_core::id::{KRaftLeaderEpoch, Offset, Position, TimestampMs, TopicId};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{
        ConfigRecord, MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord, UnregisterBrokerRecord,
    };
    use metadata_core::uuid::Uuid;

    use super::*;

    const TOPIC: TopicId = TopicId(Uuid::from_u64_pair(1, 1));

    fn broker(id: i32, migrating: bool, fenced: bool) -> MetadataRecord {
        let broker = RegisterBrokerRecord {
            broker_id: NodeId(id),
            is_migrating_zk_broker: migrating,
            fenced,
            ..Default::default()
        };
        broker.into()
    }

    fn partition(number: i32, replicas: &[i32], isr: &[i32], adding: &[i32]) -> MetadataRecord {
        let ids = |ids: &[i32]| ids.iter().copied().map(NodeId).collect::<Vec<_>>();
        let partition = PartitionRecord {
            topic_id: TOPIC,
            partition_id: PartitionId(number),
            replicas: ids(replicas),
            isr: ids(isr),
            leader: isr.first().copied().map_or(NodeId::NONE, NodeId),
            adding_replicas: ids(adding),
            ..Default::default()
        };
        partition.into()
    }

    fn at_least_in_sync(count: i32) -> MetadataRecord {
        let (resource_name, name, value) = ("t".to_owned(), "min.insync.replicas".to_owned(), Some(count.to_string()));
        ConfigRecord { resource_type: 2, resource_name, name, value, ..Default::default() }.into()
    }

    /// Broker 0 is in KRaft mode, 1 and 2 are still to be restarted.
    fn roll(changes: &[MetadataRecord]) -> RollReport {
        roll_with(changes, None)
    }

    fn roll_with(changes: &[MetadataRecord], in_files: Option<usize>) -> RollReport {
        roll_beside(&[1, 2], changes, in_files)
    }

    fn roll_beside(alive: &[i32], changes: &[MetadataRecord], in_files: Option<usize>) -> RollReport {
        roll_asked(alive, changes, &RollQuestion { min_in_sync: in_files, at_once: 9, ..RollQuestion::default() })
    }

    fn roll_asked(alive: &[i32], changes: &[MetadataRecord], question: &RollQuestion) -> RollReport {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        let topic = TopicRecord { name: "t".to_owned(), topic_id: TOPIC, ..Default::default() };
        let all = [broker(0, false, false), broker(1, true, false), broker(2, true, false), topic.into()];
        for record in all.iter().chain([&partition(0, &[0, 1, 2], &[0, 1, 2], &[])]).chain(changes) {
            delta.replay(record).expect("a record that fits");
        }
        let image = delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(9) }, TimestampMs(0));
        report_roll(&image, alive.iter().copied().map(NodeId), question)
    }

    #[test]
    fn a_topic_of_the_proof_is_waited_for_and_needs_no_spare_replica() {
        let (name, topic_id) = ("__zk2kraft_proof_1".to_owned(), TopicId(Uuid::from_u64_pair(1, 2)));
        let (replicas, leader) = (vec![NodeId(1), NodeId(2)], NodeId(1));
        let partition = PartitionRecord { topic_id, isr: replicas.clone(), replicas, leader, ..Default::default() };
        let roll = roll_with(&[TopicRecord { name, topic_id, ..Default::default() }.into(), partition.into()], Some(2));
        assert_eq!(roll.unavailable, []);
        assert_eq!(roll.waiting_for, ["topic __zk2kraft_proof_1, which the proof has created, is not deleted yet"]);
    }

    #[test]
    fn a_broker_may_go_while_everybody_is_back_and_everything_in_sync() {
        type Row<'a> = (&'a str, Vec<MetadataRecord>, &'a [i32], &'a [&'a str]);
        let rows: Vec<Row<'_>> = vec![
            ("all is well", vec![], &[1, 2], &[]),
            ("the last one is not back", vec![broker(0, false, true)], &[], &["broker 0 is not back yet"]),
            ("it lags", vec![partition(0, &[0, 1, 2], &[1, 2], &[])], &[], &["under-replicated partitions: t-0"]),
            ("no leader", vec![partition(0, &[0, 1], &[], &[])], &[], &["partitions without a leader: t-0"]),
            ("a move", vec![partition(0, &[0, 1, 2], &[0, 1, 2], &[2])], &[], &["partitions being reassigned: t-0"]),
            (
                "many lag",
                (0..7).map(|at| partition(at, &[0, 1, 2], &[1], &[])).collect(),
                &[],
                &["under-replicated partitions: t-0, t-1, t-2, t-3, t-4 and 2 more"],
            ),
        ];
        for (what, changes, ready, reasons) in rows {
            let roll = roll(&changes);
            assert_eq!((roll.remaining.as_slice(), roll.ready.as_slice()), (&[1, 2][..], ready), "{what}");
            assert_eq!(roll.waiting_for, reasons, "{what}");
        }
        let done = roll(&[broker(1, false, false), broker(2, false, false)]);
        assert_eq!(done, RollReport { serving: vec![0, 1, 2], in_kraft_mode: vec![0, 1, 2], ..RollReport::default() });
    }

    #[test]
    fn a_broker_is_known_by_the_log_by_brokers_ids_or_by_its_replicas() {
        use control_protocol::roll::RollStage::{Away, InKraftMode, InZooKeeperMode, NotRegistered, Unknown};
        let unregistered: MetadataRecord = UnregisterBrokerRecord { broker_id: NodeId(2), ..Default::default() }.into();
        let alone = partition(0, &[0, 1], &[0, 1], &[]);
        type Row<'a> = (&'a str, &'a [i32], Vec<MetadataRecord>, i32, RollStage);
        let rows: Vec<Row<'_>> = vec![
            ("restarted", &[1, 2], vec![], 0, InKraftMode),
            ("restarted, and away", &[1, 2], vec![broker(0, false, true)], 0, InKraftMode),
            ("still to be restarted", &[1, 2], vec![], 1, InZooKeeperMode),
            ("stopped", &[2], vec![broker(1, true, true)], 1, Away),
            ("fenced in the log, and alive", &[1, 2], vec![broker(1, true, true)], 1, InZooKeeperMode),
            ("only in /brokers/ids", &[1, 2, 5], vec![], 5, NotRegistered),
            ("only in /brokers/ids, with replicas", &[1, 5], vec![partition(1, &[5], &[5], &[])], 5, NotRegistered),
            ("away from the beginning", &[1, 2], vec![partition(1, &[5], &[], &[])], 5, Away),
            ("unregistered, with replicas", &[1], vec![unregistered.clone()], 2, Away),
            ("unregistered", &[1], vec![alone, unregistered], 2, Unknown),
            ("never there", &[1, 2], vec![], 77, Unknown),
        ];
        for (what, alive, changes, id, expected) in rows {
            let roll = roll_beside(alive, &changes, None);
            assert_eq!((roll.stage_of(id), roll.known().contains(&id)), (expected, expected != Unknown), "{what}");
        }
    }

    #[test]
    fn what_could_not_be_written_is_told_by_the_broker() {
        let alone = roll(&[partition(1, &[1], &[1], &[])]);
        assert_eq!((alone.ready.as_slice(), alone.waiting_for.len()), (&[2][..], 0));
        assert_eq!(
            alone.unavailable[0].reason(),
            "while broker 1 is down, clients can't write to t-1, because there are too few replicas"
        );
        assert_eq!(roll(&[at_least_in_sync(2)]).ready, [1, 2]);
        let accepted = RollQuestion { accepted: "TOO_FEW_REPLICAS:t".parse().unwrap(), ..RollQuestion::default() };
        assert_eq!(roll_asked(&[1, 2], &[partition(1, &[1], &[1], &[])], &accepted).ready, [1, 2]);
        let strict = roll(&[at_least_in_sync(3)]);
        assert_eq!((strict.ready.len(), strict.unavailable.len()), (0, 2));
        assert_eq!(roll_with(&[], Some(3)), strict, "the brokers' files count too");
        assert_eq!(roll_with(&[at_least_in_sync(2)], Some(3)).ready, [1, 2], "but less than the topic's own config");
    }
}
