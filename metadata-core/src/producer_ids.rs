//! Ranges of producer ids that belong to the log alone, while brokers may take others from ZooKeeper (`docs/guides/old-releases.md`).
//!
//! Below `inter.broker.protocol.version` 3.0 a broker raises ZooKeeper's counter itself, and no controller can stop it.
//! So the log gets its ids *below* the counter: the counter is raised once by a whole range, as if for one large block.
//! The counter then stays above every id in use, so nothing has to be adjusted for a rollback or a second migration.
//!
//! All ids are divided into numbered ranges of `RANGE_SIZE`. The odd ranges are reserved for the log, and ZooKeeper's
//! counter moves within the even ones. So the log's next id alone shows whether it has a range, and where that ends.

use crate::id::ProducerId;
use crate::record::{ProducerIdsRecord, VersionedRecord};

/// How many producer ids the log skips, in case a controller in ZooKeeper mode is handing them out without our
/// knowledge: a thousand blocks. There are enough ids to skip that many nine trillion times.
#[doc(hidden)]
pub const PRODUCER_IDS_LEFT_OUT: i64 = 1_000_000;

/// How many ids a range has. They last three years at 10,000 new producers a second, and there are enough ranges for
/// four million reservations.
pub(crate) const RANGE_SIZE: i64 = 1 << 40;

/// A range of producer ids that only the log hands out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReservedRange {
    number: i64,
}

impl ReservedRange {
    /// The range of a log whose next id is `next`; `None` if it has none.
    pub fn containing(next: Option<ProducerId>) -> Option<Self> {
        let number = next?.0.div_euclid(RANGE_SIZE);
        if number % 2 == 1 { Some(Self { number }) } else { None }
    }

    /// The lowest range above ZooKeeper's `counter` and above the log's `next` id. The counter may have gone back with a restore,
    /// so the ids that brokers may have taken after the log's range are skipped too. `None` if no ids are left.
    pub fn above(counter: Option<ProducerId>, next: Option<ProducerId>) -> Option<Self> {
        let highest = match counter.max(next) {
            Some(id) => id.0.max(0) / RANGE_SIZE,
            None => 0,
        };
        // The next odd number after `highest`.
        let number = (highest + 1) | 1;
        if number < i64::MAX / RANGE_SIZE { Some(Self { number }) } else { None }
    }

    /// Its first id, inclusive.
    pub fn first(self) -> ProducerId {
        ProducerId(self.number * RANGE_SIZE)
    }

    /// Its end, exclusive: ZooKeeper's counter must be at least this.
    pub fn end(self) -> ProducerId {
        ProducerId(self.first().0.saturating_add(RANGE_SIZE))
    }

    /// The record that moves a log to its first id.
    pub fn to_record(self) -> VersionedRecord {
        VersionedRecord::new(ProducerIdsRecord { next_producer_id: self.first(), ..Default::default() }, 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An id in the range with this number.
    fn id(number: i64, offset: i64) -> Option<ProducerId> {
        Some(ProducerId(number * RANGE_SIZE + offset))
    }

    #[test]
    fn a_new_range_is_above_every_id_that_either_side_may_have_handed_out() {
        for (what, counter, next, expected) in [
            ("no id was ever handed out", None, None, Some(1)),
            ("the first migration", id(0, 5_000), None, Some(1)),
            ("a second one, after a trial", id(2, 0), None, Some(3)),
            ("brokers have taken ids since", id(2, 9_000), id(1, 7_000), Some(3)),
            ("ZooKeeper was restored", id(0, 5_000), id(3, 7_000), Some(5)),
            ("an earlier reservation was not used", id(4, 0), id(1, 7_000), Some(5)),
            ("the counter was set by hand", id(1, 5), None, Some(3)),
            ("no ids are left", Some(ProducerId(i64::MAX - RANGE_SIZE)), None, None),
        ] {
            let range = ReservedRange::above(counter, next);
            assert_eq!(range.map(ReservedRange::first), expected.and_then(|number| id(number, 0)), "{what}");
        }
    }

    #[test]
    fn the_next_id_shows_the_range() {
        let range = ReservedRange::above(None, None);
        for (next, is_inside) in [
            (None, false),
            (id(0, -1), false),
            (id(1, -1), false),
            (id(1, 0), true),
            (id(2, -1), true),
            (id(2, 0), false),
        ] {
            assert_eq!(ReservedRange::containing(next), range.filter(|_| is_inside), "{next:?}");
        }
        assert_eq!(range.map(ReservedRange::end), id(2, 0));
    }
}
