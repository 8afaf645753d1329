//! `zk2kraft.toml` together with its folder.

use std::collections::BTreeMap;

use data_directory::hand_over::SuccessorConfig;
use diagnostics::Failure;
use kafka_config::Properties;
use kafka_config::controller_config::ControllerConfig;
use metadata_core::id::NodeId;

use super::recovery::locate_copies;
use super::{FILE_NAME, MigrationFile, MigrationFolder};
use crate::machine::{ContainerTunnel, RemoteMachine};

/// The operator's files for one migration.
#[derive(Debug, Clone)]
pub struct MigrationSetup {
    /// The folder with the file and the secrets.
    pub folder: MigrationFolder,
    /// The content of `zk2kraft.toml`.
    pub file: MigrationFile,
    /// The files that only the operator can supply, each with what to do.
    pub missing: BTreeMap<String, String>,
}

impl MigrationFile {
    /// A tunnel to ZooKeeper and the brokers through the brokers' pods; `None` if the brokers run on machines.
    pub fn open_tunnel(&self) -> Result<Option<ContainerTunnel>, Failure> {
        if self.statefulset.is_none() {
            return Ok(None);
        }
        let mut pods = Vec::new();
        for pod in self.brokers.hosts.values() {
            pods.push(RemoteMachine::new(&self.reach, pod)?);
        }
        Ok(Some(ContainerTunnel::through(pods)))
    }
}

impl MigrationSetup {
    /// Loads the setup in the working directory, and creates any keys and certificates that are missing. `None` if
    /// there is no `zk2kraft.toml`.
    ///
    /// # Errors
    /// The file or a secret can't be read or used.
    pub fn find() -> Result<Option<Self>, Failure> {
        let folder = MigrationFolder::open_current()?;
        let Some(file) = folder.read()? else { return Ok(None) };
        folder.begin_record();
        Ok(Some(Self { missing: folder.complete_secrets(&file)?, folder, file }))
    }

    /// # Errors
    /// As [`Self::find`], or there is no such file.
    pub fn require() -> Result<Self, Failure> {
        Self::find()?.ok_or_else(|| {
            Failure::usage(format!("there is no {FILE_NAME} in this folder"))
                .next("change into the folder that has it, or run `zk2kraft init`")
        })
    }

    fn member(&self, id: NodeId) -> (NodeId, &str) {
        self.file.controllers.members().find(|(member, _)| *member == id).unwrap_or((id, ""))
    }

    /// The files that belong on a controller's machine, each by its path there.
    ///
    /// # Errors
    /// One is missing, or can't be read.
    pub fn collect_files_for(&self, id: NodeId) -> Result<BTreeMap<String, Vec<u8>>, Failure> {
        if !self.missing.is_empty() {
            let failure = Failure::blocked("files for the controllers are missing, or can't be used");
            let failure = failure.whys(self.missing.iter().map(|(name, how)| format!("secrets/{name}: {how}")));
            return Err(failure.next("do that, then run the same command again").field("missing", &self.missing));
        }
        self.folder.collect_files_for(&self.file, self.member(id))
    }

    /// The paths of all of our files on a controller's machine: its secrets, its configuration, and the copies for
    /// recovery.
    pub fn paths_for(&self, id: NodeId) -> Vec<String> {
        let directory = &self.file.controllers.directory;
        let secret_files =
            self.file.controller_file(self.member(id), &Properties::new(), directory).required_secret_files;
        secret_files
            .iter()
            .map(|name| format!("{directory}/{name}"))
            .chain([self.file.controllers.own_file(id)])
            .chain(locate_copies(&self.file, id))
            .collect()
    }

    /// The copies that a controller's machine keeps so that this folder can be rebuilt, each by its path there.
    ///
    /// # Errors
    /// A file can't be read.
    pub fn collect_copies_for(&self, id: NodeId) -> Result<BTreeMap<String, String>, Failure> {
        Ok(locate_copies(&self.file, id)
            .into_iter()
            .zip([self.folder.read_text()?, self.folder.read_secret_lines()?.text()])
            .collect())
    }

    /// [`Self::derive_kafka_file`] with the paths of the controller's machine.
    ///
    /// # Errors
    /// As [`Self::derive_kafka_file`].
    pub fn derive_remote_kafka_file(&self, id: NodeId) -> Result<Properties, Failure> {
        let local_folder = self.folder.secret("").display().to_string();
        let remote_folder = format!("{}/", self.file.controllers.directory);
        let file = self.derive_kafka_file(id)?;
        let mut remote_file = file.clone();
        for (key, value) in file.iter() {
            remote_file = remote_file.with(key, value.replace(&local_folder, &remote_folder));
        }
        Ok(remote_file)
    }

    /// The configuration of the Kafka controller that will replace controller `id`, with the paths of the operator's
    /// machine.
    ///
    /// # Errors
    /// A setting or a secret can't be used.
    pub fn derive_kafka_file(&self, id: NodeId) -> Result<Properties, Failure> {
        Ok(self.derive_successor(id)?.properties().clone())
    }

    /// [`Self::derive_kafka_file`] with the additional lines that are only needed to convert the brokers' files.
    ///
    /// # Errors
    /// As [`Self::derive_kafka_file`].
    pub fn derive_file_for_brokers(&self, id: NodeId) -> Result<Properties, Failure> {
        let successor = self.derive_successor(id)?;
        Ok(successor
            .for_brokers
            .iter()
            .fold(successor.properties().clone(), |file, (key, value)| file.with(key, value)))
    }

    fn derive_successor(&self, id: NodeId) -> Result<SuccessorConfig, Failure> {
        let config = ControllerConfig::of(self.folder.derive_local_file(&self.file, self.member(id))?)?;
        Ok(SuccessorConfig::of(&config)?)
    }
}
