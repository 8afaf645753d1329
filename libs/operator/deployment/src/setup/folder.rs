//! The folder with `zk2kraft.toml` and `secrets`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};

use data_directory::data_dir::create_private_dir;
use diagnostics::Failure;
use kafka_config::controller_config::keys::CLIENT_PREFIX;
use kafka_config::private_file::{PrivateFile, write_private};
use kafka_config::{Properties, split_address};
use metadata_core::id::NodeId;
use nix::unistd::geteuid;

use super::certificates::{
    CertificateError, certify_authority, certify_controller, check_controller, generate_key, request_certificate,
};
use super::controller_file::{FURTHER_KEYSTORE, QUORUM_AUTHORITY, quorum_keystore};
use super::migration_file::MigrationFile;
use crate::file_names::FILE_NAME;

/// The lines with secrets that every controller gets.
pub(super) const SECRET_LINES: &str = "controllers.properties";

/// The private key of the quorum's CA. No controller gets it, so that none can issue a certificate for another.
const QUORUM_AUTHORITY_KEY: &str = "quorum-ca.key";

/// The first controller's file with the paths of this machine, for verbs that check the cluster in its place.
const LOCAL_FILE: &str = "this-machine.properties";

/// The folder of one migration.
#[derive(Debug, Clone)]
pub struct MigrationFolder {
    path: PathBuf,
}

impl MigrationFolder {
    /// The working directory.
    ///
    /// # Errors
    /// It can't be used, or another user controls the file or the secrets in it.
    pub fn open_current() -> Result<Self, Failure> {
        let path = std::env::current_dir()
            .map_err(|error| Failure::failed("the working directory can't be used").because(&error))?;
        // `zk2kraft.toml` contains a command that we run, often as root, so no other user may control it.
        let sudo_user = std::env::var("SUDO_UID").ok().and_then(|id| id.parse().ok());
        let trusted: Vec<_> = [0, geteuid().as_raw()].into_iter().chain(sudo_user).collect();
        for name in [FILE_NAME, "secrets"] {
            if fs::metadata(path.join(name))
                .is_ok_and(|metadata| is_controlled_by_others(metadata.uid(), metadata.mode(), &trusted))
            {
                return Err(Failure::failed(format!(
                    "{name} in this folder belongs to another user, or any user may change it"
                ))
                .next(format!("if you trust it: chown -R \"$USER\" {name}; chmod -R o-w {name}")));
            }
        }
        Ok(Self { path })
    }

    /// The folder at `path`.
    #[cfg(any(test, feature = "testkit"))]
    pub fn at(path: &Path) -> Self {
        Self { path: path.to_owned() }
    }

    /// From now on, every command that this process runs elsewhere is recorded in this folder.
    pub fn begin_record(&self) {
        crate::machine::begin_record(&self.path);
    }

    /// The path of a file in the folder of secrets.
    pub(super) fn secret(&self, name: &str) -> PathBuf {
        self.path.join("secrets").join(name)
    }

    /// Reads `zk2kraft.toml`; `None` if there is none.
    ///
    /// # Errors
    /// It can't be read or used.
    pub fn read(&self) -> Result<Option<MigrationFile>, Failure> {
        let unusable = |why: String| {
            Failure::usage(format!("{FILE_NAME} can't be used"))
                .why(why)
                .next("correct it; docs/reference/cli/init.md describes it")
        };
        let Some(text) = read_if_present(&self.path.join(FILE_NAME))? else { return Ok(None) };
        super::required_build::refuse_newer_file(&text)?;
        MigrationFile::parse(&text).map(Some).map_err(|error| unusable(error.to_string()))
    }

    /// Writes `zk2kraft.toml`, which must not exist.
    pub fn create(&self, text: &str) -> Result<(), Failure> {
        let path = self.path.join(FILE_NAME);
        PrivateFile::begin_new(&path).and_then(|file| file.finish(text.as_bytes())).map_err(Failure::unwritten(&path))
    }

    /// The text of `zk2kraft.toml` as it is now.
    pub(super) fn read_text(&self) -> Result<String, Failure> {
        let path = self.path.join(FILE_NAME);
        fs::read_to_string(&path).map_err(|error| describe_unreadable(&path, &error))
    }

