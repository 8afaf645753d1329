//! The stage of a migration by Kafka's own controllers, what it waits for, and what comes next. Does no I/O.
//!
//! | log | controller in ZooKeeper | stage |
//! | --- | --- | --- |
//! | `NONE` | any | `NOT_MIGRATING` |
//! | `PRE_MIGRATION` | a broker, or none | `WAITING_FOR_BROKERS` |
//! | `PRE_MIGRATION` | a KRaft controller | `COPYING` |
//! | `MIGRATION` | a KRaft controller | `DUAL_WRITE`, or `BROKERS_IN_KRAFT_MODE` once all are |
//! | `MIGRATION` | a broker, or none | `ZK_GOVERNED`, or `ROLLED_BACK` once `/migration` is gone too |
//! | `POST_MIGRATION` | any | `FINALIZED` |

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::id::{KRaftLeaderEpoch, NodeId, Position};
use metadata_core::image::MetadataImage;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::ZkMigrationState;
use serde::{Serialize, Serializer};

/// The stage of a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompanionStage {
    /// This log can't be used for a migration.
    NotMigrating,
    /// Not every broker has registered with the controllers.
    WaitingForBrokers,
    /// The controllers have taken over, and are copying.
    Copying,
    /// Every change goes to both sides, and some brokers are in ZooKeeper mode.
    DualWrite,
    /// Every change goes to both sides, and all brokers are in KRaft mode.
    BrokersInKraftMode,
    /// The KRaft controllers have lost the controller role, to a broker or because it was given up by hand.
    ZkGoverned,
    /// The same, and nothing of this migration is left in ZooKeeper.
    RolledBack,
    /// ZooKeeper is no longer written to.
    Finalized,
}

impl CompanionStage {
    /// The name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::NotMigrating => "NOT_MIGRATING",
            Self::WaitingForBrokers => "WAITING_FOR_BROKERS",
            Self::Copying => "COPYING",
            Self::DualWrite => "DUAL_WRITE",
            Self::BrokersInKraftMode => "BROKERS_IN_KRAFT_MODE",
            Self::ZkGoverned => "ZK_GOVERNED",
            Self::RolledBack => "ROLLED_BACK",
            Self::Finalized => "FINALIZED",
        }
    }
}

impl Serialize for CompanionStage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// The state of the migration in ZooKeeper.
#[derive(Debug, Clone, Default)]
pub struct ZooKeeperSide {
    /// The connect string.
    pub connect_string: String,
    /// The controller in `/controller`, with an epoch if it is a KRaft controller.
    pub controller: Option<(NodeId, Option<KRaftLeaderEpoch>)>,
    /// Whether `/migration` exists.
    pub marker: bool,
    /// The position in the log up to which ZooKeeper was written, according to `/migration`.
    pub position: Position,
    /// Brokers in `/brokers/ids`.
    pub brokers: BTreeSet<NodeId>,
    /// How many replicas each broker has.
    pub assigned: BTreeMap<NodeId, u64>,
}

/// Where a broker is registered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RegistrationPlace {
    /// Registered with the controllers, in ZooKeeper mode.
    ZooKeeper,
    /// Registered, in KRaft mode.
    Kraft,
    /// In `/brokers/ids`, and not registered with the controllers.
    Unregistered,
    /// It has replicas, but is not registered anywhere.
    Absent,
}

/// A broker, as the migration sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct CompanionBroker {
    /// The broker's id.
    pub id: i32,
    /// Where it is registered.
    pub mode: RegistrationPlace,
    /// Whether it is fenced, because it has just started or sends no heartbeats.
    pub fenced: bool,
}

/// The state of a migration.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct CompanionStatus {
    /// The migration's stage.
    pub stage: CompanionStage,
    /// Every broker in the log or in ZooKeeper.
    pub brokers: Vec<CompanionBroker>,
    /// The reasons why the migration waits.
    pub waits_for: Vec<String>,
    /// The operator's next steps.
    pub next: Vec<String>,
}

