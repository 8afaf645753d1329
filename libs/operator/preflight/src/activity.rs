//! Checks that the cluster of a ZooKeeper is stopped, and that no migration of it is under way.

use checks::{CheckOccasion, ClusterFacts, ControllerRoleHolder, FactSource, MarkerState, MigrationTraces, check_part};
use controller_engine::cluster_check::{ActivityZnodes, decode_traces, read_activity_znodes};
use controller_engine::{ClusterSummary, inspect_cluster};
use diagnostics::Failure;
use metadata_core::id::TimestampMs;
use zk_session::ZkConnector;
use znodes::znode::path;

/// A cluster as its ZooKeeper shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoppedCluster {
    /// The cluster's id, its ZooKeeper's address, and so on.
    pub summary: ClusterSummary,
    /// When a broker last became the controller. It is used as the time of the exported records, because it doesn't
    /// change while the cluster is stopped, so that two exports are identical.
    pub time: TimestampMs,
    /// Why it must not be exported now.
    pub reasons: Vec<String>,
    /// Notes for the operator.
    pub notes: Vec<String>,
}

/// Checks whether the cluster of a ZooKeeper is stopped. Writes nothing.
///
/// # Errors
/// As [`inspect_cluster`], and when ZooKeeper refuses a read.
pub async fn check_stopped(connector: &dyn ZkConnector) -> Result<StoppedCluster, Failure> {
    let summary = inspect_cluster(connector).await?;
    let nodes = read_activity_znodes(connector).await?;
    let (mut reasons, notes) = judge_activity(&summary.alive, &nodes);
    let mut facts = ClusterFacts::default();
    facts.zookeeper.ownerless.clone_from(&summary.ownerless);
    reasons.extend(
        check_part(CheckOccasion::Launch, &[FactSource::Registrations], &facts)
            .iter()
            .map(|finding| format!("{} {}", finding.subject, finding.sentence())),
    );

    let time = TimestampMs(nodes.epoch.map_or(0, |epoch| epoch.stat.mtime_ms));
    Ok(StoppedCluster { summary, time, reasons, notes })
}

/// Returns the reasons against an export, and the notes for the operator.
fn judge_activity(alive: &[String], nodes: &ActivityZnodes) -> (Vec<String>, Vec<String>) {
    let mut reasons: Vec<String> =
        alive.iter().map(|id| format!("broker {id} is alive in {}: stop it", path::BROKER_IDS)).collect();
    let mut notes = Vec::new();
    let MigrationTraces { role, marker } = decode_traces(nodes);
    reasons.extend(role.as_ref().map(describe_role_holder));
    match marker {
        MarkerState::None => {}
        MarkerState::Unreadable(reason) => reasons.push(format!(
            "{} can't be understood ({reason}), so ZooKeeper may not have everything",
            path::MIGRATION
        )),
        MarkerState::Copied(offset) => reasons.push(format!(
            "according to {}, this metadata was copied to a KRaft log up to offset {offset}: that log may have newer changes, \
             which ZooKeeper lacks. If that migration was rolled back, delete {0}",
            path::MIGRATION
        )),
        MarkerState::Begun => {
            notes.push(format!("{} is there: a KRaft controller began a migration and copied nothing", path::MIGRATION))
        }
    }
    if nodes.epoch.is_none() {
        notes.push(format!("{} is not there: this cluster has never had a controller", path::CONTROLLER_EPOCH));
    }
    (reasons, notes)
}

/// Explains who has the controller role, and what the operator must do about that before an export.
fn describe_role_holder(role: &ControllerRoleHolder) -> String {
    let place = path::CONTROLLER;
    match role {
        ControllerRoleHolder::KRaft(id) => format!(
            "KRaft controller {id} has the controller role ({place}): a migration is under way; finish it, or roll it back"
        ),
        ControllerRoleHolder::Orphaned(id) => {
            format!(
                "{place} names {id} and belongs to no session, so no broker created it: find out what did, then delete it"
            )
        }
        ControllerRoleHolder::Broker(id) => format!(
            "broker {id} is the controller ({place}): stop it, or wait until its session has expired if it was killed"
        ),
    }
}

#[cfg(test)]
mod tests {
    use zk_session::fake::FakeZooKeeper;
    use zk_session::{NodeData, ZkAcl, ZkOp};

    use super::*;

