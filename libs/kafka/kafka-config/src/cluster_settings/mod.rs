//! The settings that controllers must share with the brokers.
//!
//! In a ZooKeeper cluster one of the brokers is the controller, so the brokers' files decide what the controller does.
//! KRaft controllers have a file of their own. A setting that is missing there silently falls back to Kafka's default:
//! for example, new topics get a single replica.
//!
//! - `SettingOwner` and `roles`: which process acts on each broker setting of Kafka 3.9;
//! - [`ClusterSettings`]: the values of one broker or controller;
//! - `compare`: where the controllers differ from the brokers, and how to fix that.
//!
//! `docs/reference/settings.md` explains this to operators.

mod compare;
#[cfg(test)]
mod tests;
mod values;

pub use self::compare::{ConfigFix, MismatchKind, SettingMismatch, compare, how_to_verify};
pub use self::values::{ClusterSettings, SettingOrigin};
pub use crate::setting_names::{ACCEPT_PREFIX, SUPER_USERS};
pub use crate::setting_role::{SettingOwner, SettingRole, is_compared, role_of, roles};
