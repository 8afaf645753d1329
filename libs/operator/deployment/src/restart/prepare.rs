//! The checks that a broker must pass before its restart into KRaft mode. [`RestartGate`] makes the new configuration,
//! gathers the facts on the broker's machine, and applies the rules of [`CheckOccasion::Restart`] to them.

use std::time::Duration;

use async_trait::async_trait;
use checks::{BrokerCensus, CheckOccasion, ClusterFacts, FactSource, MachineFacts, check, refuse};
use control_protocol::roll::RestartBaseline;
use diagnostics::{AcceptedFindings, Code, Failure, MissingFact, OperatorAction, Severity};
use kafka_config::controller_config::keys;
use kafka_config::kraft_mode::{TargetRelease, allowed_urls_option, find_refusals, in_kraft_mode};
use kafka_config::{BrokerConfig, Properties};
use kafka_log::BrokerDir;
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;
use tokio::time::sleep;

use super::checks::{
    check_started_with_file, check_topic_ids, config_rejected_failure, describe_settings, find_replicas_without_id,
};
use crate::hosts::BrokerHost;
use crate::setup::MigrationFile;

/// The blockers that a change of the controllers' file may repair.
const DIFFERENCE_CODES: [Code; 4] =
    [Code::SettingDiffers, Code::BrokersDisagree, Code::PluginNotLoaded, Code::ControllerListenerName];

/// A broker writes the id of a new replica within this time.
const SECOND_READING_DELAY: Duration = Duration::from_secs(3);

/// A broker's new configuration.
pub struct PreparedConfig {
    /// The settings. They may contain passwords.
    pub new: Properties,
    /// What the operator should know, in sentences.
    pub remarks: Vec<String>,
}

/// Gives [`RestartGate`] access to a broker where it runs: on a machine, or in a pod.
#[async_trait(?Send)]
pub trait BrokerInspector {
    /// Finds anything that would keep the broker from starting with its `new` file, or from reaching these addresses.
    /// Also returns its log directories.
    async fn inspect(&self, new: Option<&Properties>, addresses: &[String]) -> (MachineFacts, Vec<BrokerDir>);

    /// Its log directories as they are now.
    async fn list_log_directories(&self) -> Result<Vec<BrokerDir>, Failure>;

    /// The clients that its forwarding agent has seen; `None` if agents can't be reached where it runs.
    async fn list_clients(&self) -> Option<Result<BrokerCensus, MissingFact>> {
        None
    }

    /// Whether the broker is running in ZooKeeper mode now.
    fn runs_on_zookeeper(&self) -> bool;

    /// Where its file is, for messages.
    fn config_location(&self) -> String;
}

#[async_trait(?Send)]
impl BrokerInspector for BrokerHost<'_> {
    async fn inspect(&self, new: Option<&Properties>, addresses: &[String]) -> (MachineFacts, Vec<BrokerDir>) {
        self.inspect(new, addresses).await
    }

    async fn list_log_directories(&self) -> Result<Vec<BrokerDir>, Failure> {
        self.list_log_directories().await
    }

    async fn list_clients(&self) -> Option<Result<BrokerCensus, MissingFact>> {
        Some(self.reach_agent().list_clients_if_attached().await)
    }

    fn runs_on_zookeeper(&self) -> bool {
        self.runs_on_zookeeper()
    }

    fn config_location(&self) -> String {
        self.config_location()
    }
}

/// Looks at a broker's machine, and returns the configuration for KRaft mode that follows from its file there.
///
/// # Errors
/// The broker would not start with it, or not as it runs now; or its restart would harm clients.
pub async fn prepare_on_machine(
    file: &MigrationFile,
    host: &BrokerHost<'_>,
    before: &RestartBaseline,
) -> Result<PreparedConfig, Failure> {
    RestartGate::new(host.id, before, &file.accept).pass_on_machine(file, host, host.config()).await
}

/// Converts and checks one broker's configuration before its restart, and collects the facts and remarks on the way.
pub struct RestartGate<'a> {
    id: NodeId,
    before: &'a RestartBaseline,
    accepted: &'a AcceptedFindings,
    forbids_agent: bool,
    facts: ClusterFacts,
    remarks: Vec<String>,
}

