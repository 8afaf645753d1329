//! A Kafka cluster's metadata in ZooKeeper, as a [`MetadataStore`](metadata_core::store::MetadataStore).
//!
//! A [`ZkConnection`] says where ZooKeeper is, [`ZkStore::connect`] returns the store, and [`ZkBrokerIds`] watches `/brokers/ids`.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use fencing::QuorumIdentity;
//! use metadata_core::id::NodeId;
//! use metadata_core::store::MetadataStore;
//! use store_zk::{ZkConnection, ZkStore, ZkStoreOptions};
//!
//! let connection = ZkConnection::from_connect_string("zk1:2181,zk2:2181/kafka")?;
//! let quorum = QuorumIdentity { cluster_id: connection.read_cluster_id().await?, log_id: "a-log".into() };
//! let store = ZkStore::connect(&connection, ZkStoreOptions::new(quorum, [NodeId(3000)].into())).await?;
//!
//! // Everything that ZooKeeper holds, as records. Nothing is written.
//! let mut records = Vec::new();
//! let position = store.load(&mut records).await?;
//! println!("{} records, written from a log up to {position}", records.len());
//! # Ok(())
//! # }
//! ```
//!
//! `examples/under_replicated.rs` lists a cluster's under-replicated partitions.

// The formats of the znodes are in `znodes`, and the sessions in `zk-session`. This crate has the protocols:
//
// - `chain`: writes changes to ZooKeeper; whatever crashes, ZooKeeper holds a prefix of them.
// - `backup`: reads and restores Kafka's znodes. `access_lists`: which clients may write there.
// - `rollback`: the rollback, in one multi.

#[doc(hidden)]
pub mod access_lists;
#[doc(hidden)]
pub mod backup;
mod broker_ids;
mod chain;
mod connection;
mod error;
mod open_rechecks;
mod options;
mod read;
mod recheck;
mod restore_detection;
mod rollback;
mod store;
mod tool_requests;
mod verify;

pub use broker_ids::ZkBrokerIds;
pub use connection::ZkConnection;
pub use options::ZkStoreOptions;
pub use store::ZkStore;

#[doc(hidden)]
pub use self::{
    chain::ControllerZnodeRegistration,
    read::ReadTotals,
    recheck::{RecheckOutcome, ZnodeRecheck},
    restore_detection::RestoredZooKeeper,
    tool_requests::ToolRequest,
};
// Programs that follow the examples of 0.1.0 use the two crates by these names.
#[doc(hidden)]
pub use {zk_session as client, znodes, znodes::project::SettingsAuthority};
