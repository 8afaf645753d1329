//! Which writes are admitted, as a table of the log's phase and the class of the write.

use std::fmt;

use metadata_core::image::MetadataImage;
use metadata_core::record::ZkMigrationState;

/// Classes of writes to the metadata log, distinguished by what it would cost to delay them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum WriteClass {
    /// Requests of operators and tools: topics and partitions, reassignments, finalized features other than
    /// `metadata.version`. They can wait.
    Administrative,
    /// Administrative writes that brokers in ZooKeeper mode may make as well: configs, quotas, ACLs, SCRAM credentials,
    /// delegation tokens.
    Settings,
    /// A change of `metadata.version`.
    MetadataVersion,
    /// Leaders and in-sync replicas: elections of any kind, `AlterPartition`, `AssignReplicasToDirs`. Partitions are
    /// unavailable while such a write waits.
    LeaderAndIsr,
    /// A block of producer ids for a broker. New producers can't start while it waits.
    ProducerIds,
    /// A broker registers, is fenced or unfenced (heartbeats), shuts down, or is unregistered. Its session would time
    /// out while the write waits.
    BrokerLifecycle,
    /// A controller registers (KIP-919).
    ControllerRegistration,
    /// The active controller's own writes: the first records of an empty log, the copy, the migration state, no-op
    /// records.
    MigrationRecords,
}

impl WriteClass {
    /// All classes.
    pub const ALL: [Self; 8] = [
        Self::Administrative,
        Self::Settings,
        Self::MetadataVersion,
        Self::LeaderAndIsr,
        Self::ProducerIds,
        Self::BrokerLifecycle,
        Self::ControllerRegistration,
        Self::MigrationRecords,
    ];

    /// The name in errors and in the table.
    pub fn name(self) -> &'static str {
        match self {
            Self::Administrative => "administrative",
            Self::Settings => "settings",
            Self::MetadataVersion => "metadata.version",
            Self::LeaderAndIsr => "leader and ISR",
            Self::ProducerIds => "producer ids",
            Self::BrokerLifecycle => "broker lifecycle",
            Self::ControllerRegistration => "controller registration",
            Self::MigrationRecords => "migration records",
        }
    }
}

/// The state of the migration in the log, as far as it matters to the gate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum LogPhase {
    /// No metadata record yet. Any record before the first records of the active controller would make this look like a
    /// log that was created in KRaft mode, and no migration could start in it.
    Empty,
    /// Created in KRaft mode (NONE): the gate lets everything through.
    None,
    /// Started for a migration, nothing copied (PRE_MIGRATION). The transaction of the copy is open in this phase; its
    /// records are not visible before it ends.
    PreMigration,
    /// Dual-write (MIGRATION).
    Migration,
    /// Finalized (POST_MIGRATION).
    PostMigration,
}

impl LogPhase {
    /// All phases, in the order of a migration.
    pub const ALL: [Self; 5] = [Self::Empty, Self::None, Self::PreMigration, Self::Migration, Self::PostMigration];

    /// The phase of a log whose end has this image.
    pub fn of(image: &MetadataImage) -> Self {
        match image.zk_migration_state() {
            ZkMigrationState::None
                if image.features().metadata_version().is_none() && image.is_free_of_cluster_metadata() =>
            {
                Self::Empty
            }
            ZkMigrationState::None => Self::None,
            // ZK is never written to a log. If it is there, the controller in ZooKeeper decides, so nothing may change
            // here.
            ZkMigrationState::PreMigration | ZkMigrationState::Zk => Self::PreMigration,
            ZkMigrationState::Migration => Self::Migration,
            ZkMigrationState::PostMigration => Self::PostMigration,
        }
    }

    /// Kafka's name of the state, or "empty".
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "empty",
            Self::None => "NONE",
            Self::PreMigration => "PRE_MIGRATION",
            Self::Migration => "MIGRATION",
            Self::PostMigration => "POST_MIGRATION",
        }
    }
}

impl fmt::Display for LogPhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// How far the store is behind the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct StoreLag {
    /// Records that ZooKeeper lacks.
    pub records: u64,
    /// How long the oldest of them has been in the log, in milliseconds; 0 when there is none.
    pub ms: u64,
}

impl fmt::Display for StoreLag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} records and {} ms", self.records, self.ms)
    }
}

/// How far ZooKeeper may be behind before administrative writes wait. Kafka has no such limit. Both bounds are inclusive.
///
/// The gate sees the lag after each append, not before, so writes that were admitted at the same time may exceed the
/// limit together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct DivergenceBudget {
    /// This many records, inclusive.
    pub lag_records_max: u64,
    /// This many milliseconds, inclusive.
    pub lag_ms_max: u64,
}

impl DivergenceBudget {
    /// Five of the largest possible appends (10,000 records each), so that a single large request never closes the
    /// gate, and ZooKeeper catches up within seconds.
    pub(crate) const LAG_RECORDS_MAX: u64 = 50_000;
    /// One minute. The restart of a ZooKeeper server, or an election in the ensemble, takes less, so it delays no
    /// write.
    pub(crate) const LAG_MS_MAX: u64 = 60_000;

    /// Whether a lag is within both bounds.
    pub(crate) fn allows(&self, lag: StoreLag) -> bool {
        lag.records <= self.lag_records_max && lag.ms <= self.lag_ms_max
    }
}

impl Default for DivergenceBudget {
    fn default() -> Self {
        Self { lag_records_max: Self::LAG_RECORDS_MAX, lag_ms_max: Self::LAG_MS_MAX }
    }
}

