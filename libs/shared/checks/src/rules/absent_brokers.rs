//! The rule for a broker that has replicas, but is not running.
//!
//! All consequences are reported in one finding per broker, with the steps in order. Separate remedies for each symptom
//! would send the operator in circles: a partition without a leader can't be moved, and deleting it waits for the
//! missing broker.

use std::collections::{BTreeMap, BTreeSet};

use diagnostics::Code;
use metadata_core::id::NodeId;
use metadata_core::image::PartitionRegistration;

use super::partitions::list_named_partitions;
use crate::remedies::{KafkaTools, PlannedPartition, ReplicaPlanner, write_partitions};
use crate::{ClusterFacts, Finding, MinInSync};

/// The brokers of a partition that don't run.
pub(super) fn list_absent<'a>(
    facts: &'a ClusterFacts,
    partition: &'a PartitionRegistration,
) -> impl Iterator<Item = NodeId> {
    partition.replicas.iter().copied().filter(|id| !facts.brokers.running.contains(id))
}

/// The brokers that don't run, and have a replica of a topic that is being deleted.
pub(super) fn list_absent_of_deletion(facts: &ClusterFacts, topic: &str) -> BTreeSet<NodeId> {
    facts.zookeeper.replicas_of_deletions.get(topic).map(|holders| holders - &facts.brokers.running).unwrap_or_default()
}

/// The partitions and deletions that are waiting for one absent broker.
#[derive(Default)]
struct BrokerAbsence<'a> {
    /// All of its partitions, each with the replicas that it would have on running brokers.
    moves: Vec<PlannedPartition<'a>>,
    /// Its partitions that have no leader, but have an out-of-sync replica on a running broker.
    outdated: Vec<PlannedPartition<'a>>,
    /// How many of its partitions have no replica on a running broker.
    lost: usize,
    /// How many topic deletions are waiting for it.
    deletions: usize,
    /// The names of all these partitions and topics.
    affected: Vec<String>,
}

pub(super) fn absent_brokers(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(image) = &facts.image else { return Vec::new() };
    let mut planner = ReplicaPlanner::of(facts, image);
    let min_in_sync = MinInSync::of(image, facts.brokers.min_in_sync());

    let mut absences = BTreeMap::<NodeId, BrokerAbsence<'_>>::new();
    for (topic, number, partition) in list_named_partitions(image) {
        let absent = Vec::from_iter(list_absent(facts, partition));
        if absent.is_empty() {
            continue;
        }
        // Plan one replica more than `min.insync.replicas`, so that the next `check` does not report too few replicas.
        let at_least =
            if facts.accepted.covers(Code::TooFewReplicas, topic) { 1 } else { min_in_sync.of_topic(topic) + 1 };
        let planned = (&**topic, number, planner.plan(partition, at_least));
        for id in &absent {
            let absence = absences.entry(*id).or_default();
            let state = if absent.len() == partition.replicas.len() {
                absence.lost += 1;
                " (no other replica)"
            } else if partition.leader.is_none() {
                absence.outdated.push(planned.clone());
                " (no other replica in sync)"
            } else {
                ""
            };
            absence.affected.push(format!("{topic}-{number}{state}"));
            absence.moves.push(planned.clone());
        }
    }

    for topic in &facts.zookeeper.stuck_deletions {
        for id in list_absent_of_deletion(facts, topic) {
            let absence = absences.entry(id).or_default();
            absence.deletions += 1;
            absence.affected.push(format!("{topic} (being deleted)"));
        }
    }

    let tools = KafkaTools::of(facts);
    absences.into_iter().map(|(id, absence)| absence.into_finding(id, &tools)).collect()
}

