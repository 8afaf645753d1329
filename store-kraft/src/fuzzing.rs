//! Entry points for the fuzzers of the crate `fuzz`. Each feeds bytes to private decoders. They are not part of this crate's
//! interface.

use std::path::Path;

use kafka_log::snapshot::SnapshotReader;
use metadata_core::id::Position;
use metadata_core::image::MetadataImage;

pub use crate::peer::fuzzing::{read_peer_frames, read_peer_message};

/// Loads a snapshot as a controller does at its start; `None` if the file is refused.
pub fn load_snapshot(file: &Path) -> Option<MetadataImage> {
    SnapshotReader::open(file).and_then(|reader| reader.load(Position::START)).ok()
}
