//! The reports of a controller as lines for a terminal. Pure.

mod comparison;
mod duration;
mod rollback;
mod status;

pub use self::comparison::{describe_comparison, describe_copy};
pub use self::duration::format_duration;
pub use self::rollback::describe_rollback;
pub use self::status::{describe_completeness, describe_modes, describe_quorum, describe_status, name_state};
