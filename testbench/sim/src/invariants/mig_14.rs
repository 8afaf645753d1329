//! MIG-14. No producer id is given out twice.
//!
//! Source: KIP-98 and KIP-730: if two producers have the same id, messages of one are discarded as duplicates of the
//! other's. It is checked where ids are given out, in `brokers`.

use super::SimInvariant;

pub(super) struct ProducerIdsAreNew;

impl SimInvariant for ProducerIdsAreNew {
    fn id(&self) -> &'static str {
        "MIG-14"
    }

    fn never(&self) -> &'static str {
        "a block of producer ids is given out twice, by ZooKeeper and by the log (KIP-730)"
    }
}
