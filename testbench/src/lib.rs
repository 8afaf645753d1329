//! Tests of zk2kraft with Apache Kafka, in a binary with all of its verbs built in. The binary only calls
//! [`main`]; the rest is a library so that its own tests can use it. It has no other users, so there is no example
//! here: testbench/README.md shows the commands.
//!
//! - `verb` has a thin module for each verb; those for operators are in [`zk2kraft`];
//! - [`interop`] has Kafka check what we write, and reads what Kafka wrote;
//! - `twin` migrates a real cluster, and compares it with one that stays;
//! - [`zk_history`] finds out from ZooKeeper's own transaction log whether only one controller wrote at a time;
//! - `fragment` generates parts of the documents.

use std::process::ExitCode;

mod dispatch;
#[cfg(test)]
mod documents;
mod fragment;
pub mod interop;
mod twin;
mod verb;
pub mod zk_history;

/// Runs the program, and returns its exit code.
pub fn main() -> ExitCode {
    zk2kraft::program::run::<dispatch::TestbenchVerb>(testbed::PROGRAM_NAME)
}

/// Compiles the code in docs/guides/library.md.
#[cfg(doctest)]
#[doc = include_str!("../../docs/guides/library.md")]
pub struct Library;
