//! The flags by which every verb finds its ZooKeeper.

use std::path::PathBuf;

use diagnostics::Failure;
use preflight::{ZooKeeperSource, ZooKeeperTarget};
use terminal::Shell;
use zk_session::config::{ConnectString, ZkSettings};

/// Where the ZooKeeper is.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct ZooKeeperArgs {
    /// ZooKeeper's servers, and the chroot after the last one; overrides zookeeper.connect in the configuration file
    #[arg(long, value_name = "HOST:PORT[,..][/chroot]")]
    pub zookeeper: Option<ConnectString>,

    /// A controller's file, or any other with Kafka's zookeeper.connect, timeouts, zookeeper.ssl.* and password.encoder.*
    #[arg(long, value_name = "FILE")]
    pub zookeeper_config: Option<PathBuf>,
}

impl ZooKeeperArgs {
    /// Only a ZooKeeper, without a file.
    pub fn from_connect_string(zookeeper: ConnectString) -> Self {
        Self { zookeeper: Some(zookeeper), zookeeper_config: None }
    }

    /// Whether a flag names a ZooKeeper.
    pub(crate) fn is_named(&self) -> bool {
        self.to_source().is_named()
    }

    pub(crate) fn to_source(&self) -> ZooKeeperSource {
        ZooKeeperSource { connect: self.zookeeper.clone(), config_file: self.zookeeper_config.clone(), tunnel: None }
    }

    /// The ZooKeeper that the flags name, if they name one.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn resolve(&self, shell: &Shell) -> Result<Option<ZooKeeperTarget>, Failure> {
        if self.is_named() { self.open(shell).map(Some) } else { Ok(None) }
    }

    /// The ZooKeeper that the flags name, for a verb that can't do without one. Notes on the configuration go to
    /// stderr.
    ///
    /// # Errors
    /// As [`ZooKeeperSource::open`].
    pub fn open(&self, shell: &Shell) -> Result<ZooKeeperTarget, Failure> {
        let zookeeper = self.to_source().open()?;
        print_notes(&zookeeper.settings, shell);
        Ok(zookeeper)
    }
}

/// Prints what the operator should know about the settings for ZooKeeper.
pub(crate) fn print_notes(settings: &ZkSettings, shell: &Shell) {
    for note in &settings.notes {
        shell.note(format_args!("note: {note}"));
    }
}
