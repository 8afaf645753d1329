//! Checks that this controller has the same settings as the brokers and the other controllers
//! (`docs/reference/settings.md`).
//!
//! Before the claim the migration checks both by itself: the probe of each broker, and the announcements of the voters.
//! But any broker or controller can be restarted with another file afterwards. So the leader keeps comparing, and
//! `finalize` and `hand-over` compare once more. A finding that would have blocked the takeover is only a warning by
//! then, because stopping the migration would not repair it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use broker_registry::{controllers_with_other_settings, watched_czxid};
use broker_service::channel::SettingsRules;
use checks::{
    BrokerMode, CheckOccasion, ClusterFacts, ControllerFacts, FactSource, Finding, check, check_part, group_findings,
    refuse,
};
use diagnostics::{AcceptedFindings, Code, Failure, NextStep, OperatorAction, Severity};
use futures::future::join_all;
use kafka_config::cluster_settings::ClusterSettings;
use kafka_config::{BrokerRelease, ProtocolVersion};
use kafka_wire::client::{BrokerSettings, ChannelSecurity, SettingsDenied, describe_broker, describe_broker_at};
use kafka_wire::error::{ChannelError, pause_after_refusals};
use metadata_core::brokers::BrokerPresence;
use metadata_core::id::{IncarnationId, NodeId};
use metadata_core::image::{BrokerRegistration, MetadataImage};
use migration::gate::LogPhase;
use migration::propagate::{ControllerMode, RequestReceiver};
use parking_lot::Mutex;
use store_kraft::QuorumLog;
use tokio::time::{Instant, sleep, timeout};
use znodes::import::ImportProblem;

use crate::options::BrokerServiceOptions;

/// How often the leader looks for brokers that were restarted.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How long a broker's answer is cached. It rarely changes, because only dynamic configs can change without a restart.
const ANSWER_VALID_FOR: Duration = Duration::from_secs(60);

/// A broker is reported after this many failed queries in a row. One is not enough, because a broker registers before
/// it listens.
const FAILURES_REPORTED: u32 = 3;

/// The findings about the settings that controllers share with the brokers.
const DIFFERENCE_CODES: [Code; 4] =
    [Code::SettingDiffers, Code::BrokersDisagree, Code::PluginNotLoaded, Code::BrokerNotAsked];

/// How long a controller that starts waits for a broker's settings. The broker may be down.
const ANSWERED_AT_START_WITHIN: Duration = Duration::from_secs(3);

/// A broker's settings, or why they are unknown.
type SettingsAnswer = Result<BrokerSettings, ChannelError>;

/// The last answer of a broker's process.
#[derive(Debug)]
struct CachedAnswer {
    incarnation_id: IncarnationId,
    expires: Instant,
    answer: SettingsAnswer,
    /// How many queries in a row this process has not answered.
    failures: u32,
}

/// Which of the running brokers a comparison asks for their settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BrokersToAsk {
    All,
    /// Only those whose cached answer is missing or has expired.
    Due,
}

/// How long an answer is cached, after this many failed queries in a row.
fn choose_validity(failures: u32) -> Duration {
    if failures == 0 { ANSWER_VALID_FOR } else { pause_after_refusals(failures) }
}

/// Compares this controller's settings with those of the running brokers.
#[derive(Debug)]
pub(crate) struct SettingsCheck {
    security: ChannelSecurity,
    inter_broker_listener: String,
    controller_facts: ControllerFacts,
    answers: tokio::sync::Mutex<BTreeMap<NodeId, CachedAnswer>>,
    /// The result of the last comparison; empty while this controller does not lead.
    last_comparison: Mutex<SettingsComparison>,
}

#[derive(Debug, Default)]
struct SettingsComparison {
    /// The findings with one of the [`DIFFERENCE_CODES`].
    differences: Vec<Finding>,
    /// What would have blocked the takeover, such as a broker that keeps failing to answer.
    objections: Vec<Finding>,
    protocols: BTreeMap<NodeId, ProtocolVersion>,
    /// The settings of the brokers that run Kafka 2.8, whose files may have quotas.
    of_kafka_2: BTreeMap<NodeId, BrokerSettings>,
}

