//! Reads all partition states, to find the highest controller epoch, to compare the znodes' versions with the
//! partition epochs of our image, and to find restarts of brokers that no state reflects.

use std::collections::BTreeMap;

use metadata_core::error::Result;
use metadata_core::give_back::PartitionsSeen;
use metadata_core::id::{NodeId, PartitionId};
use metadata_core::image::MetadataImage;

use crate::client::NodeData;
use crate::error::malformed;
use crate::read::{BulkReader, READS_PER_REQUEST};
use crate::znode::partition::PartitionState;
use crate::znode::path;

/// How many topics have their partitions listed together.
const TOPICS_PER_CHUNK: usize = 100;

/// How many partitions are named; all of them are counted.
const NAMED_MAX: usize = 20;

/// When the live brokers registered and when the role was first claimed, as transaction ids.
struct Registrations {
    brokers: BTreeMap<NodeId, i64>,
    /// `None` without a marker.
    claimed: Option<i64>,
}

impl Registrations {
    async fn read(reader: &BulkReader) -> Result<Self> {
        let names = reader.children(path::BROKER_IDS).await?;
        let ids: Vec<_> = names.iter().filter_map(|name| name.parse().ok()).map(NodeId).collect();
        let paths = ids.iter().map(|id| format!("{}/{id}", path::BROKER_IDS)).chain([path::MIGRATION.to_owned()]);
        let mut created = reader.nodes_with_stats(paths.collect()).await?.into_iter().map(|it| Some(it?.stat.czxid));
        let brokers = ids.into_iter().zip(&mut created).filter_map(|(id, czxid)| Some((id, czxid?))).collect();
        Ok(Self { brokers, claimed: created.next().flatten() })
    }

    /// The members of an ISR that have registered since transaction `written` wrote it. A sole member does not count, because
    /// no controller has another choice. Restarts before the claim were the concern of the brokers' own controller.
    fn unseen_restarts(&self, isr: &[NodeId], written: i64) -> impl Iterator<Item = NodeId> {
        let since = self.claimed.filter(|_| isr.len() > 1).map(|claimed| claimed.max(written));
        isr.iter()
            .copied()
            .filter(move |id| self.brokers.get(id).zip(since).is_some_and(|(began, since)| *began > since))
    }
}

/// Reads every partition state in ZooKeeper, including those of topics that are being deleted, because the next
/// controller reads them too. A partition without a state has no epoch yet.
pub(super) async fn look_at_partitions(reader: &BulkReader, image: &MetadataImage) -> Result<PartitionsSeen> {
    let mut seen = PartitionsSeen::default();
    let registrations = Registrations::read(reader).await?;
    let topics = reader.children(path::TOPICS).await?;
    for topics in topics.chunks(TOPICS_PER_CHUNK) {
        let listed = reader.children_of(topics.iter().map(|topic| path::partitions(topic)).collect()).await?;
        let all: Vec<(&str, PartitionId)> = topics
            .iter()
            .zip(listed)
            .flat_map(|(topic, names)| {
                let numbers = names.unwrap_or_default().into_iter().filter_map(|name| name.parse().ok());
                numbers.map(|number| (topic.as_str(), PartitionId(number)))
            })
            .collect();
        for chunk in all.chunks(READS_PER_REQUEST) {
            let paths = chunk.iter().map(|(topic, partition)| path::partition_state(topic, *partition)).collect();
            for ((topic, partition), znode) in chunk.iter().zip(reader.nodes_with_stats(paths).await?) {
                if let Some(znode) = znode {
                    look(&mut seen, image, &registrations, topic, *partition, &znode)?;
                }
            }
        }
    }
    Ok(seen)
}

fn look(
    seen: &mut PartitionsSeen,
    image: &MetadataImage,
    registrations: &Registrations,
    topic: &str,
    partition: PartitionId,
    znode: &NodeData,
) -> Result<()> {
    let state = PartitionState::decode(&znode.data)
        .map_err(|reason| malformed(reason.at(path::partition_state(topic, partition))))?;
    seen.states += 1;
    seen.epoch_max = seen.epoch_max.max(Some(state.controller_epoch));
    seen.unseen_restarts.extend(registrations.unseen_restarts(&state.isr, znode.stat.mzxid));
    let topics = image.topics();
    let Some(known) = topics.id(topic).and_then(|id| topics.partition(id, partition)) else { return Ok(()) };
    let (version, epoch) = (znode.stat.version.0, known.partition_epoch.0);
    let brokers = known.replicas.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let said = match version.cmp(&epoch) {
        std::cmp::Ordering::Equal => return Ok(()),
        std::cmp::Ordering::Greater => {
            seen.version_above += 1;
            format!(
                "{topic}-{partition}: its znode has version {version}, above its partition epoch {epoch}: restart brokers \
                 {brokers}"
            )
        }
        std::cmp::Ordering::Less => {
            seen.version_below += 1;
            format!(
                "{topic}-{partition}: its znode has version {version}, below its partition epoch {epoch}: brokers {brokers} \
                 ignore the next controller until they are restarted"
            )
        }
    };
    if seen.named.len() < NAMED_MAX {
        seen.named.push(said);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Broker 1 registered in transaction 10, brokers 2 and 3 in 50. Broker 4 is down.
    #[test]
    fn a_restart_is_unseen_if_the_isr_is_older_and_has_another_member() {
        type Row = (&'static str, Option<i64>, &'static [i32], i64, &'static [i32]);
        let rows: [Row; 8] = [
            ("the ISR is older than the restart", Some(20), &[2, 1], 30, &[2]),
            ("and older than the claim", Some(20), &[1, 2, 3], 5, &[2, 3]),
            ("a controller has written it since", Some(20), &[2, 1], 60, &[]),
            ("the restart came before the claim", Some(55), &[2, 1], 30, &[]),
            ("nothing was claimed", None, &[2, 1], 30, &[]),
            ("all members were restarted", Some(20), &[2, 3], 30, &[2, 3]),
            ("the other member is down, or in KRaft mode", Some(20), &[2, 4], 30, &[2]),
            ("it is the only member", Some(20), &[2], 30, &[]),
        ];
        for (what, claimed, isr, written, expected) in rows {
            let brokers = [(NodeId(1), 10), (NodeId(2), 50), (NodeId(3), 50)].into();
            let isr: Vec<_> = isr.iter().copied().map(NodeId).collect();
            let found: Vec<_> = Registrations { brokers, claimed }.unseen_restarts(&isr, written).collect();
            assert!(found.iter().map(|id| &id.0).eq(expected), "{what}: {found:?}");
        }
    }
}
