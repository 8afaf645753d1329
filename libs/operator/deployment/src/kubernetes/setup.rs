//! `[statefulset]` in `zk2kraft.toml`, and how `init` discovers its values.

use std::collections::BTreeMap;

use diagnostics::Failure;
use futures::future::try_join_all;
use kafka_config::kraft_mode::TargetRelease;
use metadata_core::foreign_text::ShellArgument as _;
use serde_json::{Value, json};

use super::controller_pod::{BrokerModel, HEADING};
use super::controllers::has_migration_mark;
use super::kubectl::Kubectl;
use super::managers::require_migratable;
use super::smoke_test::SmokeTestPod;
use super::snapshot::SetSnapshot;
use super::{list, text};
use crate::containers::{ContainerBroker, begin_script};
use crate::file_names::POD_TEMPLATE_FILE;
use crate::hosts::inspection::try_ports;
use crate::machine::RemoteMachine;
use crate::setup::{ControllersSection, MigrationFile, MigrationFolder, StatefulSetSection};

/// The id of the controllers' user if the brokers run as root. Apache's image has a user with this id.
const NON_ROOT_USER: u32 = 1000;
const CONTROLLER_COUNT: usize = 3;

impl StatefulSetSection {
    pub(super) fn kubectl(&self) -> Kubectl<'_> {
        Kubectl {
            program: self.stand_in.as_deref().unwrap_or("kubectl"),
            context: &self.context,
            namespace: &self.namespace,
        }
    }

    /// The value of `reach`.
    pub fn render_reach(&self) -> String {
        let flags = String::from_iter(self.kubectl().list_flags().iter().map(|flag| format!(" {}", flag.quoted())));
        format!("{}{flags} exec --stdin {{pod}} --container {} --", self.kubectl().program, self.container.quoted())
    }

    pub(super) fn reach_pod(&self, name: &str) -> Result<RemoteMachine, Failure> {
        RemoteMachine::new(&self.render_reach(), name)
    }

    /// The name of the Secret and of the ConfigMap with the brokers' new files.
    pub(super) fn name_secret(&self) -> String {
        format!("{}-kraft", self.name)
    }

    /// The name of the controllers' StatefulSet, Service and Secret.
    pub fn name_controllers(&self) -> String {
        format!("{}-controller", self.name)
    }

    /// The operator's template for the controllers' pods.
    ///
    /// # Errors
    /// Its file is missing, or has no such template.
    pub(super) async fn read_pod_template(&self, folder: &MigrationFolder) -> Result<Value, Failure> {
        let unusable = || Failure::usage(format!("{POD_TEMPLATE_FILE} can't be used"));
        let Some(yaml) = folder.read_nested(POD_TEMPLATE_FILE)? else {
            return Err(unusable()
                .why("it is missing")
                .next("put it back; or delete zk2kraft.toml, and run `zk2kraft init` again"));
        };
        let objects =
            self.kubectl().parse(&yaml).await.map_err(|failure| unusable().because(&failure).next("correct it"))?;
        match objects.into_iter().next() {
            Some(mut object) if self.find_container(&object["template"]["spec"]).is_object() => {
                Ok(object["template"].take())
            }
            _ => Err(unusable()
                .why(format!("it is not a PodTemplate with a container {}", self.container))
                .next("correct it")),
        }
    }

    /// The names at which the controllers are reached.
    pub fn list_controller_hosts(&self) -> Vec<String> {
        let name = self.name_controllers();
        (0..CONTROLLER_COUNT).map(|ordinal| format!("{name}-{ordinal}.{name}.{}.svc", self.namespace)).collect()
    }
}

/// What `init` learns from the API server and from the pods.
pub struct FoundStatefulSet {
    /// What `zk2kraft.toml` will say about it.
    pub section: StatefulSetSection,
    /// The pod of each broker, by its id.
    pub pods: BTreeMap<i32, String>,
    user: u32,
    template: Value,
}

