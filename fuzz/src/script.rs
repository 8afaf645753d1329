//! Inputs that consist of several parts, such as the messages of a login.
//!
//! The parts are separated by a marker, not by lengths, because a fuzzer that inserts a byte would not adjust a length.

const SEPARATOR: &[u8] = b"\n==\n";

/// Sends the rest of a part as it is, without a length, so that frames are varied too.
const UNFRAMED: &[u8] = b"raw:";

pub(crate) fn split(mut input: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    while let Some(at) = input.windows(SEPARATOR.len()).position(|window| window == SEPARATOR) {
        parts.push(&input[..at]);
        input = &input[at + SEPARATOR.len()..];
    }
    parts.push(input);
    parts
}

pub(crate) fn join(parts: &[impl AsRef<[u8]>]) -> Vec<u8> {
    parts.iter().map(AsRef::as_ref).collect::<Vec<_>>().join(SEPARATOR)
}

/// The bytes of a connection on which each part is a frame of Kafka's protocol.
pub(crate) fn frame_all<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
    let frame = |part: &[u8]| match part.strip_prefix(UNFRAMED) {
        Some(bytes) => bytes.to_vec(),
        None => [&(part.len() as u32).to_be_bytes(), part].concat(),
    };
    parts.into_iter().flat_map(frame).collect()
}

/// A part that [`frame_all`] sends without a length.
pub(crate) fn unframed(bytes: &[u8]) -> Vec<u8> {
    [UNFRAMED, bytes].concat()
}

/// Runs a connection to its end. Pauses, such as that after a wrong password, take no time.
pub(crate) fn complete(connection: impl Future<Output = ()>) {
    thread_local! {
        static RUNTIME: tokio::runtime::Runtime =
            tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime starts");
    }
    RUNTIME.with(|runtime| runtime.block_on(connection));
}

/// Whether the text asks for more rounds of hashing than real servers do, with a number after `key`. The decoders allow a
/// million, which takes about a second, so a fuzzer would do little else.
pub(crate) fn asks_for_many_iterations(text: &[u8], key: &str) -> bool {
    let text = String::from_utf8_lossy(text);
    let number = |after: &str| {
        let digits = after.trim_start_matches(|character: char| !character.is_ascii_digit());
        digits.split(|character: char| !character.is_ascii_digit()).next()?.parse::<u32>().ok()
    };
    text.split(key).skip(1).filter_map(number).any(|iterations| (8_193..=1_000_000).contains(&iterations))
}
