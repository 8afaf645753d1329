//! How verbs find the controllers.
//!
//! - [`members_in`] finds the data directories of several on this machine, and [`FleetView`] has what they report at their sockets.
//! - [`ControllersArgs`] finds the one that leads, on this machine or on others.

mod client;
mod directories;
mod leader;
mod log_comparison;
mod takeover;
mod view;

use std::path::Path;
use std::time::Duration;

use control_protocol::{ControlRequest, ask};
use tokio::time::timeout;

pub use self::client::{ControllerClient, ControllerTarget, ControllersArgs, RequestOutcome};
pub use self::directories::{FleetMember, data_dir, find_leader_dir, members_in, query_fleet};
pub use self::log_comparison::{LogAgreement, compare_logs};

pub use self::view::{FleetView, MemberView};

/// How long to wait for a controller's status.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks the controller of a data directory for its status.
pub async fn query_member(data_dir: &Path) -> MemberView {
    match timeout(STATUS_TIMEOUT, ask(data_dir, &ControlRequest::Status, |_| {})).await {
        Ok(Ok(Some(status))) => MemberView::Answers(Box::new(status)),
        Ok(Ok(None)) => MemberView::Silent("it is starting or stopping".to_owned()),
        Ok(Err(failure)) => MemberView::Silent(failure.to_string()),
        Err(_) => MemberView::Silent(format!("no answer within {} s", STATUS_TIMEOUT.as_secs())),
    }
}
