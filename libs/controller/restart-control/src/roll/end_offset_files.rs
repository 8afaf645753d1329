//! Keeps the [`EndOffsets`] of each broker in a file, because the controllers may be restarted while a broker is.
//!
//! A file that can't be read is left as it is. Its broker's end offsets are then kept in memory only.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use kafka_config::private_file::write_private;
use metadata_core::id::NodeId;
use metadata_core::stored_format::{FormatVersion, UnreadableData};
use tokio::sync::{Mutex, MutexGuard};
use tokio::task::spawn_blocking;

use super::end_offsets::{EndOffsetRow, EndOffsets};

const PREFIX: &str = "end-offsets-of-broker-";
const SUFFIX: &str = ".json";

/// Version 1 is an array, which has no place for its number.
const FORMAT: FormatVersion = FormatVersion(1);

type EndOffsetsByBroker = BTreeMap<NodeId, EndOffsets>;

/// The end offsets of every broker that this controller has measured. A broker's entry is empty if it is not the only
/// in-sync replica of any partition, or if it has shown after its restart that it has lost nothing. A missing entry
/// means *unknown*.
pub(super) struct EndOffsetFiles {
    folder: PathBuf,
    /// Read from the files at the first use.
    known: Mutex<Option<EndOffsetsByBroker>>,
    /// The brokers whose files could not be read then.
    unreadable: parking_lot::Mutex<BTreeMap<NodeId, UnreadableData>>,
}

impl EndOffsetFiles {
    pub(super) fn new(folder: PathBuf) -> Self {
        Self { folder, known: Mutex::default(), unreadable: parking_lot::Mutex::default() }
    }

    /// All entries. A broker whose file can't be read has none until it is measured again.
    pub(super) async fn load_all(&self) -> tokio::sync::MappedMutexGuard<'_, EndOffsetsByBroker> {
        let mut known = self.known.lock().await;
        if known.is_none() {
            let folder = self.folder.clone();
            let mut entries = BTreeMap::new();
            for (id, read) in spawn_blocking(move || read_all(&folder)).await.unwrap_or_default() {
                match read {
                    Ok(ends) => _ = entries.insert(id, ends),
                    Err(why) => _ = self.unreadable.lock().insert(id, why),
                }
            }
            *known = Some(entries);
            for warning in self.describe_unreadable() {
                tracing::error!("{warning}");
            }
        }
        MutexGuard::map(known, Option::get_or_insert_default)
    }

    /// Whether this broker's file could not be read. It may have had partitions that no longer depend on that broker.
    pub(super) fn is_unreadable(&self, id: NodeId) -> bool {
        self.unreadable.lock().contains_key(&id)
    }

    /// A warning for each file that could not be read, and is still there.
    pub(super) fn describe_unreadable(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (id, why) in self.unreadable.lock().iter().filter(|(id, _)| self.path(**id).exists()) {
            let step = why.choose_step(format!(
                "if broker {id} was restarted, check that it has its messages; then delete that file"
            ));
            warnings.push(format!("{}; {step}", why.at(self.path(*id).display())));
        }
        warnings
    }

    /// Whether the broker's file may be replaced or removed: it could be read, or the operator has deleted it since.
    fn may_replace(&self, id: NodeId) -> bool {
        let mut unreadable = self.unreadable.lock();
        if unreadable.contains_key(&id) && self.path(id).exists() {
            return false;
        }
        unreadable.remove(&id);
        true
    }

    /// Changes a broker's entry, or an empty one if it has none, and saves it. If saving fails, that is only logged,
    /// and the file keeps its old content.
    pub(super) async fn update(&self, id: NodeId, change: impl FnOnce(&mut EndOffsets)) {
        let mut all = self.load_all().await;
        let mut changed = all.get(&id).cloned().unwrap_or_default();
        change(&mut changed);
        if all.get(&id) == Some(&changed) {
            return;
        }
        let rows = changed.to_rows();
        all.insert(id, changed);
        if !self.may_replace(id) {
            return;
        }

        let path = self.path(id);
        let saved = spawn_blocking(move || write_private(&path, serde_json::to_vec(&rows)?)).await;
        if let Err(error) = saved.unwrap_or_else(|error| Err(io::Error::other(error))) {
            tracing::warn!(broker = %id, %error, "end offsets were not saved");
        }
    }

    /// Removes a broker's entry if it is empty, which makes it unknown. This is for a broker that has become the only
    /// in-sync replica of a partition, and has not reported its end offset.
    pub(super) async fn forget_if_empty(&self, id: NodeId) {
        let mut all = self.load_all().await;
        if all.get(&id) == Some(&EndOffsets::default()) {
            all.remove(&id);
            let path = self.path(id);
            if self.may_replace(id)
                && let Ok(Err(error)) = spawn_blocking(move || fs::remove_file(path)).await
            {
                tracing::warn!(broker = %id, %error, "outdated end offsets were not removed");
            }
        }
    }

    fn path(&self, id: NodeId) -> PathBuf {
        self.folder.join(format!("{PREFIX}{id}{SUFFIX}"))
    }
}

