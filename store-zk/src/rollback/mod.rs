//! Gives the controller role back to the brokers: `docs/design/claim.md`. [`fencing::decide_rollback`] decides whether that
//! is allowed; this module reads the facts and writes the result in one multi.
//!
//! The multi sets `/controller_epoch` at the version that was read. It deletes `/migration` at its version,
//! `/controller` with its child, and the controllers' entries in `/brokers/ids`. So ZooKeeper has either all of it or
//! nothing, whatever crashes.
//!
//! Multis of the chain that are still in transit then fail, because they check the old version of `/controller_epoch`.
//! If an election comes first, it changes that version, and the rollback's multi fails instead.

mod deletion_marks;
mod misplaced_topics;
mod partitions;
mod restarts;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use fencing::{RollbackDecision, decide_rollback};
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::ZkControllerEpoch;
use metadata_core::image::MetadataImage;
use metadata_core::rollback::{
    ActiveZkController, ControllerRole, OwnLogState, PartitionSurvey, RollbackPlan, RollbackStartState, ZnodeBackup,
};
use zk_session::{NodeData, ZkCode, ZkError, ZkOp, ZkSession};
use znodes::znode::controller::encode_epoch;
use znodes::znode::path;

use self::deletion_marks::remove_marks;
use self::partitions::survey_partitions;
use self::restarts::{list_registered_controllers, read_registrations};
use crate::chain::claim::{ClaimZnodes, observe, read_claim_znodes};
use crate::error::zk_error;
use crate::restore_detection::RestoredZooKeeper;
use crate::store::ZkStore;

/// How many times the znodes are read again because something changed meanwhile.
const READ_ATTEMPTS_MAX: u32 = 5;

/// `/controller_epoch`, `/controller` and `/migration` at one moment, both decoded and raw.
struct ObservedZnodes {
    observed: ClaimZnodes,
    raw: BTreeMap<&'static str, NodeData>,
}

/// Reads the three znodes after a barrier, so that the result is up to date. The barrier is a multi that checks
/// `/controller_epoch`, or only a `sync` if that znode does not exist.
async fn read_behind_barrier(session: &Arc<dyn ZkSession>) -> Result<ObservedZnodes> {
    session.sync(path::CONTROLLER_EPOCH).await.map_err(|error| zk_error("sync before the rollback", error))?;
    for _ in 0..READ_ATTEMPTS_MAX {
        if let Some(epoch) = observe(session).await?.controller_epoch {
            match session.multi(vec![ZkOp::check(path::CONTROLLER_EPOCH, epoch.zk_version)]).await {
                Ok(_) => {}
                Err(ZkError::Definite { code: ZkCode::BadVersion | ZkCode::NoNode, .. }) => continue,
                Err(error) => return Err(zk_error("barrier before the rollback", error)),
            }
        }

        let mut raw = read_claim_znodes(session).await?;
        if raw.get(path::CONTROLLER).is_some_and(|controller| controller.stat.num_children > 0) {
            match session.get_data(path::CONTROLLER_GUARD).await {
                Ok(guard) => drop(raw.insert(path::CONTROLLER_GUARD, guard)),
                Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => {}
                Err(error) => return Err(zk_error("read of the child of /controller", error)),
            }
        }
        return Ok(ObservedZnodes { observed: ClaimZnodes::of(&raw)?, raw });
    }
    Err(Error::not_applied(
        ErrorKind::Unavailable,
        format!("/controller_epoch kept changing during {READ_ATTEMPTS_MAX} attempts to read it; try again"),
    ))
}

impl ObservedZnodes {
    fn znode_backup(&self, path: &str) -> Option<ZnodeBackup> {
        let NodeData { data, stat } = self.raw.get(path)?;
        Some(ZnodeBackup {
            path: path.to_owned(),
            data: data.to_vec(),
            zk_version: stat.version,
            czxid: stat.czxid,
            mzxid: stat.mzxid,
            ctime_ms: stat.ctime_ms,
            mtime_ms: stat.mtime_ms,
            ephemeral_owner: stat.ephemeral_owner,
        })
    }

