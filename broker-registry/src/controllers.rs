//! Whether every controller of the quorum is ready for the migration.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use metadata_core::controllers::{ControllerAnnouncement, ZooKeeperFingerprint};
use metadata_core::id::NodeId;
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};

/// Why a controller keeps the migration waiting.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum UnreadyControllerReason {
    /// It is a voter, but has not announced itself.
    NotAnnounced,
    /// It was started without `zookeeper.metadata.migration.enable`. If it were elected, it would end the migration.
    MigrationFlagMissing,
    /// It does not support the log's metadata version.
    OtherMetadataVersion {
        /// The versions that it supports.
        supported: MetadataVersionRange,
        /// The log's metadata version.
        expected: MetadataVersion,
    },
    /// Its ZooKeeper settings differ from this controller's.
    OtherZooKeeper {
        /// Its settings; `None` if it has none or does not announce them.
        theirs: Option<ZooKeeperFingerprint>,
        /// This controller's settings.
        expected: ZooKeeperFingerprint,
    },
    /// Its settings differ from this controller's, so as the leader it would decide differently. The list has one
    /// phrase for each setting that differs.
    OtherSettings(Vec<String>),
    /// It can't reach ZooKeeper.
    ZooKeeperOutOfReach,
    /// This controller itself is not a voter of the quorum, according to the log.
    NoVoter,
}

impl fmt::Display for UnreadyControllerReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotAnnounced => {
                f.write_str("has not announced itself: start it, and check that it reaches the active controller")
            }
            Self::MigrationFlagMissing => {
                f.write_str("was started without zookeeper.metadata.migration.enable: restart it with that set to true")
            }
            Self::OtherMetadataVersion { supported, expected } => {
                write!(
                    f,
                    "supports metadata.version {supported}, but the log has {expected}: run the same release on all controllers"
                )
            }
            Self::OtherZooKeeper { theirs: Some(theirs), expected } => write!(
                f,
                "has different ZooKeeper settings from this controller (fingerprints {theirs} and {expected}): use the \
                 same configuration on all controllers"
            ),
            Self::OtherZooKeeper { theirs: None, .. } => {
                f.write_str("has no ZooKeeper settings: use the same configuration on all controllers")
            }
            Self::OtherSettings(differences) => write!(
                f,
                "has different settings from this controller ({}): use the same configuration on all controllers",
                differences.join(", ")
            ),
            Self::ZooKeeperOutOfReach => {
                f.write_str("can't reach ZooKeeper: fix its connection, because it could not continue the migration")
            }
            Self::NoVoter => f.write_str("is this controller, but not a voter of the quorum"),
        }
    }
}

/// A controller that keeps the migration waiting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreadyController {
    /// The controller's id.
    pub id: NodeId,
    /// Why the migration waits for it.
    pub reason: UnreadyControllerReason,
}

impl fmt::Display for UnreadyController {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "controller {} {}", self.id, self.reason)
    }
}

/// What every controller must agree with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ControllerExpectations {
    /// This controller's id.
    pub id: NodeId,
    /// The log's metadata version.
    pub metadata_version: MetadataVersion,
    /// This controller's ZooKeeper settings; `None` if they can't be compared.
    pub zookeeper_fingerprint: Option<ZooKeeperFingerprint>,
}

/// Every reason why the controllers are not ready to enter a migration, by id; empty if all are ready. `voters` comes
/// from the port [`ControllerWatch`](metadata_core::controllers::ControllerWatch).
///
/// An empty list of voters counts as not ready. Kafka 3.9 treats it as ready, although the list is also empty for a
/// dynamic quorum (KIP-853), which has no static voters.
pub fn unready_controllers(
    voters: &BTreeMap<NodeId, Option<ControllerAnnouncement>>,
    expected: &ControllerExpectations,
) -> Vec<UnreadyController> {
    let mut unready = Vec::new();
    if !voters.contains_key(&expected.id) {
        unready.push(UnreadyController { id: expected.id, reason: UnreadyControllerReason::NoVoter });
    }
    for (id, announcement) in voters {
        let reasons = match announcement {
            None => vec![UnreadyControllerReason::NotAnnounced],
            Some(announcement) => unready_reasons(announcement, expected),
        };
        unready.extend(reasons.into_iter().map(|reason| UnreadyController { id: *id, reason }));
    }
    unready.extend(controllers_with_other_settings(voters, expected.id));

    unready.sort_by_key(|controller| controller.id);
    unready
}

/// The voters whose announced settings differ from those of voter `own`. The brokers' settings are compared only with
/// the leader's, so all voters must agree for that comparison to stay valid after a failover.
#[doc(hidden)]
pub fn controllers_with_other_settings(
    voters: &BTreeMap<NodeId, Option<ControllerAnnouncement>>,
    own: NodeId,
) -> Vec<UnreadyController> {
    let Some(Some(ControllerAnnouncement { settings: ours, .. })) = voters.get(&own) else { return Vec::new() };
    let mut differing = Vec::new();
    for (id, announcement) in voters {
        let Some(announcement) = announcement else { continue };
        let theirs = &announcement.settings;
        let names: BTreeSet<&String> = ours.keys().chain(theirs.keys()).collect();

        let mut differences = Vec::new();
        for name in names {
            if ours.get(name) != theirs.get(name) {
                let there = theirs.get(name).map_or("the default", String::as_str);
                let here = ours.get(name).map_or("the default", String::as_str);
                differences.push(format!("{name} is {there} there and {here} here"));
            }
        }
        if !differences.is_empty() {
            differing.push(UnreadyController { id: *id, reason: UnreadyControllerReason::OtherSettings(differences) });
        }
    }
    differing
}

