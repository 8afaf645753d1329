//! The metadata log as Kafka's controllers write it, and the messages between our controllers.

use std::io::{Seek as _, Write as _};

use kafka_log::batch::{HEADER_LEN, RecordBatch};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::record::{ControlRecord, VersionedRecord};
use store_kraft::fuzzing::{load_snapshot, read_peer_frames, read_peer_message};
use tempfile::NamedTempFile;

use crate::FuzzTarget;
use crate::captures::{read_base64_lines, read_files};
use crate::script::{complete, join, split};

const CAPTURED: &str = "libs/kafka/kafka-log/testdata/captured";

/// Where a batch has its length, its checksum, and the bytes that the checksum covers.
const LENGTH: std::ops::Range<usize> = 8..12;
const CHECKSUM: std::ops::Range<usize> = 17..21;

/// The input is a message, and also the bytes of a connection.
pub(crate) const QUORUM_MESSAGES: FuzzTarget = FuzzTarget {
    name: "quorum_messages",
    decode: |input| {
        read_peer_message(input);
        complete(read_peer_frames(input));
    },
    seeds: || read_base64_lines("fuzz/captures/quorum-messages.txt"),
};

/// Each part of the input is a record. Those that are valid are replayed. A part may also be a control record with its key.
pub(crate) const RECORDS: FuzzTarget = FuzzTarget {
    name: "records",
    decode: |input| {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for part in split(input) {
            drop(part.split_at_checked(4).map(|(key, value)| ControlRecord::decode(key, value)));
            if let Ok(record) = VersionedRecord::decode(part) {
                let bytes = encode(&record);
                // Bytes are compared, because a quota that is NaN differs from itself.
                assert_eq!(VersionedRecord::decode(&bytes).ok().as_ref().map(encode), Some(bytes));
                drop(delta.replay(&record.record));
            }
        }
    },
    seeds: || {
        let values = |batch: Vec<u8>| {
            let records = RecordBatch::parse(&batch).expect("the capture is valid").records().flatten().take(8);
            join(&records.map(|record| [record.key.unwrap_or_default(), record.value].concat()).collect::<Vec<_>>())
        };
        captured_batches().into_iter().map(values).collect()
    },
};

fn encode(record: &VersionedRecord) -> Vec<u8> {
    let mut bytes = Vec::new();
    record.encode(&mut bytes).expect("a record that was read can be written");
    bytes
}

/// The input is a batch, as it is and with its length and checksum put right.
pub(crate) const BATCHES: FuzzTarget = FuzzTarget {
    name: "batches",
    decode: |input| {
        for bytes in [input, &seal(input)] {
            let records = RecordBatch::parse(bytes).into_iter().flat_map(|batch| batch.records()).flatten();
            for record in records {
                drop(record.control());
            }
        }
    },
    seeds: captured_batches,
};

/// Each part of the input is a batch, whose length and checksum are put right.
pub(crate) const SNAPSHOTS: FuzzTarget = FuzzTarget {
    name: "snapshots",
    decode: |input| {
        thread_local! {
            static FILE: NamedTempFile = NamedTempFile::new().expect("a temporary file can be created");
        }
        let bytes: Vec<u8> = split(input).into_iter().flat_map(seal).collect();
        let image = FILE.with(|named| {
            let mut file = named.as_file();
            let written = file.rewind().and_then(|()| file.write_all(&bytes));
            written.and_then(|()| file.set_len(bytes.len() as u64)).expect("a temporary file can be written");
            load_snapshot(named.path())
        });
        drop(image.map(|image| image.to_records().map(Iterator::count)));
    },
    seeds: || read_files(CAPTURED, "checkpoint").iter().map(|file| join(&batches_of(file))).collect(),
};

fn seal(batch: &[u8]) -> Vec<u8> {
    let mut batch = batch.to_vec();
    if batch.len() >= HEADER_LEN {
        let length = (batch.len() - LENGTH.end) as u32;
        let checksum = crc32c::crc32c(&batch[CHECKSUM.end..]);
        batch[LENGTH].copy_from_slice(&length.to_be_bytes());
        batch[CHECKSUM].copy_from_slice(&checksum.to_be_bytes());
    }
    batch
}

fn batches_of(mut file: &[u8]) -> Vec<Vec<u8>> {
    let mut batches = Vec::new();
    while let Ok(batch) = RecordBatch::parse(file) {
        batches.push(batch.bytes().to_vec());
        file = &file[batch.bytes().len()..];
    }
    batches
}

fn captured_batches() -> Vec<Vec<u8>> {
    let files = ["log", "checkpoint"].into_iter().flat_map(|extension| read_files(CAPTURED, extension));
    files.flat_map(|file| batches_of(&file)).collect()
}
