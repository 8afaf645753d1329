//! Finds the controllers in a folder on this machine, and asks their leader.

use std::path::{Path, PathBuf};

use control_protocol::{ControlRequest, HealthReport, ask};
use data_directory::data_dir::{describe_holder, not_running};
use data_directory::on_disk::LogOnDisk;
use diagnostics::Failure;
use metadata_core::id::NodeId;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::view::STATUS_TIMEOUT;

/// The data directory of a fleet's controller.
pub fn data_dir(folder: &Path, id: NodeId) -> PathBuf {
    folder.join(id.to_string())
}

/// A controller of a fleet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FleetMember {
    /// The controller's id.
    pub id: NodeId,
    /// The controller's data directory.
    pub data_dir: PathBuf,
}

/// The controllers whose data directories lie in `folder`, by id; none if it is a data directory itself, or holds none.
pub fn members_in(folder: &Path) -> Vec<FleetMember> {
    if folder.join("meta.properties").exists() {
        return Vec::new();
    }
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let member = |entry: std::fs::DirEntry| {
        let name = entry.file_name();
        let id = name.to_str()?.parse().ok().map(NodeId)?;
        let data_dir = entry.path();
        data_dir.join("meta.properties").exists().then_some(FleetMember { id, data_dir })
    };
    let mut members: Vec<_> = entries.filter_map(member).collect();
    members.sort_unstable_by_key(|member| member.id);
    members
}

/// Sends a request to the leader of the controllers in `folder`, which may also be the data directory of one.
///
/// # Errors
/// No controller runs or leads there; or the leader's own failure.
pub async fn ask_leader<T: DeserializeOwned>(folder: &Path, request: &ControlRequest) -> Result<T, Failure> {
    let leader = find_leader_dir(folder).await?;
    ask(&leader, request, |_| {}).await?.ok_or_else(|| not_running(&leader))
}

/// The data directory to ask: that of the leader, if `path` is the folder of a fleet, otherwise `path` itself.
///
/// # Errors
/// Several controllers have their directories there, and none of those that run leads.
pub async fn find_leader_dir(path: &Path) -> Result<PathBuf, Failure> {
    let members = members_in(path);
    if members.is_empty() {
        return Ok(path.to_owned());
    }
    let mut reasons = Vec::new();
    let mut running = false;
    for member in &members {
        // A whole status would cost the leader a walk over all topics and configs.
        let health =
            timeout(STATUS_TIMEOUT, ask::<HealthReport>(&member.data_dir, &ControlRequest::Health, |_| {})).await;
        let why = match &health {
            Ok(Ok(Some(health))) if health.leader == Some(member.id.0) => return Ok(member.data_dir.clone()),
            Ok(Ok(Some(_))) => "does not lead".to_owned(),
            Ok(Err(failure)) => format!("can't be asked: {failure}"),
            Ok(Ok(None)) | Err(_) => "does not answer".to_owned(),
        };
        running |= matches!(health, Ok(Ok(Some(_)))) || describe_holder(&member.data_dir).is_some();
        reasons.push(format!("controller {} {why}", member.id));
    }
    if !running {
        return Ok(longest_log(members));
    }
    Err(Failure::blocked(format!("no controller in {} leads", path.display()))
        .whys(reasons)
        .next("start the missing controllers, or wait for an election"))
}

/// The directory with the longest log, for when no controller runs. If any log has all acknowledged records, it is this
/// one.
fn longest_log(members: Vec<FleetMember>) -> PathBuf {
    let end = |member: &FleetMember| LogOnDisk::read(&member.data_dir, None).map(|log| log.end).unwrap_or_default();
    members
        .into_iter()
        .max_by_key(|member| (end(member).epoch, end(member).end_offset))
        .map(|member| member.data_dir)
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_fleet_is_found_by_its_directories() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(members_in(folder.path()), []);
        assert_eq!(find_leader_dir(folder.path()).await.unwrap(), folder.path());
        for name in ["3001", "3000", "other-3002"] {
            std::fs::create_dir(folder.path().join(name)).unwrap();
            std::fs::write(folder.path().join(name).join("meta.properties"), "").unwrap();
        }
        std::fs::create_dir(folder.path().join("3003")).unwrap();
        let ids: Vec<_> = members_in(folder.path()).into_iter().map(|member| member.id.0).collect();
        assert_eq!(ids, [3000, 3001]);
        // No controller runs, so any of them will do.
        assert!(find_leader_dir(folder.path()).await.unwrap().starts_with(folder.path()));

        let one = folder.path().join("3000");
        assert_eq!(find_leader_dir(&one).await.unwrap(), one);
    }
}
