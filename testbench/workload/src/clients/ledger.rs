//! The output of all clients, in compact form.

use std::collections::BTreeMap;

use serde::Serialize;

use super::client_events::ClientEvent;
use super::message::{CountedExamples, ElapsedMillis, MessageValue, PlacedMessage};
use super::pauses::{PauseTracker, PhasePauses};
use super::verdict::{StoredMessages, WorkloadVerdict, copied, seen, sent};

/// The topics of the workloads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WorkloadTopic {
    /// One producer writes to it continuously, and a consumer group reads it.
    Plain,
    /// Written in rounds, each with the messages that the round copies.
    Input,
    /// Written in transactions, with messages from the input.
    Output,
}

impl WorkloadTopic {
    pub(crate) const ALL: [Self; 3] = [Self::Plain, Self::Input, Self::Output];
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EventSource {
    /// The producer of the plain topic.
    Producer,
    /// A member of the group that reads the plain topic.
    Member,
    /// The producer of a round's input.
    Feeder,
    /// The client that copies the input in transactions.
    Copier,
    /// The client that reads committed messages from the output while it is written.
    OutputReader,
    /// The last reader of a topic, after all other clients have ended.
    Strict(WorkloadTopic),
}

/// Counts of events other than messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct EventCounts {
    /// Number of times that consumers committed their position.
    pub commits: u64,
    /// Failed commits, with the reasons. The consumers continue, and may read the same messages again.
    pub commits_failed: CountedExamples,
    /// Number of times that a consumer was assigned partitions.
    pub assignments: u64,
    /// Number of committed transactions, as reported by the copiers.
    pub transactions: u64,
    /// Number of messages in these transactions.
    pub in_transactions: u64,
}

/// The longest pauses of each kind, by phase.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AllPauses {
    /// Pauses between acknowledgements for the producer of the plain topic.
    pub acknowledgements: Vec<PhasePauses>,
    /// Pauses between messages that the consumer group read.
    pub reads: Vec<PhasePauses>,
    /// Pauses between committed messages that were read from the output, within a round of copying. Between rounds
    /// there is nothing to copy.
    pub committed_reads: Vec<PhasePauses>,
}

/// Everything that the clients reported.
#[derive(Debug, Default)]
pub(crate) struct ClientLedger {
    acknowledged: BTreeMap<WorkloadTopic, Vec<PlacedMessage>>,
    not_sent: BTreeMap<WorkloadTopic, CountedExamples>,
    read: BTreeMap<WorkloadTopic, Vec<PlacedMessage>>,
    stored: BTreeMap<WorkloadTopic, Vec<PlacedMessage>>,
    strange: CountedExamples,
    counts: EventCounts,
    copied_before: u64,
    /// The newest round from which the output's reader has read something.
    round_read: Option<u64>,
    acknowledgements: PauseTracker,
    reads: PauseTracker,
    committed_reads: PauseTracker,
}

impl ClientLedger {
    /// Adds an event that a client reported at this time.
    pub(crate) fn add_event(&mut self, source: EventSource, at: ElapsedMillis, said: ClientEvent) {
        match (source, said) {
            (EventSource::Producer, ClientEvent::Acknowledged(message)) => {
                self.acknowledgements.add_event(at, message.partition);
                self.acknowledged.entry(WorkloadTopic::Plain).or_default().push(message);
            }
            (EventSource::Feeder, ClientEvent::Acknowledged(message)) => {
                self.acknowledged.entry(WorkloadTopic::Input).or_default().push(message);
            }
            (EventSource::Producer, ClientEvent::NotSent { value, why }) => {
                self.note_not_sent(WorkloadTopic::Plain, value, &why)
            }
            (EventSource::Feeder, ClientEvent::NotSent { value, why }) => {
                self.note_not_sent(WorkloadTopic::Input, value, &why)
            }
            (EventSource::Member, ClientEvent::Read(message)) => {
                self.reads.add_event(at, message.partition);
                self.read.entry(WorkloadTopic::Plain).or_default().push(message);
            }
            (EventSource::OutputReader, ClientEvent::Read(message)) => {
                let round = Some(message.value.run());
                if round > self.round_read {
                    self.round_read = round;
                    self.committed_reads.suspend();
                }
                self.committed_reads.add_event(at, message.partition);
                self.read.entry(WorkloadTopic::Output).or_default().push(message);
            }
            (EventSource::Strict(topic), ClientEvent::Read(message)) => {
                self.stored.entry(topic).or_default().push(message)
            }
            (EventSource::Strict(_), ClientEvent::Committed | ClientEvent::NotCommitted(_) | ClientEvent::Assigned) => {
            }
            (EventSource::Member | EventSource::OutputReader, ClientEvent::Committed) => self.counts.commits += 1,
            (EventSource::Member | EventSource::OutputReader, ClientEvent::NotCommitted(why)) => {
                self.counts.commits_failed.add(why)
            }
            (EventSource::Member | EventSource::OutputReader, ClientEvent::Assigned) => self.counts.assignments += 1,
            (EventSource::Copier, ClientEvent::Copied(total)) => self.note_copied(total),
            (_, ClientEvent::Unremarkable) => {}
            (source, said) => self.strange.add(format!("{source:?}: {said:?}")),
        }
    }

