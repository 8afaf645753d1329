//! Kafka's metadata, and the traits (*ports*) through which it is stored. No IO, no clock, no random numbers.
//!
//! - [`id`], [`uuid`]: ids, epochs, versions and offsets as types of their own.
//! - [`record`]: Kafka's metadata records and their bytes, generated from `schema/`.
//! - [`image`]: all metadata at one position ([`image::MetadataImage`]) and replay ([`image::MetadataDelta`]).
//! - [`store`]: the port [`store::MetadataStore`]; [`log`]: the port [`log::MetadataLog`]; [`leadership`]: the proof
//!   that writing requires; [`brokers`], [`controllers`], [`projection`]: the ports to broker ids, to the voters'
//!   announcements, and to a projection's content.
//! - [`hooks`]: the placement and the policies that a program adds to a controller.
//! - [`error`]: one error type for all ports. It tells whether a failed write happened.
//! - `contract` (feature `contract`): the suites that any store and any log can run, and both in memory.
//!
//! With the feature `serde`, [`id::NodeId`] is serialized as its number.
//!
//! Records go in, an image comes out:
//!
//! ```
//! use metadata_core::id::{KRaftLeaderEpoch, Offset, Position, TimestampMs, TopicId};
//! use metadata_core::image::{MetadataDelta, MetadataImage};
//! use metadata_core::record::{TopicRecord, VersionedRecord};
//! use metadata_core::uuid::Uuid;
//!
//! let id = TopicId(Uuid::from_u64_pair(7, 7));
//! let topic = TopicRecord { name: "orders".into(), topic_id: id, ..Default::default() };
//!
//! let before = MetadataImage::empty();
//! let mut delta = MetadataDelta::new(&before);
//! delta.replay(&topic.clone().into())?;
//! let after = delta.apply(Position::after(Offset(0), KRaftLeaderEpoch(1)), TimestampMs(0));
//!
//! assert_eq!(after.topics().id("orders"), Some(id));
//! assert!(before.topics().is_empty());
//!
//! // The record's bytes are Kafka's.
//! let mut bytes = Vec::new();
//! VersionedRecord::new(topic, 0).encode(&mut bytes)?;
//! assert_eq!(VersionedRecord::decode(&bytes)?.record.name(), "TOPIC_RECORD");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! `examples/follow_leaders.rs` follows a metadata log, and reports new leaders.

pub mod brokers;
#[doc(hidden)]
pub mod codec;
#[cfg(feature = "contract")]
pub mod contract;
pub mod controllers;
pub mod error;
#[doc(hidden)]
pub mod foreign_text;
pub mod hooks;
pub mod id;
pub mod image;
pub mod leadership;
pub mod log;
#[doc(hidden)]
pub mod message_code;
pub mod metadata_version;
#[doc(hidden)]
pub mod placement;
pub mod producer_ids;
pub mod projection;
#[doc(hidden)]
pub mod proof_topics;
pub mod record;
#[doc(hidden)]
pub mod rollback;
#[doc(hidden)]
pub mod secret;
pub mod store;
#[doc(hidden)]
pub mod stored_format;
pub mod uuid;
