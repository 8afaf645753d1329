//! Implements `rollout`'s trait [`BrokerServers`] for brokers in a StatefulSet.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use async_trait::async_trait;
use control_protocol::roll::{RestartBaseline, RollDirection};
use diagnostics::Failure;
use kafka_config::Properties;
use launch::{CONTAINER_FOLDER, JavaProcess, redact_output};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::broker_file::ConfigFile;
use rollout::port::{
    AgentOutcome, AgentStop, BrokerServers, BrokerState, ClientReading, KraftConfig, PreparedSwitch, ReturnTrial,
    SwitchOrder, SwitchOutcome, SwitchTarget, UnusedFile,
};
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::inspection::{ImageSmokeTests, TriedBroker};
use super::kubectl::is_stuck;
use super::managers::require_migratable;
use super::manifests::POD_VARIABLE;
use super::pod_line::{LineMove, PodLaunch};
use super::shared_files::{SCRIPT_KEY, SETTINGS_KEY};
use super::snapshot::{OLD_STRATEGY, OLD_TEMPLATE, SetSnapshot};
use super::{StatefulSetSection, text};
use crate::agent::{AGENT_JAR, JAR};
use crate::containers::{ContainerBroker, begin_script};
use crate::hosts::refusal_log::list_summaries;
use crate::machine::{RemoteMachine, name_pod};
use crate::restart::checks::check_topic_ids;
use crate::setup::{FILE_NAME, MigrationSetup};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

const OLD_IMAGE_UNTRIED: &str = "the old image was neither pulled nor started";

/// The brokers of `zk2kraft.toml`, each in its pod.
pub struct BrokerPods<'a> {
    pub(super) setup: &'a MigrationSetup,
    pub(super) section: &'a StatefulSetSection,
    /// The latest snapshot, and the time at which reading it began.
    latest_snapshot: Mutex<Option<(Instant, Rc<SetSnapshot<'a>>)>>,
    /// Held from taking a snapshot until the change that is based on it has been written.
    pub(super) writing: Mutex<()>,
    pub(super) smoke_tests: Mutex<ImageSmokeTests<'a>>,
    pub(super) tried: RefCell<BTreeMap<NodeId, Rc<TriedBroker>>>,
}

impl<'a> BrokerPods<'a> {
    /// `None` if the brokers run on machines, and not in a StatefulSet.
    pub fn of(setup: &'a MigrationSetup) -> Option<Self> {
        let section = setup.file.statefulset.as_ref()?;
        Some(Self {
            setup,
            section,
            latest_snapshot: Mutex::default(),
            writing: Mutex::default(),
            smoke_tests: Mutex::default(),
            tried: RefCell::default(),
        })
    }

