//! The data directory: created on first use, and refused if it belongs to another cluster.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use control_protocol::explain_store_error;
use diagnostics::{Failure, FailureCode, OperatorAction, run_blocking};
use fencing::{FixedQuorum, QuorumIdentity, QuorumMembership};
use kafka_log::DirectoryLock;
pub use kafka_log::layout::BACKUPS_DIR;
use metadata_core::error::{Error, ErrorKind};
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;
use store_kraft::KraftLog;

use crate::rollback_seal::RollbackSeal;

/// The name of Kafka's lock file.
const LOCK: &str = ".lock";

/// The mode of a data directory, because the log holds credentials.
const PRIVATE: u32 = 0o700;

/// The permission bits of the group and of other users.
const GROUP_AND_OTHERS: u32 = 0o077;

/// A formatted data directory of one controller of one cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataDir {
    /// The path of the directory.
    pub path: PathBuf,
    /// The id of the controller that it belongs to.
    pub node_id: NodeId,
    /// The id of the cluster that it belongs to.
    pub cluster_id: String,
    /// The identity of the log: the id of its first leader's data directory, or this directory's own id before there is
    /// a leader.
    pub log_id: String,
    /// Whether it has just been formatted.
    pub is_new: bool,
}

impl DataDir {
    /// The quorum's membership as far as it is known while the log is not open. That is enough to compare the log with
    /// ZooKeeper, but not to claim ZooKeeper.
    pub fn quorum(&self) -> Arc<dyn QuorumMembership> {
        let identity = QuorumIdentity { cluster_id: self.cluster_id.clone(), log_id: self.log_id.clone() };
        Arc::new(FixedQuorum::new(identity, BTreeSet::from([self.node_id])))
    }

    /// Reads the `meta.properties` of a directory; `None` if it is not formatted.
    ///
    /// # Errors
    /// It can't be read, or its `meta.properties` is damaged.
    pub fn read(path: &Path) -> Result<Option<Self>, Failure> {
        if path.is_file() {
            return Err(Failure::failed(format!("{} is a file", path.display()))
                .classify(FailureCode::DirectoryForeign)
                .next("name the controller's directory"));
        }

        let properties = KraftLog::properties(path).map_err(|error| {
            let step = match error.kind() {
                ErrorKind::Corrupt => {
                    "restore that file from a backup of the data directory, or use a new data directory"
                }
                _ => "run this as the user who runs the controller, or fix the problem",
            };
            explain_disk_error(error).next(step)
        })?;
        let Some(properties) = properties else { return Ok(None) };

        let directory_id = properties.directory_id.ok_or_else(|| {
            Failure::failed(format!("{} has no directory.id", path.join("meta.properties").display()))
                .classify(FailureCode::DirectoryForeign)
                .why("it was formatted by an old version of Kafka")
                .next("use a new data directory")
        })?;
        let log_id = KraftLog::log_id_in(path).map_err(explain_disk_error)?.unwrap_or(directory_id);
        Ok(Some(Self {
            path: path.to_owned(),
            node_id: properties.node_id,
            cluster_id: properties.cluster_id,
            log_id: log_id.to_string(),
            is_new: false,
        }))
    }

    /// A directory that belongs to no controller: with it a store can read ZooKeeper, but never claim it.
    pub fn placeholder(cluster_id: &str) -> Self {
        Self {
            path: PathBuf::new(),
            node_id: NodeId::NONE,
            cluster_id: cluster_id.to_owned(),
            log_id: String::new(),
            is_new: false,
        }
    }

    /// [`Self::prepare`], off the async threads, because it blocks on the disk.
    ///
    /// # Errors
    /// Those of [`Self::prepare`].
    pub async fn prepare_async(
        path: PathBuf,
        node_id: NodeId,
        cluster_id: String,
        version: MetadataVersion,
    ) -> Result<Self, Failure> {
        let preparing = move || Self::prepare(&path, node_id, &cluster_id, version);
        run_blocking("the data directory was not prepared", preparing).await
    }

