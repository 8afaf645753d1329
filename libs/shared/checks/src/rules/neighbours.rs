//! Rules for third-party tools around a cluster that the migration may break.

use diagnostics::Code;
use kafka_config::kraft_mode::TargetRelease;
use metadata_core::foreign_text::PrintableText;
use metadata_core::id::NodeId;

use crate::{ClusterFacts, Finding, FindingSubject, MonitoringAdvice};

/// Known programs that watch or write Kafka's znodes. Each entry has a part of the name of the program's own znode, in
/// lower case, then the cause, and then the remedy.
const ZOOKEEPER_TOOLS: [(&str, &str, &str); 4] = [
    (
        "cruisecontrol",
        "Cruise Control has used this ZooKeeper. If it watches /brokers/ids, it takes each restarted broker for dead, and may move its replicas",
        "before the takeover, set kafka.broker.failure.detection.enable=true in its file, or stop it",
    ),
    (
        "kafka-manager",
        "CMAK has used this ZooKeeper. From the takeover on its reassignments and elections are not carried out, and it loses each restarted broker",
        "before the takeover, replace it with a tool that asks the brokers",
    ),
    (
        "burrow",
        "Burrow has used this ZooKeeper, which it needs for its own lock",
        "keep a ZooKeeper for it when you shut this one down",
    ),
    (
        "strimzi",
        "Strimzi's Topic Operator has used this ZooKeeper, and older ones watch the topics there",
        "before the takeover, upgrade it to the unidirectional one, or stop it",
    ),
];

pub(super) fn zookeeper_users(ClusterFacts { zookeeper, .. }: &ClusterFacts) -> Vec<Finding> {
    let report_known_tool = |path: &str, subject: FindingSubject| {
        let (_, cause, remedy) = ZOOKEEPER_TOOLS.iter().find(|(name, ..)| path.to_lowercase().contains(name))?;
        Some(Finding::new(Code::ZookeeperTool, subject, *cause, *remedy))
    };

    let mut found = Vec::new();
    for path in &zookeeper.foreign_znodes {
        let finding = report_known_tool(path, FindingSubject::Znode(path.clone())).unwrap_or_else(|| {
            let cause = "not Kafka's, so another program uses this ZooKeeper";
            let remedy = "find out which one before the takeover, because it may read Kafka's znodes";
            Finding::new(Code::ZookeeperShared, FindingSubject::Znode(path.clone()), cause, remedy)
        });
        found.push(finding);
    }
    for name in &zookeeper.beside_chroot {
        found.extend(report_known_tool(name, FindingSubject::Other(format!("/{name}, beside the chroot"))));
    }
    for group in &zookeeper.old_consumers {
        let cause = "consumers from before Kafka 0.9 have stored their offsets there, and can't work without ZooKeeper";
        let subject = FindingSubject::Znode(format!("/consumers/{group}"));
        found.push(Finding::new(Code::OldConsumers, subject, cause, "if they still run, replace them first"));
    }
    found
}

fn warn_of_monitoring(broker: NodeId, advice: &MonitoringAdvice) -> Finding {
    let cause = format!(
        "monitoring that was found: {}. After the takeover only the controllers report kafka.controller. If you watch only the \
         brokers, your alert for a missing controller will fire falsely, and the one for offline partitions will never fire",
        PrintableText(&advice.found)
    );
    let steps = Vec::from_iter(advice.steps.iter().map(|step| PrintableText(step).to_string()));
    Finding::with_lines(Code::MonitoringChanges, broker.into(), cause, steps.join("\n"))
}

/// Warns of the monitoring that was found on the brokers' machines. If the machines were read, it also warns of Kafka
/// 4's format of `__consumer_offsets`, even if no lag monitor was found, because one may run elsewhere.
pub(super) fn monitors(facts: &ClusterFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for machine in &facts.machines {
        let Some(broker) = machine.broker else { continue };
        for advice in &machine.monitoring {
            findings.push(warn_of_monitoring(broker, advice));
        }
    }
    if facts.machines.is_empty() {
        return findings;
    }

    let has_groups = facts.image.as_ref().is_some_and(|image| image.topics().id("__consumer_offsets").is_some());
    if has_groups && facts.controllers.target == TargetRelease::Kafka4 {
        findings.push(Finding::new(
            Code::OffsetsFormat,
            FindingSubject::Topic("__consumer_offsets".to_owned()),
            "Kafka 4 writes commits in version 4, which older lag monitors such as Burrow and KMinion can't decode",
            "before the first restart, upgrade every program that reads this topic",
        ));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_for_the_monitoring_has_a_line_and_a_broker_adds_none() {
        let advice = MonitoringAdvice { found: "a\nb".to_owned(), steps: vec!["c\nd".to_owned(), "e".to_owned()] };
        let finding = warn_of_monitoring(NodeId(1), &advice);
        assert_eq!([finding.cause.lines().count(), finding.remedy.lines().count()], [1, 2]);
    }

    #[test]
    fn a_known_tool_is_a_warning_wherever_its_znode_is_and_another_cluster_is_nothing() {
        for (name, within, beside) in [
            ("CruiseControlBrokerList", Code::ZookeeperTool, Some(Code::ZookeeperTool)),
            ("kafka-manager", Code::ZookeeperTool, Some(Code::ZookeeperTool)),
            ("other-cluster", Code::ZookeeperShared, None),
        ] {
            let mut facts = ClusterFacts::default();
            facts.zookeeper.beside_chroot = vec![name.to_owned()];
            assert_eq!(zookeeper_users(&facts).first().map(|finding| finding.code), beside, "{name}");
            facts.zookeeper.foreign_znodes = vec![format!("/{name}")];
            assert_eq!(zookeeper_users(&facts)[0].code, within, "{name}");
        }
    }
}
