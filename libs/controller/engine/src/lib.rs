//! What runs inside a controller: the metadata log of a data directory, a ZooKeeper, the migration between them, and the brokers
//! that are served. It is internal, and the crate `controller` is its stable interface.
//!
//! [`Controller::run`] starts one from its file, and returns a [`RunningController`]. The [`Controller`] in it takes a live
//! cluster over, and later gives it back, or finalizes the migration and hands over to Apache Kafka's own controllers.
//!
//! It prints nothing, and knows no command line: where an operator has to ask for something, a [`Failure`] names an [`OperatorAction`].

pub mod audit;
pub mod change;
mod changes;
pub mod cluster_check;
mod compare;
mod configure;
pub mod control;
mod end_conditions;
mod interceptor;
mod inventory;
#[cfg(feature = "test-requests")]
mod log_entrance;
mod marks;
pub mod monitoring;
mod options;
mod process;
mod quorum;
mod replica_counter;
mod report;
mod rollback;
mod settings;
mod stage_gates;
mod standing_acceptances;
mod startup;
mod takeover;
mod takeover_order;
#[cfg(feature = "testkit")]
pub mod testkit;
mod without_zookeeper;
mod zookeeper_store;

pub use control_protocol::{
    BrokerModes, BrokerReport, ChangeReport, ClaimReport, ClientRequestCounts, ControllerReport, CopyReport,
    DifferenceReport, FamilyReport, FinalizeChecks, FinalizeReport, GateReport, HandOverOptions, HandOverReport,
    HealthReport, HeldBackReport, IgnoredRequestReport, MemberReport, QuorumReport, RequestProgress, RequestTally,
    RollbackOrder, RollbackReport, RollbackStep, ServedReport, StatusReport, SyncedReport, TakeoverReport,
    TakeoverRequest, UnreadyReport, VerifyReport,
};
pub use diagnostics::{
    Acceptance, AcceptedFindings, Code, ExitStatus, Failure, FailureCode, NextStep, OperatorAction, Recovery,
};
pub use kafka_config::controller_config::ControllerConfig;
pub use kafka_config::kraft_mode::KafkaRelease;
pub use kafka_config::{BrokerRelease, ConfigError, Properties};
pub use {metadata_core, migration};

pub use self::cluster_check::{CheckedCluster, check_cluster};
pub use self::compare::ComparisonDetail;
pub use self::compare::{ComparisonTarget, compare};
pub use self::configure::{describe_controller, describe_controllers, explain_unusable_file, read_client_security};
pub use self::control::ProgressReporter;
pub use self::interceptor::PortInterceptor;
pub use self::inventory::ClusterInventory;
#[cfg(feature = "test-requests")]
pub use self::log_entrance::LogEntrance;
pub use self::options::{BrokerServiceOptions, ControllerOptions};
pub use self::process::ControllerCollector;
pub use self::process::{Controller, ControllerEnd, RunOptions, RunningController};
pub use self::process::{StatusOnDisk, compare_on_disk, read_status_on_disk, roll_back_on_disk};
pub use self::report::refusal::{explain_stop, reasons_of};
pub use self::report::{peak_resident_bytes, peak_resident_bytes_of};
pub use self::rollback::ShutdownReason;
pub use self::rollback::check_nothing_to_roll_back;
pub use self::stage_gates::{GateContext, GatedStage, StageGate, StageGates};
pub use self::startup::inspection::{ClusterSummary, inspect_cluster};
pub use self::startup::start::{gather_start_facts, refuse_start};
pub use self::takeover::deletions::find_stuck_deletions;
pub use self::zookeeper_store::{check_topic_config, zk_store};