impl<'a> RestartGate<'a> {
    /// The gate for broker `id`. `before` is what the controllers know of it.
    pub fn new(id: NodeId, before: &'a RestartBaseline, accepted: &'a AcceptedFindings) -> Self {
        Self {
            id,
            before,
            accepted,
            forbids_agent: false,
            facts: ClusterFacts::default(),
            remarks: before.silent.clone(),
        }
    }

    /// [`prepare_on_machine`] for a broker on a machine or in a pod, whose configuration is `old`.
    ///
    /// # Errors
    /// As [`prepare_on_machine`].
    pub async fn pass_on_machine(
        mut self,
        file: &MigrationFile,
        host: &dyn BrokerInspector,
        old: &BrokerConfig,
    ) -> Result<PreparedConfig, Failure> {
        self.forbids_agent = file.brokers.forbid_agent;
        self.pass(host, old, &file.advertised_addresses(&file.controllers.listener), file.target_release()).await
    }

    /// `controllers` are the addresses that the broker must be able to reach.
    pub(crate) async fn pass(
        mut self,
        host: &dyn BrokerInspector,
        old: &BrokerConfig,
        controllers: &[String],
        target: TargetRelease,
    ) -> Result<PreparedConfig, Failure> {
        let new = match old.get("process.roles") {
            None => self.convert(old)?,
            Some(_) => self.keep_converted(old),
        };
        let refusals = find_refusals(&new);
        if !refusals.is_empty() {
            return Err(config_rejected_failure(self.id, refusals));
        }

        let (mut machine, dirs) = host.inspect(Some(&new), controllers).await;
        // A broker that is down has no request counts, and that is fine. But if it has just answered the controller,
        // and we can't find its process, then it has counts that we have failed to read.
        let runs_on_zookeeper =
            self.before.started_with.as_ref().is_ok_and(|settings| !settings.contains_key("process.roles"));
        if runs_on_zookeeper && !host.runs_on_zookeeper() {
            let why = format!(
                "it runs on ZooKeeper, but no process was started with {} as that is now",
                host.config_location()
            );
            machine.requests = Some(Err(MissingFact::new(why)));
        }

        self.facts.machines.push(machine);
        self.facts.gathered.extend([FactSource::Machines, FactSource::NewRelease, FactSource::Requests]);
        self.facts.controllers.target = target;
        self.add_client_list(host).await;
        self.apply_rules()?;

        // A topic that is being created or deleted lacks its id for a moment, so we look a second time.
        let without_id = find_replicas_without_id(&dirs, &self.before.replicas_to_check);
        if !without_id.is_empty() {
            sleep(SECOND_READING_DELAY).await;
            check_topic_ids(self.id, &host.list_log_directories().await?, &without_id)?;
        }
        Ok(PreparedConfig { new, remarks: self.remarks })
    }

    /// Where the broker's counts can't be read, its agent's list is the only evidence of software that Kafka 4 refuses.
    async fn add_client_list(&mut self, host: &dyn BrokerInspector) {
        self.facts.brokers.census.is_forbidden = self.forbids_agent;
        let lacks_counts = self.facts.machines.iter().any(|machine| matches!(machine.requests, Some(Err(_))));
        let is_needed = lacks_counts && self.facts.controllers.target == TargetRelease::Kafka4;
        if is_needed
            && !self.forbids_agent
            && host.runs_on_zookeeper()
            && let Some(answer) = host.list_clients().await
        {
            self.facts.brokers.census.answers.insert(self.id, answer);
        }
    }

    fn explain_failed_conversion(&self, why: impl ToString) -> Failure {
        Failure::failed(format!("no configuration can be made for broker {}", self.id)).why(why.to_string())
    }

    fn read_controller_file(&self) -> Result<Properties, Failure> {
        let text = self.before.controller.as_ref().map_err(|why| {
            self.explain_failed_conversion(why)
                .next("the controller writes this file when it serves brokers: set listeners in its file")
        })?;
        Properties::parse(text).map_err(|error| self.explain_failed_conversion(error))
    }

