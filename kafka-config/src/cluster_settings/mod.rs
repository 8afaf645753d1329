//! The settings that controllers must share with the brokers.
//!
//! In a ZooKeeper cluster one of the brokers is the controller, so the brokers' files decide what the controller does.
//! KRaft controllers have a file of their own. A setting that is missing there silently falls back to Kafka's default:
//! for example, new topics get a single replica.
//!
//! - [`Role`] and [`roles`]: which process acts on each broker setting of Kafka 3.9;
//! - [`ClusterSettings`]: the values of one broker or controller;
//! - [`compare`]: where the controllers differ from the brokers, and how to fix that.
//!
//! `docs/settings.md` explains this to operators.

mod compare;
mod role;
#[cfg(test)]
mod tests;
mod values;

pub use self::compare::{Fix, Mismatch, MismatchKind, compare, how_to_verify};
pub use self::role::{Role, SettingRole, is_compared, role_of, roles};
pub use self::values::{ACCEPT_PREFIX, ClusterSettings, Origin, SUPER_USERS};
