//! The roll of the brokers into KRaft mode, one after the other: which of them may be restarted now, and what each must
//! have kept afterwards.

mod downtime;
mod end_offset_files;
mod end_offsets;
mod gate;
mod permits;
mod report;
mod restarts;
mod schedule;
#[cfg(test)]
pub(crate) mod testkit;

pub use self::permits::refuse_concurrent_restart;
pub(crate) use self::permits::{PERMIT_VALIDITY, RestartPermit, RestartPermits};
pub use self::report::{RollQuestion, RollReport, RollStage};
pub use self::restarts::RestartBaseline;
pub(crate) use self::restarts::RestartTracker;
pub use self::schedule::{RestartSchedule, schedule};
