//! What the clients' output does not show: whether committed offsets stay, and whether replicas are equal on disk.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::{REACTION_MAX, holds_within};
use serde::Serialize;
use testbed::kafka::OffsetLedger;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

/// Their names hash to different partitions of `__consumer_offsets`.
const GROUPS: [&str; 3] = ["ledger-0", "ledger-1", "ledger-2"];
const PARTITIONS: i32 = 6;
const PAUSE: Duration = Duration::from_millis(500);
const ANSWERED_WITHIN: Duration = Duration::from_secs(10);

/// The beginnings of the names of the topics that are compared. Each has a replica on every broker.
const COMPARED: [&str; 3] = ["work-", "__consumer_offsets-", "__transaction_state-"];

/// What was found.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct StorageReport {
    /// Commits of offsets that were acknowledged.
    pub(super) commits: u64,
    /// How often a group was found at another coordinator than before.
    pub(super) coordinator_changes: u64,
    /// Partitions whose replicas have the same bytes.
    pub(super) equal_partitions: usize,
    pub(super) broken: BTreeSet<String>,
}

/// Commits offsets all the time. Before each commit it reads the group's offsets back, so that a later commit hides no
/// loss.
pub(super) struct OffsetCommitter {
    is_stopped: Arc<AtomicBool>,
    task: JoinHandle<StorageReport>,
}

impl OffsetCommitter {
    pub(super) fn start(bootstrap: &str, topic: &str) -> Self {
        let ledger = OffsetLedger::new(bootstrap.split(',').map(str::to_owned).collect(), topic);
        let is_stopped = Arc::default();
        Self { task: tokio::spawn(keep_committing(ledger, Arc::clone(&is_stopped))), is_stopped }
    }

    /// Stops it, and compares the replicas in these log directories. All other clients must have stopped.
    pub(super) async fn finish(self, log_dirs: &[PathBuf]) -> StorageReport {
        self.is_stopped.store(true, Ordering::Relaxed);
        let mut stored = self.task.await.unwrap_or_default();
        let mut unequal = Vec::new();
        // Followers may still be fetching.
        holds_within(REACTION_MAX, async || {
            (stored.equal_partitions, unequal) = compare_replicas(log_dirs);
            unequal.is_empty()
        })
        .await;
        stored.broken.extend(unequal.into_iter().map(|name| format!("the replicas of {name} differ on disk")));
        if stored.commits == 0 || stored.equal_partitions == 0 {
            stored.broken.insert("no offset was committed, or no replica was compared".to_owned());
        }
        stored
    }
}

async fn keep_committing(mut ledger: OffsetLedger, is_stopped: Arc<AtomicBool>) -> StorageReport {
    let mut stored = StorageReport::default();
    let mut coordinators = BTreeMap::new();
    let mut unconfirmed = BTreeSet::from(GROUPS);
    let mut deadline = None;
    for partition in (0..PARTITIONS).cycle() {
        if is_stopped.load(Ordering::Relaxed) {
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + REACTION_MAX);
            if unconfirmed.is_empty() || Instant::now() > deadline {
                break;
            }
        }
        for group in GROUPS {
            let Ok(Ok((coordinator, losses))) = timeout(ANSWERED_WITHIN, ledger.find_losses(group)).await else {
                continue;
            };
            stored.broken.extend(losses);
            stored.coordinator_changes +=
                u64::from(coordinators.insert(group, coordinator).is_some_and(|former| former != coordinator));
            if deadline.is_some() {
                unconfirmed.remove(group);
            } else if let Ok(Ok(_)) = timeout(ANSWERED_WITHIN, ledger.commit(group, partition)).await {
                stored.commits += 1;
            }
        }
        sleep(PAUSE).await;
    }
    stored
        .broken
        .extend(unconfirmed.into_iter().map(|group| format!("the offsets of {group} can't be read in the end")));
    stored
}

/// The number of partitions whose replicas are equal, and the names of the others.
fn compare_replicas(log_dirs: &[PathBuf]) -> (usize, Vec<String>) {
    let names =
        log_dirs.iter().flat_map(|dir| list(dir)).filter_map(|path| path.file_name()?.to_str().map(str::to_owned));
    let names: BTreeSet<_> = names.filter(|name| COMPARED.iter().any(|prefix| name.starts_with(prefix))).collect();
    let is_equal = |name: &String| {
        let logs: BTreeSet<_> = log_dirs.iter().map(|dir| read_log(&dir.join(name))).collect();
        logs.len() == 1 && !logs.contains(&None)
    };
    let (equal, unequal): (Vec<_>, Vec<_>) = names.into_iter().partition(is_equal);
    (equal.len(), unequal)
}

fn list(dir: &Path) -> BTreeSet<PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// The segments of a replica, one after the other; `None` if it has none, or one can't be read.
fn read_log(replica: &Path) -> Option<Vec<u8>> {
    let segments =
        list(replica).into_iter().filter(|path| path.extension().is_some_and(|extension| extension == "log"));
    segments
        .map(|path| fs::read(path).ok())
        .collect::<Option<Vec<_>>>()
        .filter(|segments| !segments.is_empty())
        .map(|segments| segments.concat())
}

#[cfg(test)]
mod on_files {
    use super::*;

    #[test]
    fn replicas_are_equal_however_they_are_cut_into_segments_and_a_missing_one_is_not() {
        let folder = tempfile::tempdir().unwrap();
        for (file, bytes) in [
            ("a/work-0/0.log", "ab"),
            ("b/work-0/0.log", "a"),
            ("b/work-0/1.log", "b"),
            ("a/work-1/0.log", "a"),
            ("b/work-1/0.log", "b"),
            ("a/work-2/0.log", ""),
        ] {
            fs::create_dir_all(folder.path().join(file).parent().unwrap()).unwrap();
            fs::write(folder.path().join(file), bytes).unwrap();
        }
        let (equal, unequal) = compare_replicas(&["a", "b"].map(|name| folder.path().join(name)));
        assert_eq!((equal, unequal), (1, vec!["work-1".to_owned(), "work-2".to_owned()]));
    }
}
