//! Simulates a power failure after every disk operation, after which only synced data is left.
//!
//! Other crash tests kill a process, but the operating system keeps its writes. Here the disk records every operation
//! in order, and recreates the directory that would be left after each.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use kafka_log::disk::{DiskJournal, DiskOperation, FileSystem};
use kafka_log::layout::DirectoryLayout;
use metadata_core::id::Offset;
use metadata_core::image::ConfigResource;
use metadata_core::log::{AppendRequest, MetadataLog};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::store::TransactionPart;

use crate::format::format;
use crate::full_disk::{NODE, config, options};
use crate::{KraftLog, MapChange, MapLimits};

/// Files by number and names by path, each as written and as synced.
#[derive(Default)]
struct DiskModel {
    files: Vec<(Vec<u8>, Vec<u8>)>,
    names: BTreeMap<PathBuf, usize>,
    synced_names: BTreeMap<PathBuf, usize>,
}

impl DiskModel {
    /// The current content of a directory, all of it synced.
    fn of(dir: &Path) -> Self {
        let mut platters = Self::default();
        platters.take_in(dir);
        platters.synced_names = platters.names.clone();
        platters
    }

    fn take_in(&mut self, dir: &Path) {
        for path in std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                self.take_in(&path);
            } else {
                let bytes = std::fs::read(&path).unwrap();
                self.names.insert(path, self.files.len());
                self.files.push((bytes.clone(), bytes));
            }
        }
    }

    fn written_bytes(&mut self, path: &Path) -> &mut Vec<u8> {
        &mut self.files[self.names[path]].0
    }

    fn carry_out(&mut self, operation: DiskOperation) {
        match operation {
            DiskOperation::Create(path) => match self.names.get(&path) {
                Some(file) => self.files[*file].0.clear(),
                None => {
                    self.names.insert(path, self.files.len());
                    self.files.push(Default::default());
                }
            },
            DiskOperation::Write(path, position, bytes) => {
                let file = self.written_bytes(&path);
                let start = position as usize;
                file.resize(file.len().max(start + bytes.len()), 0);
                file[start..start + bytes.len()].copy_from_slice(&bytes);
            }
            DiskOperation::SetLen(path, length) => self.written_bytes(&path).resize(length as usize, 0),
            DiskOperation::Sync(path) => {
                let (written, synced) = &mut self.files[self.names[&path]];
                synced.clone_from(written);
            }
            DiskOperation::Rename(source, target) => {
                let file = self.names.remove(&source).unwrap();
                self.names.insert(target, file);
            }
            DiskOperation::Remove(path) => {
                self.names.remove(&path);
            }
            DiskOperation::SyncDir(dir) => {
                self.synced_names.retain(|path, _| path.parent() != Some(&dir));
                let names = self.names.iter().filter(|(path, _)| path.parent() == Some(&dir));
                self.synced_names.extend(names.map(|(path, file)| (path.clone(), *file)));
            }
        }
    }

    /// Creates in `target` what is left of the directory `of` after a power failure.
    fn leave(&self, of: &Path, target: &Path) {
        make(of, target, self.synced_names.iter().map(|(path, file)| (path, &self.files[*file].1)));
    }

    /// Creates in `target` what is left if only the process ends.
    fn leave_by_kill(&self, of: &Path, target: &Path) {
        make(of, target, self.names.iter().map(|(path, file)| (path, &self.files[*file].0)));
    }
}

/// Creates the files of the directory `of` in `target`.
fn make<'a>(of: &Path, target: &Path, files: impl Iterator<Item = (&'a PathBuf, &'a Vec<u8>)>) {
    for (path, bytes) in files {
        let path = target.join(path.strip_prefix(of).unwrap());
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, bytes).unwrap();
    }
}

/// An election that never ends must fail the test instead of blocking it.
const OPEN_MAX: Duration = Duration::from_secs(30);

