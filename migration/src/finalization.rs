//! Finalization: the last step of the migration, which can't be undone (KIP-866). Kafka finalizes when a controller
//! without the flag is elected, with no check at all; here it is guarded.
//!
//! | guard | refused while |
//! | --- | --- |
//! | brokers | one is alive in `/brokers/ids`, is registered as a ZooKeeper-mode broker, or has replicas and does not run as a KRaft broker |
//! | controllers | another voter has `zookeeper.metadata.migration.enable`, or has not announced it; not checked when an operator runs `finalize`, which works with the flag set |
//! | divergence | a znode differs from what the log says, or the comparison covered nothing |
//! | requests | an old tool has left a request in ZooKeeper that was not carried out |
//! | lag | ZooKeeper lacks a record: POST_MIGRATION is appended at exactly the offset that ZooKeeper confirmed |
//! | application | its [`FinalizationCheck`] has an objection |

use std::collections::BTreeMap;
use std::fmt;

use async_trait::async_trait;
use metadata_core::brokers::BrokerPresence;
use metadata_core::error::{Error, ErrorKind};
use metadata_core::id::{NodeId, Position};
use metadata_core::image::MetadataImage;
use metadata_core::projection::{FamilyCounts, StoreComparison};

use crate::driver::{PeerFlags, PeerSummary};

/// How many znodes a refusal names; all are counted.
pub(crate) const DIFFERENCES_NAMED: usize = 10;

/// Something that prevents finalization.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum FinalizationBlocker {
    /// A ZooKeeper-mode broker is alive: it would no longer get any metadata (KAFKA-20960).
    AliveInZooKeeper(NodeId),
    /// A broker is registered as a ZooKeeper-mode broker.
    RegisteredInZooKeeperMode {
        /// The broker's id.
        id: NodeId,
        /// Whether it is fenced, as a stopped broker is.
        fenced: bool,
    },
    /// A broker has replicas and is not registered as a KRaft broker.
    NotMigrated {
        /// The broker's id.
        id: NodeId,
        /// How many replicas it has.
        replicas: u64,
    },
    /// A broker has replicas and is registered as a KRaft broker, but fenced. If it can't run in KRaft mode, only a
    /// rollback brings those replicas back.
    Fenced {
        /// The broker's id.
        id: NodeId,
        /// How many replicas it has.
        replicas: u64,
    },
    /// The brokers in `/brokers/ids` are unknown at the moment.
    BrokersUnknown,
    /// Another controller has the flag, or has not announced whether it has. The text says which.
    Controller(String),
    /// Znodes differ from what the log says.
    Divergent {
        /// How many znodes differ.
        znodes: u64,
        /// The paths of the first of them.
        first: Vec<String>,
    },
    /// The comparison counted nothing as compared, although the log has metadata.
    NothingCompared,
    /// Tools have left requests at these paths. They were not carried out, and after the finalization nothing would
    /// report them any more.
    IgnoredRequests(Vec<String>),
    /// The log had grown each time ZooKeeper caught up, or a transaction was still being appended.
    LogKeepsGrowing,
    /// An objection of the [`FinalizationCheck`].
    Objection(String),
}

