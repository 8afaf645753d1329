//! What a request costs a controller before it is refused. Allocations are counted in place of time, because they don't depend
//! on the machine, and nearly all work allocates.

use kafka_wire::fuzzing::decode_request;
use kafka_wire::server::APIS;
use metadata_core::codec::put_uvarint;

use super::hostile::golden_frames;
use super::logins::{guarded, logged_in};

/// The lengths by which a request is made to grow, in bytes.
const SMALL: usize = 2 << 10;
const LARGE: usize = 8 * SMALL;

/// A text or a list in a request of a flexible version.
struct Sequence<'a> {
    frame: &'a [u8],
    /// The position of its length, which has one byte.
    length_at: usize,
    /// The end of its first element (exclusive).
    element_end: usize,
}

impl Sequence<'_> {
    /// All of them, found by experiment so that no request needs code of its own: each copy of an element adds the same to the request.
    fn find_all(frame: &[u8]) -> Vec<Sequence<'_>> {
        let size = |frame: &[u8]| Some(format!("{:?}", decode_request(frame)?).len());
        let grows_evenly = |sequence: &Sequence<'_>| {
            let mut sizes = (1..4).map(|copies| size(&sequence.with_copies(copies, false)));
            let mut next = || sizes.next().flatten();
            next().and_then(|one| Some((one, next()?, next()?))).is_some_and(|(a, b, c)| a < b && b - a == c - b)
        };
        let starts = (11..frame.len()).filter(|at| (2..16).contains(&frame[*at]));
        let with_first_element = |length_at: usize| {
            let ends = length_at + 2..frame.len().min(length_at + 160);
            ends.map(|element_end| Sequence { frame, length_at, element_end }).find(grows_evenly)
        };
        starts.filter_map(with_first_element).collect()
    }

    /// With `are_distinct`, each copy gets another name, because duplicates are often refused early.
    fn with_copies(&self, copies: usize, are_distinct: bool) -> Vec<u8> {
        let (before, rest) = self.frame.split_at(self.length_at);
        let element = &self.frame[self.length_at + 1..self.element_end];
        let is_name = |window: &[u8]| window.iter().all(u8::is_ascii_alphabetic);
        let name_at = if are_distinct { element.windows(3).position(is_name) } else { None };
        let mut frame = before.to_vec();
        put_uvarint(&mut frame, u32::from(rest[0]) + u32::try_from(copies).unwrap());
        for copy in 0..copies {
            let start = frame.len();
            frame.extend(element);
            if let Some(at) = name_at {
                let letters = [copy, copy / 26, copy / 676].map(|digit| b'a' + (digit % 26) as u8);
                frame[start + at..][..3].copy_from_slice(&letters);
            }
        }
        frame.extend(&rest[1..]);
        frame
    }

    fn grown_by(&self, bytes: usize) -> Vec<u8> {
        self.with_copies(bytes / (self.element_end - self.length_at - 1), true)
    }
}

/// A request that is added to [`APIS`] is covered as soon as it has samples.
#[test]
fn the_cost_of_every_request_of_a_user_without_rights_is_in_proportion_to_its_size() {
    // The count is kept for each thread, so the controller runs on this one.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let served = runtime.block_on(guarded());
    let cost_of = |frame: &[u8]| {
        let mut mallory = runtime.block_on(logged_in(&served, "mallory"));
        let ask = async {
            mallory.raw(frame).await;
            mallory.frame().await;
        };
        allocation_counter::measure(|| runtime.block_on(ask)).bytes_total
    };
    let mut without_sequences = Vec::new();
    for api in APIS {
        let frames = golden_frames(api);
        let sequences: Vec<_> = frames.iter().rev().take(2).flat_map(|frame| Sequence::find_all(frame)).collect();
        without_sequences.extend(sequences.is_empty().then_some(api.name));
        for sequence in sequences {
            let [small, large] = [SMALL, LARGE].map(|bytes| cost_of(&sequence.grown_by(bytes)));
            // Eight times the size may cost sixteen times as much, because buffers double.
            let is_in_proportion = large <= 16 * small && large <= 1_000 * LARGE as u64;
            assert!(is_in_proportion, "{}, at byte {}: {small} and {large} bytes", api.name, sequence.length_at);
        }
    }
    // Their samples have no short text or list. All but the login and DescribeCluster are refused before their content is read.
    let expected = "ControlledShutdown SaslAuthenticate FetchSnapshot DescribeCluster BrokerHeartbeat UnregisterBroker AllocateProducerIds";
    assert_eq!(without_sequences.join(" "), expected);
}
