//! The pods of the controllers. They run the new image from the start, and wait until our files are copied into them,
//! so that they can be set up like machines.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use checks::MachineFault;
use diagnostics::Failure;
use metadata_core::shell_command;
use serde_json::{Value, json};

use super::exposure::ControllerSurroundings;
use super::kubectl::Kubectl;
use super::manifests::TEMPORARY;
use super::network_policy::find_unmatched;
use super::snapshot::SetSnapshot;
use super::{StatefulSetSection, text};
use crate::containers::{ContainerBroker, begin_script};
use crate::machine::name_pod;
use crate::setup::MigrationSetup;

const SUPERVISOR: &str = include_str!("supervisor.sh");

const DURING_MIGRATION: &str = "manifests/controllers-during-migration.yaml";

/// The index of the StatefulSet in the result of [`ControllerSet::derive`].
const STATEFUL_SET: usize = 2;

/// Whether the controllers' StatefulSet has the annotation that we keep on it during the migration.
pub(super) fn has_migration_mark(set: &Value) -> bool {
    !set["metadata"]["annotations"][TEMPORARY].is_null()
}

/// The StatefulSet in whose pods the controllers run.
pub struct ControllerSet<'a> {
    setup: &'a MigrationSetup,
    section: &'a StatefulSetSection,
}

impl<'a> ControllerSet<'a> {
    /// `None` if the controllers run on machines, and not in pods.
    pub fn of(setup: &'a MigrationSetup) -> Option<Self> {
        setup.file.statefulset.as_ref().map(|section| Self { setup, section })
    }

