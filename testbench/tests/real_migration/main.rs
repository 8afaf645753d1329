//! Whole migrations on a real ZooKeeper, with the real binary.

#![expect(clippy::unwrap_used, reason = "helpers of tests fail the test, as the tests do")]

mod change;
mod finalize;
mod full_disk;
mod harness;
mod migrate;
mod monitoring;
mod refusals;
mod rollback;
mod takeover;
mod verify;
