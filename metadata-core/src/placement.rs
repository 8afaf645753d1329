//! Chooses brokers for the replicas of new partitions. Kafka's `StripedReplicaPlacer` has the same goals, but another
//! algorithm.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::hooks::UsableBroker;
use crate::id::{NodeId, PartitionId, TopicId};
use crate::image::MetadataImage;

/// Why replicas can't be placed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PlacementError {
    /// There are fewer brokers than replicas.
    #[error("{replicas} replicas need as many brokers, and {brokers} are registered")]
    TooFewBrokers {
        /// The replication factor.
        replicas: usize,
        /// The number of brokers that can get a replica.
        brokers: usize,
    },
    /// No broker can be the leader.
    #[error("every broker is fenced")]
    AllFenced,
}

/// Places replicas on brokers: leaders evenly, followers in other racks than their leader as far as possible, and
/// fenced brokers only if there are not enough others, and never first.
#[derive(Debug, Clone)]
pub struct ReplicaPlacer {
    /// The live brokers; neighbours are in different racks.
    ring: Vec<UsableBroker>,
    /// The fenced brokers.
    fenced: Vec<UsableBroker>,
    /// Every registered broker, even one that shuts down.
    all: Vec<NodeId>,
    /// How many different racks the live brokers are in.
    racks: usize,
}

impl ReplicaPlacer {
    /// Uses the brokers of this image that [`UsableBroker::list`] returns.
    pub fn from_image(image: &MetadataImage) -> Self {
        Self::from_brokers(&UsableBroker::list(image)).with_all_brokers(image)
    }

    /// For an image that may be out of date: `live` are the brokers that run, and its other brokers count as fenced.
    pub fn from_live_brokers(image: &MetadataImage, live: &[NodeId]) -> Self {
        let others = image.cluster().brokers().map(|(id, _)| id).filter(|id| !live.contains(id));
        let usable = |id| {
            let rack = image.cluster().broker(id).and_then(|broker| broker.rack.as_deref());
            UsableBroker::new(id, rack).with_fenced(!live.contains(&id))
        };
        let brokers: Vec<_> = live.iter().copied().chain(others).map(usable).collect();
        Self::from_brokers(&brokers).with_all_brokers(image)
    }

    pub(crate) fn from_brokers(brokers: &[UsableBroker]) -> Self {
        let (fenced, live): (Vec<_>, Vec<_>) = brokers.iter().cloned().partition(UsableBroker::is_fenced);
        let racks = live.iter().map(UsableBroker::rack).collect::<BTreeSet<_>>().len();
        Self { ring: interleave_racks(&live), fenced, all: brokers.iter().map(UsableBroker::id).collect(), racks }
    }

    fn with_all_brokers(self, image: &MetadataImage) -> Self {
        Self { all: image.cluster().brokers().map(|(id, _)| id).collect(), ..self }
    }

    /// The replicas of one partition, all different, its preferred leader first. `start` differs by topic, so that the
    /// first partitions are not all placed on the same broker.
    ///
    /// # Errors
    /// There are not enough brokers, or all are fenced.
    pub fn place(&self, partition: PartitionId, start: usize, replicas: usize) -> Result<Vec<NodeId>, PlacementError> {
        let live_count = self.ring.len();
        check_broker_counts(replicas, live_count, self.fenced.len())?;

        let number = usize::try_from(partition.0).unwrap_or_default();
        let first = start.wrapping_add(number) % live_count;
        // The distance between leader and followers grows each time the leaders have gone once around the ring.
        // Otherwise all followers of one broker's partitions would be on the next broker. Within one such round the
        // distance is constant, so that followers are spread evenly too.
        let shift =
            if live_count > 1 { (start / live_count).wrapping_add(number / live_count) % (live_count - 1) } else { 0 };
        let mut rest: VecDeque<&UsableBroker> =
            (1..live_count).filter_map(|step| self.ring.get((first + step) % live_count)).collect();
        if !rest.is_empty() {
            rest.rotate_left(shift % rest.len());
        }

        let mut chosen: Vec<&UsableBroker> = self.ring.get(first).into_iter().collect();
        let mut used_racks: BTreeSet<Option<&str>> = chosen.iter().map(|candidate| candidate.rack()).collect();
        while chosen.len() < replicas {
            let in_unused_rack = rest
                .iter()
                .position(|candidate| used_racks.len() < self.racks && !used_racks.contains(&candidate.rack()));
            // Prefer a live broker in an unused rack, then any live broker, and only then a fenced one.
            let next = rest.remove(in_unused_rack.unwrap_or(0));
            let Some(candidate) = next.or_else(|| self.fenced.get(chosen.len().saturating_sub(live_count))) else {
                break;
            };
            used_racks.insert(candidate.rack());
            if used_racks.len() >= self.racks {
                // Every rack was used once, so the next round begins.
                used_racks.clear();
            }
            chosen.push(candidate);
        }
        Ok(chosen.into_iter().map(UsableBroker::id).collect())
    }

