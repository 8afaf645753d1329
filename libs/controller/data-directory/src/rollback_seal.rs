//! `rollback.json` in a data directory records that a rollback has begun or is done, with a copy of what it removed
//! from ZooKeeper.
//!
//! While the file exists no controller starts in the directory, because a forgotten one must not claim ZooKeeper again.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::DateTime;
use control_protocol::explain_store_error;
use diagnostics::{ExitStatus, Failure, FailureCode, NextStep, OperatorAction};
use kafka_config::private_file::write_private;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{NodeId, TimestampMs};
use metadata_core::rollback::{RollbackKeeper, RollbackPlan, RollbackProgress, ZnodeBackup};
use metadata_core::stored_format::FormatVersion;
use serde::{Deserialize, Serialize};

/// The name of the file that seals a data directory.
pub const ROLLBACK_FILE: &str = "rollback.json";

/// The version of the file. A file of another version seals the directory as well.
const FORMAT: FormatVersion = FormatVersion(1);

/// A rollback of a data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollbackSeal {
    /// When it began, in milliseconds since 1970.
    pub begun_ms: i64,
    /// When it was done, in milliseconds since 1970; `None` while it may be unfinished.
    pub done_ms: Option<i64>,
    /// The state of the migration when the rollback was begun.
    pub start_state: String,
    /// What `/controller_epoch` was set to.
    pub raised_to: Option<i32>,
    /// The ids of the quorum's controllers, because one of several can't open its log alone to look them up.
    pub voters: Vec<i32>,
    /// What each attempt removed.
    pub kept: Vec<ZooKeeperBackup>,
}

/// What ZooKeeper held before an attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZooKeeperBackup {
    /// When it was read, in milliseconds since 1970.
    pub at_ms: i64,
    /// The znodes, including `/controller_epoch`, which is changed but stays.
    pub znodes: Vec<SavedZnode>,
}

/// A znode as it was before.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedZnode {
    path: String,
    /// The data if it is text, as Kafka's is.
    text: Option<String>,
    /// The data otherwise, in base64.
    base64: Option<String>,
    version: i32,
    czxid: i64,
    mzxid: i64,
    ctime_ms: i64,
    mtime_ms: i64,
    ephemeral_owner: i64,
}

impl From<&ZnodeBackup> for SavedZnode {
    fn from(entry: &ZnodeBackup) -> Self {
        let text = String::from_utf8(entry.data.clone()).ok();
        let base64 = text.is_none().then(|| STANDARD.encode(&entry.data));
        Self {
            path: entry.path.clone(),
            text,
            base64,
            version: entry.zk_version.0,
            czxid: entry.czxid,
            mzxid: entry.mzxid,
            ctime_ms: entry.ctime_ms,
            mtime_ms: entry.mtime_ms,
            ephemeral_owner: entry.ephemeral_owner,
        }
    }
}

