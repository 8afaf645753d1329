//! How to reach a cluster's ZooKeeper, and to read and write there as its brokers do.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use kafka_config::ConfigError;
use metadata_core::error::{Error, ErrorKind, Result};
use zk_session::config::{PasswordEncoderSettings, ZkClientConfig, ZkSettings};
use zk_session::{ZkCode, ZkConnector, ZkError};
use znodes::znode::cluster::decode_cluster_id;
use znodes::znode::password::PasswordSecret;
use znodes::znode::path::CLUSTER_ID;

use crate::error::{connect_error, zk_error};
use crate::{ZkStore, ZkStoreOptions};

/// Where a cluster's ZooKeeper is, with the login and the brokers' settings that a [`ZkStore`] needs. It holds no session.
#[derive(Clone)]
pub struct ZkConnection {
    connector: Arc<dyn ZkConnector>,
    secret: Option<PasswordSecret>,
    secure_acls: bool,
    delete_topics: bool,
}

impl ZkConnection {
    /// The ZooKeeper at `HOST:PORT[,HOST:PORT][/chroot]`, without a login, for brokers with Kafka's default settings.
    ///
    /// # Errors
    /// `Invalid`: the text is not a connect string.
    pub fn from_connect_string(connect: &str) -> Result<Self> {
        let client = ZkClientConfig::from_connect_string(connect).map_err(invalid_config)?;
        Ok(Self::over(client.connector().map_err(invalid_config)?))
    }

    /// The ZooKeeper of a Kafka configuration file. It reads the keys `zookeeper.*`, `password.encoder.*` and
    /// `delete.topic.enable`, as a controller does. TLS needs the feature `tls`.
    ///
    /// # Errors
    /// `Invalid`: the file can't be read, or a setting is missing or wrong. The message names it.
    pub fn from_file(file: impl AsRef<Path>) -> Result<Self> {
        let settings = ZkSettings::load(file.as_ref()).map_err(invalid_config)?;
        for note in &settings.notes {
            tracing::warn!("{}: {note}", file.as_ref().display());
        }
        Ok(Self {
            connector: settings.client.connector().map_err(invalid_config)?,
            secret: settings.password_encoder.as_ref().map(PasswordEncoderSettings::password_secret),
            secure_acls: settings.secure_acls,
            delete_topics: settings.delete_topics,
        })
    }

    /// The ZooKeeper of a connector, which may be in memory.
    #[doc(hidden)]
    pub fn over(connector: Arc<dyn ZkConnector>) -> Self {
        Self { connector, secret: None, secure_acls: false, delete_topics: true }
    }

    /// Uses this `password.encoder.secret`, with Kafka's default encoding, for the brokers' dynamic passwords. A store can't
    /// load a cluster that has such passwords without the secret.
    #[must_use]
    pub fn with_password_secret(self, secret: &str) -> Self {
        Self { secret: Some(PasswordSecret::new(secret)), ..self }
    }

    /// Reads the id of the Kafka cluster, in a session of its own.
    ///
    /// # Errors
    /// `Invalid`: this ZooKeeper holds no Kafka cluster. `Unavailable`, `Unauthorized`.
    pub async fn read_cluster_id(&self) -> Result<String> {
        let session = self.connector.connect().await.map_err(connect_error)?;
        let znode = format!("{CLUSTER_ID} of ZooKeeper at {}", self.connector.describe());
        let invalid = |reason: String| Error::not_applied(ErrorKind::Invalid, format!("{znode} {reason}"));
        match session.get_data(CLUSTER_ID).await {
            Ok(node) => {
                decode_cluster_id(&node.data).map_err(|error| invalid(format!("is not what Kafka writes: {error}")))
            }
            Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => {
                Err(invalid("does not exist: use the brokers' zookeeper.connect, with its chroot".to_owned()))
            }
            Err(error) => Err(zk_error(&format!("{znode} can't be read"), error)),
        }
    }
}

impl fmt::Debug for ZkConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ZkConnection").field("zookeeper", &self.connector.describe()).finish_non_exhaustive()
    }
}

impl ZkStore {
    /// Opens a session, and returns the store. After a lost session it opens another by itself. Nothing is written, so the
    /// call can be cancelled at any time.
    ///
    /// # Errors
    /// `Invalid`: the chroot does not exist. `Unavailable`, `Unauthorized`.
    pub async fn connect(connection: &ZkConnection, mut options: ZkStoreOptions) -> Result<Self> {
        options.secret.clone_from(&connection.secret);
        options.secure = connection.secure_acls;
        options.delete_topics = connection.delete_topics;
        let store = Self::new(Arc::clone(&connection.connector), options);
        store.ensure_session().await?;
        Ok(store)
    }
}

fn invalid_config(error: ConfigError) -> Error {
    Error::not_applied(ErrorKind::Invalid, error.to_string())
}

#[cfg(test)]
mod on_files {
    use fencing::QuorumIdentity;
    use zk_session::fake::FakeZooKeeper;

    use super::*;

    #[tokio::test]
    async fn the_settings_of_a_file_reach_the_store_and_its_secrets_are_not_shown() {
        let folder = tempfile::tempdir().unwrap();
        let login = folder.path().join("login");
        std::fs::write(&login, "username=kafka\npassword=hunter1\n").unwrap();
        let lines = [
            "zookeeper.connect=localhost:2181/kafka",
            &format!("zookeeper.auth.sasl.file={}", login.display()),
            "zookeeper.set.acl=true",
            "delete.topic.enable=false",
            "password.encoder.secret=hunter2",
        ];
        let file = folder.path().join("server.properties");
        std::fs::write(&file, lines.join("\n")).unwrap();
        let mut connection = ZkConnection::from_file(&file).unwrap();
        let shown = format!("{connection:?}");
        assert!(shown.contains("localhost:2181/kafka") && !shown.contains("hunter"), "{shown}");

        connection.connector = Arc::new(FakeZooKeeper::new().connector());
        let quorum = QuorumIdentity { cluster_id: String::new(), log_id: String::new() };
        let store = ZkStore::connect(&connection, ZkStoreOptions::new(quorum, [].into())).await.unwrap();
        assert!(store.options().secure && !store.options().delete_topics);
        assert_eq!(store.options().secret, Some(PasswordSecret::new("hunter2")));
        assert!(!format!("{store:?}").contains("hunter"));
    }
}
