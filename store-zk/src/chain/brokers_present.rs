//! Tracks whether any broker is in `/brokers/ids`. Change notifications are only needed if there is one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::task::JoinHandle;
use zk_session::{UnknownCause, WatchEvent, ZkCode, ZkError, ZkSession};
use znodes::znode::path;

/// Follows `/brokers/ids` for as long as its session lives. Reports brokers as present while the answer is unknown.
pub(super) struct BrokerPresenceWatch {
    present: Arc<AtomicBool>,
    watching: JoinHandle<()>,
}

impl BrokerPresenceWatch {
    pub(super) fn watch(session: Arc<dyn ZkSession>) -> Self {
        let present = Arc::new(AtomicBool::new(true));
        let watching = tokio::spawn(follow(session, Arc::clone(&present)));
        Self { present, watching }
    }

    /// Whether any broker is, or may be, registered.
    pub(super) fn get(&self) -> bool {
        self.present.load(Ordering::Relaxed)
    }
}

impl Drop for BrokerPresenceWatch {
    fn drop(&mut self) {
        self.watching.abort();
    }
}

async fn follow(session: Arc<dyn ZkSession>, present: Arc<AtomicBool>) {
    loop {
        let watch = match session.watch_children(path::BROKER_IDS).await {
            Ok((children, watch)) => {
                present.store(!children.names.is_empty(), Ordering::Relaxed);
                watch
            }
            Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => {
                present.store(false, Ordering::Relaxed);
                match session.watch_exists(path::BROKER_IDS).await {
                    Ok((None, watch)) => watch,
                    Ok((Some(_), _)) => continue,
                    Err(_) => break,
                }
            }
            Err(error) => {
                if error.cause() != Some(UnknownCause::Closed) {
                    tracing::debug!(%error, "the watch on /brokers/ids ended with its session");
                }
                break;
            }
        };
        if watch.await == WatchEvent::Ended {
            break;
        }
    }
    // Changes are no longer seen. An unnecessary notification does no harm, but a missing one leaves a broker with an
    // old config.
    present.store(true, Ordering::Relaxed);
}