impl SettingsCheck {
    pub(crate) fn new(brokers: &BrokerServiceOptions) -> Self {
        Self {
            security: brokers.channel.clone(),
            inter_broker_listener: brokers.inter_broker_listener.clone(),
            controller_facts: brokers.facts.clone(),
            answers: tokio::sync::Mutex::default(),
            last_comparison: Mutex::default(),
        }
    }

    /// Adds the running brokers' settings to `facts`, so that a controller that starts after the takeover is checked
    /// before it can become the leader.
    pub(crate) async fn add_answers_at_start(&self, facts: &mut ClusterFacts, image: &MetadataImage) {
        let asked =
            list_running_brokers(image).map(|(id, broker)| timeout(ANSWERED_AT_START_WITHIN, self.ask(id, broker, 0)));
        for (id, cached) in join_all(asked).await.into_iter().flatten() {
            facts.brokers.add_answer(id, cached.answer.map(Ok));
        }
        facts.gathered.insert(FactSource::Settings);
        facts.controllers.broker_file = ClusterSettings::default();
    }

    fn facts_for_takeover(&self) -> ClusterFacts {
        ClusterFacts { controllers: self.controller_facts.clone(), ..ClusterFacts::default() }
    }

    /// Asks every running broker, and returns what keeps a migration from ending: settings that differ between them and
    /// the controllers, or that could not be compared.
    pub(crate) async fn find_blockers(&self, log: &dyn QuorumLog, accepted: &AcceptedFindings) -> Vec<String> {
        let image = log.image();
        let mut findings = self.compare(&image, BrokersToAsk::All).await;
        findings.extend(report_if_all_are_down(&image));
        findings.retain(|finding| finding.severity == Severity::Blocker || is_answer_awaited(finding, accepted));

        let mut blockers = describe_findings(&findings);
        blockers.extend(list_controller_differences(log));
        if findings.iter().any(|finding| finding.code != Code::BrokerNotAsked) {
            blockers.push("after a change of their file, restart the controllers one by one".to_owned());
        }
        blockers
    }

    /// Compares with the brokers in `/brokers/ids`, so that a takeover is refused at once, with all the lines that the
    /// operator must add. A broker that does not answer is not refused here: the migration's probe delays the claim
    /// until it answers. Returns the oldest release among the brokers, if that needs the agent.
    ///
    /// # Errors
    /// Blocked: a broker or another controller has other settings, or hidden ones can't be compared.
    pub(crate) async fn check_for_takeover(
        &self,
        brokers: &BTreeMap<NodeId, BrokerPresence>,
        log: &dyn QuorumLog,
    ) -> Result<Option<BrokerRelease>, Failure> {
        const REFUSED: &str = "the brokers can't be taken over with the controllers' settings, and nothing was written";
        let asked = brokers.iter().filter_map(|(id, broker)| {
            let address = broker.endpoints.get(&self.inter_broker_listener)?;
            Some(async move { (*id, describe_broker(address, *id, &self.security).await) })
        });
        let mut facts = self.facts_for_takeover();
        for (id, answer) in join_all(asked).await {
            facts.brokers.add_answer(id, answer);
        }

        let mut findings =
            check_part(CheckOccasion::Takeover, &[FactSource::ControllerFile, FactSource::Settings], &facts);
        findings.retain(|finding| finding.severity == Severity::Blocker);
        refuse(&findings, REFUSED).map_err(|failure| {
            failure.next("restart the controllers if you have changed their file, then run the same command again")
        })?;

        let others = list_controller_differences(log);
        if !others.is_empty() {
            return Err(Failure::blocked(REFUSED).whys(others).next("restart those, then run the same command again"));
        }
        Ok(facts.brokers.old_release())
    }

