//! The longest pauses between events, by phase.

use std::collections::BTreeMap;

use serde::Serialize;

use super::message::ElapsedMillis;

/// The name for the time before the first phase.
const BEFORE: &str = "before";

/// The longest pauses of a phase.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PhasePauses {
    /// The name of the phase.
    pub phase: String,
    /// When it began, measured from the start of the clients.
    pub began_ms: ElapsedMillis,
    /// Number of events in the phase.
    pub events: u64,
    /// The longest time between two events, whatever their partitions, in milliseconds.
    pub longest_ms: u64,
    /// The longest time between two events of the same partition, in milliseconds.
    pub longest_of_a_partition_ms: u64,
    /// The partition with that pause.
    pub partition: Option<u32>,
}

/// Events of one kind. A pause only belongs to the phase in which it ends.
#[derive(Debug, Clone)]
pub(crate) struct PauseTracker {
    phases: Vec<PhasePauses>,
    last: Option<ElapsedMillis>,
    of_partitions: BTreeMap<u32, ElapsedMillis>,
    over: bool,
}

impl PhasePauses {
    fn new(phase: &str, began_ms: ElapsedMillis) -> Self {
        let phase = phase.to_owned();
        Self { phase, began_ms, events: 0, longest_ms: 0, longest_of_a_partition_ms: 0, partition: None }
    }

    fn add_for_partition(&mut self, partition: u32, pause: u64) {
        if pause > self.longest_of_a_partition_ms {
            self.longest_of_a_partition_ms = pause;
            self.partition = Some(partition);
        }
    }
}

impl Default for PauseTracker {
    fn default() -> Self {
        let phases = vec![PhasePauses::new(BEFORE, ElapsedMillis::default())];
        Self { phases, last: None, of_partitions: BTreeMap::new(), over: false }
    }
}

impl PauseTracker {
    /// A phase begins, and the one before it ends.
    pub(crate) fn begin_phase(&mut self, name: &str, at: ElapsedMillis) {
        self.phases.push(PhasePauses::new(name, at));
    }

    /// Adds an event. The first event ends no pause, because the client was still starting.
    pub(crate) fn add_event(&mut self, at: ElapsedMillis, partition: u32) {
        if self.over {
            return;
        }
        let Some(phase) = self.phases.last_mut() else { return };
        phase.events += 1;
        if let Some(last) = self.last.replace(at) {
            phase.longest_ms = phase.longest_ms.max(at.since(last));
        }
        if let Some(last) = self.of_partitions.insert(partition, at) {
            phase.add_for_partition(partition, at.since(last));
        }
    }

    /// No events are expected for now. Like the first event, the next one ends no pause.
    pub(crate) fn suspend(&mut self) {
        self.last = None;
        self.of_partitions.clear();
    }

    /// No events are expected from now on. The time since the last event also counts as a pause.
    pub(crate) fn end(&mut self, at: ElapsedMillis) {
        if self.over {
            return;
        }
        let Some(phase) = self.phases.last_mut() else { return };
        if let Some(last) = self.last {
            phase.longest_ms = phase.longest_ms.max(at.since(last));
        }
        for (&partition, &last) in &self.of_partitions {
            phase.add_for_partition(partition, at.since(last));
        }
        self.over = true;
    }

    /// The phases so far, in order.
    pub(crate) fn phases(&self) -> &[PhasePauses] {
        &self.phases
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(steps: &[Step]) -> Vec<(String, u64, u64, u64, Option<u32>)> {
        let mut pauses = PauseTracker::default();
        for step in steps {
            match *step {
                Step::Phase(name, at) => pauses.begin_phase(name, ElapsedMillis(at)),
                Step::Event(at, partition) => pauses.add_event(ElapsedMillis(at), partition),
                Step::Rest => pauses.suspend(),
                Step::End(at) => pauses.end(ElapsedMillis(at)),
            }
        }
        let numbers = |pauses: &PhasePauses| {
            (pauses.phase.clone(), pauses.events, pauses.longest_ms, pauses.longest_of_a_partition_ms, pauses.partition)
        };
        pauses.phases().iter().map(numbers).collect()
    }

    #[derive(Clone, Copy)]
    enum Step {
        Phase(&'static str, u64),
        Event(u64, u32),
        Rest,
        End(u64),
    }

    use Step::{End, Event, Phase, Rest};

    fn row(
        phase: &str,
        events: u64,
        longest: u64,
        of_one: u64,
        partition: Option<u32>,
    ) -> (String, u64, u64, u64, Option<u32>) {
        (phase.to_owned(), events, longest, of_one, partition)
    }

    #[test]
    fn the_start_of_a_client_is_no_pause() {
        assert_eq!(after(&[Event(5000, 0)]), [row("before", 1, 0, 0, None)]);
        assert_eq!(after(&[End(5000)]), [row("before", 0, 0, 0, None)]);
    }

    #[test]
    fn a_pause_over_two_phases_belongs_to_the_one_in_which_it_ended_and_is_told_once() {
        let seen = after(&[Event(10, 0), Event(20, 0), Phase("killed", 30), Event(920, 0), Event(930, 0), End(935)]);
        assert_eq!(seen, [row("before", 2, 10, 10, Some(0)), row("killed", 2, 900, 900, Some(0))]);
    }

    #[test]
    fn a_phase_in_which_nothing_happened_leaves_its_pause_to_the_next() {
        let seen = after(&[Event(10, 0), Phase("a", 20), Phase("b", 500), Event(1010, 0), End(1010)]);
        let rows = [row("before", 1, 0, 0, None), row("a", 0, 0, 0, None), row("b", 1, 1000, 1000, Some(0))];
        assert_eq!(seen, rows);
    }

    #[test]
    fn a_partition_that_stands_still_is_seen_while_others_go_on() {
        let others = (1..=30).map(|number| Event(number * 10, 1));
        let steps: Vec<Step> = [Event(0, 0)].into_iter().chain(others).chain([Event(305, 0), End(306)]).collect();
        assert_eq!(after(&steps), [row("before", 32, 10, 305, Some(0))]);
    }

    #[test]
    fn what_never_came_again_is_a_pause_until_the_end() {
        let seen = after(&[Event(0, 0), Event(0, 1), Event(400, 1), End(1000), Event(9000, 0)]);
        assert_eq!(seen, [row("before", 3, 600, 1000, Some(0))]);
    }

    #[test]
    fn while_nothing_has_to_come_there_is_no_pause() {
        let seen = after(&[Event(0, 0), Event(10, 1), Rest, Event(900, 0), Event(905, 1), Event(915, 0), End(916)]);
        assert_eq!(seen, [row("before", 5, 10, 15, Some(0))]);
        assert_eq!(after(&[Event(0, 0), Event(10, 0), Rest, End(900)]), [row("before", 2, 10, 10, Some(0))]);
    }

    #[test]
    fn lines_of_two_threads_may_come_in_any_order() {
        let seen = after(&[Event(100, 0), Event(99, 0), End(100)]);
        assert_eq!(seen, [row("before", 2, 1, 1, Some(0))]);
    }
}
