//! What is known of the clients during the restarts (`docs/design/verdict.md`).

mod awaited;
mod coverage;
mod report;
mod roll_call;

pub use self::awaited::AwaitedEvidence;
pub use self::coverage::{ClientCoverage, NameSample};
pub use self::report::{ClientFault, ClientVerdict};
pub use self::roll_call::{ClientAnswer, RollCall, RollCallRow, RowSubject};