impl RollbackSeal {
    /// The seal of a directory; `None` without one.
    ///
    /// # Errors
    /// The file exists but can't be read. The directory must not be taken for an unsealed one then.
    pub fn read(data_dir: &Path) -> Result<Option<Self>, Failure> {
        let file = data_dir.join(ROLLBACK_FILE);
        match fs::read(&file) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
            Err(error) => Err(explain_unreadable_seal(&file, &error, |path| path.symlink_metadata().is_ok())),
            Ok(bytes) => Self::parse(&bytes, file.display()).map(Some),
        }
    }

    /// Parses the content of the file that operators know as `name`.
    ///
    /// # Errors
    /// It is damaged, or of a newer format.
    pub fn parse(json: &[u8], name: impl std::fmt::Display) -> Result<Self, Failure> {
        FORMAT.parse_json(json).map_err(|why| {
            // The file only saves work: without it, a rollback finds out from the log and ZooKeeper what is left to do.
            let step = "a rollback of this data directory was begun: move that file out of it, then roll back again";
            explain_store_error(why.at(name)).next(why.choose_step(step))
        })
    }

    /// Whether the rollback is known to be done.
    pub fn is_done(&self) -> bool {
        self.done_ms.is_some()
    }

    /// The seal in a sentence.
    pub fn describe(&self) -> String {
        match self.done_ms {
            Some(done) => format!("rolled back at {}; a new migration needs a new data directory", format_utc(done)),
            None => format!("a rollback was begun at {} and may not be finished", format_utc(self.begun_ms)),
        }
    }

    /// Refuses to start in a sealed directory. One of several controllers (`of_several`) may start if a rollback was
    /// only begun, because finishing it takes a majority. Meanwhile the quorum's log records how far it got, and keeps
    /// every controller from becoming active.
    ///
    /// # Errors
    /// Blocked, if it is sealed.
    pub fn check(data_dir: &Path, of_several: bool) -> Result<(), Failure> {
        let Some(seal) = Self::read(data_dir)? else { return Ok(()) };
        if of_several && !seal.is_done() {
            return Ok(());
        }

        let path = data_dir.display();
        let next = if seal.is_done() {
            "name a new one in log.dirs; this one may be kept for its log, or removed".into()
        } else {
            NextStep::by(OperatorAction::RollBackWith(data_dir.to_owned()), "finish it")
        };
        Err(Failure::blocked(format!("no controller may start in {path}"))
            .classify(FailureCode::DirectoryRolledBack)
            .why(seal.describe())
            .next(next))
    }

    fn write(&self, data_dir: &Path) -> io::Result<()> {
        write_private(&data_dir.join(ROLLBACK_FILE), &serde_json::to_string_pretty(&FORMAT.stamp(self))?)
    }
}

/// Explains why a seal can't be read. It says that a rollback was begun only if `is_seen` finds the file itself,
/// because otherwise this user may just lack access to a folder above it.
fn explain_unreadable_seal(file: &Path, error: &io::Error, is_seen: impl Fn(&Path) -> bool) -> Failure {
    let nearest_visible = file.ancestors().find(|path| is_seen(path)).unwrap_or(file);
    let failure = if nearest_visible == file {
        Failure::failed(format!("{} can't be read", file.display()))
            .because(error)
            .why("it exists, so a rollback of this data directory was begun")
    } else if error.kind() == io::ErrorKind::PermissionDenied {
        Failure::failed(format!("{} can't be entered", nearest_visible.display())).because(error)
    } else {
        Failure::failed(format!("{} can't be read", file.display())).because(error)
    };

    let step = match error.kind() {
        io::ErrorKind::PermissionDenied => "run this as the user who runs the controller, or give this user access",
        _ => "fix the problem, then run this again",
    };
    failure.classify(FailureCode::DirectoryUnusable).next(step)
}

/// Formats milliseconds since 1970 as a date.
fn format_utc(ms: i64) -> String {
    let time = DateTime::from_timestamp_millis(ms).unwrap_or_default();
    time.format("%Y-%m-%d %H:%M:%S UTC").to_string()
}

/// Records a rollback in the directory that this process holds.
#[derive(Debug, Clone)]
pub struct SealKeeper {
    data_dir: PathBuf,
    voters: BTreeSet<NodeId>,
}

impl SealKeeper {
    /// Keeps the seal in `data_dir`, for a quorum of these voters.
    pub fn new(data_dir: &Path, voters: BTreeSet<NodeId>) -> Self {
        Self { data_dir: data_dir.to_owned(), voters }
    }

    fn read_seal(&self) -> Result<Option<RollbackSeal>> {
        RollbackSeal::read(&self.data_dir).map_err(|failure| {
            let kind = if failure.exit() == ExitStatus::Damaged { ErrorKind::Corrupt } else { ErrorKind::Unavailable };
            Error::not_applied(kind, format!("{failure:#}"))
        })
    }

    fn write(&self, seal: &RollbackSeal) -> Result<()> {
        seal.write(&self.data_dir).map_err(|error| self.write_error(error))
    }

    fn write_error(&self, error: io::Error) -> Error {
        let file = self.data_dir.join(ROLLBACK_FILE);
        Error::not_applied(
            ErrorKind::Unavailable,
            format!(
                "{} can't be written; free space, or fix the permissions, then run the rollback again",
                file.display()
            ),
        )
        .with_source(error)
    }