    /// Returns a snapshot that was begun after this call. Concurrent callers share one, so asking for the states of a
    /// hundred brokers takes only two snapshots.
    pub(super) async fn take_snapshot(&self) -> Result<Rc<SetSnapshot<'a>>, Failure> {
        let asked = Instant::now();
        let mut latest = self.latest_snapshot.lock().await;
        match latest.clone().filter(|(began, _)| *began > asked) {
            Some((_, snapshot)) => Ok(snapshot),
            None => {
                let began = Instant::now();
                let snapshot = Rc::new(SetSnapshot::take(self.section).await?);
                *latest = Some((began, Rc::clone(&snapshot)));
                Ok(snapshot)
            }
        }
    }

    pub(super) fn name_pod(&self, id: NodeId) -> Result<&'a str, Failure> {
        self.setup.file.brokers.host_of(id).ok_or_else(|| {
            Failure::failed(format!("{FILE_NAME} names no pod for broker {id}"))
                .next(format!("if it is a pod of {}, add {id} = \"POD\" under [brokers.hosts]", self.section.name))
                .next("all brokers must be in that one StatefulSet")
        })
    }

    pub(crate) async fn read_broker(&self, id: NodeId) -> Result<ContainerBroker, Failure> {
        let broker = ContainerBroker::read(self.section.reach_pod(self.name_pod(id)?)?).await?;
        if broker.cluster != self.setup.file.cluster {
            return Err(self.setup.file.wrong_cluster_failure(&broker.cluster, broker.name()));
        }
        if broker.id != id {
            return Err(Failure::failed(format!("{} has the data of broker {}", broker.name(), broker.id))
                .next(format!("correct [brokers.hosts] in {FILE_NAME}")));
        }
        Ok(broker)
    }

    async fn read_journal(&self, pod: &str, status: &Value) -> Option<String> {
        let previous = format!("--previous={}", status["lastState"]["terminated"].is_object());
        let logs = self
            .section
            .kubectl()
            .run(&["logs", "--tail=12", &previous, pod, "--container", &self.section.container], b"")
            .await;
        let journal = logs.unwrap_or_else(|_| text(&status["state"]["waiting"]["message"]).to_owned());
        let journal = redact_output(journal.trim(), &JavaProcess::default());
        if journal.is_empty() { None } else { Some(journal) }
    }

    /// The refusals in the last part of a broker's standard output, as `summarize_log` prints them; `None` if the
    /// output can't be read. The script runs on the operator's machine, because the output is only available through
    /// `kubectl logs`.
    pub(super) async fn summarize_output(&self, pod: &str) -> Option<String> {
        let kubectl = self.section.kubectl();
        let flags: ShellCommand = kubectl.list_flags().iter().map(|flag| shell_command!(" {}", flag)).collect();
        let container = &self.section.container;
        let reading = shell_command!(
            "summarize_command {}{} logs --tail=200000 {} --container {}",
            kubectl.program,
            flags,
            name_pod(pod),
            container
        );
        let script = begin_script().then(reading);
        let output = RemoteMachine::new("env", "localhost").ok()?.run("read the broker's log", &script).await.ok()?;
        list_summaries(&output).pop()
    }

    /// Writes a broker's new files into the Secret, together with what a rollback needs.
    async fn save_files(&self, id: NodeId, order: &SwitchOrder, with_agent: bool) -> Result<Rc<TriedBroker>, Failure> {
        let pod = self.name_pod(id)?;
        let known = self.tried.borrow().get(&id).cloned();
        let tried =
            known.ok_or_else(|| Failure::failed(format!("the new image has had no smoke test for broker {id}")))?;

        let _turn = self.writing.lock().await;
        let snapshot = self.take_snapshot().await?;
        let mut secret = snapshot.secret.clone();

        let TriedBroker { files, way_back, .. } = &*tried;
        let old_file = files.copied.redirect(&String::from_utf8_lossy(&order.expected_file.to_bytes()));
        let agent = if with_agent { Some(JAR) } else { None };
        let script = files.launch.render_for_migration(pod, way_back, agent);
        secret.set(&format!("{pod}.properties"), order.new_file.to_bytes());
        secret.set(&format!("{pod}.zookeeper"), old_file);
        secret.set(&format!("{pod}.sh"), script);
        for (name, bytes) in &files.copies {
            secret.set(name, bytes);
        }
        secret.set(SCRIPT_KEY, format!("exec bash {CONTAINER_FOLDER}/\"${POD_VARIABLE}\".sh\n"));
        secret.set(&format!("{pod}.source"), files.lasting_source.as_deref().unwrap_or_default());
        if with_agent {
            secret.set(JAR, AGENT_JAR);
        }

        // The operator's present template replaces the saved one, unless that can't be read.
        secret.read_old_template()?;
        secret.set(OLD_TEMPLATE, snapshot.find_own_template()?.to_string());
        if secret.read_old_strategy()?.is_none() {
            secret.set(OLD_STRATEGY, snapshot.set["spec"]["updateStrategy"].to_string());
        }
        self.section.kubectl().write(&secret.0).await?;
        Ok(tried)
    }

    /// Refuses the first change to the StatefulSet while an earlier update is incomplete, because an evicted pod would
    /// then come back with a different revision.
    async fn require_settled(&self) -> Result<(), Failure> {
        let snapshot = self.take_snapshot().await?;
        let unsettled = snapshot.list_pods_not_at_revision("currentRevision");
        if unsettled.is_empty() || snapshot.read_line().current != PodLaunch::Own {
            return Ok(());
        }
        // With `OnDelete`, Kubernetes never records that an update is complete. So we switch to a rolling update whose
        // partition leaves every pod alone.
        if snapshot.set["spec"]["updateStrategy"]["type"] == "OnDelete" {
            self.write_set(&snapshot, snapshot.template().clone(), roll_from(snapshot.name_pods().len())).await?;
        }
        Err(Failure::blocked(format!(
            "the last update of {} is not complete: see {}",
            self.section.name,
            unsettled.join(", ")
        )))
    }

    fn refuse_strays(&self, broker: &ContainerBroker, strays: &[String]) -> Result<(), Failure> {
        if self.setup.file.brokers.agent.is_none() || strays.is_empty() {
            return Ok(());
        }
        Err(Failure::failed("the old release does not start beside replicas that were set aside")
            .whys(strays.iter().cloned())
            .next(format!("move these out of the log directories of {}", broker.name())))
    }

    pub(super) async fn write_set(
        &self,
        snapshot: &SetSnapshot<'_>,
        template: Value,
        strategy: Value,
    ) -> Result<(), Failure> {
        let mut set = snapshot.set.clone();
        set["spec"]["template"] = template;
        set["spec"]["updateStrategy"] = strategy;
        if set == snapshot.set { Ok(()) } else { self.section.kubectl().write(&set).await }
    }
}

