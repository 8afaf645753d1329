//! The reports and failures of a controller as lines for a terminal. Pure.

mod comparison;
mod duration;
mod failure;
mod remedy;
mod status;

pub use control_protocol::describe_modes;
pub use diagnostics::counted;
pub use diagnostics::{format_duration, ids, labelled_lines};

pub use self::comparison::{describe_comparison, describe_copy};
pub use self::failure::FailureText;
pub use self::remedy::{ActionUsage, describe_remedy, find_usage};
pub use self::status::{describe_completeness, describe_status, explain_state, name_state};
