//! Puts parts of a backup back into ZooKeeper.

use std::path::PathBuf;

use diagnostics::Failure;
use preflight::{ZooKeeperTarget, backup};
use store_zk::backup::{RestorePlan, plan_restore};
use znodes::backup::ZkBackup;
use znodes::znode::controller::ControllerZnode;
use znodes::znode::path::{self, ZnodeKind};

/// What to put back.
#[derive(Debug, Clone)]
pub struct RestoreRequest {
    /// The backup.
    pub backup_file: PathBuf,
    /// The znodes, each with everything below it. An existing one is replaced only if its exact path is here.
    pub paths: Vec<String>,
    /// Whether to write although brokers are alive.
    pub despite_brokers: bool,
}

/// Compares the backup with ZooKeeper, and decides what to write. Writes nothing.
///
/// # Errors
/// Blocked, with every reason against writing; the backup lacks a path; or either side can't be read.
pub async fn plan_restoration(request: &RestoreRequest, zookeeper: &ZooKeeperTarget) -> Result<RestorePlan, Failure> {
    let backed_up = backup::open(&request.backup_file)?;
    let present = backup::read_without_access_lists(zookeeper).await?;
    let blocked = list_blockers(&backed_up, &present, request.despite_brokers);
    if !blocked.is_empty() {
        let mut failure = Failure::blocked("nothing was restored");
        for (reason, next_step) in blocked {
            failure = failure.why(reason).next(next_step);
        }
        return Err(failure);
    }

    let paths: Vec<_> = request.paths.iter().map(|path| format!("/{}", path.trim_matches('/'))).collect();
    if let Some(unknown) = paths.iter().find(|path| *path != "/" && !backed_up.znodes.contains_key(*path)) {
        return Err(Failure::failed(format!("{} has no {unknown}", request.backup_file.display()))
            .next("look for the path in that file, which has one znode per line"));
    }
    Ok(plan_restore(&backed_up, &present, &paths))
}

/// Writes what was planned.
///
/// # Errors
/// ZooKeeper can't be reached, or refuses a write. A new plan then contains the remaining writes.
pub async fn restore(plan: RestorePlan, zookeeper: &ZooKeeperTarget) -> Result<(), Failure> {
    let session = zookeeper.connector.connect().await?;
    plan.carry_out(session.as_ref()).await.map_err(|error| {
        Failure::from(error)
            .while_doing("not all znodes were restored")
            .next("run the same command again: it does the rest")
    })?;
    if let Err(error) = session.close().await {
        tracing::debug!("the session of a restoration was not closed: {error}");
    }
    Ok(())
}

/// The reasons against writing, each with what to do about it.
fn list_blockers(backed_up: &ZkBackup, present: &ZkBackup, despite_brokers: bool) -> Vec<(String, &'static str)> {
    let mut reasons = Vec::new();
    if backed_up.origin.without_secrets {
        let reason =
            "the file has no secrets, because it was written with --without-secrets: users could not authenticate";
        reasons.push((reason.to_owned(), "name a backup that was written without that flag"));
    }

    let cluster = |backup: &ZkBackup| backup.znodes.get(path::CLUSTER_ID).map(|znode| znode.data.clone());
    if let Some(backed_up_id) = cluster(backed_up)
        && let Some(present_id) = cluster(present)
        && backed_up_id != present_id
    {
        let reason = "the file belongs to another cluster: /cluster/id differs";
        reasons.push((reason.to_owned(), "check --from and --zookeeper"));
    }

    let holder = present.znodes.get(path::CONTROLLER).and_then(|znode| ControllerZnode::decode(&znode.data).ok());
    if let Some(holder) = holder.filter(ControllerZnode::is_kraft) {
        let reason = format!("KRaft controller {} is active, and its log decides what ZooKeeper contains", holder.id);
        reasons.push((
            reason,
            "make the change with Kafka's own tools; `tool verify --repair` makes ZooKeeper equal to the log",
        ));
    }

    let alive: Vec<_> = present
        .znodes
        .iter()
        .filter_map(|(path, znode)| match ZnodeKind::of(path) {
            ZnodeKind::BrokerId(id) if znode.ephemeral => Some(id),
            _ => None,
        })
        .collect();
    if !alive.is_empty() && !despite_brokers {
        reasons.push((
            format!("brokers {} are alive, and work with the metadata that they have in memory", alive.join(", ")),
            "stop the brokers first, or use Kafka's own tools; use --despite-brokers if you will restart them afterwards",
        ));
    }
    reasons
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_written_under_a_cluster_that_works_or_is_another() {
        let kept = ZkBackup::parse(include_str!("../../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl")).unwrap();
        let stopped = ZkBackup {
            znodes: kept
                .znodes
                .iter()
                .filter(|(_, znode)| !znode.ephemeral)
                .map(|(path, znode)| (path.clone(), znode.clone()))
                .collect(),
            ..kept.clone()
        };
        assert_eq!(list_blockers(&kept, &stopped, false), []);
        assert_eq!(list_blockers(&kept, &kept, true), []);
        assert!(list_blockers(&kept, &kept, false)[0].0.contains("are alive"));
        let told = |backup: ZkBackup| list_blockers(&kept, &backup, true).remove(0).0;
        let mut governed = kept.clone();
        governed.znodes.get_mut(path::CONTROLLER).unwrap().data =
            r#"{"version":2,"brokerid":3000,"timestamp":"1","kraftControllerEpoch":4}"#.into();
        assert!(told(governed).contains("KRaft controller 3000"));
        let mut other = kept.clone();
        other.znodes.get_mut(path::CLUSTER_ID).unwrap().data = r#"{"version":"1","id":"x"}"#.into();
        assert!(told(other).contains("another cluster"));
        assert!(list_blockers(&kept.clone().without_secrets(), &stopped, false)[0].0.contains("no secrets"));
    }
}
