//! Kafka's data in ZooKeeper: one file per family of znodes, with its types, its decoder and, for what we write, its
//! encoder.
//!
//! Decoders are as strict about types as Kafka's (`core/.../utils/json/DecodeJson.scala`) and stricter about broken
//! JSON: where Kafka treats malformed data as missing, they report which znode is malformed and why. Unknown keys are
//! ignored, as everywhere in Kafka. Encoders write Kafka's keys in a fixed order, so equal content gives equal bytes.
//!
//! There is no IO here, only conversions between paths, bytes and values. Most families serve only our own crates, and are left out of
//! this documentation.

#[doc(hidden)]
pub mod access;
#[doc(hidden)]
pub mod acl;
mod base64;
#[doc(hidden)]
pub mod broker;
pub mod cluster;
#[doc(hidden)]
pub mod config;
#[doc(hidden)]
pub mod controller;
mod error;
mod json;
#[doc(hidden)]
pub mod marker;
#[doc(hidden)]
pub mod name;
#[doc(hidden)]
pub mod notification;
#[doc(hidden)]
pub mod partition;
pub mod password;
#[doc(hidden)]
pub mod path;
#[doc(hidden)]
pub mod producer_ids;
#[doc(hidden)]
pub mod quota;
#[doc(hidden)]
pub mod scram;
#[doc(hidden)]
pub mod token;
#[doc(hidden)]
pub mod topic;

use std::fmt;

use bytes::Bytes;
use metadata_core::id::ZkVersion;

use crate::client::NodeData;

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

impl From<NodeData> for Znode {
    fn from(NodeData { data, stat }: NodeData) -> Self {
        Self { data: Some(data).filter(|data| !data.is_empty()), version: stat.version }
    }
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
