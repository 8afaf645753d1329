//! Files of consecutive batches, read from start to end: segments and snapshots.

use std::fs::File;
use std::io::{BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use metadata_core::id::{KRaftLeaderEpoch, Offset};

use super::damage::{FileDamage, LogError};
use crate::batch::{BatchHeader, HEADER_LEN, RecordBatch};
use crate::damage::FormatError;
use crate::disk::DiskContext;

/// How many bytes are read from the file at once.
const READ_AHEAD: usize = 256 * 1024;

/// Reads a file of batches. It keeps one batch in memory at a time, at most 8 MiB.
#[derive(Debug)]
pub(crate) struct BatchReader {
    file: BufReader<File>,
    path: PathBuf,
    position: u64,
    end: u64,
    buffer: Vec<u8>,
}

impl BatchReader {
    /// Reads from byte `position` (inclusive) to the current end of the file.
    pub(crate) fn open(path: &Path, position: u64) -> Result<Self, LogError> {
        let mut file = File::open(path).context("open", path)?;
        let end = file.metadata().context("read the size of", path)?.len();
        file.seek(SeekFrom::Start(position)).context("read", path)?;
        let file = BufReader::with_capacity(READ_AHEAD, file);
        Ok(Self { file, path: path.to_owned(), position, end, buffer: Vec::new() })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// The position at which the next batch begins, in bytes.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// The size of the file when it was opened, in bytes.
    pub(crate) fn file_len(&self) -> u64 {
        self.end
    }

    /// The next batch, verified, or `None` at the end of the file. `expected` is the offset to report in an error.
    ///
    /// After damage the reader does not move on, because the boundaries of what follows are unknown.
    pub(crate) fn read_batch(&mut self, expected: Option<Offset>) -> Result<Option<RecordBatch<'_>>, LogError> {
        let remaining = self.end.saturating_sub(self.position);
        if remaining == 0 {
            return Ok(None);
        }

        self.fill(0, remaining.min(HEADER_LEN as u64))?;
        // Parsing the header checks that the size is at most 8 MiB. Only then is memory allocated for the rest.
        let parsed = match BatchHeader::parse(&self.buffer) {
            Ok(header) => {
                let already_read = self.buffer.len();
                self.fill(already_read, remaining.min(header.size as u64))?;
                RecordBatch::parse(&self.buffer)
            }
            Err(flaw) => Err(flaw),
        };

        match parsed {
            Ok(batch) => {
                self.position += batch.bytes().len() as u64;
                Ok(Some(batch))
            }
            Err(flaw) => Err(FileDamage {
                file: self.path.clone(),
                position: self.position,
                offset: expected,
                reason: flaw.to_string(),
            }
            .into()),
        }
    }

    /// Reads until the buffer has `length` bytes. Its first `already_read` bytes are kept.
    fn fill(&mut self, already_read: usize, length: u64) -> Result<(), LogError> {
        self.buffer.truncate(already_read);
        let wanted = length - already_read as u64;
        let read = (&mut self.file).take(wanted).read_to_end(&mut self.buffer).context("read", &self.path)?;
        if read as u64 == wanted {
            return Ok(());
        }
        let error = std::io::Error::from(std::io::ErrorKind::UnexpectedEof);
        Err(error).context("read", &self.path).map_err(LogError::from)
    }
}

/// Checks that consecutive batches of a log fit together: offsets have no gaps, and epochs never decrease.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchSequence {
    /// The offset at which the next batch must begin (inclusive).
    pub(crate) next: Offset,
    /// The epoch of the last batch.
    pub(crate) epoch: KRaftLeaderEpoch,
}

impl BatchSequence {
    pub(crate) fn starting_at(next: Offset) -> Self {
        Self { next, epoch: KRaftLeaderEpoch(0) }
    }

    /// Accepts the next batch, or returns what is wrong with its place.
    pub(crate) fn check_and_advance(&mut self, header: &BatchHeader) -> Result<(), FormatError> {
        if header.base_offset != self.next {
            return Err(FormatError::new(format!(
                "the batch starts at offset {}, but {} was expected",
                header.base_offset, self.next
            )));
        }
        if header.epoch < self.epoch {
            return Err(FormatError::new(format!(
                "the batch has epoch {}, but the one before it has epoch {}",
                header.epoch, self.epoch
            )));
        }
        self.next = header.end_offset();
        self.epoch = header.epoch;
        Ok(())
    }
}
