//! Removes a broker permanently (`ClusterControlManager.unregisterBroker`).

use kafka_common::KafkaError;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::record::UnregisterBrokerRecord;

use super::ControllerResult;

/// Unregisters the broker. The next [`elections`](super::elections::elections) remove it from every ISR.
///
/// # Errors
/// BROKER_ID_NOT_REGISTERED: there is no such broker.
pub fn unregister(image: &MetadataImage, broker: NodeId) -> Result<ControllerResult<()>, KafkaError> {
    let registered = image.cluster().broker(broker).ok_or(KafkaError::BrokerIdNotRegistered)?;
    let record = UnregisterBrokerRecord {
        broker_id: broker,
        broker_epoch: registered.epoch,
        ..UnregisterBrokerRecord::default()
    };
    Ok(ControllerResult { records: vec![record.into()], answer: () })
}
