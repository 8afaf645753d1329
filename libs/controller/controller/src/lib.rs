//! A whole controller, for programs that embed one: the metadata log of a data directory, a ZooKeeper, the migration
//! between them, and the brokers that are served. `zk2kraft` is a command line around it.
//!
//! - [`Controller`] is a running one, started with [`ControllerOptions`]. [`inspect_cluster`] and [`DataDir`] come before
//!   it, so that nothing is written before it is certain that the ZooKeeper belongs to a Kafka cluster;
//! - `control` is how other processes talk to a running controller, and [`change`] has the changes that they can ask
//!   for;
//! - `audit` records which operator asked for which step;
//! - [`MonitoringServer`] answers Prometheus and health checks;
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

pub use checks::Code;
pub use checks::{Acceptance, AcceptedFindings};
pub use control_protocol::roll::{RestartBaseline, RollDirection, RollQuestion, RollReport, RollStage};
pub use control_protocol::verdict::{ClientFault, ClientVerdict};
pub use data_directory::data_dir::{DataDir, DirectoryHold};
pub use data_directory::hand_over;
pub use data_directory::on_disk::LogOnDisk;
pub use diagnostics as failure;

pub use self::compare::ComparisonDetail;
pub use self::control::{ChangeReport, ProgressReporter, RequestProgress};
pub use self::interceptor::PortInterceptor;
pub use self::inventory::ClusterInventory;
#[cfg(feature = "test-requests")]
pub use self::log_entrance::LogEntrance;
pub use self::options::{BrokerServiceOptions, ControllerOptions};
pub use self::process::{Controller, GoReport, HandOverOptions, HandOverReport, MonitoringServer, roll_back_on_disk};
pub use self::quorum::{MemberReport, QuorumReport};
pub use self::report::client_requests::{ClientRequestCounts, RequestTally};
pub use self::report::health::HealthReport;
pub use self::report::measured_store::CopyTimes;
pub use self::report::modes::BrokerModes;
pub use self::report::served_brokers::ServedReport;
pub use self::report::tool_requests::IgnoredRequestReport;
pub use self::report::{
    BrokerReport, ClaimReport, ControllerReport, CopyReport, DifferenceReport, FamilyReport, FinalizeChecks,
    FinalizeReport, GateReport, HeldBackReport, StatusReport, SyncedReport, UnreadyReport, VerifyReport,
};
pub use self::rollback::report::{RollbackReport, RollbackStep};
pub use self::rollback::{RollbackOrder, ShutdownReason};
pub use self::startup::inspection::{ClusterSummary, inspect_cluster};
pub use self::takeover::GoOrder;
// What the program needs beyond that.
pub use self::{
    compare::{ComparisonTarget, compare},
    configure::{describe_controller, describe_controllers, read_client_security},
    quorum::SILENT_MS,
    report::refusal::{explain_stop, reasons_of},
    report::state_names::NOT_RUNNING,
    report::{peak_resident_bytes, peak_resident_bytes_of},
    rollback::next_migration::set_aside,
    rollback::{check_nothing_to_roll_back, describe_rollback_seal, roll_back_for_others},
    startup::inspection::inspect_cluster_if_reachable,
    startup::secret::secret_of,
    startup::start::{gather_start_facts, refuse_start},
    takeover::deletions::{describe_kept_topics, find_stuck_deletions},
    zookeeper_store::{check_topic_config, zk_store},
};
