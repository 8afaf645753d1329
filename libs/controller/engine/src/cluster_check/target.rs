//! The ZooKeeper that a check or a backup reads.

use std::sync::Arc;

use diagnostics::Failure;
use zk_session::ZkConnector;
use zk_session::config::ZkSettings;

/// A ZooKeeper with its settings.
#[derive(Clone)]
pub struct ZooKeeperTarget {
    /// How to reach it, and the other settings for it in Kafka's configuration.
    pub settings: ZkSettings,
    /// Opens sessions with it, within the chroot if there is one.
    pub connector: Arc<dyn ZkConnector>,
}

impl ZooKeeperTarget {
    /// The ZooKeeper of these settings. Nothing is opened yet.
    ///
    /// # Errors
    /// This program can't use them, for example because they need TLS and it was built without it.
    pub fn new(settings: ZkSettings) -> Result<Self, Failure> {
        let connector = settings.client.connector()?;
        Ok(Self { settings, connector })
    }
}
