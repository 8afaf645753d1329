//! `meta.properties`: identifies the owner of a data directory (`MetaProperties.java`, `PropertiesUtils.java`).

use std::path::Path;

use kafka_config::Properties;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{DirectoryId, NodeId};
use metadata_core::uuid::Uuid;

use crate::damage::FormatError;
use crate::disk::{DiskContext, FileSystem};

/// The two versions of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetaPropertiesVersion {
    /// With `broker.id`: written by a broker in ZooKeeper mode, and kept by a migrated one.
    V0,
    /// With `node.id`: written in KRaft mode.
    V1,
}

/// The content of a data directory's `meta.properties`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetaProperties {
    /// The node that the directory belongs to.
    pub node_id: NodeId,
    /// The cluster's id, which is any non-empty text. During a migration it is the same as in ZooKeeper's
    /// `/cluster/id`. It is empty if a broker before Kafka 2.4 has written the file.
    pub cluster_id: String,
    /// The directory's own id. It is only missing in files of old Kafka versions.
    pub directory_id: Option<DirectoryId>,
}

impl MetaProperties {
    /// Reads the file, if it exists. Both of Kafka's versions are supported: 1, and 0 with `broker.id`, which a
    /// migrated broker keeps.
    ///
    /// # Errors
    /// `Corrupt`: a property is missing or malformed; `Unavailable`: it can't be read.
    pub fn read(path: &Path) -> Result<Option<Self>> {
        Ok(Self::read_versioned(path)?.map(|(_, properties)| properties))
    }

    /// Like [`Self::read`], but also returns the file's version.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub fn read_versioned(path: &Path) -> Result<Option<(MetaPropertiesVersion, Self)>> {
        let bytes = match std::fs::read(path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            other => other.context("read", path)?,
        };
        let properties = Properties::from_latin1(&bytes).map_err(FormatError::new);
        let parsed = properties.and_then(|properties| Self::of(&properties));
        parsed.map(Some).map_err(|reason| {
            let message = format!("{} is not a valid meta.properties: {reason}", path.display());
            Error::not_applied(ErrorKind::Corrupt, message)
        })
    }

    /// Interprets the lines of a `meta.properties`.
    ///
    /// # Errors
    /// What is missing or malformed.
    pub fn of(values: &Properties) -> Result<(MetaPropertiesVersion, Self), FormatError> {
        let required =
            |key: &str| values.get(key).map(str::trim_end).ok_or_else(|| FormatError::new(format!("{key} is missing")));
        let (version, node_key) = match values.get("version").map(str::trim_end) {
            None | Some("0") => (MetaPropertiesVersion::V0, "broker.id"),
            Some("1") => (MetaPropertiesVersion::V1, "node.id"),
            Some(other) => return Err(FormatError::new(format!("version {other} is unknown, expected 0 or 1"))),
        };

        let node_id = required(node_key)?;
        let node_id = node_id.parse().ok().filter(|id| *id >= 0);
        let node_id = NodeId(node_id.ok_or_else(|| FormatError::new(format!("{node_key} is not a node id")))?);

        let cluster_id = match required("cluster.id") {
            Err(_) if version == MetaPropertiesVersion::V0 => String::new(),
            Ok("") => return Err(FormatError::new("cluster.id is empty")),
            other => other?.to_owned(),
        };

        let directory_id = match values.get("directory.id") {
            None => None,
            Some(text) => Some(DirectoryId(
                text.trim_end().parse::<Uuid>().map_err(|error| FormatError::new(format!("directory.id: {error}")))?,
            )),
        };
        if directory_id.is_some_and(DirectoryId::is_reserved) {
            return Err(FormatError::new("directory.id is one of Kafka's reserved ids"));
        }
        Ok((version, Self { node_id, cluster_id, directory_id }))
    }

    /// Writes the file, version 1, durably.
    pub fn write(&self, disk: &FileSystem, path: &Path) -> Result<()> {
        Ok(disk.replace(path, self.to_text().as_bytes())?)
    }

    /// The file's text, version 1.
    pub(super) fn to_text(&self) -> String {
        let mut properties = Properties::new().with("node.id", self.node_id);
        if let Some(id) = self.directory_id {
            properties.set("directory.id", id);
        }
        format!("#\n{}", properties.with("version", 1).with("cluster.id", &self.cluster_id).text())
    }

    /// Checks that the directory belongs to `node_id` of `cluster_id`.
    ///
    /// # Errors
    /// `Invalid` names both owners.
    pub fn check_owner(&self, path: &Path, node_id: NodeId, cluster_id: &str) -> Result<()> {
        let refuse = |what: &str, found: &dyn std::fmt::Display, wanted: &dyn std::fmt::Display| {
            let path = path.display();
            let message = format!(
                "{path} belongs to {what} {found}, not to {what} {wanted}; use another data directory, or correct the {what}"
            );
            Err(Error::not_applied(ErrorKind::Invalid, message))
        };
        if self.cluster_id != cluster_id {
            return refuse("cluster id", &self.cluster_id, &cluster_id);
        }
        if self.node_id != node_id {
            return refuse("node id", &self.node_id, &node_id);
        }
        Ok(())
    }
}

