//! The traits through which the stages reach the outside world. The two traits for servers are the same whether systemd
//! or the operator's own commands start them.
//!
//! Every call can be repeated. A call that fails, or whose future is dropped, may still have taken effect, so the
//! stages read the state again instead of remembering it. An implementation needs no timeouts, because `timed` gives
//! each call its deadline.
//!
//! With restarts by the operator, a call that would change a machine fails with
//! [`AwaitsOperator`](diagnostics::ExitStatus::AwaitsOperator) for as long as there is something to do there.

mod brokers;
mod channel;
mod clients;
mod cluster;
mod console;
mod controllers;
mod embedded;
mod quorum;
pub(crate) mod timed;

pub use self::brokers::{
    AgentOutcome, AgentStop, BrokerServers, BrokerState, KraftConfig, PreparedSwitch, ReturnTrial, SwitchOrder,
    SwitchOutcome, SwitchTarget, UnusedFile,
};
pub use self::channel::ControlChannel;
pub use self::clients::{ClientCounters, ClientReading, ErrorCount, FAILED_LOGIN, RefusalLog, RefusedClient};
pub use self::cluster::{
    BrokerHealth, CheckOutcome, ClusterInspector, HealthObstacle, ZooKeeperHealth, ZooKeeperState,
};
pub use self::console::OperatorConsole;
pub use self::controllers::{
    ControllerServers, ControllerState, DataDirState, FeatureState, OutdatedFiles, RecordCopy,
};
pub use self::embedded::EmbeddedControllers;
pub use self::quorum::{ActiveController, RoleReturn};
