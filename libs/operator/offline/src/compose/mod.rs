//! Brokers in a compose file become nodes with both roles, during a short stop (`docs/guides/containers.md`).
//!
//! `preparation` does all that can be done while they run, and writes the folder `kraft`. `conversion` stops them, has `export --combined`
//! change their volumes, and compares the result. `node` derives a node's settings, and is pure. `project` calls compose as the
//! operator does, and `override_file` sees to it that compose reads the result.

mod conversion;
mod docker;
mod node;
mod override_file;
mod preparation;
mod project;

pub use self::conversion::{SavedConversion, VerifiedConversion};
pub use self::preparation::{ConversionRequest, prepare_conversion};
pub use self::project::ComposeProject;

/// The folder with a folder for each service. Only the operator can enter it, and a container gets only its own.
pub const FOLDER: &str = "kraft";

/// The folder in that for what only the conversion needs.
pub const WORK_FOLDER: &str = "kraft/conversion";
