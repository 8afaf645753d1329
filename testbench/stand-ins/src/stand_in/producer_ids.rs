//! A broker's supply of producer ids: `RPCProducerIdManager`.

use std::ops::Range;

/// Blocks of ids: the current one, and perhaps the next one.
#[derive(Debug, Clone)]
pub struct ProducerIds {
    now: Range<i64>,
    /// The broker requests the next block from this id on, when nine tenths are used up.
    prefetch_from: i64,
    next: Option<Range<i64>>,
}

fn prefetch_from(block: &Range<i64>) -> i64 {
    block.start + (block.end - block.start) * 9 / 10
}

impl ProducerIds {
    /// The supply of a broker that has run for long: `left` ids of its last block remain.
    pub fn nearly_used_up(block: Range<i64>, left: i64) -> Self {
        Self { now: block.end - left..block.end, prefetch_from: prefetch_from(&block), next: None }
    }

    /// The next id; `None` if there is none, and the broker waits for a block.
    pub fn hand_out(&mut self) -> Option<i64> {
        if self.now.is_empty() {
            self.now = self.next.take()?;
            self.prefetch_from = prefetch_from(&self.now);
        }
        self.now.next()
    }

    /// Whether the broker should request a block.
    pub fn wants_more(&self) -> bool {
        self.next.is_none() && self.now.start >= self.prefetch_from
    }

    /// Adds a block from the controller.
    pub fn take(&mut self, block: Range<i64>) {
        self.next = Some(block);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_asks_for_the_next_block_when_a_tenth_is_left_and_waits_when_nothing_is() {
        let mut ids = ProducerIds::nearly_used_up(0..1_000, 102);
        assert_eq!((ids.hand_out(), ids.wants_more()), (Some(898), false));
        assert_eq!((ids.hand_out(), ids.wants_more()), (Some(899), true));
        assert_eq!((0..200).filter_map(|_| ids.hand_out()).last(), Some(999));
        assert_eq!(ids.hand_out(), None);
        ids.take(5_000..6_000);
        assert!(!ids.wants_more());
        assert_eq!(ids.hand_out(), Some(5_000));
        assert!(!ids.wants_more());
    }
}
