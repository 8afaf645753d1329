//! A rolling restart of the brokers into KRaft mode or back, as the active controller reports it.

mod baseline;
mod direction;
mod refusals;
mod report;

pub use self::baseline::RestartBaseline;
pub use self::direction::{PERMIT_VALIDITY, RollDirection, refuse_concurrent_restart, refuse_way_back};
pub use self::refusals::{DOWN_AFTER, RETENTION_UNKNOWN, never_compared};
pub use self::report::{
    NAMED_MAX, RollQuestion, RollReport, RollStage, UnavailablePartitions, format_partition_sample,
};
