//! Supports migrations by Apache Kafka's own controllers: shows their state, compares what they write, and rolls them
//! back.
//!
//! All of it works on a controller's metadata directory, also while it runs, and writes nothing there ([`KafkaDir`]). `status`,
//! `verify` and `rollback` use this module when they are given such a directory.

mod compare;
mod directory;
mod inspection;
mod report;
mod rollback;
mod status;
#[cfg(test)]
mod tests;

pub use self::compare::compare;
pub use self::directory::KafkaDir;
pub use self::inspection::inspect_zookeeper;
pub use self::report::CompanionReport;
pub use self::rollback::roll_back;
pub use self::status::{CompanionBroker, CompanionStage, CompanionStatus, RegistrationPlace, ZooKeeperSide, assess};
