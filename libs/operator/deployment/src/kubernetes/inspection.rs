//! The inspection and the smoke tests before a pod gets the new image.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use async_trait::async_trait;
use checks::{BrokerCensus, BrokerFile, ClusterFacts, MachineFacts, MachineFault};
use control_protocol::roll::RestartBaseline;
use diagnostics::{Code, Failure, MissingFact};
use futures::stream::{self, StreamExt as _};
use kafka_config::Properties;
use kafka_config::kraft_mode::needed_at_start;
use kafka_log::BrokerDir;
use kafka_wire::client::ChannelSecurity;
use launch::{JavaProcess, WayBack};
use metadata_core::id::NodeId;
use metadata_core::proof_topics::PROOF_TOPIC_PREFIX;
use metadata_core::shell_command;
use rollout::PARALLEL_MACHINES_MAX;
use rollout::broker_file::ConfigFile;
use rollout::port::{BrokerServers as _, ClientReading, KraftConfig};

use super::managers::require_migratable;
use super::pod_line::PodLaunch;
use super::smoke_test::{SmokeTestPod, try_init_containers};
use super::{BrokerPods, text};
use crate::containers::{ContainerBroker, ContainerDefinition, ContainerFiles};
use crate::hosts::{ControllerHost, OwnProgram, describe_failure, describe_settings_changes};
use crate::monitoring::advise_on_monitoring;
use crate::restart::broker_facts::{
    InspectedBroker, convert_settings, find_changed_settings, ignore_partial_zk_outage,
};
use crate::restart::disks::BrokerLogs;
use crate::restart::prepare::{BrokerInspector, PreparedConfig, RestartGate};
use crate::zookeeper_probe::ReturningBroker;

/// How long a smoke test's pod is reused. This is well below the hour after which the pod ends by itself.
const SMOKE_TEST_POD_KEPT_FOR: Duration = Duration::from_secs(1800);

/// The pod for the smoke tests, which all brokers share. They use it one at a time, because each test starts Java.
#[derive(Default)]
pub(super) struct ImageSmokeTests<'a> {
    pod: Option<Rc<SmokeTestPod<'a>>>,
    /// `None` until the agent has been tried in the new image. Then `Some(None)` if it works, and otherwise the reason.
    agent_refusal: Option<Option<String>>,
}

/// What a broker's switch needs from its latest smoke test.
pub(super) struct TriedBroker {
    pub(super) files: ContainerFiles,
    pub(super) owner: [u32; 2],
    pub(super) way_back: WayBack,
    pub(super) facts: MachineFacts,
}

/// Parses a size in bytes as Kubernetes or Java writes it. `unit` is the value of a plain `K`: 1000 for Kubernetes,
/// 1024 for Java.
fn parse_size(size: &str, unit: f64) -> Option<f64> {
    let number = size.trim_end_matches(|character: char| character.is_ascii_alphabetic());
    let suffix = size.strip_prefix(number)?.to_uppercase();
    let base = if suffix.ends_with('I') { 1024.0 } else { unit };
    let power = (0..).zip(["", "K", "M", "G", "T"]).find(|(_, prefix)| *prefix == suffix.trim_end_matches('I'))?.0;
    Some(number.parse::<f64>().ok()? * base.powi(power))
}

fn find_heap_above_limit(process: &JavaProcess, limit: &str) -> Option<MachineFault> {
    let heap = process.find_option("-Xmx")?;
    if parse_size(heap, 1024.0)? < parse_size(limit, 1000.0)? {
        return None;
    }
    Some(MachineFault::LaunchChanges {
        cause: format!(
            "its heap may grow to {heap}, and its container is killed at {limit}, which the new release may reach sooner"
        ),
        remedy: "raise that limit, or lower the heap".to_owned(),
    })
}

