//! What is read and done on the machines of `zk2kraft.toml`.
//!
//! - [`BrokerHost`] looks at a broker's machine, and restarts the broker into KRaft mode or back. `broker_service` is its systemd service,
//!   `log_listing` its log directories, `counters` what it knows of its clients, and `old_release` what it needs beside Kafka 2.8 to 3.4;
//! - [`ControllerHost`] installs, starts and removes one of our controllers, and starts Kafka's in its place. `units` has their services;
//! - `inspection` reads what the scripts report of any machine.
//!
//! The scripts are the two `.sh` files here. Each of their functions can be run again after it was interrupted.

mod broker;
mod broker_service;
mod controller;
mod counters;
mod inspection;
mod log_listing;
mod old_release;
mod plugin_trial;
mod units;

pub(crate) use self::broker::BrokerHost;
pub(crate) use self::broker_service::find_start_script;
pub(crate) use self::controller::{ControllerHost, ControllerState, DataDirState, OwnProgram};
pub(crate) use self::counters::BrokerCounters;
pub(crate) use self::inspection::describe_failure;
pub(crate) use self::units::controller_unit;