impl fmt::Display for DivergenceBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} records or {} ms", self.lag_records_max, self.lag_ms_max)
    }
}

/// What is known at a moment, as input for the decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GateObservation {
    /// The phase of the migration.
    pub phase: LogPhase,
    /// How far ZooKeeper is behind; `None` while that is unknown, for example after an election until ZooKeeper is
    /// claimed.
    pub lag: Option<StoreLag>,
}

/// The decision on a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GateDecision {
    /// It may be written now.
    Pass,
    /// The write must wait until ZooKeeper has caught up.
    Wait(WaitReason),
    /// The write is not allowed in this phase of the migration.
    Refuse(GateRefusal),
}

/// Why a write waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitReason {
    /// ZooKeeper is further behind than allowed.
    OverBudget(StoreLag),
    /// ZooKeeper's position is unknown, so it may be any distance behind.
    LagUnknown,
}

/// Why a write is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum GateRefusal {
    /// The active controller must write its first records before all others.
    NotBootstrapped,
    /// Before the copy the metadata is frozen in the log, because the controller in ZooKeeper can still change it.
    Frozen,
    /// Brokers in ZooKeeper mode have a fixed version, so it can't change before the migration is finalized.
    MetadataVersionFixed,
}

impl GateRefusal {
    /// The error code with which Kafka's controller answers. Clients and forwarding brokers retry on NOT_CONTROLLER
    /// (41), but not on INVALID_UPDATE_VERSION (95).
    pub fn kafka_error_code(self) -> i16 {
        match self {
            Self::NotBootstrapped | Self::Frozen => 41,
            Self::MetadataVersionFixed => 95,
        }
    }

    fn error_name(self) -> &'static str {
        match self {
            Self::NotBootstrapped | Self::Frozen => "NOT_CONTROLLER",
            Self::MetadataVersionFixed => "INVALID_UPDATE_VERSION",
        }
    }
}

impl fmt::Display for GateRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::NotBootstrapped => "the metadata log is not initialized yet; try again",
            Self::Frozen => {
                "ZooKeeper's metadata is not copied yet, and its controller can still change it; retry after the copy"
            }
            Self::MetadataVersionFixed => {
                "metadata.version can't change while a migration is under way; finalize the migration first"
            }
        };
        f.write_str(text)
    }
}

/// A cell of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AdmissionRule {
    Pass,
    /// Passes while ZooKeeper is within the budget, and waits otherwise.
    Bounded,
    Refuse(GateRefusal),
}

/// The table (KIP-866; Kafka: `QuorumController`, events that run in pre-migration mode). Unlike Kafka, a budget limits
/// the lag, and an empty log accepts nothing before its first records.
///
/// An open transaction of the copy changes no cell: registrations and heartbeats still pass, because otherwise brokers
/// would lose their sessions during a long copy (KAFKA-15441).
fn rule(phase: LogPhase, class: WriteClass) -> AdmissionRule {
    use {LogPhase as L, WriteClass as W};
    match (phase, class) {
        (_, W::MigrationRecords) | (L::None | L::PostMigration, _) => AdmissionRule::Pass,
        (L::Empty, _) => AdmissionRule::Refuse(GateRefusal::NotBootstrapped),
        (L::PreMigration | L::Migration, W::BrokerLifecycle | W::ControllerRegistration) => AdmissionRule::Pass,
        (L::PreMigration | L::Migration, W::MetadataVersion) => {
            AdmissionRule::Refuse(GateRefusal::MetadataVersionFixed)
        }
        (L::PreMigration, W::Administrative | W::Settings | W::LeaderAndIsr | W::ProducerIds) => {
            AdmissionRule::Refuse(GateRefusal::Frozen)
        }
        (L::Migration, W::LeaderAndIsr | W::ProducerIds) => AdmissionRule::Pass,
        (L::Migration, W::Administrative | W::Settings) => AdmissionRule::Bounded,
    }
}

/// Whether this write may be made now.
pub fn admission(seen: GateObservation, class: WriteClass, budget: DivergenceBudget) -> GateDecision {
    match (rule(seen.phase, class), seen.lag) {
        (AdmissionRule::Pass, _) => GateDecision::Pass,
        (AdmissionRule::Refuse(reason), _) => GateDecision::Refuse(reason),
        (AdmissionRule::Bounded, None) => GateDecision::Wait(WaitReason::LagUnknown),
        (AdmissionRule::Bounded, Some(lag)) if budget.allows(lag) => GateDecision::Pass,
        (AdmissionRule::Bounded, Some(lag)) => GateDecision::Wait(WaitReason::OverBudget(lag)),
    }
}

/// The table as documents print it.
#[doc(hidden)]
pub fn as_markdown() -> String {
    let mut text = String::from("| write |");
    text.extend(LogPhase::ALL.iter().map(|phase| format!(" {phase} |")));
    text.push_str("\n| --- |");
    text.push_str(&" --- |".repeat(LogPhase::ALL.len()));
    text.push('\n');
    for class in WriteClass::ALL {
        text.push_str(&format!("| {} |", class.name()));
        for phase in LogPhase::ALL {
            let cell = match rule(phase, class) {
                AdmissionRule::Pass => "pass",
                AdmissionRule::Bounded => "wait while over the budget",
                AdmissionRule::Refuse(refusal) => refusal.error_name(),
            };
            text.push_str(&format!(" {cell} |"));
        }
        text.push('\n');
    }
    text
}
