//! Follows the committed changes of a metadata log, from any offset that the log still has: see [`ChangeFeed`].

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::hooks::{Change, list_changes};
use metadata_core::id::{Offset, TimestampMs};
use metadata_core::image::{ConfigResourceType, ImageLoader, MetadataImage};
use metadata_core::log::{LogBatch, MetadataLog};
use metadata_core::record::MetadataRecord;

use crate::replay::{RECORDS_PER_BATCH, replay};

/// How often a feed that has caught up looks at the log. It can't wait for a commit instead, because it would have to
/// keep the log alive meanwhile, and with it the lock of its directory. This way a busy log is also read in larger pieces.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The committed changes of a log, in order and without a gap. It works on a follower as on the leader, and the same
/// offset gives the same changes on every member.
///
/// The log never waits for a feed, and keeps no records for it. So a feed that is slow, or is resumed much later, may
/// find that its offset is gone. [`Self::next`] then fails, and never skips anything by itself.
///
/// ```
/// use migration::feed::ChangeFeed;
/// use migration::log::Result;
///
/// async fn audit(mut feed: ChangeFeed) -> Result<()> {
///     loop {
///         let committed = feed.next().await?;
///         for change in committed.changes() {
///             println!("{}: {change:?}", committed.offset());
///         }
///         // Store `committed.next_offset()` with the changes, and resume from it after a restart.
///     }
/// }
/// ```
pub struct ChangeFeed {
    log: Weak<dyn MetadataLog>,
    /// Where the next item begins.
    offset: Offset,
    is_secret: fn(ConfigResourceType, &str) -> bool,
    /// `None` until an image was found to begin with.
    replay: Option<FeedReplay>,
}

impl ChangeFeed {
    /// A feed that begins at `offset` (inclusive): 0, or the [`CommittedChanges::next_offset`] of an earlier feed. It does
    /// not keep the log alive.
    ///
    /// Its changes have no values of configs, until [`Self::hiding_configs`] says which of them are secret.
    pub fn new(log: Weak<dyn MetadataLog>, offset: i64) -> Self {
        Self { log, offset: Offset(offset), is_secret: |_, _| true, replay: None }
    }

    /// Shows the values of all configs, except those for whose resource type and name `is_secret` is true.
    #[must_use]
    pub fn hiding_configs(self, is_secret: fn(ConfigResourceType, &str) -> bool) -> Self {
        Self { is_secret, ..self }
    }

    /// The offset at which the next item begins.
    pub fn offset(&self) -> i64 {
        self.offset.0
    }