    /// Turns a broker's line under `[brokers.hosts]` into a comment, if it has one.
    pub fn unlist_broker(&self, id: NodeId) -> Result<(), Failure> {
        let Some(mut expected) = self.read()?.filter(|file| file.brokers.host_of(id).is_some()) else { return Ok(()) };
        expected.brokers.hosts.remove(&id.0);
        let text = replace_line(&self.read_text()?, &id.to_string(), |line| format!("# Retired: {line}"));
        if MigrationFile::parse(&text).ok() != Some(expected) {
            return Err(Failure::failed(format!(
                "the controllers have forgotten broker {id}, but its line in {FILE_NAME} was not found"
            ))
            .next("take it out of brokers.hosts yourself"));
        }
        self.write_page(FILE_NAME, &text)
    }

    /// Whether it has the keys of a quorum.
    pub fn has_quorum(&self) -> bool {
        self.has_secret(QUORUM_AUTHORITY)
    }

    /// Whether the folder of secrets has a file of this name.
    pub fn has_secret(&self, name: &str) -> bool {
        self.secret(name).exists()
    }

    /// Writes a file into the folder of secrets, which only its owner can read.
    pub fn write_secret(&self, name: &str, text: &(impl AsRef<[u8]> + ?Sized)) -> Result<(), Failure> {
        create_private_dir(&self.secret(""))?;
        write_private(&self.secret(name), text).map_err(Failure::unwritten(&self.secret(name)))
    }

    /// The lines with secrets; none if there is no such file yet.
    pub fn read_secret_lines(&self) -> Result<Properties, Failure> {
        if !self.has_secret(SECRET_LINES) {
            return Ok(Properties::new());
        }
        Ok(Properties::read(&self.secret(SECRET_LINES))?)
    }

    /// Adds or replaces lines with secrets. Existing lines with other keys stay, because the operator may have written
    /// them.
    pub fn add_secret_lines(&self, more: &Properties) -> Result<(), Failure> {
        let all = more.iter().fold(self.read_secret_lines()?, |all, (key, value)| all.with(key, value));
        self.write_secret(SECRET_LINES, &all.text())
    }

    /// The text of a secret, which is made if it does not exist. One that exists is never replaced, because it may be
    /// in use.
    fn read_or_make(
        &self,
        name: &str,
        make: impl FnOnce() -> Result<String, CertificateError>,
    ) -> Result<String, Failure> {
        if let Some(text) = read_if_present(&self.secret(name))? {
            return Ok(text);
        }
        let text = make().map_err(|why| Failure::failed(format!("secrets/{name} can't be made")).because(&why))?;
        self.write_secret(name, &text).map(|()| text)
    }

    /// Makes the keys, certificates and signing requests that the controllers lack. Returns the files that only the
    /// operator can supply, each with what to do.
    ///
    /// # Errors
    /// A secret can't be read or made.
    pub fn complete_secrets(&self, file: &MigrationFile) -> Result<BTreeMap<String, String>, Failure> {
        let mut missing = BTreeMap::new();
        for member @ (id, host) in file.controllers.members() {
            let advertised = file.advertised_address(&file.controllers.listener, id);
            let mut names = vec![host];
            if file.serves_brokers_with_quorum_certificates() {
                names.extend(split_address(&advertised).map(|(name, _)| name).filter(|name| *name != host));
            }

            if !self.has_secret(&quorum_keystore(host)) {
                // The keystore can't be made if the CA's key is lost. That is not an error here, because `status` and
                // `rollback` work without the keystore. Only the installation of controllers needs it.
                if self.has_quorum() && !self.has_secret(QUORUM_AUTHORITY_KEY) {
                    missing.insert(
                        quorum_keystore(host),
                        format!(
                            "copy it from {} on {host}, or put secrets/{QUORUM_AUTHORITY_KEY} back from a copy of this folder",
                            file.controllers.directory
                        ),
                    );
                    continue;
                }
                let key = self.read_or_make(QUORUM_AUTHORITY_KEY, generate_key)?;
                self.read_or_make(QUORUM_AUTHORITY, || certify_authority(&key))?;
                self.read_or_make(&quorum_keystore(host), || certify_controller(host, &names, &key))?;
            }

            for name in &names {
                if let Err(why) =
                    check_controller(name, self.secret(&quorum_keystore(host)), self.secret(QUORUM_AUTHORITY))
                {
                    missing.insert(quorum_keystore(host), format!("delete it, and a new one is made, because {why}"));
                }
            }

            for name in file.controller_file(member, &Properties::new(), "").required_secret_files {
                if let Some(stem) = keystore_stem(&name, host) {
                    self.assemble_keystore(stem, host, &file.advertised_hosts(id))?;
                }
                if !self.has_secret(&name) {
                    missing.extend([explain_missing(&name, host)]);
                }
            }
        }
        Ok(missing)
    }