/// Reads the file with a broker's end offsets; `None` if there is none.
///
/// # Errors
/// It is damaged, inaccessible, or of a newer format.
pub fn read_end_offset_file(path: &Path) -> Result<Option<Vec<EndOffsetRow>>, UnreadableData> {
    FORMAT.parse_json_file(fs::read(path))
}

fn read_all(folder: &Path) -> BTreeMap<NodeId, Result<EndOffsets, UnreadableData>> {
    let read = |entry: fs::DirEntry| {
        let id = entry.file_name().to_str()?.strip_circumfix(PREFIX, SUFFIX)?.parse().ok()?;
        Some((NodeId(id), read_end_offset_file(&entry.path()).transpose()?.and_then(EndOffsets::from_rows)))
    };
    // The folder can be listed, because the Raft log in it was opened.
    fs::read_dir(folder).into_iter().flatten().flatten().filter_map(read).collect()
}

#[cfg(test)]
mod on_files {
    use metadata_core::id::PartitionId;

    use super::*;
    use crate::roll::end_offsets::sole_replicas;
    use crate::roll::testkit::{image, partition};

    #[tokio::test]
    async fn a_restarted_controller_has_the_end_offsets() {
        let folder = tempfile::tempdir().unwrap();
        let cluster = image([partition(0, &[1], &[1])]);
        let epochs = &sole_replicas(&cluster)[&NodeId(1)];
        let ends = [(("t".into(), PartitionId(0)), 200)].into();
        let files = EndOffsetFiles::new(folder.path().to_owned());
        files.update(NodeId(1), |file| file.record(&cluster, epochs, &ends)).await;
        files.update(NodeId(2), |_| {}).await;
        files.update(NodeId(4), |_| {}).await;
        for id in [1, 4] {
            files.forget_if_empty(NodeId(id)).await;
        }
        let restarted = EndOffsetFiles::new(folder.path().to_owned());
        let found = restarted.load_all().await;
        assert_eq!(*found, *files.load_all().await);
        assert!(found.keys().eq(&[NodeId(1), NodeId(2)]) && !found[&NodeId(1)].epochs_by_leader(&cluster).is_empty());
    }

    #[tokio::test]
    async fn a_file_that_cannot_be_read_is_named_and_stays_until_it_is_deleted() {
        for (text, what) in
            [("[[", "is damaged"), (r#"[["x",0,0,1]]"#, "is damaged"), (r#"{"version":2}"#, "was written by a newer")]
        {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("end-offsets-of-broker-3.json");
            fs::write(&path, text).unwrap();
            let files = EndOffsetFiles::new(folder.path().to_owned());
            assert!(files.load_all().await.is_empty() && files.is_unreadable(NodeId(3)));

            files.update(NodeId(3), |_| {}).await;
            assert!(files.load_all().await.contains_key(&NodeId(3)), "it is measured again, or accepted");
            files.forget_if_empty(NodeId(3)).await;
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
            assert!(files.describe_unreadable()[0].contains(&format!("broker-3.json {what}")), "{text}");

            fs::remove_file(&path).unwrap();
            assert_eq!(files.describe_unreadable(), [""; 0]);
            files.update(NodeId(3), |_| {}).await;
            assert_eq!(read_end_offset_file(&path), Ok(Some(Vec::new())));
            assert!(!files.is_unreadable(NodeId(3)));
        }
    }
}
