//! What all verbs share: how they end, what they print, how they show progress, how they are stopped, and how they find
//! a ZooKeeper. A verb knows only its own flags.

mod columns;
mod confirm;
mod interrupt;
mod log;
mod log_limit;
mod open_files;
mod outcome;
mod progress;
mod shell;
mod shown;
mod zookeeper;

pub use self::columns::columns;
pub use self::interrupt::Interrupt;
pub use self::open_files::raise_open_files_limit;
pub use self::outcome::{Outcome, VerbResult, fields_of};
pub use self::progress::Progress;
pub use self::shell::Shell;
pub use self::shown::{ShownProgress, showing};
pub use self::zookeeper::{ZooKeeper, ZooKeeperArgs, unusable_file};

pub(crate) use self::confirm::confirm;
pub(crate) use self::log::{LogFormat, start as start_logging};
pub(crate) use self::zookeeper::channel_security;
