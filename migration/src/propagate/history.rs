//! Finds the deletions that a controller did not see happen: it was not running, or it has applied many batches at once.
//!
//! The previous leader may have died before a broker was sent such a deletion. That broker then goes on leading the topic, and would
//! acknowledge the messages of a new one with the same name. Where the log can't tell, [the brokers are asked](super::stray_replicas).

use metadata_core::error::Result;
use metadata_core::id::Offset;
use metadata_core::image::{ImageLoader, MetadataImage};
use metadata_core::log::{LogBatch, MetadataLog};
use metadata_core::record::MetadataRecord;

use super::deleted_topics::{DeletedTopics, is_migrating};
use super::departures::ReplicaDepartures;
use super::inherited::RECORDS_MAX;
use crate::replay::{RECORDS_PER_BATCH, replay};

/// Advances `departures` and `deleted_topics` to `image`, with every deletion since the image that they saw last.
pub(crate) async fn follow_history(
    log: &dyn MetadataLog,
    image: &MetadataImage,
    departures: &mut ReplicaDepartures,
    deleted_topics: &DeletedTopics,
) {
    if !deleted_topics.knows_history(departures.last_image().position().epoch) {
        // Another leader came while brokers were being greeted, and only `departures` was given that image.
        deleted_topics.note_gap(image);
    }
    if is_migrating(image)
        && !has_written_all_between(log, departures.last_image(), image).await
        && let Err(error) = replay_deletions(log, image, departures, deleted_topics).await
    {
        tracing::warn!(error = crate::failure::chain(&error), "the log could not be searched for deleted topics");
        deleted_topics.note_gap(image);
    }
    follow_image(image, departures, deleted_topics);
}

/// Like [`follow_history`], without searching the log. That is enough if `image` comes right after the last one, or if
/// no broker was sent the topics in between.
fn follow_image(image: &MetadataImage, departures: &mut ReplicaDepartures, deleted_topics: &DeletedTopics) {
    departures.follow(image);
    deleted_topics.follow(image, departures.forgotten_until());
}

/// Whether this controller has written all records between the two images, as it does with the copy. No other controller has sent
/// brokers anything meanwhile, so the difference between the images is all that matters.
async fn has_written_all_between(log: &dyn MetadataLog, earlier: &MetadataImage, image: &MetadataImage) -> bool {
    let epoch = image.position().epoch;
    if earlier.position().epoch != epoch {
        return false;
    }
    log.wait_for_leadership(None).await.is_ok_and(|leadership| leadership.active && leadership.epoch == epoch)
}

/// Follows each step of the log up to the last deletion of replicas before `image`.
async fn replay_deletions(
    log: &dyn MetadataLog,
    image: &MetadataImage,
    departures: &mut ReplicaDepartures,
    deleted_topics: &DeletedTopics,
) -> Result<()> {
    let mut start_image = departures.last_image().clone();
    let end = image.position().end_offset;
    if start_image.position().end_offset == Offset::ZERO {
        start_image = read_older_image(log, end).await?.unwrap_or_else(|| image.clone());
        if is_migrating(&start_image) {
            deleted_topics.note_gap(image);
        }
    }

    let is_deletion = |batch: &LogBatch| batch.records.iter().any(|versioned| may_remove_replicas(&versioned.record));
    let mut last_deletion = None;
    visit_batches(log, start_image.position().end_offset, end, |batch| {
        if is_deletion(batch) {
            last_deletion = Some(batch.end_offset);
        }
        Ok(())
    })
    .await?;
    let Some(last_deletion) = last_deletion else { return Ok(()) };

    let mut loader = ImageLoader::new(start_image.clone());
    follow_image(&start_image, departures, deleted_topics);
    visit_batches(log, loader.replayed_end(), last_deletion, |batch| {
        replay(&mut loader, batch)?;
        follow_image(loader.image(), departures, deleted_topics);
        Ok(())
    })
    .await
}

/// A replica that was moved away from an absent broker is as dangerous as any other, once its topic is deleted and created again.
fn may_remove_replicas(record: &MetadataRecord) -> bool {
    match record {
        MetadataRecord::PartitionChange(change) => change.replicas.is_some(),
        other => matches!(other, MetadataRecord::RemoveTopic(_)),
    }
}

/// An image from before the last [`RECORDS_MAX`] records. If the log has none that old, the distance is halved until it
/// has one.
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
        for batch in batches.iter().take_while(|batch| batch.end_offset <= end_exclusive) {
            visit(batch)?;
        }
        let Some(last) = batches.last() else { break };
        from = last.end_offset;
    }
    Ok(())
}