    /// Joins a controller's key with the certificate that the operator's CA has issued, or writes a signing request if
    /// there is no certificate yet. An operator who has both already may supply the joined file instead.
    fn assemble_keystore(&self, stem: &str, host: &str, names: &BTreeSet<String>) -> Result<(), Failure> {
        let keystore = format!("{stem}.pem");
        let certificate = read_if_present(&self.secret(&format!("{stem}.crt")))?;
        if certificate.is_none() && self.has_secret(&keystore) {
            return Ok(());
        }
        let key = self.read_or_make(&format!("{stem}.key"), generate_key)?;
        match certificate {
            Some(certificate) => self.write_secret(&keystore, &format!("{key}\n{certificate}")),
            // It is made again each time, because the operator may have added an address to advertise.
            None => {
                let name = format!("{stem}.csr");
                let names = Vec::from_iter(names.iter().map(String::as_str));
                let unmade = |why| Failure::failed(format!("secrets/{name} can't be made")).because(&why);
                self.write_secret(&name, &request_certificate(host, &names, &key).map_err(unmade)?)
            }
        }
    }

    /// Writes the configuration with which commands on this machine act as the first controller would, and returns its
    /// path. The settings for logging in at the brokers are left out while a file that they need is `missing`.
    pub fn write_local_file(
        &self,
        file: &MigrationFile,
        missing: &BTreeMap<String, String>,
    ) -> Result<PathBuf, Failure> {
        let directory = self.path.join("secrets").display().to_string();
        let Some(first) = file.controllers.members().next() else {
            return Err(Failure::usage("no controller is named"));
        };
        let mut properties = file.controller_file(first, &self.read_secret_lines()?, &directory).properties;

        let lacks_file = |value: &str| {
            missing.keys().any(|name| value.contains(&format!("{directory}/{}", name.replace(".crt", ".pem"))))
        };
        let needs_missing_file =
            properties.iter().any(|(key, value)| key.starts_with(CLIENT_PREFIX) && lacks_file(value));
        let lacks_login = properties.get(&format!("{CLIENT_PREFIX}sasl.mechanism")).is_some()
            && properties.get(&format!("{CLIENT_PREFIX}sasl.jaas.config")).is_none();
        if lacks_login || needs_missing_file {
            let client_keys: Vec<String> =
                properties.keys().filter(|key| key.starts_with(CLIENT_PREFIX)).map(str::to_owned).collect();
            for key in &client_keys {
                properties.remove(key);
            }
        }

        self.write_secret(LOCAL_FILE, &properties.text()).map(|()| self.secret(LOCAL_FILE))
    }

    /// The files that belong on a controller's machine, each by its path there.
    ///
    /// # Errors
    /// A file can't be read.
    pub(super) fn collect_files_for(
        &self,
        file: &MigrationFile,
        member: (NodeId, &str),
    ) -> Result<BTreeMap<String, Vec<u8>>, Failure> {
        let directory = &file.controllers.directory;
        let controller_file = file.controller_file(member, &self.read_secret_lines()?, directory);
        let mut files =
            BTreeMap::from([(file.controllers.own_file(member.0), controller_file.properties.text().into_bytes())]);
        for name in &controller_file.required_secret_files {
            let path = self.secret(name);
            files.insert(
                format!("{directory}/{name}"),
                fs::read(&path).map_err(|error| describe_unreadable(&path, &error))?,
            );
        }
        Ok(files)
    }

    /// A controller's file with the paths of this machine.
    pub(super) fn derive_local_file(
        &self,
        file: &MigrationFile,
        member: (NodeId, &str),
    ) -> Result<Properties, Failure> {
        Ok(file
            .controller_file(member, &self.read_secret_lines()?, &self.path.join("secrets").display().to_string())
            .properties)
    }

    /// Writes or replaces a file beside `zk2kraft.toml`.
    pub fn write_page(&self, name: &str, text: &(impl AsRef<[u8]> + ?Sized)) -> Result<(), Failure> {
        write_private(&self.path.join(name), text).map_err(Failure::unwritten(&self.path.join(name)))
    }

