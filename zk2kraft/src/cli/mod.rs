//! What all verbs share: how they end, what they print, how they show progress, how they are stopped, and how they find
//! a ZooKeeper. A verb knows only its own flags.

mod accept;
mod columns;
mod confirm;
mod controller_progress;
mod interrupt;
mod log;
mod log_limit;
mod open_files;
mod outcome;
mod progress;
mod shell;
mod zookeeper;

pub(crate) use self::accept::AcceptArgs;
pub use self::columns::columns;
pub use self::controller_progress::{ShownProgress, show_while};
pub use self::interrupt::InterruptSignal;
pub use self::open_files::raise_open_files_limit;
pub use self::outcome::{VerbOutcome, VerbResult, fields_of};
pub use self::progress::ProgressDisplay;
pub use self::shell::Shell;
pub use self::zookeeper::{ZooKeeperArgs, ZooKeeperTarget, unusable_file};

pub(crate) use self::confirm::confirm;
pub(crate) use self::log::{LogFormat, start as start_logging};
pub(crate) use self::zookeeper::read_channel_security;
