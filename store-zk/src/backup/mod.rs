//! Reads a [`ZkBackup`](znodes::backup::ZkBackup) from a live ensemble, and puts parts of one back.

mod read;
mod restore;

pub(crate) use self::read::for_each_acl;
pub use self::read::{read_backup, read_backup_at_rest, read_backup_without_lists};
pub use self::restore::{RestorePlan, SkipReason, SkippedZnode, plan_restore};