    /// Writes or replaces a file in a subfolder, which only the operator can enter. A part of `name` may come from
    /// another machine, so a path that leads out of the folder is refused.
    pub fn write_nested(&self, name: &str, bytes: &[u8]) -> Result<(), Failure> {
        if !Path::new(name).components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(Failure::failed(format!("{name} would be outside your folder, so it was not written"))
                .next("find out why that machine has answered with such a path"));
        }
        let path = self.path.join(name);
        if let Some(parent) = path.parent() {
            create_private_dir(parent)?;
        }
        write_private(&path, bytes).map_err(Failure::unwritten(&path))
    }

    /// What [`Self::write_nested`] has written; `None` only if there is no such file.
    pub fn read_nested(&self, name: &str) -> Result<Option<Vec<u8>>, Failure> {
        let path = self.path.join(name);
        match fs::read(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(|error| describe_unreadable(&path, &error)),
        }
    }

    /// Removes a folder below this one with all its files, if it is there.
    pub(crate) fn remove_tree(&self, name: &str) -> Result<(), Failure> {
        let path = self.path.join(name);
        match fs::remove_dir_all(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(Failure::failed(format!("{} can't be deleted", path.display()))
                    .because(&error)
                    .next("delete it yourself"))
            }
            _ => Ok(()),
        }
    }

    /// Removes a file that [`Self::write_nested`] has written, if it is there, and its folder if that is then empty.
    pub(crate) fn remove_nested(&self, name: &str) {
        let path = self.path.join(name);
        if fs::remove_file(&path).is_ok()
            && let Some(parent) = path.parent()
        {
            _ = fs::remove_dir(parent);
        }
    }

    /// Appends those lines of a controller's audit log that this folder's copy does not have yet.
    pub fn append_audit_log(&self, lines: &[u8]) -> Result<(), Failure> {
        const NAME: &str = "audit.jsonl";
        let kept = read_if_present(&self.path.join(NAME))?.unwrap_or_default();
        let new: String = String::from_utf8_lossy(lines)
            .split_inclusive('\n')
            .filter(|line| !line.trim().is_empty() && !kept.contains(line))
            .collect();
        self.write_page(NAME, &(kept + &new))
    }
}

/// Replaces each line of TOML that sets this key, and keeps the operator's comments.
pub(super) fn replace_line(text: &str, key: &str, replace: impl Fn(&str) -> String) -> String {
    let sets_key = |line: &str| line.split_once('=').is_some_and(|(name, _)| name.trim().trim_matches('"') == key);
    text.split_inclusive('\n').map(|line| if sets_key(line) { replace(line) } else { line.to_owned() }).collect()
}

fn is_controlled_by_others(owner: u32, mode: u32, trusted: &[u32]) -> bool {
    let is_world_writable = mode & 0o002 != 0;
    !trusted.contains(&owner) || is_world_writable
}

/// `name` without `.pem`, if it names a keystore of `host` whose certificate the operator's CA must issue.
fn keystore_stem<'a>(name: &'a str, host: &str) -> Option<&'a str> {
    let stem = name.strip_suffix(".pem")?;
    let suffix = stem.strip_prefix(host)?;
    if suffix.is_empty() || suffix.starts_with(FURTHER_KEYSTORE) { Some(stem) } else { None }
}

fn describe_unreadable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::failed(format!("{} can't be read", path.display())).because(error)
}

fn read_if_present(path: &Path) -> Result<Option<String>, Failure> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| describe_unreadable(path, &error)),
    }
}

/// The file that the operator has to supply so that `name` exists, and how.
fn explain_missing(name: &str, host: &str) -> (String, String) {
    if let Some(stem) = keystore_stem(name, host) {
        let which = if stem == host {
            String::new()
        } else {
            format!(" at the listeners for which {FILE_NAME} names {{host}}{}.pem", &stem[host.len()..])
        };
        let how = format!(
            "have the authority of the brokers' certificates{which} sign secrets/{stem}.csr, for servers and clients; add its chain"
        );
        return (format!("{stem}.crt"), how);
    }

    let how = match name {
        "zookeeper-login" => "the lines username= and password= of a user of ZooKeeper. If only an observer knows that user, as in docs/guides/kerberos.md, name it in --zookeeper".to_owned(),
        "zookeeper.pem" => "the key and the certificate with which the brokers log in at ZooKeeper, as PEM".to_owned(),
        _ if name.ends_with(".keytab") => {
            format!("a keytab for the principal that {FILE_NAME} names, with {host} as its host. If a broker has that principal, copy its keytab, because a new key would lock its clients out")
        }
        _ if name.contains("-ca") => {
            format!("the authorities' certificates, as PEM; the key in {FILE_NAME} shows for which listener")
        }
        _ => format!("{FILE_NAME} names it"),
    };
    (name.to_owned(), how)
}

