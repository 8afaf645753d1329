//! When a leader resigns because it can't reach ZooKeeper.
//!
//! The metadata quorum elects leaders by their log, regardless of ZooKeeper. A leader that is cut off only from
//! ZooKeeper would lead forever while ZooKeeper falls behind, although another voter could go on. Kafka 3.9 waits.

use std::collections::BTreeMap;
use std::time::Duration;

use metadata_core::controllers::ControllerAnnouncement;
use metadata_core::id::NodeId;
use metadata_core::record::ZkMigrationState;

/// Whether the leader with the id `own_id` should resign. It should if it has not reached ZooKeeper for `patience` or
/// longer, and another voter announces that it does reach ZooKeeper; otherwise another leader would be no better. It
/// never should if the log's `state` is POST_MIGRATION or NONE, because such a log does not need ZooKeeper.
pub(crate) fn should_resign(
    state: ZkMigrationState,
    own_id: NodeId,
    unreachable_for: Option<Duration>,
    patience: Duration,
    voters: &BTreeMap<NodeId, Option<ControllerAnnouncement>>,
) -> bool {
    let is_other_voter_with_zookeeper = |(id, announced): (&NodeId, &Option<ControllerAnnouncement>)| {
        let Some(announced) = announced else { return false };
        *id != own_id && announced.migration_enabled && announced.zookeeper_reachable == Some(true)
    };
    let needs_zookeeper = !matches!(state, ZkMigrationState::PostMigration | ZkMigrationState::None);
    let has_waited_enough = unreachable_for.is_some_and(|duration| duration >= patience);
    needs_zookeeper && has_waited_enough && voters.iter().any(is_other_voter_with_zookeeper)
}

#[cfg(test)]
mod tests {
    use metadata_core::metadata_version::MetadataVersionRange;

    use super::*;

    #[test]
    fn each_row() {
        let voter = |migration_enabled, zookeeper_reachable| {
            Some(ControllerAnnouncement {
                migration_enabled,
                metadata_versions: MetadataVersionRange::production(),
                zookeeper_fingerprint: None,
                zookeeper_reachable,
                settings: Default::default(),
            })
        };
        let seconds = |seconds| Some(Duration::from_secs(seconds));
        for (name, out_of_reach, others, expected) in [
            ("it is reached", None, vec![voter(true, Some(true))], false),
            ("not for long", seconds(4), vec![voter(true, Some(true))], false),
            (
                "long enough, and another reaches it",
                seconds(5),
                vec![voter(true, Some(false)), voter(true, Some(true))],
                true,
            ),
            ("no voter reaches it", seconds(50), vec![voter(true, Some(false)), voter(true, Some(false))], false),
            ("the others have not told", seconds(50), vec![None, voter(true, None)], false),
            ("the one that reaches it would not migrate", seconds(50), vec![voter(false, Some(true))], false),
            ("a quorum of one", seconds(50), vec![], false),
        ] {
            let own = (NodeId(1), voter(true, Some(true)));
            let voters = (2..).map(NodeId).zip(others).chain([own]).collect();
            let resigns = |state| should_resign(state, NodeId(1), out_of_reach, Duration::from_secs(5), &voters);
            assert_eq!(resigns(ZkMigrationState::Migration), expected, "{name}");
            assert_eq!(resigns(ZkMigrationState::PreMigration), expected, "{name}");
            assert!(!resigns(ZkMigrationState::PostMigration) && !resigns(ZkMigrationState::None), "{name}");
        }
    }
}
