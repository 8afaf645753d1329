//! Clusters without Kafka.
//!
//! - [`seed`] generates a cluster, and writes it to a ZooKeeper;
//! - [`stand_in`] has brokers that talk to controllers as Kafka's do, and misbehave on request;
//! - [`change`] changes metadata where no broker could forward a client's request;
//! - [`write_order`] decides whether the value of a [`contested_setting`] is consistent with the acknowledged changes.

pub mod change;
pub mod contested_setting;
pub mod in_memory_cluster;
pub mod seed;
pub mod stand_in;
pub mod write_order;