    /// Converts the configuration to KRaft mode, and initializes `self.facts` with the broker's settings.
    fn convert(&mut self, old: &BrokerConfig) -> Result<Properties, Failure> {
        let id = self.id;
        let before = self.before;
        match &before.started_with {
            Ok(running) if !self.accepted.covers(Code::FileChanged, id) => check_started_with_file(id, old, running)?,
            Ok(_) => {}
            Err(why) => {
                self.remarks.push(format!("it is not known whether broker {id} was started with this file: {why}"))
            }
        }

        let controller = self.read_controller_file()?;
        self.facts = describe_settings(id, old, &before.needed_at_start, &controller);
        self.facts.controllers.target = find_target(&controller);
        self.facts.controllers.metadata_version = (before.metadata_level.and_then(MetadataVersion::from_level))
            .ok_or_else(|| self.explain_failed_conversion("the controllers' log has no metadata version yet"))?;

        let mut new = in_kraft_mode(id, &old.clone().with_settings(&before.needed_at_start), &controller)
            .map_err(|error| self.explain_failed_conversion(format!("the controller's configuration: {error}")))?;
        if let Some(release) = before.old_release {
            old.keep_behaviour_of(release, &mut new);
        }

        if !before.needed_at_start.is_empty() {
            let names: Vec<_> = before.needed_at_start.keys().map(String::as_str).collect();
            self.remarks.push(format!(
                "from the dynamic configs, because a broker in KRaft mode needs them in its file: {}",
                names.join(", ")
            ));
        }
        if let Some(option) = allowed_urls_option(&new) {
            self.remarks.push(format!(
                "as Kafka 4, broker {id} starts only with this in KAFKA_OPTS, where `migrate` adds it: {option}"
            ));
        }
        Ok(new)
    }

    /// Uses a file that is for KRaft mode already. An interrupted restart has written it, after its settings had passed
    /// these checks.
    fn keep_converted(&mut self, converted: &BrokerConfig) -> Properties {
        self.facts.gathered.insert(FactSource::Settings);
        self.remarks.push("the file is for KRaft mode already, and is used as it is".to_owned());
        converted.written().clone()
    }

    fn apply_rules(&mut self) -> Result<(), Failure> {
        let id = self.id;
        self.facts.accepted.clone_from(self.accepted);
        let mut differences = Vec::new();
        let mut blockers = Vec::new();
        for finding in check(CheckOccasion::Restart, &self.facts) {
            match finding.code {
                code if DIFFERENCE_CODES.contains(&code) => differences.push(finding),
                // If no counts were read at all, the finding has no broker.
                Code::ClientsUnknown if self.accepted.covers(Code::ClientsUnknown, id) => {}
                Code::ClientsUnknown => blockers.push(finding.accepted_for([id])),
                code if code.severity() == Severity::Blocker => blockers.push(finding),
                _ => {}
            }
        }

        refuse(&differences, &format!("the controllers have other settings than the file of broker {id}"))
            .map_err(|failure| failure.next("restart the controllers one by one, and run this again"))?;
        refuse(&blockers, &format!("broker {id} can't be restarted with the new release")).map_err(|failure| {
            let acceptances = Vec::from_iter(blockers.iter().flat_map(|finding| finding.accept.clone()));
            if acceptances.is_empty() {
                return failure;
            }
            failure.next_by(OperatorAction::Accept(acceptances), "or, once you know that it does no harm, go on")
        })
    }
}