    /// Like [`Self::place`], but for a topic that can no longer be refused. Missing replicas are never added later, so
    /// if `place` fails, this takes the registered brokers in turn, whatever their state. It returns fewer than
    /// `replicas` only if fewer brokers are registered.
    pub fn place_best_effort(&self, partition: PartitionId, start: usize, replicas: usize) -> Vec<NodeId> {
        self.place(partition, start, replicas).unwrap_or_else(|_| {
            let first = start.wrapping_add(usize::try_from(partition.0).unwrap_or_default()) % self.all.len().max(1);
            self.all.iter().cycle().skip(first).take(replicas.min(self.all.len())).copied().collect()
        })
    }
}

/// Checks that a partition with this many replicas can be placed on this many live and fenced brokers.
///
/// # Errors
/// There are not enough brokers, or all are fenced.
pub fn check_broker_counts(replicas: usize, live: usize, fenced: usize) -> Result<(), PlacementError> {
    if replicas > live + fenced {
        return Err(PlacementError::TooFewBrokers { replicas, brokers: live + fenced });
    }
    if live == 0 {
        return Err(PlacementError::AllFenced);
    }
    Ok(())
}

/// Where a topic's first partition is placed: any number that differs between topics, but stays the same for each.
pub fn start_index(topic_id: TopicId) -> usize {
    let (_, least) = topic_id.0.as_u64_pair();
    usize::try_from(least % 10_007).unwrap_or_default()
}

