//! The program that operators install: a command line around [`controller`].
//!
//! - [`ProgramVerb`] is the command line, with a thin module for each verb. [`program`] runs it.
//! - `ports` connects the stages of [`rollout`] with the machines of [`deployment`].
//! - The work is done in [`preflight`], [`planning`] and [`offline`].

pub mod cli;
#[cfg(test)]
mod documents;
pub mod follow;
mod ports;
pub mod program;

#[cfg(test)]
mod screens;
mod verb;

pub use self::verb::ProgramVerb;