    /// Waits for the next committed batch, or the next whole transaction. It also waits if the offset is beyond the end of
    /// the log, because a follower may be behind the member on which the offset was saved.
    ///
    /// Cancelling it loses nothing. After an error the offset is unchanged too.
    ///
    /// # Errors
    /// - `Conflict`: the log no longer has the offset. [`Self::skip_to_end`] goes on with the present metadata.
    /// - `Invalid`: no item begins at the offset, so it is not from a feed of this log.
    /// - `Unavailable`: the log has stopped or was dropped, or can't be read. Resume on a running controller.
    /// - `Corrupt`: the log is damaged.
    pub async fn next(&mut self) -> Result<CommittedChanges> {
        if self.offset < Offset::ZERO {
            return Err(Error::not_applied(ErrorKind::Invalid, format!("offset {} is negative", self.offset)));
        }
        loop {
            if let Some(committed) = self.take_next().inspect_err(|_| self.replay = None)? {
                return Ok(committed);
            }
            if !self.read_more().await? {
                #[expect(clippy::disallowed_methods, reason = "the feed is at the IO edge")]
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Returns the present metadata, and continues after it. The changes between the feed's offset and the position of
    /// that image are never delivered.
    ///
    /// # Errors
    /// `Unavailable`: the log was dropped.
    pub fn skip_to_end(&mut self) -> Result<MetadataImage> {
        let image = self.upgrade()?.image();
        self.offset = image.position().end_offset;
        self.replay = Some(FeedReplay::after(image.clone()));
        Ok(image)
    }

    fn upgrade(&self) -> Result<Arc<dyn MetadataLog>> {
        self.log.upgrade().ok_or_else(|| Error::not_applied(ErrorKind::Unavailable, "the metadata log was closed"))
    }

    /// The next item, if its batches have been read.
    fn take_next(&mut self) -> Result<Option<CommittedChanges>> {
        let Some(replay) = &mut self.replay else { return Ok(None) };
        while let Some((before, records)) = replay.advance()? {
            let image = replay.loader.image();
            let start = before.position().end_offset;
            let end = image.position().end_offset;
            if end <= self.offset {
                continue;
            }
            if start != self.offset {
                let message = format!("offset {} is inside the changes from offset {start} to {end}", self.offset);
                return Err(Error::not_applied(ErrorKind::Invalid, message));
            }
            self.offset = end;
            let changes = list_changes(&records, &before, self.is_secret);
            return Ok(Some(CommittedChanges { offset: start, records, changes, image: image.clone() }));
        }
        Ok(None)
    }

    /// Reads the first image, or further batches. Returns false if the log has nothing new.
    async fn read_more(&mut self) -> Result<bool> {
        let log = self.upgrade()?;
        // Asked first, so that all that was committed before the stop is still delivered.
        let running = log.wait_for_leadership(None).await;
        let end = log.extent().end_offset;
        let offset = self.offset;
        let gone = || {
            let message = format!("the metadata log no longer has offset {offset}: a snapshot has replaced it");
            Error::not_applied(ErrorKind::Conflict, message)
        };

        match &mut self.replay {
            None if offset <= end => {
                let image = log.read_image_at_most(offset).await?.ok_or_else(gone)?;
                self.replay = Some(FeedReplay::after(image));
                Ok(true)
            }
            Some(replay) if replay.loader.replayed_end() < end => {
                let read = log.read(replay.loader.replayed_end(), RECORDS_PER_BATCH).await;
                let is_gone = |error: &Error| error.kind() == ErrorKind::Conflict;
                replay.batches = read.map_err(|error| if is_gone(&error) { gone() } else { error })?.into();
                Ok(!replay.batches.is_empty())
            }
            _ => running.map(|_| false),
        }
    }
}

impl fmt::Debug for ChangeFeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChangeFeed").field("offset", &self.offset.0).finish_non_exhaustive()
    }
}

/// A feed's own copy of the metadata, which it needs to know what a record changes.
struct FeedReplay {
    loader: ImageLoader,
    /// The batches that were read, and are not replayed yet.
    batches: VecDeque<LogBatch>,
    /// The image before `records`.
    before: MetadataImage,
    /// The records that were replayed, and wait for the end of their transaction.
    records: Vec<MetadataRecord>,
    /// How many of `records` precede the open transaction.
    before_transaction: usize,
}

impl FeedReplay {
    fn after(image: MetadataImage) -> Self {
        let loader = ImageLoader::new(image.clone());
        Self { loader, batches: VecDeque::new(), before: image, records: Vec::new(), before_transaction: 0 }
    }

    /// Replays up to the next end of a batch outside a transaction. Returns the records so far, and the image before them.
    fn advance(&mut self) -> Result<Option<(MetadataImage, Vec<MetadataRecord>)>> {
        while let Some(batch) = self.batches.pop_front() {
            replay(&mut self.loader, &batch)?;
            for versioned in batch.records.iter() {
                match &versioned.record {
                    MetadataRecord::BeginTransaction(_) => self.before_transaction = self.records.len(),
                    MetadataRecord::AbortTransaction(_) => self.records.truncate(self.before_transaction),
                    MetadataRecord::EndTransaction(_) => {}
                    record => self.records.push(record.clone()),
                }
            }
            if !self.loader.in_transaction() {
                let before = std::mem::replace(&mut self.before, self.loader.image().clone());
                return Ok(Some((before, std::mem::take(&mut self.records))));
            }
        }
        Ok(None)
    }
}

/// What was committed at once: one batch of the log, or one transaction. The log does not record who asked for it.
#[derive(Clone)]
pub struct CommittedChanges {
    offset: Offset,
    records: Vec<MetadataRecord>,
    changes: Vec<Change>,
    image: MetadataImage,
}

impl CommittedChanges {
    /// Its first offset (inclusive), which is the [`Self::next_offset`] of the item before it.
    pub fn offset(&self) -> i64 {
        self.offset.0
    }

    /// Its end (exclusive): the offset from which to resume.
    pub fn next_offset(&self) -> i64 {
        self.image.position().end_offset.0
    }

    /// When the leader wrote it.
    pub fn timestamp(&self) -> TimestampMs {
        self.image.timestamp()
    }

    /// The changes of the kinds that clients can ask for, from any source. There are none for an election, for
    /// example. The copy from ZooKeeper creates every topic and setting.
    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// All records, except those that begin and end a transaction. There are none where a new leader's epoch begins.
    /// Their fields may hold secrets, which only `Debug` hides.
    pub fn records(&self) -> &[MetadataRecord] {
        &self.records
    }

    /// All metadata after these records, including secrets.
    pub fn image(&self) -> &MetadataImage {
        &self.image
    }
}

impl fmt::Debug for CommittedChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CommittedChanges")
            .field("offset", &self.offset())
            .field("next_offset", &self.next_offset())
            .field("changes", &self.changes)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
