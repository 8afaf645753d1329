//! The program that operators install: a command line around [`controller`].
//!
//! - [`ProgramVerb`] is the command line, with a thin module per verb; [`program`] runs it, [`cli`] is what all verbs share;
//! - `setup` is the one file of a migration, and the secrets beside it;
//! - `ports` connects the stages of [`rollout`] with the cluster; `hosts` is what they do on each machine, and `machine` how;
//! - `kubernetes` is the same for a StatefulSet, `compose` converts stopped containers, and `containers` is what those two share;
//! - [`preflight`] and [`rehearse`] show what would happen before a migration starts; [`plan`] has every step of it, and
//!   [`report`] puts all this, and what was done, on a page for those who decide;
//! - [`restart`] is the gate that a broker's settings for KRaft mode must pass;
//! - [`agent`] builds what such a broker needs beside releases before 3.5;
//! - [`fleet`] finds the controllers, [`follow`] prints the progress of one;
//! - [`export`] turns a stopped cluster into directories that KRaft starts from;
//! - [`companion`] supports migrations by Apache Kafka's own controllers;
//! - [`backup`] saves Kafka's part of a ZooKeeper to a file.

pub mod agent;
pub mod backup;
pub mod cli;
pub mod companion;
mod compose;
mod containers;
pub mod digest;
#[cfg(test)]
mod documents;
pub mod export;
pub mod fleet;
pub mod follow;
mod hosts;
mod installation;
mod kubernetes;
mod machine;
pub mod plan;
mod ports;
pub mod preflight;
pub mod program;
pub mod rehearse;
pub mod report;
pub mod restart;

mod setup;
mod verb;
pub mod wording;

pub use self::verb::{ProgramVerb, record_fields};