    fn note_not_sent(&mut self, topic: WorkloadTopic, value: MessageValue, why: &str) {
        self.not_sent.entry(topic).or_default().add(format!("{value}: {why}"));
    }

    /// A copier counts from 0, and reports its count after each transaction and while it waits.
    fn note_copied(&mut self, total: u64) {
        if total < self.copied_before {
            self.copied_before = 0;
        }
        let more = total - self.copied_before;
        self.copied_before = total;
        self.counts.transactions += u64::from(more > 0);
        self.counts.in_transactions += more;
    }

    pub(crate) fn begin_phase(&mut self, name: &str, at: ElapsedMillis) {
        for pauses in [&mut self.acknowledgements, &mut self.reads, &mut self.committed_reads] {
            pauses.begin_phase(name, at);
        }
    }

    /// Ends the last phase: from now on, missing events are not a pause.
    pub(crate) fn end_phases(&mut self, at: ElapsedMillis) {
        // No messages are expected before the first one of a round was copied, nor after its last.
        let round_fed = Self::of(&self.acknowledged, WorkloadTopic::Input).last().map(|message| message.value.run());
        if round_fed > self.round_read || self.output_was_read() {
            self.committed_reads.suspend();
        }
        for pauses in [&mut self.acknowledgements, &mut self.reads, &mut self.committed_reads] {
            pauses.end(at);
        }
    }

    fn of(messages: &BTreeMap<WorkloadTopic, Vec<PlacedMessage>>, topic: WorkloadTopic) -> &[PlacedMessage] {
        messages.get(&topic).map(Vec::as_slice).unwrap_or_default()
    }

    /// Number of acknowledged messages of the plain topic.
    pub(crate) fn acknowledged(&self) -> usize {
        Self::of(&self.acknowledged, WorkloadTopic::Plain).len()
    }

    /// Number of messages that the consumer group read, and of committed ones that were read from the output.
    pub(crate) fn read(&self) -> (usize, usize) {
        (Self::of(&self.read, WorkloadTopic::Plain).len(), Self::of(&self.read, WorkloadTopic::Output).len())
    }

    /// Whether the group has read up to the last acknowledged message of each partition.
    pub(crate) fn group_has_caught_up(&self) -> bool {
        let last = |messages| last_of_each(messages, |message: &PlacedMessage| message.offset);
        let read = last(Self::of(&self.read, WorkloadTopic::Plain));
        let sent = last(Self::of(&self.acknowledged, WorkloadTopic::Plain));
        sent.iter().all(|(partition, offset)| read.get(partition) >= Some(offset))
    }

    /// Whether the last acknowledged message of each partition of the input was read from the output.
    pub(crate) fn output_was_read(&self) -> bool {
        let last = |messages| last_of_each(messages, |message: &PlacedMessage| message.value);
        let read = last(Self::of(&self.read, WorkloadTopic::Output));
        let sent = last(Self::of(&self.acknowledged, WorkloadTopic::Input));
        sent.iter().all(|(partition, value)| read.get(partition) >= Some(value))
    }

    pub(crate) fn counts(&self) -> &EventCounts {
        &self.counts
    }

    /// All pauses so far.
    pub(crate) fn pauses(&self) -> AllPauses {
        AllPauses {
            acknowledgements: self.acknowledgements.phases().to_vec(),
            reads: self.reads.phases().to_vec(),
            committed_reads: self.committed_reads.phases().to_vec(),
        }
    }

    /// Evaluates everything, once each topic was read by its last reader.
    pub(crate) fn evaluate(&self) -> WorkloadVerdict {
        let [plain, input, output] = WorkloadTopic::ALL.map(|topic| StoredMessages::new(Self::of(&self.stored, topic)));
        let not_sent = |topic| self.not_sent.get(&topic).cloned().unwrap_or_default();
        WorkloadVerdict {
            plain: sent(Self::of(&self.acknowledged, WorkloadTopic::Plain), not_sent(WorkloadTopic::Plain), &plain),
            group: seen(Self::of(&self.read, WorkloadTopic::Plain), &plain),
            input: sent(Self::of(&self.acknowledged, WorkloadTopic::Input), not_sent(WorkloadTopic::Input), &input),
            output: copied(&input, &output),
            output_reader: seen(Self::of(&self.read, WorkloadTopic::Output), &output),
            strange: self.strange.clone(),
        }
    }
}

