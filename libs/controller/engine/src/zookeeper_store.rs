//! ZooKeeper as a store, with the options that follow from a controller's settings.

use std::sync::Arc;

use fencing::QuorumMembership;
use kafka_config::ConfigError;
use kafka_config::definitions::ConfigDefs;
use metadata_core::metadata_version::MetadataVersion;
use store_zk::{ZkStore, ZkStoreOptions};
use zk_session::ZkConnector;
use zk_session::config::{PasswordEncoderSettings, ZkSettings};
use znodes::znode::password::PasswordSecret;

/// Checks the value of a topic's config as brokers do, for imports.
pub fn check_topic_config(name: &str, value: &str) -> Result<(), ConfigError> {
    ConfigDefs::topic().check_value(name, value).map_err(ConfigError::new)
}

/// The store of a ZooKeeper, as a controller of `quorum` sees it. Nothing is opened yet.
pub fn zk_store(
    connector: Arc<dyn ZkConnector>,
    settings: &ZkSettings,
    quorum: Arc<dyn QuorumMembership>,
    metadata_version: MetadataVersion,
    deletions_share_max: Option<f64>,
) -> ZkStore {
    ZkStore::new(connector, store_options(settings, quorum, metadata_version, deletions_share_max))
}

pub(crate) fn store_options(
    settings: &ZkSettings,
    quorum: Arc<dyn QuorumMembership>,
    metadata_version: MetadataVersion,
    deletions_share_max: Option<f64>,
) -> ZkStoreOptions {
    let mut options = ZkStoreOptions::of(quorum);
    options.metadata_version = metadata_version;
    options.secret = secret_of(settings);
    options.check_topic_config = check_topic_config;
    options.delete_topics = settings.delete_topics;
    options.secure = settings.secure_acls;
    options.deletions_share_max = deletions_share_max.unwrap_or(options.deletions_share_max);
    options
}

/// This controller's migration flag: on, unless the configuration turns it off.
pub(crate) fn is_migration_enabled(settings: &ZkSettings) -> bool {
    settings.migration_enable.unwrap_or(true)
}

/// The secret in the configuration, with the settings for the encryption of passwords.
pub(crate) fn secret_of(settings: &ZkSettings) -> Option<PasswordSecret> {
    settings.password_encoder.as_ref().map(PasswordEncoderSettings::password_secret)
}
