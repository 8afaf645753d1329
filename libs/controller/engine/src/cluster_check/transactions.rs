//! Finds hanging transactions by their offsets alone, because Kafka 2.8 can't list its transactions.
//!
//! The first reading finds the partitions with an open transaction. The second one comes after the rest of the check,
//! and keeps those in which the same transaction is still open, and is old.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use checks::{ClusterFacts, OPEN_TRANSACTION_AGE, TransactionFacts};
use futures::future::join_all;
use kafka_wire::client::{
    BrokerConnection, ChannelSecurity, ListedOffsets, OffsetKind, PartitionName, PartitionsByTopic, list_offsets,
};
use kafka_wire::error::ChannelError;
use metadata_core::id::{NodeId, TimestampMs};
use metadata_core::image::ListenerEndpoint;
use tokio::time::{Instant, sleep_until};

use super::broker_query::{ask_at_any_listener, limit_time};

/// The minimum time between the two readings if a transaction looks old. Producers may set old timestamps themselves,
/// as Kafka Streams does, and then only a moving offset shows that their transactions do end.
const READINGS_APART: Duration = Duration::from_secs(10);

/// The offsets at which open transactions begin.
type OpenTransactions = BTreeMap<PartitionName, i64>;

/// What the partitions' leaders have reported in the first reading.
pub(super) struct FirstReading {
    ended_at: Instant,
    leaders: Vec<(NodeId, Result<LeaderReading, ChannelError>)>,
}

struct LeaderReading {
    endpoint: ListenerEndpoint,
    read_at: SystemTime,
    open: OpenTransactions,
    /// The topics of partitions for which it gave no offsets.
    unread_topics: BTreeSet<Arc<str>>,
}

impl FirstReading {
    /// Takes the first reading. Brokers whose settings could not be read are skipped, because there is already a
    /// finding for them.
    pub(super) async fn take(facts: &ClusterFacts, security: &ChannelSecurity) -> Self {
        let reading = list_partitions_by_leader(facts).into_iter().map(async |(id, partitions)| {
            let answer = ask_at_any_listener(facts, id, |endpoint| read_leader(endpoint, security, &partitions)).await;
            (id, answer)
        });
        let leaders = join_all(reading).await;
        Self { ended_at: Instant::now(), leaders }
    }

    /// Takes the second reading. It asks nothing if no transaction was open.
    pub(super) async fn confirm(self, security: &ChannelSecurity) -> TransactionFacts {
        let not_before = self.ended_at + READINGS_APART;
        let reading = self.leaders.into_iter().map(async |(id, first)| match first {
            Ok(first) => (id, find_stuck(&first, security, not_before).await, first.unread_topics),
            Err(reason) => (id, Err(reason), BTreeSet::new()),
        });
        let mut facts = TransactionFacts::default();
        for (id, stuck, unread_topics) in join_all(reading).await {
            facts.unread_topics.extend(unread_topics);
            match stuck {
                Ok(stuck) => facts.stuck.extend(stuck),
                Err(reason) => _ = facts.unread_brokers.insert(id, reason.to_string()),
            }
        }
        facts
    }
}

fn list_partitions_by_leader(facts: &ClusterFacts) -> BTreeMap<NodeId, PartitionsByTopic> {
    let mut by_leader = BTreeMap::<NodeId, PartitionsByTopic>::new();
    let Some(image) = &facts.image else { return by_leader };
    for (name, topic) in image.topics().iter_by_name() {
        for (number, partition) in image.topics().partitions(topic) {
            if let Some(leader) = partition.leader
                && facts.brokers.settings.contains_key(&leader)
            {
                by_leader.entry(leader).or_default().entry(Arc::clone(name)).or_default().push(number);
            }
        }
    }
    by_leader
}

