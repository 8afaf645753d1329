//! Stops the brokers, converts their volumes, and afterwards compares the cluster with what it was before.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use control_protocol::explain_store_error;
use controller_engine::{ClusterInventory, read_client_security};
use deployment::machine::ContainerTunnel;
use diagnostics::{ExitStatus, Failure, failure_of_object};
use kafka_config::SecurityProtocol;
use kafka_config::private_file::write_private;
use kafka_wire::client::ChannelSecurity;
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use metadata_core::message_code::MessageCode;
use metadata_core::stored_format::{FormatVersion, UnreadableData};
use preflight::{ZooKeeperSource, read_channel_security};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tokio::time::{Instant, sleep};

use super::file_edit::{FileEdit, FileState};
use super::{ComposeProject, ConversionRequest, FOLDER, WORK_FOLDER, format_1};

/// The file in [`WORK_FOLDER`] with the logins at ZooKeeper and at the brokers.
pub(super) const ZOOKEEPER_FILE: &str = "logins.properties";
const SAVED_FILE: &str = "conversion.json";
const FORMAT: FormatVersion = FormatVersion(2);

/// How long the nodes may take to start.
const STARTED_WITHIN: Duration = Duration::from_secs(180);
/// How long the partitions may take to get leaders, once the nodes answer.
const LEADERS_WITHIN: Duration = Duration::from_secs(30);
/// How long a broker that was killed may stay in ZooKeeper.
const SESSION_ENDS_WITHIN: Duration = Duration::from_secs(45);
const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// The address of a broker's inter-broker listener.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct BrokerAddress {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) protocol: String,
}

/// Everything that the conversion needs, and that can't be read again once the brokers are stopped. It is saved to disk
/// just before the stop.
#[derive(Default, Serialize, Deserialize)]
pub struct SavedConversion {
    /// How compose is called.
    pub project: ComposeProject,
    services: Vec<String>,
    client_config: Option<PathBuf>,
    /// The flags of `docker compose run` for the container that converts the volumes.
    container: Vec<String>,
    /// The flags of `zk2kraft export` in that container.
    pub(super) export: Vec<String>,
    pub(super) addresses: BTreeMap<i32, BrokerAddress>,
    pub(super) edits: Vec<FileEdit>,
    /// The keys to which the conversion has given another value, by the broker's id.
    pub(super) changed_settings: BTreeMap<i32, BTreeSet<String>>,
    /// The command that starts the nodes.
    pub start: String,
    /// The command that raises the features.
    pub(super) upgrade: String,
    /// The cluster as it was before the stop; `None` until the conversion is saved.
    before: Option<ClusterInventory>,
}

fn saved_file_path() -> PathBuf {
    Path::new(WORK_FOLDER).join(SAVED_FILE)
}

impl SavedConversion {
    /// `user` owns the volumes, and `work` is the absolute path of [`WORK_FOLDER`].
    pub(super) fn begin(
        request: &ConversionRequest,
        project: ComposeProject,
        user: &str,
        work: &Path,
    ) -> Result<Self, Failure> {
        let program = std::env::current_exe().map_err(Failure::from_error)?;
        let work = work.display();
        let container = vec![
            format!("--user={user}"),
            "--entrypoint=/zk2kraft".to_owned(),
            format!("--volume={}:/zk2kraft:ro", program.display()),
            format!("--volume={work}:{work}:ro"),
        ];
        Ok(Self {
            start: project.render_start(),
            project,
            services: request.services.clone(),
            client_config: request.broker_client_config.clone(),
            container,
            export: vec![format!("--zookeeper-config={work}/{ZOOKEEPER_FILE}")],
            ..Self::default()
        })
    }

    /// Adds a log directory of broker `id` to the export, and mounts its `volume`. `path_in_volume` is the
    /// directory's path within that volume.
    pub(super) fn add_log_dir(&mut self, id: NodeId, volume: &str, path_in_volume: &str) {
        let mount_point = format!("/volumes/{}", self.container.len());
        self.container.push(format!("--volume={volume}:{mount_point}"));
        self.export.push(format!("--broker-dir={id}={mount_point}/{path_in_volume}"));
    }

    /// Reads the conversion that was saved in the working directory.
    ///
    /// # Errors
    /// There is none in this folder, or it can't be read.
    pub fn require() -> Result<Self, Failure> {
        Self::read(&saved_file_path())?.ok_or_else(|| {
            Failure::usage(format!("this folder has no {}", saved_file_path().display()))
                .next("run this where you have run `zk2kraft compose`")
        })
    }

