//! A broker's log directories: what they contain, and the small files that convert a directory from ZooKeeper mode to
//! KRaft mode.
//!
//! Inspecting a directory takes no lock and changes nothing. Messages are never touched.

use std::path::{Path, PathBuf};
use std::{fs, io};

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{DirectoryId, NodeId, PartitionId, TopicId};
use metadata_core::uuid::Uuid;

use super::layout::{META_PROPERTIES, METADATA_TOPIC_ID, PARTITION_DIR};
use super::lock::DirectoryLock;
use super::properties::{MetaProperties, MetaPropertiesVersion};
use crate::disk::{DiskContext, FileSystem};

/// The name under which `meta.properties` of version 0 is kept.
pub const BACKUP: &str = "meta.properties.zk-backup";

/// Kafka's name for the file with the topic's id.
/// The file with the topic id in the directory of a replica.
pub const PARTITION_METADATA: &str = "partition.metadata";

/// Kafka's suffixes for logs that are no longer in use, or not yet (`LocalLog.scala`, `UnifiedLog.scala`).
const INACTIVE_LOG_SUFFIXES: [&str; 3] = ["-delete", "-future", "-stray"];

/// The content of a log directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerDir {
    /// The directory's path.
    pub path: PathBuf,
    /// The content of its `meta.properties`; `None` if the file does not exist.
    pub properties: Option<(MetaPropertiesVersion, MetaProperties)>,
    /// The process that holds its lock, for error messages.
    pub held_by: Option<String>,
    /// Its replicas, sorted by name.
    pub replicas: Vec<ReplicaDir>,
    /// Directories of logs that were deleted, set aside, or are being moved here.
    pub marked: Vec<String>,
    /// Whether it contains a metadata log.
    pub has_metadata_log: bool,
}

/// The directory of one replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaDir {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: PartitionId,
    /// The topic's id in `partition.metadata`; `None` if the file is missing.
    pub topic_id: Option<TopicId>,
}

impl ReplicaDir {
    /// The directory's name.
    pub fn name(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }
}

impl BrokerDir {
    /// Inspects a log directory.
    ///
    /// # Errors
    /// `Unavailable`: it can't be read. `Corrupt`: its `meta.properties` is malformed. `Invalid`: a
    /// `partition.metadata` is malformed.
    pub fn inspect(path: &Path) -> Result<Self> {
        let properties = MetaProperties::read_versioned(&path.join(META_PROPERTIES))?;
        let held_by = DirectoryLock::held_by(path)?;

        let mut directories = Vec::new();
        for entry in fs::read_dir(path).context("list", path)? {
            let entry = entry.context("list", path)?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if entry.path().is_dir() {
                let is_replica = parse_replica_dir_name(&name).is_some();
                let topic_id = if is_replica { read_topic_id(&entry.path().join(PARTITION_METADATA))? } else { None };
                directories.push((name, topic_id));
            }
        }
        Ok(Self {
            held_by,
            ..Self::of_listing(path, properties, directories.iter().map(|(name, id)| (name.as_str(), *id)))
        })
    }

    /// A log directory that was listed on another machine. `directories` has the name of each directory in it, with the
    /// topic id from its `partition.metadata`.
    pub fn of_listing<'a>(
        path: &Path,
        properties: Option<(MetaPropertiesVersion, MetaProperties)>,
        directories: impl Iterator<Item = (&'a str, Option<TopicId>)>,
    ) -> Self {
        let mut dir = Self {
            path: path.to_owned(),
            properties,
            held_by: None,
            replicas: Vec::new(),
            marked: Vec::new(),
            has_metadata_log: false,
        };
        for (name, topic_id) in directories {
            if name == PARTITION_DIR && is_of_metadata_topic(topic_id) {
                dir.has_metadata_log = true;
            } else if INACTIVE_LOG_SUFFIXES.iter().any(|suffix| name.ends_with(suffix)) {
                dir.marked.push(name.to_owned());
            } else if let Some((topic, partition)) = parse_replica_dir_name(name) {
                dir.replicas.push(ReplicaDir { topic: topic.to_owned(), partition, topic_id });
            }
        }

        dir.marked.sort();
        dir.replicas.sort_by(|one, other| (&one.topic, one.partition).cmp(&(&other.topic, other.partition)));
        dir
    }