/// Judges by the table above. Without ZooKeeper's side, the KRaft controllers count as active once they have copied.
pub fn assess(image: &MetadataImage, zookeeper: Option<&ZooKeeperSide>) -> CompanionStatus {
    let brokers = brokers(image, zookeeper);
    let governs = zookeeper.map(|side| side.controller.is_some_and(|(_, epoch)| epoch.is_some()));
    let stage = match (image.zk_migration_state(), governs) {
        (ZkMigrationState::None | ZkMigrationState::Zk, _) => CompanionStage::NotMigrating,
        (ZkMigrationState::PreMigration, Some(true)) => CompanionStage::Copying,
        (ZkMigrationState::PreMigration, _) => CompanionStage::WaitingForBrokers,
        (ZkMigrationState::Migration, Some(false)) if zookeeper.is_some_and(|side| side.marker) => {
            CompanionStage::ZkGoverned
        }
        (ZkMigrationState::Migration, Some(false)) => CompanionStage::RolledBack,
        (ZkMigrationState::Migration, _) if brokers.iter().all(|it| it.mode == RegistrationPlace::Kraft) => {
            CompanionStage::BrokersInKraftMode
        }
        (ZkMigrationState::Migration, _) => CompanionStage::DualWrite,
        (ZkMigrationState::PostMigration, _) => CompanionStage::Finalized,
    };
    let broker_ids_in = |mode: RegistrationPlace| brokers.iter().filter(move |it| it.mode == mode).map(|it| it.id);
    let mut waits_for = Vec::new();
    if matches!(stage, CompanionStage::WaitingForBrokers | CompanionStage::DualWrite) {
        waits_for.extend(
            broker_ids_in(RegistrationPlace::Unregistered)
                .map(|id| format!("broker {id} is alive, but has not registered with the controllers")),
        );
        waits_for.extend(
            broker_ids_in(RegistrationPlace::Absent).map(|id| format!("broker {id} has replicas, but is not running")),
        );
    }
    if stage == CompanionStage::WaitingForBrokers {
        let unready = image.cluster().controllers().filter(|(_, it)| !it.zk_migration_ready).map(|(id, _)| id);
        waits_for.extend(unready.map(|id| format!("controller {id} runs without zookeeper.metadata.migration.enable")));
    }
    let next = next(stage, image, &brokers, !waits_for.is_empty());
    CompanionStatus { stage, brokers, waits_for, next }
}

fn brokers(image: &MetadataImage, zookeeper: Option<&ZooKeeperSide>) -> Vec<CompanionBroker> {
    let mut known: BTreeSet<NodeId> = image.cluster().brokers().map(|(id, _)| id).collect();
    if let Some(side) = zookeeper {
        known.extend(side.brokers.iter().chain(side.assigned.keys()));
    }
    let mode = |id| match image.cluster().broker(id) {
        Some(broker) if broker.is_migrating_zk_broker => RegistrationPlace::ZooKeeper,
        Some(_) => RegistrationPlace::Kraft,
        None if zookeeper.is_some_and(|side| side.brokers.contains(&id)) => RegistrationPlace::Unregistered,
        None => RegistrationPlace::Absent,
    };
    let fenced = |id| image.cluster().broker(id).is_some_and(|broker| broker.fenced);
    known.into_iter().map(|id| CompanionBroker { id: id.0, mode: mode(id), fenced: fenced(id) }).collect()
}