/// A broker that runs on ZooKeeper, in its pod.
struct PodBroker<'a, 'b> {
    pods: &'b BrokerPods<'a>,
    broker: ContainerBroker,
    definition: ContainerDefinition,
    needs_agent: bool,
    /// The addresses that it must reach.
    addresses: Option<&'b [String]>,
    /// What its inspection has read of its clients.
    clients: RefCell<Option<ClientReading>>,
    /// The risks that were found in its StatefulSet.
    risks: Vec<MachineFault>,
}

impl PodBroker<'_, '_> {
    async fn try_image(&self, new: &Properties) -> Result<Rc<TriedBroker>, Failure> {
        let Self { pods, broker, .. } = self;
        let setup = self.pods.setup;
        let test_pod = pods.find_smoke_test_pod().await?;
        let options = [&setup.file.brokers.add_options[..], &setup.file.brokers.drop_options];
        let files = broker.derive_files(new, &test_pod.image, &self.definition, options).await?;

        let earlier = pods.tried.borrow().get(&broker.id).cloned();
        let mut smoke_tests = pods.smoke_tests.lock().await;
        let has_same_files = |earlier: &Rc<TriedBroker>| {
            earlier.files.settings == files.settings && earlier.files.launch.variables == files.launch.variables
        };
        let mut facts = MachineFacts::default();
        match earlier.filter(has_same_files) {
            Some(earlier) => facts = earlier.facts.clone(),
            None => test_pod.image.try_files(&files, &mut facts).await?,
        }

        if self.needs_agent && smoke_tests.agent_refusal.is_none() {
            smoke_tests.agent_refusal = Some(test_pod.image.try_agent().await?);
        }
        facts.faults.retain(|fault| !matches!(fault, MachineFault::NoAgent(_)));
        facts.faults.extend(smoke_tests.agent_refusal.clone().flatten().map(MachineFault::NoAgent));

        let major = if test_pod.image.version.is_4() { 4 } else { 3 };
        let tried = Rc::new(TriedBroker {
            files,
            owner: broker.owner,
            way_back: WayBack {
                new_jar: format!("{}/libs/kafka-clients-{major}.*", test_pod.image.release),
                metadata_log: broker.locate_metadata_log().display().to_string(),
                log_dirs: broker.found.list_log_dirs().iter().map(|dir| dir.display().to_string()).collect(),
                proof_prefix: PROOF_TOPIC_PREFIX.to_owned(),
            },
            facts,
        });
        pods.tried.borrow_mut().insert(broker.id, Rc::clone(&tried));
        Ok(tried)
    }

    fn describe_changes(&self, files: &ContainerFiles) -> Vec<String> {
        let section = self.pods.section;
        let name = self.broker.name();
        let mut lines = vec![
            format!(
                "its pod gets the image {}, and the command `bash {}/start.sh`",
                section.image,
                launch::CONTAINER_FOLDER
            ),
            format!(
                "new POD.properties in the Secret {}, from the file that it runs with; at the end one file for all brokers, in a ConfigMap",
                section.name_secret()
            ),
        ];
        lines.extend(describe_settings_changes(self.broker.found.config.written(), &files.settings));
        lines.extend(files.copied.0.keys().map(|path| format!("{path} is copied into that Secret, so renew it there")));
        lines.iter().map(|line| line.replace(name, "POD")).collect()
    }
}

#[async_trait(?Send)]
impl BrokerInspector for PodBroker<'_, '_> {
    async fn list_clients(&self) -> Option<Result<BrokerCensus, MissingFact>> {
        Some(self.broker.reach_agent().list_clients_if_attached().await)
    }

