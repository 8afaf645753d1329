//! What is read and done on the machines of `zk2kraft.toml`.
//!
//! - [`BrokerPlace`] reads the state of a broker's machine, and `switch` plans its restart, in either direction, from
//!   `broker_files`;
//! - [`BrokerHost`] inspects it thoroughly. `launch` is how it is started,
//!   `log_listing` its log directories, `counters` and `refusal_log` what it knows of its clients, and `old_release` what it needs beside Kafka 2.8 to 3.4;
//! - `release_smoke_test` is the slow part of that inspection, and `TriedBrokers` keeps it until the broker's turn;
//! - [`ControllerHost`] looks at a controller's machine, and `controller_plan` has the changes there. `units` has their services;
//! - `later_changes` judges what a team has done since the end of the migration;
//! - `inspection` reads what the scripts report of any machine.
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
pub(crate) mod refusal_log;
mod release_smoke_test;
mod switch;
mod tried_brokers;
mod units;

pub use self::broker::BrokerHost;
pub use self::broker_place::{BrokerPlace, locate_starter};
pub use self::controller::{ControllerHost, OwnProgram};
pub use self::inspection::describe_failure;
pub use self::launch::{describe_first_restart, describe_settings_changes};
pub(crate) use self::tried_brokers::TriedBrokers;
pub(crate) use self::units::kafka_service;
pub use self::units::locate_kafka_unit;
