//! Reads a broker's files through the program.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use diagnostics::Failure;
use kafka_config::{BrokerConfig, Properties, list_files};
use kafka_log::layout::{META_PROPERTIES, PARTITION_DIR};
use kafka_log::{BrokerDir, MetaProperties, PARTITION_METADATA, parse_topic_id};
use metadata_core::id::NodeId;
use rollout::broker_file::ConfigFile;
use rollout::port::{BrokerState, UnusedFile};

use super::BrokerReader;
use crate::restart::disks::{BrokerDisks, describe_leftover_log};

/// The names of our copies, which the advice of `rollout` mentions.
pub(super) const ZOOKEEPER_COPY: &str = "old.properties";
pub(super) const KRAFT_COPY: &str = "server.properties";

/// A broker's configuration at one moment. It has no `Debug`, because it may contain passwords.
pub(super) struct FoundBroker<'a> {
    files: BrokerFiles<'a>,
    cluster_id: String,
    pub(super) id: NodeId,
    pub(super) path: PathBuf,
    pub(super) file: ConfigFile,
    pub(super) config: BrokerConfig,
    /// The folder with our copies.
    pub(super) copies: PathBuf,
    zookeeper_copy: Option<ConfigFile>,
    pub(super) kraft_copy: Option<ConfigFile>,
    pub(super) is_running: bool,
}

#[derive(Clone, Copy)]
struct BrokerFiles<'a> {
    reader: &'a dyn BrokerReader,
    id: NodeId,
}

impl BrokerFiles<'_> {
    /// Only `NotFound` means that something is absent.
    fn interpret<T>(self, path: &Path, result: io::Result<T>) -> Result<Option<T>, Failure> {
        match result {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.explain_unusable(path).because(&error)),
        }
    }

    fn explain_unusable(self, path: &Path) -> Failure {
        Failure::failed(format!("{} of broker {} can't be read", path.display(), self.id))
    }

    async fn read(self, path: &Path) -> Result<Option<Vec<u8>>, Failure> {
        self.interpret(path, self.reader.read_file(self.id, path).await)
    }

    async fn list(self, path: &Path) -> Result<Vec<String>, Failure> {
        Ok(self.interpret(path, self.reader.list_folder(self.id, path).await)?.unwrap_or_default())
    }
}

impl<'a> FoundBroker<'a> {
    pub(super) async fn read(reader: &'a dyn BrokerReader, id: NodeId, cluster_id: &str) -> Result<Self, Failure> {
        let files = BrokerFiles { reader, id };
        let path = reader.locate_config(id);
        let Some(file) = files.read(&path).await?.map(ConfigFile::new) else {
            return Err(files.explain_unusable(&path).why("there is no such file"));
        };

        let written = file.parse().map_err(|failure| failure.while_doing(files.explain_unusable(&path).what()))?;
        let mut referenced = Vec::new();
        for path in list_files(&written) {
            referenced.extend(files.read(&path).await?.map(|content| (path, content)));
        }
        let config = BrokerConfig::with_files(written, &referenced.into_iter().collect());
        if let Some(other) = config.id().filter(|named| *named != id) {
            return Err(Failure::failed(format!("{} belongs to broker {other}, not to broker {id}", path.display())));
        }

        let copies = path.with_added_extension("zk2kraft");
        let zookeeper_copy = files.read(&copies.join(ZOOKEEPER_COPY)).await?.map(ConfigFile::new);
        let kraft_copy = files.read(&copies.join(KRAFT_COPY)).await?.map(ConfigFile::new);
        let is_running = reader
            .is_running(id)
            .await
            .map_err(|error| Failure::failed(format!("it is not known whether broker {id} runs")).because(&error))?;
        let cluster_id = cluster_id.to_owned();
        Ok(Self { files, cluster_id, id, path, file, config, copies, zookeeper_copy, kraft_copy, is_running })
    }

    pub(super) fn to_state(&self) -> BrokerState {
        let mut unused_file = None;
        if self.file.is_for_kraft_mode() {
            let location = self.copies.join(ZOOKEEPER_COPY).display().to_string();
            unused_file = Some(UnusedFile { location, file: self.zookeeper_copy.clone().unwrap_or_default() });
        }
        BrokerState {
            location: self.path.display().to_string(),
            file: self.file.clone(),
            unused_file,
            copies: self.copies.display().to_string(),
            zookeeper_file: self.zookeeper_copy.clone(),
            kraft_file: self.kraft_copy.clone(),
            is_running: self.is_running,
            ..BrokerState::default()
        }
    }