    /// The differences that the last comparison found, without asking any broker.
    pub(crate) fn differences(&self) -> Vec<String> {
        let mut findings = self.last_comparison.lock().differences.clone();
        findings.retain(|finding| finding.severity == Severity::Blocker);
        describe_findings(&findings)
    }

    /// The codes of [`Self::differences`].
    pub(crate) fn list_difference_codes(&self) -> Vec<String> {
        let last = self.last_comparison.lock();
        last.differences
            .iter()
            .filter(|finding| finding.severity == Severity::Blocker)
            .map(Finding::format_code)
            .collect()
    }

    /// What the last comparison found that would have kept a broker from being taken over.
    pub(crate) fn objections(&self) -> Vec<String> {
        describe_findings(&self.last_comparison.lock().objections)
    }

    /// Finds the metadata that would keep a broker from starting in KRaft mode, or that it would lose there. Brokers in
    /// ZooKeeper mode can write such metadata at any time.
    pub(crate) fn find_restart_blockers(
        &self,
        image: &MetadataImage,
        held_back: Vec<ImportProblem>,
        accepted: &AcceptedFindings,
    ) -> Vec<Finding> {
        let mut facts = ClusterFacts { image: Some(image.clone()), ..ClusterFacts::default() };
        facts.zookeeper.problems = held_back;
        facts.accepted.clone_from(accepted);
        facts.brokers.settings = self.last_comparison.lock().of_kafka_2.clone();
        facts.controllers.target = self.controller_facts.target;
        let on_zookeeper = list_running_brokers(image).filter(|(_, broker)| mode_of(broker) != BrokerMode::KRaft);
        facts.brokers.running = on_zookeeper.map(|(id, _)| id).collect();
        facts.brokers.protocols = self.last_comparison.lock().protocols.clone();
        facts.gathered.insert(FactSource::Metadata);
        check(CheckOccasion::Permit, &facts)
    }

    /// The advice to go on without brokers that could not be asked, if there were any.
    pub(crate) fn suggest_skipping_brokers(
        &self,
        image: &MetadataImage,
        accepted: &AcceptedFindings,
    ) -> Option<NextStep> {
        let mut findings = self.last_comparison.lock().differences.clone();
        findings.extend(report_if_all_are_down(image));
        let silent = Vec::from_iter(
            findings
                .iter()
                .filter(|finding| is_answer_awaited(finding, accepted))
                .map(|finding| finding.subject.name_thing()),
        );
        if silent.is_empty() {
            return None;
        }
        Some(NextStep::by(
            OperatorAction::accept_for(Code::BrokerNotAsked, silent),
            "if brokers can't be made to answer, go on without their settings",
        ))
    }

    /// Keeps comparing while this controller leads. Runs until it is dropped.
    pub(crate) async fn watch(self: Arc<Self>, log: Arc<dyn QuorumLog>) {
        loop {
            sleep(POLL_INTERVAL).await;
            if log.quorum().leader == Some(log.node_id()) {
                self.compare(&log.image(), BrokersToAsk::Due).await;
            } else {
                *self.last_comparison.lock() = SettingsComparison::default();
            }
        }
    }

