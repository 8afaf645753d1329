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
    let mut assessment = HandOverAssessment::default();
    let state = image.zk_migration_state();
    if state != ZkMigrationState::PostMigration {
        assessment.blockers.push(format!("the migration is not finalized (its log is in state {state})"));
    }

    let version = image.metadata_version_or_lowest();
    let lowest = release.lowest_metadata_version();
    if version < lowest {
        assessment.blockers.push(format!(
            "metadata.version is {version}, but Kafka {release} needs at least {lowest}: raise it with kafka-features \
             first"
        ));
    }

    check_brokers(image, &mut assessment);
    check_configs(image, *release, &mut assessment);
    check_successor(hand_over_facts, &mut assessment);
    assessment
}

fn check_brokers(image: &MetadataImage, assessment: &mut HandOverAssessment) {
    let mut fenced = Vec::new();
    let mut unfenced_count = 0;
    for (id, broker) in image.cluster().brokers() {
        if broker.is_migrating_zk_broker {
            assessment.blockers.push(format!("broker {id} is registered in ZooKeeper mode: restart it in KRaft mode"));
        }
        if broker.fenced {
            fenced.push(format!("broker {id}"));
        } else {
            unfenced_count += 1;
        }
    }

    if unfenced_count == 0 {
        assessment.notes.push("no broker is running, so the controllers' settings were not compared".to_owned());
    }
    if let Some(who) = list_with_verb(fenced) {
        assessment.notes.push(format!(
            "{who} fenced: no heartbeat was received lately. Remove one that has left for good with `kafka-cluster.sh unregister`, \
             because metadata.version can't be raised beyond the release that it ran last"
        ));
    }

    let unregistered = image.topics().tally().brokers().filter(|id| image.cluster().broker(*id).is_none());
    if let Some(who) = list_with_verb(unregistered.map(|id| format!("broker {id}")).collect()) {
        assessment.notes.push(format!("{who} assigned replicas, but not registered"));
    }

    let mut leaderless = Vec::new();
    for (key, partition) in image.topics().all_partitions() {
        if partition.leader.is_none() {
            let topic = image.topics().name(key.topic_id).map_or("", |name| name);
            leaderless.push(format!("{topic}-{}", key.partition));
        }
    }
    if let Some(which) = list_with_verb(leaderless) {
        assessment.notes.push(format!("{which} without a leader, and will remain so"));
    }
}

/// Begins a sentence about these things, such as "a is" or "a, b and 7 more are"; `None` for an empty list.
fn list_with_verb(all: Vec<String>) -> Option<String> {
    if all.is_empty() {
        return None;
    }
    let count = all.len();
    let verb = if count == 1 { "is" } else { "are" };
    Some(format!("{} {verb}", abbreviate_list(all, NAMED_MAX, count)))
}

fn check_configs(image: &MetadataImage, release: KafkaRelease, assessment: &mut HandOverAssessment) {
    let mut facts = ClusterFacts { image: Some(image.clone()), ..ClusterFacts::default() };
    facts.controllers.target = release.target();
    for finding in check_part(CheckOccasion::HandOver, &[FactSource::Metadata], &facts) {
        let list = if finding.severity == Severity::Blocker { &mut assessment.blockers } else { &mut assessment.notes };
        list.push(format!("{}: {}", finding.subject, finding.sentence()));
    }

    // Resources with the same ignored config and the same consequence share one note.
    let mut changes = BTreeMap::<_, Vec<_>>::new();
    for config in translate_all_configs(image) {
        let is_ignored = release.is_4() && (config.is_renamed() || config.change.is_left_out);
        if !is_ignored {
            continue;
        }
        let names =
            Vec::from_iter(config.replacements.iter().map(|replacement| replacement.name.as_str())).join(" and ");
        let change =
            if names.is_empty() { config.change.what } else { format!("the hand-over sets {names} in its place") };
        changes.entry((config.change.name, change)).or_default().push(config.change.resource);
    }
    assessment.notes.extend(changes.iter().map(|((name, change), owners)| {
        format!("Kafka 4 ignores {name} of {}: {change}", abbreviate_list(owners, NAMED_MAX, owners.len()))
    }));
}

fn check_successor(hand_over_facts: &HandOverFacts<'_>, assessment: &mut HandOverAssessment) {
    let Some(successor) = hand_over_facts.successor else {
        assessment.blockers.push(
            "this controller serves no brokers, so it is unknown how Kafka's would be reached: set listeners \
             in its file"
                .to_owned(),
        );
        return;
    };

    let configured_voters = successor.voters();
    if configured_voters != *hand_over_facts.voters {
        let ids = |ids: &BTreeSet<NodeId>| ids.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
        assessment.blockers.push(format!(
            "Kafka's controllers would be configured with the voters {}, but the quorum has {}: restart our \
             controllers one by one with a controller.quorum.voters that names all of these",
            ids(&configured_voters),
            ids(hand_over_facts.voters)
        ));
    }

    assessment.notes.extend(successor.missing.iter().map(|missing| format!("add to kafka.properties: {missing}")));
    assessment.notes.extend(successor.plugins().map(|(setting, class)| {
        format!(
            "{setting} applies again: put the jar with {class}, built for Kafka {}, into `libs` on every controller's \
             machine first, because Kafka's controller does not start without it",
            hand_over_facts.release
        )
    }));

    let mut facts = ClusterFacts::default();
    facts.controllers.own_listener = successor.listener_name().to_owned();
    facts.controllers.file = successor.settings();
    facts.controllers.principal = Some(successor.principal.clone());
    facts.controllers.uncertified_host = successor.find_uncertified_host();
    facts.controllers.super_users = hand_over_facts.authorizer.map(|authorizer| authorizer.super_users.clone());
    let found = check_part(CheckOccasion::HandOver, &[FactSource::ControllerFile], &facts);
    for finding in &found {
        assessment.blockers.push(format!("{}: {}, and restart them one by one", finding.subject, finding.sentence()));
    }
}
