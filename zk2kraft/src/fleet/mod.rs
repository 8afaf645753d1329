//! How verbs find the controllers.
//!
//! - [`members_in`] finds the data directories of several on this machine, and [`FleetView`] has what they report at their sockets.
//! - [`ControllersArgs`] finds the one that leads, on this machine or on others.

mod agree;
mod place;
mod reach;
mod takeover;
mod view;

use std::path::Path;
use std::time::Duration;

use controller::control::{Request, ask};
use tokio::time::timeout;

pub use self::agree::{Agreement, logs_agree};
pub use self::place::{FleetMember, data_dir, leader_dir, look_in, members_in};
pub use self::reach::{Asked, Controllers, ControllersArgs, Place};
pub(crate) use self::takeover::describe_warnings;
pub use self::view::{FleetView, MemberView};

/// How long to wait for a controller's status.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// Asks the controller of a data directory for its status.
pub async fn look_at(data_dir: &Path) -> MemberView {
    match timeout(ANSWER_WITHIN, ask(data_dir, &Request::Status, |_| {})).await {
        Ok(Ok(Some(status))) => MemberView::Answers(Box::new(status)),
        Ok(Ok(None)) => MemberView::Silent("it is starting or stopping".to_owned()),
        Ok(Err(failure)) => MemberView::Silent(failure.to_string()),
        Err(_) => MemberView::Silent(format!("no answer within {} s", ANSWER_WITHIN.as_secs())),
    }
}
