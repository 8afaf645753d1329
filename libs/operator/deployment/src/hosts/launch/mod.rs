//! The IO around the pure crate [`launch`]: reads what that crate needs, and tests what it derives.
//!
//! - `broker` makes a broker's new launch from the report of `process.sh`, which `crate::process_report` parses;
//! - `smoke_test` runs a launch beside the server that it will replace, and `way_back` does that for the old one;
//! - `changes` describes the difference to the operator;
//! - `controller` makes the service of Kafka's controller, for which `exporter` reads how the brokers are monitored.

mod broker;
mod changes;
mod controller;
mod exporter;
mod smoke_test;
mod way_back;

pub(super) use self::broker::BrokerLaunch;
pub(super) use self::changes::describe_changes;
pub use self::changes::{describe_first_restart, describe_settings_changes};