    async fn inspect(&self, new: Option<&Properties>, addresses: &[String]) -> (MachineFacts, Vec<BrokerDir>) {
        let inspecting = self.broker.inspect(&self.definition, self.addresses.unwrap_or(addresses));
        let trying = async { Some(self.try_image(new?).await) };
        let reading = self.broker.read_clients(self.pods.summarize_output(self.broker.name()));
        let ((mut facts, dirs), client_reading, tried) = tokio::join!(inspecting, reading, trying);

        facts.faults.extend(self.risks.iter().cloned());
        if self.runs_on_zookeeper() {
            facts.monitoring = advise_on_monitoring(&self.pods.setup.file, &self.broker.process);
        }
        match tried {
            Some(Ok(tried)) => {
                facts.release = tried.facts.release.clone();
                facts.changes = self.describe_changes(&tried.files);
                facts.faults.extend(tried.facts.faults.iter().cloned());
            }
            Some(Err(failure)) => facts.faults.push(describe_failure(&failure)),
            None => {}
        }

        match client_reading {
            Ok((counters, clients)) => {
                let clients = if self.runs_on_zookeeper() { Some(clients) } else { None };
                self.clients.replace(clients);
                facts.requests = Some(counters.map(|counters| counters.requests));
            }
            Err(failure) => facts.requests = Some(Err(MissingFact::new(failure))),
        }
        (facts, dirs)
    }

    async fn list_log_directories(&self) -> Result<Vec<BrokerDir>, Failure> {
        self.pods.list_log_directories(self.broker.id).await
    }

    fn runs_on_zookeeper(&self) -> bool {
        self.broker.found.config.get("process.roles").is_none()
    }

    fn config_location(&self) -> String {
        format!("{}:{}", self.broker.name(), self.broker.found.config_path)
    }
}

impl<'a> BrokerPods<'a> {
    /// Returns why ZooKeeper would not serve the broker in this `container` with its `old_file`, or `None` if it would.
    ///
    /// # Errors
    /// The container can't be reached.
    pub(super) async fn try_own_zookeeper(
        &self,
        container: &ContainerBroker,
        old_file: &ConfigFile,
    ) -> Result<Option<Failure>, Failure> {
        let file = &self.setup.file;
        let id = container.id;
        if file.accept.covers(Code::OldLaunchFails, id) {
            return Ok(None);
        }

        let process = &container.process;
        let mut broker = ReturningBroker { id, cluster: &file.cluster, settings: old_file.parse()?, process };
        broker.replace_local_address(&file.zookeeper);
        let measuring = shell_command!("has_spare_memory || emit no-memory </dev/null");
        if container.call("see whether a second Java fits into the container", measuring).await?.has("no-memory") {
            let why = "its container has less than 200 MiB to spare for the probe";
            return Ok(Some(broker.refuse_untried(container.name(), why)));
        }
        broker.try_zookeeper(&container.found, "").await
    }

