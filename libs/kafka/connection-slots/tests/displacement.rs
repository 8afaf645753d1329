//! Which connection makes room for a new one.

use connection_slots::{ConnectionSlots, SlotsFull};
use futures::FutureExt as _;

#[test]
fn the_longest_idle_connection_of_the_busiest_address_makes_room_unless_it_is_protected() {
    // A letter is a connection from that address, protected if it is a capital. `!` is a request after all have connected.
    for (present, newcomer, expected) in [
        ("a b", 'c', Ok(vec![])),
        ("a b c d", 'e', Ok(vec![0])),
        ("a! b c d", 'e', Ok(vec![1])),
        ("a b c c", 'a', Ok(vec![2])),
        ("a b c! c", 'a', Ok(vec![3])),
        ("a B B c", 'd', Ok(vec![0])),
        ("A B c! D", 'e', Ok(vec![2])),
        ("a b b", 'b', Ok(vec![1])),
        ("a a B b", 'b', Ok(vec![3])),
        ("a B B", 'b', Err(SlotsFull::Address(2))),
        ("A B C D", 'e', Err(SlotsFull::Port(4))),
    ] {
        let slots = ConnectionSlots::new(4, 2);
        let take = |name: char| slots.take([10, 0, 0, name.to_ascii_lowercase() as u8].into());
        let connect = |word: &'static str| (word, take(word.chars().next().unwrap()).unwrap());
        let connections: Vec<_> = present.split(' ').map(connect).collect();
        for (word, (slot, _)) in &connections {
            word.ends_with('!').then(|| slot.note_request());
            word.starts_with(char::is_uppercase).then(|| slot.protect());
        }
        let taken = take(newcomer);
        let is_displaced = connections.into_iter().map(|(_, (_slot, displaced))| displaced.now_or_never().is_some());
        let displaced: Vec<_> = is_displaced.enumerate().filter_map(|(at, is)| is.then_some(at)).collect();
        assert_eq!(taken.map(|_| displaced), expected, "{present} + {newcomer}");
    }
}

#[test]
fn a_displaced_connection_can_neither_keep_its_slot_nor_free_its_successors() {
    let slots = ConnectionSlots::new(1, 1);
    let address = [10, 0, 0, 1].into();
    let (first, _) = slots.take(address).unwrap();
    let (second, _) = slots.take(address).unwrap();
    second.protect();
    first.protect();
    drop(first);
    assert!(slots.take(address).is_err());
    drop(second);
    assert!(slots.take(address).is_ok());
}
