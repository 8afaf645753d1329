//! The day after: `files` hands the operator what stays on the machines, and `holds` finds what still needs ZooKeeper
//! or the old release.

mod files;
mod holds;

pub use self::files::save_installation;
pub use self::holds::{MachineHolds, find_holds};
