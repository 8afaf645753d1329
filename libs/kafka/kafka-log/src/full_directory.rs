//! Writes a controller's complete directory: all metadata as a single snapshot, without a log.
//!
//! Kafka starts from a snapshot without any segments (`KafkaMetadataLog.scala`: a log that ends before its newest
//! snapshot is restarted at that snapshot), and so do the brokers that follow the controller. Raft's own log is not
//! needed, because the directory is for Kafka's controllers.
//!
//! A directory with `meta.properties` counts as formatted, so that file must appear last. Its content is first written
//! under another name, which marks the directory as begun, and the file is renamed once everything else is on the disk.
//! So a directory is either complete, or not formatted and recognisable as begun.

use std::fs;
use std::path::{Path, PathBuf};

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::Position;
use metadata_core::image::MetadataImage;
use metadata_core::log::SnapshotId;
use metadata_core::metadata_version::MetadataVersion;

use super::layout::{
    BOOTSTRAP_CHECKPOINT, DirectoryLayout, META_PROPERTIES, PARTITION_DIR, finished_name, list_names,
    partition_metadata,
};
use super::lock::DirectoryLock;
use super::properties::MetaProperties;
use super::snapshot::{SnapshotError, SnapshotReader, SnapshotWriter, write_snapshot};
use crate::disk::{DiskContext, FileSystem};
use crate::snapshot::bootstrap_records;

/// The name of `meta.properties` until the directory is complete.
const BEGUN: &str = "meta.properties.begun";

/// What a directory contains before it is written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DirectoryOccupancy {
    /// Nothing: the directory is empty or does not exist.
    Free,
    /// The remains of an interrupted [`write_full_directory`], which can be run again.
    Begun,
    /// A formatted directory.
    Formatted(MetaProperties),
    /// Other content, with the name of one of its entries.
    Foreign(String),
}

/// Checks what a directory contains.
///
/// # Errors
/// `Unavailable`: it can't be read. `Corrupt`: its `meta.properties` is malformed.
pub fn occupancy(dir: &Path) -> Result<DirectoryOccupancy> {
    if let Some(properties) = MetaProperties::read(&dir.join(META_PROPERTIES))? {
        return Ok(DirectoryOccupancy::Formatted(properties));
    }
    let names = list_names(dir)?;
    if names.is_empty() {
        return Ok(DirectoryOccupancy::Free);
    }

    let is_begun = names.iter().any(|name| name == BEGUN);
    let our_names = [BEGUN, BOOTSTRAP_CHECKPOINT, PARTITION_DIR];
    // Without the marker file every entry is foreign, even if it has one of our names.
    let is_ours = |name: &str| is_begun && our_names.contains(&finished_name(name));
    let foreign = names.into_iter().find(|name| !is_ours(name));
    match foreign {
        Some(name) => Ok(DirectoryOccupancy::Foreign(name)),
        None => Ok(DirectoryOccupancy::Begun),
    }
}

/// The files that [`write_full_directory`] writes for an image at `position`, relative to the directory.
pub fn list_full_directory_files(position: Position) -> Vec<PathBuf> {
    let partition = Path::new(PARTITION_DIR);
    vec![
        META_PROPERTIES.into(),
        BOOTSTRAP_CHECKPOINT.into(),
        partition.join("partition.metadata"),
        partition.join(SnapshotId::from(position).file_name()),
    ]
}

/// Writes `dir` as the directory of the controller in `properties`, with `image` as the snapshot that its log begins
/// with. The same image always produces the same snapshot, byte for byte. The snapshot is read back before the
/// directory counts as formatted.
///
/// # Errors
/// `Invalid`: the directory is not free, the image's position is that of an empty log, or its metadata version can't
/// represent it. `Unavailable`: it can't be written, or another process uses it. `Corrupt`: what was read back differs
/// from what was written.
pub fn write_full_directory(dir: &Path, properties: &MetaProperties, image: &MetadataImage) -> Result<()> {
    write_on(&FileSystem::default(), dir, properties, image)
}

fn write_on(disk: &FileSystem, dir: &Path, properties: &MetaProperties, image: &MetadataImage) -> Result<()> {
    let refuse = |message: String| Err(Error::not_applied(ErrorKind::Invalid, message));
    let version = check_image(image)?;
    disk.create_dir(dir)?;
    let layout = DirectoryLayout::new(dir);
    let _lock = DirectoryLock::acquire(&layout.lock())?;

    match occupancy(dir)? {
        DirectoryOccupancy::Free => {}
        DirectoryOccupancy::Begun => remove_interrupted_write(disk, &layout)?,
        DirectoryOccupancy::Formatted(_) => return refuse(format!("{} is formatted already", dir.display())),
        DirectoryOccupancy::Foreign(name) => {
            return refuse(format!("{} holds {name}; use an empty directory", dir.display()));
        }
    }

    let begun = dir.join(BEGUN);
    let file = disk.create(&begun)?;
    file.write_at(properties.to_text().as_bytes(), 0)?;
    file.sync()?;
    disk.sync_dir(dir)?;

    write_log(disk, &layout, image, version)?;
    Ok(disk.rename(&begun, &layout.meta_properties())?)
}

