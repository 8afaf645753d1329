//! Reads and changes the operator's machines, containers and pods. It runs there as root, so every step can be repeated
//! after an interruption.
//!
//! - [`setup`] is `zk2kraft.toml`, and the secrets beside it.
//! - [`machine`] runs a shell script somewhere, and [`hosts`] has the scripts for brokers and controllers.
//! - [`change`] makes the changes that `hosts` plans, or leaves them to the operator.
//! - [`ports`] implements the traits of `rollout` with these parts.
//! - [`containers`] reads a broker in a container, and [`kubernetes`] changes a StatefulSet.
//! - [`embedded`] plans the files of brokers that another program restarts.
//! - [`restart`] converts a broker's settings to KRaft mode, and applies the checks before its restart.
//! - [`installation`] reads what stays on the machines after a migration.
//! - [`agent`] is the Java agent that a broker in KRaft mode needs beside releases before 3.5.
//! - [`forwarding`] is the Java agent with which running brokers in ZooKeeper mode keep the controllers from their clients.
//! - [`zookeeper_probe`] finds out whether ZooKeeper would serve a broker that a rollback is about to stop.
//! - [`controller_client`] finds the active controller, and sends it requests.

pub mod agent;
pub mod change;
pub mod containers;
pub mod controller_client;
pub mod embedded;
mod file_names;
pub mod forwarding;
pub mod hosts;
pub mod installation;
#[cfg(test)]
mod jar_sources;
pub mod kubernetes;
pub mod machine;
mod meta_properties;
mod monitoring;
mod pod_commands;
pub mod ports;
mod process_report;
pub mod restart;
pub mod setup;
pub mod zookeeper_probe;
