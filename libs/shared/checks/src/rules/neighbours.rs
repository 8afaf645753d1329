//! Rules for third-party tools around a cluster that the migration may break.

use diagnostics::Code;
use kafka_config::kraft_mode::TargetRelease;

use crate::{ClusterFacts, Finding, FindingSubject};

/// Programs that watch or write Kafka's znodes: a part of the name of their own znode in lower case, what happens, and
/// what to do.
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
    let as_tool = |path: &str, subject: FindingSubject| {
        let (_, cause, remedy) = ZOOKEEPER_TOOLS.iter().find(|(name, ..)| path.to_lowercase().contains(name))?;
        Some(Finding::new(Code::ZookeeperTool, subject, *cause, *remedy))
    };
    let within = zookeeper.foreign_znodes.iter().map(|path| {
        as_tool(path, FindingSubject::Znode(path.clone())).unwrap_or_else(|| {
            let cause = "not Kafka's, so another program uses this ZooKeeper";
            let remedy = "find out which one before the takeover, because it may read Kafka's znodes";
            Finding::new(Code::ZookeeperShared, FindingSubject::Znode(path.clone()), cause, remedy)
        })
    });
    let beside = zookeeper.beside_chroot.iter();
    let beside = beside.filter_map(|name| as_tool(name, FindingSubject::Other(format!("/{name}, beside the chroot"))));
    let groups = zookeeper.old_consumers.iter().map(|group| {
        let cause = "consumers from before Kafka 0.9 have stored their offsets there, and can't work without ZooKeeper";
        let group = FindingSubject::Znode(format!("/consumers/{group}"));
        Finding::new(Code::OldConsumers, group, cause, "if they still run, replace them first")
    });
    within.chain(beside).chain(groups).collect()
}

/// Monitoring tools can't be detected, so these findings appear for every cluster whose machines are configured.
pub(super) fn monitors(facts: &ClusterFacts) -> Vec<Finding> {
    if facts.machines.is_empty() {
        return Vec::new();
    }
    let alerts = Finding::new(
        Code::MonitoringChanges,
        FindingSubject::Other("your alerts".to_owned()),
        "from the takeover on no broker reports the metrics kafka.controller, such as OfflinePartitionsCount, so alerts on them go quiet",
        "before the takeover, scrape the controllers, as in docs/reference/monitoring.md. Kafka's own get the brokers' Prometheus exporter at the same port, but neither Jolokia nor a JMX port",
    );
    let has_groups = facts.image.as_ref().is_some_and(|it| it.topics().id("__consumer_offsets").is_some());
    let lag = (has_groups && facts.controllers.target == TargetRelease::Kafka4).then(|| {
        Finding::new(
            Code::MonitoringChanges,
            FindingSubject::Topic("__consumer_offsets".to_owned()),
            "Kafka 4 writes commits in version 4, which older lag monitors such as Burrow and KMinion can't decode",
            "before the first restart, upgrade every program that reads this topic",
        )
    });
    [alerts].into_iter().chain(lag).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_tool_is_a_warning_wherever_its_znode_is_and_another_cluster_is_nothing() {
        for (name, within, beside) in [
            ("CruiseControlBrokerList", Code::ZookeeperTool, Some(Code::ZookeeperTool)),
            ("kafka-manager", Code::ZookeeperTool, Some(Code::ZookeeperTool)),
            ("other-cluster", Code::ZookeeperShared, None),
        ] {
            let mut facts = ClusterFacts::default();
            facts.zookeeper.beside_chroot = vec![name.to_owned()];
            assert_eq!(zookeeper_users(&facts).first().map(|it| it.code), beside, "{name}");
            facts.zookeeper.foreign_znodes = vec![format!("/{name}")];
            assert_eq!(zookeeper_users(&facts)[0].code, within, "{name}");
        }
    }
}
