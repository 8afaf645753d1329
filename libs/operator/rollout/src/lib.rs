//! Takes the servers of a Kafka cluster from ZooKeeper to KRaft, or back. This crate decides what happens next, and
//! does no IO of its own. It serves the program `zk2kraft`, whose commands its messages name, and promises no stable
//! interface.
//!
//! - [`Rollout`] walks the one list of `stages`, in either direction. It keeps no state between runs: each stage begins
//!   with a [`ClusterSurvey`];
//! - `roll` restarts brokers, for every stage that does so, and [`broker_file`] derives their new configuration files;
//! - [`record`] has what all operators have seen, accepted and done, and `verdict` judges the clients by it;
//! - `forwarding` keeps the forwarding agent in the brokers for as long as our controllers are in charge of them;
//! - `watch` answers the questions of `status`, for which `way_back` tries a rollback without beginning it;
//! - [`port`] has the traits through which all this reaches servers, controllers, ZooKeeper and the operator.

pub mod broker_file;
mod config_file;
mod context;
#[cfg(feature = "contract")]
pub mod contract;
mod forwarding;
mod migrate;
mod outcome;
mod pending;
pub mod port;
pub mod record;
mod retire;
mod roll;
mod rollback;
mod screen;
mod shown_verdicts;
mod stages;
mod survey;
mod verdict;
mod waits;
mod watch;
mod way_back;
pub mod wording;

pub use self::context::{MigrationRoute, PARALLEL_MACHINES_MAX, Rollout, RolloutOptions, RolloutPorts};
pub use self::outcome::{MigrationOutcome, RollbackCompletion};
pub use self::stages::{StageName, give_role_back_as_accepted};
pub use self::survey::{ClusterSurvey, ControllerSurvey};
pub use self::watch::WatchFindings;
pub use self::way_back::RollbackOutlook;
