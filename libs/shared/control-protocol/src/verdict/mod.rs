//! What is known of the clients during the restarts (`docs/design/verdict.md`).

mod coverage;
mod report;
mod roll_call;

pub use self::coverage::{ClientCoverage, NameSample};
pub use self::report::{ClientFault, ClientVerdict};
pub use self::roll_call::{ClientAnswer, RollCall, RollCallRow, RowSubject};
