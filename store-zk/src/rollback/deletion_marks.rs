//! Removes the marks in `/admin/delete_topics` that the brokers' controller must not carry out: see
//! [`RollbackPlan::marked_for_deletion`]. The write chain has made most marks harmless by renaming them, but not those
//! that were created while no controller was running.

use futures::future::try_join_all;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::rollback::RollbackPlan;
use zk_session::{ZkCode, ZkError, ZkOp, ZkSession};
use znodes::znode::path;

use crate::error::zk_error;

const TOPICS_IN_FLIGHT_MAX: usize = 100;

/// Removes each mark with a request of its own, because thousands of them would not fit into the multi that gives the
/// role back. If that multi fails afterwards, no harm is done, because we would not have deleted those topics anyway.
pub(super) async fn remove_marks(session: &dyn ZkSession, plan: &RollbackPlan) -> Result<()> {
    for topics in plan.marked_for_deletion.chunks(TOPICS_IN_FLIGHT_MAX) {
        // This is logged because an automatic rollback has no other way to tell the operator.
        tracing::warn!(?topics, "the requests to delete these topics are dropped");
        let marks = topics.iter().flat_map(|topic| [path::pending_deletion(topic), path::ignored_deletion(topic)]);
        try_join_all(marks.map(|mark| remove_mark(session, plan, mark))).await?;
    }
    Ok(())
}

async fn remove_mark(session: &dyn ZkSession, plan: &RollbackPlan, mark: String) -> Result<()> {
    let mut ops = Vec::new();
    if let Some(version) = plan.epoch_zk_version {
        ops.push(ZkOp::check(path::CONTROLLER_EPOCH, version));
    }
    ops.push(ZkOp::delete(&*mark, None));
    match session.multi(ops).await {
        Ok(_) | Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => Ok(()),
        Err(ZkError::Definite { code: ZkCode::NotEmpty, .. }) => Err(Error::not_applied(
            ErrorKind::Invalid,
            format!("{mark} can't be removed, because there are znodes below it: delete them"),
        )),
        Err(error) => Err(zk_error(&format!("removal of {mark}"), error)),
    }
}
