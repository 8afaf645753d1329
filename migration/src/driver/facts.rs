//! The facts for a decision, gathered by the runner.

use std::collections::BTreeMap;

use broker_registry::{ControllerExpectations, UnreadyControllerReason, unready_controllers};
use metadata_core::controllers::ControllerAnnouncement;
use metadata_core::error::{Error, ErrorKind};
use metadata_core::id::{NodeId, Offset};
use metadata_core::image::MetadataImage;
use metadata_core::record::ZkMigrationState;
use metadata_core::store::ClaimSurvey;

use super::decision::{DriverDecision, LogFinding, MarkerFinding, PeerFlags, decide};
use crate::wait_cause::WaitReasons;

/// Everything that the active controller decides on.
#[derive(Debug)]
pub(crate) struct DecisionFacts {
    /// The log's state.
    pub(crate) log: LogFinding,
    /// This controller's own flag.
    pub(crate) has_own_flag: bool,
    /// The other voters.
    pub(crate) peers: PeerSummary,
    /// What was found in ZooKeeper.
    pub(crate) marker: MarkerFinding,
    /// Why ZooKeeper can't be claimed, if `marker` is a finding that prevents it.
    pub(crate) refusal: Option<Error>,
}

impl DecisionFacts {
    /// Looks the decision up in the table.
    pub(crate) fn decision(&self) -> DriverDecision {
        decide(self.log, self.has_own_flag, self.peers.flags, self.marker)
    }

    /// Why the decision makes the migration wait or stop, and how to fix it; `None` when it goes on.
    pub(super) fn wait_reasons(&self) -> Option<WaitReasons> {
        let refusal = || self.refusal.as_ref().map(|error| crate::failure::chain(error));
        let reason = match self.decision() {
            DriverDecision::WaitForControllers => return WaitReasons::of(self.disagreement()),
            DriverDecision::Deposed | DriverDecision::ZkGoverned | DriverDecision::RefuseMarker => refusal(),
            DriverDecision::RefuseOldCopy => refusal().or_else(|| {
                Some(
                    "ZooKeeper's marker says that this log has copied its metadata, but the log lacks it: the data \
                     directory is an old copy; start the controller on the newest one"
                        .to_owned(),
                )
            }),
            DriverDecision::RefuseBornInKRaft => Some(
                "the metadata log is in state NONE: this cluster was created in KRaft mode and has nothing to migrate. \
                 Remove zookeeper.metadata.migration.enable; to migrate another cluster, start with a freshly formatted \
                 directory"
                    .to_owned(),
            ),
            DriverDecision::RefuseFilledLog => Some(
                "the metadata log is in state PRE_MIGRATION but holds metadata that no copy put there, so it can't be \
                 migrated into; start with a freshly formatted directory"
                    .to_owned(),
            ),
            DriverDecision::RefuseFrozen => Some(
                "the metadata log is in state PRE_MIGRATION, so no metadata can be changed until the copy is made, and this \
                 controller lacks zookeeper.metadata.migration.enable; set it, or let a controller that has it lead"
                    .to_owned(),
            ),
            _ => None,
        };
        reason.map(WaitReasons::from)
    }

    /// A hint about ZooKeeper settings that no longer have an effect, or never had one.
    pub(super) fn unused_settings_hint(&self) -> Option<&'static str> {
        match self.decision() {
            DriverDecision::Finalized => Some(
                "the migration is finalized, so this controller's ZooKeeper settings have no effect any more, \
                 including zookeeper.metadata.migration.enable: remove them",
            ),
            DriverDecision::PlainKRaft => Some(
                "this cluster was created in KRaft mode, so this controller's ZooKeeper settings have no effect: remove \
                 them",
            ),
            _ => None,
        }
    }

    /// The controllers that disagree about the flag, a sentence each, and what to do about it.
    pub(super) fn disagreement(&self) -> Vec<String> {
        self.peers.disagreement(self.has_own_flag, self.log == LogFinding::Migration)
    }
}

/// The flags of the other voters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PeerSummary {
    /// The flags of all other voters together.
    pub(crate) flags: PeerFlags,
    /// Each voter whose flag differs from ours, or that has announced nothing, as a sentence.
    pub(crate) disagreeing: Vec<String>,
}

