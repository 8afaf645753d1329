//! The migration of a Kafka cluster's metadata from ZooKeeper to KRaft (KIP-866), as a library for controllers.
//!
//! - [`Migration`] runs it, and [`MigrationHandle`] shows its [`MigrationStatus`], and ends it: see [`finalization`].
//! - [`rows`] makes a store of any table of keys and values, and [`mirror`] has the status of stores that only follow the log.
//! - [`store`] has all that it takes to write any other store, and [`log`] all that it takes to write a log.
//! - [`feed`] follows the committed changes of a log.
//!
//! This crate depends on no particular store or log. It re-exports the crates whose types its signatures name, so it is the only
//! dependency that a plug-in needs. Here both sides are in memory:
//!
//! ```
//! use std::sync::Arc;
//!
//! use migration::metadata_core::contract::{MemLog, MemStore};
//! use migration::store::NodeId;
//! use migration::{DriverState, Migration, MigrationOptions};
//!
//! # tokio::runtime::Runtime::new()?.block_on(async {
//! let node = NodeId(3000);
//! let log = MemLog::new();
//! let store = Arc::new(MemStore::new());
//! log.elect(node);
//! let options = MigrationOptions::new("MkU3OEVBNTcwNTJENDM2Qg");
//! let (migration, handle) = Migration::builder(options, Arc::new(log), store).sole_voter(node).without_brokers().build()?;
//! let running = tokio::spawn(migration.run());
//!
//! // From here on every change of the log reaches the store.
//! handle.watch().wait_for(|status| status.state == DriverState::DualWrite).await?;
//! handle.stop();
//! running.await??;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The feature `contract` adds `MemLog` and `MemStore`, and the test suites for stores and logs.
//! `examples/file_store.rs` is a complete store.

mod authority;
mod builder;
#[doc(hidden)]
pub mod conditional;
pub mod copy;
#[doc(hidden)]
pub mod driver;
pub mod dual_write;
mod failure;
pub mod feed;
pub mod finalization;
mod first_configs;
mod fixed_voters;
#[doc(hidden)]
pub mod gate;
pub mod log;
mod metadata_type;
pub mod mirror;
mod ports;
#[doc(hidden)]
pub mod propagate;
#[doc(hidden)]
pub mod registrar;
mod replay;
mod resignation;
#[doc(hidden)]
pub mod rollback;
pub mod rows;
mod runner;
mod shared_settings;
mod status;
pub mod store;
mod store_answers;
mod time_limit;
mod wait_cause;

#[doc(hidden)]
pub use authority::LeaderAuthority;
#[doc(hidden)]
pub use broker_registry::OperatorsSettings;
pub use broker_registry::{self, BrokerServiceKind};
pub use builder::{MigrationBuilder, SetupError};
#[doc(hidden)]
pub use driver::DriverDecision;
pub use driver::DriverState;
#[doc(hidden)]
pub use failure::chain as error_chain;
pub(crate) use fixed_voters::FixedVoters;
pub use metadata_type::{MetadataType, NodeKind};
#[doc(hidden)]
pub use ports::MigrationPorts;
#[doc(hidden)]
pub use registrar::RegistrarReport;
pub use runner::{DualWritePause, Migration, MigrationHandle, MigrationOptions, RetryPolicy};
pub use status::MigrationStatus;
pub use wait_cause::{WaitCause, WaitReasons};
pub use {async_trait::async_trait, fencing, metadata_core};
