//! What every scenario is made of: a small real cluster, an operator, clients, and a record of the checks.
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
mod operator;
mod roll;
mod run;
mod wait;
mod zookeeper;

pub(super) use self::brokers::SHORT_SESSION_MS;
pub(super) use self::client::{accepted, topic_name};
pub(super) use self::cluster::{Cluster, Setup};
pub(super) use self::controllers::FIRST_CONTROLLER;
pub(super) use self::firewall::Firewall;
pub(super) use self::roll::Roll;
pub(super) use self::run::{Check, Run};
pub(super) use self::wait::{REACTION_MAX, eventually, until};
