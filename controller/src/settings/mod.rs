//! Whether this controller has the brokers' settings, and the other controllers have the same (`docs/settings.md`).
//!
//! Before the claim the migration checks both by itself: the probe of each broker, and the announcements of the voters.
//! But any broker or controller can be restarted with another file afterwards. So the leader keeps comparing, and
//! `finalize` and `hand-over` compare once more. What would have kept a broker from being taken over is shown as a warning, because
//! the way out of it leads forward.

mod findings;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use broker_registry::{controllers_with_other_settings, watched_czxid};
use broker_service::channel::{
    BrokerSettings, ChannelSecurity, ControllerSettings, Objection, Unfit, describe_broker, describe_broker_at,
    objections,
};
use futures::future::join_all;
use kafka_config::cluster_settings::{ClusterSettings, Mismatch, MismatchKind, compare};
use metadata_core::id::{IncarnationId, NodeId};
use metadata_core::image::{BrokerRegistration, MetadataImage};
use migration::gate::LogPhase;
use store_kraft::QuorumLog;
use tokio::time::{Instant, sleep, timeout};

pub use self::findings::setting_findings;
use crate::failure::Failure;
use crate::finding::{Code, Finding, Severity, Thing, grouped, refuse};
use crate::fit::objection_finding;
use crate::options::ServeBrokers;
use crate::process::Controller;

/// How often the leader looks for brokers that were restarted.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// How long an answer counts. Without a restart only a broker's dynamic configs change.
const ANSWER_VALID_FOR: Duration = Duration::from_secs(60);

/// The pause after a failure is longer, because repeated logins with wrong credentials may lock an account.
const FAILURE_VALID_FOR: Duration = Duration::from_secs(300);

/// With another value of one of these a leader could do harm that can't be undone, such as deleting a protected topic.
const PROTECTIVE: [&str; 4] =
    ["default.replication.factor", "delete.topic.enable", "min.insync.replicas", "unclean.leader.election.enable"];

/// How long a controller that starts waits for a broker's settings. The broker may be down.
const ANSWERED_AT_START_WITHIN: Duration = Duration::from_secs(3);

/// A broker's settings, or why they are unknown.
type Answer = Result<BrokerSettings, String>;

/// The last answer of a broker's process.
struct CachedAnswer {
    incarnation_id: IncarnationId,
    expires: Instant,
    answer: Answer,
}

/// Compares this controller's settings with those of the running brokers.
pub(crate) struct SettingsCheck {
    security: ChannelSecurity,
    inter_broker_listener: String,
    /// Its `broker_file` counts only for `go`, because the copy may be outdated days later.
    own: ControllerSettings,
    answers: tokio::sync::Mutex<BTreeMap<NodeId, CachedAnswer>>,
    /// The result of the last comparison; empty while this controller does not lead.
    found: Mutex<Comparison>,
}

#[derive(Default)]
struct Comparison {
    /// In the settings that controllers share with the brokers.
    differences: Vec<Finding>,
    /// What would have blocked the takeover.
    objections: Vec<Finding>,
}

impl SettingsCheck {
    pub(crate) fn new(brokers: &ServeBrokers) -> Self {
        Self {
            security: brokers.channel.clone(),
            inter_broker_listener: brokers.inter_broker_listener.clone(),
            own: brokers.agreed.clone(),
            answers: tokio::sync::Mutex::default(),
            found: Mutex::default(),
        }
    }

    fn found(&self) -> MutexGuard<'_, Comparison> {
        self.found.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks a controller that starts after the takeover, before it can become the leader. Only the settings that protect
    /// messages count here, because a cluster without a controller is worse off than one with, say, another retention.
    ///
    /// # Errors
    /// Blocked: all brokers that answer have another value of such a setting.
    pub(crate) async fn check_at_start(&self, image: &MetadataImage) -> Result<(), Failure> {
        let asked = running_brokers(image).map(|(id, broker)| timeout(ANSWERED_AT_START_WITHIN, self.ask(id, broker)));
        let answers: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
        let known =
            answers.iter().filter_map(|(id, cached)| Some((Thing::from(*id), &cached.answer.as_ref().ok()?.cluster)));
        refuse(
            &harmful_differences(&known.collect::<Vec<_>>(), &self.own.file.cluster),
            "the controller was not started",
        )
        .map_err(|failure| failure.next("start it again with the corrected file"))
    }

