//! The test bench's program with a real ZooKeeper and stand-in brokers. `harness` starts what several of them need.

#![cfg(test)]

mod command_line;
mod harness;
mod kafkas_jars;
mod real_custom_controller;
mod real_migration;
mod real_quorum;
mod real_seed;
mod real_takeover;
mod real_zookeeper;
mod seed_import;
mod two_writers_fake;
