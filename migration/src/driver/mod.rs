//! The driver: a pure step function over a table. No IO, no clock, no tasks: time is an event, and the work to do is
//! returned as a value.

mod decision;
mod effect;
mod event;
mod facts;
mod state;
mod step;
mod table;

pub use decision::{
    DECISIONS, DecisionRow, DriverDecision, LogFinding, MarkerFinding, PeerFlags, decide, decisions_as_markdown,
};
pub use effect::{DriverEffect, DriverOrder};
pub use event::{DriverAnswer, DriverEvent, EventKind};
pub use facts::{DecisionFacts, PeerSummary};
pub use state::DriverState;
pub use step::{MigrationDriver, TakeoverPermit};
pub use table::{StateTransition, TRANSITIONS, as_markdown, transition};

#[cfg(test)]
mod tests;
