//! Prepares the restart of one broker into KRaft mode, on the machine where its files are.
//!
//! - [`disks`]: log directories with which a broker in KRaft mode does not start;
//! - `checks`: the refusals, each with its next step;
//! - `prepare`: converts the configuration before every restart, and returns it if nothing would keep the broker from
//!   starting;
//! - [`parse_storage_tool_output`]: the answer of Kafka's own classes to the new configuration.

pub mod broker_facts;
pub(crate) mod checks;
pub mod disks;
mod kafka;
pub mod prepare;

pub use self::kafka::{find_libs, parse_storage_tool_output};