fn last_of_each<T: Ord + Copy>(messages: &[PlacedMessage], key: impl Fn(&PlacedMessage) -> T) -> BTreeMap<u32, T> {
    let mut last = BTreeMap::new();
    for message in messages {
        let key = key(message);
        last.entry(message.partition).and_modify(|last: &mut T| *last = key.max(*last)).or_insert(key);
    }
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(partition: u32, offset: u64, number: u64) -> PlacedMessage {
        PlacedMessage { partition, offset, value: MessageValue::new(0, number).unwrap() }
    }

    fn heard(lines: &[(EventSource, ClientEvent)]) -> ClientLedger {
        let mut ledger = ClientLedger::default();
        for (source, said) in lines {
            ledger.add_event(*source, ElapsedMillis(1), said.clone());
        }
        ledger
    }

    #[test]
    fn the_group_has_caught_up_when_each_partition_is_read_to_its_last_acknowledged_message() {
        let sent =
            |partition, offset| (EventSource::Producer, ClientEvent::Acknowledged(message(partition, offset, offset)));
        let read = |partition, offset| (EventSource::Member, ClientEvent::Read(message(partition, offset, offset)));
        let mut lines = vec![sent(0, 0), sent(1, 0), sent(1, 1)];
        assert!(!heard(&lines).group_has_caught_up());
        lines.extend([read(0, 0), read(1, 0)]);
        assert!(!heard(&lines).group_has_caught_up());
        lines.push(read(1, 1));
        assert!(heard(&lines).group_has_caught_up());
        assert!(heard(&[]).group_has_caught_up());
    }

    #[test]
    fn the_output_was_read_when_it_has_the_last_value_of_the_input() {
        let mut lines = vec![(EventSource::Feeder, ClientEvent::Acknowledged(message(2, 4, 9)))];
        lines.push((EventSource::OutputReader, ClientEvent::Read(message(2, 17, 8))));
        assert!(!heard(&lines).output_was_read());
        lines.push((EventSource::OutputReader, ClientEvent::Read(message(2, 19, 9))));
        assert!(heard(&lines).output_was_read());
    }

    #[test]
    fn the_time_between_two_rounds_is_no_pause_of_committed_messages_and_a_stop_within_a_round_is() {
        let value =
            |run, number| PlacedMessage { partition: 0, offset: 0, value: MessageValue::new(run, number).unwrap() };
        let fed = |at, run, number| (at, EventSource::Feeder, ClientEvent::Acknowledged(value(run, number)));
        let read = |at, run, number| (at, EventSource::OutputReader, ClientEvent::Read(value(run, number)));
        let first = [fed(0, 0, 0), fed(0, 0, 1), read(100, 0, 0), read(130, 0, 1)];
        let next = [fed(7_000, 1, 0), fed(7_000, 1, 1)];
        let begun = [read(9_000, 1, 0)];
        let done = [read(9_500, 1, 1)];
        let rows: [(&str, Vec<&[_]>, u64); 4] = [
            ("all is copied", vec![&first], 30),
            ("the next round is not copied yet", vec![&first, &next], 30),
            ("it is being copied, and stands still", vec![&first, &next, &begun], 1_000),
            ("it is copied", vec![&first, &next, &begun, &done], 500),
        ];
        for (what, lines, longest) in rows {
            let mut ledger = ClientLedger::default();
            for (at, source, said) in lines.concat() {
                ledger.add_event(source, ElapsedMillis(at), said);
            }
            ledger.end_phases(ElapsedMillis(10_000));
            assert_eq!(ledger.pauses().committed_reads[0].longest_ms, longest, "{what}");
        }
    }

    #[test]
    fn each_rise_of_a_copiers_count_is_a_transaction_and_a_new_copier_counts_anew() {
        let totals = [0, 0, 20, 20, 35, 0, 5, 25];
        let ledger = heard(&totals.map(|total| (EventSource::Copier, ClientEvent::Copied(total))));
        assert_eq!((ledger.counts().transactions, ledger.counts().in_transactions), (4, 60));
    }

    #[test]
    fn an_acknowledged_message_that_the_last_reader_does_not_find_is_named_as_lost() {
        let all: Vec<PlacedMessage> = (0..100).map(|number| message(0, number, number)).collect();
        let told = |source: EventSource, said: fn(PlacedMessage) -> ClientEvent, messages: &[PlacedMessage]| {
            messages.iter().map(|message| (source, said(*message))).collect::<Vec<_>>()
        };
        let sent = told(EventSource::Producer, ClientEvent::Acknowledged, &all);
        let read = told(EventSource::Member, ClientEvent::Read, &all);
        let strict =
            |messages: &[PlacedMessage]| told(EventSource::Strict(WorkloadTopic::Plain), ClientEvent::Read, messages);
        let kept = heard(&[sent.clone(), read.clone(), strict(&all)].concat());
        assert_eq!(kept.evaluate().broken(), Vec::<String>::new());

        let mut without = all.clone();
        without.remove(57);
        let broken = heard(&[sent, read, strict(&without)].concat()).evaluate().broken();
        let expected = [
            "plain topic: acknowledged messages are lost: 1 (0.57 in partition 0 at offset 57)",
            "group: messages were read that are not stored: 1 (0.57 in partition 0 at offset 57)",
        ];
        assert_eq!(broken, expected);
    }

    #[test]
    fn what_a_client_should_not_say_is_kept_and_breaks_the_judgement() {
        let ledger =
            heard(&[(EventSource::Member, ClientEvent::Strange), (EventSource::Copier, ClientEvent::Committed)]);
        assert_eq!(ledger.evaluate().strange.count, 2);
        assert_eq!(ledger.evaluate().broken().len(), 1);
    }
}