    /// Whether no broker has ever used it, for example because it was just added to `log.dirs`, or is on a new disk.
    pub fn is_unused(&self) -> bool {
        let has_logs = !self.replicas.is_empty() || !self.marked.is_empty() || self.has_metadata_log;
        self.properties.is_none() && !has_logs
    }
}

/// Whether this `__cluster_metadata-0` directory exists and really is a metadata log. In ZooKeeper mode, a user's topic
/// may have that name too.
pub fn is_metadata_log(directory: &Path) -> bool {
    let is_segment = |file: &fs::DirEntry| file.path().extension().is_some_and(|extension| extension == "log");
    match (read_topic_id(&directory.join(PARTITION_METADATA)), fs::read_dir(directory)) {
        // There is no topic id. A metadata log gets its id before its first record, so if there are any records, this
        // is a replica from before Kafka 2.8.
        (Ok(None), Ok(files)) => files
            .flatten()
            .filter(is_segment)
            .all(|segment| segment.metadata().is_ok_and(|metadata| metadata.len() == 0)),
        (Ok(id), Ok(_)) => is_of_metadata_topic(id),
        _ => false,
    }
}

/// Whether this is the id of the metadata topic. A missing id counts too, because a broker that has only just created
/// its metadata log has not written the id yet.
fn is_of_metadata_topic(id: Option<TopicId>) -> bool {
    id.is_none_or(|id| id == TopicId(METADATA_TOPIC_ID))
}

/// Topic and partition from a directory's name: for example, `a-b-7` is partition 7 of `a-b`.
fn parse_replica_dir_name(name: &str) -> Option<(&str, PartitionId)> {
    let (topic, partition) = name.rsplit_once('-')?;
    let number: i32 = partition.parse().ok().filter(|number| *number >= 0)?;
    // Kafka never writes numbers like `+7` or `007`.
    if topic.is_empty() || partition != number.to_string() {
        return None;
    }
    Some((topic, PartitionId(number)))
}

fn read_topic_id(path: &Path) -> Result<Option<TopicId>> {
    let text = match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.context("read", path)?,
    };
    let Some(id) = parse_topic_id(&text) else {
        let message = format!(
            "{} is not a valid partition.metadata; remove it, and the topic id from the cluster's metadata is used",
            path.display()
        );
        return Err(Error::not_applied(ErrorKind::Invalid, message));
    };
    Ok(Some(id))
}

/// The id in the text of a `partition.metadata` (`PartitionMetadataFile.java`): two lines, `version: 0` and `topic_id: ID`.
pub fn parse_topic_id(text: &str) -> Option<TopicId> {
    match Vec::from_iter(text.split_whitespace()).as_slice() {
        ["version:", "0", "topic_id:", id] => id.parse::<Uuid>().ok().map(TopicId),
        _ => None,
    }
}

/// Writes the topic's id into the directory of a replica, durably.
///
/// # Errors
/// `Unavailable`: it can't be written.
pub fn write_topic_id(dir: &Path, replica: &str, topic_id: TopicId) -> Result<()> {
    let text = format!("version: 0\ntopic_id: {topic_id}");
    Ok(FileSystem::default().replace(&dir.join(replica).join(PARTITION_METADATA), text.as_bytes())?)
}

