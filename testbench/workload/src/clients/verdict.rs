//! Checks whether the stored messages, and those that consumers read, match what clients were promised. Pure.
//!
//! There are three kinds of evidence: the acknowledgements that producers got, what consumers read while the cluster
//! was changed, and the final content of the topics, read from the beginning.
//!
//! Transactions are checked as follows. A copier writes a batch of the input to the output, and the position after the
//! batch to its group, in one transaction. If a transaction were only partly applied, messages would be missing (only
//! the position was stored) or duplicated (only the messages were stored). Copiers also abort one of three transactions
//! on purpose. The messages of these do not exist in the output, so a reader that saw one is detected.

use std::collections::BTreeSet;

use serde::Serialize;

use super::message::{CountedExamples, MessageValue, PlacedMessage};

/// The content of a topic, read once from the beginning to the end.
#[derive(Debug, Clone)]
pub(super) struct StoredMessages {
    /// Sorted by partition and offset.
    by_place: Vec<PlacedMessage>,
    by_value: Vec<PlacedMessage>,
}

impl StoredMessages {
    /// The messages that a reader has read, in any order. If one was read twice at the same position, it counts once.
    pub(super) fn new(read: &[PlacedMessage]) -> Self {
        let mut by_place = read.to_vec();
        by_place.sort_unstable();
        by_place.dedup();
        let mut by_value = by_place.clone();
        by_value.sort_unstable_by_key(|message| (message.value, message.partition, message.offset));
        Self { by_place, by_value }
    }

    fn len(&self) -> u64 {
        self.by_place.len() as u64
    }

    /// The positions of a value.
    fn places(&self, value: MessageValue) -> &[PlacedMessage] {
        let start = self.by_value.partition_point(|message| message.value < value);
        let end = self.by_value.partition_point(|message| message.value <= value);
        self.by_value.get(start..end).unwrap_or_default()
    }

    fn has(&self, message: &PlacedMessage) -> bool {
        self.by_place.binary_search(message).is_ok()
    }

    fn twice(&self) -> CountedExamples {
        let mut twice = CountedExamples::default();
        for pair in self.by_value.windows(2) {
            if let [first, second] = pair
                && first.value == second.value
            {
                twice.add(format!("{first}, and {second}"));
            }
        }
        twice
    }

    /// Messages that come after a later one in their partition.
    fn out_of_order(&self) -> CountedExamples {
        let mut out_of_order = CountedExamples::default();
        for pair in self.by_place.windows(2) {
            if let [first, second] = pair
                && first.partition == second.partition
                && first.value > second.value
            {
                out_of_order.add(format!("{second}, after {first}"));
            }
        }
        out_of_order
    }
}

/// The fate of messages that an idempotent producer sent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ProducerResults {
    /// Number of acknowledged messages.
    pub acknowledged: u64,
    /// Number of stored messages.
    pub stored: u64,
    /// Number of stored messages without an acknowledgement, which is allowed.
    pub stored_unacknowledged: u64,
    /// Messages that the producer gave up, despite its long timeout.
    pub not_sent: CountedExamples,
    /// Acknowledged messages that are missing.
    pub lost: CountedExamples,
    /// Acknowledged messages that are stored at another position.
    pub moved: CountedExamples,
    /// Messages that are stored twice.
    pub twice: CountedExamples,
    /// Messages that come after one that was sent later.
    pub out_of_order: CountedExamples,
}

/// What consumers have read of a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ConsumerResults {
    /// Number of messages that were read, including repetitions.
    pub read: u64,
    /// Number of repetitions, which are allowed when partitions are reassigned to other consumers.
    pub again: u64,
    /// Stored messages that no consumer read.
    pub missed: CountedExamples,
    /// Messages that were read but are not stored: they disappeared, changed, or were never committed.
    pub vanished: CountedExamples,
}

/// The fate of messages that were copied in transactions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct CopyResults {
    /// Number of messages in the output.
    pub stored: u64,
    /// Messages of the input that are missing in the same partition of the output.
    pub missing: CountedExamples,
    /// Messages that are not in the input, or in another partition of it.
    pub foreign: CountedExamples,
    /// Messages that are stored twice.
    pub twice: CountedExamples,
    /// Messages that come after one that is later in the input.
    pub out_of_order: CountedExamples,
}

/// The complete evaluation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct WorkloadVerdict {
    /// Messages in the plain topic.
    pub plain: ProducerResults,
    /// What the consumer group of the plain topic read.
    pub group: ConsumerResults,
    /// Messages in the copiers' input.
    pub input: ProducerResults,
    /// Messages in the copiers' output.
    pub output: CopyResults,
    /// What the reader of committed messages in the output read.
    pub output_reader: ConsumerResults,
    /// Output of clients that was not expected.
    pub strange: CountedExamples,
}

