//! Blocks of producer ids (`ProducerIdControlManager`).

use kafka_common::KafkaError;
use metadata_core::id::{BrokerEpoch, NodeId, ProducerId};
use metadata_core::image::MetadataImage;
use metadata_core::producer_ids::{PRODUCER_IDS_LEFT_OUT, ReservedRange};
use metadata_core::record::{ProducerIdsRecord, ZkMigrationState};

use super::ControllerResult;

/// The number of ids in a block (`ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`).
pub const BLOCK: i32 = 1000;

/// Assigns a block of [`BLOCK`] producer ids to the broker, and returns the first one (inclusive).
///
/// During dual-write each block begins [`PRODUCER_IDS_LEFT_OUT`] ids after the last one. The gap is needed because a
/// block is handed out before ZooKeeper has it. If a broker has become the controller in ZooKeeper unnoticed, that
/// broker hands out the ids right after the last block that ZooKeeper got, and those fall into the gap.
///
/// A log with a [`ReservedRange`] needs no gaps, and stays in its range until the migration is finalized.
///
/// # Errors
/// STALE_BROKER_EPOCH: the broker is not registered with this epoch. UNKNOWN_SERVER_ERROR: there are no ids left.
pub fn allocate(
    image: &MetadataImage,
    broker: NodeId,
    epoch: BrokerEpoch,
) -> Result<ControllerResult<ProducerId>, KafkaError> {
    let registered = image.cluster().broker(broker);
    if registered.is_none_or(|registered| registered.epoch != epoch) {
        return Err(KafkaError::StaleBrokerEpoch);
    }
    let is_migrating = image.zk_migration_state() == ZkMigrationState::Migration;
    let range = if is_migrating { ReservedRange::containing(image.producer_id()) } else { None };
    let gap = if is_migrating && range.is_none() { PRODUCER_IDS_LEFT_OUT } else { 0 };
    let first = ProducerId(image.producer_id().map_or(0, |next| next.0).saturating_add(gap));
    let end = first.0.checked_add(i64::from(BLOCK)).ok_or(KafkaError::UnknownServerError)?;
    // The next id must be inside the range too, because the range is recognized by it.
    if range.is_some_and(|range| end >= range.end().0) {
        return Err(KafkaError::UnknownServerError);
    }
    let record = ProducerIdsRecord {
        broker_id: broker,
        broker_epoch: epoch,
        next_producer_id: ProducerId(end),
        ..ProducerIdsRecord::default()
    };
    Ok(ControllerResult { records: vec![record.into()], answer: first })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testkit;

    #[test]
    fn a_reserved_range_is_used_without_gaps_and_only_left_after_the_migration() {
        use ZkMigrationState::{Migration, PostMigration};
        let range = ReservedRange::above(None, None).unwrap();
        let last = ProducerId(range.end().0 - 1_000);
        for (state, next, is_given) in
            [(Migration, range.first(), true), (Migration, last, false), (PostMigration, last, true)]
        {
            let record = ProducerIdsRecord { next_producer_id: next, ..ProducerIdsRecord::default() };
            let image = testkit::image(state, [testkit::broker(1).into(), record.into()]);
            let first = allocate(&image, NodeId(1), BrokerEpoch(1)).ok().map(|decided| decided.answer);
            assert_eq!(first, is_given.then_some(next), "{state} {next}");
        }
    }

    #[test]
    fn during_dual_write_a_block_is_far_from_those_that_a_controller_in_zookeeper_would_hand_out() {
        let last = ProducerIdsRecord { next_producer_id: ProducerId(5_000), ..ProducerIdsRecord::default() };
        for (state, first) in [(ZkMigrationState::Migration, 1_005_000), (ZkMigrationState::PostMigration, 5_000)] {
            let image = testkit::image(state, [testkit::broker(1).into(), last.clone().into()]);
            let ControllerResult { records, answer } = allocate(&image, NodeId(1), BrokerEpoch(1)).unwrap();
            assert_eq!(answer, ProducerId(first), "{state}");
            assert_eq!(testkit::then(&image, &records).producer_id(), Some(ProducerId(first + 1_000)), "{state}");
        }
    }
}
