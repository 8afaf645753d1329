//! The month after the migration.
//!
//! - `files` copies what stays on the machines, and `runbook` writes the page about it, with `difference` for the team's template;
//! - `page` has what that page shares with the one for pods;
//! - `holds` finds what still needs ZooKeeper or the old release.

mod difference;
mod files;
mod holds;
mod page;
mod runbook;

pub use self::files::save_installation;
pub use self::holds::{HoldSearch, MachineHolds, find_holds};
pub(crate) use self::page::fill_runbook;
