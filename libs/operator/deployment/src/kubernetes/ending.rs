//! What operators keep after the migration of a StatefulSet: one ConfigMap for all brokers, manifests, values for Helm,
//! and a runbook.

use std::collections::BTreeMap;

use checks::MachineFault;
use diagnostics::Failure;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use kafka_config::Properties;
use kafka_config::kraft_mode::find_refusals;
use launch::{NODE_VARIABLE, ProcessContext, remove_temporary_lines};
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use metadata_core::shell_command;
use rollout::PARALLEL_MACHINES_MAX;
use rollout::broker_file::ConfigFile;
use serde_json::{Value, json};

use super::chart::{ChartChanges, OBJECTS_FILE, VALUES_FILE, render_objects};
use super::manifests::{mark_like_brokers, remove_server_fields};
use super::pod_line::PodLaunch;
use super::shared_files::{OPTIONS_KEY, PodSettings, SCRIPT_KEY, SECRETS_KEY, SETTINGS_KEY, SharedFiles};
use super::snapshot::{OLD_STRATEGY, OLD_TEMPLATE, SetSnapshot};
use super::{BrokerPods, ControllerSet, text};
use crate::agent::JAR;
use crate::containers::{ContainerBroker, begin_script};
use crate::installation::HoldSearch;
use crate::machine::{RecordedCommand, collect_answer, detached_shell, encode};
use crate::setup::FILE_NAME;

const BROKERS_MANIFEST: &str = "manifests/brokers.yaml";
const RUNBOOK: &str = "manifests/README.md";

/// Each pod has a file `POD.EXTENSION` in the Secret for each of these.
const POD_FILE_EXTENSIONS: [&str; 4] = ["properties", "zookeeper", "sh", "source"];

