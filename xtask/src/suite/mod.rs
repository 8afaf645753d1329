//! Runs every test of the workspace and accounts for each: where it ran, its result, or why it did not run.
//!
//! - [`libtest`]: parses the output of a test program;
//! - [`run`](mod@run): builds and runs the test programs;
//! - [`results`]: compares the tests that should have run with those that did, and prints the table;
//! - [`promises`]: after a whole run, each row of testbench/PROMISES.md counts as a test: the tests that it names must have
//!   passed;
//! - [`duties`]: the same for docs/evidence/duties.md.
//!
//! No test is skipped silently: a listed test that did not end counts as failed, and so does one with an `ignore`
//! attribute. Only two kinds may be skipped, with a reason: cases of a contract suite that the store does not support,
//! and tests that need something the machine does not allow.

mod duties;
mod libtest;
mod promises;
mod results;
mod run;

pub(crate) use self::results::SuiteReport;
pub(crate) use self::run::{SuiteOptions, TestSuite};
