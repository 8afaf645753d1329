//! The driver: a pure step function over a table. No IO, no clock, no tasks: time is an event, and the work to do is
//! returned as a value.

mod decision;
mod effect;
mod event;
mod facts;
mod state;
mod step;
mod table;

pub use decision::{DriverDecision, decisions_as_markdown};
pub(crate) use decision::{LogFinding, MarkerFinding, PeerFlags};
pub(crate) use effect::{DriverEffect, DriverOrder};
pub(crate) use event::{DriverAnswer, DriverEvent};
pub(crate) use facts::{DecisionFacts, PeerSummary};
pub use state::DriverState;
pub(crate) use step::{MigrationDriver, TakeoverPermit};
pub use table::as_markdown;

#[cfg(test)]
mod tests;
