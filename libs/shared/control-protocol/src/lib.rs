//! What the controllers and the command line say to each other: lines of JSON over a Unix socket in a data directory.
//!
//! Each connection carries one request. The client sends one line, a [`ControlRequest`] with the version of the protocol. The
//! controller sends lines of [`ControlResponse`]: any number of progress reports, then one that ends it. Both sides refuse
//! another version, lines that are too long, and what is not JSON. A process that can open the socket can do
//! everything, so it has mode 0600; secrets travel over it in clear text.
//!
//! [`ask`] is the client. The orders and reports, such as [`TakeoverRequest`] and [`StatusReport`], are plain data, so the operator's side
//! can use them without building a controller. [`roll`] has those for restarts, [`verdict`] those about clients, and
//! [`record`] those for the record of the migration.

mod audit;
mod build;
mod client;
mod finalize;
mod hand_over;
mod message;
mod modes;
mod quorum;
pub mod record;
pub mod roll;
mod rollback;
mod rollback_wording;
mod socket;
mod state_names;
mod status;
mod store_error;
mod takeover;
pub mod verdict;
mod verify;

pub use self::audit::{AuditEntry, operator};
pub use self::build::{InvalidBuild, ProgramBuild};
pub use self::client::{NoAnswer, ask, ask_over, connect, is_held};
pub use self::finalize::{FinalizeChecks, FinalizeReport};
pub use self::hand_over::{HandOverOptions, HandOverOutcome, HandOverReport};
#[cfg(feature = "test-requests")]
pub use self::message::EncodedChange;
pub use self::message::{
    ChangeReport, ControlRequest, ControlResponse, REQUEST_BYTES_MAX, RequestProgress, SignedRequest, from_line,
    to_line, write_failure_line,
};
pub use self::modes::{BrokerModes, RegisteredMode, describe_modes};
pub use self::quorum::{MemberReport, QuorumReport, SILENT_MS};
pub use self::rollback::{RollbackCheck, RollbackOrder, RollbackReport, RollbackStep, describe_kept_topics};
pub use self::rollback_wording::describe_rollback;
pub use self::socket::{BoundSocket, SOCKET_FILE, bind_socket};
pub use self::state_names::NOT_RUNNING;
pub use self::status::{
    BrokerReport, ClaimReport, ClientRequestCounts, ControllerReport, CopyReport, GateReport, HealthReport,
    HeldBackReport, IgnoredRequestReport, MirrorReport, RequestTally, ServedReport, StatusReport, SyncedReport,
    UnreadyReport, WARNINGS_MAX,
};
pub use self::store_error::{explain_store_error, zookeeper_read_failure};
pub use self::takeover::{TakeoverReport, TakeoverRequest};
pub use self::verify::{DifferenceReport, FamilyReport, VerifyReport};
