//! What was done in a migration, as a controller's directory shows it.

use std::collections::BTreeMap;
use std::path::Path;

use control_protocol::roll::{RollPlace, RollQuestion};
use data_directory::hand_over::is_handed_over;
use data_directory::on_disk::LogOnDisk;
use data_directory::rollback_seal::RollbackSeal;
use diagnostics::Failure;
use kafka_log::layout::RAFT_DIR;
use metadata_core::image::{ConfigResource, MetadataImage};
use metadata_core::message_code::MessageCode;
use metadata_core::record::ZkMigrationState;
use restart_control::roll::report_roll;
use serde::Serialize;

use super::timeline::{TimelineBuilder, TimelineEvent, TimelineEventKind};
use crate::digest::FamilyDigest;

/// The file in which a controller keeps the state of the quorum.
const QUORUM_STATE: &str = "__cluster_metadata-0/quorum-state";

/// What was done in a migration.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct MigrationAccount {
    /// How far the migration has got.
    pub progress: MigrationProgress,
    /// The migration state in the log, as Kafka spells it.
    pub migration_state: String,
    /// The events, in order.
    pub events: Vec<TimelineEvent>,
    /// Brokers that serve in KRaft mode.
    pub in_kraft_mode: Vec<i32>,
    /// Brokers that were started in KRaft mode, and are out of the cluster now.
    pub fenced: Vec<i32>,
    /// Brokers that are still to be restarted.
    pub remaining: Vec<i32>,
    /// Whether every znode was compared with the log right before the migration was finalized.
    pub is_compared: bool,
    /// Whether the log belongs to Apache Kafka's own controllers.
    pub is_kafkas: bool,
    /// The level of each feature, `metadata.version` and `kraft.version` included.
    pub features: BTreeMap<String, String>,
    /// The cluster-wide `min.insync.replicas`, if eligible leader replicas are enabled. Kafka then ignores the value in
    /// the servers' files (KIP-966).
    pub min_in_sync: Option<String>,
    /// The end offset of the log (exclusive).
    pub log_end_offset: i64,
    /// A count and a digest for each family of metadata, as it was copied and as it is now; empty if the log does not
    /// go back to the copy.
    pub families: Vec<FamilyDigest>,
}

/// How far a migration has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum MigrationProgress {
    /// Nothing was copied yet.
    Prepared,
    /// Dual-write runs, and brokers are restarted.
    UnderWay,
    /// It was finalized.
    Finished,
    /// A rollback was begun, and may not be finished.
    RollingBack,
    /// It was rolled back.
    RolledBack,
}

impl MigrationProgress {
    fn of(state: ZkMigrationState, seal: Option<&RollbackSeal>) -> Self {
        match (seal, state) {
            (Some(seal), _) if seal.is_done() => Self::RolledBack,
            (Some(_), _) => Self::RollingBack,
            (None, ZkMigrationState::PostMigration) => Self::Finished,
            (None, ZkMigrationState::Migration) => Self::UnderWay,
            (None, ZkMigrationState::None | ZkMigrationState::PreMigration | ZkMigrationState::Zk) => Self::Prepared,
        }
    }
}

impl MigrationAccount {
    /// Reads a controller's directory, even while the controller runs. Also returns the current metadata.
    ///
    /// # Errors
    /// It can't be read, or it is Kafka's and has no record of a migration.
    pub(super) fn read(data_dir: &Path) -> Result<(Self, MetadataImage), Failure> {
        // Kafka's directory has no trace of our controller if its machine has joined Kafka's quorum without a log, or
        // once `before-hand-over` has been deleted.
        let has_only_kafka_files =
            !data_dir.join(RAFT_DIR).exists() && !is_handed_over(data_dir) && data_dir.join(QUORUM_STATE).exists();
        let current = LogOnDisk::read(data_dir, None)?;
        let state = current.image.zk_migration_state();
        if has_only_kafka_files && state == ZkMigrationState::None {
            return Err(Failure::failed(format!("{} has no record of a migration", data_dir.display()))
                .why("its controllers never had one, or it is over: Kafka 4 leaves it out of its snapshots")
                .with_code(MessageCode::MigrationUnrecorded)
                .next("if `migrate` has finished this cluster, use the report that it wrote at its end"));
        }

        let seal = RollbackSeal::read(data_dir)?;
        let timeline = TimelineBuilder::read(data_dir)?;
        let copied_at = timeline.copy_end_offset();
        let copied = copied_at.and_then(|at| LogOnDisk::read(data_dir, Some(at)).ok()).map(|log| log.image);
        let compare_with_current = |copied: MetadataImage| FamilyDigest::of(&copied, &current.image);

        let levels =
            current.image.features().finalized().iter().map(|(name, level)| (name.to_string(), level.to_string()));
        let mut features = BTreeMap::from_iter(levels);
        if let Some(version) = current.image.features().metadata_version() {
            features.insert("metadata.version".to_owned(), version.to_string());
        }
        if let Some(level) = timeline.kraft_version {
            features.insert("kraft.version".to_owned(), level.to_string());
        }

        let cluster_default =
            current.image.config(&ConfigResource::broker(None)).and_then(|configs| configs.get("min.insync.replicas"));
        let min_in_sync =
            if features.contains_key("eligible.leader.replicas.version") { cluster_default.cloned() } else { None };

        let mut events = timeline.into_events();
        if let Some(seal) = &seal {
            let offset = current.end.end_offset.0;
            events.push(TimelineEvent { at_ms: seal.begun_ms, offset, what: TimelineEventKind::RollbackBegun });
            if let Some(at_ms) = seal.done_ms {
                events.push(TimelineEvent { at_ms, offset, what: TimelineEventKind::RolledBack });
            }
        }

        let roll = report_roll(&current.image, [], &RollQuestion::default());
        let list_brokers = |predicate: fn(RollPlace) -> bool| roll.list(predicate).iter().map(|id| id.0).collect();
        let in_kraft_mode = list_brokers(|place| place == RollPlace::InKraftMode);
        let fenced = list_brokers(|place| place == RollPlace::FencedInKraftMode);
        let remaining = list_brokers(RollPlace::is_remaining);

        let account = Self {
            progress: MigrationProgress::of(state, seal.as_ref()),
            // A log that `export` has made is in `PostMigration` too, but has no copy, and was never compared.
            is_compared: state == ZkMigrationState::PostMigration && copied_at.is_some() && !has_only_kafka_files,
            migration_state: state.to_string(),
            events,
            in_kraft_mode,
            fenced,
            remaining,
            is_kafkas: has_only_kafka_files || is_handed_over(data_dir),
            features,
            min_in_sync,
            log_end_offset: current.end.end_offset.0,
            families: copied.map(compare_with_current).unwrap_or_default(),
        };
        Ok((account, current.image))
    }

    /// The time of the last event that satisfies `predicate`, in milliseconds since 1970, if the log still has one.
    pub fn find_last_event_ms(&self, predicate: impl Fn(TimelineEventKind) -> bool) -> Option<i64> {
        self.events.iter().rfind(|event| predicate(event.what)).map(|event| event.at_ms)
    }
}
