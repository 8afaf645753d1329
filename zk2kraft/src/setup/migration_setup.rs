//! `zk2kraft.toml` together with its folder.

use std::collections::BTreeMap;

use controller::inspect_cluster;
use data_directory::hand_over::SuccessorConfig;
use diagnostics::Failure;
use kafka_config::Properties;
use kafka_config::controller_config::ControllerConfig;
use metadata_core::id::NodeId;
use rollout::port::ErrorCounts;

use super::recovery::locate_copies;
use super::{FILE_NAME, MigrationFile, MigrationFolder};
use crate::cli::{AcceptArgs, ZooKeeperArgs, ZooKeeperTarget};
use crate::machine::{ContainerTunnel, RemoteMachine};

/// All that the operator has of a migration.
#[derive(Debug, Clone)]
pub(crate) struct MigrationSetup {
    pub(crate) folder: MigrationFolder,
    pub(crate) file: MigrationFile,
    /// The files that only the operator can supply, each with what to do.
    pub(crate) missing: BTreeMap<String, String>,
}

fn name_baseline(id: NodeId) -> String {
    format!("baselines/errors-of-broker-{id}.json")
}

impl MigrationFile {
    /// The way to ZooKeeper and to the brokers, if they are in pods.
    pub(crate) fn open_tunnel(&self) -> Result<Option<ContainerTunnel>, Failure> {
        let pods = self.brokers.hosts.values().map(|pod| RemoteMachine::new(&self.reach, pod));
        self.statefulset.as_ref().map(|_| pods.collect::<Result<Vec<_>, _>>().map(ContainerTunnel::through)).transpose()
    }
}

impl MigrationSetup {
    /// That of the working directory; `None` if it has no `zk2kraft.toml`. Keys and certificates that are due are made.
    ///
    /// # Errors
    /// The file or a secret can't be read or used.
    pub(crate) fn find() -> Result<Option<Self>, Failure> {
        let folder = MigrationFolder::open_current()?;
        folder.read()?.map(|file| Ok(Self { missing: folder.complete_secrets(&file)?, folder, file })).transpose()
    }

    /// # Errors
    /// As [`Self::find`], or there is no such file.
    pub(crate) fn require() -> Result<Self, Failure> {
        Self::find()?.ok_or_else(|| {
            Failure::usage(format!("there is no {FILE_NAME} in this folder"))
                .next("change into the folder that has it, or run `zk2kraft init`")
        })
    }

    /// The same, with more that is accepted for this command.
    pub(crate) fn accepting(mut self, flags: &AcceptArgs) -> Self {
        self.file.accept = flags.with_file(Some(&self.file));
        self
    }

    /// The flags that name its ZooKeeper.
    ///
    /// # Errors
    /// That ZooKeeper can't be reached, or has another cluster.
    pub(crate) async fn zookeeper_args(&self) -> Result<ZooKeeperArgs, Failure> {
        let path = self.folder.write_local_file(&self.file, &self.missing)?;
        let args = ZooKeeperArgs { tunnel: self.file.open_tunnel()?, ..ZooKeeperArgs::in_file(path) };
        let found = inspect_cluster(args.open_quietly()?.connector.as_ref()).await?;
        if found.cluster_id != self.file.cluster {
            return Err(self
                .file
                .wrong_cluster_failure(&found.cluster_id, &format!("ZooKeeper at {}", found.connect_string)));
        }
        Ok(ZooKeeperArgs { setup: Some(Box::new(self.clone())), ..args })
    }

    /// # Errors
    /// As [`Self::zookeeper_args`].
    pub(crate) async fn open_zookeeper(&self) -> Result<ZooKeeperTarget, Failure> {
        self.zookeeper_args().await?.open_quietly()
    }

    /// Keeps the errors that a broker had counted before its restart, if they are known.
    pub(crate) fn save_errors(&self, id: NodeId, errors: Option<ErrorCounts>) -> Result<(), Failure> {
        let Some(errors) = errors else { return Ok(()) };
        self.folder.write_nested(&name_baseline(id), &serde_json::to_vec(&errors).map_err(Failure::from_error)?)
    }

    /// What [`Self::save_errors`] has kept.
    pub(crate) fn recall_errors(&self, id: NodeId) -> Option<ErrorCounts> {
        serde_json::from_slice(&self.folder.read_nested(&name_baseline(id))?).ok()
    }

    fn member(&self, id: NodeId) -> (NodeId, &str) {
        self.file.controllers.members().find(|(it, _)| *it == id).unwrap_or((id, ""))
    }

    /// The files that belong on a controller's machine, each by its path there.
    ///
    /// # Errors
    /// One is missing, or can't be read.
    pub(crate) fn collect_files_for(&self, id: NodeId) -> Result<BTreeMap<String, Vec<u8>>, Failure> {
        if !self.missing.is_empty() {
            let failure = Failure::blocked("files for the controllers are missing, or can't be used");
            let failure = failure.whys(self.missing.iter().map(|(name, how)| format!("secrets/{name}: {how}")));
            return Err(failure.next("do that, then run the same command again").field("missing", &self.missing));
        }
        self.folder.collect_files_for(&self.file, self.member(id))
    }

    /// Only their paths.
    pub(crate) fn paths_for(&self, id: NodeId) -> Vec<String> {
        let directory = &self.file.controllers.directory;
        let needs = self.file.controller_file(self.member(id), &Properties::new(), directory).required_secret_files;
        needs
            .iter()
            .map(|name| format!("{directory}/{name}"))
            .chain([self.file.controllers.own_file(id)])
            .chain(locate_copies(&self.file, id))
            .collect()
    }

    /// What a controller's machine keeps beside those, so that this folder can be rebuilt.
    ///
    /// # Errors
    /// A file can't be read.
    pub(crate) fn collect_copies_for(&self, id: NodeId) -> Result<BTreeMap<String, String>, Failure> {
        Ok(locate_copies(&self.file, id)
            .into_iter()
            .zip([self.folder.read_text()?, self.folder.read_secret_lines()?.text()])
            .collect())
    }

    /// [`Self::derive_kafka_file`] with the paths of the controller's machine.
    ///
    /// # Errors
    /// As that.
    pub(crate) fn derive_remote_kafka_file(&self, id: NodeId) -> Result<Properties, Failure> {
        let (here, there) =
            (self.folder.secret("").display().to_string(), format!("{}/", self.file.controllers.directory));
        let file = self.derive_kafka_file(id)?;
        Ok(file.iter().fold(file.clone(), |file, (key, value)| file.with(key, value.replace(&here, &there))))
    }

    /// The file of Kafka's controller in the place of this one, with the paths of this machine.
    ///
    /// # Errors
    /// A setting or a secret can't be used.
    pub(crate) fn derive_kafka_file(&self, id: NodeId) -> Result<Properties, Failure> {
        let config = ControllerConfig::of(self.folder.derive_local_file(&self.file, self.member(id))?)?;
        Ok(SuccessorConfig::of(&config)?.properties().clone())
    }
}