    async fn find_smoke_test_pod(&self) -> Result<Rc<SmokeTestPod<'a>>, Failure> {
        let mut smoke_tests = self.smoke_tests.lock().await;
        if let Some(pod) = smoke_tests.pod.clone().filter(|pod| pod.began.elapsed() < SMOKE_TEST_POD_KEPT_FOR) {
            return Ok(pod);
        }
        let pod_template = self.section.read_pod_template(&self.setup.folder).await?;
        let pod = SmokeTestPod::start(
            self.section,
            &pod_template,
            &self.take_snapshot().await?.template()["spec"],
            &self.setup.file.controllers,
        )
        .await?;
        Ok(Rc::clone(smoke_tests.pod.insert(Rc::new(pod))))
    }

    /// Tests the brokers' init containers with the new image if Helm manages the StatefulSet, because a chart usually
    /// has a single value for both images.
    async fn try_init_containers(&self) -> Result<Option<MachineFault>, Failure> {
        let snapshot = self.take_snapshot().await?;
        if snapshot.set["metadata"]["annotations"]["meta.helm.sh/release-name"].is_null() {
            return Ok(None);
        }
        let pod_template = self.section.read_pod_template(&self.setup.folder).await?;
        let why = try_init_containers(self.section, &pod_template, &snapshot.set).await?;
        Ok(why.map(|why| MachineFault::LaunchChanges {
            cause: format!("your chart's values will give the brokers' init containers the new image too. In a smoke test with that image, {why}"),
            remedy: "if a program is missing, build an image that has it, and name that in statefulset.image before you begin".to_owned(),
        }))
    }

    /// A broker's log directories as they are now.
    pub async fn list_log_directories(&self, id: NodeId) -> Result<Vec<BrokerDir>, Failure> {
        let (_, dirs) = self.read_broker(id).await?.inspect(&ContainerDefinition::default(), &[]).await;
        if dirs.is_empty() {
            return Err(Failure::failed(format!("the log directories of broker {id} can't be read")));
        }
        Ok(dirs)
    }

    async fn read_pod<'b>(
        &'b self,
        id: NodeId,
        needs_agent: bool,
        addresses: Option<&'b [String]>,
    ) -> Result<PodBroker<'a, 'b>, Failure> {
        let (broker, snapshot) = tokio::try_join!(self.read_broker(id), self.take_snapshot())?;
        require_migratable(&snapshot.set)?;
        let mut risks = self.section.find_risks(&snapshot.set);
        let spec = &snapshot.template()["spec"];
        let definition = ContainerDefinition {
            node_address: snapshot
                .find_pod(broker.name())
                .and_then(|pod| pod["status"]["hostIP"].as_str())
                .map(str::to_owned),
            ..self.section.describe_container(spec)
        };
        risks.extend(find_heap_above_limit(
            &broker.process,
            text(&self.section.find_container(spec)["resources"]["limits"]["memory"]),
        ));

        let awaits_update = snapshot.read_line().template == PodLaunch::Own
            && snapshot.list_pods_not_at_revision("updateRevision").iter().any(|pod| pod == broker.name());
        if awaits_update {
            risks.push(MachineFault::Unusable {
                cause: "its pod is older than the template of its StatefulSet".to_owned(),
                remedy: "finish that update first, or undo it".to_owned(),
            });
        }
        Ok(PodBroker { pods: self, broker, definition, needs_agent, addresses, clients: RefCell::default(), risks })
    }

    /// Converts a broker's settings, and applies every rule for its restart.
    pub(super) async fn pass_gate(&self, id: NodeId, baseline: &RestartBaseline) -> Result<KraftConfig, Failure> {
        let file = &self.setup.file;
        let pod = self.name_pod(id)?;
        let snapshot = self.take_snapshot().await?;
        if let Some(mixture) = snapshot.find_mixture() {
            return Err(mixture);
        }
        // A pod in KRaft mode has passed these checks already, and we may be unable to inspect it, because it may keep
        // crashing.
        if snapshot.find_launch(pod) == Some(PodLaunch::Kraft) {
            return Ok(KraftConfig { settings: self.read_state(id).await?.file.parse()?, ..KraftConfig::default() });
        }

        let found = self.read_pod(id, baseline.old_release.is_some(), None).await?;
        let config = &found.broker.found.config;
        let PreparedConfig { new, remarks } =
            RestartGate::new(id, baseline, &file.accept).pass_on_machine(file, &found, config).await?;
        let settings = match self.tried.borrow().get(&id) {
            Some(tried) => tried.files.settings.clone(),
            None => new,
        };
        Ok(KraftConfig { settings, min_in_sync: config.min_in_sync(), remarks, clients: found.clients.take() })
    }

    /// Gathers the facts for `check`. The smoke test's pod stands in for the controllers, because it has their labels.
    ///
    /// # Errors
    /// This program can't be read.
    pub async fn inspect_all(
        &self,
        security: &ChannelSecurity,
        facts: &ClusterFacts,
    ) -> Result<(Vec<MachineFacts>, Vec<InspectedBroker>), Failure> {
        let file = &self.setup.file;
        let program = OwnProgram::read()?;
        let first = NodeId(self.setup.file.controllers.first_id.into());
        let name = self.section.name_controllers();
        let controller = self.setup.derive_kafka_file(first).ok();
        let test_pod = match self.find_smoke_test_pod().await {
            Ok(test_pod) => test_pod,
            Err(failure) => {
                return Ok((vec![MachineFacts::new(&name, None).with(describe_failure(&failure))], Vec::new()));
            }
        };

        let stand_in = ControllerHost::on(file, first, test_pod.image.container.clone());
        let endpoints = facts.zookeeper.registrations.values().flat_map(|registration| &registration.endpoints);
        let relayed = endpoints
            .filter(|(name, _)| file.brokers.listeners.contains_key(*name))
            .map(|(_, endpoint)| endpoint.to_string());
        let servers = file.zookeeper_servers();
        let (machine, ports) = match stand_in.listen(&program).await {
            Ok(()) => {
                let is_for_brokers =
                    |name: &str| name == file.controllers.listener || name == file.brokers.inter_broker_listener;
                let ports = file
                    .list_listeners()
                    .filter(|(name, _)| is_for_brokers(name))
                    .map(|(_, port)| format!("{}:{port}", test_pod.address));
                (
                    stand_in.inspect(controller.as_ref(), &Vec::from_iter(relayed.chain(servers.clone()))).await,
                    ports.collect(),
                )
            }
            Err(failure) => (MachineFacts::default().with(describe_failure(&failure)), Vec::new()),
        };

        let old_release = facts.brokers.old_release().filter(|release| release.is_migratable_with_agent());
        let for_brokers = self.setup.derive_file_for_brokers(first).ok();
        let inspect = async |id: NodeId| {
            let found = match self.read_pod(id, old_release.is_some(), Some(&ports)).await {
                Ok(found) => found,
                Err(failure) => {
                    return (
                        MachineFacts::new(self.name_pod(id).unwrap_or("unknown"), Some(id))
                            .with(describe_failure(&failure)),
                        None,
                    );
                }
            };

            let config = &found.broker.found.config;
            let dynamic = facts.image.as_ref().map(|image| needed_at_start(image, id)).unwrap_or_default();
            let new =
                for_brokers.as_ref().map(|controller| convert_settings(id, config, &dynamic, controller, old_release));
            let (mut machine, dirs) =
                found.inspect(new.as_ref().and_then(|converted| converted.as_ref().ok()), &[]).await;

            // This comes after the inspection, because the container may have room for only one more Java.
            if file.brokers.uses_forwarding_agent() && found.runs_on_zookeeper() {
                machine.agent_trial = Some(found.broker.reach_agent().run_trial().await);
            }
            if let Some(Err(error)) = new {
                machine.faults.push(MachineFault::ConfigRefused(error.to_string()));
            }
            machine
                .faults
                .extend(find_changed_settings(id, config, &file.brokers.inter_broker_listener, facts, security).await);
            let config = config.clone().with_settings(&[("broker.id".to_owned(), id.to_string())].into());
            (machine, Some((BrokerFile { name: found.config_location(), config }, BrokerLogs { id, dirs })))
        };
        let brokers = stream::iter(facts.zookeeper.registrations.keys().copied().map(inspect))
            .buffered(PARALLEL_MACHINES_MAX)
            .collect()
            .await;

        // The free memory and disk of the test pod's node say nothing about what a controller will get.
        let mut machine = MachineFacts {
            host: name,
            available_mib: None,
            free_mib: None,
            ..ignore_partial_zk_outage(machine, &servers)
        };
        match self.find_exposure().await {
            Ok(faults) => machine.faults.extend(faults),
            Err(failure) => machine.faults.push(describe_failure(&failure)),
        }
        machine.faults.extend(self.try_init_containers().await.unwrap_or_else(|failure| {
            Some(MachineFault::NotChecked(format!("the brokers' init containers with the new image ({failure})")))
        }));
        Ok((vec![machine], brokers))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heap_that_does_not_fit_into_its_container_is_named() {
        let process = JavaProcess::of_command_line("java\0-Xmx1024m\0kafka.Kafka\0");
        let found = ["768Mi", "1G", "1.5Gi", ""].map(|limit| find_heap_above_limit(&process, limit).is_some());
        assert_eq!(found, [true, true, false, false]);
    }
}