/// The metadata version of an image that a log can begin with.
pub(super) fn check_image(image: &MetadataImage) -> Result<MetadataVersion> {
    let position = image.position();
    let refuse = |message: String| Error::not_applied(ErrorKind::Invalid, message);
    if position.epoch.0 < 1 || position.end_offset.0 < 1 {
        return Err(refuse(format!("a snapshot at {position} is that of an empty log, which Kafka would not read")));
    }
    image.features().metadata_version().ok_or_else(|| refuse("the metadata has no metadata version".to_owned()))
}

/// Writes all files but `meta.properties`, and reads the snapshot back.
pub(super) fn write_log(
    disk: &FileSystem,
    layout: &DirectoryLayout,
    image: &MetadataImage,
    version: MetadataVersion,
) -> Result<()> {
    disk.create_dir(&layout.partition())?;
    disk.replace(&layout.partition_metadata(), partition_metadata().as_bytes())?;

    let mut bootstrap = SnapshotWriter::create_bootstrap(disk, layout.bootstrap_checkpoint(), image.timestamp())
        .map_err(to_write_error)?;
    for record in bootstrap_records(version) {
        bootstrap.push(&record).map_err(to_write_error)?;
    }
    bootstrap.finish().map_err(to_write_error)?;

    let id = write_snapshot(disk, &layout.partition(), image).map_err(to_write_error)?;
    let path = layout.partition().join(id.file_name());
    let read_back = SnapshotReader::open(&path).and_then(|reader| reader.load(id.position())).map_err(Error::from)?;
    if !read_back.same_metadata(image) {
        let message = format!("{} does not hold what was written into it; try again", path.display());
        return Err(Error::not_applied(ErrorKind::Corrupt, message));
    }
    Ok(())
}

fn to_write_error(error: SnapshotError) -> Error {
    let kind = match &error {
        SnapshotError::Disk(_) => ErrorKind::Unavailable,
        SnapshotError::Record { .. } | SnapshotError::Unwritable(_) => ErrorKind::Invalid,
    };
    Error::not_applied(kind, error.to_string())
}

/// Removes the remains of an interrupted write. The file that marks the directory as begun is removed last.
fn remove_interrupted_write(disk: &FileSystem, layout: &DirectoryLayout) -> Result<()> {
    remove_log(disk, layout)?;
    disk.remove(&layout.root().join(BEGUN))?;
    Ok(disk.sync_dir(layout.root())?)
}

