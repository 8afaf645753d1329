//! The child of `/controller` that keeps an operator from deleting that znode out of habit:
//! `docs/design/claim.md`. A claim creates this guard. It is removed by a rollback, and when the migration is
//! finalized.

use metadata_core::error::{Error, ErrorKind, Result};
use zk_session::ZkOp;
use znodes::znode::path;

use super::actor::{ChainActor, MultiContent};
use super::window::classify_failure;

/// The content, for an operator who wonders why `delete /controller` fails.
const NOTICE: &str = "KRaft controllers govern this cluster. Do not delete /controller: a broker would become a second \
                      controller, and messages could be lost. To go back, run zk2kraft rollback.";

/// The operation that creates the guard; `secure` is `zookeeper.set.acl`.
pub(super) fn create(secure: bool) -> ZkOp {
    ZkOp::create(path::CONTROLLER_GUARD, NOTICE, super::acl_of(path::CONTROLLER_GUARD, secure))
}

/// The operation that deletes the guard.
pub(super) fn delete() -> ZkOp {
    ZkOp::delete(path::CONTROLLER_GUARD, None)
}

/// How many times the removal is tried. Each attempt first checks whether the one before it was applied.
const ATTEMPTS_MAX: u32 = 5;

impl ChainActor {
    /// Removes the guard, so that a finalized migration leaves ZooKeeper as Kafka's own migration would.
    pub(super) async fn remove_guard(&mut self) -> Result<()> {
        for _ in 0..ATTEMPTS_MAX {
            self.barrier().await?;
            let outcome = match self.window.session().exists(path::CONTROLLER_GUARD).await {
                Ok(None) => return Ok(()),
                Ok(Some(_)) => {
                    let marker = self.window.confirmed().marker.clone();
                    self.window.issue(marker, vec![delete()], MultiContent { indices: Vec::new(), last: false });
                    self.window.wait_for_answer().await.map(drop)
                }
                Err(error) => Err(classify_failure(error)),
            };
            match outcome {
                Ok(()) => return Ok(()),
                Err(failure) => self.settle(failure).await,
            }
        }
        let message = format!("{} was not removed in {ATTEMPTS_MAX} attempts", path::CONTROLLER_GUARD);
        Err(Error::unknown(ErrorKind::Unavailable, message))
    }
}