async fn read_leader(
    endpoint: ListenerEndpoint,
    security: &ChannelSecurity,
    partitions: &PartitionsByTopic,
) -> Result<LeaderReading, ChannelError> {
    let mut broker = BrokerConnection::open(&endpoint, security, NodeId::NONE).await?;
    // The high watermarks are read first, so that a message that arrives in between does not look like an open
    // transaction.
    let high_watermarks = list_offsets(&mut broker, partitions, OffsetKind::HighWatermark).await?;
    let last_stable = list_offsets(&mut broker, partitions, OffsetKind::LastStable).await?;

    let mut reading = LeaderReading {
        endpoint,
        read_at: SystemTime::now(),
        open: OpenTransactions::new(),
        unread_topics: BTreeSet::new(),
    };
    for (topic, numbers) in partitions {
        for number in numbers {
            let name = (Arc::clone(topic), *number);
            match (offset_of(&last_stable, &name), offset_of(&high_watermarks, &name)) {
                (Some(stable), Some(end)) if stable < end => _ = reading.open.insert(name, stable),
                (Some(_), Some(_)) => {}
                _ => _ = reading.unread_topics.insert(name.0),
            }
        }
    }
    Ok(reading)
}

/// The transactions of the first reading that are old, and still open at `not_before`.
async fn find_stuck(
    first: &LeaderReading,
    security: &ChannelSecurity,
    not_before: Instant,
) -> Result<OpenTransactions, ChannelError> {
    let mut open = first.open.clone();
    if open.is_empty() {
        return Ok(open);
    }

    let mut broker = limit_time(BrokerConnection::open(&first.endpoint, security, NodeId::NONE)).await?;
    let recently = TimestampMs::from(first.read_at - OPEN_TRANSACTION_AGE).0;
    let first_recent = ask_about(&mut broker, &open, OffsetKind::FirstSince(recently)).await?;
    keep_old(&mut open, &first_recent);

    // Check once right away, because the transactions have usually all ended by now, and then there is no need to
    // wait.
    for at in [Instant::now(), not_before] {
        if open.is_empty() {
            break;
        }
        sleep_until(at).await;
        let last_stable = ask_about(&mut broker, &open, OffsetKind::LastStable).await?;
        keep_unmoved(&mut open, &last_stable);
    }
    Ok(open)
}

/// Keeps the old transactions: those that began before their partition's first recent message, or whose partition has
/// none.
fn keep_old(open: &mut OpenTransactions, first_recent: &ListedOffsets) {
    open.retain(|name, start| offset_of(first_recent, name).is_none_or(|recent| recent > *start));
}

/// Keeps the transactions whose last stable offset has not moved. A partition without an answer stays, because its
/// transaction was not seen to end.
fn keep_unmoved(open: &mut OpenTransactions, last_stable: &ListedOffsets) {
    open.retain(|name, start| offset_of(last_stable, name).is_none_or(|now| now == *start));
}

fn offset_of(listed: &ListedOffsets, name: &PartitionName) -> Option<i64> {
    listed.offsets.get(name).map(|(offset, _)| *offset)
}

async fn ask_about(
    broker: &mut BrokerConnection,
    open: &OpenTransactions,
    kind: OffsetKind,
) -> Result<ListedOffsets, ChannelError> {
    let mut partitions = PartitionsByTopic::new();
    for (topic, number) in open.keys() {
        partitions.entry(Arc::clone(topic)).or_default().push(*number);
    }
    limit_time(list_offsets(broker, &partitions, kind)).await
}

#[cfg(test)]
mod tests {
    use metadata_core::id::PartitionId;

    use super::*;

    #[test]
    fn only_a_transaction_that_is_old_and_stays_open_is_stuck() {
        // A transaction begins at offset 10. Then come the first recent offset, and the later last stable one.
        let rows = [
            ("nothing was written since", None, Some(10), true),
            ("others write after it", Some(11), Some(10), true),
            ("its leader no longer answers", Some(11), None, true),
            ("it has just begun", Some(10), Some(10), false),
            ("it has begun after a recent message", Some(4), Some(10), false),
            ("it has old timestamps, and ends", None, Some(12), false),
        ];
        let name: PartitionName = ("orders".into(), PartitionId(0));
        let listed = |offset: Option<i64>| ListedOffsets {
            offsets: offset.into_iter().map(|offset| (name.clone(), (offset, -1))).collect(),
            denied: Vec::new(),
        };
        for (case, first_recent, last_stable, is_stuck) in rows {
            let mut open = OpenTransactions::from([(name.clone(), 10)]);
            keep_old(&mut open, &listed(first_recent));
            keep_unmoved(&mut open, &listed(last_stable));
            assert_eq!(open.contains_key(&name), is_stuck, "{case}");
        }
    }
}