impl PeerSummary {
    /// There is no other voter, so none can disagree.
    #[cfg(test)]
    pub(crate) fn none(own: bool) -> Self {
        Self { flags: if own { PeerFlags::Everywhere } else { PeerFlags::Nowhere }, disagreeing: Vec::new() }
    }

    /// Nothing is known about the other voters.
    pub(crate) fn unknown() -> Self {
        let disagreeing = vec!["the announcements of the other controllers are not available".to_owned()];
        Self { flags: PeerFlags::Mixed, disagreeing }
    }

    /// One sentence for each controller that disagrees about the flag, and one about the consequence. `is_copied` is
    /// whether the copy is complete. After the copy, this controller's own flag is mentioned only if it is missing,
    /// because an operator may finalize with the flag set.
    pub(crate) fn disagreement(&self, has_own_flag: bool, is_copied: bool) -> Vec<String> {
        let flag = "zookeeper.metadata.migration.enable";
        let consequence = match (has_own_flag, is_copied) {
            (true, true) => None,
            (false, true) => Some(format!(
                "this controller lacks {flag}: once no controller has it, the migration is finalized automatically"
            )),
            (true, false) => {
                Some(format!("this controller has {flag}, and a migration starts once every controller has it"))
            }
            (false, false) => {
                Some(format!("this controller lacks {flag}, and a migration starts once every controller has it"))
            }
        };
        self.disagreeing.iter().cloned().chain(consequence).collect()
    }

    /// Summarizes what the voters announce. `voters` may contain this controller, but its flag is taken from
    /// `has_own_flag`. If that is set, the other voters must pass all rules of [`unready_controllers`], not just have
    /// the flag, because each of them must be able to continue the migration as the next leader.
    pub(crate) fn of(
        voters: &BTreeMap<NodeId, Option<ControllerAnnouncement>>,
        expected: &ControllerExpectations,
        has_own_flag: bool,
    ) -> Self {
        // Whether every other voter has announced this value of the flag. An empty list of voters proves nothing,
        // although Kafka takes it for agreement.
        let all_others_announce = |flag| {
            let mut others = voters.iter().filter(|(id, _)| **id != expected.id).map(|(_, announced)| announced);
            !voters.is_empty()
                && others
                    .all(|announced| announced.as_ref().is_some_and(|announced| announced.migration_enabled == flag))
        };

        let mut are_only_out_of_reach = false;
        let disagreeing: Vec<String> = if has_own_flag {
            use UnreadyControllerReason::{NoVoter, NotAnnounced, ZooKeeperOutOfReach};
            let mut unready = unready_controllers(voters, expected);
            unready.retain(|controller| controller.id != expected.id || controller.reason == NoVoter);
            are_only_out_of_reach =
                unready.iter().all(|controller| matches!(controller.reason, NotAnnounced | ZooKeeperOutOfReach));
            unready.iter().map(ToString::to_string).collect()
        } else {
            let others = voters.iter().filter(|(id, _)| **id != expected.id);
            others.filter_map(|(id, announced)| disagreement_about_leaving(*id, announced.as_ref())).collect()
        };

        let flags = match has_own_flag {
            true if disagreeing.is_empty() => PeerFlags::Everywhere,
            true if are_only_out_of_reach => PeerFlags::OutOfReach,
            true if voters.len() > 1 && all_others_announce(false) => PeerFlags::Nowhere,
            false if all_others_announce(false) => PeerFlags::Nowhere,
            false if all_others_announce(true) => PeerFlags::Everywhere,
            _ => PeerFlags::Mixed,
        };
        Self { flags, disagreeing }
    }
}

/// Why this voter keeps the migration from being finalized automatically; `None` if it is known to lack the flag.
fn disagreement_about_leaving(id: NodeId, announcement: Option<&ControllerAnnouncement>) -> Option<String> {
    match announcement {
        None => Some(format!("controller {id} has not announced whether it has zookeeper.metadata.migration.enable")),
        Some(announced) if announced.migration_enabled => {
            Some(format!("controller {id} has zookeeper.metadata.migration.enable"))
        }
        Some(_) => None,
    }
}

