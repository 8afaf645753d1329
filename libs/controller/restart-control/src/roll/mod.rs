//! The roll of the brokers into KRaft mode or back, one after the other: which of them may be restarted now, and what each must
//! have kept afterwards.

mod broker_run;
mod downtime;
mod end_offset_files;
mod end_offsets;
mod former_leaders;
mod gate;
mod leadership;
mod ledger;
mod ledger_keeper;
mod report;
mod restarts;
mod schedule;
#[cfg(any(test, feature = "testkit"))]
pub mod testkit;

pub(crate) use self::broker_run::BrokerRun;
pub use self::end_offset_files::read_end_offset_file;
pub use self::end_offsets::EndOffsetRow;
pub use self::gate::{add_uncompared, check_request, check_retirement};
pub use self::leadership::LeadershipKeeper;
pub use self::ledger::{PermitRenewals, PermitRequest, RollLedger};
pub use self::ledger_keeper::LedgerKeeper;
pub use self::report::{list_lagging_brokers, report_roll, report_roll_leaving_out};
pub use self::restarts::RestartTracker;
pub use self::schedule::{RestartSchedule, schedule};