    /// Compares with the brokers that run according to the log, once the metadata is copied, and returns the
    /// differences.
    async fn compare(&self, image: &MetadataImage, to_ask: BrokersToAsk) -> Vec<Finding> {
        let running: BTreeMap<NodeId, _> = list_running_brokers(image).collect();
        let mut answers = self.answers.lock().await;
        answers
            .retain(|id, cached| running.get(id).is_some_and(|broker| broker.incarnation_id == cached.incarnation_id));

        let ask_all = to_ask == BrokersToAsk::All;
        let due = running
            .iter()
            .filter(|(id, _)| ask_all || answers.get(id).is_none_or(|cached| cached.expires <= Instant::now()));
        let questions = due.map(|(id, broker)| {
            let failures = answers.get(id).map_or(0, |cached| cached.failures);
            self.ask(*id, broker, failures)
        });
        let fresh = join_all(questions).await;
        answers.extend(fresh);

        let mut facts = self.facts_for_takeover();
        // Don't compare with the copy of a broker's file, which may be out of date by now.
        facts.controllers.broker_file = ClusterSettings::default();
        facts.brokers.modes = image.cluster().brokers().map(|(id, broker)| (id, mode_of(broker))).collect();
        for (id, cached) in answers.iter() {
            facts.brokers.add_answer(*id, cached.answer.clone().map(Ok));
        }
        facts.gathered.extend([FactSource::ControllerFile, FactSource::Settings]);

        let (differences, mut objections): (Vec<_>, Vec<_>) = check(CheckOccasion::InCharge, &facts)
            .into_iter()
            .partition(|finding| DIFFERENCE_CODES.contains(&finding.code));
        let keeps_failing = |finding: &&Finding| {
            answers.iter().any(|(id, cached)| cached.failures >= FAILURES_REPORTED && finding.subject == (*id).into())
        };
        objections.extend(
            differences.iter().filter(|finding| finding.code == Code::BrokerNotAsked).filter(keeps_failing).cloned(),
        );

        let mut last = self.last_comparison.lock();
        if objections != last.objections {
            for sentence in describe_findings(&objections) {
                tracing::warn!("{sentence}");
            }
        }
        let protocols = facts.brokers.protocols;
        let mut of_kafka_2 = facts.brokers.settings;
        of_kafka_2.retain(|_, settings| settings.release == Some(BrokerRelease::V2_8));
        *last = SettingsComparison { differences: differences.clone(), objections, protocols, of_kafka_2 };
        differences
    }

    async fn ask(&self, id: NodeId, broker: &BrokerRegistration, failures: u32) -> (NodeId, CachedAnswer) {
        let answer = match broker.endpoints.get(&self.inter_broker_listener) {
            Some(endpoint) => describe_broker_at(endpoint, id, &self.security)
                .await
                .and_then(|answer| answer.map_err(ChannelError::transient)),
            None => Err(ChannelError::transient(format_args!("it has no listener {}", self.inter_broker_listener))),
        };
        let failures = if answer.is_ok() { 0 } else { failures.saturating_add(1) };
        let expires = Instant::now() + choose_validity(failures);
        (id, CachedAnswer { incarnation_id: broker.incarnation_id, expires, answer, failures })
    }
}

/// The brokers that run according to the log. There are none before the copy, because until then the migration's probe
/// compares their settings.
fn list_running_brokers(image: &MetadataImage) -> impl Iterator<Item = (NodeId, &Arc<BrokerRegistration>)> {
    let is_copied = matches!(LogPhase::of(image), LogPhase::Migration | LogPhase::PostMigration);
    image.cluster().brokers().filter(move |(_, broker)| is_copied && !broker.fenced && !broker.in_controlled_shutdown)
}

/// A finding for each registered broker if none of them runs, because then no settings were compared.
fn report_if_all_are_down(image: &MetadataImage) -> Vec<Finding> {
    let is_any_running = list_running_brokers(image).next().is_some();
    if is_any_running {
        return Vec::new();
    }
    let cause = "no broker is running, so the controllers' settings can't be compared with theirs";
    image.cluster().brokers().map(|(id, _)| Finding::new(Code::BrokerNotAsked, id, cause, "start one")).collect()
}

/// Whether the migration may end although this broker does not answer.
pub(crate) fn is_skipped(broker: impl std::fmt::Display, accepted: &AcceptedFindings) -> bool {
    accepted.covers(Code::BrokerNotAsked, broker) || accepted.covers_all(Code::BrokerLeftBehind)
}

