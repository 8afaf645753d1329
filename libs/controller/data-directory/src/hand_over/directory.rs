//! A data directory that was handed over to Apache Kafka.
//!
//! Our own files in it, above all the Raft log, are moved to one folder, which may be deleted once Kafka leads. Moving
//! the Raft log is what makes the directory Kafka's: a single rename, so that there is no state in between.

use std::path::Path;
use std::{fs, io};

use control_protocol::explain_store_error;
use diagnostics::{Failure, FailureCode, OperatorAction};
use kafka_config::private_file::write_private;
use kafka_log::FoundQuorumState;
use kafka_log::layout::{CACHE_DIR, RAFT_DIR};
use metadata_core::id::{KRaftLeaderEpoch, Position};
use metadata_core::stored_format::FormatVersion;
use serde::{Deserialize, Serialize};

use crate::data_dir::{AUDIT_FILE, DirectoryHold};
use crate::on_disk::LogOnDisk;
use crate::set_aside::{SET_ASIDE_DIR, is_handed_over, set_aside_dir};

/// The file that holds the `HandOverRecord`.
const RECORD_FILE: &str = "hand-over.json";
const FORMAT: FormatVersion = FormatVersion(1);

/// The next step for a directory that is Kafka's, and whose record is damaged or lost.
const COPY_RECORD: &str =
    "copy that file from another controller's directory; Kafka's controller does not need it, and can be started here";

/// The state of the log when it was handed over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandOverRecord {
    /// End of the log (exclusive).
    pub end_offset: i64,
    /// The newest known epoch.
    pub epoch: i32,
    /// Whether the directory was taken back.
    pub taken_back: bool,
}

/// Returns a function for `map_err` that reports "can't VERB PATH".
fn io_failure(verb: &str, path: &Path) -> impl Fn(io::Error) -> Failure {
    let what = format!("can't {verb} {}", path.display());
    move |error| {
        Failure::failed(what.clone())
            .classify(FailureCode::DirectoryUnusable)
            .because_of(error)
            .next("check the permissions and the free space of the data directory, then run the same command again")
    }
}

