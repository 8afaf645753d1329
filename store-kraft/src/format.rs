//! Creates a data directory, as `kafka-storage format` does.

use kafka_log::MetaProperties;
use kafka_log::disk::FileSystem;
use kafka_log::layout::{
    BACKUPS_DIR, BOOTSTRAP_CHECKPOINT, CACHE_DIR, DirectoryLayout, META_PROPERTIES, PARTITION_DIR, RAFT_DIR,
    ROLLED_BACK_DIR, finished_name, list_names,
};
use kafka_log::lock::DirectoryLock;
use kafka_log::properties::random_directory_id;
use kafka_log::snapshot::{SnapshotWriter, bootstrap_records};
use kafka_log::writer::list_segments;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{DirectoryId, NodeId};
use metadata_core::metadata_version::MetadataVersion;

use crate::clock::now;
use crate::sidecar::Sidecar;

/// The names that we create in a data directory. They don't prevent [`format`], so that it can be run again after an
/// interruption.
const OWN_NAMES: [&str; 7] =
    [PARTITION_DIR, RAFT_DIR, CACHE_DIR, BOOTSTRAP_CHECKPOINT, META_PROPERTIES, ROLLED_BACK_DIR, BACKUPS_DIR];

/// Whose a data directory is, according to its `meta.properties`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DirectoryIdentity {
    /// The node that the directory belongs to.
    pub node_id: NodeId,
    /// The cluster's id.
    pub cluster_id: String,
    /// The directory's own id. It is only missing in files of old Kafka versions.
    pub directory_id: Option<DirectoryId>,
}

impl DirectoryIdentity {
    pub(crate) fn of(MetaProperties { node_id, cluster_id, directory_id }: MetaProperties) -> Self {
        Self { node_id, cluster_id, directory_id }
    }
}

/// The name of something in a directory that we did not create, if there is anything.
pub(crate) fn foreign_content(layout: &DirectoryLayout) -> Result<Option<String>> {
    Ok(list_names(layout.root())?.into_iter().find(|name| !OWN_NAMES.contains(&finished_name(name))))
}

pub(crate) fn format(
    disk: &FileSystem,
    layout: &DirectoryLayout,
    node_id: NodeId,
    cluster_id: &str,
    metadata_version: MetadataVersion,
) -> Result<MetaProperties> {
    let refuse = |message: String| Err(Error::not_applied(ErrorKind::Invalid, message));
    if node_id.known().is_none() {
        return refuse(format!("{node_id} is not a node id: it must not be negative"));
    }
    if cluster_id.is_empty() {
        return refuse("the cluster id is empty".to_owned());
    }
    if metadata_version < MetadataVersion::V3_3_IV0 {
        let minimum = MetadataVersion::V3_3_IV0;
        return refuse(format!(
            "a log can't be started at metadata version {metadata_version}, only from {minimum} on"
        ));
    }
    if let Some(name) = foreign_content(layout)? {
        return refuse(format!(
            "{} contains {name}, which does not belong to a controller; use an empty directory",
            layout.root().display()
        ));
    }

    disk.create_dir(layout.root())?;
    let _lock = DirectoryLock::acquire(&layout.lock())?;
    let path = layout.meta_properties();
    if MetaProperties::read(&path)?.is_some() {
        return refuse(format!("{} is formatted already: {} is there", layout.root().display(), path.display()));
    }
    if holds_a_log(layout)? {
        let partition = layout.partition();
        return refuse(format!("{} already contains a log; use an empty data directory", partition.display()));
    }

    disk.create_dir(&layout.partition())?;
    disk.create_dir(&layout.raft())?;
    write_bootstrap(disk, layout, metadata_version)?;
    write_sidecar(disk, layout)?;
    // Written last, because a directory with this file counts as formatted.
    let properties =
        MetaProperties { node_id, cluster_id: cluster_id.to_owned(), directory_id: Some(random_directory_id()?) };
    properties.write(disk, &path)?;
    Ok(properties)
}

fn write_bootstrap(disk: &FileSystem, layout: &DirectoryLayout, metadata_version: MetadataVersion) -> Result<()> {
    let write = || {
        let mut writer = SnapshotWriter::create_bootstrap(disk, layout.bootstrap_checkpoint(), now())?;
        for record in bootstrap_records(metadata_version) {
            writer.push(&record)?;
        }
        writer.finish()
    };
    write().map_err(|error| Error::not_applied(ErrorKind::Unavailable, error.to_string()))
}

/// Writes a sidecar without any applied entries.
pub(crate) fn write_sidecar(disk: &FileSystem, layout: &DirectoryLayout) -> Result<()> {
    let written = Sidecar::default().write(disk, &layout.raft());
    written.map_err(|error| Error::not_applied(ErrorKind::Unavailable, error.to_string()))
}

/// Whether there are segments or snapshots.
pub(crate) fn holds_a_log(layout: &DirectoryLayout) -> Result<bool> {
    let dir = layout.partition();
    if !dir.is_dir() {
        return Ok(false);
    }
    let snapshots = kafka_log::snapshot::list_snapshots(&dir)?;
    Ok(!snapshots.is_empty() || !list_segments(&dir)?.is_empty())
}
