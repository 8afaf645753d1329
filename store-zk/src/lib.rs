//! A Kafka cluster's metadata in ZooKeeper, as a [`MetadataStore`](metadata_core::store::MetadataStore).
//!
//! The formats of the znodes are in [`znodes`], and the sessions in [`client`]. This crate has the protocols:
//!
//! - `chain`: the protocol for writing changes to ZooKeeper; whatever crashes, ZooKeeper holds a prefix of them.
//! - `backup`: reads and restores Kafka's znodes. `access_lists`: which clients may write there.
//! - `rollback`: the rollback, in one multi ([`ControllerRole`](metadata_core::rollback::ControllerRole)).
//! - [`ZkStore`] combines them; [`ZkBrokerIds`] watches `/brokers/ids`.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use std::sync::Arc;
//!
//! use fencing::QuorumIdentity;
//! use metadata_core::id::NodeId;
//! use metadata_core::store::MetadataStore;
//! use store_zk::client::config::ZkClientConfig;
//! use store_zk::{ZkStore, ZkStoreOptions};
//!
//! let config = ZkClientConfig::from_connect_string("zk1:2181,zk2:2181/kafka")?;
//! let quorum = QuorumIdentity { cluster_id: "MkU3OEVBNTcwNTJENDM2Qg".into(), log_id: "a-log".into() };
//! let store = ZkStore::new(config.connector()?, ZkStoreOptions::new(quorum, [NodeId(3000)].into()));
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

#[doc(hidden)]
pub mod access_lists;
pub mod backup;
mod broker_ids;
mod chain;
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
pub use chain::ControllerZnodeRegistration;
pub use options::ZkStoreOptions;
pub use read::ReadTotals;
pub use recheck::{RecheckOutcome, ZnodeRecheck};
pub use restore_detection::RestoredZooKeeper;
pub use store::ZkStore;
pub use tool_requests::ToolRequest;
pub use zk_session as client;
pub use znodes;
pub use znodes::project::SettingsAuthority;
