//! Images of the recent past, from which a store that lags behind can continue.
//!
//! A new leader needs the image at ZooKeeper's position, which is nearly always slightly behind its own. Images share
//! their common parts, so keeping them only costs what changed between them, while replaying one from the last snapshot
//! takes time in proportion to the size of the cluster.

use std::collections::VecDeque;

use metadata_core::id::Offset;
use metadata_core::image::MetadataImage;
use parking_lot::{Mutex, MutexGuard};

/// The maximum number of images. Beyond it, we drop the image whose neighbors are closest to each other, because the
/// records in such a gap may have to be replayed.
const KEPT_MAX: usize = 512;

/// Recent images: see the module. Their positions are ascending.
#[derive(Debug, Default)]
pub(crate) struct RecentImages(Mutex<VecDeque<MetadataImage>>);

impl RecentImages {
    fn images(&self) -> MutexGuard<'_, VecDeque<MetadataImage>> {
        self.0.lock()
    }

    /// Keeps an image. If it is older than the last one, the log has restarted, and all others are dropped.
    pub(crate) fn keep(&self, image: &MetadataImage) {
        let mut images = self.images();
        let end = image.position().end_offset;
        match images.back().map(|last| last.position().end_offset) {
            Some(last) if last == end => return,
            Some(last) if last > end => images.clear(),
            _ => {}
        }
        images.push_back(image.clone());
        if images.len() > KEPT_MAX {
            let end = |index: usize| images.get(index).map_or(0, |image| image.position().end_offset.0);
            let most_dispensable = (1..images.len() - 1).min_by_key(|index| end(index + 1) - end(index - 1));
            if let Some(index) = most_dispensable {
                images.remove(index);
            }
        }
    }

    /// Drops all images before the newest one at or before `offset` (exclusive end).
    pub(crate) fn forget_before(&self, offset: Offset) {
        let mut images = self.images();
        while images.get(1).is_some_and(|second| second.position().end_offset <= offset) {
            images.pop_front();
        }
    }

    /// Drops all images.
    pub(crate) fn clear(&self) {
        self.images().clear();
    }

    /// The newest image at or before `offset` (exclusive end).
    pub(crate) fn newest_at_or_before(&self, offset: Offset) -> Option<MetadataImage> {
        self.images().iter().rev().find(|image| image.position().end_offset <= offset).cloned()
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{KRaftLeaderEpoch, Position, TimestampMs};
    use metadata_core::image::MetadataDelta;

    use super::*;

    fn image(end: i64) -> MetadataImage {
        let position = Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(end) };
        MetadataDelta::new(&MetadataImage::empty()).apply(position, TimestampMs(0))
    }

    fn at_most(recent: &RecentImages, offset: i64) -> Option<i64> {
        recent.newest_at_or_before(Offset(offset)).map(|image| image.position().end_offset.0)
    }

    #[test]
    fn the_newest_image_that_is_old_enough_is_found_and_unneeded_ones_go() {
        let recent = RecentImages::default();
        assert_eq!(at_most(&recent, 100), None);
        for end in [10, 20, 20, 30] {
            recent.keep(&image(end));
        }
        for (offset, expected) in [(9, None), (10, Some(10)), (19, Some(10)), (20, Some(20)), (99, Some(30))] {
            assert_eq!(at_most(&recent, offset), expected, "{offset}");
        }
        recent.forget_before(Offset(25));
        assert_eq!((at_most(&recent, 19), at_most(&recent, 20)), (None, Some(20)));
        recent.forget_before(Offset(500));
        assert_eq!((at_most(&recent, 29), at_most(&recent, 30)), (None, Some(30)), "the newest stays");
        // A received snapshot that is older than the local state.
        recent.keep(&image(7));
        assert_eq!(at_most(&recent, 99), Some(7));
    }

    #[test]
    fn however_many_come_few_are_kept_and_none_is_far_from_another() {
        let recent = RecentImages::default();
        for end in 1..5_000 {
            recent.keep(&image(end));
        }
        assert!(recent.images().len() <= KEPT_MAX);
        for offset in 1..5_000 {
            let found = at_most(&recent, offset).unwrap();
            assert!(offset - found < 40, "{offset}: {found}");
        }
    }
}