/// Checks a topic against the acknowledgements of its producers.
pub(super) fn sent(
    acknowledged: &[PlacedMessage],
    not_sent: CountedExamples,
    stored: &StoredMessages,
) -> ProducerResults {
    let [mut lost, mut moved] = [CountedExamples::default(), CountedExamples::default()];
    for message in acknowledged {
        match stored.places(message.value) {
            [] => lost.add(message),
            _ if stored.has(message) => {}
            [place, ..] => moved.add(format!("acknowledged {message}, found {place}")),
        }
    }
    let known: BTreeSet<MessageValue> = acknowledged.iter().map(|message| message.value).collect();
    let unknown = stored.by_place.iter().filter(|message| !known.contains(&message.value));
    ProducerResults {
        acknowledged: acknowledged.len() as u64,
        stored: stored.len(),
        stored_unacknowledged: unknown.count() as u64,
        not_sent,
        lost,
        moved,
        twice: stored.twice(),
        out_of_order: stored.out_of_order(),
    }
}

/// Checks what consumers have read against what is stored.
pub(super) fn seen(read: &[PlacedMessage], stored: &StoredMessages) -> ConsumerResults {
    let once = StoredMessages::new(read);
    let [mut missed, mut vanished] = [CountedExamples::default(), CountedExamples::default()];
    for message in stored.by_place.iter().filter(|message| !once.has(message)) {
        missed.add(message);
    }
    for message in once.by_place.iter().filter(|message| !stored.has(message)) {
        vanished.add(message);
    }
    let read = read.len() as u64;
    ConsumerResults { read, again: read - once.len(), missed, vanished }
}

/// Checks the copy against its input.
pub(super) fn copied(input: &StoredMessages, output: &StoredMessages) -> CopyResults {
    let is_in = |stored: &StoredMessages, message: &PlacedMessage| {
        stored.places(message.value).iter().any(|place| place.partition == message.partition)
    };
    let [mut missing, mut foreign] = [CountedExamples::default(), CountedExamples::default()];
    for message in input.by_place.iter().filter(|message| !is_in(output, message)) {
        missing.add(message);
    }
    for message in output.by_place.iter().filter(|message| !is_in(input, message)) {
        foreign.add(message);
    }
    CopyResults { stored: output.len(), missing, foreign, twice: output.twice(), out_of_order: output.out_of_order() }
}