fn next(stage: CompanionStage, image: &MetadataImage, brokers: &[CompanionBroker], waits: bool) -> Vec<String> {
    let version =
        image.features().metadata_version().map_or_else(|| "the controllers'".to_owned(), |it| it.to_string());
    let in_zookeeper_mode: Vec<_> =
        brokers.iter().filter(|it| it.mode != RegistrationPlace::Kraft).map(|it| it.id.to_string()).collect();
    match stage {
        CompanionStage::NotMigrating if brokers.iter().any(|it| it.mode == RegistrationPlace::Kraft) => vec![
            "these controllers have brokers in KRaft mode, so keep their metadata directories; a finished migration looks like this, \
             too, because Kafka 4 keeps no record of it"
                .to_owned(),
        ],
        CompanionStage::NotMigrating => vec![
            "controllers that were started once without zookeeper.metadata.migration.enable can't migrate with this log: if it holds nothing \
             yet, stop all of them, delete their metadata directories, and format them again with the setting in place"
                .to_owned(),
        ],
        CompanionStage::WaitingForBrokers if waits => vec![
            "start what is missing, or move the replicas of missing brokers to others with kafka-reassign-partitions.sh".to_owned(),
            format!(
                "restart each broker that has not registered with zookeeper.metadata.migration.enable=true, controller.quorum.voters and \
                 controller.listener.names, and inter.broker.protocol.version={version}; if the controllers refuse it, its log shows why"
            ),
        ],
        // Below that version controllers don't register: the leader has to ask the others, and does so only when it is
        // elected.
        CompanionStage::WaitingForBrokers
            if image.features().metadata_version().is_some_and(|version| version < MetadataVersion::V3_7_IV0) =>
        {
            vec![
                "wait a minute: the controllers continue by themselves".to_owned(),
                "if they don't, and the leader's log has \"Missing apiVersion from nodes\", it has not asked a controller that was started \
                 after its election, and never will: force another election while all of them run, with `kill -STOP` for the leader, and \
                 `kill -CONT` five seconds later"
                    .to_owned(),
            ]
        }
        CompanionStage::WaitingForBrokers | CompanionStage::Copying => vec!["wait: the controllers continue by themselves".to_owned()],
        CompanionStage::DualWrite => vec![format!(
            "restart the brokers in KRaft mode, one after the other: {}",
            in_zookeeper_mode.join(", ")
        )],
        CompanionStage::BrokersInKraftMode => vec![
            "`zk2kraft step verify` compares both sides; until you finalize, you can go back with `zk2kraft rollback`".to_owned(),
            "to finalize, restart the controllers one after the other without zookeeper.metadata.migration.enable and zookeeper.connect: there \
             is no way back once one of these has become the leader"
                .to_owned(),
        ],
        CompanionStage::ZkGoverned => vec![
            "stop Kafka's controllers, and run `zk2kraft rollback`: it completes the way back, and deletes /migration, too".to_owned(),
        ],
        CompanionStage::RolledBack => vec![
            "this migration was rolled back: delete these controllers' metadata directories, and start none of them again".to_owned(),
        ],
        CompanionStage::Finalized => vec!["ZooKeeper is no longer written to, and can be shut down".to_owned()],
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{
        FeatureLevelRecord, MetadataRecord, RegisterBrokerRecord, RegisterControllerRecord, ZkMigrationStateRecord,
    };

    use super::*;

    fn image(state: ZkMigrationState, brokers: &[(i32, bool)], ready: bool) -> MetadataImage {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        let state = ZkMigrationStateRecord { zk_migration_state: state as i8, ..Default::default() };
        let controller =
            RegisterControllerRecord { controller_id: NodeId(3000), zk_migration_ready: ready, ..Default::default() };
        let mut records: Vec<MetadataRecord> = vec![state.into(), controller.into()];
        records.extend(brokers.iter().map(|(id, migrating)| {
            RegisterBrokerRecord {
                broker_id: NodeId(*id),
                is_migrating_zk_broker: *migrating,
                fenced: false,
                ..Default::default()
            }
            .into()
        }));
        for record in records {
            delta.replay(&record).unwrap();
        }
        delta.image().clone()
    }

    #[test]
    fn only_a_log_without_brokers_may_be_deleted() {
        for (brokers, advice) in [(&[][..], "delete their metadata"), (&[(1, false)], "keep their metadata")] {
            let next = assess(&image(ZkMigrationState::None, brokers, false), None).next;
            assert!(matches!(&next[..], [only] if only.contains(advice)), "{next:?}");
        }
    }

    #[test]
    fn every_stage_is_told_with_what_keeps_it_waiting() {
        let broker = Some((NodeId(1), None));
        let kraft = Some((NodeId(3000), Some(KRaftLeaderEpoch(4))));
        let side = |controller, alive: &[i32]| ZooKeeperSide {
            controller,
            marker: true,
            brokers: alive.iter().copied().map(NodeId).collect(),
            assigned: [(NodeId(1), 5), (NodeId(2), 5)].into(),
            ..ZooKeeperSide::default()
        };
        let both_zk = [(1, true), (2, true)];
        let both_kraft = [(1, false), (2, false)];
        use ZkMigrationState as S;
        for (state, registered, zookeeper, stage, waits) in [
            (S::None, &[][..], Some(side(broker, &[1, 2])), CompanionStage::NotMigrating, 0),
            (S::PreMigration, &both_zk[..1], Some(side(broker, &[1, 2])), CompanionStage::WaitingForBrokers, 1),
            (S::PreMigration, &both_zk[..1], Some(side(broker, &[1])), CompanionStage::WaitingForBrokers, 1),
            (S::PreMigration, &both_zk, Some(side(kraft, &[1, 2])), CompanionStage::Copying, 0),
            (S::Migration, &both_zk, Some(side(kraft, &[1, 2])), CompanionStage::DualWrite, 0),
            (S::Migration, &[(1, false), (2, true)], Some(side(kraft, &[2])), CompanionStage::DualWrite, 0),
            (S::Migration, &both_kraft, Some(side(kraft, &[])), CompanionStage::BrokersInKraftMode, 0),
            (S::Migration, &both_kraft, None, CompanionStage::BrokersInKraftMode, 0),
            (S::Migration, &both_zk, Some(side(broker, &[1, 2])), CompanionStage::ZkGoverned, 0),
            (S::Migration, &both_zk, Some(side(None, &[1, 2])), CompanionStage::ZkGoverned, 0),
            (
                S::Migration,
                &both_zk,
                Some(ZooKeeperSide { marker: false, ..side(broker, &[1, 2]) }),
                CompanionStage::RolledBack,
                0,
            ),
            (S::PostMigration, &both_kraft, None, CompanionStage::Finalized, 0),
        ] {
            let standing = assess(&image(state, registered, true), zookeeper.as_ref());
            assert_eq!((standing.stage, standing.waits_for.len()), (stage, waits), "{state} {standing:#?}");
            assert!(!standing.next.is_empty());
        }
        let unready = assess(&image(S::PreMigration, &both_zk, false), Some(&side(broker, &[1, 2])));
        assert!(unready.waits_for[0].starts_with("controller 3000"), "{unready:?}");
        for (level, steps) in [(14, 2), (15, 1)] {
            let mut delta = MetadataDelta::new(&image(S::PreMigration, &both_zk, true));
            let version =
                FeatureLevelRecord { name: "metadata.version".to_owned(), feature_level: level, ..Default::default() };
            delta.replay(&version.into()).unwrap();
            let waiting = assess(&delta.image().clone(), Some(&side(broker, &[1, 2])));
            assert_eq!((waiting.waits_for.len(), waiting.next.len()), (0, steps), "{waiting:#?}");
        }
    }
}
