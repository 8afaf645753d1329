//! The reports and failures of a controller as lines for a terminal. Pure.

mod comparison;
mod duration;
mod failure;

mod remedy;
mod rollback;
mod status;

pub use diagnostics::counted;
pub use rollout::wording::{describe_modes, format_duration, ids, labelled_lines};

pub use self::comparison::{describe_comparison, describe_copy};
pub use self::failure::{FailureText, failure_of_object};
pub use self::remedy::{ActionUsage, describe_remedy, find_usage};
pub use self::rollback::describe_rollback;
pub use self::status::{describe_completeness, describe_status, explain_state, name_state};