    /// The directory of `node_id` in `cluster_id`, formatted for them if it is not formatted yet. Blocks on the disk.
    ///
    /// # Errors
    /// It belongs to another cluster or node, contains foreign files, is in use, or can't be written.
    pub fn prepare(
        path: &Path,
        node_id: NodeId,
        cluster_id: &str,
        metadata_version: MetadataVersion,
    ) -> Result<Self, Failure> {
        if let Some(found) = Self::read(path)? {
            let found = found.check_identity(node_id, cluster_id)?;
            return create_private_dir(path).map(|()| found);
        }

        refuse_foreign_content(path)?;
        create_private_dir(path)?;
        KraftLog::format(path, node_id, cluster_id, metadata_version).map_err(|error| {
            describe_holder(path)
                .unwrap_or_else(|| explain_disk_error(error).while_doing(format!("can't format {}", path.display())))
        })?;

        let formatted = Self::read(path)?.ok_or_else(|| {
            Failure::failed(format!("{} was formatted, but has no meta.properties", path.display()))
                .next("remove it, and try again")
        })?;
        Ok(Self { is_new: true, ..formatted })
    }

    fn check_identity(self, node_id: NodeId, cluster_id: &str) -> Result<Self, Failure> {
        let path = self.path.display();
        if self.cluster_id != cluster_id {
            return Err(Failure::failed(format!("{path} is the data directory of another cluster"))
                .classify(FailureCode::DirectoryForeign)
                .why(format!("it belongs to cluster {}, but ZooKeeper has cluster {cluster_id}", self.cluster_id))
                .next("check that path and ZooKeeper's address; for a new migration use a new data directory"));
        }
        if self.node_id != node_id {
            return Err(Failure::failed(format!("{path} is the data directory of another node"))
                .classify(FailureCode::DirectoryForeign)
                .why(format!("it belongs to node {}, but node.id is {node_id}", self.node_id))
                .next(format!("set node.id={}, or use another data directory", self.node_id)));
        }
        Ok(self)
    }
}

/// Holds the lock of a data directory: no controller starts in it until this is dropped.
#[derive(Debug)]
pub struct DirectoryHold {
    _lock: Option<DirectoryLock>,
}

impl DirectoryHold {
    /// Takes the lock.
    ///
    /// # Errors
    /// Blocked: a process holds it. Failed: the lock file can't be opened.
    pub fn take(path: &Path) -> Result<Self, Failure> {
        // Without a lock file, no controller has ever started in this directory, for example because it is a copy. Then
        // none is created.
        let lock = path.join(LOCK);
        let was_used = lock.try_exists().map_err(|error| {
            Failure::failed(format!("can't access {}", lock.display()))
                .classify(FailureCode::DirectoryUnusable)
                .because_of(error)
                .next("run this as the user who runs the controller, or fix the problem")
        })?;
        if !was_used {
            return Ok(Self { _lock: None });
        }

        match DirectoryLock::take(path) {
            Ok(lock) => Ok(Self { _lock: Some(lock) }),
            Err(error) => Err(describe_holder(path).unwrap_or_else(|| explain_disk_error(error))),
        }
    }
}

/// The failure for an error of the files in a data directory. Waiting does not help if they are unavailable, as it would for a store
/// on another machine.
pub fn explain_disk_error(error: Error) -> Failure {
    let is_unavailable = error.kind() == ErrorKind::Unavailable;
    let failure = explain_store_error(error);
    if is_unavailable { failure.classify(FailureCode::DirectoryUnusable) } else { failure }
}

/// The refusal for a data directory that `holder` has, for example "process 4711".
pub fn in_use_failure(path: &Path, holder: &str) -> Failure {
    Failure::blocked(format!("the data directory {} is in use by {holder}", path.display()))
        .classify(FailureCode::DirectoryInUse)
}

