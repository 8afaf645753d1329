//! The trace of a history: its last events in words, and a digest of all.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Display;

use super::{HistoryKind, HistoryResult, InvariantViolation};

/// Events that are kept for the report of a failure.
const EVENTS_KEPT: usize = 60;

/// The history as it happens.
#[derive(Debug)]
pub(super) struct HistoryTrace {
    began: tokio::time::Instant,
    last: VecDeque<String>,
    /// How many of them there may be.
    kept: usize,
    digest: u64,
    events: u64,
    counts: EventCoverage,
}

/// The number of events, by kind.
pub(crate) type EventCoverage = BTreeMap<&'static str, u64>;

impl HistoryTrace {
    pub(super) fn new() -> Self {
        let last = VecDeque::new();
        let counts = EventCoverage::new();
        Self {
            began: tokio::time::Instant::now(),
            last,
            kept: EVENTS_KEPT,
            digest: 0xcbf2_9ce4_8422_2325,
            events: 0,
            counts,
        }
    }

    /// Keeps this many events instead.
    pub(super) fn keep(&mut self, events: usize) {
        self.kept = events;
    }

    /// Virtual time since the start, in milliseconds.
    pub(super) fn millis(&self) -> u128 {
        self.began.elapsed().as_millis()
    }

    pub(super) fn add_event(&mut self, what: impl Display) {
        let line = format!("{:>7} ms  {what}", self.millis());
        self.digest =
            line.bytes().fold(self.digest, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3));
        self.events += 1;
        if self.last.len() >= self.kept {
            self.last.pop_front();
        }
        self.last.push_back(line);
    }

    /// Records and counts an event.
    pub(super) fn count(&mut self, kind: &'static str, what: impl Display) {
        self.tick(kind);
        self.add_event(format_args!("{kind}: {what}"));
    }

    /// Counts an event without recording it.
    pub(super) fn tick(&mut self, kind: &'static str) {
        *self.counts.entry(kind).or_default() += 1;
    }

    /// The result of a history that has come to this `end`.
    pub(super) fn history(
        &self,
        seed: u64,
        play: HistoryKind,
        end: String,
        broken: Option<InvariantViolation>,
    ) -> HistoryResult {
        let coverage = self.counts.clone();
        let last = self.last.iter().cloned().collect();
        HistoryResult {
            seed,
            play,
            digest: self.digest,
            events: self.events,
            virtual_ms: self.millis(),
            coverage,
            end,
            broken,
            last,
        }
    }
}