/// Converts `meta.properties` of a broker's log directory to version 1, with a directory id. The old file is kept
/// beside it, see [`BACKUP`]. A directory that is already converted is left unchanged. An unused directory gets the
/// file too, because KRaft brokers do not create it themselves. It blocks on the disk.
///
/// # Errors
/// `Unavailable`: a process uses the directory, or it can't be written. `Invalid`: it belongs to another broker, or it
/// was used but has no `meta.properties`.
pub fn convert(dir: &Path, node_id: NodeId, cluster_id: &str, directory_id: DirectoryId) -> Result<()> {
    let disk = FileSystem::default();
    let path = dir.join(META_PROPERTIES);
    let _lock = DirectoryLock::take(dir)?;

    let Some((version, mut existing)) = MetaProperties::read_versioned(&path)? else {
        if BrokerDir::inspect(dir)?.is_unused() {
            let cluster_id = cluster_id.to_owned();
            return MetaProperties { node_id, cluster_id, directory_id: Some(directory_id) }.write(&disk, &path);
        }
        let message = format!("{} has logs, but no meta.properties that names their broker", dir.display());
        return Err(Error::not_applied(ErrorKind::Invalid, message));
    };

    if existing.cluster_id.is_empty() {
        cluster_id.clone_into(&mut existing.cluster_id);
    }
    existing.check_owner(&path, node_id, cluster_id)?;
    if version == MetaPropertiesVersion::V1 && existing.directory_id.is_some() {
        return Ok(());
    }

    let backup = dir.join(BACKUP);
    // If a backup exists, it is from an interrupted attempt. Keep it, because it has the original content.
    if !backup.exists() {
        let original = fs::read(&path).context("read", &path)?;
        disk.replace(&backup, &original)?;
    }
    MetaProperties { directory_id: Some(existing.directory_id.unwrap_or(directory_id)), ..existing }.write(&disk, &path)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ZOOKEEPER_MODE: &str = "#\n#Thu Nov 26 20:00:00 UTC 2026\nbroker.id=1\nversion=0\ncluster.id=ours\n";

    fn made() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(META_PROPERTIES), ZOOKEEPER_MODE).unwrap();
        dir
    }

    fn id(number: u64) -> DirectoryId {
        DirectoryId(Uuid::from_u64_pair(1 << 33, number))
    }

    #[test]
    fn replicas_are_told_from_what_else_lies_there() {
        let dir = made();
        for name in ["orders-0", "a-b-12", "gone-0.0123456789abcdef-delete", "x-1.y-future", "z-1.w-stray", "notes"] {
            fs::create_dir(dir.path().join(name)).unwrap();
        }
        fs::write(dir.path().join("log-start-offset-checkpoint"), "0\n0\n").unwrap();
        fs::write(dir.path().join("file-7"), "").unwrap();
        let topic_id = TopicId(Uuid::from_u64_pair(5, 6));
        write_topic_id(dir.path(), "orders-0", topic_id).unwrap();
        let found = BrokerDir::inspect(dir.path()).unwrap();
        let replica = |topic: &str, partition, topic_id| ReplicaDir {
            topic: topic.into(),
            partition: PartitionId(partition),
            topic_id,
        };
        assert_eq!(found.replicas, [replica("a-b", 12, None), replica("orders", 0, Some(topic_id))]);
        assert_eq!(found.marked, ["gone-0.0123456789abcdef-delete", "x-1.y-future", "z-1.w-stray"]);
        assert!(!found.has_metadata_log && found.held_by.is_none());
        let (version, properties) = found.properties.unwrap();
        assert_eq!((version, properties.node_id), (MetaPropertiesVersion::V0, NodeId(1)));
        fs::create_dir(dir.path().join(PARTITION_DIR)).unwrap();
        assert!(BrokerDir::inspect(dir.path()).unwrap().has_metadata_log);
        assert!(is_metadata_log(&dir.path().join(PARTITION_DIR)));
        fs::write(dir.path().join(PARTITION_DIR).join("0.log"), "messages").unwrap();
        assert!(!is_metadata_log(&dir.path().join(PARTITION_DIR)));
        write_topic_id(dir.path(), PARTITION_DIR, topic_id).unwrap();
        let with_users_topic = BrokerDir::inspect(dir.path()).unwrap();
        assert!(!with_users_topic.has_metadata_log && !is_metadata_log(&dir.path().join(PARTITION_DIR)));
        assert_eq!(with_users_topic.replicas[0], replica("__cluster_metadata", 0, Some(topic_id)));
    }

    #[test]
    fn names_that_kafka_does_not_give_are_no_replicas() {
        for (name, expected) in [
            ("orders-0", Some(("orders", 0))),
            ("-7", None),
            ("orders", None),
            ("orders-", None),
            ("orders-007", None),
            ("orders-+7", None),
            ("orders--7", Some(("orders-", 7))),
            ("orders-99999999999", None),
        ] {
            let expected = expected.map(|(topic, number)| (topic, PartitionId(number)));
            assert_eq!(parse_replica_dir_name(name), expected, "{name}");
        }
    }

    #[test]
    fn a_directory_is_converted_once_and_what_was_there_is_kept() {
        let dir = made();
        convert(dir.path(), NodeId(1), "ours", id(1)).unwrap();
        let read = || MetaProperties::read_versioned(&dir.path().join(META_PROPERTIES)).unwrap().unwrap();
        let (version, properties) = read();
        assert_eq!(version, MetaPropertiesVersion::V1);
        assert_eq!(
            properties,
            MetaProperties { node_id: NodeId(1), cluster_id: "ours".into(), directory_id: Some(id(1)) }
        );
        assert_eq!(fs::read_to_string(dir.path().join(BACKUP)).unwrap(), ZOOKEEPER_MODE);
        convert(dir.path(), NodeId(1), "ours", id(2)).unwrap();
        assert_eq!(read().1.directory_id, Some(id(1)), "the id stays");
        assert_eq!(fs::read_to_string(dir.path().join(BACKUP)).unwrap(), ZOOKEEPER_MODE, "the backup stays the first");
    }

    #[test]
    fn a_directory_id_that_is_there_is_kept() {
        let dir = made();
        fs::write(dir.path().join(META_PROPERTIES), format!("{ZOOKEEPER_MODE}directory.id={}\n", id(3))).unwrap();
        convert(dir.path(), NodeId(1), "ours", id(1)).unwrap();
        assert_eq!(BrokerDir::inspect(dir.path()).unwrap().properties.unwrap().1.directory_id, Some(id(3)));
    }

    #[test]
    fn another_brokers_directory_or_one_in_use_is_refused_and_stays() {
        let dir = made();
        assert!(convert(dir.path(), NodeId(2), "ours", id(1)).is_err());
        assert!(convert(dir.path(), NodeId(1), "theirs", id(1)).is_err());
        let held = DirectoryLock::take(dir.path()).unwrap();
        assert!(convert(dir.path(), NodeId(1), "ours", id(1)).unwrap_err().to_string().contains("in use"));
        assert!(BrokerDir::inspect(dir.path()).unwrap().held_by.is_some());
        drop(held);
        let unowned = tempfile::tempdir().unwrap();
        fs::create_dir(unowned.path().join("t-0")).unwrap();
        let refused = convert(unowned.path(), NodeId(1), "ours", id(1)).unwrap_err();
        assert!(refused.to_string().contains("no meta.properties"), "{refused}");
        assert_eq!(fs::read_to_string(dir.path().join(META_PROPERTIES)).unwrap(), ZOOKEEPER_MODE);
        assert!(!dir.path().join(BACKUP).exists());
    }

    #[test]
    fn a_directory_that_no_broker_has_used_gets_the_file() {
        let dir = tempfile::tempdir().unwrap();
        assert!(BrokerDir::inspect(dir.path()).unwrap().is_unused());
        convert(dir.path(), NodeId(1), "ours", id(1)).unwrap();
        let found = BrokerDir::inspect(dir.path()).unwrap();
        let (version, properties) = found.properties.clone().unwrap();
        assert_eq!(
            (version, properties.directory_id, found.is_unused()),
            (MetaPropertiesVersion::V1, Some(id(1)), false)
        );
        assert!(!dir.path().join(BACKUP).exists());
    }

    #[test]
    fn a_topic_id_that_is_none_is_named() {
        let dir = made();
        fs::create_dir(dir.path().join("t-0")).unwrap();
        for text in ["", "version: 1\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ", "version: 0\ntopic_id: x"] {
            fs::write(dir.path().join("t-0").join(PARTITION_METADATA), text).unwrap();
            assert!(BrokerDir::inspect(dir.path()).unwrap_err().to_string().contains("t-0/partition.metadata"));
        }
    }
}
