//! Converts the brokers in a compose file to combined nodes (broker and controller), during a short stop
//! (`docs/guides/containers.md`).
//!
//! - `preparation` does all that can be done while the brokers run, and writes the folder `kraft`.
//! - `conversion` stops them, runs `export --combined` on their volumes, and verifies the result.
//! - `node` derives a node's settings, and is pure.
//! - `project` calls compose in the same way as the operator does.
//! - `service_change` edits the services in the text of the compose files, and `file_edit` writes that.

mod conversion;
mod docker;
mod file_edit;
mod format_1;
mod node;
mod preparation;
mod project;
mod service_change;

pub use self::conversion::{SavedConversion, VerifiedConversion};
pub use self::preparation::{ConversionRequest, prepare_conversion};
pub use self::project::ComposeProject;

/// The output folder, with a subfolder for each service. Only the operator can enter it, and a container mounts only its
/// own subfolder.
pub const FOLDER: &str = "kraft";

/// The subfolder of [`FOLDER`] for files that are needed only during the conversion.
pub const WORK_FOLDER: &str = "kraft/conversion";