#[cfg(all(test, feature = "tls"))]
mod tests {
    use super::*;
    use crate::setup::example_file as example;

    #[test]
    fn only_what_the_operator_or_root_controls_is_trusted() {
        for (owner, mode, is_refused) in
            [(1000, 0o664, false), (0, 0o600, false), (1001, 0o644, true), (1000, 0o666, true)]
        {
            assert_eq!(is_controlled_by_others(owner, mode, &[0, 1000]), is_refused, "{owner}, {mode:o}");
        }
    }

    #[test]
    fn a_certificate_that_the_quorum_would_refuse_is_named_and_made_anew_once_it_is_deleted() {
        let temporary = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [folder, other] =
            temporary.each_ref().map(|directory| MigrationFolder { path: directory.path().to_owned() });
        let file = example();
        let read = |folder: &MigrationFolder, name| {
            assert_eq!(folder.complete_secrets(&file).unwrap(), BTreeMap::new());
            fs::read_to_string(folder.secret(name)).unwrap()
        };
        for (text, why) in [
            (read(&folder, "a-quorum.pem"), "does not name b"),
            (read(&other, "b-quorum.pem"), "invalid peer certificate"),
            ("garbage".to_owned(), "no certificate"),
        ] {
            folder.write_secret("b-quorum.pem", &text).unwrap();
            let missing = folder.complete_secrets(&file).unwrap();
            assert!(missing.len() == 1 && missing["b-quorum.pem"].contains(why), "{missing:?}");
            fs::remove_file(folder.secret("b-quorum.pem")).unwrap();
            read(&folder, "b-quorum.pem");
        }
    }

    #[test]
    fn keys_are_made_once_and_each_machine_gets_only_its_own() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = MigrationFolder { path: temporary.path().to_owned() };
        let mut file = example();
        file.settings.insert("zk2kraft.client.ssl.keystore.location".into(), "{secrets}/{host}.pem".into());
        let missing = folder.complete_secrets(&file).unwrap();
        assert_eq!(missing.keys().collect::<Vec<_>>(), ["a.crt", "b.crt", "c.crt"]);
        let local = || {
            Properties::read(&folder.write_local_file(&file, &folder.complete_secrets(&file).unwrap()).unwrap())
                .unwrap()
        };
        assert_eq!(local().get("zk2kraft.client.ssl.keystore.location"), None);
        let kept =
            || ["quorum-ca.pem", "a-quorum.pem", "a.key", "a.csr"].map(|name| fs::read(folder.secret(name)).unwrap());
        let before = kept();

        for name in missing.keys() {
            fs::write(folder.secret(name), "certificate").unwrap();
        }
        assert!(local().get("zk2kraft.client.ssl.keystore.location").is_some());
        assert_eq!(kept(), before);
        let paths: Vec<_> = folder.collect_files_for(&file, (NodeId(3001), "b")).unwrap().into_keys().collect();
        assert_eq!(
            paths,
            ["b-quorum.pem", "b.pem", "quorum-ca.pem", "zk2kraft-3001.properties"]
                .map(|name| format!("/etc/kafka-controller/{name}"))
        );

        // A certificate from a new authority would be refused by the controllers that run.
        fs::remove_file(folder.secret(QUORUM_AUTHORITY_KEY)).unwrap();
        file.controllers.hosts[2] = "d".into();
        assert!(
            folder.complete_secrets(&file).unwrap()["d-quorum.pem"].contains(QUORUM_AUTHORITY_KEY)
                && !folder.has_secret("d-quorum.pem")
        );
    }
}

#[cfg(test)]
mod on_files {
    use super::*;

    #[test]
    fn no_path_from_another_machine_leads_out_of_the_folder() {
        let parent = tempfile::tempdir().unwrap();
        let folder = MigrationFolder { path: parent.path().join("own") };
        for (name, is_written) in [("b1/etc/a", true), ("b1/../../a", false), ("/dev/null", false)] {
            assert_eq!(folder.write_nested(name, b"").is_ok(), is_written, "{name}");
        }
        assert!(!parent.path().join("a").exists());
    }
}