/// A new directory id: random, not reserved, and without a leading `-`, which would look like an option
/// (`Uuid.randomUuid`).
pub fn random_directory_id() -> Result<DirectoryId> {
    loop {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).map_err(|error| {
            let message = "the operating system provides no random numbers for the directory id";
            Error::not_applied(ErrorKind::Unavailable, message).with_source(error)
        })?;
        // Set version and variant of a random UUID, as Java does.
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        let id = DirectoryId(Uuid::from_bytes(bytes));
        if !id.is_reserved() && !id.0.to_string().starts_with('-') {
            return Ok(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parse(text: &str) -> Result<(MetaPropertiesVersion, MetaProperties), FormatError> {
        MetaProperties::of(&Properties::from_latin1(text.as_bytes()).map_err(FormatError::new)?)
    }

    const KAFKAS: &str = "#\n#Sun Nov 22 20:35:26 UTC 2026\nnode.id=3000\ndirectory.id=Kwftb7aUQZMos-iEY7Awjw\nversion=1\n\
                          cluster.id=ZcQrXrnVQj-xXqg6iQ0pGg\n";

    #[test]
    fn kafkas_own_file_is_read() {
        let (version, read) = parse(KAFKAS).unwrap();
        assert_eq!(version, MetaPropertiesVersion::V1);
        assert_eq!(read.node_id, NodeId(3000));
        assert_eq!(read.cluster_id, "ZcQrXrnVQj-xXqg6iQ0pGg");
        assert_eq!(read.directory_id.map(|id| id.to_string()).as_deref(), Some("Kwftb7aUQZMos-iEY7Awjw"));
    }

    #[test]
    fn the_file_of_a_migrated_broker_is_read() {
        for text in ["broker.id=1\ncluster.id = abc\n", "version: 0\nbroker.id:1\ncluster.id abc"] {
            let (version, read) = parse(text).unwrap();
            assert_eq!(version, MetaPropertiesVersion::V0);
            assert_eq!((read.node_id, read.cluster_id.as_str(), read.directory_id), (NodeId(1), "abc", None), "{text}");
        }
    }

    #[test]
    fn what_is_wrong_is_named() {
        for (text, expected) in [
            ("", "broker.id is missing"),
            ("version=1\ncluster.id=a", "node.id is missing"),
            ("version=2", "version 2 is unknown"),
            ("version=1\nnode.id=x\ncluster.id=a", "node.id is not a node id"),
            ("version=1\nnode.id=-1\ncluster.id=a", "node.id is not a node id"),
            ("version=1\nnode.id=1", "cluster.id is missing"),
            ("version=1\nnode.id=1\ncluster.id=", "cluster.id is empty"),
            ("version=1\nnode.id=1\ncluster.id=a\ndirectory.id=b", "directory.id"),
            ("version=1\nnode.id=1\ncluster.id=a\ndirectory.id=AAAAAAAAAAAAAAAAAAAAAQ", "reserved"),
            ("version=1\nnode.id=1\ncluster.id=\\uD800", "half of a character"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.to_string().contains(expected), "{text:?}: {error}");
        }
    }

    #[test]
    fn another_clusters_or_nodes_directory_is_refused_by_name() {
        let found = MetaProperties { node_id: NodeId(1), cluster_id: "ours".into(), directory_id: None };
        let path = Path::new("/data/meta.properties");
        found.check_owner(path, NodeId(1), "ours").unwrap();
        let error = found.check_owner(path, NodeId(1), "theirs").unwrap_err();
        assert!(error.to_string().contains("cluster id ours, not to cluster id theirs"), "{error}");
        let error = found.check_owner(path, NodeId(2), "ours").unwrap_err();
        assert!(error.to_string().contains("node id 1, not to node id 2"), "{error}");
        assert_eq!(error.kind(), ErrorKind::Invalid);
    }

    #[test]
    fn random_ids_are_never_reserved_and_differ() {
        let a = random_directory_id().unwrap();
        let b = random_directory_id().unwrap();
        assert!(!a.is_reserved() && a != b);
    }

    proptest! {
        #[test]
        fn what_was_written_is_read(node_id in 0..i32::MAX, cluster_id in "[ -~\u{a0}-\u{ff}]*[!-~]", bytes: [u8; 16]) {
            let directory_id = Some(DirectoryId(Uuid::from_bytes(bytes))).filter(|id| !id.is_reserved());
            let written = MetaProperties { node_id: NodeId(node_id), cluster_id, directory_id };
            let read = parse(&written.to_text());
            prop_assert_eq!(read, Ok((MetaPropertiesVersion::V1, written)));
        }

        #[test]
        fn garbage_never_panics(text in ".*") {
            let _ = parse(&text);
        }
    }
}
