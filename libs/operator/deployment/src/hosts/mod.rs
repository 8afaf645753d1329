//! What is read and done on the machines of `zk2kraft.toml`.
//!
//! - [`BrokerPlace`] reads the state of a broker's machine;
//! - `switch` plans a broker's restart in either direction, from what `broker_files` has read;
//! - [`BrokerHost`] inspects a broker's machine thoroughly: `launch` covers how the broker is started, `log_listing`
//!   its log directories, `counters` and `refusal_log` its clients, and `old_release` the agent that it needs beside
//!   Kafka 2.8 to 3.4;
//! - `release_smoke_test` is the slow part of that inspection, and `TriedBrokers` caches it until the broker's restart;
//! - [`ControllerHost`] inspects a controller's machine, `controller_plan` plans the changes there, and `units` renders
//!   the services;
//! - `watcher` reaches a broker's forwarding agent, and plans the service that attaches it after each restart;
//! - `record_copy` keeps the record of the migration on a controller's machine;
//! - `retry_jar` keeps requests from failing while Kafka's controller loads its ACLs;
//! - `later_changes` checks what operators have changed since the end of the migration;
//! - `inspection` parses what the scripts report about any machine.
//!
//! The scripts are the `.sh` files here. Each of their functions can be run again after it was interrupted.

mod broker;
pub(crate) mod broker_files;
mod broker_place;
mod controller_plan;
mod switch_plan;

mod controller;
pub(crate) mod counters;
mod features;
pub(crate) mod inspection;
mod later_changes;
mod launch;
pub(crate) mod log_listing;
mod old_release;
mod plugin_smoke_test;
mod record_copy;
pub(crate) mod refusal_log;
mod release_smoke_test;
mod retry_jar;
mod switch;
mod tried_brokers;
mod units;
mod update_plan;
mod watcher;

pub use self::broker::BrokerHost;
pub use self::broker_place::{BrokerPlace, locate_starter};
pub use self::controller::{ControllerHost, OwnProgram};
pub use self::inspection::describe_failure;
pub use self::launch::{describe_first_restart, describe_settings_changes};
pub(crate) use self::tried_brokers::TriedBrokers;
pub(crate) use self::units::kafka_service;
pub use self::units::locate_kafka_unit;
pub use crate::process_report::parse_old_process;
