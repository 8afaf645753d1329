//! The log through its public API: its guarantees, what survives a crash, how damage is reported, and what is removed.

pub(crate) mod common;
mod contract;
mod crash;
mod damage;
mod fetch;
mod log;
mod registrations;
mod retention;
mod store;