impl FoundStatefulSet {
    /// `named` is `NAMESPACE/NAME`. Writes the template of the controllers' pods into `folder`, unless one is there.
    ///
    /// # Errors
    /// There is no such StatefulSet, it can't be migrated, or a pod has no broker that runs.
    pub async fn read(named: &str, image: String, folder: &MigrationFolder) -> Result<Self, Failure> {
        let (namespace, name) = named
            .split_once('/')
            .ok_or_else(|| Failure::usage("--statefulset can't be used").next("write it as NAMESPACE/NAME"))?;
        let mut section = StatefulSetSection {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            image,
            storage: "8Gi".to_owned(),
            ..Default::default()
        };
        // Inside a pod kubectl has no current context, so a failure leaves it empty.
        section.context =
            section.kubectl().run(&["config", "current-context"], b"").await.unwrap_or_default().trim().to_owned();

        let snapshot = SetSnapshot::take(&section).await?;
        let names = snapshot.name_pods();
        let has_files = snapshot.secret.exists() || snapshot.config_map.is_some();
        let set = snapshot.set;
        require_migratable(&set)?;

        let controllers = section.kubectl().get(&["statefulset", &section.name_controllers()]).await?;
        let is_our_migration = controllers.iter().any(has_migration_mark);
        let is_name_taken = has_files || !controllers.is_empty();
        if is_name_taken && !is_our_migration {
            return Err(Failure::blocked(format!(
                "there is a Secret or a ConfigMap {}, or a StatefulSet {} already",
                section.name_secret(),
                section.name_controllers()
            ))
            .next("the migration needs both names: if they are left from an earlier attempt, delete them"));
        }

        let template = set["spec"]["template"].clone();
        let first_pod = names.first().map_or("", String::as_str);
        // The broker's container is the first in which a broker runs. If there is none, the last one stays selected.
        for container in list(&template["spec"]["containers"]) {
            section.container = text(&container["name"]).to_owned();
            let reading = begin_script().then(metadata_core::shell_command!("read_running_file"));
            let output = section.reach_pod(first_pod)?.run("find the broker's container", &reading).await;
            let runs_broker = output.is_ok_and(|output| output.has("file"));
            if runs_broker {
                break;
            }
        }
        section.storage_class =
            set["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"].as_str().map(str::to_owned);

        let brokers =
            try_join_all(names.iter().map(async |name| ContainerBroker::read(section.reach_pod(name)?).await)).await?;
        let user = match brokers.first().map(|broker| broker.owner) {
            Some([user, _group]) if user != 0 => user,
            _ => NON_ROOT_USER,
        };

        if let Some(broker) = brokers.first()
            && folder.read_nested(POD_TEMPLATE_FILE)?.is_none()
        {
            let services = section.kubectl().get(&["services"]).await?;
            let pod_template = section.derive_pod_template(&BrokerModel {
                set: &set,
                services: &services,
                process: &broker.process,
                user,
            });
            let object = json!({"apiVersion": "v1", "kind": "PodTemplate", "metadata": {"name": section.name_controllers()}, "template": pod_template});
            let yaml = section.kubectl().render(&[object]).await?;
            folder.write_nested(POD_TEMPLATE_FILE, format!("{HEADING}{yaml}").as_bytes())?;
        }
        Ok(Self {
            pods: brokers.iter().map(|broker| (broker.id.0, broker.name().to_owned())).collect(),
            section,
            user,
            template,
        })
    }

    /// Fills in `file` for controllers that run in pods. Starts a test pod to find out which release of Kafka the new
    /// image has, and returns that release.
    ///
    /// # Errors
    /// Such a pod does not start, or the image can't be used.
    pub async fn complete(&self, file: &mut MigrationFile, folder: &MigrationFolder) -> Result<TargetRelease, Failure> {
        let ControllersSection { listen_host, program, data_directory, user, .. } = &mut file.controllers;
        // A new pod's name does not resolve at once, so the controller can't bind to it.
        *listen_host = Some("0.0.0.0".to_owned());
        *program = format!("{data_directory}/zk2kraft");
        *user = self.user.to_string();

        let pod_template = self.section.read_pod_template(folder).await?;
        let test_pod =
            SmokeTestPod::start(&self.section, &pod_template, &self.template["spec"], &file.controllers).await?;
        file.brokers.release.clone_from(&test_pod.image.release);
        file.brokers.hosts = self.pods.clone();
        file.statefulset = Some(self.section.clone());
        Ok(test_pod.image.version.target())
    }

    /// Tries `addresses` from the first broker's pod, and returns those that can't be reached from there.
    ///
    /// # Errors
    /// Its pod can't be reached.
    pub async fn find_closed_ports(&self, addresses: &[String]) -> Result<Vec<String>, Failure> {
        let pod = self.section.reach_pod(self.pods.values().next().map_or("", String::as_str))?;
        let output = pod.run("try the brokers' listeners", &begin_script().then(try_ports(addresses))).await?;
        Ok(output.text("closed-ports").lines().map(str::to_owned).collect())
    }
}
