//! Finds what would delay a migration, make it fail, or surprise the operator, before it starts.
//!
//! [`look`] reads a live ZooKeeper and writes nothing; [`judge`] is pure, and so is [`rest`], for a migration that has
//! begun. Each [`Finding`](controller::finding::Finding) has a code that stays the same from release to release, so that
//! scripts and people can look it up.

mod fit;
mod judge;
mod look;
mod rest;

pub(crate) use self::fit::CONTROLLER;
pub use self::fit::{Described, Plan, in_the_way};
pub use self::judge::judge;
pub use self::look::{Cluster, look};
pub use self::rest::rest;
