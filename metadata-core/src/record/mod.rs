//! Kafka's metadata records: all that Kafka 3.9 and 4.4 know.
//!
//! The structs are generated from one table, `schema/metadata-records.txt`, by `cargo xtask codegen`, and keep Kafka's
//! names. [`VersionedRecord`] reads and writes the value of a record in the log. Each struct preserves the tagged fields
//! that it does not know, so that data written by a newer Kafka survives being read and written here. Keys and passwords
//! are hidden in Debug output. Kafka adds fields, so build a record with `..Default::default()`.
//!
//! Two of Kafka's conventions remain visible in the fields: `leader` is [`NodeId::NONE`] for "no leader", and
//! [`NO_LEADER_CHANGE`] in a [`PartitionChangeRecord`].

mod control;
mod field_value;
mod frame;
mod generated;
mod message;
mod version;
mod wire;
mod zk_migration_state;

pub use field_value::{FieldValue, NamedFields};
pub use frame::{RecordKind, VersionedRecord};
pub use generated::*;
pub use version::record_version;
pub use zk_migration_state::ZkMigrationState;

pub use crate::codec::{DecodeError, EncodeError, RawTag, UnknownTags};
use crate::id::NodeId;

/// The leader in a [`PartitionChangeRecord`] that does not change the leader. Giving the present leader instead would
/// raise the leader epoch.
pub const NO_LEADER_CHANGE: NodeId = NodeId(-2);