fn unready_reasons(
    announcement: &ControllerAnnouncement,
    expected: &ControllerExpectations,
) -> Vec<UnreadyControllerReason> {
    let mut reasons = Vec::new();
    if !announcement.migration_enabled {
        reasons.push(UnreadyControllerReason::MigrationFlagMissing);
    }
    let supported = announcement.metadata_versions;
    if !supported.contains(expected.metadata_version) {
        let expected = expected.metadata_version;
        reasons.push(UnreadyControllerReason::OtherMetadataVersion { supported, expected });
    }
    if let Some(expected) = expected.zookeeper_fingerprint
        && announcement.zookeeper_fingerprint != Some(expected)
    {
        let theirs = announcement.zookeeper_fingerprint;
        reasons.push(UnreadyControllerReason::OtherZooKeeper { theirs, expected });
    }
    if announcement.zookeeper_reachable == Some(false) {
        reasons.push(UnreadyControllerReason::ZooKeeperOutOfReach);
    }
    reasons
}

#[cfg(test)]
mod tests {
    use super::*;

    fn announcement() -> ControllerAnnouncement {
        ControllerAnnouncement {
            migration_enabled: true,
            metadata_versions: MetadataVersionRange::production(),
            zookeeper_fingerprint: Some(ZooKeeperFingerprint::of_digest([1; 32])),
            zookeeper_reachable: Some(true),
            settings: Default::default(),
        }
    }

    fn expected() -> ControllerExpectations {
        ControllerExpectations {
            id: NodeId(3000),
            metadata_version: MetadataVersion::V3_9_IV0,
            zookeeper_fingerprint: Some(ZooKeeperFingerprint::of_digest([1; 32])),
        }
    }

    /// The reasons if voter 3001 announces this, next to a ready 3000.
    fn reasons(announced: Option<ControllerAnnouncement>) -> Vec<(i32, UnreadyControllerReason)> {
        let voters = BTreeMap::from([(NodeId(3000), Some(announcement())), (NodeId(3001), announced)]);
        unready_controllers(&voters, &expected())
            .into_iter()
            .map(|controller| (controller.id.0, controller.reason))
            .collect()
    }

    #[test]
    fn each_reason_has_its_row() {
        use UnreadyControllerReason as Reason;
        let old = MetadataVersionRange::of_levels(1, 20).unwrap();
        let elsewhere = ZooKeeperFingerprint::of_digest([2; 32]);
        let mine = ZooKeeperFingerprint::of_digest([1; 32]);
        let too_old = Reason::OtherMetadataVersion { supported: old, expected: MetadataVersion::V3_9_IV0 };
        let strange = |theirs| Reason::OtherZooKeeper { theirs, expected: mine };
        let table: [(Option<ControllerAnnouncement>, Vec<Reason>); 10] = [
            (Some(announcement()), vec![]),
            (None, vec![Reason::NotAnnounced]),
            (
                Some(ControllerAnnouncement { migration_enabled: false, ..announcement() }),
                vec![Reason::MigrationFlagMissing],
            ),
            (Some(ControllerAnnouncement { metadata_versions: old, ..announcement() }), vec![too_old.clone()]),
            (
                Some(ControllerAnnouncement { settings: [("a".to_owned(), "4".to_owned())].into(), ..announcement() }),
                vec![Reason::OtherSettings(vec!["a is 4 there and the default here".to_owned()])],
            ),
            (
                Some(ControllerAnnouncement { zookeeper_fingerprint: Some(elsewhere), ..announcement() }),
                vec![strange(Some(elsewhere))],
            ),
            (Some(ControllerAnnouncement { zookeeper_fingerprint: None, ..announcement() }), vec![strange(None)]),
            (Some(ControllerAnnouncement { zookeeper_reachable: None, ..announcement() }), vec![]),
            (
                Some(ControllerAnnouncement { zookeeper_reachable: Some(false), ..announcement() }),
                vec![Reason::ZooKeeperOutOfReach],
            ),
            (
                Some(ControllerAnnouncement {
                    migration_enabled: false,
                    metadata_versions: old,
                    zookeeper_fingerprint: None,
                    zookeeper_reachable: Some(false),
                    settings: Default::default(),
                }),
                vec![Reason::MigrationFlagMissing, too_old, strange(None), Reason::ZooKeeperOutOfReach],
            ),
        ];
        for (announced, expected) in table {
            let expected: Vec<_> = expected.into_iter().map(|reason| (3001, reason)).collect();
            assert_eq!(reasons(announced.clone()), expected, "{announced:?}");
        }
    }

    /// Kafka checks a static list, and counts an empty one as ready (G27).
    #[test]
    fn without_voters_this_controller_is_not_ready() {
        let unready = unready_controllers(&BTreeMap::new(), &expected());
        assert_eq!(
            unready.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["controller 3000 is this controller, but not a voter of the quorum"]
        );
    }

    #[test]
    fn settings_that_can_not_be_compared_are_not_compared() {
        let expected = ControllerExpectations { zookeeper_fingerprint: None, ..expected() };
        assert_eq!(unready_controllers(&[(NodeId(3000), Some(announcement()))].into(), &expected), []);
    }

    #[test]
    fn both_versions_are_shown() {
        let old = MetadataVersionRange::of_levels(1, 20).unwrap();
        let voters = [(NodeId(3000), Some(ControllerAnnouncement { metadata_versions: old, ..announcement() }))].into();
        let text = unready_controllers(&voters, &expected())[0].to_string();
        assert!(text.contains("3.0-IV1 to 3.8-IV0") && text.contains("3.9-IV0"), "{text}");
    }
}