/// Refuses a pod whose mode is not ours to change.
fn require_switchable(snapshot: &SetSnapshot<'_>, pod: &str, order: &SwitchOrder) -> Result<(), Failure> {
    require_migratable(&snapshot.set)?;
    if snapshot.find_launch(pod) == Some(PodLaunch::Own) && order.expected_file.is_for_kraft_mode() {
        return Err(Failure::blocked(format!("{pod} runs in KRaft mode by your own manifests")).next("change it there"));
    }
    Ok(())
}

/// The update strategy under which only the pods from the ordinal `partition` on get the template.
fn roll_from(partition: usize) -> Value {
    json!({"type": "RollingUpdate", "rollingUpdate": {"partition": partition}})
}

#[async_trait(?Send)]
impl BrokerServers for BrokerPods<'_> {
    fn list_brokers(&self) -> Vec<NodeId> {
        self.setup.file.brokers.hosts.keys().copied().map(NodeId).collect()
    }

    fn unlist_broker(&self, id: NodeId) -> Result<(), Failure> {
        self.setup.folder.unlist_broker(id)
    }

    async fn read_state(&self, id: NodeId) -> Result<BrokerState, Failure> {
        let pod = self.name_pod(id)?;
        let snapshot = self.take_snapshot().await?;
        let launch = snapshot.find_launch(pod).ok_or_else(|| {
            Failure::failed(format!("the StatefulSet {} has no pod {pod}", self.section.name)).next("scale it up again")
        })?;

        let new = snapshot.secret.read(&format!("{pod}.properties")).map(ConfigFile::new);
        let old = snapshot.secret.read(&format!("{pod}.zookeeper")).map(ConfigFile::new);
        let status = snapshot.find_status(pod);
        let secret = self.section.name_secret();
        let mut state = BrokerState {
            location: format!("the pod {pod}"),
            copies: format!("the Secret {secret}"),
            zookeeper_file: old.clone(),
            has_leftovers: snapshot.secret.exists() || snapshot.read_line().template != PodLaunch::Own,
            is_running: snapshot.is_running(pod),
            is_switching: snapshot.is_terminating(pod),
            has_failed: is_stuck(&status["state"]),
            ..BrokerState::default()
        };

        if launch != PodLaunch::Own {
            state.service_fault = snapshot.find_mixture();
            if let Some(file) = new {
                state.location = format!("{pod}.properties in the Secret {secret}");
                state.file = file;
            } else {
                let shared = match &snapshot.config_map {
                    Some(config_map) => text(&config_map["data"][SETTINGS_KEY]),
                    None => "",
                };
                state.location = format!("{SETTINGS_KEY} in the ConfigMap {secret}");
                state.file = ConfigFile::new(shared);
                state.unused_file = Some(UnusedFile::default());
                state.journal = if state.has_failed { self.read_journal(pod, status).await } else { None };
                state.service_fault = state.service_fault.or_else(|| self.judge_shared_file(&state.file));
                return Ok(state);
            }
            state.unused_file = old.map(|file| UnusedFile { location: format!("the old file of {pod}"), file });
        } else if state.is_running {
            let script = begin_script().then(shell_command!("read_running_file"));
            let output = self.section.reach_pod(pod)?.run("read the broker's file", &script).await?;
            state.is_running = output.has("file");
            state.file = output.bytes("file").map(ConfigFile::new).or(old).unwrap_or_default();
        } else {
            state.file = old.unwrap_or_default();
        }

        // The operator's file is generated by the image, so no edit can be carried back into it.
        if launch != PodLaunch::Own && state.zookeeper_file.is_some() {
            state.kraft_file = Some(state.file.clone());
        }
        if state.has_failed {
            state.journal = self.read_journal(pod, status).await;
        }
        Ok(state)
    }

    async fn read_clients(&self, id: NodeId) -> Result<ClientReading, Failure> {
        let broker = self.read_broker(id).await?;
        Ok(broker.read_clients(self.summarize_output(broker.name())).await?.1)
    }

    async fn derive_kraft_config(&self, id: NodeId, baseline: &RestartBaseline) -> Result<KraftConfig, Failure> {
        self.pass_gate(id, baseline).await
    }

    async fn derive_migration_settings(&self, _: NodeId) -> Result<Properties, Failure> {
        Err(Failure::usage("a StatefulSet has no migration mode")
            .next(format!("remove brokers.migration_mode from {FILE_NAME}")))
    }

    async fn find_next_in_line(&self, direction: RollDirection) -> Result<Option<NodeId>, Failure> {
        let snapshot = self.take_snapshot().await?;
        let hosts = &self.setup.file.brokers.hosts;
        let goal = if direction == RollDirection::Forward { PodLaunch::Kraft } else { PodLaunch::Own };
        let Some(LineMove { ordinal, .. }) = snapshot.read_line().plan_move(goal) else { return Ok(None) };

        let pod = &snapshot.name_pods()[ordinal];
        let unlisted = || {
            Failure::failed(format!("{pod} is next, and {FILE_NAME} does not name its broker under [brokers.hosts]"))
        };
        hosts.iter().find(|(_, host)| *host == pod).map(|(id, _)| Some(NodeId(*id))).ok_or_else(unlisted)
    }

    async fn prepare_switch<'a>(
        &'a self,
        id: NodeId,
        order: SwitchOrder,
    ) -> Result<Box<dyn PreparedSwitch + 'a>, Failure> {
        let pod = self.name_pod(id)?;
        let snapshot = self.take_snapshot().await?;
        require_switchable(&snapshot, pod, &order)?;
        let launch = snapshot.find_launch(pod);
        let mut switch = PodSwitch { pods: self, id, goal: PodLaunch::Own, owner: [0; 2], order: order.clone() };

        match &order.target {
            SwitchTarget::KraftMode { .. } if launch == Some(PodLaunch::Kraft) => switch.goal = PodLaunch::Kraft,
            SwitchTarget::KraftMode { with_agent, .. } => {
                switch.goal = PodLaunch::Kraft;
                switch.owner = self.save_files(id, &order, *with_agent).await?.owner;
                self.require_settled().await?;
            }
            SwitchTarget::ZooKeeperMode => {
                // We can't exec into a pod that keeps crashing, but it has nothing to lose either.
                if let Ok(container) = self.read_broker(id).await
                    && let Some(refusal) = self.try_own_zookeeper(&container, &order.new_file).await?
                {
                    return Err(refusal);
                }
            }
            _ => {
                return Err(Failure::usage("a StatefulSet has no restart before the takeover")
                    .next(format!("remove brokers.migration_mode from {FILE_NAME}")));
            }
        }
        Ok(Box::new(switch))
    }

    async fn try_return(&self, id: NodeId, order: &SwitchOrder) -> Result<ReturnTrial, Failure> {
        let snapshot = self.take_snapshot().await?;
        if let Err(refusal) = require_switchable(&snapshot, self.name_pod(id)?, order) {
            return Ok(ReturnTrial::Refused(refusal));
        }
        let container = self.read_broker(id).await?;
        let other_strays = container.read_log_files().await?.other_strays;
        if let Err(refusal) = self.refuse_strays(&container, &other_strays) {
            return Ok(ReturnTrial::Refused(refusal));
        }
        match self.try_own_zookeeper(&container, &order.new_file).await? {
            Some(refusal) => Ok(ReturnTrial::Refused(refusal)),
            None => Ok(ReturnTrial::Passed { limit: Some(OLD_IMAGE_UNTRIED) }),
        }
    }

    async fn start_forwarding(&self, id: NodeId, controllers: &BTreeSet<NodeId>) -> Result<AgentOutcome, Failure> {
        self.read_broker(id).await?.reach_agent().start_forwarding(controllers).await
    }

    async fn stop_agent(&self, id: NodeId, extent: AgentStop) -> Result<(), Failure> {
        if !self.take_snapshot().await?.is_running(self.name_pod(id)?) {
            return Ok(());
        }
        self.read_broker(id).await?.reach_agent().switch_off(extent).await
    }

    /// A pod gets no watcher, because its template would have to change.
    async fn remove_watcher(&self, _: NodeId) -> Result<(), Failure> {
        Ok(())
    }

    async fn tidy_up_after_rollback(&self, id: NodeId) -> Result<(), Failure> {
        let pod = self.name_pod(id)?;
        let _turn = self.writing.lock().await;
        let snapshot = self.take_snapshot().await?;
        if snapshot.find_launch(pod) != Some(PodLaunch::Own) || snapshot.is_terminating(pod) {
            return Err(Failure::failed(format!("{pod} is set up for KRaft mode")));
        }

        // The template and the Secret are shared by all brokers, so they are only tidied up once the last broker is
        // back.
        if snapshot.read_line().plan_move(PodLaunch::Own).is_some() {
            return Ok(());
        }

        let strategy =
            snapshot.secret.read_old_strategy()?.unwrap_or_else(|| snapshot.set["spec"]["updateStrategy"].clone());
        self.write_set(&snapshot, snapshot.find_own_template()?, strategy).await?;
        self.section
            .kubectl()
            .run(&["delete", "--ignore-not-found", "secret", &self.section.name_secret()], b"")
            .await
            .map(drop)
    }

    async fn check_source(&self) -> Result<(), Failure> {
        self.require_new_source().await
    }

    async fn lock_out_zookeeper_mode(&self, id: NodeId) -> Result<(), Failure> {
        let broker = self.read_broker(id).await?;
        if broker.found.config.get("process.roles").is_none() {
            return Err(
                Failure::blocked(format!("{} runs on ZooKeeper", broker.name())).next("run `zk2kraft migrate` again")
            );
        }
        let files = broker.read_log_files().await?;
        let steps = files.plan_lock_out().into_iter().chain(files.remove_proof_strays()).collect();
        broker.change(&format!("keep the old release from starting on the data of broker {id}"), steps).await
    }

    async fn tidy_up_after_migration(&self, id: NodeId) -> Result<Vec<String>, Failure> {
        self.lock_out_zookeeper_mode(id).await?;
        self.switch_to_shared_files().await?;
        Ok(vec![format!(
            "the brokers' settings are in the ConfigMap {} now, and no longer in your chart's values",
            self.section.name_secret()
        )])
    }
}