    /// The zxid of our first claim, which is the one that created the marker. `None` if the marker is missing or was
    /// recreated.
    fn first_claim_zxid(&self) -> Option<i64> {
        let (marker, _) = self.observed.marker.as_ref()?;
        if marker.chain.as_ref().is_some_and(|chain| chain.recreated) {
            return None;
        }
        self.raw.get(path::MIGRATION).map(|znode| znode.stat.czxid)
    }

    fn plan(&self, decision: RollbackDecision, partitions: PartitionSurvey) -> RollbackPlan {
        let RollbackDecision { start_state, raise, delete_controller, delete_marker, unfinished } = decision;
        let mut deleted = Vec::new();
        if delete_marker.is_some() {
            deleted.extend(self.znode_backup(path::MIGRATION));
        }
        if delete_controller.is_some() {
            deleted.extend(self.znode_backup(path::CONTROLLER_GUARD));
            deleted.extend(self.znode_backup(path::CONTROLLER));
        }
        RollbackPlan {
            start_state,
            raise,
            epoch_zk_version: self.observed.controller_epoch.map(|epoch| epoch.zk_version),
            deleted,
            epoch_znode: self.znode_backup(path::CONTROLLER_EPOCH),
            unfinished,
            position: self.observed.marker.as_ref().map(|(marker, _)| marker.position),
            partitions,
            restarts: Vec::new(),
            marked_for_deletion: Vec::new(),
        }
    }
}

/// The multi of a plan. The op on `/controller_epoch` comes first, so that a conflict with a newer controller is
/// reported as such.
fn rollback_ops(plan: &RollbackPlan) -> Vec<ZkOp> {
    let mut ops = Vec::new();
    if let Some(raise) = &plan.raise {
        ops.push(ZkOp::set_data(path::CONTROLLER_EPOCH, encode_epoch(raise.raised), raise.zk_version));
    } else if let Some(version) = plan.epoch_zk_version {
        ops.push(ZkOp::check(path::CONTROLLER_EPOCH, version));
    }
    for znode in &plan.deleted {
        ops.push(ZkOp::delete(znode.path.as_str(), znode.zk_version));
    }
    ops
}

impl ZkStore {
    /// Whether ZooKeeper has this quorum's marker, or a KRaft controller without any marker, which may be ours. Unlike
    /// a plan, this needs no log, so a member without a majority can find out that a rollback was finished.
    ///
    /// # Errors
    /// `Unavailable`, `Unauthorized`; `Invalid` if a znode can't be parsed.
    #[doc(hidden)]
    pub async fn has_trace_of_quorum(&self) -> Result<bool> {
        let ClaimZnodes { marker, controller, .. } = read_behind_barrier(&self.ensure_session().await?).await?.observed;
        let Some((marker, _)) = marker else {
            return Ok(controller.is_some_and(|controller| controller.kraft_epoch.is_some()));
        };
        Ok(marker.chain.is_some_and(|chain| chain.quorum == self.options().quorum.identity()))
    }
}

#[async_trait]
impl ControllerRole for ZkStore {
    async fn plan_rollback(&self, log_state: &OwnLogState, image: &MetadataImage) -> Result<RollbackPlan> {
        let session = self.ensure_session().await?;
        // Read the partition states first. While we hold the role only we write them, so the plan still describes what
        // will be stored.
        session.sync(path::TOPICS).await.map_err(|error| zk_error("sync before the rollback", error))?;
        let reader = self.open_reader().await?;
        let (partitions, isrs) = survey_partitions(&reader, image).await?;
        let undeleted = self.list_undeleted_topics(image).await?;
        let found = read_behind_barrier(&session).await?;

        let quorum = self.options().quorum.identity();
        let voters = self.options().quorum.voters();
        let facts = found.observed.to_facts();
        let decision = decide_rollback(&facts, partitions.epoch_max, log_state, &quorum, &voters)?;
        if decision.start_state == RollbackStartState::Migrating && found.observed.is_marked_restored() {
            let message = "after a rollback ZooKeeper's old settings would apply for good";
            return Err(Error::not_applied(ErrorKind::Invalid, message).with_source(RestoredZooKeeper));
        }
        let restarts = match decision.delete_controller {
            // The brokers come last, because one may return while the states are read.
            Some(_) => isrs.restarts(&read_registrations(&reader).await?, found.first_claim_zxid()),
            // Nothing keeps the brokers from electing a controller, so a refusal would protect nothing.
            None => Vec::new(),
        };

        // Deletion marks are removed only if our controllers have served the topics. In the other states they served no
        // client, or the marks are requests to another controller.
        let was_served =
            matches!(decision.start_state, RollbackStartState::Migrating | RollbackStartState::ControllerLeft);
        let marked_for_deletion = if was_served { undeleted.into_iter().collect() } else { Vec::new() };
        Ok(RollbackPlan { restarts, marked_for_deletion, ..found.plan(decision, partitions) })
    }

