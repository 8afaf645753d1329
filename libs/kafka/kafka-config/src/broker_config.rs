//! A broker's configuration file.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use metadata_core::id::NodeId;

use crate::{ConfigError, Properties, ReferencedFiles, resolve};

/// Kafka's default for `broker.session.timeout.ms`.
pub const BROKER_SESSION_DEFAULT: Duration = Duration::from_secs(9);

/// Kafka's default for `zookeeper.session.timeout.ms`.
const ZOOKEEPER_SESSION_DEFAULT: Duration = Duration::from_secs(18);

/// ZooKeeper grants 20 ticks at most, whatever a client asks for, and its sample file has ticks of 2 s.
const ZOOKEEPER_SESSION_MAX: Duration = Duration::from_secs(40);

/// Three heartbeats of a broker in KRaft mode.
const KRAFT_SESSION_MIN: Duration = Duration::from_secs(6);

/// A broker's configuration file.
#[derive(Clone)]
pub struct BrokerConfig {
    /// The settings as written. References to config providers are copied unchanged, because the broker follows them
    /// itself.
    pub(crate) written: Properties,
    /// The settings with references to files replaced by what those files contain, as far as they were read.
    pub(crate) properties: Properties,
}

impl From<Properties> for BrokerConfig {
    /// References to config providers are not resolved, because the configuration may be from another machine.
    fn from(written: Properties) -> Self {
        Self { properties: written.clone(), written }
    }
}

/// Shows only the keys, because values may be secrets.
impl fmt::Debug for BrokerConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.properties.fmt(f)
    }
}