/// The refusal for a data directory that a process holds; `None` if no process does.
pub fn describe_holder(path: &Path) -> Option<Failure> {
    let holder = DirectoryLock::held_by(path).ok()??;
    let held = in_use_failure(path, &holder)
        .why("only one process at a time can use it, and that one may just be starting or stopping")
        .next_by(
            OperatorAction::ShowStatusOf(path.to_owned()),
            "try again in a moment, stop that process, or check its status",
        );
    Some(held)
}

/// Creates a data directory that only its owner can enter. If it exists, the group and other users lose their access.
///
/// # Errors
/// It can't be created, or it belongs to another user and is not private.
pub fn create_private_dir(path: &Path) -> Result<(), Failure> {
    DirBuilder::new().recursive(true).mode(PRIVATE).create(path).map_err(|error| unusable(path, error))?;
    let mode = fs::metadata(path).map_err(|error| unusable(path, error))?.permissions().mode();
    if mode & GROUP_AND_OTHERS == 0 {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(PRIVATE)).map_err(|error| {
        Failure::failed(format!("other users have access to {}, and the log holds credentials", path.display()))
            .classify(FailureCode::DirectoryUnusable)
            .because_of(error)
            .next("make this user its owner, or name a new folder below it as the data directory")
    })
}

fn unusable(path: &Path, error: io::Error) -> Failure {
    Failure::failed(format!("{} can't be used as a data directory", path.display()))
        .classify(FailureCode::DirectoryUnusable)
        .because_of(error)
        .next("check the path and its permissions")
}

fn refuse_foreign_content(path: &Path) -> Result<(), Failure> {
    match KraftLog::foreign_content(path).map_err(explain_disk_error)? {
        None => Ok(()),
        Some(name) => Err(Failure::failed(format!("{} is not a data directory", path.display()))
            .classify(FailureCode::DirectoryForeign)
            .why(format!("it has no meta.properties, and it holds {name}"))
            .next("name an empty directory, or one that does not exist yet")),
    }
}

/// Why no controller answers at this directory's control socket.
pub fn not_running(data_dir: &Path) -> Failure {
    let stopped = || {
        Failure::failed(format!("no controller holds {}", data_dir.display()))
            .why("its control socket does not answer, and only a running controller can make changes")
            .next("start the controller of this directory, and try again")
    };
    describe_holder(data_dir).or_else(|| RollbackSeal::check(data_dir, false).err()).unwrap_or_else(stopped)
}