impl fmt::Display for FinalizationBlocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AliveInZooKeeper(id) => {
                write!(f, "broker {id} is alive in /brokers/ids: restart it in KRaft mode first")
            }
            Self::RegisteredInZooKeeperMode { id, fenced } => write!(
                f,
                "broker {id} is registered in ZooKeeper mode{}: restart it in KRaft mode, or unregister it if it is gone for good",
                if *fenced { " and fenced" } else { "" }
            ),
            Self::NotMigrated { id, replicas } => write!(
                f,
                "broker {id} has {replicas} replicas and is not registered in KRaft mode: start it in KRaft mode, or move \
                 its replicas away"
            ),
            Self::Fenced { id, replicas } => {
                write!(f, "broker {id} has {replicas} replicas and is fenced: start it, or move its replicas away")
            }
            Self::BrokersUnknown => f.write_str("/brokers/ids can't be read now: try again"),
            Self::Controller(text) => write!(f, "{text}, so the migration is not finalized automatically"),
            Self::Divergent { znodes, first } => write!(
                f,
                "{znodes} znodes differ from the metadata log ({}{})",
                first.join(", "),
                if *znodes > first.len() as u64 { ", and more" } else { "" }
            ),
            Self::NothingCompared => f.write_str(
                "the comparison with the metadata log covered no entries, so it proves nothing: the store's \
                 `StoreProjection` is faulty",
            ),
            Self::IgnoredRequests(paths) => {
                write!(f, "a tool has left requests in ZooKeeper that were not carried out: {}", paths.join(", "))
            }
            Self::LogKeepsGrowing => {
                write!(f, "the log kept growing, so dual-write could not end: try again when there is less load")
            }
            Self::Objection(text) => f.write_str(text),
        }
    }
}

/// The result of a request to finalize.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FinalizationOutcome {
    /// The log is in state POST_MIGRATION, up to here (exclusive end). ZooKeeper is no longer written to and can be
    /// shut down.
    Done(Position),
    /// Nothing was written, for these reasons; never empty. Dual-write goes on.
    Refused(Vec<FinalizationBlocker>),
    /// A dry run found nothing in the way. Dual-write goes on.
    Possible {
        /// How many znodes were compared with the log; none differs.
        compared: u64,
    },
}

/// How to finalize.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FinalizeOptions {
    /// The operator accepts that brokers are left behind and get no more metadata. That is right if no running broker depends on
    /// the store, as in a rehearsal on a copy of ZooKeeper.
    pub despite_brokers: bool,
    /// Check every guard, but don't end the migration.
    pub dry_run: bool,
}

/// The application's own conditions for the end of the migration, for example that every broker still has its messages.
/// They are checked before each attempt to finalize, whether an operator has asked for it or no controller has the flag
/// any more. By then, what brokers have written to the store has been imported into the log. Dual-write goes on during
/// the check, so it may wait for brokers.
#[async_trait]
#[doc(hidden)]
pub trait FinalizationCheck: Send + Sync {
    /// What prevents the finalization: a text for each reason, with the way to remove it. A condition that can't be
    /// checked now is a reason too.
    async fn find_objections(&self, options: FinalizeOptions) -> Vec<String>;
}

/// Runs the application's check, if there is one. Returns a refusal if it objects.
pub(crate) async fn run_finalization_check(
    check: Option<&dyn FinalizationCheck>,
    options: FinalizeOptions,
) -> Option<FinalizationOutcome> {
    let blockers: Vec<_> =
        check?.find_objections(options).await.into_iter().map(FinalizationBlocker::Objection).collect();
    if blockers.is_empty() {
        return None;
    }
    Some(FinalizationOutcome::Refused(blockers))
}

/// The guards that need not read ZooKeeper. `present` are the brokers in `/brokers/ids`, if known. `peers` are given
/// when the migration ends only because the flags are gone, not by an operator's request.
pub(crate) fn blockers(
    image: &MetadataImage,
    present: Option<&BTreeMap<NodeId, BrokerPresence>>,
    peers: Option<&PeerSummary>,
    options: FinalizeOptions,
) -> Vec<FinalizationBlocker> {
    let mut blockers = Vec::new();
    if !options.despite_brokers {
        match present {
            Some(present) => add_remaining_brokers(image, present, &mut blockers),
            None => blockers.push(FinalizationBlocker::BrokersUnknown),
        }
    }
    if let Some(peers) = peers.filter(|peers| peers.flags != PeerFlags::Nowhere) {
        blockers.extend(peers.disagreeing.iter().cloned().map(FinalizationBlocker::Controller));
    }
    blockers
}