/// Appends and writes the map in turn. Returns the first offset of each append, with the number of disk operations before
/// both were acknowledged.
async fn append_all(disk: FileSystem, journal: &DiskJournal, dir: &Path) -> Vec<(i64, usize)> {
    let log = KraftLog::open_on(disk, options(dir)).await.unwrap();
    let epoch = log.extent().epochs.last().unwrap().0;
    let mut acknowledged = Vec::new();
    for _ in 0..20 {
        let expected = log.extent().end_offset;
        let append = AppendRequest {
            epoch,
            expected: Some(expected),
            txn: TransactionPart::None,
            records: vec![config(expected.0)],
        };
        log.append(append).await.unwrap();
        let change = MapChange::new(expected.0.to_string(), None, vec![7; 100]);
        log.write_map(vec![change], MapLimits { entries_max: 100, bytes_max: 1 << 20 }).await.unwrap();
        acknowledged.push((expected.0, journal.count()));
    }
    log.shutdown().await.unwrap();
    acknowledged
}

#[test]
fn a_format_that_ended_anywhere_is_done_again() {
    let dir = tempfile::tempdir().unwrap();
    let journal = DiskJournal::default();
    let layout = DirectoryLayout::new(dir.path());
    let made =
        format(&FileSystem::noted_in(journal.clone()), &layout, NODE, "cluster", MetadataVersion::V3_9_IV0).unwrap();
    let made = crate::DirectoryIdentity::of(made);
    let mut platters = DiskModel::default();
    let mut begun = 0;
    for operation in journal.operations() {
        let said = format!("{operation:?}").chars().take(120).collect::<String>();
        platters.carry_out(operation);
        for leave in [DiskModel::leave, DiskModel::leave_by_kill] {
            let left = tempfile::tempdir().unwrap();
            leave(&platters, dir.path(), left.path());
            match KraftLog::properties(left.path()).unwrap() {
                Some(whole) => assert_eq!(whole, made, "after {said}"),
                None => {
                    begun += usize::from(std::fs::read_dir(left.path()).unwrap().count() > 0);
                    let again = KraftLog::format(left.path(), NODE, "cluster", MetadataVersion::V3_9_IV0);
                    again.unwrap_or_else(|error| panic!("after {said}: {error}"));
                }
            }
        }
    }
    assert!(begun > 10, "{begun} directories were begun and not whole");
}

#[tokio::test]
async fn what_was_acknowledged_is_there_when_only_what_was_synced_is() {
    let dir = tempfile::tempdir().unwrap();
    KraftLog::format(dir.path(), NODE, "cluster", MetadataVersion::V3_9_IV0).unwrap();
    let mut platters = DiskModel::of(dir.path());
    let journal = DiskJournal::default();
    let disk = FileSystem::noted_in(journal.clone());
    let mut acknowledged = append_all(disk.clone(), &journal, dir.path()).await;
    // Start again, with what the first run left.
    acknowledged.extend(append_all(disk, &journal, dir.path()).await);

    for (number, operation) in journal.operations().into_iter().enumerate() {
        let said = format!("{operation:?}").chars().take(120).collect::<String>();
        platters.carry_out(operation);
        // Test every point after which an append was acknowledged, and some of the others.
        let moment = number + 1;
        if !acknowledged.iter().any(|(_, count)| *count == moment) && moment % 7 != 0 {
            continue;
        }
        let left = tempfile::tempdir().unwrap();
        platters.leave(dir.path(), left.path());
        let opened = tokio::time::timeout(OPEN_MAX, KraftLog::open(options(left.path()))).await;
        let opened = opened.unwrap_or_else(|_| panic!("after {said}: no leader is elected"));
        let log = opened.unwrap_or_else(|error| panic!("after {said}: {error}"));
        for (offset, count) in &acknowledged {
            let there = log.image().config(&ConfigResource::topic(format!("topic-{offset}"))).is_some();
            assert!(there || *count > moment, "after {said}: offset {offset} was acknowledged");
            let is_in_map = log.applied_map().get(&offset.to_string()).is_some();
            assert!(is_in_map || *count > moment, "after {said}: the entry {offset} was acknowledged");
        }
        assert!(log.extent().end_offset > Offset(0));
        log.shutdown().await.unwrap();
    }
}