impl LogFinding {
    /// Judges an image at the log's end.
    pub(crate) fn of(image: &MetadataImage) -> Self {
        let has_no_metadata = image.is_free_of_cluster_metadata();
        match image.zk_migration_state() {
            _ if has_no_metadata && image.features().metadata_version().is_none() => Self::Empty,
            ZkMigrationState::PreMigration if has_no_metadata => Self::Pre,
            ZkMigrationState::PreMigration => Self::PreFilled,
            ZkMigrationState::Migration => Self::Migration,
            ZkMigrationState::PostMigration => Self::Post,
            // State ZK exists only as a value of a broker's metric, never in a log.
            ZkMigrationState::None | ZkMigrationState::Zk => Self::Born,
        }
    }
}

impl MarkerFinding {
    /// Judges the result of a survey of ZooKeeper. If the survey was refused, that error is returned with the finding.
    ///
    /// # Errors
    /// Errors that reveal nothing about the marker: ZooKeeper could not be read.
    pub(crate) fn of(survey: Result<ClaimSurvey, Error>) -> Result<(Self, Option<Error>), Error> {
        let refused = match survey {
            Ok(ClaimSurvey { holds_role: false, .. }) => return Ok((Self::Absent, None)),
            // A new log holds only offset 0, so a marker that goes no further does not refer to a copy.
            Ok(ClaimSurvey { position, .. }) if position.last().is_none_or(|last| last <= Offset(0)) => {
                return Ok((Self::Unwritten, None));
            }
            Ok(_) => return Ok((Self::Written, None)),
            Err(refused) => refused,
        };
        let finding = match refused.kind() {
            ErrorKind::ControllerFenced => Self::Newer,
            ErrorKind::GovernedElsewhere => Self::Governed,
            ErrorKind::Corrupt => Self::Ahead,
            ErrorKind::Invalid | ErrorKind::Unsupported => Self::Refused,
            _ => return Err(refused),
        };
        Ok((finding, Some(refused)))
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::image::MetadataDelta;
    use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};
    use metadata_core::record::{FeatureLevelRecord, MetadataRecord, RegisterBrokerRecord, TopicRecord};

    use super::*;

    fn told(flag: bool) -> Option<ControllerAnnouncement> {
        Some(ControllerAnnouncement {
            migration_enabled: flag,
            metadata_versions: MetadataVersionRange::only(MetadataVersion::V3_9_IV0),
            zookeeper_fingerprint: None,
            zookeeper_reachable: None,
            settings: Default::default(),
        })
    }

    fn without_zookeeper() -> Option<ControllerAnnouncement> {
        told(true).map(|told| ControllerAnnouncement { zookeeper_reachable: Some(false), ..told })
    }

    fn expected() -> ControllerExpectations {
        ControllerExpectations {
            id: NodeId(9),
            metadata_version: MetadataVersion::V3_9_IV0,
            zookeeper_fingerprint: None,
        }
    }

    /// Registrations are written before the copy; any other metadata did not come from a copy.
    #[test]
    fn a_log_is_judged_by_its_state_and_by_what_it_holds() {
        let name = MetadataVersion::FEATURE_NAME.to_owned();
        let level = || -> MetadataRecord {
            FeatureLevelRecord { name: name.clone(), feature_level: 21, ..Default::default() }.into()
        };
        let topic = || -> MetadataRecord { TopicRecord { name: "t".into(), ..Default::default() }.into() };
        let broker = || -> MetadataRecord { RegisterBrokerRecord::default().into() };
        let state = |state: ZkMigrationState| -> MetadataRecord { state.to_record().into() };
        use ZkMigrationState::{Migration, PostMigration, PreMigration};
        let table = [
            (vec![], LogFinding::Empty),
            (vec![broker()], LogFinding::Empty),
            (vec![topic()], LogFinding::Born),
            (vec![level()], LogFinding::Born),
            (vec![level(), state(ZkMigrationState::None), topic()], LogFinding::Born),
            (vec![level(), state(PreMigration)], LogFinding::Pre),
            (vec![level(), state(PreMigration), broker()], LogFinding::Pre),
            (vec![level(), state(PreMigration), broker(), topic()], LogFinding::PreFilled),
            (vec![level(), state(Migration)], LogFinding::Migration),
            (vec![level(), state(Migration), topic()], LogFinding::Migration),
            (vec![level(), state(PostMigration), topic()], LogFinding::Post),
        ];
        for (records, finding) in table {
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            for record in records.iter() {
                delta.replay(record).unwrap();
            }
            assert_eq!(LogFinding::of(delta.image()), finding, "{records:?}");
        }
    }