fn add_remaining_brokers(
    image: &MetadataImage,
    present: &BTreeMap<NodeId, BrokerPresence>,
    blockers: &mut Vec<FinalizationBlocker>,
) {
    let mut replicas: BTreeMap<NodeId, u64> = BTreeMap::new();
    for (_, partition) in image.topics().all_partitions() {
        for id in &partition.replicas {
            *replicas.entry(*id).or_default() += 1;
        }
    }

    blockers.extend(present.keys().copied().map(FinalizationBlocker::AliveInZooKeeper));
    for (id, broker) in image.cluster().brokers() {
        if broker.is_migrating_zk_broker && !present.contains_key(&id) {
            blockers.push(FinalizationBlocker::RegisteredInZooKeeperMode { id, fenced: broker.fenced });
        }
    }

    // ZooKeeper has no list of all brokers, including those that are down, so the replica assignments serve as one
    // (KIP-866, S48).
    for (id, replicas) in replicas {
        if present.contains_key(&id) {
            continue;
        }
        match image.cluster().broker(id) {
            None => blockers.push(FinalizationBlocker::NotMigrated { id, replicas }),
            Some(broker) if broker.fenced && !broker.is_migrating_zk_broker => {
                blockers.push(FinalizationBlocker::Fenced { id, replicas });
            }
            Some(_) => {}
        }
    }
}

/// The guards on the content of ZooKeeper, which was compared with `image`.
pub(crate) fn blockers_in_store(comparison: &StoreComparison, image: &MetadataImage) -> Vec<FinalizationBlocker> {
    let FamilyCounts { compared, divergent: znodes, .. } = comparison.total();
    let mut blockers = Vec::new();
    if compared == 0 && !image.is_free_of_cluster_metadata() {
        blockers.push(FinalizationBlocker::NothingCompared);
    }
    if znodes > 0 {
        let first = comparison.differences.iter().take(DIFFERENCES_NAMED).map(|difference| difference.entity.clone());
        blockers.push(FinalizationBlocker::Divergent { znodes, first: first.collect() });
    }
    if !comparison.ignored_requests.is_empty() {
        let requests = comparison.ignored_requests.iter().take(DIFFERENCES_NAMED).cloned().collect();
        blockers.push(FinalizationBlocker::IgnoredRequests(requests));
    }
    blockers
}

/// The error for a request to finalize outside dual-write.
pub(crate) fn not_dual_writing(state: crate::DriverState) -> Error {
    Error::not_applied(
        ErrorKind::Unavailable,
        format!("the migration is in state {state}; it can be finalized only in DUAL_WRITE"),
    )
}

#[cfg(test)]
mod tests {
    use metadata_core::id::TimestampMs;
    use metadata_core::image::MetadataDelta;
    use metadata_core::projection::{EntityDifference, FamilyCounts};
    use metadata_core::record::{PartitionRecord, RegisterBrokerRecord, TopicRecord};
    use metadata_core::uuid::Uuid;

    use super::*;

    /// A topic with replicas on brokers 1 and 2; 1 is registered in ZooKeeper mode, or in KRaft mode, or not.
    fn image(registered: &[(i32, bool)]) -> MetadataImage {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        let topic_id = metadata_core::id::TopicId(Uuid::of_hash([7; 32]));
        let topic = TopicRecord { name: "t".into(), topic_id, ..Default::default() };
        let replicas = vec![NodeId(1), NodeId(2)];
        let partition = PartitionRecord { topic_id, isr: replicas.clone(), replicas, ..Default::default() };
        delta.replay(&topic.into()).unwrap();
        delta.replay(&partition.into()).unwrap();
        for (id, is_migrating_zk_broker) in registered {
            let broker_id = NodeId(*id);
            let broker = RegisterBrokerRecord {
                broker_id,
                is_migrating_zk_broker: *is_migrating_zk_broker,
                fenced: *is_migrating_zk_broker,
                ..Default::default()
            };
            delta.replay(&broker.into()).unwrap();
        }
        delta.apply(Position::START, TimestampMs(0))
    }