    async fn roll_back(&self, plan: &RollbackPlan) -> Result<()> {
        if let Some(reason) = &plan.unfinished {
            return Err(Error::not_applied(
                ErrorKind::Conflict,
                format!("a change may be only partly written to ZooKeeper: {reason}"),
            ));
        }
        if !plan.has_writes() {
            return Ok(());
        }
        let session = self.ensure_session().await?;
        remove_marks(&*session, plan).await?;

        // The controllers' entries in `/brokers/ids` are deleted in the same multi as the role, because until then
        // brokers of 2.8 need them for a controlled shutdown. If an entry disappears with its session meanwhile, the
        // multi fails with an ordinary conflict.
        let entries = list_registered_controllers(&self.open_reader().await?).await?;
        let mut ops = rollback_ops(plan);
        ops.extend(entries.into_iter().map(|id| ZkOp::delete(path::broker(id), None)));
        session.multi(ops).await.map(drop).map_err(|error| zk_error("the multi that gives the role back", error))
    }

    async fn read_active_controller(&self) -> Result<ActiveZkController> {
        let session = self.ensure_session().await?;
        session.sync(path::CONTROLLER).await.map_err(|error| zk_error("sync before reading /controller", error))?;
        let ClaimZnodes { controller_epoch, controller, marker, .. } = observe(&session).await?;
        Ok(ActiveZkController {
            controller: controller.map(|holder| (holder.id, holder.kraft_epoch)),
            epoch: controller_epoch.map(|observed| observed.epoch),
            marker: marker.is_some(),
            brokers: read_registrations(&self.open_reader().await?).await?.into_keys().collect(),
        })
    }

    async fn read_partition_epoch_max(&self) -> Result<Option<ZkControllerEpoch>> {
        let session = self.ensure_session().await?;
        session
            .sync(path::TOPICS)
            .await
            .map_err(|error| zk_error("sync before reading the partition states", error))?;
        let (partitions, _) = survey_partitions(&self.open_reader().await?, &MetadataImage::empty()).await?;
        Ok(partitions.epoch_max)
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::ZkVersion;
    use metadata_core::rollback::RaisedEpoch;

    use super::*;

    #[test]
    fn the_multi_checks_or_sets_the_epoch_before_it_deletes() {
        let entry = |path: &str, version| ZnodeBackup {
            path: path.to_owned(),
            data: Vec::new(),
            zk_version: ZkVersion(version),
            czxid: 0,
            mzxid: 0,
            ctime_ms: 0,
            mtime_ms: 0,
            ephemeral_owner: 0,
        };
        let raise =
            RaisedEpoch { present: ZkControllerEpoch(7), zk_version: ZkVersion(9), raised: ZkControllerEpoch(8) };
        let plan = RollbackPlan {
            start_state: RollbackStartState::Migrating,
            raise: Some(raise),
            epoch_zk_version: Some(ZkVersion(9)),
            deleted: vec![entry("/migration", 33), entry("/controller", 0)],
            epoch_znode: None,
            unfinished: None,
            position: None,
            partitions: PartitionSurvey::default(),
            restarts: Vec::new(),
            marked_for_deletion: Vec::new(),
        };
        let deletions = [ZkOp::delete("/migration", ZkVersion(33)), ZkOp::delete("/controller", ZkVersion(0))].to_vec();
        let set = ZkOp::set_data("/controller_epoch", "8", ZkVersion(9));
        assert_eq!(rollback_ops(&plan), [vec![set], deletions.clone()].concat());
        let plan = RollbackPlan { raise: None, ..plan };
        assert_eq!(rollback_ops(&plan), [vec![ZkOp::check("/controller_epoch", ZkVersion(9))], deletions].concat());
    }
}