impl WorkloadVerdict {
    /// The broken guarantees, one per line.
    pub(crate) fn broken(&self) -> Vec<String> {
        let of_sent = |topic: &str, sent: &ProducerResults| {
            [
                (format!("{topic}: acknowledged messages are lost"), sent.lost.clone()),
                (format!("{topic}: messages are not at their acknowledged position"), sent.moved.clone()),
                (format!("{topic}: messages of an idempotent producer are duplicated"), sent.twice.clone()),
                (format!("{topic}: messages are not in the order in which they were sent"), sent.out_of_order.clone()),
                (format!("{topic}: messages could not be sent"), sent.not_sent.clone()),
            ]
        };
        let of_seen = |readers: &str, seen: &ConsumerResults| {
            [
                (format!("{readers}: messages were not read"), seen.missed.clone()),
                (format!("{readers}: messages were read that are not stored"), seen.vanished.clone()),
            ]
        };
        let of_copied = [
            ("output: messages of the input are missing".to_owned(), self.output.missing.clone()),
            ("output: messages are not from the input".to_owned(), self.output.foreign.clone()),
            ("output: messages are duplicated".to_owned(), self.output.twice.clone()),
            ("output: messages are not in the input's order".to_owned(), self.output.out_of_order.clone()),
        ];
        let strange = [("clients printed unknown lines".to_owned(), self.strange.clone())];
        let all = of_sent("plain topic", &self.plain).into_iter().chain(of_seen("group", &self.group));
        let all = all.chain(of_sent("input", &self.input)).chain(of_copied);
        let all = all.chain(of_seen("reader of the output", &self.output_reader)).chain(strange);
        all.filter(|(_, found)| !found.is_none()).map(|(what, found)| format!("{what}: {found}")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(partition: u32, offset: u64, number: u64) -> PlacedMessage {
        PlacedMessage { partition, offset, value: MessageValue::new(0, number).unwrap() }
    }

    /// Messages in one partition, given as (offset, number).
    fn messages(places: &[(u64, u64)]) -> Vec<PlacedMessage> {
        places.iter().map(|&(offset, number)| message(0, offset, number)).collect()
    }

    /// A description, what is stored or was read, and the expected findings.
    type Row<const N: usize> = (&'static str, &'static [(u64, u64)], [u64; N]);

    /// The numbers of lost, moved, duplicated and reordered messages.
    fn counts(sent: &ProducerResults) -> [u64; 4] {
        [&sent.lost, &sent.moved, &sent.twice, &sent.out_of_order].map(|counted| counted.count)
    }

    #[test]
    fn each_way_to_break_a_promise_to_a_producer_is_told_by_its_name() {
        let acknowledged = messages(&[(0, 0), (1, 1), (2, 2)]);
        let rows: [Row<4>; 8] = [
            ("kept", &[(0, 0), (1, 1), (2, 2)], [0; 4]),
            ("one more is there than was acknowledged", &[(0, 0), (1, 1), (2, 2), (3, 3)], [0; 4]),
            ("the last is lost", &[(0, 0), (1, 1)], [1, 0, 0, 0]),
            ("one in the middle is lost, and its place is empty", &[(0, 0), (2, 2)], [1, 0, 0, 0]),
            ("one is lost, and what follows has moved up", &[(0, 0), (1, 2)], [1, 1, 0, 0]),
            ("one is there twice", &[(0, 0), (1, 1), (2, 2), (3, 2)], [0, 0, 1, 0]),
            ("two have changed places", &[(0, 0), (1, 2), (2, 1)], [0, 2, 0, 1]),
            ("all is lost", &[], [3, 0, 0, 0]),
        ];
        for (name, stored, expected) in rows {
            let judged = sent(&acknowledged, CountedExamples::default(), &StoredMessages::new(&messages(stored)));
            assert_eq!(counts(&judged), expected, "{name}");
        }
    }

    #[test]
    fn an_acknowledged_message_in_another_partition_has_moved() {
        let stored = StoredMessages::new(&[message(1, 0, 0)]);
        assert_eq!(counts(&sent(&[message(0, 0, 0)], CountedExamples::default(), &stored)), [0, 1, 0, 0]);
    }

    #[test]
    fn a_message_may_be_stored_though_its_producer_does_not_know() {
        let stored = StoredMessages::new(&messages(&[(0, 0), (1, 1)]));
        let judged = sent(&messages(&[(0, 0)]), CountedExamples::default(), &stored);
        assert_eq!((counts(&judged), judged.stored_unacknowledged), ([0; 4], 1));
    }

    #[test]
    fn a_group_may_read_again_but_must_miss_nothing_and_see_nothing_else() {
        let stored = StoredMessages::new(&messages(&[(0, 0), (1, 1), (2, 2)]));
        let rows: [Row<3>; 5] = [
            ("all once", &[(0, 0), (1, 1), (2, 2)], [0, 0, 0]),
            ("some again", &[(0, 0), (1, 1), (0, 0), (1, 1), (2, 2)], [2, 0, 0]),
            ("one missed", &[(0, 0), (2, 2)], [0, 1, 0]),
            ("one that is gone", &[(0, 0), (1, 1), (2, 2), (3, 3)], [0, 0, 1]),
            ("another stood at its place", &[(0, 0), (1, 1), (2, 3)], [0, 1, 1]),
        ];
        for (name, read, expected) in rows {
            let judged = seen(&messages(read), &stored);
            assert_eq!([judged.again, judged.missed.count, judged.vanished.count], expected, "{name}");
        }
    }

    #[test]
    fn a_copy_has_all_of_the_input_once_and_in_order_whatever_its_offsets() {
        let input = StoredMessages::new(&messages(&[(0, 0), (1, 1), (2, 2), (3, 3)]));
        let rows: [Row<4>; 6] = [
            // The ends of transactions have offsets too, and so have aborted messages.
            ("two transactions, one aborted between", &[(0, 0), (1, 1), (6, 2), (7, 3)], [0; 4]),
            ("half of a transaction", &[(0, 0), (1, 1), (6, 2)], [1, 0, 0, 0]),
            ("an aborted one that shows", &[(0, 0), (1, 1), (3, 2), (4, 3), (6, 2), (7, 3)], [0, 0, 2, 1]),
            ("a transaction too early", &[(0, 2), (1, 3), (3, 0), (4, 1)], [0, 0, 0, 1]),
            ("one from elsewhere", &[(0, 0), (1, 1), (6, 2), (7, 3), (8, 9)], [0, 1, 0, 0]),
            ("nothing", &[], [4, 0, 0, 0]),
        ];
        for (name, output, expected) in rows {
            let judged = copied(&input, &StoredMessages::new(&messages(output)));
            let counts = [&judged.missing, &judged.foreign, &judged.twice, &judged.out_of_order];
            assert_eq!(counts.map(|counted| counted.count), expected, "{name}");
        }
        let elsewhere = copied(&StoredMessages::new(&[message(0, 0, 0)]), &StoredMessages::new(&[message(1, 0, 0)]));
        assert_eq!((elsewhere.missing.count, elsewhere.foreign.count), (1, 1));
    }

    /// A simple random generator for tests, always with the same results.
    struct Chance(u64);

    impl Chance {
        fn below(&mut self, bound: u64) -> u64 {
            self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (self.0 >> 33) % bound
        }
    }

    /// A topic after a correct run: messages in several partitions, with gaps between offsets.
    fn honest(chance: &mut Chance) -> Vec<PlacedMessage> {
        let mut ends = [0_u64; 4];
        let count = 2 + chance.below(60);
        let sent = (0..count).map(|number| {
            let partition = chance.below(4);
            let end = &mut ends[usize::try_from(partition).unwrap()];
            *end += 1 + chance.below(2);
            message(u32::try_from(partition).unwrap(), *end, number)
        });
        sent.collect()
    }

    #[test]
    fn whatever_one_deletes_moves_doubles_or_swaps_is_found_and_an_honest_run_is_not_blamed() {
        for seed in 0..400 {
            let chance = &mut Chance(seed);
            let told = honest(chance);
            let kept = StoredMessages::new(&told);
            let clean = WorkloadVerdict {
                plain: sent(&told, CountedExamples::default(), &kept),
                group: seen(&told, &kept),
                output: copied(&kept, &kept),
                ..WorkloadVerdict::default()
            };
            assert_eq!(clean.broken(), Vec::<String>::new(), "seed {seed}");

            let at = usize::try_from(chance.below(told.len() as u64)).unwrap();
            let without: Vec<PlacedMessage> = told.iter().copied().filter(|message| *message != told[at]).collect();
            let judged = sent(&told, CountedExamples::default(), &StoredMessages::new(&without));
            assert_eq!(
                judged.lost.first,
                [told[at].to_string()],
                "seed {seed}: the one that was deleted, and no other"
            );
            assert_eq!(counts(&judged), [1, 0, 0, 0], "seed {seed}");
            assert_eq!(seen(&without, &kept).missed.count, 1, "seed {seed}");
            assert_eq!(seen(&told, &StoredMessages::new(&without)).vanished.count, 1, "seed {seed}");
            assert_eq!(copied(&kept, &StoredMessages::new(&without)).missing.count, 1, "seed {seed}");

            let mut again = told.clone();
            again.push(PlacedMessage { offset: 1000, ..told[at] });
            let judged = StoredMessages::new(&again);
            assert_eq!(counts(&sent(&told, CountedExamples::default(), &judged))[2], 1, "seed {seed}");
            assert_eq!(copied(&kept, &judged).twice.count, 1, "seed {seed}");

            let mut swapped = told.clone();
            let other = (at + 1) % told.len();
            swapped[at].value = told[other].value;
            swapped[other].value = told[at].value;
            assert_eq!(
                counts(&sent(&told, CountedExamples::default(), &StoredMessages::new(&swapped)))[1],
                2,
                "seed {seed}"
            );
        }
    }

    #[test]
    fn every_finding_breaks_the_judgement() {
        let one = || CountedExamples { count: 1, first: vec!["x".to_owned()] };
        let sent = |change: fn(&mut ProducerResults, CountedExamples)| {
            let mut sent = ProducerResults::default();
            change(&mut sent, one());
            [
                WorkloadVerdict { plain: sent.clone(), ..WorkloadVerdict::default() },
                WorkloadVerdict { input: sent, ..WorkloadVerdict::default() },
            ]
        };
        let seen = |change: fn(&mut ConsumerResults, CountedExamples)| {
            let mut seen = ConsumerResults::default();
            change(&mut seen, one());
            [
                WorkloadVerdict { group: seen.clone(), ..WorkloadVerdict::default() },
                WorkloadVerdict { output_reader: seen, ..WorkloadVerdict::default() },
            ]
        };
        let output = |change: fn(&mut CopyResults, CountedExamples)| {
            let mut output = CopyResults::default();
            change(&mut output, one());
            WorkloadVerdict { output, ..WorkloadVerdict::default() }
        };
        let all = [
            sent(|sent, one| sent.lost = one),
            sent(|sent, one| sent.moved = one),
            sent(|sent, one| sent.twice = one),
            sent(|sent, one| sent.out_of_order = one),
            sent(|sent, one| sent.not_sent = one),
            seen(|seen, one| seen.missed = one),
            seen(|seen, one| seen.vanished = one),
        ];
        let outputs = [
            output(|output, one| output.missing = one),
            output(|output, one| output.foreign = one),
            output(|output, one| output.twice = one),
            output(|output, one| output.out_of_order = one),
        ];
        for judgement in all.into_iter().flatten().chain(outputs) {
            assert_eq!(judgement.broken().len(), 1, "{judgement:?}");
        }
        assert!(WorkloadVerdict::default().broken().is_empty());
    }
}