    /// Asks every running broker, and returns what keeps a migration from ending: settings that differ between them and
    /// the controllers, or that could not be compared. With `despite_brokers` no broker needs to answer.
    pub(crate) async fn blockers(&self, log: &dyn QuorumLog, despite_brokers: bool) -> Vec<String> {
        let image = log.image();
        let mut found = self.compare(&image, true).await;
        found.extend(none_to_compare_with(&image));
        found.retain(|it| it.severity == Severity::Blocker || (it.code == Code::BrokerNotAsked && !despite_brokers));
        let mut blockers = [sentences(&found), odd_controllers(log)].concat();
        if found.iter().any(|it| it.code != Code::BrokerNotAsked) {
            blockers.push("after a change of their file, restart the controllers one by one".to_owned());
        }
        blockers
    }

    /// Keeps comparing while this controller leads. Runs until it is dropped.
    pub(crate) async fn watch(self: Arc<Self>, log: Arc<dyn QuorumLog>) {
        loop {
            sleep(LOOK_EVERY).await;
            if log.quorum().leader == Some(log.node_id()) {
                self.compare(&log.image(), false).await;
            } else {
                *self.found() = Comparison::default();
            }
        }
    }

    /// Compares with the brokers that run according to the log, once the metadata is copied. With `ask_all` no earlier
    /// answer counts.
    async fn compare(&self, image: &MetadataImage, ask_all: bool) -> Vec<Finding> {
        let running: BTreeMap<NodeId, _> = running_brokers(image).collect();
        let mut answers = self.answers.lock().await;
        answers.retain(|id, cached| {
            let is_same_process = running.get(id).is_some_and(|broker| broker.incarnation_id == cached.incarnation_id);
            is_same_process && !ask_all && cached.expires > Instant::now()
        });
        let due = running.iter().filter(|(id, _)| !answers.contains_key(id));
        let fresh = join_all(due.map(|(id, broker)| self.ask(*id, broker))).await;
        answers.extend(fresh);
        let found = judge(answers.iter().map(|(id, cached)| (*id, &cached.answer)), &self.own.file.cluster);
        let known = answers.iter().filter_map(|(id, cached)| Some((*id, cached.answer.as_ref().ok()?)));
        let objections = find_objections(image, known, &self.own);
        let mut last = self.found();
        if objections != last.objections {
            sentences(&objections).iter().for_each(|sentence| tracing::warn!("{sentence}"));
        }
        *last = Comparison { differences: found.clone(), objections };
        found
    }

    async fn ask(&self, id: NodeId, broker: &BrokerRegistration) -> (NodeId, CachedAnswer) {
        let answer = match broker.endpoints.get(&self.inter_broker_listener) {
            Some(endpoint) => answer_of(describe_broker_at(endpoint, id, &self.security).await),
            None => Err(format!("it has no listener {}", self.inter_broker_listener)),
        };
        let expires = Instant::now() + if answer.is_ok() { ANSWER_VALID_FOR } else { FAILURE_VALID_FOR };
        (id, CachedAnswer { incarnation_id: broker.incarnation_id, expires, answer })
    }
}

/// The brokers that run according to the log; none before the copy, when the probe asks them.
fn running_brokers(image: &MetadataImage) -> impl Iterator<Item = (NodeId, &Arc<BrokerRegistration>)> {
    let is_copied = matches!(LogPhase::of(image), LogPhase::Migration | LogPhase::PostMigration);
    image.cluster().brokers().filter(move |(_, broker)| is_copied && !broker.fenced && !broker.in_controlled_shutdown)
}

/// A finding for each registered broker if none of them runs, because then no settings were compared.
fn none_to_compare_with(image: &MetadataImage) -> Vec<Finding> {
    let is_any_running = running_brokers(image).next().is_some();
    let down = image.cluster().brokers().filter(|_| !is_any_running);
    let cause = "no broker is running, so the controllers' settings can't be compared with theirs";
    down.map(|(id, _)| Finding::new(Code::BrokerNotAsked, id, cause, "start one, or go on with --despite-brokers"))
        .collect()
}

/// All differences, so that one correction of the file is enough; none unless one of them is in a protective setting.
fn harmful_differences(brokers: &[(Thing, &ClusterSettings)], own: &ClusterSettings) -> Vec<Finding> {
    let is_harmful = |it: &Mismatch<Thing>| it.kind == MismatchKind::Differs && PROTECTIVE.contains(&it.setting);
    let mut found =
        if compare(brokers, own).iter().any(is_harmful) { setting_findings(brokers, own) } else { Vec::new() };
    found.retain(|finding| finding.code == Code::SettingDiffers);
    found
}

fn answer_of(described: Result<Result<BrokerSettings, Objection>, String>) -> Answer {
    described?.map_err(|objection| objection.to_string())
}