/// The target release in the controllers' file. It needs no validation here, because the controllers refuse an invalid
/// value.
pub fn find_target(controller: &Properties) -> TargetRelease {
    controller.get(keys::TARGET_RELEASE).and_then(|value| value.trim().parse().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn make_baseline(controller_lines: &str) -> RestartBaseline {
        let usual = "controller.quorum.voters=9@c:1\ncontroller.listener.names=CONTROLLER\nlistener.security.protocol.map=CONTROLLER:PLAINTEXT";
        RestartBaseline {
            needed_at_start: [].into(),
            started_with: Err(MissingFact::new("")),
            controller: Ok(format!("{usual}\n{controller_lines}")),
            silent: Vec::new(),
            old_release: Some(kafka_config::BrokerRelease::V2_8),
            replicas_to_check: [].into(),
            metadata_level: Some(MetadataVersion::LATEST_PRODUCTION.level()),
        }
    }

    /// The refusal for broker 1 with this file, on a machine that is sound but does not show its clients.
    fn find_refusal(file: &str, baseline: &RestartBaseline, accepted: &str) -> Option<Failure> {
        let accepted = accepted.parse().unwrap();
        let mut gate = RestartGate::new(NodeId(1), baseline, &accepted);
        gate.convert(&BrokerConfig::parse(file).unwrap()).unwrap();
        let requests = Some(Err(MissingFact::new("no JMX")));
        gate.facts.machines.push(MachineFacts { requests, ..MachineFacts::new("b1", Some(NodeId(1))) });
        gate.facts.gathered.extend([FactSource::Machines, FactSource::NewRelease, FactSource::Requests]);
        gate.apply_rules().err()
    }

    #[test]
    fn several_log_directories_need_a_metadata_version_that_supports_them() {
        for (dirs, version, is_refused) in [("/a,/b", "3.6", true), ("/a,/b", "3.7", false), ("/a", "3.6", false)] {
            let metadata_level = Some(version.parse::<MetadataVersion>().unwrap().level());
            let baseline = RestartBaseline { metadata_level, ..make_baseline("") };
            let failure = find_refusal(&format!("log.dirs={dirs}"), &baseline, "CLIENTS_UNKNOWN:1");
            let names_them = failure.map(|failure| format!("{failure:#}").contains("several log.dirs"));
            assert_eq!(names_them, is_refused.then_some(true), "{dirs}, {version}");
        }
    }

    #[test]
    fn unknown_clients_hold_back_only_a_restart_into_kafka_4_and_can_be_accepted() {
        let way_on = OperatorAction::accept_for(Code::ClientsUnknown, [1]);
        for (lines, accepted, is_refused) in [
            ("", "CLIENTS_UNKNOWN:2", true),
            ("", "CLIENTS_UNKNOWN:1", false),
            ("zk2kraft.target.release=3.9", "", false),
        ] {
            let failure = find_refusal("log.dirs=/a", &make_baseline(lines), accepted);
            let advises =
                failure.map(|failure| failure.remedies().iter().any(|step| step.action.as_ref() == Some(&way_on)));
            assert_eq!(advises, is_refused.then_some(true), "{lines}, {accepted}");
        }
    }

    /// A broker without JMX, whose agent has seen one client with this version of librdkafka.
    struct ListingBroker(&'static str);

    #[async_trait(?Send)]
    impl BrokerInspector for ListingBroker {
        async fn inspect(&self, _: Option<&Properties>, _: &[String]) -> (MachineFacts, Vec<BrokerDir>) {
            let requests = Some(Err(MissingFact::new("no JMX")));
            (MachineFacts { requests, ..MachineFacts::new("b1", Some(NodeId(1))) }, Vec::new())
        }

        async fn list_log_directories(&self) -> Result<Vec<BrokerDir>, Failure> {
            Ok(Vec::new())
        }

        async fn list_clients(&self) -> Option<Result<BrokerCensus, MissingFact>> {
            let client = checks::SeenClient {
                software: checks::ClientSoftware {
                    listener: "PLAINTEXT".into(),
                    name: "librdkafka".into(),
                    version: self.0.into(),
                },
                user: "User:alice".into(),
                address: [10, 0, 0, 7].into(),
                client_id: String::new(),
                last_seen_ms: 1,
            };
            Some(Ok(BrokerCensus { clients: vec![client], ..BrokerCensus::default() }))
        }

        fn runs_on_zookeeper(&self) -> bool {
            true
        }

        fn config_location(&self) -> String {
            "b1:/file".to_owned()
        }
    }

    #[tokio::test]
    async fn without_jmx_refused_software_on_the_agents_list_holds_back_the_restart() {
        let baseline = make_baseline("");
        let accepted: AcceptedFindings = "CLIENTS_UNKNOWN:1".parse().unwrap();
        let old = BrokerConfig::parse("log.dirs=/a\nlisteners=PLAINTEXT://b1:9092").unwrap();
        for (version, forbids_agent, is_refused) in
            [("1.6.1", false, true), ("2.6.1", false, false), ("1.6.1", true, false)]
        {
            let gate = RestartGate { forbids_agent, ..RestartGate::new(NodeId(1), &baseline, &accepted) };
            let failure = gate.pass(&ListingBroker(version), &old, &[], TargetRelease::Kafka4).await.err();
            let names_user = failure.map(|failure| format!("{failure:#}").contains("User:alice"));
            assert_eq!(names_user, is_refused.then_some(true), "{version}, {forbids_agent}");
        }
    }
}
