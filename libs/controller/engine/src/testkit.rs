//! The readers of a controller's private files, for the tests of what earlier releases have stored.

use std::path::Path;

use diagnostics::Failure;
use kafka_config::kraft_mode::TargetRelease;
use store_kraft::StandingOrder;
pub use store_kraft::testkit::{StoppedLog, StoredQuorum, open_stopped_log};

use crate::ClientRequestCounts;
use crate::report::client_requests::ClientRequestCounter;
use crate::takeover_order::StoredOrder;

/// What a controller understands of a stored order to take over.
///
/// # Errors
/// It can't be read.
pub fn read_takeover_order(order: &StandingOrder) -> Result<serde_json::Value, Failure> {
    serde_json::to_value(StoredOrder::parse(order)?).map_err(Failure::from_error)
}

/// The counts with which a controller starts, if `folder` has its Raft log.
///
/// # Errors
/// They can't be read.
pub fn read_client_requests(folder: &Path) -> Result<ClientRequestCounts, Failure> {
    let counter = ClientRequestCounter::load(folder, TargetRelease::Kafka4);
    match counter.describe_unreadable_file() {
        Some(warning) => Err(Failure::failed(warning)),
        None => Ok(counter.read()),
    }
}
