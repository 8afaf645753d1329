//! Removes old change notifications, as brokers do (Kafka: `ZkNodeChangeNotificationListener`): 15 minutes after their
//! creation. Once no broker runs in ZooKeeper mode, only this module does it.

use std::sync::Arc;
use std::time::Duration;

use zk_session::{ReadOutcome, ZkCode, ZkError, ZkOp, ZkRead};
use znodes::znode::path;

use super::actor::ChainActor;
use super::batch::OPS_PER_MULTI_MAX;

/// How long a notification is kept (Kafka: `CHANGE_EXPIRATION_MS`).
const KEPT_FOR_MS: i64 = 15 * 60 * 1000;

/// How often old notifications are removed.
pub(super) const SWEEP_EVERY: Duration = Duration::from_secs(5 * 60);

/// The parents of the notifications.
pub(super) const ROOTS: [&str; 4] =
    [path::CONFIG_CHANGES, path::ACL_CHANGES, path::EXTENDED_ACL_CHANGES, path::TOKEN_CHANGES];

impl ChainActor {
    /// Removes old notifications by separate multis, which leave position, batch and op as they are. Runs only while
    /// nothing else is in progress.
    pub(super) async fn sweep_notifications(&mut self) {
        for root in ROOTS {
            // Checked for each root, because a write that has failed may have ended in a new claim.
            if !self.is_in_sync() || !self.queue.is_empty() {
                return;
            }
            let expired = match self.list_expired_below(root).await {
                Ok(expired) => expired,
                Err(error) => {
                    tracing::debug!(%error, root, "notifications can't be listed now");
                    return;
                }
            };
            for chunk in expired.chunks(OPS_PER_MULTI_MAX) {
                // A broker may have removed one first. The rest is removed next time.
                match self.write_alone(chunk.iter().map(|path| ZkOp::delete(path, None)).collect()).await {
                    Ok(true) => {}
                    Ok(false) => break,
                    Err(_) => return,
                }
            }
        }
    }

    async fn list_expired_below(&mut self, root: &str) -> Result<Vec<String>, ZkError> {
        let session = Arc::clone(self.window.session());
        let names = match session.get_children(root).await {
            Ok(children) => children.names,
            Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };
        let now = (self.options.now)().0;
        let mut expired = Vec::new();
        for chunk in names.chunks(crate::read::READS_PER_REQUEST) {
            let paths: Vec<String> = chunk.iter().map(|name| format!("{root}/{name}")).collect();
            let outcomes = session.multi_read(paths.iter().cloned().map(ZkRead::Data).collect()).await?;
            expired.extend(paths.into_iter().zip(outcomes).filter_map(|(path, outcome)| match outcome {
                ReadOutcome::Data(node) if now.saturating_sub(node.stat.ctime_ms) > KEPT_FOR_MS => Some(path),
                _ => None,
            }));
        }
        Ok(expired)
    }
}
