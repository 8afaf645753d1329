//! A whole migration of a copy of a cluster's metadata, in memory: nothing is written to its ZooKeeper, and its brokers
//! don't notice.
//!
//! [`rehearse`] takes a [`ZkBackup`](znodes::backup::ZkBackup) and does with it what an operator would do with the
//! cluster: copies it, changes metadata of each kind, lets another controller take over, rolls back, migrates again,
//! and finalizes. Each of these steps is called an act, and after each ZooKeeper is compared with the log. The
//! controllers are the real ones; ZooKeeper and the brokers are simulated.

mod brokers;
mod changes;
mod report;
mod run;

pub use self::report::{ActReport, RehearsalReport};
pub use self::run::{RehearsalContext, rehearse, rehearse_checked};
