//! The fixture for a real cluster: ZooKeeper, Kafka's brokers, a client that remembers every acknowledged message, and
//! an operator who types the commands of zk2kraft.
//!
//! [`ClusterFixture`] is what a scenario says: it advances with `migrate`, and returns with `rollback`. Behind it are
//! processes on this machine ([`TestCluster`], made from a [`ClusterSetup`]), which are quick to start and open
//! to faults, containers with ssh and systemd ([`lab`]), or a StatefulSet ([`containers`]). A [`ScenarioRun`] has the transcript and the checks.
//!
//! zk2kraft is tested as a process, through its command line, so a scenario also runs with another build.
//! Its wording stays inside this crate: a [`CommandOutput`] gives the exit code, the object of `--json`, codes and names.
//! A scenario about the controllers' own safeguards asks their leader directly, and gets a [`LeaderAnswer`].

pub mod broker_mode;
mod client;
mod codes;
mod command;
pub mod containers;
mod environment;
mod fixture;
pub mod lab;
mod local;
mod manual_restart;
mod plugins;
mod run;
mod wait;

pub use deployment::forwarding::AgentOrder;
pub use metadata_core::message_code::MessageCode;
pub use testbed::kafka::{check_code, topic_name};
pub use testbed::reserve_port;

pub use self::client::{TrackingClient, change_of_all_brokers};
pub use self::codes::{has_name, includes_code, list_commands, list_texts};
pub use self::command::{CommandOutput, RunningCommand};
pub use self::environment::{InteropLab, failed, raise_metadata_version, read_metadata_version};
pub use self::fixture::ClusterFixture;
pub use self::local::TestCluster;
pub use self::local::brokers::{SHORT_SESSION_MS, SyncedEnd, TestBroker};
pub use self::local::controllers::{FIRST_CONTROLLER, HOSTS, TestControllers};
pub use self::local::every_feature::{
    PASSWORD_ENCODER_SECRET, SASL_LISTENER, SUPER_USERS, TOKEN_SECRET, enable_every_feature,
};
pub use self::local::firewall::NameFirewall;
pub use self::local::installation::lay_out_release;
pub use self::local::requests::{LeaderAnswer, PendingTakeover};
pub use self::local::setup::ClusterSetup;
pub use self::local::watcher::AgentWatcher;
pub use self::local::zookeeper::{TestZooKeeper, ZooKeeperLink};
pub use self::manual_restart::ManualRestart;
pub use self::plugins::{SWAPPING_BUILDER, build_plugins};
pub use self::run::{ScenarioCheck, ScenarioRun};
pub use self::wait::{REACTION_MAX, STEP_MAX, holds_within, wait_until};