impl BrokerAbsence<'_> {
    fn into_finding(self, id: NodeId, tools: &KafkaTools) -> Finding {
        let counts = [
            ("partitions with a replica there", self.moves.len()),
            ("of these without a leader", self.lost + self.outdated.len()),
            ("deletions of topics that wait for it", self.deletions),
        ];
        let counts = counts.iter().filter(|(_, count)| *count > 0).map(|(what, count)| format!("{what}: {count}"));
        let cause = format!("not running; {}", Vec::from_iter(counts).join("; "));

        let mut steps = Vec::new();
        let mut files = Vec::new();
        // The election comes first. Otherwise the empty stand-in broker would become the leader of these partitions,
        // and the other replicas would truncate all their messages.
        if !self.outdated.is_empty() {
            let file = write_partitions(&format!("elect-without-broker-{id}.json"), &self.outdated);
            steps.push(format!(
                "elect out-of-sync replicas as leaders, which loses the newest messages: `{}`",
                tools.elect_out_of_sync(&file)
            ));
            files.push(file);
        }

        let needs_stand_in = self.lost > 0 || self.deletions > 0;
        if needs_stand_in {
            let loss = match self.lost {
                0 => String::new(),
                lost => {
                    format!("give up ALL messages of the partitions that only it has ({lost}; plan.html names them): ")
                }
            };
            steps.push(format!(
                "{loss}on any machine, start a broker with broker.id={id} and an empty folder as log.dirs"
            ));
        }
        if !self.moves.is_empty() {
            let file = write_partitions(&format!("without-broker-{id}.json"), &self.moves);
            steps.push(format!("move its replicas to the others: `{}`", tools.reassign(&file)));
            files.push(file);
        }
        if needs_stand_in {
            steps.push("stop that broker once no partition is left in its folder".to_owned());
        }

        let steps: String = (1..).zip(steps).map(|(number, step)| format!("\n{number}. {step}")).collect();
        let remedy = format!("start it. If it is gone for good:{steps}");
        Finding { affected: self.affected, files, ..Finding::with_lines(Code::BrokerAbsent, id.into(), cause, remedy) }
    }
}

#[cfg(test)]
mod tests {
    use super::super::partitions::tests::facts_with;
    use crate::check_all;
    use diagnostics::Code;
    use metadata_core::id::NodeId;

    #[test]
    fn a_broker_that_is_gone_has_one_finding_with_only_the_steps_that_it_needs() {
        // The replicas and the ISR of a partition, whether a deletion waits, and a word of each step.
        type Row<'a> = (&'a [i32], &'a [i32], bool, &'a [&'a str]);
        let rows: [Row<'_>; 4] = [
            (&[1, 4], &[1], false, &["move"]),
            (&[4], &[], false, &["empty folder", "move", "stop"]),
            (&[1, 4], &[], false, &["unclean", "move"]),
            (&[1, 2], &[1, 2], true, &["empty folder", "stop"]),
        ];
        for (replicas, isr, is_deleting, words) in rows {
            let mut facts = facts_with(&[(replicas, isr)], &[]);
            if is_deleting {
                facts.zookeeper.stuck_deletions.insert("doomed".to_owned());
                facts.zookeeper.replicas_of_deletions.insert("doomed".to_owned(), [1, 4].map(NodeId).into());
            }
            let found = check_all(&facts);
            let [finding] = found.as_slice() else { panic!("{replicas:?}: {found:?}") };
            assert_eq!((finding.code, &finding.subject), (Code::BrokerAbsent, &NodeId(4).into()));
            let steps = Vec::from_iter(finding.remedy.lines().skip(1));
            assert!(
                steps.len() == words.len() && steps.iter().zip(words).all(|(step, word)| step.contains(word)),
                "{steps:?}"
            );
        }
    }

    #[test]
    fn its_replicas_go_to_the_brokers_with_the_fewest_and_get_one_to_spare() {
        let found = super::absent_brokers(&facts_with(&[(&[1, 2], &[1, 2]), (&[4, 1], &[1]), (&[4], &[])], &[]));
        let planned: serde_json::Value = serde_json::from_str(&found[0].files[0].text).unwrap();
        let replicas = |at: usize| planned["partitions"][at]["replicas"].to_string();
        assert_eq!([replicas(0), replicas(1)], ["[1,3]", "[2,3]"]);
        assert_eq!(found[0].affected, ["t2-0", "t3-0 (no other replica)"]);
    }
}
