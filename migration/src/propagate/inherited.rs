//! What brokers already know from the previous active controller.
//!
//! Sending a hundred brokers all of a million partitions takes 5 GB. A leader that was elected because the last one
//! died can avoid that: brokers that have taken everything up to some position in the log lack only what comes after
//! it. The last leader announced each broker's position to the other controllers. It may have sent more since, so
//! anything that was created and deleted after that position is covered, too.

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::controllers::PropagationProgress;
use metadata_core::error::Result;
use metadata_core::id::{BrokerEpoch, NodeId, Offset};
use metadata_core::image::{ImageLoader, MetadataImage};
use metadata_core::log::MetadataLog;

use super::departures::ReplicaDepartures;
use crate::replay::{RECORDS_PER_BATCH, replay};

/// A broker that lacks more records than this is sent everything.
pub(super) const RECORDS_MAX: i64 = 200_000;

/// How far each broker had got under the previous active controller. By default nothing is known, and brokers are sent
/// the full metadata.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct InheritedProgress {
    acknowledged_offsets: BTreeMap<NodeId, (BrokerEpoch, Offset)>,
    /// For each broker, its epoch and the image at its acknowledged offset.
    pub(super) brokers: BTreeMap<NodeId, (BrokerEpoch, MetadataImage)>,
    /// The replicas that were removed since the lowest of the acknowledged offsets.
    pub(super) departures: Option<ReplicaDepartures>,
}

impl InheritedProgress {
    /// These brokers have acknowledged the log up to these offsets. [`Self::follow`] must be given the images there.
    pub fn of(taken: BTreeMap<NodeId, (BrokerEpoch, Offset)>) -> Self {
        Self { acknowledged_offsets: taken, ..Self::default() }
    }

    /// Takes the next image of the log. Call it with every image from the lowest acknowledged offset on.
    pub fn follow(&mut self, image: &MetadataImage) {
        let end = image.position().end_offset;
        let brokers_at_image = self.acknowledged_offsets.iter().filter(|(_, (_, taken))| *taken == end);
        self.brokers.extend(brokers_at_image.map(|(id, (epoch, _))| (*id, (*epoch, image.clone()))));
        self.departures.get_or_insert_with(|| ReplicaDepartures::since(image)).follow(image);
    }

    /// Replays the log to find the image that each broker in `taken` has. Brokers that are too far behind are left out,
    /// and so are all of them if the log can't be replayed from the lowest of their offsets.
    ///
    /// # Errors
    /// Those of the log.
    pub(crate) async fn read(log: &dyn MetadataLog, taken: PropagationProgress) -> Result<Self> {
        let end = log.image().position().end_offset;
        let mut inherited = Self::of(taken.brokers);
        inherited.acknowledged_offsets.retain(|_, (_, taken)| end.0 - taken.0 <= RECORDS_MAX && *taken <= end);
        let offsets: BTreeSet<Offset> = inherited.acknowledged_offsets.values().map(|(_, taken)| *taken).collect();
        let Some(first) = offsets.first() else { return Ok(Self::default()) };
        let Some(older_image) = log.read_image_at_most(*first).await? else { return Ok(Self::default()) };
        if first.0 - older_image.position().end_offset.0 > RECORDS_MAX {
            return Ok(Self::default());
        }

        let mut loader = ImageLoader::new(older_image);
        if loader.replayed_end() == *first {
            inherited.follow(loader.image());
        }
        while loader.replayed_end() < end {
            let batches = log.read(loader.replayed_end(), RECORDS_PER_BATCH).await?;
            if batches.is_empty() {
                return Ok(Self::default());
            }
            for batch in &batches {
                replay(&mut loader, batch)?;
                if loader.image().position().end_offset >= *first {
                    inherited.follow(loader.image());
                }
            }
        }

        let has_forgotten_departures =
            inherited.departures.as_ref().and_then(ReplicaDepartures::forgotten_until).is_some();
        if has_forgotten_departures {
            return Ok(Self::default());
        }
        Ok(inherited)
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::contract::{ChangeWorkload, MemLog};
    use metadata_core::id::ZkControllerEpoch;
    use metadata_core::log::AppendRequest;
    use metadata_core::store::TransactionPart;

    use super::*;

    #[tokio::test]
    async fn brokers_are_known_by_the_images_that_they_have_taken() {
        let log = MemLog::new();
        log.elect(NodeId(3000));
        let epoch = log.wait_for_leadership(None).await.unwrap().epoch;
        let mut workload = ChangeWorkload::new(5);
        let mut ends = Vec::new();
        for _ in 0..60 {
            let records = workload.draw_change(&log.image());
            let expected = Some(log.image().position().end_offset);
            ends.push(
                log.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records })
                    .await
                    .unwrap()
                    .end_offset,
            );
        }
        let early = ends[20];
        let late = ends[50];
        let end = ends[59];
        let taken = |places: &[(i32, Offset)]| PropagationProgress {
            zk_epoch: ZkControllerEpoch(1),
            brokers: places.iter().map(|(id, end)| (NodeId(*id), (BrokerEpoch(7), *end))).collect(),
        };
        let beyond = Offset(end.0 + 1);
        let before =
            InheritedProgress::read(&log, taken(&[(1, early), (2, late), (3, end), (4, beyond)])).await.unwrap();
        let found: Vec<_> = before.brokers.iter().map(|(id, (_, image))| (id.0, image.position().end_offset)).collect();
        assert_eq!(found, [(1, early), (2, late), (3, end)], "the log has nothing beyond its end");
        assert!(InheritedProgress::read(&log, taken(&[])).await.unwrap().brokers.is_empty());
    }
}
