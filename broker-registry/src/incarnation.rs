//! The incarnation id of a broker that was registered because its znode exists.
//!
//! Such a broker never sent an id of its process. What distinguishes its runs is the transaction that created its
//! znode, so the id is derived from that transaction. The same znode gives the same id on every controller, and the id
//! alone shows whether the watch or the broker itself caused a registration.

use metadata_core::id::IncarnationId;
use metadata_core::uuid::Uuid;

/// The first 48 bits of the id: the ASCII letters `zknode`.
const ZNODE_PREFIX: u64 = 0x7a6b_6e6f_6465_0000;
/// The next four bits: UUID version 8, which is for custom data (RFC 9562). Java's random ids have version 4.
const VERSION: u64 = 0x8000;
/// The top two bits of the lower half: the variant that all current UUIDs have.
const VARIANT: u64 = 0b10 << 62;
/// The 62 bits below the variant, which hold the low bits of the czxid.
const LOWER_BITS: u64 = u64::MAX >> 2;

/// The last two bits of the upper half, which hold the top two bits of the czxid.
const UPPER_BITS: u64 = 0b11;

/// The id for the run whose znode was created by transaction `czxid`.
#[doc(hidden)]
pub fn watched_incarnation(czxid: i64) -> IncarnationId {
    let bits = czxid.cast_unsigned();
    IncarnationId(Uuid::from_u64_pair(ZNODE_PREFIX | VERSION | bits >> 62, VARIANT | bits & LOWER_BITS))
}

/// The czxid in an id that [`watched_incarnation`] has made; `None` if the broker chose the id itself.
#[doc(hidden)]
pub fn watched_czxid(id: IncarnationId) -> Option<i64> {
    let (most, least) = id.0.as_u64_pair();
    let is_from_znode = most & !UPPER_BITS == ZNODE_PREFIX | VERSION && least & !LOWER_BITS == VARIANT;
    if !is_from_znode {
        return None;
    }
    let bits = (most & UPPER_BITS) << 62 | least & LOWER_BITS;
    Some(bits.cast_signed())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn ids_that_brokers_choose_are_not_ours() {
        for id in [Uuid::ZERO, "MvDxzVmcRsaTz33bUuRU6A".parse().unwrap(), Uuid::of_hash([0x7a; 32])] {
            assert_eq!(watched_czxid(IncarnationId(id)), None);
        }
    }

    proptest! {
        #[test]
        fn a_transaction_comes_back_from_its_id(czxid: i64) {
            prop_assert_eq!(watched_czxid(watched_incarnation(czxid)), Some(czxid));
        }

        /// Java's random ids have version 4.
        #[test]
        fn no_random_id_is_taken_for_ours(most: u64, least: u64) {
            let random = Uuid::from_u64_pair(most & !0xf000 | 0x4000, least & LOWER_BITS | VARIANT);
            prop_assert_eq!(watched_czxid(IncarnationId(random)), None);
        }
    }
}