/// The same brokers, alternating between racks.
fn interleave_racks(brokers: &[UsableBroker]) -> Vec<UsableBroker> {
    let count = brokers.len();
    let mut racks: BTreeMap<Option<&str>, VecDeque<UsableBroker>> = BTreeMap::new();
    for candidate in brokers {
        racks.entry(candidate.rack()).or_default().push_back(candidate.clone());
    }
    let mut ring = Vec::with_capacity(count);
    while ring.len() < count {
        ring.extend(racks.values_mut().filter_map(VecDeque::pop_front));
    }
    ring
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use proptest::prelude::*;

    use super::*;
    use crate::id::{KRaftLeaderEpoch, Offset, Position, TimestampMs};
    use crate::image::MetadataDelta;
    use crate::record::RegisterBrokerRecord;

    fn placer(brokers: impl IntoIterator<Item = RegisterBrokerRecord>) -> ReplicaPlacer {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for broker in brokers {
            delta.replay(&broker.into()).unwrap();
        }
        ReplicaPlacer::from_image(
            &delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(1) }, TimestampMs(0)),
        )
    }

    fn broker(id: i32) -> RegisterBrokerRecord {
        RegisterBrokerRecord { broker_id: NodeId(id), fenced: false, ..Default::default() }
    }

    fn in_rack(id: i32, rack: &str) -> RegisterBrokerRecord {
        RegisterBrokerRecord { rack: Some(rack.to_owned()), ..broker(id) }
    }

    fn fenced(id: i32) -> RegisterBrokerRecord {
        RegisterBrokerRecord { fenced: true, ..broker(id) }
    }

    #[test]
    fn what_can_not_be_placed_is_refused_by_name() {
        let place = |placer: ReplicaPlacer, replicas| placer.place(PartitionId(0), 0, replicas);
        let too_few = PlacementError::TooFewBrokers { replicas: 3, brokers: 2 };
        assert_eq!(place(placer([1, 2].map(broker)), 3), Err(too_few));
        assert_eq!(place(placer([1, 2].map(fenced)), 1), Err(PlacementError::AllFenced));
        let leaving = RegisterBrokerRecord { in_controlled_shutdown: true, ..broker(1) };
        assert!(
            place(placer([broker(2), leaving.clone()]), 2).is_err(),
            "a broker that shuts down gets no new replicas"
        );
        let gone = RegisterBrokerRecord { fenced: true, ..leaving };
        assert_eq!(place(placer([broker(2), gone]), 2), Ok(vec![NodeId(2), NodeId(1)]));
    }

    #[test]
    fn a_fenced_broker_is_taken_last_and_never_leads() {
        let placer = placer([broker(1), fenced(2), broker(3), fenced(4)]);
        for partition in 0..8 {
            let replicas = placer.place(PartitionId(partition), 5, 3).unwrap();
            assert!(!replicas[..2].iter().any(|id| [2, 4].contains(&id.0)), "{replicas:?}");
            assert!([2, 4].contains(&replicas[2].0), "{replicas:?}");
        }
        let all: BTreeSet<_> = placer.place(PartitionId(0), 0, 4).unwrap().into_iter().collect();
        assert_eq!(all.len(), 4);
    }

    #[test]
    fn three_racks_hold_one_replica_each() {
        let racks = [(1, "a"), (2, "a"), (3, "b"), (4, "b"), (5, "c"), (6, "c")];
        let of: HashMap<i32, &str> = racks.into_iter().collect();
        let placer = placer(racks.map(|(id, rack)| in_rack(id, rack)));
        for partition in 0..60 {
            let replicas = placer.place(PartitionId(partition), 11, 3).unwrap();
            assert_eq!(replicas.iter().map(|id| of[&id.0]).collect::<BTreeSet<_>>().len(), 3, "{replicas:?}");
        }
    }

    #[test]
    fn whole_rounds_give_every_broker_as_many_replicas_wherever_they_start() {
        let placer = placer([(0, "a"), (1, "a"), (2, "b"), (3, "b")].map(|(id, rack)| in_rack(id, rack)));
        for start in 0..24 {
            let replicas: Vec<_> =
                (0..8).flat_map(|number| placer.place(PartitionId(number), start, 2).unwrap()).collect();
            assert_eq!(
                [0, 1, 2, 3].map(|id| replicas.iter().filter(|replica| replica.0 == id).count()),
                [4; 4],
                "from {start}"
            );
        }
    }

    proptest! {
        #[test]
        fn replicas_differ_and_leaders_are_spread_evenly(
            count in 1_i32..12, replicas in 1_usize..6, start in any::<usize>(), racks in 1_i32..4,
        ) {
            let placer = placer((0..count).map(|id| in_rack(id, &format!("r{}", id % racks))));
            let replicas = replicas.min(usize::try_from(count).unwrap());
            let mut leads: HashMap<NodeId, usize> = HashMap::new();
            // A multiple of all counts, so that an even distribution is an equal one; it does not wrap.
            let start = start % 1_000_000;
            for partition in 0..count * 4 {
                let placed = placer.place(PartitionId(partition), start, replicas).unwrap();
                prop_assert_eq!(placed.len(), replicas);
                prop_assert_eq!(placed.iter().collect::<BTreeSet<_>>().len(), replicas);
                *leads.entry(placed[0]).or_default() += 1;
            }
            prop_assert!(leads.values().all(|led| *led == 4), "{:?}", leads);
        }
    }
}
