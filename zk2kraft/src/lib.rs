//! The program that operators install: a command line around [`controller`].
//!
//! - [`ProgramVerb`] is the command line, with a thin module for each verb. [`program`] runs it.
//! - `ports` connects the stages of [`rollout`] with the machines of [`deployment`].
//! - [`preflight`] gathers the facts for `check`, and `installation` is the day after.
//! - [`export`] and `compose` convert a stopped cluster.
//! - [`backup`] saves Kafka's part of a ZooKeeper to a file.

pub mod backup;
pub mod cli;
mod compose;
#[cfg(test)]
mod documents;
pub mod export;
pub mod follow;
mod installation;
mod ports;
pub mod preflight;
pub mod program;

#[cfg(test)]
mod screens;
mod verb;

pub use self::verb::{ProgramVerb, record_fields};