/// The objections to each broker that matter in its mode. The limits of a broker in KRaft mode matter for as long as the controllers
/// relay requests to it.
fn find_objections<'a>(
    image: &MetadataImage,
    brokers: impl Iterator<Item = (NodeId, &'a BrokerSettings)>,
    own: &ControllerSettings,
) -> Vec<Finding> {
    let lacks_migration_settings = |broker: &BrokerRegistration| watched_czxid(broker.incarnation_id).is_some();
    let is_relaying = image.cluster().brokers().any(|(_, broker)| lacks_migration_settings(broker));
    let matters = |id, unfit: Unfit| match image.cluster().broker(id) {
        Some(broker) if lacks_migration_settings(broker) => true,
        Some(broker) if broker.is_migrating_zk_broker && unfit.matters_in_migration_mode() => true,
        _ => is_relaying && matches!(unfit, Unfit::BansNotShared | Unfit::FewConnections),
    };
    let all = brokers.flat_map(|(id, settings)| objections(settings, own).into_iter().map(move |it| (id, it)));
    all.filter(|(id, it)| matters(*id, it.unfit)).map(|(id, it)| objection_finding(id, it)).collect()
}

/// The mismatches with the brokers that have answered, and a finding for each one that has not.
fn judge<'a>(answers: impl Iterator<Item = (NodeId, &'a Answer)>, own: &ClusterSettings) -> Vec<Finding> {
    let (mut known, mut found) = (Vec::new(), Vec::new());
    for (id, answer) in answers {
        match answer {
            Ok(settings) => known.push((Thing::from(id), &settings.cluster)),
            Err(why) => found.push(Finding::new(
                Code::BrokerNotAsked,
                id,
                format!("the settings can't be compared with the controllers': {why}"),
                "check inter.broker.listener.name and zk2kraft.client.* in the controllers' file, and that they reach the \
                 brokers",
            )),
        }
    }
    found.extend(setting_findings(&known, own));
    found
}

/// Each group of findings as a text, with its remedy.
fn sentences(found: &[Finding]) -> Vec<String> {
    grouped(found).iter().map(|group| format!("{}: {}\n{}", group.whom(), group.cause, group.remedy)).collect()
}

impl Controller {
    /// Compares with the brokers in `/brokers/ids`, so that `go` refuses at once and with all lines to add. A
    /// broker that does not answer is left to the probe, which holds the claim back.
    ///
    /// # Errors
    /// Blocked: a broker or another controller has other settings, or hidden ones can't be compared.
    pub(crate) async fn check_settings_for_go(&self) -> Result<(), Failure> {
        const REFUSED: &str = "the brokers can't be taken over with the controllers' settings, and nothing was written";
        let Some(check) = &self.settings_check else { return Ok(()) };
        let brokers = self.watch().borrow().brokers.clone();
        let asked = brokers.iter().filter_map(|(id, broker)| {
            let address = broker.endpoints.get(&check.inter_broker_listener)?;
            Some(async move {
                let answer = answer_of(describe_broker(address, *id, &check.security).await);
                (*id, answer.map(|settings| settings.revealed_by(&check.own.broker_file)))
            })
        });
        let answers = join_all(asked).await;
        let mut found = judge(answers.iter().map(|(id, answer)| (*id, answer)), &check.own.file.cluster);
        // For `preflight` this is only a warning, because the controllers may yet be given the file.
        found.iter_mut().filter(|it| it.code == Code::SettingUnverified).for_each(|it| it.severity = Severity::Blocker);
        found.retain(|it| it.severity == Severity::Blocker);
        refuse(&found, REFUSED)
            .map_err(|failure| failure.next("restart the controllers, then run the same command again"))?;
        let others = odd_controllers(&*self.log);
        if !others.is_empty() {
            return Err(Failure::blocked(REFUSED).whys(others).next("restart those, then run the same command again"));
        }
        Ok(())
    }

    /// The differences that the last comparison found, without asking any broker.
    pub(crate) fn setting_differences(&self) -> Vec<String> {
        let mut found = self.settings_check.as_ref().map(|check| check.found().differences.clone()).unwrap_or_default();
        found.retain(|finding| finding.severity == Severity::Blocker);
        [sentences(&found), odd_controllers(&*self.log)].concat()
    }

    /// These warnings, and the differences that they don't name yet: the driver reports other controllers too, but only
    /// during dual-write.
    pub(crate) fn with_setting_differences(&self, mut warnings: Vec<String>) -> Vec<String> {
        let mut differences = self.setting_differences();
        differences.retain(|difference| !warnings.iter().any(|warning| warning.contains(difference)));
        warnings.extend(differences);
        warnings.extend(self.settings_check.iter().flat_map(|check| sentences(&check.found().objections)));
        warnings
    }
}

