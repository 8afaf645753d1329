//! How the stages change a broker's configuration file. These functions do no IO.

mod conversion;
mod edits;
mod migration_block;

pub(crate) use self::conversion::find_ignored_edits;
pub(crate) use self::edits::{ReturnedFile, derive_returned_file};
pub use self::migration_block::select_migration_settings;
pub use crate::config_file::ConfigFile;
