//! Finds a ZooKeeper from Kafka's settings, or from `zk2kraft.toml`.

use std::cell::RefCell;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use controller_engine::cluster_check::ZooKeeperTarget;
use controller_engine::inspect_cluster;
use deployment::machine::ContainerTunnel;
use deployment::setup::MigrationSetup;
use diagnostics::Failure;
use kafka_config::controller_config::QuorumConfig;
use kafka_config::{ConfigError, Properties};
use kafka_wire::client::ChannelSecurity;
use zk_session::config::{ConnectString, ZkSettings};

/// Where a ZooKeeper is, and how to reach it.
#[derive(Debug, Clone, Default)]
pub struct ZooKeeperSource {
    /// Its servers and the chroot. They override `zookeeper.connect` in the file.
    pub connect: Option<ConnectString>,
    /// A controller's file, or any other with Kafka's settings for ZooKeeper.
    pub config_file: Option<PathBuf>,
    /// The tunnel to ZooKeeper and the brokers, if they are reached through a container.
    pub tunnel: Option<ContainerTunnel>,
}

impl ZooKeeperSource {
    /// The ZooKeeper of `zk2kraft.toml`.
    ///
    /// # Errors
    /// That ZooKeeper can't be reached, or has another cluster.
    pub async fn of_setup(setup: &MigrationSetup) -> Result<Self, Failure> {
        let path = setup.folder.write_local_file(&setup.file, &setup.missing)?;
        let source = Self { tunnel: setup.file.open_tunnel()?, ..Self::in_file(path) };
        let found = inspect_cluster(source.open()?.connector.as_ref()).await?;
        if found.cluster_id != setup.file.cluster {
            return Err(setup
                .file
                .wrong_cluster_failure(&found.cluster_id, &format!("ZooKeeper at {}", found.connect_string)));
        }
        Ok(source)
    }

    /// The ZooKeeper that this file names.
    pub fn in_file(path: PathBuf) -> Self {
        Self { config_file: Some(path), ..Self::default() }
    }

    /// Whether it names a ZooKeeper.
    pub fn is_named(&self) -> bool {
        self.connect.is_some() || self.config_file.is_some()
    }

    /// Where the ZooKeeper is; `None` if none is named. Opens no connection.
    ///
    /// # Errors
    /// A configuration file that can't be read or used.
    pub fn read_settings(&self) -> Result<Option<ZkSettings>, Failure> {
        if !self.is_named() {
            return Ok(None);
        }
        let mut properties = self.read_properties()?;
        if let Some(connect) = &self.connect {
            properties.set("zookeeper.connect", connect);
        }

        // If a file of credentials can't be read, report that, not the errors that follow from it.
        let unreadable = RefCell::new(None);
        let read_credentials = |file: &Path| {
            Ok(read_text_file(file).unwrap_or_else(|failure| {
                unreadable.replace(Some(failure));
                String::new()
            }))
        };
        let settings = ZkSettings::from_properties(&properties, &read_credentials);
        if let Some(failure) = unreadable.into_inner() {
            return Err(failure);
        }
        settings.map(Some).map_err(|error| match &self.config_file {
            Some(file) => Failure::failed(format!("{} can't be used", file.display()))
                .because(&error)
                .next("correct that key in the file"),
            None => {
                Failure::usage("--zookeeper can't be used").because(&error).next("write it as HOST:PORT[,..][/chroot]")
            }
        })
    }

    /// The configuration file; empty without one.
    ///
    /// # Errors
    /// It can't be read.
    fn read_properties(&self) -> Result<Properties, Failure> {
        let Some(file) = &self.config_file else { return Ok(Properties::new()) };
        kafka_config::load(file).map_err(|error| {
            Failure::failed("the file of --zookeeper-config can't be used")
                .because(&error)
                .next("check --zookeeper-config")
        })
    }

    /// What the controllers' file says about all of them; Kafka's defaults without a file.
    ///
    /// # Errors
    /// It can't be read, or a value in it can't be used.
    pub fn read_quorum_config(&self) -> Result<QuorumConfig, Failure> {
        let Some(file) = &self.config_file else { return Ok(QuorumConfig::default()) };
        Properties::read(file).and_then(QuorumConfig::of).map_err(|error| unusable_file(file, &error))
    }

    /// The ZooKeeper. No session is opened yet.
    ///
    /// # Errors
    /// As [`Self::read_settings`] and [`ZooKeeperTarget::new`]; wrong usage if none is named.
    pub fn open(&self) -> Result<ZooKeeperTarget, Failure> {
        self.connect(self.read_settings()?.ok_or_else(missing_zookeeper_failure)?)
    }

    /// Connects through the tunnel if there is one. A ZooKeeper with TLS is always reached directly, because the tunnel
    /// ends at the loopback interface, which its certificate does not name.
    fn connect(&self, mut settings: ZkSettings) -> Result<ZooKeeperTarget, Failure> {
        if settings.client.tls.is_none()
            && let Some(tunnel) = &self.tunnel
        {
            let connector = tunnel.forward_zookeeper(&mut settings.client)?;
            return Ok(ZooKeeperTarget { settings, connector });
        }
        ZooKeeperTarget::new(settings)
    }

