//! What the scenarios of `interop faults` and `interop hostile` and the histories of `twin` are made of: a small real cluster, an operator, clients, and a record of the checks.
//!
//! - [`Run`] is one run of one scenario: its folder, its transcript and its checks.
//! - [`Cluster`] has a ZooKeeper, brokers, our controllers, an operator who types the verbs, and a client.
//! - [`Roll`] is a running `roll`, and [`Firewall`] keeps a broker from the controllers.
//!
//! Our program is only used as a process, through its command line, so that a scenario also runs with another build.

mod brokers;
mod client;
mod cluster;
mod controllers;
mod firewall;
mod machines;
mod operator;
mod plugins;
mod roll;
mod run;
mod wait;
mod zookeeper;

pub(crate) use self::brokers::{Broker, SHORT_SESSION_MS};
pub(crate) use self::client::{accepted, topic_name};
pub(crate) use self::cluster::{Cluster, Setup};
pub(crate) use self::controllers::FIRST_CONTROLLER;
pub(crate) use self::firewall::Firewall;
pub(crate) use self::machines::{HOSTS, Machines};
pub(crate) use self::operator::{CommandOutput, Operator};
pub(crate) use self::plugins::{SWAPPING_BUILDER, build_plugins};
pub(crate) use self::roll::Roll;
pub(crate) use self::run::{Check, Run};
pub(crate) use self::wait::{REACTION_MAX, eventually, until};
