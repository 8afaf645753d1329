//! The roll of the brokers into KRaft mode, one after the other: which of them may be restarted now, and what each must
//! have kept afterwards.

mod downtime;
mod end_offset_files;
mod end_offsets;
mod gate;
mod look;
mod permits;
mod restarts;
#[cfg(test)]
pub(crate) mod testkit;
mod together;

pub use self::look::{RollQuestion, RollReport, Standing};
pub use self::permits::another_restart;
pub(crate) use self::permits::{Permit, Permits, VALID};
pub use self::restarts::BeforeRestart;
pub(crate) use self::restarts::Restarts;
pub use self::together::{Schedule, schedule};
