//! What operators need once the migration has ended.
//!
//! - `files` copies the files that stay on the machines;
//! - `runbook` writes the page about them, and `difference` the diff for the operators' template;
//! - `page` has what that page shares with the runbook for pods;
//! - `holds` finds what still needs ZooKeeper or the old release.

mod difference;
mod files;
mod holds;
mod page;
mod runbook;

pub use self::files::save_installation;
pub use self::holds::{HoldSearch, MachineHolds, find_holds};
pub(crate) use self::page::fill_runbook;