    /// Reads a saved conversion; `None` if there is no such file.
    ///
    /// # Errors
    /// It is damaged, inaccessible, or of a newer format.
    pub fn read(path: &Path) -> Result<Option<Self>, Failure> {
        let explain = |why: UnreadableData| {
            explain_store_error(why.at(path.display())).next(why.choose_step(
                "if the brokers run, on ZooKeeper or in KRaft mode, delete that file. If they are stopped, first put their \
                 volumes back with `zk2kraft export --combined --undo` (docs/reference/cli/export.md)",
            ))
        };
        let fields: Option<Map<String, Value>> = FORMAT.parse_json_file(fs::read(path)).map_err(explain)?;
        let Some(mut fields) = fields else { return Ok(None) };
        // The parser's own words may quote a compose file.
        let saved = format_1::upgrade(&mut fields).and_then(|()| serde_json::from_value::<Self>(fields.into()));
        let saved = saved.map_err(|_| explain(UnreadableData::damaged("a field is missing, or has the wrong type")))?;
        // An empty cluster in its place would pass every comparison.
        if saved.before.is_none() {
            return Err(explain(UnreadableData::damaged("it lacks the cluster as it was before the stop")));
        }
        Ok(Some(saved))
    }

    /// The saved conversion, if it was interrupted after it had stopped the brokers. `None` if the brokers are running
    /// again, because they may have changed, and must be read anew.
    ///
    /// # Errors
    /// The saved conversion can't be read, or Docker can't be asked. Blocked: it was finished, and a new one would take its
    /// place.
    pub async fn find_interrupted() -> Result<Option<Self>, Failure> {
        let Some(saved) = Self::read(&saved_file_path())? else { return Ok(None) };
        if saved.find_unchanged_file()?.is_none() {
            return Err(Failure::blocked(format!("the conversion of {} is done already", saved.services.join(", ")))
                .next(format!("go on with `{}`, and `zk2kraft compose --verify`", saved.start))
                .next(format!("before you convert another cluster, delete the folder {WORK_FOLDER}")));
        }

        let running = saved.run_on_services(&["ps", "--quiet"]).await?;
        if running.is_empty() { Ok(Some(saved)) } else { Ok(None) }
    }

    /// The names of the compose files that it changes.
    pub fn name_files(&self) -> String {
        Vec::from_iter(self.edits.iter().map(|edit| edit.path.as_str())).join(", ")
    }

    fn find_unchanged_file(&self) -> Result<Option<&str>, Failure> {
        for edit in &self.edits {
            if !edit.read_state()?.has_change() {
                return Ok(Some(&edit.path));
            }
        }
        Ok(None)
    }

    async fn run_on_services(&self, words: &[&str]) -> Result<String, Failure> {
        let mut arguments = words.to_vec();
        arguments.extend(self.services.iter().map(String::as_str));
        self.project.run(&arguments).await
    }

    pub(super) fn open_tunnel(&self) -> Result<ContainerTunnel, Failure> {
        Ok(ContainerTunnel::through(
            self.services.iter().map(|service| self.project.reach_service(service)).collect::<Result<Vec<_>, _>>()?,
        ))
    }

    pub(super) fn read_security(&self) -> Result<ChannelSecurity, Failure> {
        let security = match &self.client_config {
            Some(file) => read_channel_security(Some(file))?,
            None => read_client_security(
                &ZooKeeperSource::in_file(Path::new(WORK_FOLDER).join(ZOOKEEPER_FILE)).read_quorum_config()?,
            )
            .map_err(|error| {
                Failure::blocked("the brokers' own login can't be used from here")
                    .because(&error)
                    .next("name a client's settings in --broker-client-config")
            })?,
        };
        Ok(security.over(Arc::new(self.open_tunnel()?)))
    }

    pub(super) async fn take_inventory(&self) -> Result<ClusterInventory, Failure> {
        let endpoint = |(id, BrokerAddress { host, port, protocol }): (&i32, &BrokerAddress)| {
            let unknown = |_| Failure::failed(format!("broker {id} has the unknown security protocol {protocol:?}"));
            let security_protocol = protocol.parse::<SecurityProtocol>().map_err(unknown)?.number();
            Ok((NodeId(*id), ListenerEndpoint { host: host.clone(), port: *port, security_protocol }))
        };
        let endpoints = self.addresses.iter().map(endpoint).collect::<Result<_, Failure>>()?;
        ClusterInventory::take(&endpoints, &self.read_security()?).await.map_err(|error| {
            Failure::failed("the brokers can't be asked for their settings, topics and rights")
                .because(&error)
                .next("look at `docker compose logs`; if it is about the login, name an administrator's settings in --broker-client-config")
        })
    }