impl HandOverRecord {
    /// Reads the record in a directory; `None` if it was never handed over.
    ///
    /// # Errors
    /// The record can't be read.
    pub fn read(data_dir: &Path) -> Result<Option<Self>, Failure> {
        let path = set_aside_dir(data_dir).join(RECORD_FILE);
        match fs::read(&path) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
            Err(error) => Err(io_failure("read", &path)(error)),
            Ok(bytes) => Self::parse(&bytes, path.display(), is_handed_over(data_dir)).map(Some),
        }
    }

    /// Parses the content of the file that operators know as `name`. `is_kafkas` says whether its directory is handed
    /// over now.
    ///
    /// # Errors
    /// It is damaged, or of a newer format.
    pub fn parse(json: &[u8], name: impl std::fmt::Display, is_kafkas: bool) -> Result<Self, Failure> {
        let delete = "delete that file, and start the controller again. If it then exits because of a hand-over that you \
                      have undone, take the directory back once more";
        FORMAT.parse_json(json).map_err(|why| {
            explain_store_error(why.at(name)).next(why.choose_step(if is_kafkas { COPY_RECORD } else { delete }))
        })
    }

    /// Refuses to start one of our controllers in a directory that is Kafka's.
    ///
    /// # Errors
    /// Blocked, if it is.
    pub fn check(data_dir: &Path) -> Result<(), Failure> {
        if !is_handed_over(data_dir) {
            return Ok(());
        }
        let path = data_dir.display();
        Err(Failure::blocked(format!("no zk2kraft controller may start in {path}"))
            .classify(FailureCode::DirectoryHandedOver)
            .why("it was handed over to Apache Kafka's controllers")
            .next("start Kafka's controller on it")
            .next_by(OperatorAction::TakeBack(data_dir.to_owned()), "or take it back, as long as none has run there"))
    }

    /// Hands over a directory that no process holds. A second call changes nothing.
    ///
    /// # Errors
    /// A process holds it, or it can't be changed. Then it is still ours.
    pub fn hand_over(data_dir: &Path) -> Result<Self, Failure> {
        let _hold = DirectoryHold::take(data_dir)?;
        let is_kafkas = is_handed_over(data_dir);
        let record = Self::read(data_dir)?;
        if is_kafkas && let Some(record) = record {
            return Ok(record);
        }

        let record = Self::capture(data_dir)?;
        record.write(data_dir)?;

        for entry in fs::read_dir(data_dir).map_err(io_failure("read", data_dir))? {
            let entry = entry.map_err(io_failure("read", data_dir))?;
            // Damaged caches that were set aside have the same prefix.
            if entry.file_name().to_string_lossy().starts_with(CACHE_DIR) {
                remove_folder(&entry.path())?;
            }
        }

        move_to(&data_dir.join(RAFT_DIR), &set_aside_dir(data_dir).join(RAFT_DIR))?;
        move_to(&data_dir.join(AUDIT_FILE), &set_aside_dir(data_dir).join(AUDIT_FILE))?;
        Ok(record)
    }

    /// Takes a directory back from Kafka, so that our controller reopens the quorum's log at its next start. Returns
    /// whether the directory had been handed over.
    ///
    /// A directory that was left behind gets the record as well. Its log may still contain the seal of the hand-over,
    /// and the record keeps its controller from stopping because of that.
    ///
    /// # Errors
    /// As [`Self::check_take_back`]; or it can't be changed.
    pub fn take_back(data_dir: &Path) -> Result<bool, Failure> {
        Self::check_take_back(data_dir)?;
        let _hold = DirectoryHold::take(data_dir)?;
        let was_handed_over = is_handed_over(data_dir);

        let record = match Self::read(data_dir)? {
            Some(record) => record,
            None => Self::capture(data_dir)?,
        };
        Self { taken_back: true, ..record }.write(data_dir)?;

        move_to(&set_aside_dir(data_dir).join(AUDIT_FILE), &data_dir.join(AUDIT_FILE))?;
        move_to(&set_aside_dir(data_dir).join(RAFT_DIR), &data_dir.join(RAFT_DIR))?;
        Ok(was_handed_over)
    }

    /// Refuses a directory in which Kafka's controller has already run.
    ///
    /// # Errors
    /// Blocked: Kafka runs or has run there. Failed: the directory can't be read.
    pub fn check_take_back(data_dir: &Path) -> Result<(), Failure> {
        let _hold = DirectoryHold::take(data_dir)?;
        let path = data_dir.display();
        let record = Self::read(data_dir)?;
        if is_handed_over(data_dir) {
            let record = record.ok_or_else(|| {
                Failure::damaged(format!("{path} can't be taken back: it has lost {SET_ASIDE_DIR}/{RECORD_FILE}"))
                    .why("only that file shows whether Apache Kafka has started on it")
                    .next(COPY_RECORD)
            })?;
            let current = Self::capture(data_dir)?;
            if current.end_offset != record.end_offset || current.epoch != record.epoch {
                return Err(Failure::blocked(format!("{path} can't be taken back: Apache Kafka has started on it"))
                    .why(format!(
                        "it was handed over at offset {} in epoch {}, and is now at offset {} in epoch {}",
                        record.end_offset, record.epoch, current.end_offset, current.epoch
                    ))
                    .next(
                        "go on with Kafka's controllers, because only they have the changes that were acknowledged \
                         since",
                    ));
            }
        }
        Ok(())
    }

    /// The record for the present state of the directory.
    fn capture(data_dir: &Path) -> Result<Self, Failure> {
        let Position { end_offset, .. } = LogOnDisk::read(data_dir, None)?.end;
        Ok(Self { end_offset: end_offset.0, epoch: read_epoch(data_dir)?.0, taken_back: false })
    }

    /// Removes the folder of set-aside files, including the hand-over record.
    ///
    /// # Errors
    /// The record can't be removed.
    pub(crate) fn forget(data_dir: &Path) -> Result<(), Failure> {
        remove_folder(&set_aside_dir(data_dir))
    }

    fn write(&self, data_dir: &Path) -> Result<(), Failure> {
        let folder = set_aside_dir(data_dir);
        fs::create_dir_all(&folder).map_err(io_failure("make", &folder))?;
        let path = folder.join(RECORD_FILE);
        let text = serde_json::to_string_pretty(&FORMAT.stamp(self)).unwrap_or_default();
        write_private(&path, &text).map_err(io_failure("write", &path))
    }
}

/// Kafka's file about the quorum and its leader.
pub(super) fn read_quorum_state(data_dir: &Path) -> Result<FoundQuorumState, Failure> {
    FoundQuorumState::read(&data_dir.join("__cluster_metadata-0/quorum-state")).map_err(explain_store_error)
}

fn read_epoch(data_dir: &Path) -> Result<KRaftLeaderEpoch, Failure> {
    read_quorum_state(data_dir).map(|found| found.leader_epoch)
}

/// Removes a folder, if it is there.
fn remove_folder(folder: &Path) -> Result<(), Failure> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(io_failure("remove", folder)(error)),
        _ => Ok(()),
    }
}

