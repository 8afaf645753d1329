//! Kafka's own classes judge our tables, our configuration files and our logs.

#![cfg(test)]

mod config_defs;
mod config_files;
mod errors;
mod hand_over;
mod registrar;
mod startable;

// It is there only for its features: see Cargo.toml.
use num_traits as _;
