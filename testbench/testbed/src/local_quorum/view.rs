//! The status of the controllers of a fleet.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use control_protocol::{ControlRequest, StatusReport, ask};
use metadata_core::id::NodeId;
use terminal::wording::name_state;
use tokio::time::timeout;

/// How long to wait for a controller's status.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks the controller of a data directory for its status.
pub async fn query_member(data_dir: &Path) -> MemberView {
    match timeout(STATUS_TIMEOUT, ask(data_dir, &ControlRequest::Status, |_| {})).await {
        Ok(Ok(Some(status))) => MemberView::Answers(Box::new(status)),
        Ok(Ok(None)) => MemberView::Silent("it is starting or stopping".to_owned()),
        Ok(Err(failure)) => MemberView::Silent(failure.to_string()),
        Err(_) => MemberView::Silent(format!("no answer within {} s", STATUS_TIMEOUT.as_secs())),
    }
}

/// The state of a controller.
#[derive(Debug, Clone)]
pub enum MemberView {
    /// It answers with its status.
    Answers(Box<StatusReport>),
    /// It runs, but does not answer; with the reason.
    Silent(String),
    /// It does not run.
    Absent,
}

impl MemberView {
    /// The state in words.
    pub fn describe(&self) -> String {
        match self {
            Self::Answers(status) => {
                let reason = status.reason.as_ref().map(|reason| format!(" ({})", reason.replace('\n', " ")));
                format!("{}{}", name_state(status), reason.unwrap_or_default())
            }
            Self::Silent(why) => why.clone(),
            Self::Absent => "does not run".to_owned(),
        }
    }
}

/// The state of all controllers.
#[derive(Debug, Clone)]
pub struct FleetView {
    /// The controllers, by id.
    pub members: BTreeMap<NodeId, MemberView>,
}

impl FleetView {
    /// The controllers that answer.
    pub fn answering(&self) -> impl Iterator<Item = (NodeId, &StatusReport)> {
        self.members.iter().filter_map(|(id, view)| match view {
            MemberView::Answers(status) => Some((*id, status.as_ref())),
            _ => None,
        })
    }

    /// The leader: of the controllers that report themselves as the leader, the one with the newest epoch.
    pub fn leader(&self) -> Option<(NodeId, &StatusReport)> {
        let leads = |(id, status): &(NodeId, &StatusReport)| {
            status.quorum.as_ref().is_some_and(|quorum| quorum.leader == Some(id.0))
        };
        self.answering().filter(leads).max_by_key(|(_, status)| status.quorum.as_ref().map(|quorum| quorum.epoch))
    }

    /// The leader, once it dual-writes and ZooKeeper lacks nothing.
    pub fn dual_writer(&self) -> Option<(NodeId, &StatusReport)> {
        self.leader().filter(|(_, status)| {
            status.driver_state == Some(migration::DriverState::DualWrite) && status.lag_records == Some(0)
        })
    }

    /// A line for each controller, for people.
    pub fn lines(&self) -> Vec<String> {
        let leader = self.leader().map(|(id, _)| id);
        let line = |(id, view): (&NodeId, &MemberView)| match view {
            MemberView::Answers(status) => {
                let quorum = status.quorum.as_ref();
                let role = match quorum {
                    Some(_) if leader == Some(*id) => "leads",
                    Some(quorum) if quorum.leader == Some(id.0) => "no longer leads, but has not noticed yet",
                    Some(quorum) if !quorum.voter => "does not vote",
                    _ => "follows",
                };
                let epoch = quorum.map_or(0, |quorum| quorum.epoch);
                let end = status.log_end_offset;
                let lag = match status.lag_records {
                    Some(lag) if leader == Some(*id) => format!(", ZooKeeper is {lag} records behind"),
                    _ => String::new(),
                };
                let word = if leader == Some(*id) || status.reason.is_some() {
                    format!(", {}", view.describe())
                } else {
                    String::new()
                };
                format!("controller {id} {role}{word}, epoch {epoch}, log ends at {end}{lag}")
            }
            other => format!("controller {id}: {}", other.describe()),
        };
        self.members.iter().map(line).collect()
    }
}
