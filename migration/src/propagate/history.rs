//! Finds the deletions that a controller has not watched: it was not running, or it has applied many batches at once.
//!
//! The previous leader may have died before a broker was sent such a deletion. That broker then goes on leading the topic, and would
//! acknowledge the messages of a new one with the same name.

use metadata_core::error::Result;
use metadata_core::id::Offset;
use metadata_core::image::{ImageLoader, MetadataImage};
use metadata_core::log::{LogBatch, MetadataLog};
use metadata_core::record::{MetadataRecord, ZkMigrationState};

use super::inherited::RECORDS_MAX;
use crate::dual_write::{RECORDS_PER_BATCH, replay};

/// Gives `follow` the images between `seen` and `image` that it needs to know every deleted topic as it last was. An empty `seen`
/// stands for the start of the controller. At most the last [`RECORDS_MAX`] records are certain to be covered.
///
/// # Errors
/// Those of the log.
pub(crate) async fn replay_deletions(
    log: &dyn MetadataLog,
    seen: &MetadataImage,
    image: &MetadataImage,
    mut follow: impl FnMut(&MetadataImage) + Send,
) -> Result<()> {
    let (start, end) = (seen.position().end_offset, image.position().end_offset);
    // A step of that size is the copy, which is not worth reading again.
    if image.zk_migration_state() != ZkMigrationState::Migration
        || start > Offset::ZERO && end.0 - start.0 > RECORDS_MAX
    {
        return Ok(());
    }
    let first = if start == Offset::ZERO { read_older_image(log, end).await? } else { Some(seen.clone()) };
    let Some(first) = first else { return Ok(()) };
    let is_deletion =
        |batch: &LogBatch| batch.records.iter().any(|it| matches!(it.record, MetadataRecord::RemoveTopic(_)));
    let mut last_deletion = None;
    visit_batches(log, first.position().end_offset, end, |batch| {
        last_deletion = Some(batch.end_offset).filter(|_| is_deletion(batch)).or(last_deletion);
        Ok(())
    })
    .await?;
    let Some(last_deletion) = last_deletion else { return Ok(()) };
    follow(&first);
    let mut loader = ImageLoader::new(first);
    visit_batches(log, loader.replayed_end(), last_deletion, |batch| {
        replay(&mut loader, batch)?;
        follow(loader.image());
        Ok(())
    })
    .await
}

/// An image from before the last [`RECORDS_MAX`] records, or else about the oldest that the log still has.
async fn read_older_image(log: &dyn MetadataLog, end: Offset) -> Result<Option<MetadataImage>> {
    let mut distance = end.0.min(RECORDS_MAX);
    while distance > 0 {
        if let Some(image) = log.read_image_at_most(Offset(end.0 - distance)).await? {
            return Ok(Some(image));
        }
        distance /= 2;
    }
    Ok(None)
}

async fn visit_batches(
    log: &dyn MetadataLog,
    mut from: Offset,
    end_exclusive: Offset,
    mut visit: impl FnMut(&LogBatch) -> Result<()> + Send,
) -> Result<()> {
    while from < end_exclusive {
        let batches = log.read(from, RECORDS_PER_BATCH).await?;
        batches.iter().take_while(|batch| batch.end_offset <= end_exclusive).try_for_each(&mut visit)?;
        from = batches.last().map_or(end_exclusive, |batch| batch.end_offset);
    }
    Ok(())
}
