//! What a program is asked to do.

use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use deployment::embedded::{BrokerEdit, FileEdit};
use kafka_config::private_file::write_private;

use super::Confirmation;
use crate::{Failure, NodeId};

/// How the library sees the brokers. It only reads: every change is a [`Step`].
///
/// Paths are those on the broker's machine or in its pod. Return [`io::ErrorKind::NotFound`] only if you have seen that something does
/// not exist, and never for a broker that you can't reach. A call that takes minutes counts as failed.
#[async_trait]
pub trait Brokers: Send + Sync + 'static {
    /// The `server.properties` that the broker starts with. It must have all of the broker's settings.
    fn locate_config(&self, broker: NodeId) -> PathBuf;

    /// The content of a file.
    async fn read_file(&self, broker: NodeId, path: &Path) -> io::Result<Vec<u8>>;

    /// The names of the entries in a folder.
    async fn list_folder(&self, broker: NodeId, path: &Path) -> io::Result<Vec<String>>;

    /// Whether the broker has a process, even one that is still starting or stopping.
    async fn is_running(&self, broker: NodeId) -> io::Result<bool>;
}

/// What the program has to do before it asks for the next step. A step that was not done, or only in part, comes again. If a broker has its
/// new files but was not restarted, that takes three minutes, because at first it looks like a restart.
#[derive(Debug)]
#[non_exhaustive]
pub enum Step {
    /// The checks for the takeover or the finalization have passed. Call [`Confirmation::confirm`] to let it happen.
    Confirm(Confirmation),
    /// Stop this broker, and wait until its process has ended. Only Kafka 2.8 needs this, because its log directories must be checked
    /// before it gets its new files.
    Stop(NodeId),
    /// Stop the broker if it runs, wait until its process has ended, change its files, and start it. The cluster can spare it, and the
    /// permit for the restart lasts ten minutes. Don't wait until it is back, because the next call does.
    Restart(BrokerChange),
    /// Change these files while the brokers keep running.
    Edit(Vec<BrokerChange>),
    /// Nothing can be done now. The next call tries again after a few seconds. A stage that was confirmed must be confirmed again.
    Blocked(Failure),
    /// This controller has handed over and stopped. Start Kafka's controller with this file at once, because the cluster has no
    /// controller until a majority of them runs. If your program dies first, its next start fails with `DIRECTORY_HANDED_OVER`, and
    /// this step is still due: the file is `kafka.properties` in the data directory.
    StartKafka(PathBuf),
    /// The migration is finalized, and this controller [stays](crate::RunOptions::stay); or the cluster never had a ZooKeeper.
    Stay,
    /// The brokers have their own controller again, and this one has stopped.
    RolledBack,
    /// This controller was stopped. Its next start goes on with the migration.
    Stopped,
}

/// The new files of one broker, and how to start it.
#[derive(Debug, Clone)]
pub struct BrokerChange {
    id: NodeId,
    is_for_kraft_mode: bool,
    files: Vec<FileChange>,
    java_options: Vec<String>,
}

impl BrokerChange {
    pub(super) fn of(BrokerEdit { id, is_for_kraft_mode, files, java_options }: BrokerEdit) -> Self {
        Self { id, is_for_kraft_mode, files: files.into_iter().map(FileChange).collect(), java_options }
    }

    /// The broker.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Whether it is to run the new release in KRaft mode. Otherwise it goes back to its old release.
    pub fn is_for_kraft_mode(&self) -> bool {
        self.is_for_kraft_mode
    }

    /// The files to change, in this order.
    pub fn files(&self) -> &[FileChange] {
        &self.files
    }

    /// What to add to `KAFKA_OPTS` at this start and at every later one. Most brokers need nothing.
    pub fn java_options(&self) -> &[String] {
        &self.java_options
    }

    /// Changes the files on this machine, for a program that runs there as the broker's user. It blocks until they are on disk.
    /// Each file that it writes gets the mode 600. A symbolic link stays, and its target is replaced.
    ///
    /// # Errors
    /// A file can't be written, is a link without a target, or belongs to another user, who could not read the new one.
    pub fn apply_locally(&self) -> io::Result<()> {
        for file in &self.files {
            let path = file.path();
            let changed = match file.content() {
                Some(content) => replace(path, content),
                None if path.try_exists()? => fs::remove_dir_all(path),
                None => Ok(()),
            };
            changed
                .map_err(|error| io::Error::new(error.kind(), format!("can't change {}: {error}", path.display())))?;
        }
        Ok(())
    }
}

fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let path = if path.try_exists()? { path.canonicalize() } else { std::path::absolute(path) }?;
    let folder = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let owner = if path.try_exists()? { path.metadata() } else { folder.parent().unwrap_or(folder).metadata() }?.uid();
    if owner != tempfile::tempfile_in(folder)?.metadata()?.uid() {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, format!("it belongs to the user with id {owner}")));
    }
    write_private(&path, content)
}

/// A file to write, or a folder to remove. `Debug` does not show the content.
#[derive(Debug, Clone)]
pub struct FileChange(FileEdit);

impl FileChange {
    /// Where it is on the broker's machine.
    pub fn path(&self) -> &Path {
        &self.0.path
    }

    /// The new content of the file. Replace it atomically, create the folders above it, and let only the broker's user read it, because
    /// it may contain passwords. `None` means that the folder is to be removed with all that is in it, if it exists.
    pub fn content(&self) -> Option<&[u8]> {
        self.0.content.as_deref()
    }
}

#[cfg(test)]
mod on_files {
    use super::*;

    #[test]
    fn a_link_stays_and_its_target_is_replaced_with_a_private_file() {
        let folder = tempfile::tempdir().unwrap();
        let target = folder.path().join("target");
        let link = folder.path().join("link");
        fs::write(&target, "old").unwrap();
        std::os::unix::fs::symlink(&target, &link).unwrap();
        replace(&link, b"new").unwrap();
        assert!(link.is_symlink());
        assert_eq!(fs::read(&target).unwrap(), b"new");
        assert_eq!(target.metadata().unwrap().mode() & 0o777, 0o600);
    }

    #[test]
    fn a_link_without_a_target_is_refused_and_stays() {
        let outer = tempfile::tempdir().unwrap();
        let link = outer.path().join("config/link");
        fs::create_dir(outer.path().join("config")).unwrap();
        std::os::unix::fs::symlink("nowhere", &link).unwrap();
        assert_eq!(replace(&link, b"new").unwrap_err().kind(), io::ErrorKind::InvalidInput);
        assert!(link.is_symlink() && !link.exists());
    }
}
