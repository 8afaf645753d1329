//! The migration of a Kafka cluster's metadata from ZooKeeper to KRaft (KIP-866), as a library for controllers.
//!
//! - [`driver`]: decides what to do next, as a pure step function over a table.
//! - [`Migration`]: the runner, which carries it out over the [`MigrationPorts`] that the application provides.
//! - [`mod@copy`]: the one transaction that copies everything; [`dual_write`]: every later change, written to both
//!   sides.
//! - [`resignation`]: a leader that can't reach ZooKeeper resigns in favour of one that can.
//! - [`rollback`]: the way back, until the migration is finalized.
//! - [`MigrationHandle`]: shows the [`MigrationStatus`] of a migration, and pauses or finalizes it.
//!
//! This crate depends on no particular store: it uses ZooKeeper as a
//! [`MetadataStore`](metadata_core::store::MetadataStore) and the log as a
//! [`MetadataLog`](metadata_core::log::MetadataLog). With both in place, a migration runs like this:
//!
//! ```no_run
//! # async fn example(ports: migration::MigrationPorts) -> Result<(), metadata_core::error::Error> {
//! use migration::{Migration, MigrationOptions, DriverState};
//!
//! let (migration, handle) = Migration::new(ports, MigrationOptions::new("MkU3OEVBNTcwNTJENDM2Qg"));
//! let running = tokio::spawn(migration.run());
//!
//! let mut status = handle.watch();
//! let _ = status.wait_for(|status| status.state == DriverState::DualWrite).await;
//! handle.stop();
//! let _ = running.await;
//! # Ok(())
//! # }
//! ```

mod authority;
pub mod copy;
pub mod driver;
pub mod dual_write;
mod failure;
pub mod finalization;
mod first_configs;
mod fixed_voters;
pub mod gate;
mod metadata_type;
mod ports;
pub mod propagate;
pub mod registrar;
pub mod resignation;
pub mod rollback;
mod runner;
mod shared_settings;
mod status;
mod store_answers;

pub use authority::LeaderAuthority;
pub use driver::DriverDecision;
pub use driver::DriverState;
pub use failure::chain as error_chain;
pub use fixed_voters::FixedVoters;
pub use metadata_type::{MetadataType, NodeKind};
pub use ports::MigrationPorts;
pub use runner::{DualWritePause, Migration, MigrationHandle, MigrationOptions, PRODUCER_IDS_LEFT_OUT, RetryPolicy};
pub use status::{MigrationStatus, WaitCause, WaitReasons};
