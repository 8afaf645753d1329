//! The order in which the log directories of all brokers become those of nodes with both roles, and in which that is undone.
//!
//! The old release can start as long as no `meta.properties` is converted, whatever else was written. Kafka in KRaft
//! mode starts with either version of that file, but it must find its metadata log and every topic id, or it would set
//! all replicas aside.
//!
//! So the log and the topic ids are written before the first `meta.properties` is converted, and removed only after the
//! last one is restored. Wherever the steps are interrupted, one of the two releases can start.

use std::path::{Path, PathBuf};

use deployment::restart::disks::BrokerLogs;
use kafka_log::{
    BrokerDir, convert, remove_metadata_log, remove_topic_id, restore_meta_properties, write_metadata_log,
    write_topic_id,
};
use metadata_core::error::Result;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use preflight::{CheckedBrokers, DirectoryConversion, TopicIdToWrite};
use znodes::import::derived_topic_id;

/// A change of one log directory. Each can be repeated.
#[derive(Debug, Clone, Copy)]
pub(super) enum VolumeStep<'a> {
    RestoreMetaProperties(&'a Path),
    WriteTopicId(&'a TopicIdToWrite),
    WriteMetadataLog(&'a Path, &'a MetadataImage),
    /// The second field is the cluster's id.
    ConvertMetaProperties(&'a DirectoryConversion, &'a str),
    RemoveMetadataLog(&'a Path),
    /// The second field is the cluster's id, from which the export has derived the topic ids.
    RemoveDerivedTopicIds(&'a BrokerDir, &'a str),
}

impl VolumeStep<'_> {
    /// # Errors
    /// A server uses the directory, or it can't be written.
    pub(super) fn run(self) -> Result<()> {
        match self {
            Self::RestoreMetaProperties(dir) => restore_meta_properties(dir),
            Self::WriteTopicId(TopicIdToWrite { dir, replica, topic_id }) => write_topic_id(dir, replica, *topic_id),
            Self::WriteMetadataLog(dir, image) => write_metadata_log(dir, image),
            Self::ConvertMetaProperties(conversion, cluster_id) => {
                convert(&conversion.dir, conversion.broker, cluster_id, conversion.directory_id)
            }
            Self::RemoveMetadataLog(dir) => remove_metadata_log(dir),
            // The derived ids must go, because a later upgrade to Kafka 2.8 would give the topics other ids.
            Self::RemoveDerivedTopicIds(dir, cluster_id) => {
                for replica in &dir.replicas {
                    if replica.topic_id == Some(derived_topic_id(cluster_id, &replica.topic)) {
                        remove_topic_id(&dir.path, &replica.name())?;
                    }
                }
                Ok(())
            }
        }
    }
}

/// The directory of each voter's metadata log, which is the first of its `log.dirs`.
pub(super) fn find_metadata_dirs(brokers: &[BrokerLogs], is_voter: impl Fn(NodeId) -> bool) -> Vec<PathBuf> {
    brokers
        .iter()
        .filter(|broker| is_voter(broker.id))
        .filter_map(|broker| Some(broker.dirs.first()?.path.clone()))
        .collect()
}

/// The steps of a conversion, in order. They begin by undoing any earlier export, because the old release may have
/// changed the metadata since.
pub(super) fn list_conversion_steps<'a>(
    checked: &'a CheckedBrokers,
    metadata_dirs: &'a [PathBuf],
    image: &'a MetadataImage,
    cluster_id: &'a str,
) -> Vec<VolumeStep<'a>> {
    let dirs = || checked.conversions.iter().map(|conversion| conversion.dir.as_path());
    let mut steps = Vec::new();
    steps.extend(dirs().map(VolumeStep::RestoreMetaProperties));
    steps.extend(dirs().map(VolumeStep::RemoveMetadataLog));
    steps.extend(checked.without_topic_id.iter().map(VolumeStep::WriteTopicId));
    steps.extend(metadata_dirs.iter().map(|dir| VolumeStep::WriteMetadataLog(dir, image)));
    steps
        .extend(checked.conversions.iter().map(|conversion| VolumeStep::ConvertMetaProperties(conversion, cluster_id)));
    steps
}

pub(super) fn list_undo_steps<'a>(brokers: &'a [BrokerLogs], cluster_id: &'a str) -> Vec<VolumeStep<'a>> {
    let dirs = || brokers.iter().flat_map(|broker| &broker.dirs);
    let mut steps = Vec::new();
    steps.extend(dirs().map(|dir| VolumeStep::RestoreMetaProperties(&dir.path)));
    steps.extend(dirs().map(|dir| VolumeStep::RemoveMetadataLog(&dir.path)));
    steps.extend(dirs().map(|dir| VolumeStep::RemoveDerivedTopicIds(dir, cluster_id)));
    steps
}
