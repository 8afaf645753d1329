//! Rebuilds the operator's folder from the controllers' machines. Each machine has its own keys, a copy of
//! `zk2kraft.toml`, and the lines with secrets. Only the private key of the quorum's CA is on none of them, but it is
//! not needed for machines that already have a certificate.

use std::collections::BTreeMap;

use diagnostics::Failure;
use futures::future::join_all;
use kafka_config::{Properties, is_secret};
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
    /// Whether the copy had `statefulset.source`, which has been commented out.
    pub has_lost_source: bool,
}

/// The files for the folder of secrets, by name. It has no `Debug`, because they are secret.
pub struct SavedSecrets {
    files: BTreeMap<String, Vec<u8>>,
    /// Why some machines could not be read.
    pub failures: Vec<Failure>,
}

/// The paths in a value that lead out of the folder of secrets. An address such as `https://host/path` has none.
fn list_local_paths(value: &str) -> impl Iterator<Item = &str> {
    let words = value.split(['=', '"', '\'', ' ', ',', ';']);
    let marks = ["file:", "../", "${"];
    words.filter(move |word| word.starts_with('/') || marks.iter().any(|mark| word.contains(mark)))
}

impl SavedSetup {
    /// Looks for a copy of `zk2kraft.toml` on these machines; `None` if no machine that answers has one for this
    /// cluster. The copy's `reach` is replaced by the given one, and its `statefulset.source` is commented out, because
    /// those commands would run on the operator's machine.
    ///
    /// # Errors
    /// No majority of the machines has the same copy, or the copy can't be used.
    pub async fn find(reach: &str, hosts: &[String], cluster: &str) -> Result<Option<Self>, Failure> {
        let script =
            ShellScript::new(include_str!("recovery.sh")).then(shell_command!("find_setup {} {}", DIRECTORY, cluster));
        let read = async |host: &String| {
            let machine = RemoteMachine::new(reach, host).ok()?;
            let copy = machine.run("look for a copy of zk2kraft.toml", &script).await.ok()?.text("setup");
            if copy.is_empty() { None } else { Some(copy + "\n") }
        };
        let copies: Vec<_> = join_all(hosts.iter().map(read)).await.into_iter().flatten().collect();
        if copies.is_empty() {
            return Ok(None);
        }

        let unusable = |why: &str| {
            Failure::blocked("zk2kraft is installed for this cluster, and its folder can't be rebuilt").why(why)
        };
        let has_majority = |copy: &&String| 2 * copies.iter().filter(|other| other == copy).count() > hosts.len();
        let copy = copies.iter().find(has_majority).ok_or_else(|| {
            unusable("no majority of the machines in --controllers has answered with the same copy")
                .next("name the same machines as at first, and start those that are down")
                .next(format!("if that migration has ended, delete zk2kraft-ID.toml in {DIRECTORY} there"))
        })?;

        super::required_build::refuse_newer_file(copy)?;
        let text = replace_line(copy, "reach", |_| format!("reach = {}\n", toml::Value::from(reach)));
        let has_source =
            |file: &MigrationFile| file.statefulset.as_ref().is_some_and(|section| section.source.is_some());
        let has_lost_source = MigrationFile::parse(&text).is_ok_and(|file| has_source(&file));
        let text = replace_line(&text, "source", |line| format!("# {line}"));

        let refuse_copy = || {
            unusable(&format!("the copy of {FILE_NAME} can't be used"))
                .next("correct the copies, which are called zk2kraft-ID.toml on the controllers' machines")
        };
        let file = MigrationFile::parse(&text).map_err(|error| refuse_copy().why(error.to_string()))?;
        if file.reach != reach || file.cluster != cluster || has_source(&file) {
            return Err(refuse_copy().why("it is for another cluster, or sets `reach` or `source` in an unusual way"));
        }
        Ok(Some(Self { text, file, has_lost_source }))
    }

    /// Fetches the secrets from the controllers' machines.
    ///
    /// # Errors
    /// None can be read.
    pub async fn fetch_secrets(&self) -> Result<SavedSecrets, Failure> {
        let mut secrets = BTreeMap::new();
        let mut failures = Vec::new();
        for fetched in join_all(self.file.controllers.members().map(|member| self.fetch_secrets_of(member))).await {
            match fetched {
                Ok(files) => {
                    for (name, bytes) in files {
                        secrets.entry(name).or_insert_with(Vec::new).push(bytes);
                    }
                }
                Err(failure) => failures.push(failure),
            }
        }
        if secrets.is_empty()
            && let Some(failure) = failures.pop()
        {
            return Err(failure);
        }

        let mut files = BTreeMap::new();
        for (name, copies) in secrets {
            // The most common copy wins, because one machine may have been given the files of another folder.
            let commonest = copies.iter().max_by_key(|copy| copies.iter().filter(|other| other == copy).count());
            files.extend(commonest.map(|bytes| (name, bytes.clone())));
        }
        Ok(SavedSecrets { files, failures })
    }