/// The replacement of one pod.
struct PodSwitch<'a, 'b> {
    pods: &'b BrokerPods<'a>,
    id: NodeId,
    goal: PodLaunch,
    /// The ids of the broker's user and group. Only a switch that writes the template for KRaft mode needs them.
    owner: [u32; 2],
    order: SwitchOrder,
}

impl PodSwitch<'_, '_> {
    /// Checks or changes the broker's disks before the switch, because that is only possible while its container runs.
    async fn prepare_disks(&self, launch: Option<PodLaunch>) -> Result<(), Failure> {
        match (&self.order.target, launch) {
            (SwitchTarget::KraftMode { replicas_to_check, .. }, Some(PodLaunch::Own))
                if !replicas_to_check.is_empty() =>
            {
                check_topic_ids(self.id, &self.pods.list_log_directories(self.id).await?, replicas_to_check)
            }
            (SwitchTarget::ZooKeeperMode, Some(PodLaunch::Kraft)) => {
                // We can't exec into a pod that keeps crashing, but it must be rolled back all the same.
                let Ok(broker) = self.pods.read_broker(self.id).await else { return Ok(()) };
                let files = broker.read_log_files().await?;
                self.pods.refuse_strays(&broker, &files.other_strays)?;
                let steps = files.remove_proof_strays().chain(files.plan_return(false)).collect();
                broker.change(&format!("let the old release start on the data of broker {}", self.id), steps).await
            }
            _ => Ok(()),
        }
    }