    /// Routes the connections to brokers through the tunnel, if there is one.
    pub(crate) fn route(&self, security: ChannelSecurity) -> ChannelSecurity {
        match &self.tunnel {
            Some(tunnel) => security.over(Arc::new(tunnel.clone())),
            None => security,
        }
    }
}

fn missing_zookeeper_failure() -> Failure {
    Failure::usage("no ZooKeeper is named")
        .next("add --zookeeper HOST:PORT[,..][/chroot] or --zookeeper-config FILE, or run this in the folder with zk2kraft.toml")
}

/// The failure for a controller's file that can't be used.
pub fn unusable_file(file: &Path, error: &ConfigError) -> Failure {
    Failure::usage(format!("{} can't be used", file.display()))
        .because(error)
        .next("correct the file; docs/reference/cli/controller.md describes its keys")
}

/// How to connect to brokers, by the file of `--broker-client-config`, if there is one.
///
/// # Errors
/// The file can't be used, or is a broker's.
pub fn read_channel_security(file: Option<&Path>) -> Result<ChannelSecurity, Failure> {
    if let Some(file) = file
        && is_brokers_file(file)
    {
        return Err(Failure::usage(format!(
            "{} is a broker's file, and --broker-client-config takes a client's",
            file.display()
        ))
        .next("leave that file as it is; name it in --broker-config, or have `zk2kraft init` take the login from it")
        .next(
            "or write a new one with security.protocol, sasl.mechanism and sasl.jaas.config, as for kafka-topics.sh",
        ));
    }
    let security = file.map(kafka_wire::settings::channel_security).transpose().map_err(|error| {
        Failure::failed("the file of --broker-client-config can't be used").because(&error).next("correct the file")
    })?;
    Ok(security.unwrap_or_default())
}

fn is_brokers_file(file: &Path) -> bool {
    let Ok(settings) = Properties::read(file) else { return false };
    let has_brokers_keys = settings.get("log.dirs").is_some() || settings.get("broker.id").is_some();
    has_brokers_keys && settings.get("process.roles") != Some("controller")
}

fn read_text_file(file: &Path) -> Result<String, Failure> {
    fs::read_to_string(file).map_err(|error| {
        Failure::failed(format!("{} can't be read", file.display())).because(&error).next("check --zookeeper-config")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(zookeeper: Option<&str>, config: Option<&Path>) -> ZooKeeperSource {
        ZooKeeperSource {
            connect: zookeeper.map(|connect| connect.parse().unwrap()),
            config_file: config.map(Path::to_path_buf),
            ..ZooKeeperSource::default()
        }
    }

    #[test]
    fn the_flag_overrides_the_file_and_the_file_fills_the_rest() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("kafka.properties");
        // The last line is left open.
        fs::write(&file, "zookeeper.connect=file:1\nzookeeper.session.timeout.ms=4000\nx=y\\").unwrap();
        let connect = |source: ZooKeeperSource| {
            let settings = source.read_settings().unwrap().unwrap();
            (settings.client.connect.to_string(), settings.client.session_timeout.as_millis())
        };
        assert_eq!(connect(source(Some("flag:2/kafka"), None)), ("flag:2/kafka".to_owned(), 18_000));
        assert_eq!(connect(source(None, Some(&file))), ("file:1".to_owned(), 4000));
        assert_eq!(connect(source(Some("flag:2/kafka"), Some(&file))), ("flag:2/kafka".to_owned(), 4000));
        fs::write(&file, "zookeeper.session.timeout.ms=4000").unwrap();
        assert_eq!(connect(source(Some("flag:2"), Some(&file))), ("flag:2".to_owned(), 4000));
        assert!(source(None, None).read_settings().unwrap().is_none());
    }

    #[test]
    fn a_file_that_cannot_be_used_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("kafka.properties");
        let absent = source(None, Some(&file)).read_settings().unwrap_err();
        assert!(absent.reasons()[0].contains("kafka.properties: No such file"), "{absent}");
        fs::write(&file, "zookeeper.connect=a:1\nzookeeper.set.acl=perhaps").unwrap();
        let wrong = source(None, Some(&file)).read_settings().unwrap_err();
        assert!(wrong.what().contains("kafka.properties"), "{wrong}");
        assert!(wrong.reasons()[0].contains("zookeeper.set.acl"), "{wrong}");
    }

    #[test]
    fn a_verb_that_needs_a_zookeeper_says_which_flag_names_it() {
        let refused = source(None, None).open();
        let failure = refused.err().unwrap();
        assert_eq!(failure.exit(), diagnostics::ExitStatus::Usage);
        assert!(format!("{failure:?}").contains("--zookeeper HOST:PORT"));
    }
}
