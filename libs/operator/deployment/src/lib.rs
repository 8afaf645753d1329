//! Reads and changes the operator's machines, containers and pods. It runs there as root, so every step can be repeated
//! after an interruption.
//!
//! - [`setup`] is `zk2kraft.toml`, and the secrets beside it.
//! - [`machine`] runs a shell script somewhere, and [`hosts`] has the scripts for brokers and controllers.
//! - [`change`] makes the changes that `hosts` plans, or leaves them to the operator.
//! - [`ports`] puts all that behind the traits of `rollout`.
//! - [`containers`] reads a broker in a container, and [`kubernetes`] changes a StatefulSet.
//! - [`restart`] is the gate that a broker's settings for KRaft mode must pass.
//! - [`installation`] reads what stays on the machines after a migration.
//! - [`agent`] builds what such a broker needs beside releases before 3.5.
//! - [`controller_client`] finds the active controller, and sends it requests.

pub mod agent;
pub mod change;
pub mod containers;
pub mod controller_client;
mod file_names;
pub mod hosts;
pub mod installation;
pub mod kubernetes;
pub mod machine;
mod meta_properties;
mod monitoring;
mod pod_commands;
pub mod ports;
mod process_report;
pub mod restart;
pub mod setup;
