//! Reads a cluster with the addresses and credentials of a controller.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use checks::ControllerFacts;
use diagnostics::{AcceptedFindings, Failure};
use kafka_config::ConfigError;
use kafka_config::controller_config::ControllerConfig;
use kafka_wire::client::ChannelSecurity;
use metadata_core::id::NodeId;

use super::{CheckedCluster, OpenCheck, ZooKeeperCluster, ZooKeeperTarget, backup, gather};
use crate::configure::{describe_controller, explain_unusable_file, read_client_security, read_zookeeper_settings};
use crate::options::ControllerOptions;

/// Reads the cluster of one controller. It holds no connection.
#[derive(Clone)]
pub struct ClusterReader {
    /// The cluster's ZooKeeper.
    pub zookeeper: ZooKeeperTarget,
    controllers: ControllerFacts,
    security: ChannelSecurity,
    accepted: AcceptedFindings,
}

impl ClusterReader {
    /// For the controller with this file, which need not run.
    ///
    /// # Errors
    /// A value in the file can't be used, or a file that it names.
    pub fn of_file(config: &ControllerConfig) -> Result<Self, Failure> {
        let unusable = |error: ConfigError| explain_unusable_file(None, error);
        Ok(Self {
            zookeeper: ZooKeeperTarget::new(read_zookeeper_settings(&config.quorum).map_err(unusable)?)?,
            controllers: describe_controller(config).map_err(unusable)?,
            security: read_client_security(&config.quorum).map_err(unusable)?,
            accepted: config.quorum.accepted.clone(),
        })
    }

    pub(crate) fn of_options(options: &ControllerOptions, id: NodeId) -> Self {
        let connector = Arc::clone(&options.connector);
        Self {
            zookeeper: ZooKeeperTarget { settings: options.settings.clone(), connector },
            controllers: options.describe_controller(id),
            security: options.brokers.as_ref().map(|brokers| brokers.channel.clone()).unwrap_or_default(),
            accepted: options.accepted.clone(),
        }
    }

    /// What the controller accepts in every check.
    pub(crate) fn accepted(&self) -> &AcceptedFindings {
        &self.accepted
    }

    /// Gathers the facts of [`gather`], with the controller's acceptances and these.
    ///
    /// # Errors
    /// As [`gather`].
    pub async fn gather(&self, accepted: &AcceptedFindings) -> Result<ZooKeeperCluster, Failure> {
        let mut cluster = gather(&self.zookeeper, &self.controllers, &self.security).await?;
        cluster.facts.accepted = self.accepted.iter().chain(accepted.iter()).cloned().collect();
        Ok(cluster)
    }

    /// Applies every rule that needs no machine, with the controller's acceptances and these.
    ///
    /// # Errors
    /// As [`gather`].
    pub async fn check(&self, accepted: &AcceptedFindings) -> Result<CheckedCluster, Failure> {
        let mut check = OpenCheck::begin(self.gather(accepted).await?, &self.security).await;
        check.add_live_facts(&self.zookeeper).await?;
        Ok(check.finish().await)
    }

    /// Checks the cluster for a takeover that leaves out the brokers in `without`, and saves a backup in `data_dir`.
    ///
    /// # Errors
    /// Blocked, with every blocker; or ZooKeeper can't be read, or the backup can't be saved.
    pub(crate) async fn prepare_takeover(&self, without: &BTreeSet<NodeId>, data_dir: &Path) -> Result<(), Failure> {
        self.check(&AcceptedFindings::default()).await?.refuse_takeover(without)?;
        let saved = backup::save(&self.zookeeper, data_dir).await;
        let path = saved.map_err(|failure| failure.while_doing("the brokers are not taken over without a backup"))?;
        tracing::info!("saved ZooKeeper's metadata in {}", path.display());
        Ok(())
    }
}