/// Moves a file or a folder within one file system, if it is there.
fn move_to(from: &Path, to: &Path) -> Result<(), Failure> {
    match fs::rename(from, to) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(io_failure("move", from)(error)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use diagnostics::ExitStatus;
    use metadata_core::id::NodeId;
    use metadata_core::log::MetadataLog as _;
    use metadata_core::metadata_version::MetadataVersion;
    use metadata_core::record::ZkMigrationState;
    use store_kraft::{KraftLog, KraftLogOptions};

    use super::*;

    fn format_in(outer: &Path) -> std::path::PathBuf {
        let dir = outer.join("d");
        KraftLog::format(&dir, NodeId(3000), "c", MetadataVersion::V3_9_IV0).unwrap();
        dir
    }

    async fn open(dir: &Path) -> metadata_core::error::Result<KraftLog> {
        KraftLog::open(KraftLogOptions::new(dir, NodeId(3000), "c")).await
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_directory_is_given_away_and_taken_back_as_it_was() {
        let outer = tempfile::tempdir().unwrap();
        let dir = format_in(outer.path());
        let log = open(&dir).await.unwrap();
        log.bootstrap(MetadataVersion::V3_9_IV0, ZkMigrationState::None).await.unwrap();
        assert_eq!(HandOverRecord::hand_over(&dir).unwrap_err().exit(), ExitStatus::Blocked, "a process holds it");
        let end = log.image().position().end_offset;
        log.shutdown().await.unwrap();
        HandOverRecord::check(&dir).unwrap();
        assert!(!HandOverRecord::take_back(&dir).unwrap(), "it was ours all the time");
        HandOverRecord::check(&dir).unwrap();

        fs::create_dir(dir.join("cache.damaged-1")).unwrap();
        let given = HandOverRecord::hand_over(&dir).unwrap();
        assert_eq!(given.end_offset, end.0);
        assert_eq!(HandOverRecord::hand_over(&dir).unwrap(), given);
        for ours in ["raft", "cache", "cache.damaged-1"] {
            assert!(!dir.join(ours).exists(), "{ours}");
        }
        assert_eq!(HandOverRecord::check(&dir).unwrap_err().exit(), ExitStatus::Blocked);
        assert!(open(&dir).await.is_err(), "nor does it open without the check");

        assert!(HandOverRecord::take_back(&dir).unwrap());
        HandOverRecord::check(&dir).unwrap();
        let log = open(&dir).await.unwrap();
        assert!(log.image().position().end_offset > end, "a new epoch has begun");
        log.shutdown().await.unwrap();
        assert!(HandOverRecord::read(&dir).unwrap().unwrap().taken_back);
        HandOverRecord::forget(&dir).unwrap();
        assert_eq!(HandOverRecord::read(&dir).unwrap(), None);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_directory_whose_record_cannot_be_read_stays_kafkas() {
        let outer = tempfile::tempdir().unwrap();
        let dir = format_in(outer.path());
        open(&dir).await.unwrap().shutdown().await.unwrap();
        HandOverRecord::hand_over(&dir).unwrap();
        let file = set_aside_dir(&dir).join(RECORD_FILE);
        let intact = fs::read_to_string(&file).unwrap();
        let newer = intact.replace("\"version\": 1", "\"version\": 2");
        for (text, what) in [("{", "is damaged"), (&newer, "was written by a newer zk2kraft")] {
            fs::write(&file, text).unwrap();
            assert!(HandOverRecord::take_back(&dir).unwrap_err().what().contains(what), "{text}");
            assert!(HandOverRecord::hand_over(&dir).unwrap_err().what().contains(what), "{text}");
            assert_eq!(fs::read_to_string(&file).unwrap(), text);
        }
        fs::remove_file(&file).unwrap();
        assert!(HandOverRecord::take_back(&dir).unwrap_err().what().contains("it has lost"));
        assert!(is_handed_over(&dir));

        fs::write(&file, intact).unwrap();
        assert!(HandOverRecord::take_back(&dir).unwrap());
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn what_kafka_has_gone_on_with_is_not_taken_back() {
        let outer = tempfile::tempdir().unwrap();
        let dir = format_in(outer.path());
        open(&dir).await.unwrap().shutdown().await.unwrap();
        let given = HandOverRecord::hand_over(&dir).unwrap();
        let file = dir.join("__cluster_metadata-0/quorum-state");
        let text = fs::read_to_string(&file).unwrap();
        let old = format!("\"leaderEpoch\":{}", given.epoch);
        let new = format!("\"leaderEpoch\":{}", given.epoch + 1);
        assert!(text.contains(&old));
        fs::write(&file, text.replace(&old, &new)).unwrap();
        let refused = HandOverRecord::take_back(&dir).unwrap_err();
        assert_eq!(refused.exit(), ExitStatus::Blocked);
        assert!(refused.to_string().contains("has started on it"), "{refused}");
        assert!(is_handed_over(&dir));
    }
}