/// Whether this finding is about a broker that has not answered, and that the operator has not chosen to skip.
fn is_answer_awaited(finding: &Finding, accepted: &AcceptedFindings) -> bool {
    finding.code == Code::BrokerNotAsked && !is_skipped(finding.subject.name_thing(), accepted)
}

fn mode_of(broker: &BrokerRegistration) -> BrokerMode {
    match (watched_czxid(broker.incarnation_id), broker.is_migrating_zk_broker) {
        (Some(_), _) => BrokerMode::ZooKeeper,
        (None, true) => BrokerMode::Migration,
        (None, false) => BrokerMode::KRaft,
    }
}

impl SettingsRules for SettingsCheck {
    fn find_objections(
        &self,
        broker: &RequestReceiver,
        settings: Result<BrokerSettings, SettingsDenied>,
    ) -> Vec<String> {
        let mut facts = self.facts_for_takeover();
        let mode = if broker.mode == ControllerMode::ZooKeeper { BrokerMode::ZooKeeper } else { BrokerMode::Migration };
        facts.brokers.modes.insert(broker.id, mode);
        facts.brokers.add_answer(broker.id, Ok(settings));
        check_part(CheckOccasion::Takeover, &[FactSource::ControllerFile, FactSource::Settings], &facts)
            .iter()
            .map(Finding::sentence)
            .collect()
    }
}

/// Each group of findings as a text, with its remedy.
pub(crate) fn describe_findings(found: &[Finding]) -> Vec<String> {
    group_findings(found)
        .iter()
        .map(|group| format!("{}: {}\n{}", group.describe_subjects(), group.cause, group.remedy))
        .collect()
}

/// A sentence for each controller whose settings differ from ours. A follower compares itself only with the leader, so
/// that one misconfigured controller does not make all of them look unhealthy.
pub(crate) fn list_controller_differences(log: &dyn QuorumLog) -> Vec<String> {
    let quorum = log.quorum();
    let is_relevant = |id: NodeId| match quorum.leader {
        Some(leader) if leader == quorum.own => true,
        Some(leader) => id == leader || id == quorum.own,
        None => false,
    };
    let members = quorum.members.iter().filter(|member| is_relevant(member.id));
    let announced = members.map(|member| (member.id, member.announcement.clone())).collect();
    controllers_with_other_settings(&announced, quorum.own).iter().map(ToString::to_string).collect()
}

#[cfg(test)]
mod tests {
    use metadata_core::record::ZkMigrationState;
    use restart_control::roll::testkit::{broker, image};

    use super::*;

    #[test]
    fn a_broker_that_did_not_listen_yet_is_soon_asked_again_and_one_that_keeps_failing_seldom() {
        assert_eq!(
            [0, 1, 2, 6, 7, u32::MAX].map(|failures| choose_validity(failures).as_secs()),
            [60, 5, 10, 160, 300, 300]
        );
    }

    #[tokio::test]
    async fn a_broker_that_keeps_failing_to_answer_is_reported() {
        let check = SettingsCheck {
            security: ChannelSecurity::default(),
            inter_broker_listener: "ABSENT".to_owned(),
            controller_facts: ControllerFacts::default(),
            answers: tokio::sync::Mutex::default(),
            last_comparison: Mutex::default(),
        };
        let image = image([broker(1, false, false), ZkMigrationState::PostMigration.to_record().into()]);
        for expected in [0, 0, 1] {
            check.compare(&image, BrokersToAsk::All).await;
            assert_eq!(check.last_comparison.lock().objections.len(), expected);
        }
    }

    #[test]
    fn settings_are_not_taken_for_equal_if_every_broker_is_down() {
        for (fenced, findings) in [(&[][..], 0), (&[true, true], 2), (&[true, false], 0)] {
            let brokers = (1..).zip(fenced).map(|(id, fenced)| broker(id, false, *fenced));
            let image = image(brokers.chain([ZkMigrationState::PostMigration.to_record().into()]));
            assert_eq!(report_if_all_are_down(&image).len(), findings, "{fenced:?}");
        }
    }
}