    /// The path and the content of the `meta.properties` in each log directory that has one. They must all be this broker's.
    pub(super) async fn read_meta_properties(&self) -> Result<Vec<(PathBuf, Vec<u8>)>, Failure> {
        let mut found = Vec::new();
        for dir in self.config.log_dirs() {
            let path = dir.join(META_PROPERTIES);
            let Some(bytes) = self.files.read(&path).await? else { continue };
            let (_, meta) = self.parse_meta_properties(&path, &bytes)?;
            let is_other_cluster = !meta.cluster_id.is_empty() && meta.cluster_id != self.cluster_id;
            if meta.node_id != self.id || is_other_cluster {
                let owner = format!("it belongs to server {} of cluster {}", meta.node_id, meta.cluster_id);
                return Err(self.files.explain_unusable(&path).why(owner));
            }
            found.push((path, bytes));
        }

        if found.is_empty() {
            return Err(Failure::failed(format!("no log directory of broker {} was found", self.id))
                .next(format!("name them in {} with log.dirs, and let the program read them", self.path.display())));
        }
        Ok(found)
    }

    fn parse_meta_properties(
        &self,
        path: &Path,
        bytes: &[u8],
    ) -> Result<(kafka_log::MetaPropertiesVersion, MetaProperties), Failure> {
        let unusable = || self.files.explain_unusable(path);
        let values = Properties::from_latin1(bytes).map_err(|error| unusable().because(&error))?;
        MetaProperties::of(&values).map_err(|error| unusable().because(&error))
    }

    /// The log directories. Only the replicas in `with_ids` have their topic ids, because each costs a reading.
    pub(super) async fn list_log_dirs(&self, with_ids: &BTreeSet<String>) -> Result<Vec<BrokerDir>, Failure> {
        let meta_properties = self.read_meta_properties().await?;
        let mut dirs = Vec::new();
        for dir in self.config.log_dirs() {
            let own = meta_properties.iter().find(|(path, _)| path.parent() == Some(&dir));
            let properties = own.map(|(path, bytes)| self.parse_meta_properties(path, bytes)).transpose()?;
            let listing = self.list_dir(&dir, with_ids).await?;
            dirs.push(BrokerDir { properties, ..listing });
        }
        Ok(dirs)
    }

    async fn list_dir(&self, dir: &Path, with_ids: &BTreeSet<String>) -> Result<BrokerDir, Failure> {
        let mut entries = Vec::new();
        for name in self.files.list(dir).await? {
            let mut topic_id = None;
            let path = dir.join(&name).join(PARTITION_METADATA);
            if (name == PARTITION_DIR || with_ids.contains(&name))
                && let Some(bytes) = self.files.read(&path).await?
            {
                let parsed = parse_topic_id(&String::from_utf8_lossy(&bytes));
                topic_id = Some(parsed.ok_or_else(|| self.files.explain_unusable(&path).why("it has no topic id"))?);
            }
            entries.push((name, topic_id));
        }
        Ok(BrokerDir::of_listing(dir, None, entries.iter().map(|(name, id)| (name.as_str(), *id))))
    }

    /// The broker's copies of the metadata log.
    pub(super) async fn find_metadata_logs(&self) -> Result<Vec<PathBuf>, Failure> {
        let mut dirs = BTreeSet::from_iter(self.config.log_dirs());
        dirs.extend(self.config.get("metadata.log.dir").map(PathBuf::from));
        let mut logs = Vec::new();
        for dir in dirs {
            if self.list_dir(&dir, &BTreeSet::new()).await?.has_metadata_log {
                logs.push(dir.join(PARTITION_DIR));
            }
        }
        Ok(logs)
    }

    /// What would keep the broker from starting in KRaft mode with these directories, each with its remedy.
    pub(super) async fn find_disk_troubles(&self, dirs: &[BrokerDir]) -> Result<Vec<(String, String)>, Failure> {
        let mut troubles = BrokerDisks::of(dirs).list_unformatted_dirs();
        if !self.to_state().is_switched() {
            troubles.extend(self.find_metadata_logs().await?.iter().map(|log| describe_leftover_log(log, false)));
        }
        Ok(troubles)
    }
}
