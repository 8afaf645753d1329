//! `/latest_producer_id_block`: the last block of producer ids that was handed out (Kafka: `ProducerIdBlockZNode`).

use bytes::Bytes;
use metadata_core::id::{NodeId, ProducerId};

use super::MalformedData;
use super::json::{JsonObject, ObjectWriter};

/// The number of ids in a block (Kafka: `ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`).
pub(crate) const BLOCK_SIZE: i64 = 1000;

/// A block of producer ids, both ends inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerIdBlock {
    /// The broker that got the block, if a broker did.
    pub broker: Option<NodeId>,
    /// The first id, inclusive.
    pub first: i64,
    /// The last id, inclusive.
    pub last: i64,
}

impl ProducerIdBlock {
    /// The block that makes `next` the first id that is not handed out yet: it ends right before `next`. So no ids are
    /// skipped after a rollback, and reading the block gives `next` again. (Kafka writes the block that *starts* at
    /// `next` and so skips up to 1000 ids.) `None` if no id was handed out.
    pub fn ending_before(next: ProducerId) -> Option<Self> {
        if next.0 <= 0 {
            return None;
        }
        Some(Self { broker: None, first: (next.0 - BLOCK_SIZE).max(0), last: next.0 - 1 })
    }

    /// The first id that is not handed out yet.
    pub fn next(&self) -> ProducerId {
        ProducerId(self.last + 1)
    }

    /// Decodes the znode's data. `None` if there is no data: the node is empty until the first block is handed out.
    ///
    /// # Errors
    /// The data is not a JSON object, has a value of the wrong type, or has an invalid block.
    pub fn decode(data: Option<&[u8]>) -> Result<Option<Self>, MalformedData> {
        let Some(data) = data.filter(|data| !data.is_empty()) else { return Ok(None) };
        let json = JsonObject::parse(data)?;
        let id = |key: &str| {
            let text = json.string(key)?;
            text.parse::<i64>()
                .ok()
                .filter(|id| (0..i64::MAX).contains(id))
                .ok_or_else(|| MalformedData::new(format!("`{key}` {text:?} is not a producer id")))
        };
        let first = id("block_start")?;
        let last = id("block_end")?;
        if first > last {
            return Err(MalformedData::new(format!("the block starts at {first} and ends before it, at {last}")));
        }
        Ok(Some(Self { broker: NodeId(json.int("broker")?).known(), first, last }))
    }

    /// Encodes the znode's data as version 1; both ends are strings.
    pub fn encode(&self) -> Bytes {
        ObjectWriter::new()
            .int("version", 1)
            .int("broker", self.broker.unwrap_or(NodeId::NONE).0)
            .string("block_start", &self.first.to_string())
            .string("block_end", &self.last.to_string())
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn kafkas_block_is_read_and_written() {
        let json = r#"{"version":1,"broker":4,"block_start":"3000","block_end":"3999"}"#;
        let block = ProducerIdBlock::decode(Some(json.as_bytes())).unwrap().unwrap();
        assert_eq!((block.broker, block.next()), (Some(NodeId(4)), ProducerId(4000)));
        assert_eq!(block.encode(), json);
    }

    #[test]
    fn a_container_is_no_block() {
        assert_eq!(ProducerIdBlock::decode(None), Ok(None));
        assert_eq!(ProducerIdBlock::decode(Some(b"")), Ok(None));
    }

    #[test]
    fn blocks_that_are_none_are_refused() {
        let cases = [
            r#"{"broker":4,"block_start":3000,"block_end":"3999"}"#,
            r#"{"broker":4,"block_start":"3000","block_end":"2999"}"#,
            r#"{"broker":4,"block_start":"-1","block_end":"2999"}"#,
            r#"{"broker":4,"block_start":"0","block_end":"9223372036854775807"}"#,
            r#"{"broker":"4","block_start":"0","block_end":"999"}"#,
            "{}",
        ];
        for bad in cases {
            assert!(ProducerIdBlock::decode(Some(bad.as_bytes())).is_err(), "{bad}");
        }
    }

    #[test]
    fn nothing_handed_out_is_no_block() {
        assert_eq!(ProducerIdBlock::ending_before(ProducerId(0)), None);
        assert_eq!(ProducerIdBlock::ending_before(ProducerId(-1)), None);
        assert_eq!(ProducerIdBlock::ending_before(ProducerId(1)).map(|block| (block.first, block.last)), Some((0, 0)));
    }

    proptest! {
        #[test]
        fn the_next_id_survives_the_round_trip(next in 1..i64::MAX) {
            let block = ProducerIdBlock::ending_before(ProducerId(next)).unwrap();
            let read = ProducerIdBlock::decode(Some(&block.encode())).unwrap().unwrap();
            prop_assert_eq!(read.next(), ProducerId(next));
            prop_assert!(block.first >= 0 && block.last - block.first < BLOCK_SIZE);
        }
    }
}
