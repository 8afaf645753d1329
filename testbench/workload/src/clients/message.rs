//! A message in a client's output, in compact form because there are many of them.

use std::fmt;

use serde::{Serialize, Serializer};

/// Number of bits for the sequence number. The run is stored above them.
const NUMBER_BITS: u32 = 40;

/// The value of a message: the run of the producer that sent it, and its sequence number within the run. Later messages
/// have larger values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct MessageValue(u64);

/// A message at its position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct PlacedMessage {
    /// The partition that contains it.
    pub partition: u32,
    /// The message's offset.
    pub offset: u64,
    /// The message's value.
    pub value: MessageValue,
}

impl MessageValue {
    /// The message `number` of `run`, both from 0, or `None` if they are larger than any that we send.
    pub(crate) fn new(run: u32, number: u64) -> Option<Self> {
        let fits = run.leading_zeros() >= NUMBER_BITS - u32::BITS && number >> NUMBER_BITS == 0;
        fits.then(|| Self(u64::from(run) << NUMBER_BITS | number))
    }

    /// Parses a value as Kafka's `VerifiableProducer` writes it with a prefix: `RUN.NUMBER`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (run, number) = text.split_once('.')?;
        Self::new(run.parse().ok()?, number.parse().ok()?)
    }

    /// The run of the producer that sent it.
    pub(crate) fn run(self) -> u64 {
        self.0 >> NUMBER_BITS
    }
}

impl fmt::Display for MessageValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = self.0 & ((1 << NUMBER_BITS) - 1);
        write!(f, "{}.{number}", self.run())
    }
}

impl fmt::Display for PlacedMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { partition, offset, value } = self;
        write!(f, "{value} in partition {partition} at offset {offset}")
    }
}

/// Number of examples to keep.
const EXAMPLES_MAX: usize = 5;

/// Number of occurrences, with the first examples.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct CountedExamples {
    /// Number of occurrences.
    pub count: u64,
    /// The first examples.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub first: Vec<String>,
}

impl CountedExamples {
    pub(crate) fn add(&mut self, example: impl fmt::Display) {
        self.count += 1;
        if self.first.len() < EXAMPLES_MAX {
            self.first.push(example.to_string());
        }
    }

    /// Whether there were no occurrences.
    pub(crate) fn is_none(&self) -> bool {
        self.count == 0
    }
}

impl fmt::Display for CountedExamples {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}", self.count, self.first.join("; "))?;
        f.write_str(if self.count > EXAMPLES_MAX as u64 { "; ...)" } else { ")" })
    }
}

/// Time since the clients were started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ElapsedMillis(pub u64);

impl ElapsedMillis {
    /// The time since `earlier`, or 0 if threads reported their events in another order.
    pub(crate) fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl Serialize for ElapsedMillis {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_reads_back_and_later_ones_are_larger() {
        let rising = ["0.0", "0.1", "0.10", "0.1099511627775", "1.0", "2.7", "16777215.0"];
        let values: Vec<MessageValue> = rising.iter().map(|text| MessageValue::parse(text).unwrap()).collect();
        assert!(values.is_sorted_by(|earlier, later| earlier < later));
        assert_eq!(values.iter().map(MessageValue::to_string).collect::<Vec<_>>(), rising);
    }

    #[test]
    fn what_no_producer_of_ours_writes_is_no_value() {
        for text in ["", "7", "1.", ".1", "a.1", "1.-1", "0.1099511627776", "16777216.0", "1.2.3"] {
            assert_eq!(MessageValue::parse(text), None, "{text}");
        }
    }

    #[test]
    fn of_many_examples_only_the_first_are_kept() {
        let mut counted = CountedExamples::default();
        assert!(counted.is_none());
        for number in 0..100 {
            counted.add(number);
        }
        assert_eq!(counted.to_string(), "100 (0; 1; 2; 3; 4; ...)");
    }
}