    /// Changes the StatefulSet's template and partition, if necessary, so that this pod comes back with the launch
    /// `goal`. Returns the pod to delete.
    async fn update_statefulset(&self, pod: &str, stop_by: Instant) -> Result<Option<Value>, Failure> {
        let pods = self.pods;
        let section = self.pods.section;
        self.prepare_disks(pods.take_snapshot().await?.find_launch(pod)).await?;
        let state = pods.read_state(self.id).await?;
        let snapshot = pods.take_snapshot().await?;
        if state.file != self.order.expected_file || state.is_switching || Instant::now() > stop_by {
            return Err(Failure::failed(format!("{pod} has just changed, or the permit for its restart has expired"))
                .next("run the same command again"));
        }

        let line = snapshot.read_line();
        if snapshot.find_launch(pod) != Some(self.goal) {
            let planned = line.plan_move(self.goal).filter(|planned| snapshot.name_pods()[planned.ordinal] == pod);
            let LineMove { template, partition, .. } =
                planned.ok_or_else(|| Failure::failed(format!("{pod} is not next in its StatefulSet")))?;
            let template = if template == line.template {
                snapshot.template().clone()
            } else if template == PodLaunch::Kraft {
                section.derive_kraft_template(&snapshot.find_own_template()?, self.owner)
            } else {
                snapshot.find_own_template()?
            };
            pods.write_set(&snapshot, template, roll_from(partition)).await?;
        }
        Ok(snapshot.find_pod(pod).cloned())
    }