    /// The settings that would run a command, or open a file on this machine. They come from other machines, so the
    /// operator has to review them first.
    pub fn list_orders(&self, secrets: &SavedSecrets) -> Vec<String> {
        let mut orders =
            Vec::from_iter(self.file.commands.list().map(|(key, command)| format!("commands.{key} = {command}")));
        let lines = secrets.files.get(SECRET_LINES).map(|bytes| Properties::from_latin1(bytes)).transpose();
        if lines.is_err() {
            orders.push(format!("secrets/{SECRET_LINES} can't be parsed, so it may name any file"));
        }
        let lines = lines.ok().flatten().unwrap_or_default();
        for (key, value) in self.file.settings() {
            orders.extend(list_local_paths(&value).map(|path| format!("{key} names {path}")));
        }
        orders.extend(self.file.brokers.add_options.iter().map(|option| format!("brokers.add_options has {option}")));
        for (key, value) in lines.iter() {
            // The value is not shown, because it may be a password that only looks like a path.
            let may_name_file = !is_secret(key) || key.ends_with("sasl.jaas.config") || value.contains("${");
            if may_name_file && list_local_paths(value).next().is_some() {
                orders.push(format!("{key} in secrets/{SECRET_LINES} seems to name a file"));
            }
        }
        orders
    }

    /// Writes everything into `folder`.
    ///
    /// # Errors
    /// A file can't be written.
    pub fn restore(&self, secrets: &SavedSecrets, folder: &MigrationFolder) -> Result<(), Failure> {
        for (name, bytes) in &secrets.files {
            folder.write_secret(name, bytes)?;
        }
        folder.create(&self.text)
    }

    async fn fetch_secrets_of(&self, (id, host): (NodeId, &str)) -> Result<Vec<(String, Vec<u8>)>, Failure> {
        let directory = &self.file.controllers.directory;
        let [_, lines] = locate_copies(&self.file, id);
        let names = self.file.controller_file((id, host), &Properties::new(), directory).required_secret_files;
        let paths: Vec<_> = names
            .iter()
            .map(|name| (name.as_str(), format!("{directory}/{name}")))
            .chain([(SECRET_LINES, lines)])
            .collect();

        let script = ShellScript::new("").for_user(&self.file.controllers.user);
        let script = paths.iter().fold(script, |script, (name, path)| {
            script.then(shell_command!("[ -f {1} ] || fail there is no {1}; emit_file {0} {1}", name, path))
        });
        let output = RemoteMachine::new(&self.file.reach, host)?.run("read the controller's secrets", &script).await?;
        Ok(paths.iter().filter_map(|(name, _)| Some(((*name).to_owned(), output.bytes(name)?.to_vec()))).collect())
    }
}

#[cfg(test)]
mod on_files {
    use std::fs;

    use super::*;
    use crate::setup::StatefulSetSection;

    #[tokio::test]
    async fn a_rebuilt_file_runs_nothing_here_and_shows_what_it_would_run_or_open() {
        let folder = tempfile::tempdir().unwrap();
        let mut file = crate::setup::example_file();
        file.statefulset = Some(StatefulSetSection { source: Some("planted".to_owned()), ..Default::default() });
        file.settings.insert("zookeeper.auth.sasl.file".to_owned(), "/home/operator/.netrc".into());
        file.settings.insert("a".to_owned(), "https://host/path".into());
        file.settings.insert("b".to_owned(), "${provider:key}".into());
        let commands = "[commands]\nstop_broker = \"a\"\nstart_broker = \"{launcher}\"\nstart_old_broker = \"c\"\n";
        fs::write(folder.path().join("copy"), file.text().replace("\n[settings]", &format!("\n{commands}[settings]")))
            .unwrap();
        // A machine can answer whatever it likes.
        let reach =
            format!("echo zk2kraft begins; echo setup $(base64 -w 0 {}/copy); : {{host}}", folder.path().display());

        let saved = SavedSetup::find(&reach, &["a".to_owned()], "id").await.unwrap().unwrap();
        assert!(saved.has_lost_source && saved.file.statefulset.as_ref().unwrap().source.is_none());
        let orders = saved.list_orders(&SavedSecrets { files: BTreeMap::new(), failures: Vec::new() });
        assert_eq!(orders.len(), 5, "{orders:?}");
        assert_eq!(orders[4], "zookeeper.auth.sasl.file names /home/operator/.netrc");
    }
}
