//! What a command prints and asks. [`Shell`] is its output, as lines or as JSON, and [`VerbOutcome`] how it has ended.
//! [`wording`] turns the reports of a controller into lines.

mod columns;
mod confirm;
mod controller_progress;
mod interrupt;
mod log;
mod log_limit;
mod outcome;
mod progress;
mod shell;
pub mod wording;

pub use self::columns::columns;
pub use self::confirm::confirm;
pub use self::controller_progress::{ShownProgress, show_while};
pub use self::interrupt::InterruptSignal;
pub use self::log::{LogFormat, start as start_logging};
pub use self::outcome::{VerbOutcome, VerbResult, fields_of};
pub use self::progress::ProgressDisplay;
pub use self::shell::Shell;
