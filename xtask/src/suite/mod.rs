//! Runs tests and reports on each: where it ran, its result, or why it did not run.
//!
//! - [`libtest`]: parses the output of a test program;
//! - [`run`](mod@run): builds the test programs, and runs each with [`program`];
//! - [`results`]: the report;
//! - [`finished_run`]: the results that `cargo xtask test` leaves for `cargo xtask ci`;
//! - [`promises`]: after a run of the whole workspace, each row of testbench/PROMISES.md counts as a test: the tests that it names must have
//!   passed;
//! - [`duties`]: the same for docs/evidence/duties.md.
//!
//! No test is skipped silently: a test that did not end counts as failed, and so does one with an `ignore` attribute.
//! Only four kinds may be skipped, with a reason: cases of a contract suite that the store does not support, tests
//! that need something the machine does not allow, the long scenarios, and the tests that `.ci/run` has no time for.

mod duties;
mod finished_run;
mod libtest;
mod program;
mod promises;
mod results;
mod run;

pub(crate) use self::results::SuiteReport;
pub(crate) use self::run::{SuiteOptions, SuiteScope, TestSuite};