    /// Kafka takes an empty list of voters for agreement.
    #[test]
    fn no_voters_at_all_are_no_agreement() {
        for own in [true, false] {
            assert_eq!(PeerSummary::of(&BTreeMap::new(), &expected(), own).flags, PeerFlags::Mixed, "{own}");
        }
    }

    #[test]
    fn a_controller_with_other_metadata_versions_is_no_successor() {
        let mut old = told(true);
        if let Some(old) = &mut old {
            old.metadata_versions = MetadataVersionRange::only(MetadataVersion::V3_6_IV1);
        }
        let voters = [(NodeId(9), told(true)), (NodeId(1), old)].into();
        let peers = PeerSummary::of(&voters, &expected(), true);
        assert_eq!(peers.flags, PeerFlags::Mixed);
        assert!(peers.disagreeing[0].contains("3.6-IV1"), "{:?}", peers.disagreeing);
    }

    /// `finalize` works with or without the flag, so only an unreachable controller is worth a warning.
    #[test]
    fn after_the_copy_only_controllers_out_of_step_are_named() {
        let voters = [(NodeId(9), told(true)), (NodeId(1), None)].into();
        let peers = PeerSummary::of(&voters, &expected(), true);
        for (own, copied, expected) in [
            (true, true, &["controller 1 has not announced itself"][..]),
            (
                false,
                true,
                &["controller 1 has not announced", "this controller lacks zookeeper.metadata.migration.enable: once"],
            ),
            (
                true,
                false,
                &["controller 1 has not announced", "this controller has zookeeper.metadata.migration.enable, and"],
            ),
            (
                false,
                false,
                &["controller 1 has not announced", "this controller lacks zookeeper.metadata.migration.enable, and"],
            ),
        ] {
            let told = peers.disagreement(own, copied);
            assert_eq!(told.len(), expected.len(), "{told:?}");
            assert!(told.iter().zip(expected).all(|(told, expected)| told.starts_with(expected)), "{told:?}");
        }
    }

    #[test]
    fn silent_voters_agree_with_neither_side() {
        let table = [
            (vec![], true, PeerFlags::Everywhere, vec![]),
            (vec![], false, PeerFlags::Nowhere, vec![]),
            (vec![told(true), told(true)], true, PeerFlags::Everywhere, vec![]),
            (vec![told(false), told(false)], false, PeerFlags::Nowhere, vec![]),
            (vec![told(false), told(false)], true, PeerFlags::Nowhere, vec![1, 2]),
            (vec![told(true), told(false)], true, PeerFlags::Mixed, vec![2]),
            (vec![told(true), None], true, PeerFlags::OutOfReach, vec![2]),
            (vec![None, None], true, PeerFlags::OutOfReach, vec![1, 2]),
            (vec![told(false), None], true, PeerFlags::Mixed, vec![1, 2]),
            (vec![told(true), without_zookeeper()], true, PeerFlags::OutOfReach, vec![2]),
            (vec![told(false), without_zookeeper()], true, PeerFlags::Mixed, vec![1, 2]),
            (vec![told(true), None], false, PeerFlags::Mixed, vec![1, 2]),
            (vec![None, None], false, PeerFlags::Mixed, vec![1, 2]),
        ];
        for (others, own, flags, named) in table {
            let shown = format!("{others:?} {own}");
            let mut voters: BTreeMap<_, _> = (1..).map(NodeId).zip(others).collect();
            // Our own announcement is not looked at.
            voters.insert(NodeId(9), told(!own));
            let peers = PeerSummary::of(&voters, &expected(), own);
            assert_eq!(peers.flags, flags, "{shown}");
            assert_eq!(peers.disagreeing.len(), named.len(), "{shown}");
            for (text, id) in peers.disagreeing.iter().zip(named) {
                assert!(text.contains(&format!("controller {id} ")), "{text}");
            }
        }
    }
}