    /// Runs this program in a new container of the first service, so that it reaches ZooKeeper.
    async fn run_program(&self, arguments: &[&str]) -> Result<std::process::Output, Failure> {
        let mut words = vec!["run", "--rm", "--no-deps", "-T"];
        words.extend(self.container.iter().map(String::as_str));
        if let Some(service) = self.services.first() {
            words.push(service);
        }
        words.extend(arguments);
        self.project.attempt(&words).await
    }

    pub(super) async fn try_program(&self) -> Result<(), Failure> {
        let output = self.run_program(&["--version"]).await?;
        if output.status.success() {
            return Ok(());
        }
        Err(Failure::failed("zk2kraft does not run in the brokers' image")
            .why(String::from_utf8_lossy(&output.stderr).trim().to_owned())
            .next("use the static program of docs/guides/install.md, on the machine where Docker runs"))
    }

    async fn run_export(&self, extra_flags: &[&str]) -> Result<(), Failure> {
        let mut arguments = vec!["export", "--combined", "--json"];
        arguments.extend(self.export.iter().map(String::as_str));
        arguments.extend(extra_flags);
        let output = self.run_program(&arguments).await?;
        if output.status.success() {
            return Ok(());
        }

        // With `--json`, `export` prints its failure as a JSON object.
        match String::from_utf8_lossy(&output.stdout).lines().rev().find_map(|line| serde_json::from_str(line).ok()) {
            Some(Value::Object(fields)) => Err(failure_of_object(&fields)),
            _ => Err(Failure::failed("the container that converts the volumes has failed")
                .why(String::from_utf8_lossy(&output.stderr).trim().to_owned())),
        }
    }

    /// Stops the brokers, and converts their volumes.
    ///
    /// Kafka 4 must not start on volumes without a metadata log, so the compose files are changed last.
    ///
    /// # Errors
    /// `export` refuses, and then the brokers are started again; or something fails, and then this can be repeated.
    pub async fn convert(mut self, on_progress: &dyn Fn(&str)) -> Result<(), Failure> {
        let is_resumed = self.before.is_some();
        if !is_resumed {
            // The question may have been on the screen for an hour.
            for edit in &self.edits {
                edit.require_applicable()
                    .map_err(|failure| failure.why("no broker was stopped").next("run the same command again"))?;
            }
            self.before = Some(self.take_inventory().await?);
            write_private(&saved_file_path(), &serde_json::to_vec(&FORMAT.stamp(&self)).map_err(Failure::from_error)?)
                .map_err(Failure::unwritten(&saved_file_path()))?;
        }

        on_progress("stopping the brokers");
        self.run_on_services(&["stop", "--timeout=120"]).await?;

        let deadline = Instant::now() + SESSION_ENDS_WITHIN;
        while let Err(failure) = self.run_export(&["--dry-run"]).await {
            if is_any_broker_alive(&failure) && Instant::now() < deadline {
                sleep(POLL_INTERVAL).await;
            } else if is_resumed {
                return Err(failure.next("or go back, with `zk2kraft compose --undo`"));
            } else {
                self.run_on_services(&["start"]).await?;
                return Err(failure.why("no volume was changed, and the brokers are started again"));
            }
        }

        self.run_export(&[]).await.map_err(|failure| {
            failure.next("the brokers are stopped: run the same command again, or `zk2kraft compose --undo`")
        })?;
        for edit in &self.edits {
            edit.apply().map_err(|failure| {
                failure.next("the brokers are stopped: run `zk2kraft compose --undo`, start them, and begin again")
            })?;
        }
        Ok(())
    }

