//! Tests of the write chain and the store: the contract suite, then each rule of the protocol, on the in-memory
//! ZooKeeper and on real servers.

#![expect(clippy::expect_used, reason = "a test fails by panicking, in its supporting functions too")]

mod brokers;
mod connection;
mod contract;
mod example;
mod fake_ahead;
mod fake_authority;
mod fake_captured;
mod fake_claims;
mod fake_faults;
mod fake_late_topics;
mod fake_marks;
mod fake_old_brokers;
mod fake_passwords;
mod fake_rollback;
mod fake_shared;
mod fake_writes;
mod losses;
mod real_faults;
mod real_rules;
mod records;
mod story;
mod syncs;
mod wide_batches;