/// The audit log's name in a data directory.
pub const AUDIT_FILE: &str = "audit.jsonl";

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION: MetadataVersion = MetadataVersion::V3_9_IV0;

    #[test]
    fn a_directory_is_formatted_once_and_kept_private() {
        let outer = tempfile::tempdir().unwrap();
        let path = outer.path().join("a/b");
        assert_eq!(DataDir::read(&path).unwrap(), None);
        let made = DataDir::prepare(&path, NodeId(3000), "ours", VERSION).unwrap();
        assert!(made.is_new);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o700);
        let found = DataDir::prepare(&path, NodeId(3000), "ours", VERSION).unwrap();
        assert_eq!(found, DataDir { is_new: false, ..made });
    }

    #[test]
    fn a_directory_is_private_however_it_came_to_be() {
        let outer = tempfile::tempdir().unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        for _new_and_then_formatted in 0..2 {
            fs::set_permissions(&outer, Permissions::from_mode(0o755)).unwrap();
            DataDir::prepare(outer.path(), NodeId(3000), "ours", VERSION).unwrap();
            assert_eq!(mode(outer.path()), 0o700);
        }
        let log = outer.path().join("__cluster_metadata-0");
        assert_eq!((mode(&log), mode(&outer.path().join("meta.properties"))), (0o700, 0o600));
    }

    #[test]
    fn a_directory_of_another_cluster_or_node_is_refused_by_name() {
        let outer = tempfile::tempdir().unwrap();
        let path = outer.path().join("dir");
        DataDir::prepare(&path, NodeId(3000), "ours", VERSION).unwrap();
        let cluster = DataDir::prepare(&path, NodeId(3000), "theirs", VERSION).unwrap_err().to_string();
        assert!(cluster.contains("cluster ours") && cluster.contains("cluster theirs"), "{cluster}");
        let node = DataDir::prepare(&path, NodeId(3001), "ours", VERSION).unwrap_err().to_string();
        assert!(node.contains("node 3000") && node.contains("3001"), "{node}");
    }

    #[test]
    fn a_damaged_meta_properties_is_damage() {
        let outer = tempfile::tempdir().unwrap();
        let path = outer.path().join("dir");
        DataDir::prepare(&path, NodeId(3000), "ours", VERSION).unwrap();
        fs::write(path.join("meta.properties"), "version=1\nnode.id=3000\nclus").unwrap();
        for damaged in
            [DataDir::read(&path).unwrap_err(), DataDir::prepare(&path, NodeId(3000), "ours", VERSION).unwrap_err()]
        {
            assert_eq!(damaged.exit(), diagnostics::ExitStatus::Damaged);
            let lines = format!("{damaged:#}");
            assert!(lines.contains("meta.properties") && !damaged.remedies().is_empty(), "{lines}");
        }
    }

    /// A loop of links stands for what can't be read, because root may read everything.
    #[test]
    fn what_can_not_be_read_is_not_taken_for_damage_nor_for_a_directory_without_a_lock() {
        let outer = tempfile::tempdir().unwrap();
        for name in ["meta.properties", LOCK] {
            std::os::unix::fs::symlink(name, outer.path().join(name)).unwrap();
        }
        let unread = DataDir::read(outer.path()).unwrap_err();
        assert_eq!(unread.exit(), diagnostics::ExitStatus::Failed);
        assert_eq!(unread.recovery(), diagnostics::Recovery::AskOperator);
        assert!(!format!("{unread:#}").contains("restore"), "{unread}");
        assert!(DirectoryHold::take(outer.path()).is_err());
    }

    #[test]
    fn a_directory_with_something_else_in_it_is_left_alone() {
        let outer = tempfile::tempdir().unwrap();
        fs::write(outer.path().join("thesis.tex"), "x").unwrap();
        let refused = DataDir::prepare(outer.path(), NodeId(3000), "ours", VERSION).unwrap_err().to_string();
        assert!(refused.contains("thesis.tex"), "{refused}");
        assert_eq!(fs::read_dir(outer.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_directory_that_is_held_is_blocked_and_its_holder_named() {
        let outer = tempfile::tempdir().unwrap();
        let path = outer.path().join("dir");
        DataDir::prepare(&path, NodeId(3000), "ours", VERSION).unwrap();
        assert!(describe_holder(&path).is_none());
        let hold = DirectoryHold::take(&path).unwrap();
        for refused in [describe_holder(&path).unwrap(), DirectoryHold::take(&path).unwrap_err()] {
            assert_eq!(refused.exit(), diagnostics::ExitStatus::Blocked);
            assert!(refused.has_code(FailureCode::DirectoryInUse), "{refused:?}");
            assert!(refused.to_string().contains(&format!("in use by process {}", std::process::id())), "{refused}");
        }
        drop(hold);
        DirectoryHold::take(&path).unwrap();
    }

    #[test]
    fn an_interrupted_format_is_done_again() {
        let outer = tempfile::tempdir().unwrap();
        // Killed while a file was written: `chaos` has hit both cases.
        for half in ["bootstrap.checkpoint.part", "meta.properties.tmp"] {
            let path = outer.path().join(half);
            fs::create_dir(&path).unwrap();
            fs::write(path.join(half), "version=1\nnode.i").unwrap();
            assert!(DataDir::prepare(&path, NodeId(3000), "ours", VERSION).unwrap().is_new, "{half}");
        }
    }
}
