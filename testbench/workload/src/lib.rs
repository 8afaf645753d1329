//! Uses a real cluster with Kafka's own programs.
//!
//! - [`populate`] creates every kind of metadata, and [`view`] lists it before and after a migration;
//! - [`clients`] produce, consume and use transactions meanwhile.

pub mod clients;
pub mod populate;
pub mod view;
