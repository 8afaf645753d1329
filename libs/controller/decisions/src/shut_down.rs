//! The controlled shutdown of a broker in ZooKeeper mode, which asks its controller to move its partitions first
//! (`KafkaController.doControlledShutdown`). Brokers in KRaft mode ask in their heartbeats.

use kafka_common::KafkaError;
use metadata_core::id::{BrokerEpoch, NodeId};
use metadata_core::image::{MetadataImage, TopicPartition};
use metadata_core::record::BrokerRegistrationChangeRecord;

use super::ControllerResult;

/// Records that the broker is shutting down: the next [`elections`](super::elections::elections) move its partitions.
///
/// # Errors
/// BROKER_NOT_AVAILABLE: the broker is not registered. STALE_BROKER_EPOCH: it is not registered with this epoch.
pub fn shut_down(
    image: &MetadataImage,
    broker: NodeId,
    epoch: BrokerEpoch,
) -> Result<ControllerResult<()>, KafkaError> {
    let registered = image.cluster().broker(broker).ok_or(KafkaError::BrokerNotAvailable)?;
    if registered.epoch != epoch {
        return Err(KafkaError::StaleBrokerEpoch);
    }
    let record = BrokerRegistrationChangeRecord {
        broker_id: broker,
        broker_epoch: epoch,
        in_controlled_shutdown: 1,
        ..BrokerRegistrationChangeRecord::default()
    };
    // A fenced broker leads no partitions.
    let needs_no_record = registered.in_controlled_shutdown || registered.fenced;
    Ok(ControllerResult { records: if needs_no_record { Vec::new() } else { vec![record.into()] }, answer: () })
}

/// The partitions that the broker leads.
pub fn led_by(image: &MetadataImage, broker: NodeId) -> impl Iterator<Item = TopicPartition> {
    let led = image.topics().all_partitions().filter(move |(_, current)| current.leader == Some(broker));
    // `take` ends the scan at the broker's last partition, and skips it altogether if the broker leads none.
    led.map(|(place, _)| place).take(image.topics().tally().leader_count(broker))
}

#[cfg(test)]
mod tests {
    use metadata_core::record::{MetadataRecord, RegisterBrokerRecord, ZkMigrationState};

    use super::*;
    use crate::testkit::{image, partition};

    #[test]
    fn a_broker_goes_by_its_own_epoch_and_once() {
        let broker = |fenced| {
            let broker_id = NodeId(1);
            let broker_epoch = BrokerEpoch(77);
            RegisterBrokerRecord { broker_id, broker_epoch, fenced, ..RegisterBrokerRecord::default() }
        };
        let goes = |image: &MetadataImage, id, epoch| {
            shut_down(image, NodeId(id), BrokerEpoch(epoch)).map(|decided| decided.records)
        };
        let there = image(ZkMigrationState::Migration, [broker(false).into(), partition(0, &[1, 2], &[1], 1).into()]);
        let records = goes(&there, 1, 77).unwrap();
        let [MetadataRecord::BrokerRegistrationChange(change)] = &records[..] else { panic!("{records:?}") };
        assert_eq!((change.broker_epoch, change.in_controlled_shutdown, change.fenced), (BrokerEpoch(77), 1, 0));
        assert_eq!(goes(&there, 1, 76), Err(KafkaError::StaleBrokerEpoch));
        assert_eq!(goes(&there, 9, 77), Err(KafkaError::BrokerNotAvailable));
        assert_eq!([1, 2].map(|id| led_by(&there, NodeId(id)).count()), [1, 0]);

        let again = image(ZkMigrationState::Migration, [broker(false).into(), records[0].clone()]);
        let fenced = image(ZkMigrationState::Migration, [broker(true).into()]);
        assert_eq!([goes(&again, 1, 77), goes(&fenced, 1, 77)], [Ok(vec![]), Ok(vec![])]);
    }
}