    /// Seals the directory after another controller of the quorum has rolled back. Copies from this controller's own
    /// attempts are kept. Blocks on the disk.
    pub fn seal_after_another(&self) -> Result<()> {
        self.mark_done("BY_ANOTHER_CONTROLLER")
    }

    fn mark_done(&self, start_state: &str) -> Result<()> {
        let seal = self.read_or_new_seal(start_state)?;
        if seal.is_done() {
            return Ok(());
        }
        self.write(&RollbackSeal { done_ms: Some(TimestampMs::from(SystemTime::now()).0), ..seal })
    }

    /// The present seal, or else a new one that begins in `start_state`.
    fn read_or_new_seal(&self, start_state: &str) -> Result<RollbackSeal> {
        let fresh = || RollbackSeal {
            begun_ms: TimestampMs::from(SystemTime::now()).0,
            done_ms: None,
            start_state: start_state.to_owned(),
            raised_to: None,
            voters: self.voters.iter().map(|id| id.0).collect(),
            kept: Vec::new(),
        };
        Ok(self.read_seal()?.unwrap_or_else(fresh))
    }
}

#[async_trait]
impl RollbackKeeper for SealKeeper {
    async fn read_progress(&self) -> Result<RollbackProgress> {
        match self.read_seal()? {
            None => Ok(RollbackProgress::NotBegun),
            Some(seal) if seal.is_done() => Ok(RollbackProgress::Sealed),
            Some(_) => Ok(RollbackProgress::Begun),
        }
    }

    async fn begin(&self, plan: &RollbackPlan) -> Result<()> {
        let mut seal = self.read_or_new_seal(plan.start_state.name())?;
        let znodes = plan.epoch_znode.iter().chain(&plan.deleted).map(SavedZnode::from).collect();
        seal.kept.push(ZooKeeperBackup { at_ms: TimestampMs::from(SystemTime::now()).0, znodes });
        seal.raised_to = plan.raise.map(|raise| raise.raised.0);
        seal.done_ms = None;
        self.write(&seal)
    }

    async fn abandon(&self) -> Result<()> {
        let removed = fs::remove_file(self.data_dir.join(ROLLBACK_FILE));
        match removed.and_then(|()| File::open(&self.data_dir)?.sync_all()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(self.write_error(error)),
            _ => Ok(()),
        }
    }

