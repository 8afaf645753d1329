//! Whether the hand-over to Apache Kafka's controllers is due. The rules for the cluster and the controllers' file are those of `checks`.

use std::collections::{BTreeMap, BTreeSet};

use checks::{CheckOccasion, ClusterFacts, FactSource, check_part};
use decisions::authorize::AclAuthorizer;
use diagnostics::Severity;
use kafka_config::kraft_mode::KafkaRelease;
use kafka_config::kraft_mode::in_metadata::translate_all_configs;
use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::record::ZkMigrationState;

use super::successor::SuccessorConfig;

/// How many things of one kind are named; all are counted.
const NAMED_MAX: usize = 5;

/// What the judgement is based on.
pub struct HandOverFacts<'a> {
    /// All metadata.
    pub image: &'a MetadataImage,
    /// The voters of the quorum, by its log.
    pub voters: &'a BTreeSet<NodeId>,
    /// The release that is to take over.
    pub release: KafkaRelease,
    /// How Kafka's controller is configured; `None` if no brokers are served.
    pub successor: Option<&'a SuccessorConfig>,
    /// The authorizer; `None` if any client may do anything.
    pub authorizer: Option<&'a AclAuthorizer>,
}

/// The blockers and notes for a hand-over.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct HandOverAssessment {
    /// What stands in the way, each with what to do.
    pub blockers: Vec<String>,
    /// What an operator should know.
    pub notes: Vec<String>,
}

/// Finds all blockers and notes at once. Pure.
pub fn assess_hand_over(hand_over_facts: &HandOverFacts<'_>) -> HandOverAssessment {
    let HandOverFacts { image, release, .. } = hand_over_facts;
    let mut judgement = HandOverAssessment::default();
    let state = image.zk_migration_state();
    if state != ZkMigrationState::PostMigration {
        judgement.blockers.push(format!("the migration is not finalized (its log is in state {state})"));
    }
    let version = image.metadata_version_or_lowest();
    let lowest = release.lowest_metadata_version();
    if version < lowest {
        judgement.blockers.push(format!(
            "metadata.version is {version}, but Kafka {release} needs at least {lowest}: raise it with kafka-features \
             first"
        ));
    }
    check_brokers(image, &mut judgement);
    check_configs(image, *release, &mut judgement);
    check_successor(hand_over_facts, &mut judgement);
    judgement
}

fn check_brokers(image: &MetadataImage, judgement: &mut HandOverAssessment) {
    let mut fenced = Vec::new();
    let mut unfenced_count = 0;
    for (id, broker) in image.cluster().brokers() {
        if broker.is_migrating_zk_broker {
            judgement.blockers.push(format!("broker {id} is registered in ZooKeeper mode: restart it in KRaft mode"));
        }
        unfenced_count += usize::from(!broker.fenced);
        if broker.fenced {
            fenced.push(format!("broker {id}"));
        }
    }
    if unfenced_count == 0 {
        judgement.notes.push("no broker is running, so the controllers' settings were not compared".to_owned());
    }
    judgement.notes.extend(list_with_verb(fenced).map(|who| {
        format!(
            "{who} fenced: no heartbeat was received lately. Remove one that has left for good with `kafka-cluster.sh unregister`, \
             because metadata.version can't be raised beyond the release that it ran last"
        )
    }));
    let unregistered = image.topics().tally().brokers().filter(|id| image.cluster().broker(*id).is_none());
    let unregistered = list_with_verb(unregistered.map(|id| format!("broker {id}")).collect());
    judgement.notes.extend(unregistered.map(|who| format!("{who} assigned replicas, but not registered")));
    let leaderless = image.topics().all_partitions().filter(|(_, partition)| partition.leader.is_none());
    let leaderless = leaderless
        .map(|(key, _)| format!("{}-{}", image.topics().name(key.topic_id).map_or("", |name| name), key.partition));
    judgement.notes.extend(
        list_with_verb(leaderless.collect()).map(|which| format!("{which} without a leader, and will remain so")),
    );
}

/// "a, b and 7 more are"; `None` for an empty list.
fn list_with_verb(all: Vec<String>) -> Option<String> {
    let count = all.len();
    let verb = if count == 1 { "is" } else { "are" };
    (count > 0).then(|| format!("{} {verb}", abbreviate_list(all, NAMED_MAX, count)))
}

fn check_configs(image: &MetadataImage, release: KafkaRelease, judgement: &mut HandOverAssessment) {
    let mut facts = ClusterFacts { image: Some(image.clone()), ..ClusterFacts::default() };
    facts.controllers.target = release.target();
    for finding in check_part(CheckOccasion::HandOver, &[FactSource::Metadata], &facts) {
        let list = if finding.severity == Severity::Blocker { &mut judgement.blockers } else { &mut judgement.notes };
        list.push(format!("{}: {}", finding.subject, finding.sentence()));
    }
    let mut changes = BTreeMap::<_, Vec<_>>::new();
    for it in translate_all_configs(image)
        .into_iter()
        .filter(|it| release.is_4() && (it.is_renamed() || it.change.is_left_out))
    {
        let names = Vec::from_iter(it.replacements.iter().map(|it| it.name.as_str())).join(" and ");
        let change = if names.is_empty() { it.change.what } else { format!("the hand-over sets {names} in its place") };
        changes.entry((it.change.name, change)).or_default().push(it.change.resource);
    }
    judgement.notes.extend(changes.iter().map(|((name, change), owners)| {
        format!("Kafka 4 ignores {name} of {}: {change}", abbreviate_list(owners, NAMED_MAX, owners.len()))
    }));
}

fn check_successor(standing: &HandOverFacts<'_>, judgement: &mut HandOverAssessment) {
    let Some(successor) = standing.successor else {
        judgement.blockers.push(
            "this controller serves no brokers, so it is unknown how Kafka's would be reached: set listeners \
             in its file"
                .to_owned(),
        );
        return;
    };
    let configured_voters = successor.voters();
    if configured_voters != *standing.voters {
        let ids = |ids: &BTreeSet<NodeId>| ids.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
        judgement.blockers.push(format!(
            "Kafka's controllers would be configured with the voters {}, but the quorum has {}: restart our \
             controllers one by one with a controller.quorum.voters that names all of these",
            ids(&configured_voters),
            ids(standing.voters)
        ));
    }
    judgement.notes.extend(successor.missing.iter().map(|missing| format!("add to kafka.properties: {missing}")));
    judgement.notes.extend(successor.plugins().map(|(setting, class)| {
        format!(
            "{setting} applies again: put the jar with {class}, built for Kafka {}, into `libs` on every controller's \
             machine first, because Kafka's controller does not start without it",
            standing.release
        )
    }));
    let mut facts = ClusterFacts::default();
    facts.controllers.own_listener = successor.listener_name().to_owned();
    facts.controllers.file = successor.settings();
    facts.controllers.principal = Some(successor.principal.clone());
    facts.controllers.uncertified_host = successor.find_uncertified_host();
    facts.controllers.super_users = standing.authorizer.map(|authorizer| authorizer.super_users.clone());
    let found = check_part(CheckOccasion::HandOver, &[FactSource::ControllerFile], &facts);
    judgement
        .blockers
        .extend(found.iter().map(|it| format!("{}: {}, and restart them one by one", it.subject, it.sentence())));
}
