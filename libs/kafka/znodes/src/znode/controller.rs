//! `/controller` and `/controller_epoch`: the active controller from the point of view of ZooKeeper-mode brokers
//! (Kafka: `ControllerZNode`, `ControllerEpochZNode`).

use bytes::Bytes;
use metadata_core::id::{KRaftLeaderEpoch, NodeId, TimestampMs, ZkControllerEpoch};

use super::MalformedData;
use super::json::{JsonObject, ObjectWriter};

/// The key for the epoch if brokers must not see it. Kafka ignores keys that it doesn't know.
const HIDDEN_EPOCH_KEY: &str = "kraftEpoch";

/// The content of `/controller`. Kafka only creates and deletes this node and never sets its data, so its version has
/// no meaning. Our controllers set it to the same content, to keep brokers from writing back what they had read before
/// (`docs/design/two-writers.md`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControllerZnode {
    /// The id of a ZooKeeper-mode broker, or of the active KRaft controller.
    pub id: NodeId,
    /// When the controller registered; no reader uses it.
    pub timestamp: Option<TimestampMs>,
    /// The KRaft epoch; `None` for a ZooKeeper-mode controller (−1, or a missing key before 3.4).
    pub kraft_epoch: Option<KRaftLeaderEpoch>,
    /// Whether brokers take it for a ZooKeeper-mode controller, because the epoch has a key that they ignore. From 3.7
    /// on, brokers don't change configs or create topics while a KRaft controller is active, because they expect to
    /// forward these requests to it.
    pub passes_for_broker: bool,
}

impl ControllerZnode {
    /// Whether a KRaft controller is registered. An epoch of 0 does not count (Kafka:
    /// `KafkaZkClient.setOrCreateEntityConfigs`).
    pub fn is_kraft(&self) -> bool {
        self.kraft_epoch.is_some_and(|epoch| epoch.0 > 0)
    }

    /// Decodes versions 1 and 2.
    ///
    /// # Errors
    /// The data is not a JSON object, has no `brokerid`, or has a value of the wrong type.
    pub fn decode(data: &[u8]) -> Result<Self, MalformedData> {
        let json = JsonObject::parse(data)?;
        let visible_epoch = json.opt_int("kraftControllerEpoch")?.filter(|epoch| *epoch >= 0);
        let hidden_epoch = if visible_epoch.is_none() { json.opt_int(HIDDEN_EPOCH_KEY)? } else { None };
        Ok(Self {
            id: NodeId(json.int("brokerid")?),
            // Kafka doesn't parse it, so an invalid one must not prevent us from finding the controller.
            timestamp: json.opt_string("timestamp").ok().flatten().and_then(|ms| ms.parse().ok()).map(TimestampMs),
            kraft_epoch: visible_epoch.or(hidden_epoch).map(KRaftLeaderEpoch),
            passes_for_broker: hidden_epoch.is_some(),
        })
    }

    /// Encodes it as version 2.
    pub fn encode(&self) -> Bytes {
        let epoch = self.kraft_epoch.map_or(-1, |epoch| epoch.0);
        let json = ObjectWriter::new()
            .int("version", 2)
            .int("brokerid", self.id.0)
            .string("timestamp", &self.timestamp.unwrap_or_default().to_string());
        if self.passes_for_broker {
            json.int("kraftControllerEpoch", -1).int(HIDDEN_EPOCH_KEY, epoch).finish()
        } else {
            json.int("kraftControllerEpoch", epoch).finish()
        }
    }
}

/// Decodes `/controller_epoch`, which is decimal text and not JSON.
///
/// # Errors
/// The data is not a decimal integer of 32 bits.
pub fn decode_epoch(data: &[u8]) -> Result<ZkControllerEpoch, MalformedData> {
    std::str::from_utf8(data)
        .ok()
        .and_then(|text| text.parse().ok())
        .map(ZkControllerEpoch)
        .ok_or_else(|| MalformedData::new("should be a decimal integer of 32 bits as text"))
}

/// Encodes `/controller_epoch`.
pub fn encode_epoch(epoch: ZkControllerEpoch) -> Bytes {
    epoch.to_string().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_of_the_controller_are_read() {
        let json = r#"{"version":2,"brokerid":3000,"timestamp":"1729500000123","kraftControllerEpoch":7}"#;
        let controller = ControllerZnode::decode(json.as_bytes()).unwrap();
        assert!(controller.is_kraft());
        assert_eq!(controller.encode(), json);

        let json = r#"{"version":2,"brokerid":3000,"timestamp":"5","kraftControllerEpoch":-1,"kraftEpoch":7}"#;
        let relay_endpoints = ControllerZnode::decode(json.as_bytes()).unwrap();
        assert_eq!((relay_endpoints.kraft_epoch, relay_endpoints.is_kraft()), (controller.kraft_epoch, true));
        assert_eq!(relay_endpoints.encode(), json);

        let zk = ControllerZnode::decode(br#"{"version":1,"brokerid":1,"timestamp":"5"}"#).unwrap();
        assert_eq!((zk.id, zk.kraft_epoch, zk.is_kraft()), (NodeId(1), None, false));
        let zk =
            ControllerZnode::decode(br#"{"version":2,"brokerid":1,"timestamp":7,"kraftControllerEpoch":-1}"#).unwrap();
        assert_eq!((zk.timestamp, zk.kraft_epoch), (None, None));
        assert!(!ControllerZnode::decode(br#"{"brokerid":1,"kraftControllerEpoch":0}"#).unwrap().is_kraft());
    }

    #[test]
    fn a_controller_without_an_id_is_refused() {
        for bad in ["", "{}", r#"{"brokerid":"1"}"#, r#"{"brokerid":1,"kraftControllerEpoch":"7"}"#] {
            assert!(ControllerZnode::decode(bad.as_bytes()).is_err(), "{bad}");
        }
    }

    #[test]
    fn the_epoch_is_decimal_text() {
        assert_eq!(decode_epoch(b"12"), Ok(ZkControllerEpoch(12)));
        assert_eq!(encode_epoch(ZkControllerEpoch(12)), "12");
        for bad in ["", " 12", "12\n", "0x1", "2147483648", "{}"] {
            assert!(decode_epoch(bad.as_bytes()).is_err(), "{bad:?}");
        }
    }
}