/// Removes whatever [`write_log`] has written.
pub(super) fn remove_log(disk: &FileSystem, layout: &DirectoryLayout) -> Result<()> {
    let partition = layout.partition();
    if partition.is_dir() {
        fs::remove_dir_all(&partition).context("remove", &partition)?;
    }
    let mut unfinished = layout.bootstrap_checkpoint().into_os_string();
    unfinished.push(".part");
    disk.remove(Path::new(&unfinished))?;
    disk.remove(&layout.bootstrap_checkpoint())?;
    Ok(disk.sync_dir(layout.root())?)
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{DirectoryId, KRaftLeaderEpoch, NodeId, Offset, TimestampMs, TopicId};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{PartitionRecord, TopicRecord, VersionedRecord, ZkMigrationState};
    use metadata_core::uuid::Uuid;

    use super::*;
    use crate::layout::{LOCK, LOST_AND_FOUND};
    use crate::{DumpItem, LogDump};

    fn image(topics: u64) -> MetadataImage {
        let mut records = bootstrap_records(MetadataVersion::V3_9_IV0);
        records.push(VersionedRecord::new(ZkMigrationState::PostMigration.to_record(), 0));
        for number in 1..=topics {
            let topic_id = TopicId(Uuid::from_u64_pair(7, number));
            records.push(VersionedRecord::new(
                TopicRecord { name: format!("t{number}"), topic_id, ..Default::default() },
                0,
            ));
            let replicas = vec![NodeId(1), NodeId(2)];
            let partition = PartitionRecord { topic_id, isr: replicas.clone(), replicas, ..Default::default() };
            records.push(VersionedRecord::new(partition, 0));
        }
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        delta.replay_all(&records).unwrap();
        let end_offset = Offset(i64::try_from(records.len()).unwrap());
        delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset }, TimestampMs(1_700_000_000_000))
    }

    fn properties() -> MetaProperties {
        let directory_id = Some(DirectoryId(Uuid::from_u64_pair(1 << 40, 9)));
        MetaProperties { node_id: NodeId(3000), cluster_id: "ours".to_owned(), directory_id }
    }

    fn bytes(dir: &Path, image: &MetadataImage) -> Vec<Vec<u8>> {
        list_full_directory_files(image.position()).iter().map(|file| fs::read(dir.join(file)).unwrap()).collect()
    }

    #[test]
    fn the_same_image_gives_the_same_bytes_and_is_read_back() {
        let outer = tempfile::tempdir().unwrap();
        let image = image(3000);
        let [one, other] = ["one", "other"].map(|name| outer.path().join(name));
        for dir in [&one, &other] {
            write_full_directory(dir, &properties(), &image).unwrap();
        }
        assert_eq!(bytes(&one, &image), bytes(&other, &image));
        assert_eq!(occupancy(&one).unwrap(), DirectoryOccupancy::Formatted(properties()));
        let snapshot = one.join(&list_full_directory_files(image.position())[3]);
        for path in [&snapshot, &one] {
            let mut records = 0;
            for item in LogDump::open(path).unwrap() {
                match item.unwrap() {
                    DumpItem::Batch(batch) if !batch.header.control => records += batch.records.len(),
                    DumpItem::Batch(_) => {}
                    DumpItem::Damage(damage) => panic!("{damage}"),
                }
            }
            assert_eq!(records, 6002, "{}", path.display());
        }
        let written: Vec<_> = fs::read_dir(&one).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(written.len(), 4, "nothing else is left: {written:?}");
    }

    /// A write that was interrupted at any point is distinguished from a complete directory and can be repeated.
    #[test]
    fn a_write_that_was_cut_off_anywhere_is_recognised_and_done_anew() {
        let image = image(5);
        let mut room = 0;
        let mut begun = 0;
        loop {
            let outer = tempfile::tempdir().unwrap();
            let dir = outer.path().join("dir");
            if write_on(&FileSystem::with_room(room), &dir, &properties(), &image).is_ok() {
                assert!(begun > 5, "the loop saw writes that were cut off: {begun}");
                break;
            }
            match occupancy(&dir).unwrap() {
                DirectoryOccupancy::Begun => begun += 1,
                DirectoryOccupancy::Free => {}
                other => panic!("{other:?} with room for {room} bytes"),
            }
            // A killed process also leaves these.
            fs::create_dir_all(dir.join(PARTITION_DIR)).unwrap();
            fs::write(dir.join(PARTITION_DIR).join("00000000000000000001-0000000001.checkpoint.part"), "x").unwrap();
            fs::write(dir.join(BEGUN), "").unwrap();
            write_full_directory(&dir, &properties(), &image).unwrap();
            assert_eq!(bytes(&dir, &image).len(), 4);
            assert_eq!(fs::read_dir(dir.join(PARTITION_DIR)).unwrap().count(), 2);
            room += 41;
        }
    }

    #[test]
    fn what_is_not_ours_is_left_alone() {
        let outer = tempfile::tempdir().unwrap();
        let dir = outer.path();
        assert_eq!(occupancy(&dir.join("absent")).unwrap(), DirectoryOccupancy::Free);
        fs::write(dir.join(LOCK), "").unwrap();
        fs::create_dir(dir.join(LOST_AND_FOUND)).unwrap();
        assert_eq!(occupancy(dir).unwrap(), DirectoryOccupancy::Free);
        for (name, with_mark) in [("thesis.tex", true), ("thesis.tex", false), (BOOTSTRAP_CHECKPOINT, false)] {
            fs::write(dir.join(name), "x").unwrap();
            if with_mark {
                fs::write(dir.join(BEGUN), "").unwrap();
            }
            assert_eq!(occupancy(dir).unwrap(), DirectoryOccupancy::Foreign(name.to_owned()));
            let refused = write_full_directory(dir, &properties(), &image(1)).unwrap_err();
            assert!(refused.to_string().contains(name), "{refused}");
            fs::remove_file(dir.join(name)).unwrap();
            let _ = fs::remove_file(dir.join(BEGUN));
        }
        write_full_directory(dir, &properties(), &image(1)).unwrap();
        assert!(
            write_full_directory(dir, &properties(), &image(1)).unwrap_err().to_string().contains("formatted already")
        );
    }

    #[test]
    fn an_image_of_nowhere_is_refused() {
        let outer = tempfile::tempdir().unwrap();
        let nowhere = image(1).with_position(Position::START, TimestampMs(0));
        let refused = write_full_directory(outer.path(), &properties(), &nowhere).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::Invalid);
        assert_eq!(fs::read_dir(outer.path()).unwrap().count(), 0, "nothing was written");
    }
}