    fn cluster() -> FakeZooKeeper {
        let zookeeper = FakeZooKeeper::new();
        let nodes = [
            ("/cluster", ""),
            ("/cluster/id", r#"{"version":"1","id":"c"}"#),
            ("/brokers", ""),
            ("/brokers/topics", ""),
            ("/brokers/ids", ""),
            ("/controller_epoch", "7"),
            ("/admin", ""),
        ];
        make(&zookeeper, &nodes);
        zookeeper
    }

    fn make(zookeeper: &FakeZooKeeper, nodes: &[(&str, &str)]) {
        let made = nodes.iter().map(|(path, data)| ZkOp::create(*path, (*data).to_owned(), ZkAcl::world_all()));
        zookeeper.foreign(made.collect()).unwrap();
    }

    #[tokio::test]
    async fn a_stopped_cluster_has_nothing_against_it() {
        let zookeeper = cluster();
        let stopped = check_stopped(&zookeeper.connector()).await.unwrap();
        assert_eq!((stopped.reasons, stopped.notes), (Vec::new(), Vec::new()));
        assert_eq!(stopped.time, check_stopped(&zookeeper.connector()).await.unwrap().time);
    }

    /// Each by itself, and all at once.
    #[tokio::test]
    async fn every_reason_and_every_note_is_told() {
        let marker = |offset: i64| {
            format!(
                r#"{{"version":0,"kraft_controller_id":3000,"kraft_controller_epoch":2,"kraft_metadata_offset":{offset},"kraft_metadata_epoch":2}}"#
            )
        };
        let copied = marker(900);
        let begun = marker(-1);
        let broker = r#"{"version":2,"brokerid":1,"timestamp":"1","kraftControllerEpoch":-1}"#;
        let kraft = r#"{"version":2,"brokerid":3000,"timestamp":"1","kraftControllerEpoch":4}"#;
        let rows: [(&str, &str, Option<&str>, Option<&str>); 6] = [
            ("/brokers/ids/1", "{}", Some("/brokers/ids/1 belongs to no session"), None),
            ("/controller", broker, Some("belongs to no session"), None),
            ("/controller", kraft, Some("a migration is under way"), None),
            ("/migration", &copied, Some("up to offset 900"), None),
            ("/migration", "{}", Some("can't be understood"), None),
            ("/migration", &begun, None, Some("copied nothing")),
        ];
        for (path, data, reason, note) in rows {
            let zookeeper = cluster();
            make(&zookeeper, &[(path, data)]);
            let stopped = check_stopped(&zookeeper.connector()).await.unwrap();
            for (found, expected) in [(&stopped.reasons, reason), (&stopped.notes, note)] {
                assert_eq!(found.len(), usize::from(expected.is_some()), "{path} {found:?}");
                assert!(expected.is_none_or(|part| found[0].contains(part)), "{path} {found:?}");
            }
        }
        let zookeeper = cluster();
        make(&zookeeper, &[("/brokers/ids/1", "{}"), ("/controller", broker), ("/migration", &copied)]);
        assert_eq!(check_stopped(&zookeeper.connector()).await.unwrap().reasons.len(), 3);
    }

    #[test]
    fn an_empty_marker_says_nothing_and_a_live_controller_is_named() {
        let node = |data: &str, ephemeral_owner| {
            let stat = zk_session::Stat {
                czxid: 1,
                mzxid: 1,
                ctime_ms: 1,
                mtime_ms: 1,
                version: metadata_core::id::ZkVersion(0),
                cversion: 0,
                ephemeral_owner,
                data_length: 0,
                num_children: 0,
            };
            Some(NodeData { data: data.to_owned().into(), stat })
        };
        let nodes = ActivityZnodes { marker: node("", 0), epoch: node("7", 0), ..ActivityZnodes::default() };
        assert_eq!(judge_activity(&[], &nodes), (Vec::new(), Vec::new()));
        let nodes = ActivityZnodes {
            controller: node(r#"{"version":1,"brokerid":4}"#, 77),
            epoch: node("7", 0),
            ..ActivityZnodes::default()
        };
        let (reasons, _) = judge_activity(&["1".to_owned(), "odd".to_owned()], &nodes);
        for (reason, part) in
            reasons.iter().zip(["broker 1 is alive", "broker odd is alive", "broker 4 is the controller"])
        {
            assert!(reason.contains(part), "{reasons:?}");
        }
        assert_eq!(reasons.len(), 3);
    }
}