    /// Puts the compose files and the volumes back as they were.
    ///
    /// # Errors
    /// Kafka has started in KRaft mode, a compose file was edited since the conversion, or something can't be written.
    pub async fn undo(self) -> Result<(), Failure> {
        for edit in &self.edits {
            if edit.read_state()? == FileState::EditedConverted {
                return Err(refuse_edited_file(edit)?);
            }
        }

        // The files come first. If the undo is then interrupted, compose starts the old release, which just refuses
        // converted volumes. Otherwise it could start the new release on volumes that have lost their metadata log.
        let mut taken_back = Vec::new();
        for edit in &self.edits {
            if edit.take_back()? {
                taken_back.push(edit);
            }
        }
        if let Err(failure) = self.run_export(&["--undo"]).await {
            let is_untouched = failure.exit() == ExitStatus::Blocked;
            if is_untouched {
                for edit in taken_back {
                    edit.apply()?;
                }
            }
            return Err(failure);
        }

        for folder in self.services.iter().map(|service| Path::new(FOLDER).join(service)).chain([WORK_FOLDER.into()]) {
            fs::remove_dir_all(&folder).map_err(Failure::unwritten(&folder))?;
        }
        _ = fs::remove_dir(FOLDER);
        Ok(())
    }

    /// Compares the cluster in KRaft mode with what it was before the stop.
    ///
    /// # Errors
    /// Divergent: something differs. Or the nodes don't answer in time.
    pub async fn verify(self, on_progress: &dyn Fn(&str)) -> Result<VerifiedConversion, Failure> {
        if let Some(file) = self.find_unchanged_file()? {
            return Err(Failure::blocked(format!("{file} lacks the change of the conversion"))
                .next("run `zk2kraft compose` again"));
        }

        let before = self.before.clone().unwrap_or_default();
        let mut deadline = Instant::now() + STARTED_WITHIN;
        on_progress("comparing the cluster with what it was before the stop; the nodes get three minutes to start");
        loop {
            let failure = match self
                .take_inventory()
                .await
                .map(|current| before.list_differences(&current, &self.changed_settings))
            {
                Ok(differences) if differences.is_empty() => break,
                Ok(differences) => Failure::divergent("the cluster is not as it was").whys(differences).next(format!(
                    "keep ZooKeeper's volumes. Settings are in the folder {FOLDER}: correct them, and restart the nodes"
                )),
                Err(failure) => failure,
            };
            if failure.exit() == ExitStatus::Divergent {
                deadline = deadline.min(Instant::now() + LEADERS_WITHIN);
            }
            if Instant::now() > deadline {
                return Err(failure);
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(VerifiedConversion { summary: before.summarize(), upgrade: self.upgrade })
    }
}

/// A cluster that is as it was before the stop.
#[derive(Debug, Clone)]
pub struct VerifiedConversion {
    /// What was compared, in words.
    pub summary: String,
    /// The command that raises the features.
    pub upgrade: String,
}

/// Saves the file as it was, for the operator to compare with.
fn refuse_edited_file(FileEdit { path, original, .. }: &FileEdit) -> Result<Failure, Failure> {
    let copy = Path::new(WORK_FOLDER).join("original.yaml");
    write_private(&copy, original.as_bytes()).map_err(Failure::unwritten(&copy))?;
    Ok(Failure::blocked(format!("{path} was edited after the conversion, so nothing was put back")).next(format!(
        "unless Kafka 4 has started, give the brokers' services their lines from {} again, then run the same command again",
        copy.display()
    )))
}

/// Whether `export` has refused because the session of a broker has not expired yet.
fn is_any_broker_alive(refusal: &Failure) -> bool {
    let prefix = MessageCode::BrokerAlive.about("");
    refusal.list_codes().iter().any(|code| code.starts_with(&prefix))
}

#[cfg(test)]
mod on_files {
    use super::*;

    #[test]
    fn only_a_missing_file_means_that_no_conversion_was_begun() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(SAVED_FILE);
        assert!(SavedConversion::read(&path).unwrap().is_none());

        let render = |before| serde_json::to_string(&FORMAT.stamp(&SavedConversion { before, ..Default::default() }));
        let intact = render(Some(ClusterInventory::default())).unwrap();
        fs::write(&path, &intact).unwrap();
        assert!(SavedConversion::read(&path).unwrap().is_some());
        for (text, what) in [
            (intact[..40].to_owned(), "conversion.json is damaged"),
            (render(None).unwrap(), "conversion.json is damaged: it lacks the cluster"),
            (intact.replace("\"version\":2", "\"version\":3"), "conversion.json was written by a newer zk2kraft"),
        ] {
            fs::write(&path, &text).unwrap();
            let failure = SavedConversion::read(&path).err().unwrap();
            assert!(failure.what().contains(what), "{failure}");
        }
    }
}
