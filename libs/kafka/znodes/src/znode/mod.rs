//! Kafka's data in ZooKeeper: one file per family of znodes, with its types, its decoder and, for what we write, its
//! encoder.
//!
//! Decoders are as strict about types as Kafka's (`core/.../utils/json/DecodeJson.scala`) and stricter about broken
//! JSON: where Kafka treats malformed data as missing, they report which znode is malformed and why. Unknown keys are
//! ignored, as everywhere in Kafka. Encoders write Kafka's keys in a fixed order, so equal content gives equal bytes.
//!
//! There is no IO here, only conversions between paths, bytes and values.

pub mod access;
pub mod access_list;
pub mod acl;
mod base64;
pub mod broker;
pub mod cluster;
pub mod config;
pub mod controller;
mod error;
mod json;
pub mod marker;
pub mod name;
pub mod notification;
pub mod partition;
pub mod password;
pub mod path;
pub mod producer_ids;
pub mod quota;
pub mod scram;
pub mod token;
pub mod topic;

use std::fmt;

use bytes::Bytes;
use metadata_core::id::ZkVersion;

pub use error::{MalformedData, MalformedZnode};

/// A znode as it was read.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Znode {
    /// The znode's data. ZooKeeper distinguishes "no data" from "zero bytes", and Kafka writes the former; every
    /// decoder here treats both the same.
    pub data: Option<Bytes>,
    /// The version of its data (`Stat.version`).
    pub version: ZkVersion,
}

impl Znode {
    /// Creates a znode with this data and version.
    pub fn new(data: impl Into<Bytes>, version: ZkVersion) -> Self {
        Self { data: Some(data.into()), version }
    }

    /// Creates a znode without data, like a container.
    pub fn container() -> Self {
        Self::default()
    }

    /// The data, or `None` if there is none or it is empty.
    pub fn content(&self) -> Option<&[u8]> {
        self.data.as_deref().filter(|data| !data.is_empty())
    }
}

/// Shows only sizes, because the data may contain credentials.
impl fmt::Debug for Znode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.data {
            Some(data) => write!(f, "Znode {{ {} bytes, version {} }}", data.len(), self.version),
            None => write!(f, "Znode {{ no data, version {} }}", self.version),
        }
    }
}