    fn present(ids: &[i32]) -> BTreeMap<NodeId, BrokerPresence> {
        ids.iter().map(|id| (NodeId(*id), BrokerPresence::in_zookeeper(1))).collect()
    }

    #[test]
    fn every_broker_that_would_be_left_behind_is_named() {
        let alive = |id| FinalizationBlocker::AliveInZooKeeper(NodeId(id));
        let old = |id| FinalizationBlocker::RegisteredInZooKeeperMode { id: NodeId(id), fenced: true };
        let missing = |id| FinalizationBlocker::NotMigrated { id: NodeId(id), replicas: 1 };
        let table = [
            (&[(1, false), (2, false)][..], &[][..], vec![]),
            (&[(1, false), (2, false)], &[1], vec![alive(1)]),
            (&[(1, true), (2, false)], &[], vec![old(1)]),
            (&[(1, true), (2, false)], &[1], vec![alive(1)]),
            (&[(1, false)], &[], vec![missing(2)]),
            (&[], &[3], vec![alive(3), missing(1), missing(2)]),
            (&[(1, false), (2, false), (9, true)], &[], vec![old(9)]),
        ];
        for (registered, there, expected) in table {
            let image = image(registered);
            let found = |options| blockers(&image, Some(&present(there)), None, options);
            assert_eq!(found(FinalizeOptions::default()), expected, "{registered:?} {there:?}");
            assert_eq!(
                found(FinalizeOptions { despite_brokers: true, dry_run: false }),
                vec![],
                "{registered:?} {there:?}"
            );
        }
        let unknown = blockers(&image(&[]), None, None, FinalizeOptions::default());
        assert_eq!(unknown, vec![FinalizationBlocker::BrokersUnknown]);
    }

    #[test]
    fn a_broker_that_has_registered_in_kraft_mode_and_does_not_run_is_missed() {
        let mut delta = MetadataDelta::new(&image(&[(1, false)]));
        delta
            .replay(&RegisterBrokerRecord { broker_id: NodeId(2), fenced: true, ..Default::default() }.into())
            .unwrap();
        let found = blockers(delta.image(), Some(&present(&[])), None, FinalizeOptions::default());
        assert_eq!(found, [FinalizationBlocker::Fenced { id: NodeId(2), replicas: 1 }]);
    }

    #[test]
    fn a_controller_that_has_the_flag_or_tells_nothing_keeps_it_from_ending_by_itself() {
        let disagreeing = vec!["controller 3001 has the flag".to_owned()];
        for (flags, refused) in [(PeerFlags::Everywhere, true), (PeerFlags::Mixed, true), (PeerFlags::Nowhere, false)] {
            let peers = PeerSummary { flags, disagreeing: disagreeing.clone() };
            let image = image(&[(1, false), (2, false)]);
            let found = |peers| blockers(&image, Some(&present(&[])), peers, FinalizeOptions::default());
            assert_eq!(!found(Some(&peers)).is_empty(), refused, "{flags:?}");
            assert!(found(None).is_empty(), "an operator's request is enough");
        }
    }

    #[test]
    fn a_divergence_is_counted_whole_and_named_in_part() {
        let difference = |name: &str| EntityDifference { entity: name.into(), expected: None, actual: None };
        let mut comparison = StoreComparison::default();
        assert_eq!(blockers_in_store(&comparison, &MetadataImage::empty()), [], "an empty log needs no comparison");
        comparison.families.insert("topics".into(), FamilyCounts { compared: 50, divergent: 12, ..Default::default() });
        comparison.differences = (0..12).map(|n| difference(&format!("/t/{n:02}"))).collect();
        comparison.ignored_requests = vec!["/admin/reassign_partitions".into()];
        let blockers = blockers_in_store(&comparison, &MetadataImage::empty());
        let [FinalizationBlocker::Divergent { znodes: 12, first }, FinalizationBlocker::IgnoredRequests(_)] =
            &blockers[..]
        else {
            panic!("{blockers:?}")
        };
        assert_eq!((first.len(), first[0].as_str()), (10, "/t/00"));
    }
}
