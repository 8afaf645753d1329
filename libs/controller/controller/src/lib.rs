//! A whole controller, for programs that embed one: the metadata log of a data directory, a ZooKeeper, the migration
//! between them, and the brokers that are served. `zk2kraft` is a command line around it.
//!
//! - [`Controller::run`] starts one;
//! - `control` is how other processes talk to a running controller, and [`change`] has the changes that they can ask
//!   for;
//! - `audit` records which operator asked for which step;
//! - [`hand_over`] hands a cluster over to Apache Kafka's own controllers;
//! - [`failure`] is how all of it reports what went wrong.
//!
//! It prints nothing, and knows no command line: where an operator has to ask for something, it names a [`failure::OperatorAction`].

pub mod audit;
pub mod change;
mod changes;
mod compare;
mod configure;
pub mod control;
mod end_conditions;
mod interceptor;
mod inventory;
#[cfg(feature = "test-requests")]
mod log_entrance;
pub mod monitoring;
mod options;
mod process;
mod quorum;
mod replica_counter;
mod report;
mod rollback;
mod settings;
mod startup;
mod takeover;
mod zookeeper_store;

pub use control_protocol::roll::{RestartBaseline, RollDirection, RollQuestion, RollReport, RollStage};
pub use control_protocol::verdict::{ClientFault, ClientVerdict};
pub use control_protocol::{
    BrokerModes, BrokerReport, ChangeReport, ClaimReport, ClientRequestCounts, ControllerReport, CopyReport,
    DifferenceReport, FamilyReport, FinalizeChecks, FinalizeReport, GateReport, GoOrder, GoReport, HandOverOptions,
    HandOverReport, HealthReport, HeldBackReport, IgnoredRequestReport, MemberReport, QuorumReport, RequestProgress,
    RequestTally, RollbackOrder, RollbackReport, RollbackStep, ServedReport, StatusReport, SyncedReport, UnreadyReport,
    VerifyReport,
};
pub use data_directory::data_dir::{DataDir, DirectoryHold};
pub use data_directory::hand_over;
pub use data_directory::on_disk::LogOnDisk;
pub use diagnostics as failure;
pub use diagnostics::Code;
pub use diagnostics::{Acceptance, AcceptedFindings};
pub use kafka_config::controller_config::ControllerConfig;

pub use self::compare::ComparisonDetail;
pub use self::control::ProgressReporter;
pub use self::interceptor::PortInterceptor;
pub use self::inventory::ClusterInventory;
#[cfg(feature = "test-requests")]
pub use self::log_entrance::LogEntrance;
pub use self::options::{BrokerServiceOptions, ControllerOptions};
pub use self::process::{Controller, ControllerEnd, RunOptions, RunningController};
pub use self::process::{StatusOnDisk, compare_on_disk, read_status_on_disk, roll_back_on_disk};
pub use self::report::measured_store::CopyTimes;
pub use self::rollback::ShutdownReason;
pub use self::startup::inspection::{ClusterSummary, inspect_cluster};
// What the program needs beyond that.
pub use self::compare::{ComparisonTarget, compare};
pub use self::configure::{describe_controller, describe_controllers, read_client_security};
pub use self::report::refusal::{explain_stop, reasons_of};
pub use self::report::{peak_resident_bytes, peak_resident_bytes_of};
pub use self::rollback::check_nothing_to_roll_back;
pub use self::startup::secret::secret_of;
pub use self::startup::start::{gather_start_facts, refuse_start};
pub use self::takeover::deletions::find_stuck_deletions;
pub use self::zookeeper_store::{check_topic_config, zk_store};
