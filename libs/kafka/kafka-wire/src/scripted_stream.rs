//! A connection whose bytes are known in advance, for the fuzzers of both ends.

use std::io::Cursor;

use tokio::io::{join, sink};

use crate::network::ConnectionStream;

/// A connection on which `bytes` arrive, and which takes whatever is sent.
pub(crate) fn scripted_stream(bytes: &[u8]) -> Box<dyn ConnectionStream> {
    Box::new(join(Cursor::new(bytes.to_vec()), sink()))
}