    async fn seal(&self, plan: &RollbackPlan) -> Result<()> {
        self.mark_done(plan.start_state.name())
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{ZkControllerEpoch, ZkVersion};
    use metadata_core::rollback::{PartitionSurvey, RaisedEpoch, RollbackStartState};

    use super::*;

    fn plan(marker: &[u8]) -> RollbackPlan {
        let entry = ZnodeBackup {
            path: "/migration".into(),
            data: marker.to_vec(),
            zk_version: ZkVersion(33),
            czxid: 5,
            mzxid: 6,
            ctime_ms: 7,
            mtime_ms: 8,
            ephemeral_owner: 0,
        };
        let raise =
            RaisedEpoch { present: ZkControllerEpoch(7), zk_version: ZkVersion(9), raised: ZkControllerEpoch(8) };
        RollbackPlan {
            start_state: RollbackStartState::Migrating,
            raise: Some(raise),
            epoch_zk_version: Some(ZkVersion(9)),
            deleted: vec![entry],
            epoch_znode: None,
            unfinished: None,
            position: None,
            partitions: PartitionSurvey::default(),
            restarts: Vec::new(),
            marked_for_deletion: Vec::new(),
        }
    }

    #[tokio::test]
    async fn what_goes_is_kept_before_and_the_directory_is_closed_from_then_on() {
        let dir = tempfile::tempdir().unwrap();
        let keeper = SealKeeper::new(dir.path(), [NodeId(3000)].into());
        RollbackSeal::check(dir.path(), false).unwrap();
        keeper.begin(&plan(b"{\"a\":1}")).await.unwrap();
        assert_eq!(keeper.read_progress().await.unwrap(), RollbackProgress::Begun);
        let begun = RollbackSeal::check(dir.path(), false).unwrap_err();
        RollbackSeal::check(dir.path(), true).unwrap();
        assert_eq!(begun.exit(), ExitStatus::Blocked);
        assert!(begun.to_string().contains("may not be finished"), "{begun}");
        // An attempt whose answer was lost is repeated.
        keeper.begin(&plan(&[0xff, 0])).await.unwrap();
        keeper.seal(&plan(b"")).await.unwrap();
        assert_eq!(keeper.read_progress().await.unwrap(), RollbackProgress::Sealed);
        let seal = RollbackSeal::read(dir.path()).unwrap().unwrap();
        assert_eq!((seal.raised_to, seal.kept.len()), (Some(8), 2));
        let first = &seal.kept[0].znodes[0];
        let second = &seal.kept[1].znodes[0];
        assert_eq!((first.text.as_deref(), first.version, first.mtime_ms), (Some("{\"a\":1}"), 33, 8));
        assert_eq!((second.text.as_deref(), second.base64.as_deref()), (None, Some("/wA=")));
        let done = RollbackSeal::check(dir.path(), false).unwrap_err();
        RollbackSeal::check(dir.path(), true).unwrap_err();
        assert!(done.to_string().contains("needs a new data directory"), "{done}");
        // A second seal changes nothing.
        keeper.seal(&plan(b"")).await.unwrap();
        assert_eq!(RollbackSeal::read(dir.path()).unwrap().unwrap(), seal);
    }

    #[tokio::test]
    async fn a_rollback_that_certainly_wrote_nothing_leaves_the_directory_open() {
        let dir = tempfile::tempdir().unwrap();
        let keeper = SealKeeper::new(dir.path(), [NodeId(3000)].into());
        keeper.begin(&plan(b"{}")).await.unwrap();
        keeper.abandon().await.unwrap();
        keeper.abandon().await.unwrap();
        RollbackSeal::check(dir.path(), false).unwrap();
    }

    #[test]
    fn a_rollback_is_said_to_be_begun_only_where_its_file_is_seen() {
        let file = Path::new("/a/b/rollback.json");
        let rows = [
            ("/a", io::ErrorKind::PermissionDenied, "/a can't be entered", false),
            ("/a/b/rollback.json", io::ErrorKind::PermissionDenied, "/a/b/rollback.json can't be read", true),
            ("/a/b", io::ErrorKind::Other, "/a/b/rollback.json can't be read", false),
        ];
        for (seen, kind, what, begun) in rows {
            let failure = explain_unreadable_seal(file, &kind.into(), |path| Path::new(seen).starts_with(path));
            assert_eq!((failure.what(), failure.to_string().contains("begun")), (what, begun), "{seen} {kind}");
        }
    }

    #[tokio::test]
    async fn a_damaged_or_newer_seal_seals_too_and_is_not_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(ROLLBACK_FILE);
        let keeper = SealKeeper::new(dir.path(), [NodeId(3000)].into());
        keeper.begin(&plan(b"{}")).await.unwrap();
        let newer = fs::read_to_string(&file).unwrap().replacen("\"version\": 1", "\"version\": 2", 1);
        for (text, exit, what) in [
            ("{\"version\":1,", ExitStatus::Damaged, "rollback.json is damaged"),
            (&newer, ExitStatus::Failed, "rollback.json was written by a newer zk2kraft: format 2"),
        ] {
            fs::write(&file, text).unwrap();
            let refused = RollbackSeal::check(dir.path(), true).unwrap_err();
            assert_eq!((refused.exit(), refused.remedies().len()), (exit, 1));
            assert!(refused.what().contains(what), "{refused}");
            assert!(keeper.begin(&plan(b"{}")).await.unwrap_err().to_string().contains(what));
            assert_eq!(fs::read_to_string(&file).unwrap(), text);
        }
    }

    #[test]
    fn times_are_told_as_dates() {
        for (ms, text) in [
            (0, "1970-01-01 00:00:00 UTC"),
            (951_782_400_000, "2000-02-29 00:00:00 UTC"),
            (1_709_251_199_999, "2024-02-29 23:59:59 UTC"),
            (4_107_542_400_000, "2100-03-01 00:00:00 UTC"),
        ] {
            assert_eq!(format_utc(ms), text);
        }
    }
}
