//! A backup of Kafka's part of a ZooKeeper. [`ZkBackup::to_text`] turns it into a file, and
//! [`ZkBackup::without_secrets`] makes it safe to share.

mod file;
mod redaction;

use std::collections::BTreeMap;

use bytes::Bytes;
use metadata_core::stored_format::FormatVersion;
use serde::{Deserialize, Serialize};

use crate::znode::Znode;
use crate::znode::access_list::ZkAcl;

pub use self::file::BackupFormatError;

/// The version of the file format.
const FORMAT: FormatVersion = FormatVersion(1);

/// Where a backup comes from.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupOrigin {
    /// The version of the file format.
    format: u32,
    /// The release of Kafka that wrote the znodes; empty if unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub kafka: String,
    /// The state that the cluster was in.
    pub state: String,
    /// The secret that encrypts the passwords in the backup. It is empty unless that secret is safe to share.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub password_encoder_secret: String,
    /// Whether the secrets were replaced. Such a backup must not be restored to a cluster in use.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_secrets: bool,
}

impl BackupOrigin {
    /// The origin of a backup from this release of Kafka, with the cluster in this state.
    pub fn new(kafka: impl Into<String>, state: impl Into<String>, password_encoder_secret: &str) -> Self {
        let password_encoder_secret = password_encoder_secret.to_owned();
        Self { kafka: kafka.into(), password_encoder_secret, ..Self::live(state) }
    }

    /// The origin of a backup of a live cluster in this state.
    pub fn live(state: impl Into<String>) -> Self {
        Self { format: FORMAT.0, state: state.into(), ..Self::default() }
    }
}

/// A znode with its metadata.
#[derive(Clone, PartialEq, Eq)]
pub struct BackupZnode {
    /// The znode's data. No data and zero bytes are treated alike.
    pub data: Bytes,
    /// The znode's data version.
    pub version: i32,
    /// How many times children were created or deleted.
    pub cversion: i32,
    /// The zxid of the znode's creation. It is kept only for the registration of a running broker, whose epoch it is.
    pub czxid: Option<i64>,
    /// Whether the znode disappears with its session.
    pub ephemeral: bool,
    /// The znode's access list.
    pub acl: ZkAcl,
}

/// Leaves out the data, because it may contain credentials.
impl std::fmt::Debug for BackupZnode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "BackupZnode {{ {} bytes, version {} }}", self.data.len(), self.version)
    }
}

/// Kafka's part of a ZooKeeper.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZkBackup {
    /// Where it comes from.
    pub origin: BackupOrigin,
    /// Its znodes by path.
    pub znodes: BTreeMap<String, BackupZnode>,
}

impl ZkBackup {
    /// The data and versions only, as an import takes them.
    pub fn znodes(&self) -> BTreeMap<String, Znode> {
        let znode = |znode: &BackupZnode| Znode {
            data: if znode.data.is_empty() { None } else { Some(znode.data.clone()) },
            version: znode.version.into(),
        };
        self.znodes.iter().map(|(path, kept)| (path.clone(), znode(kept))).collect()
    }
}