impl BrokerPods<'_> {
    async fn read_pod_settings(&self, snapshot: &SetSnapshot<'_>, pod: String) -> Result<PodSettings, Failure> {
        let read = |ending: &str| snapshot.secret.read(&format!("{pod}.{ending}"));
        let require = |ending: &str| {
            read(ending).ok_or_else(|| {
                Failure::damaged(format!("the Secret {} has lost {pod}.{ending}", self.section.name_secret())).next(format!(
                    "put it back before that pod restarts: take the file of the same kind of another pod, with the values of {pod}"
                ))
            })
        };
        let script = require("sh")?;
        let mut settings = Properties::from_latin1(&require("properties")?)?;
        let broker = ContainerBroker::read(self.section.reach_pod(&pod)?).await?;
        for (key, value) in broker.found.process.iter().flat_map(|process| &process.overrides) {
            settings.set(key, value);
        }

        let source = String::from_utf8_lossy(&read("source").unwrap_or_default()).into_owned();
        let output = broker
            .call("find where the broker's secrets come from", shell_command!("read_chart_sources {}", source))
            .await?;
        let variables = ProcessContext::parse(&output.text("variables"), "").environment;

        let mut hosts = Vec::from_iter(variables.get(NODE_VARIABLE).map(|address| (address.clone(), NODE_VARIABLE)));
        hosts.extend(broker.addresses.iter().map(|address| (address.clone(), "POD_IP")));
        if broker.host_name != pod {
            hosts.push((broker.host_name.clone(), "HOSTNAME"));
        }

        let chart_file =
            output.bytes("source").and_then(|bytes| Properties::from_latin1(bytes).ok()).map(|file| (source, file));
        let exports = remove_temporary_lines(&String::from_utf8_lossy(&script));
        let mut found = PodSettings { pod, settings, exports, hosts, variables, chart_file };
        found.remove_service_links();
        Ok(found)
    }

    /// Has a pod fill in the placeholders of the shared file, as its next start will, and compares the result with the
    /// pod's present settings.
    async fn try_shared_files(&self, files: &SharedFiles, pod: &PodSettings) -> Result<(), Failure> {
        let script = format!("set -e\n{}\nfill_settings\n", files.render_filling());
        let script = encode(script);
        let settings = encode(files.render_settings());
        let secrets = encode(files.secrets.text());
        let smoke_test = begin_script().then(shell_command!("try_shared_files {} {} {}", script, settings, secrets));
        let output = self.section.reach_pod(&pod.pod)?.run("try the file for all brokers", &smoke_test).await?;

        let filled = Properties::from_latin1(output.bytes("filled").unwrap_or_default())?;
        let differing = Vec::from_iter(filled.keys().filter(|key| filled.get(key) != pod.settings.get(key)));
        if differing.is_empty() && filled.keys().count() == pod.settings.keys().count() {
            return Ok(());
        }
        Err(Failure::blocked(format!("one file for all brokers would not give {} its present settings", pod.pod))
            .why(format!("these would differ: {}", differing.join(", ")))
            .next(format!(
                "give every pod those settings in the Secret {}, then run the same command again",
                self.section.name_secret()
            )))
    }

    /// `None` if the pods no longer have files of their own, or the operator's manifests start them in another way.
    async fn derive_shared_files(&self, snapshot: &SetSnapshot<'_>) -> Result<Option<SharedFiles>, Failure> {
        let all_use_our_script = snapshot.read_line().pods.iter().all(|launch| *launch == PodLaunch::Kraft);
        if !all_use_our_script || snapshot.secret.read(SCRIPT_KEY).is_none() {
            return Ok(None);
        }

        let readings = stream::iter(snapshot.name_pods()).map(|pod| self.read_pod_settings(snapshot, pod));
        let pods: Vec<_> = readings.buffered(PARALLEL_MACHINES_MAX).try_collect().await?;
        let files = SharedFiles::derive(&pods);
        stream::iter(&pods)
            .map(|pod| self.try_shared_files(&files, pod))
            .buffered(PARALLEL_MACHINES_MAX)
            .try_collect::<()>()
            .await?;
        Ok(Some(files))
    }

    fn render_config_map(&self, set: &Value, data: Value) -> Value {
        let metadata = mark_like_brokers(&self.section.name_secret(), &json!({}), set);
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})
    }

    fn render_data(&self, files: &SharedFiles) -> Value {
        let script = files.render_script(&self.setup.file.brokers.release, &self.setup.file.cluster);
        json!({SETTINGS_KEY: files.render_settings(), SCRIPT_KEY: script})
    }

    /// Moves the brokers to the shared files in the ConfigMap. A single write of the Secret removes each pod's own
    /// files, after which the ConfigMap takes effect. No pod is restarted.
    pub(super) async fn switch_to_shared_files(&self) -> Result<(), Failure> {
        let _turn = self.writing.lock().await;
        let snapshot = self.take_snapshot().await?;
        let mut secret = snapshot.secret.clone();
        let Some(strategy) = secret.read_old_strategy()? else { return Ok(()) };
        self.write_set(&snapshot, snapshot.template().clone(), strategy).await?;

        let mut removed = vec![OLD_STRATEGY.to_owned(), OLD_TEMPLATE.to_owned(), JAR.to_owned()];
        if let Some(files) = self.derive_shared_files(&snapshot).await? {
            // The operator's chart may have created the ConfigMap already, perhaps with edits.
            if snapshot.config_map.is_none() {
                self.section.kubectl().write(&self.render_config_map(&snapshot.set, self.render_data(&files))).await?;
            }
            secret.set(SECRETS_KEY, files.secrets.text());
            if let Some(options) = files.find_secret_options() {
                secret.set(OPTIONS_KEY, options);
            }
            removed.push(SCRIPT_KEY.to_owned());
            for pod in snapshot.name_pods() {
                removed.extend(POD_FILE_EXTENSIONS.map(|ending| format!("{pod}.{ending}")));
            }
        }

        secret.retain(|key| !removed.iter().any(|removed_key| removed_key == key) && !key.ends_with(".zookeeper"));
        self.section.kubectl().write(&secret.0).await
    }

    /// Why no broker would start with the file in the ConfigMap. A value that is filled in at the start can't be judged.
    pub(super) fn judge_shared_file(&self, file: &ConfigFile) -> Option<Failure> {
        let (mut settings, syntax_error) = match file.parse() {
            Ok(settings) => (settings, None),
            Err(error) => (Properties::new(), Some(error.to_string())),
        };
        let with_placeholders =
            Vec::from_iter(settings.iter().filter(|(_, value)| value.contains("@{")).map(|(key, _)| key.to_owned()));
        for key in with_placeholders {
            settings.set(&key, "${filled:later}");
        }

        let why = if let Some(error) = syntax_error {
            error
        } else if file.is_for_kraft_mode() {
            find_refusals(&settings).into_iter().next()?
        } else {
            "it has no process.roles".to_owned()
        };
        let refusal = Failure::blocked(format!(
            "no broker would start with {SETTINGS_KEY} in the ConfigMap {}",
            self.section.name_secret()
        ));
        Some(
            refusal
                .why(why)
                .with_code(MessageCode::StartRefused)
                .next(format!("correct that before a pod restarts, as in {RUNBOOK}")),
        )
    }

    /// Writes the manifests, the values and the runbook. The controllers' manifests are only written if `has_ended`,
    /// because they must not be applied before the end of the migration.
    async fn save_manifests(&self, has_ended: bool) -> Result<(), Failure> {
        let snapshot = self.take_snapshot().await?;
        let kubectl = self.section.kubectl();
        let folder = &self.setup.folder;
        let mut set = remove_server_fields(&snapshot.set);
        if let Some(strategy) = snapshot.secret.read_old_strategy()? {
            set["spec"]["updateStrategy"] = strategy;
        }
        folder.write_nested(BROKERS_MANIFEST, kubectl.render(&[set]).await?.as_bytes())?;

        let data = match (&snapshot.config_map, self.derive_shared_files(&snapshot).await?) {
            (_, Some(files)) => self.render_data(&files),
            (Some(existing), None) => existing["data"].clone(),
            (None, None) => Value::Null,
        };
        let mut manifests = BTreeMap::new();
        if !data.is_null() {
            manifests.insert(
                "broker-settings.yaml",
                kubectl.render(&[self.render_config_map(&snapshot.set, data.clone())]).await?,
            );
        }
        if has_ended && let Some(controllers) = ControllerSet::of(self.setup) {
            // The controllers can't start without their Secret, and the operator may apply their manifests from now on.
            controllers.save_files().await?;
            manifests.insert("controllers.yaml", controllers.render_final().await?);
        }
        for (name, yaml) in &manifests {
            folder.write_nested(&format!("manifests/{name}"), yaml.as_bytes())?;
        }

        let copies = snapshot.secret.list_copies();
        let changes = ChartChanges {
            section: self.section,
            set: &snapshot.set,
            settings: text(&data[SETTINGS_KEY]),
            copies: &copies,
        };
        if changes.find_release().is_some() {
            // The operator may have added entries to its lists.
            if folder.read_nested(VALUES_FILE)?.is_none() {
                folder.write_nested(VALUES_FILE, changes.render_values().as_bytes())?;
            }
            folder.write_nested(OBJECTS_FILE, render_objects(&Vec::from_iter(manifests.into_values())).as_bytes())?;
        }

        let controller = self.setup.derive_kafka_file(NodeId(self.setup.file.controllers.first_id.into()))?;
        let page = changes.render_runbook(&self.setup.file, controller.get("sasl.mechanism.controller.protocol"));
        folder.write_nested(RUNBOOK, page.as_bytes())
    }

    /// Writes the files that the operator keeps, and returns the path of the runbook.
    pub async fn save_installation(&self) -> Result<String, Failure> {
        self.save_manifests(true).await.map(|()| RUNBOOK.to_owned())
    }

    /// Refuses while the operator's own manifests would undo the migration.
    pub(super) async fn require_new_source(&self) -> Result<(), Failure> {
        self.save_manifests(false).await?;
        let snapshot = self.take_snapshot().await?;
        let example =
            ChartChanges { section: self.section, set: &snapshot.set, settings: "", copies: &[] }.suggest_source();
        let refusal = Failure::blocked(
            "your own manifests could start the brokers on ZooKeeper again, so nothing was finalized",
        )
        .next(format!("change your chart as in the first section of {RUNBOOK}"))
        .next(format!(
            "then name the command that renders it under [statefulset] in {FILE_NAME}, as in source = \"{example}\""
        ));

        let Some(source) = &self.section.source else {
            return Err(refusal.why("it is not known where they come from").with_code(MessageCode::SourceUnknown));
        };
        let rendered = self.render_source(source).await.map_err(|why| refusal.clone().why(why.to_string()))?;
        let outdated = self
            .section
            .explain_outdated_manifests(&rendered)
            .or_else(|| self.section.find_lost_parts(snapshot.template(), &rendered));
        if let Some(why) = outdated {
            return Err(refusal.why(why).with_code(MessageCode::SourceOutdated));
        }
        self.require_no_displaced_objects(source, &rendered).await
    }

    async fn render_source(&self, source: &str) -> Result<Vec<Value>, Failure> {
        let record = RecordedCommand::begin("localhost", "render your manifests", source);
        let printed = collect_answer(detached_shell(source).kill_on_drop(true), &[]).await;
        record.end(&printed);
        let printed = printed.map_err(Failure::from_error)?;
        if !printed.status.success() {
            return Err(Failure::failed(format!(
                "`{source}` has failed: {:.300}",
                String::from_utf8_lossy(&printed.stderr).trim()
            )));
        }
        self.section.kubectl().parse(&printed.stdout).await
    }

    /// Refuses if our `extraDeploy` list would replace the operator's, whose objects the next Helm upgrade would then
    /// delete. `rendered` is the output of `source` with our list, and is compared with its output without.
    async fn require_no_displaced_objects(&self, source: &str, rendered: &[Value]) -> Result<(), Failure> {
        let folder = &self.setup.folder;
        if !source.contains(OBJECTS_FILE) {
            return Ok(());
        }

        let Some(ours) = folder.read_nested(OBJECTS_FILE)? else { return Ok(()) };
        folder.write_nested(OBJECTS_FILE, b"{}")?;
        let without_ours = self.render_source(source).await;
        folder.write_nested(OBJECTS_FILE, &ours)?;

        let name = |object: &Value| format!("{}/{}", text(&object["kind"]), text(&object["metadata"]["name"]));
        let mut displaced = Vec::from_iter(without_ours?.iter().map(name));
        displaced.retain(|own| !rendered.iter().any(|object| name(object) == *own));
        if displaced.is_empty() {
            return Ok(());
        }
        Err(Failure::blocked(format!(
            "{OBJECTS_FILE} would replace your own extraDeploy objects, so nothing was finalized"
        ))
        .why(format!("Helm would delete {}", displaced.join(", ")))
        .with_code(MessageCode::SourceOutdated)
        .next(format!(
            "take that file out of `source` in {FILE_NAME}, and after the end add its entries to your own extraDeploy"
        )))
    }

    /// The ways in which the controllers are less protected than the brokers.
    pub(super) async fn find_exposure(&self) -> Result<Vec<MachineFault>, Failure> {
        let Some(controllers) = ControllerSet::of(self.setup) else { return Ok(Vec::new()) };
        controllers.find_exposure(&self.take_snapshot().await?.template()["metadata"]["labels"]).await
    }

    /// After the migration: what in the brokers' pods needs ZooKeeper, and the warnings about the controllers.
    ///
    /// # Errors
    /// The API server can't be asked.
    pub async fn find_remains(&self) -> Result<(HoldSearch, Vec<String>), Failure> {
        let snapshot = self.take_snapshot().await?;
        let mut search = HoldSearch::default();
        if self.section.may_wait_for_zookeeper(&snapshot.set) {
            search.holds.insert("an init container or a probe of the brokers' pods names it".to_owned());
        }
        for container in super::list(&snapshot.template()["spec"]["initContainers"]) {
            search.unjudged.insert(format!("what the scripts of the init container {} do", text(&container["name"])));
        }
        search
            .searched
            .insert("the commands of the brokers' init containers and probes, with their variables".to_owned());

        let mut warnings = Vec::new();
        for fault in self.find_exposure().await? {
            match fault {
                MachineFault::ControllersExposed { cause, remedy } => warnings.push(format!("{cause}: {remedy}")),
                MachineFault::NotChecked(what) => warnings.push(format!("not checked: {what}")),
                _ => {}
            }
        }
        Ok((search, warnings))
    }
}