/// A follower compares itself only with the leader, so that one odd controller does not make all look unhealthy.
fn odd_controllers(log: &dyn QuorumLog) -> Vec<String> {
    let quorum = log.quorum();
    let is_relevant =
        |id| quorum.leader.is_some_and(|leader| [leader, quorum.own].contains(&id) || leader == quorum.own);
    let members = quorum.members.iter().filter(|member| is_relevant(member.id));
    let announced = members.map(|member| (member.id, member.announcement.clone())).collect();
    controllers_with_other_settings(&announced, quorum.own).iter().map(ToString::to_string).collect()
}

#[cfg(test)]
mod tests {
    use broker_registry::watched_incarnation;
    use metadata_core::record::{RegisterBrokerRecord, ZkMigrationState};

    use super::*;
    use crate::roll::testkit::{broker, image};

    #[test]
    fn settings_are_not_taken_for_equal_if_every_broker_is_down() {
        for (fenced, findings) in [(&[][..], 0), (&[true, true], 2), (&[true, false], 0)] {
            let brokers = (1..).zip(fenced).map(|(id, fenced)| broker(id, false, *fenced));
            let image = image(brokers.chain([ZkMigrationState::PostMigration.to_record().into()]));
            assert_eq!(none_to_compare_with(&image).len(), findings, "{fenced:?}");
        }
    }

    #[test]
    fn an_objection_is_shown_for_as_long_as_it_matters_in_the_brokers_mode() {
        use Code::{BrokerProtocol, ConnectionLimits, ZnodesOpen};
        let settings = BrokerSettings::of([
            ("inter.broker.protocol.version", "2.8"),
            ("zookeeper.set.acl", "true"),
            ("max.connections.per.ip", "10"),
        ]);
        let registration = |id, mode| {
            let incarnation_id = if mode == 'z' { watched_incarnation(7) } else { IncarnationId::default() };
            let is_migrating_zk_broker = mode != 'k';
            RegisterBrokerRecord { broker_id: NodeId(id), incarnation_id, is_migrating_zk_broker, ..Default::default() }
        };
        // Two brokers, in ZooKeeper mode (z), with migration settings (m) or in KRaft mode (k). The first is judged.
        for (modes, expected) in [
            ("zk", &[BrokerProtocol, ZnodesOpen, ConnectionLimits][..]),
            ("mk", &[ZnodesOpen]),
            ("kz", &[ConnectionLimits]),
            ("kk", &[]),
        ] {
            let image = image((1..).zip(modes.chars()).map(|(id, mode)| registration(id, mode).into()));
            let found = find_objections(&image, [(NodeId(1), &settings)].into_iter(), &ControllerSettings::default());
            assert_eq!(found.iter().map(|it| it.code).collect::<Vec<_>>(), expected, "{modes}");
        }
    }

    #[test]
    fn a_controller_does_not_start_without_a_setting_that_protects_messages() {
        for (on_brokers, own, starts) in [
            (("delete.topic.enable", "false"), None, false),
            (("default.replication.factor", "3"), None, false),
            (("delete.topic.enable", "false"), Some(("delete.topic.enable", "false")), true),
            (("log.retention.hours", "1"), None, true),
        ] {
            let (broker, own) = (ClusterSettings::of_file([on_brokers]), ClusterSettings::of_file(own));
            let found = harmful_differences(&[(NodeId(1).into(), &broker)], &own);
            assert_eq!(found.is_empty(), starts, "{on_brokers:?}");
            assert!(harmful_differences(&[], &own).is_empty(), "after a power cut no broker may be running");
        }
    }

    #[test]
    fn a_broker_that_does_not_answer_is_named_and_the_others_are_compared() {
        let differs = Ok(BrokerSettings::of([("num.partitions", "4")]));
        let (same, silent) = (Ok(BrokerSettings::default()), Err("it did not respond".to_owned()));
        let rows: [(&[&Answer], &[Code]); 3] = [
            (&[&same, &same], &[]),
            (&[&same, &silent], &[Code::BrokerNotAsked]),
            (&[&silent, &differs], &[Code::BrokerNotAsked, Code::SettingDiffers]),
        ];
        for (answers, expected) in rows {
            let found = judge((1..).map(NodeId).zip(answers.iter().copied()), &ClusterSettings::default());
            assert_eq!(found.iter().map(|finding| finding.code).collect::<Vec<_>>(), expected);
        }
    }
}
