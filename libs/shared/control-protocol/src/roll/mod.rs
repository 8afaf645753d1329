//! A rolling restart of the brokers into KRaft mode or back, as the active controller reports it.

mod baseline;
mod broker;
mod direction;
mod obstacle;
mod refusals;
mod report;
#[cfg(test)]
mod tests;
mod wording;

pub use self::baseline::RestartBaseline;
pub use self::broker::{
    ListenerChange, ListenerOutcome, MessageState, ReplicaSync, RollBroker, RollPlace, TopicIdState,
};
pub use self::direction::{PERMIT_VALIDITY, RollDirection, refuse_concurrent_restart, refuse_way_back};
pub use self::obstacle::{FindingSummary, LostOffsets, PartitionSample, RollObstacle};
pub use self::report::{DualWriteState, RollQuestion, RollReport};
