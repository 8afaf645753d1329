//! Maps Kafka's znodes to metadata records and back. Everything here is pure: the same input gives the same bytes.
//!
//! - [`znode`] has the format of each family of znodes.
//! - [`import`] converts znodes to records.
//! - [`project`] converts an image, or a change of it, to operations on znodes.
//! - [`compare`] decides which differences between two trees matter.
//! - [`backup`] is a whole tree as a file.
//! - [`access_lists`] summarizes who may write it.

pub mod access_lists;
pub mod backup;
pub mod compare;
mod expected_znode;
pub mod import;
pub mod project;
pub mod znode;
