//! Rebuilds the operator's folder from the controllers' machines. Each has its own keys, a copy of `zk2kraft.toml`, and
//! the lines with secrets. Only the key of the quorum's authority is on none, and that is not needed for machines that
//! already have a certificate.

use std::collections::BTreeMap;

use diagnostics::Failure;
use futures::future::join_all;
use kafka_config::Properties;
use metadata_core::id::NodeId;
use metadata_core::shell_command;

use super::folder::{SECRET_LINES, replace_line};
use super::migration_file::DIRECTORY;
use super::{FILE_NAME, MigrationFile, MigrationFolder};
use crate::machine::{RemoteMachine, ShellScript};

/// Where a controller's machine has `zk2kraft.toml`, and the lines with secrets.
pub(super) fn locate_copies(file: &MigrationFile, id: NodeId) -> [String; 2] {
    ["toml", "secrets"].map(|ending| format!("{}/zk2kraft-{id}.{ending}", file.controllers.directory))
}

/// The `zk2kraft.toml` with which a migration is under way.
pub struct SavedSetup {
    text: String,
    /// The copy of `zk2kraft.toml`.
    pub file: MigrationFile,
}

impl SavedSetup {
    /// Looks on these machines; `None` if none that answers has a copy for this cluster. The result has this `reach`,
    /// because that command runs on the operator's machine.
    ///
    /// # Errors
    /// No majority of the machines has the same copy, or that can't be used.
    pub async fn find(reach: &str, hosts: &[String], cluster: &str) -> Result<Option<Self>, Failure> {
        let script =
            ShellScript::new(include_str!("recovery.sh")).then(shell_command!("find_setup {} {}", DIRECTORY, cluster));
        let read = async |host: &String| {
            Some(RemoteMachine::new(reach, host).ok()?.run(&script).await.ok()?.text("setup") + "\n")
                .filter(|it| it.len() > 1)
        };
        let copies: Vec<_> = join_all(hosts.iter().map(read)).await.into_iter().flatten().collect();
        if copies.is_empty() {
            return Ok(None);
        }
        let unusable = |why: &str| {
            Failure::blocked("zk2kraft is installed for this cluster, and its folder can't be rebuilt").why(why)
        };
        let is_common = |copy: &&String| 2 * copies.iter().filter(|it| it == copy).count() > hosts.len();
        let copy = copies.iter().find(is_common).ok_or_else(|| {
            unusable("no majority of the machines in --controllers has answered with the same copy")
                .next("name the same machines as at first, and start those that are down")
                .next(format!("if that migration has ended, delete zk2kraft-ID.toml in {DIRECTORY} there"))
        })?;
        let text = replace_line(copy, "reach", |_| format!("reach = {}\n", toml::Value::from(reach)));
        let file = MigrationFile::parse(&text).ok().filter(|it| it.reach == reach && it.cluster == cluster);
        let file = file.ok_or_else(|| {
            unusable(&format!("the copy of {FILE_NAME} can't be used"))
                .next("use the version of zk2kraft that has begun the migration")
        })?;
        Ok(Some(Self { text, file }))
    }

    /// Fetches the secrets, and writes everything into `folder`. Returns why some machines could not be read.
    ///
    /// # Errors
    /// None could, or a file can't be written.
    pub async fn restore(&self, folder: &MigrationFolder) -> Result<Vec<Failure>, Failure> {
        let (mut secrets, mut failures) = (BTreeMap::new(), Vec::new());
        for fetched in join_all(self.file.controllers.members().map(|it| self.fetch_secrets(it))).await {
            match fetched {
                Ok(files) => {
                    files.into_iter().for_each(|(name, bytes)| secrets.entry(name).or_insert_with(Vec::new).push(bytes))
                }
                Err(failure) => failures.push(failure),
            }
        }
        if secrets.is_empty()
            && let Some(failure) = failures.pop()
        {
            return Err(failure);
        }
        for (name, copies) in &secrets {
            // One machine may have been given the files of another folder.
            let commonest = copies.iter().max_by_key(|copy| copies.iter().filter(|it| it == copy).count());
            commonest.map_or(Ok(()), |bytes| folder.write_secret(name, bytes))?;
        }
        folder.create(&self.text).map(|()| failures)
    }

    async fn fetch_secrets(&self, (id, host): (NodeId, &str)) -> Result<Vec<(String, Vec<u8>)>, Failure> {
        let (directory, [_, lines]) = (&self.file.controllers.directory, locate_copies(&self.file, id));
        let names = self.file.controller_file((id, host), &Properties::new(), directory).required_secret_files;
        let paths: Vec<_> = names
            .iter()
            .map(|name| (name.as_str(), format!("{directory}/{name}")))
            .chain([(SECRET_LINES, lines)])
            .collect();
        let script = paths
            .iter()
            .fold(ShellScript::new(""), |script, (name, path)| script.then(shell_command!("emit {} <{}", name, path)));
        let output = RemoteMachine::new(&self.file.reach, host)?.run(&script).await?;
        Ok(paths.iter().filter_map(|(name, _)| Some(((*name).to_owned(), output.bytes(name)?.to_vec()))).collect())
    }
}