impl BrokerConfig {
    /// Reads the text of a file, and follows none of its references.
    ///
    /// # Errors
    /// It is not a properties file.
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        Ok(Properties::parse(text)?.into())
    }

    /// Reads a file on this machine, and the files that it refers to. References to environment variables are not
    /// resolved, because the broker's environment is not ours.
    ///
    /// # Errors
    /// As [`Properties::read`].
    pub fn read(file: &Path) -> Result<Self, ConfigError> {
        let written = Properties::read(file)?;
        Ok(Self { properties: resolve(&written, |_| None).properties, written })
    }

    /// A configuration from another machine, with the files there that it refers to.
    pub fn with_files(written: Properties, files: &ReferencedFiles) -> Self {
        Self { properties: files.resolve(&written), written }
    }

    /// The value of a setting, if the file has it.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.properties.get(key).map(str::trim).filter(|value| !value.is_empty())
    }

    /// The broker's effective session timeout in ZooKeeper mode, assuming that ZooKeeper has its usual upper limit.
    pub fn zookeeper_session(&self) -> Duration {
        let millis = self.get("zookeeper.session.timeout.ms").and_then(|value| value.parse().ok());
        let requested = match millis {
            Some(millis) => Duration::from_millis(millis),
            None => ZOOKEEPER_SESSION_DEFAULT,
        };
        requested.min(ZOOKEEPER_SESSION_MAX)
    }

    /// The `broker.session.timeout.ms` for this broker's cluster. With Kafka 4 a restart takes at least that long, so a
    /// cluster with the default ZooKeeper session timeout gets KRaft's shorter default. Any other timeout was chosen on
    /// purpose, and is kept, unless it is shorter than three heartbeats.
    pub fn kraft_session(&self) -> Duration {
        match self.zookeeper_session() {
            ZOOKEEPER_SESSION_DEFAULT => BROKER_SESSION_DEFAULT,
            chosen => chosen.max(KRAFT_SESSION_MIN),
        }
    }

    /// The settings as the file has them, with references to config providers.
    pub fn written(&self) -> &Properties {
        &self.written
    }

    /// All settings of the file, with their values.
    pub fn all(&self) -> impl Iterator<Item = (&str, &str)> {
        self.properties.iter()
    }

    /// The broker's id, if the file has one.
    pub fn id(&self) -> Option<NodeId> {
        let id = self.properties.get("broker.id").or_else(|| self.properties.get("node.id"))?;
        id.trim().parse().ok().filter(|id| *id >= 0).map(NodeId)
    }

    /// How many replicas must be in sync for a write with `acks=all`, unless the topic has its own value.
    pub fn min_in_sync(&self) -> Option<usize> {
        self.properties.get("min.insync.replicas")?.trim().parse().ok()
    }

    /// The broker's log directories.
    pub fn log_dirs(&self) -> Vec<PathBuf> {
        let list = self.properties.get("log.dirs").or_else(|| self.properties.get("log.dir")).unwrap_or_default();
        list.split(',').map(str::trim).filter(|dir| !dir.is_empty()).map(PathBuf::from).collect()
    }

    /// Whether the file already names the controllers, and so has its own settings for connecting to them.
    pub(crate) fn reaches_controllers(&self) -> bool {
        self.properties.get("controller.quorum.voters").is_some()
    }

    /// The TLS settings that apply only to its listener for traffic between brokers, without the listener's name.
    pub(crate) fn inter_broker_tls_settings(&self) -> Vec<(&str, &str)> {
        self.inter_broker_settings("ssl.")
    }

    /// The settings of the inter-broker listener whose names start with `name_start`, without the listener's prefix.
    pub(crate) fn inter_broker_settings(&self, name_start: &str) -> Vec<(&str, &str)> {
        let name = self.properties.get("inter.broker.listener.name");
        let name = name.or_else(|| self.properties.get("security.inter.broker.protocol")).unwrap_or("PLAINTEXT");
        let prefix = format!("listener.name.{}.", name.trim().to_lowercase());
        let settings = self.written.iter().filter_map(|(key, value)| Some((key.strip_prefix(&prefix)?, value)));
        settings.filter(|(setting, _)| setting.starts_with(name_start)).collect()
    }

    /// Its listeners, as `NAME://host:port`.
    pub fn listeners(&self) -> Vec<String> {
        let list = self.properties.get("listeners").unwrap_or_default();
        list.split(',').map(|listener| listener.trim().to_owned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_brokers_file_is_understood() {
        let config = BrokerConfig::parse(
            "broker.id=4\nzookeeper.connect=zk:2181/kafka\nlog.dirs=/a, /b\nssl.key.password=hush\n",
        )
        .unwrap();
        assert_eq!(config.id(), Some(NodeId(4)));
        assert_eq!(config.log_dirs(), [PathBuf::from("/a"), PathBuf::from("/b")]);
        assert!(!format!("{config:?}").contains("hush"));
    }

    #[test]
    fn references_count_by_what_they_mean_and_are_copied_as_they_are() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("more.properties");
        std::fs::write(&file, "id=7\n").unwrap();
        let reference = format!("${{file:{}:id}}", file.display());
        let config = Properties::new()
            .with("config.providers", "file")
            .with("config.providers.file.class", "org.apache.kafka.common.config.provider.FileConfigProvider")
            .with("broker.id", &reference)
            .with("broker.rack", &reference);
        let own = folder.path().join("server.properties");
        std::fs::write(&own, config.text()).unwrap();
        let local = BrokerConfig::read(&own).unwrap();
        assert_eq!((local.id(), local.get("broker.rack")), (Some(NodeId(7)), Some("7")));
        assert_eq!(local.written.get("broker.rack"), Some(reference.as_str()));
    }

    #[test]
    fn a_file_from_another_machine_reads_no_file_of_this_one() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("key"), "ours").unwrap();
        let reference = format!("${{dir:{}:key}}", folder.path().display());
        let config = Properties::new()
            .with("config.providers", "dir")
            .with("config.providers.dir.class", "org.apache.kafka.common.config.provider.DirectoryConfigProvider")
            .with("log.dirs", &reference);
        let theirs = crate::list_files(&config).into_iter().map(|path| (path, b"theirs".to_vec())).collect();
        for (config, expected) in [
            (BrokerConfig::parse(&config.text()).unwrap(), reference.as_str()),
            (BrokerConfig::with_files(config.clone(), &ReferencedFiles::default()), &reference),
            (BrokerConfig::with_files(config, &theirs), "theirs"),
        ] {
            assert_eq!(config.get("log.dirs"), Some(expected));
        }
    }
}