    fn kubectl(&self) -> Kubectl<'_> {
        self.section.kubectl()
    }

    fn name_claims(&self) -> Vec<String> {
        self.setup
            .file
            .controllers
            .hosts
            .iter()
            .map(|host| format!("persistentvolumeclaim/data-{}", name_pod(host)))
            .collect()
    }

    /// The controllers' StatefulSet; `None` if neither it nor any of its volumes exists.
    ///
    /// # Errors
    /// The API server can't be asked, or only the volumes are left.
    async fn read(&self) -> Result<Option<Value>, Failure> {
        let mut names = vec![format!("statefulset/{}", self.section.name_controllers())];
        names.extend(self.name_claims());
        let mut found = self.kubectl().get(&Vec::from_iter(names.iter().map(String::as_str))).await?;
        found.retain(|object| object["metadata"]["deletionTimestamp"].is_null());

        let set = found.iter().find(|object| object["kind"] == "StatefulSet");
        if set.is_none() && !found.is_empty() {
            let name = self.section.name_controllers();
            return Err(Failure::failed(format!("the StatefulSet {name} is gone, but its volumes are there"))
                .next(format!("create it again with `kubectl apply`, from {DURING_MIGRATION}, or from manifests/controllers.yaml if that is there")));
        }
        Ok(set.cloned())
    }

    /// Whether the StatefulSet has been created.
    pub async fn exists(&self) -> Result<bool, Failure> {
        Ok(self.read().await?.is_some())
    }

    /// Whether anything of ours is left in the API server.
    pub async fn has_traces(&self) -> Result<bool, Failure> {
        Ok(self.read().await?.is_some_and(|set| has_migration_mark(&set)))
    }

    /// The controllers' Service, PodDisruptionBudget and StatefulSet, in that order.
    async fn derive(&self, supervisor: Option<&str>) -> Result<[Value; 3], Failure> {
        let brokers = SetSnapshot::take(self.section).await?;
        let pod_template = self.section.read_pod_template(&self.setup.folder).await?;
        Ok(self.section.derive_controllers(&self.setup.file, &pod_template, &brokers.set, supervisor))
    }

    async fn list_policies(&self) -> Result<Vec<Value>, Failure> {
        self.kubectl().get(&["networkpolicies"]).await
    }

    /// Our NetworkPolicy, if there is one. It is looked for in the list, because a migration without one needs no right
    /// to it.
    async fn read_policy(&self) -> Result<Option<Value>, Failure> {
        let name = self.section.name_policy();
        Ok(self.list_policies().await?.into_iter().find(|policy| policy["metadata"]["name"] == *name))
    }

    /// The NetworkPolicy for controllers with this template, if they need one.
    async fn derive_policy(&self, template: &Value) -> Result<Option<Value>, Failure> {
        let brokers = SetSnapshot::take(self.section).await?;
        let mut policies = self.list_policies().await?;
        // One that an interrupted run has left is written again.
        policies.retain(|policy| policy["metadata"]["name"] != *self.section.name_policy());
        if find_unmatched(&policies, brokers.template(), template).is_none() {
            return Ok(None);
        }
        let pod = brokers.name_pods().into_iter().next().unwrap_or_default();
        let listeners = ContainerBroker::read(self.section.reach_pod(&pod)?).await?.found.config.listeners();
        Ok(Some(self.section.derive_policy(&self.setup.file, &policies, &brokers.set, &listeners)))
    }

    /// The ways in which the controllers are less protected than the brokers.
    pub(super) async fn find_exposure(&self, broker_labels: &Value) -> Result<Vec<MachineFault>, Failure> {
        let kubectl = self.kubectl();
        // Controllers that don't exist yet will get a policy if they need one.
        let (set, policies) = match self.read().await? {
            Some(set) => (set, self.list_policies().await?),
            None => (self.derive(None).await?[STATEFUL_SET].take(), Vec::new()),
        };

        let names =
            Vec::from_iter(self.setup.file.controllers.hosts.iter().map(|host| format!("pod/{}", name_pod(host))));
        let pods = kubectl.get(&Vec::from_iter(names.iter().map(String::as_str))).await?;
        let names = Vec::from_iter(pods.iter().map(|pod| format!("node/{}", text(&pod["spec"]["nodeName"]))));
        let nodes = if pods.is_empty() {
            None
        } else {
            kubectl.get(&Vec::from_iter(names.iter().map(String::as_str))).await.ok()
        };

        let template = &set["spec"]["template"];
        Ok(ControllerSurroundings {
            template,
            pods: &pods,
            nodes: nodes.as_deref(),
            policies: &policies,
            broker_labels,
        }
        .judge())
    }

    /// The manifests of the controllers as they remain after the migration.
    pub(super) async fn render_final(&self) -> Result<String, Failure> {
        let mut objects = Vec::from(self.derive(None).await?);
        if let Some(policy) = self.read_policy().await? {
            objects.push(self.section.wrap_policy(&policy["spec"], &SetSnapshot::take(self.section).await?.set));
        }
        self.kubectl().render(&objects).await
    }

    async fn wait_for_pods(&self) -> Result<(), Failure> {
        for host in &self.setup.file.controllers.hosts {
            self.kubectl().wait_for_pod(name_pod(host)).await?;
        }
        Ok(())
    }

    /// Creates the pods unless they exist, and waits until they run. If new pods don't start, they are removed again.
    pub async fn create(&self) -> Result<(), Failure> {
        if self.exists().await? {
            return self.wait_for_pods().await;
        }

        let mut objects = self.derive(Some(SUPERVISOR)).await?;
        objects[STATEFUL_SET]["metadata"]["annotations"][TEMPORARY] =
            json!("zk2kraft removes this mark at the end of the migration");
        let policy = self.derive_policy(&objects[STATEFUL_SET]["spec"]["template"]).await?;
        let manifest = self.kubectl().render(&[policy.as_slice(), &objects].concat()).await?;
        self.setup.folder.write_nested(DURING_MIGRATION, manifest.as_bytes())?;

        // This is a call of its own, because kubectl goes on after an object that is refused.
        if let Some(policy) = policy {
            self.kubectl().apply(&[policy]).await.map_err(|failure| {
                failure
                    .next("if you lack the right, apply the current role.yaml, as in docs/guides/kubernetes.md#rights")
            })?;
        }
        self.kubectl().apply(&objects).await?;

        let started = self.wait_for_pods().await;
        if started.is_err() {
            self.remove().await?;
        }
        started
    }

    /// Deletes the pods with their volumes. The StatefulSet is deleted last, so that after an interruption
    /// [`Self::has_traces`] still finds it.
    pub async fn remove(&self) -> Result<(), Failure> {
        let others = ["service", "poddisruptionbudget", "statefulset"]
            .map(|kind| format!("{kind}/{}", self.section.name_controllers()));
        let mut names = self.name_claims();
        if self.read_policy().await?.is_some() {
            names.push(format!("networkpolicy/{}", self.section.name_policy()));
        }
        names.extend(others);
        let arguments = ["delete", "--ignore-not-found"].into_iter().chain(names.iter().map(String::as_str));
        self.kubectl().run(&Vec::from_iter(arguments), b"").await?;
        self.setup.folder.remove_nested(DURING_MIGRATION);
        self.delete_smoke_test_pods().await
    }

    async fn delete_smoke_test_pods(&self) -> Result<(), Failure> {
        self.kubectl()
            .run(&["delete", "pods", &format!("--selector={TEMPORARY}={}", self.section.name)], b"")
            .await
            .map(drop)
    }

    /// Whether the files of Kafka's controllers have moved into their Secret.
    pub async fn is_final(&self) -> Result<bool, Failure> {
        let Some(set) = self.read().await? else { return Ok(false) };
        let runs_our_program = set["spec"]["template"].to_string().contains(&self.setup.file.controllers.program);
        Ok(!runs_our_program)
    }

    /// Copies the files of Kafka's controllers into their Secret, unless the pods already start from that Secret.
    pub(super) async fn save_files(&self) -> Result<(), Failure> {
        if self.is_final().await? {
            return Ok(());
        }

        let controllers = &self.setup.file.controllers;
        let mut files = BTreeMap::new();
        for (id, host) in controllers.members() {
            let mut paths = self.setup.paths_for(id);
            paths.push(controllers.kafka_file(id));
            let mut script = begin_script();
            for path in &paths {
                script = script.then(shell_command!("emit_file {0} {0}", path));
            }
            let output = self.section.reach_pod(host)?.run("read the files of Kafka's controller", &script).await?;
            for path in &paths {
                if let Some(file_name) = path.rsplit('/').next()
                    && let Some(content) = output.bytes(path)
                {
                    files.insert(file_name.to_owned(), STANDARD.encode(content));
                }
            }
        }

        let name = self.section.name_controllers();
        self.kubectl()
            .apply(&[json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": files})])
            .await
    }

    /// Moves the files of Kafka's controllers into a Secret, and has Kubernetes restart them one by one, without our script.
    pub async fn make_final(&self) -> Result<(), Failure> {
        let name = self.section.name_controllers();
        let controllers = &self.setup.file.controllers;
        if !self.is_final().await? {
            self.save_files().await?;
            let mut objects = self.derive(None).await?;
            objects[STATEFUL_SET]["metadata"]["annotations"] =
                self.read().await?.unwrap_or_default()["metadata"]["annotations"].take();
            self.kubectl().apply(&objects).await?;
        }
        self.kubectl().run(&["rollout", "status", "--timeout=5m", &format!("statefulset/{name}")], b"").await?;

        for host in &controllers.hosts {
            self.section
                .reach_pod(host)?
                .run(
                    "remove the files that are in the Secret now",
                    &begin_script().then(shell_command!("rm -rf {}/files", controllers.data_directory)),
                )
                .await?;
        }

        self.delete_smoke_test_pods().await?;
        self.setup.folder.remove_nested(DURING_MIGRATION);
        self.kubectl().run(&["annotate", "statefulset", &name, &format!("{TEMPORARY}-")], b"").await.map(drop)
    }

    /// The command that shows a controller's log.
    pub fn name_log_command(&self, host: &str) -> String {
        format!("kubectl --namespace {} logs {}", self.section.namespace, name_pod(host))
    }

    /// The last lines of this controller's log.
    pub async fn read_journal(&self, host: &str) -> Result<String, Failure> {
        self.kubectl().run(&["logs", "--tail=12", name_pod(host)], b"").await
    }
}
