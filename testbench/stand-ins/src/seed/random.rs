//! Random numbers that only depend on the seed.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use metadata_core::contract::SplitMix64;

/// A stream of random numbers.
#[derive(Debug, Clone)]
pub struct SeededRandom(SplitMix64);

impl SeededRandom {
    /// The random numbers for one thing. They only depend on the arguments, so things can be generated in any order,
    /// and a change to one of them does not affect the others.
    pub fn of(seed: u64, thing: &str, index: u64) -> Self {
        // FNV-1a keeps the streams of different things apart.
        let label = thing.bytes().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        });
        let mut random = SplitMix64(seed);
        let mut random = SplitMix64(random.next_u64() ^ label);
        Self(SplitMix64(random.next_u64() ^ index))
    }

    /// Draws any number.
    pub fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number below `bound` (exclusive); 0 if `bound` is 0.
    pub fn draw_below(&mut self, bound: u32) -> u32 {
        // The high half of a 64 x 32 bit product. Its bias is far below what a seed could show.
        u32::try_from((u128::from(self.next_u64()) * u128::from(bound)) >> 64).unwrap_or_default()
    }

    /// True in `percent` of 100 cases.
    pub fn draw_chance(&mut self, percent: u32) -> bool {
        self.draw_below(100) < percent
    }

    /// Draws one of these items.
    pub fn pick<T: Copy, const N: usize>(&mut self, items: [T; N]) -> T {
        const { assert!(N > 0 && N < 1 << 16) };
        items[self.draw_below(N as u32) as usize]
    }

    /// Puts the items in a random order.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            let bound = u32::try_from(last + 1).unwrap_or(u32::MAX);
            items.swap(last, self.draw_below(bound) as usize);
        }
    }

    pub(crate) fn draw_bytes(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(length + 7);
        while bytes.len() < length {
            bytes.extend_from_slice(&self.next_u64().to_be_bytes());
        }
        bytes.truncate(length);
        bytes
    }

    /// A random UUID (version 4) as Kafka writes its ids: 22 characters of URL-safe base64. Like Kafka's own
    /// (`Uuid.randomUuid`), it never starts with a dash, which a command line would interpret as an option.
    pub fn uuid(&mut self) -> String {
        let mut bytes = self.draw_bytes(16);
        if let [first, _, _, _, _, _, version, _, variant, ..] = bytes.as_mut_slice() {
            *version = (*version & 0x0f) | 0x40;
            *variant = (*variant & 0x3f) | 0x80;
            // 62 is the dash.
            if *first >> 2 == 62 {
                *first ^= 0x80;
            }
        }
        URL_SAFE_NO_PAD.encode(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn things_have_streams_of_their_own() {
        let first = |seed, thing, index| SeededRandom::of(seed, thing, index).next_u64();
        assert_eq!(first(1, "topic", 7), first(1, "topic", 7));
        assert_ne!(first(1, "topic", 7), first(2, "topic", 7));
        assert_ne!(first(1, "topic", 7), first(1, "scram", 7));
        assert_ne!(first(1, "topic", 7), first(1, "topic", 8));
    }

    #[test]
    fn bounds_are_exclusive_and_reached() {
        let mut random = SeededRandom::of(1, "bounds", 0);
        let drawn: std::collections::BTreeSet<_> = (0..200).map(|_| random.draw_below(5)).collect();
        assert_eq!(drawn.into_iter().collect::<Vec<_>>(), [0, 1, 2, 3, 4]);
        assert_eq!(random.draw_below(0), 0);
        assert_eq!(random.draw_bytes(9).len(), 9);
    }

    #[test]
    fn ids_are_kafkas() {
        let mut random = SeededRandom::of(1, "uuid", 0);
        for _ in 0..1000 {
            let id = random.uuid();
            assert_eq!(id.len(), 22);
            assert!(!id.starts_with('-'));
            let bytes = URL_SAFE_NO_PAD.decode(&id).unwrap();
            assert_eq!((bytes[6] >> 4, bytes[8] >> 6), (4, 2));
        }
    }
}
