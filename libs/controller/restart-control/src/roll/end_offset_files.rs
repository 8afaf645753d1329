//! Keeps the [`EndOffsets`] of each broker in a file, because the controllers may be restarted while a broker is.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fs, io};

use metadata_core::id::NodeId;
use tokio::sync::{Mutex, MutexGuard};
use tokio::task::spawn_blocking;

use super::end_offsets::EndOffsets;

const PREFIX: &str = "end-offsets-of-broker-";
const SUFFIX: &str = ".json";

type EndOffsetsByBroker = BTreeMap<NodeId, EndOffsets>;

/// The end offsets of every broker that this controller has measured. A broker's entry is empty if it is not the only
/// in-sync replica of any partition, or if it has shown after its restart that it has lost nothing. A missing entry
/// means *unknown*.
pub(super) struct EndOffsetFiles {
    folder: PathBuf,
    /// Read from the files at the first use.
    known: Mutex<Option<EndOffsetsByBroker>>,
}

impl EndOffsetFiles {
    pub(super) fn new(folder: PathBuf) -> Self {
        Self { folder, known: Mutex::default() }
    }

    /// All entries. A file that can't be read counts as a missing entry.
    pub(super) async fn load_all(&self) -> tokio::sync::MappedMutexGuard<'_, EndOffsetsByBroker> {
        let mut known = self.known.lock().await;
        if known.is_none() {
            let folder = self.folder.clone();
            *known = spawn_blocking(move || read_all(&folder)).await.ok();
        }
        MutexGuard::map(known, Option::get_or_insert_default)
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
        all.insert(id, changed.clone());

        let path = self.path(id);
        let saved = spawn_blocking(move || kafka_config::private_file::write_private(&path, changed.to_json()?)).await;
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
            if let Ok(Err(error)) = spawn_blocking(move || fs::remove_file(path)).await {
                tracing::warn!(broker = %id, %error, "outdated end offsets were not removed");
            }
        }
    }

    fn path(&self, id: NodeId) -> PathBuf {
        self.folder.join(format!("{PREFIX}{id}{SUFFIX}"))
    }
}

fn read_all(folder: &std::path::Path) -> EndOffsetsByBroker {
    let read = |entry: fs::DirEntry| {
        let id = entry.file_name().to_str()?.strip_circumfix(PREFIX, SUFFIX)?.parse().ok()?;
        Some((NodeId(id), EndOffsets::from_json(&fs::read(entry.path()).ok()?)?))
    };
    fs::read_dir(folder).into_iter().flatten().flatten().filter_map(read).collect()
}

#[cfg(test)]
mod on_files {
    use metadata_core::id::PartitionId;

    use super::*;
    use crate::roll::end_offsets::sole_replicas;
    use crate::roll::testkit::{image, partition};

    #[tokio::test]
    async fn a_restarted_controller_has_the_end_offsets_and_a_damaged_file_counts_as_unknown() {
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
        fs::write(folder.path().join("end-offsets-of-broker-3.json"), "[[").unwrap();
        let restarted = EndOffsetFiles::new(folder.path().to_owned());
        let found = restarted.load_all().await;
        assert_eq!(*found, *files.load_all().await);
        assert!(found.keys().eq(&[NodeId(1), NodeId(2)]) && !found[&NodeId(1)].epochs_by_leader(&cluster).is_empty());
    }
}
