//! The flags and the preparations that several verbs share.

mod accept;
mod directory_owner;
mod open_files;
mod zookeeper;

pub(crate) use self::accept::{AcceptArgs, RecordedAcceptArgs};
pub(crate) use self::directory_owner::become_directory_owner;
pub use self::open_files::raise_open_files_limit;
pub use self::zookeeper::ZooKeeperArgs;
pub(crate) use self::zookeeper::print_notes;
