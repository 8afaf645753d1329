//! What the stages need from the world. systemd and the operator's own commands stand behind the same two traits for
//! servers.
//!
//! Every call can be repeated. One that fails, or whose future is dropped, may have taken effect all the same, so the
//! stages look again instead of remembering. An implementation need not watch the time: `timed` gives each call its
//! deadline.
//!
//! With restarts by the operator, a call that would change a machine fails with
//! [`AwaitsOperator`](diagnostics::ExitStatus::AwaitsOperator) for as long as there is something to do there.

mod brokers;
mod clients;
mod cluster;
mod console;
mod controllers;
mod quorum;
pub(crate) mod timed;

pub use self::brokers::{
    BrokerServers, BrokerState, KraftConfig, PreparedSwitch, SwitchOrder, SwitchOutcome, SwitchTarget, UnusedFile,
};
pub use self::clients::{ClientCounters, ClientReading, ErrorCount, FAILED_LOGIN, RefusalLog, RefusedClient};
pub use self::cluster::{
    BrokerHealth, CheckOutcome, ClusterInspector, HealthObstacle, ZooKeeperHealth, ZooKeeperState,
};
pub use self::console::OperatorConsole;
pub use self::controllers::{ControllerServers, ControllerState, DataDirState, OutdatedFiles, ReplacedFiles};
pub use self::quorum::{ActiveController, RoleReturn};