    /// Deletes the old pod, and waits until its replacement runs or has failed. We delete it ourselves, because
    /// Kubernetes replaces a pod only while all others are ready, and never one below the partition.
    async fn replace(&self, pod: &str, old: Option<Value>) -> Result<(), Failure> {
        let is_generation_observed = |snapshot: &SetSnapshot<'_>| {
            snapshot.set["status"]["observedGeneration"] == snapshot.set["metadata"]["generation"]
        };
        while !is_generation_observed(&*self.pods.take_snapshot().await?) {
            sleep(POLL_INTERVAL).await;
        }

        if let Some(old) = &old {
            self.pods.section.kubectl().delete_pod(old).await?;
        }

        loop {
            sleep(POLL_INTERVAL).await;
            let Ok(snapshot) = self.pods.take_snapshot().await else { continue };
            let is_new = snapshot.find_pod(pod).map(|found| &found["metadata"]["uid"])
                != old.as_ref().map(|old| &old["metadata"]["uid"]);
            if is_new && (snapshot.is_running(pod) || is_stuck(&snapshot.find_status(pod)["state"])) {
                return Ok(());
            }
        }
    }
}

#[async_trait(?Send)]
impl PreparedSwitch for PodSwitch<'_, '_> {
    async fn run(&self, stop_by: Instant) -> Result<SwitchOutcome, Failure> {
        let pod = self.pods.name_pod(self.id)?;
        let switching = async {
            let old_pod = self.update_statefulset(pod, stop_by).await?;
            self.replace(pod, old_pod).await
        };
        match switching.await {
            Ok(()) => Ok(SwitchOutcome::Launched),
            Err(failure) => Ok(SwitchOutcome::Failed(failure)),
        }
    }
}
