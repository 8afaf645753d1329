//! Simulates the brokers: one of them becomes the controller whenever there is none.

use std::sync::Arc;
use std::time::Duration;

use diagnostics::Failure;
use metadata_core::id::{NodeId, ZkControllerEpoch};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use zk_session::{CreateMode, SessionState, ZkAcl, ZkConnector, ZkError, ZkOp, ZkSession};
use znodes::znode::controller::{ControllerZnode, decode_epoch, encode_epoch};
use znodes::znode::path;

/// The pause after a failed attempt to be elected.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A broker in ZooKeeper mode that wants to be the controller, until this is dropped.
#[derive(Debug)]
pub(super) struct ControllerCandidate {
    election_task: JoinHandle<()>,
}

impl Drop for ControllerCandidate {
    fn drop(&mut self) {
        self.election_task.abort();
    }
}

impl ControllerCandidate {
    /// Makes this broker stand for election from now on.
    pub(super) async fn start_candidacy(broker: NodeId, connector: &dyn ZkConnector) -> Result<Self, Failure> {
        let session = connector.connect().await?;
        let election_task = tokio::spawn(async move {
            while *session.state().borrow() == SessionState::Connected {
                if let Err(error) = elect(broker, &session).await {
                    tracing::debug!(%error, "the broker was not elected");
                    sleep(RETRY_PAUSE).await;
                }
            }
        });
        Ok(Self { election_task })
    }
}

/// Takes one step of an election. If there is no controller, the broker registers as Kafka's brokers do: in one
/// transaction with the next epoch. Otherwise it handles a request for a preferred leader election, or waits for a
/// change.
async fn elect(broker: NodeId, session: &Arc<dyn ZkSession>) -> Result<(), ZkError> {
    let (controller, controller_changed) = session.watch_exists(path::CONTROLLER).await?;
    if let Some(controller) = controller {
        // A rollback creates this request, and waits for the broker that is the controller to delete it. So delete it
        // only if `/controller` is ephemeral: that of our own controller is persistent.
        let (request, request_changed) = session.watch_exists(path::PREFERRED_ELECTION).await?;
        if request.is_some() && controller.ephemeral_owner != 0 {
            return session.multi(vec![ZkOp::delete(path::PREFERRED_ELECTION, None)]).await.map(drop);
        }
        tokio::select! {
            _ = controller_changed => {}
            _ = request_changed => {}
        }
        return Ok(());
    }

    let epoch_znode = session.get_data(path::CONTROLLER_EPOCH).await?;
    let ZkControllerEpoch(epoch) = decode_epoch(&epoch_znode.data).unwrap_or_default();
    let data = ControllerZnode { id: broker, timestamp: None, kraft_epoch: None, passes_for_broker: false }.encode();
    let register =
        ZkOp::Create { path: path::CONTROLLER.to_owned(), data, acl: ZkAcl::world_all(), mode: CreateMode::Ephemeral };
    let next = encode_epoch(ZkControllerEpoch(epoch.saturating_add(1)));
    session.multi(vec![register, ZkOp::set_data(path::CONTROLLER_EPOCH, next, epoch_znode.stat.version)]).await?;
    Ok(())
}

#[cfg(test)]
mod on_the_fake {
    use zk_session::fake::FakeZooKeeper;

    use super::*;

    #[tokio::test]
    async fn a_broker_is_elected_whenever_there_is_no_controller() {
        let zookeeper = FakeZooKeeper::new();
        let create = |path, data: &'static str| ZkOp::create(path, data, ZkAcl::world_all());
        zookeeper.foreign(vec![create(path::CONTROLLER_EPOCH, "7"), create(path::CONTROLLER, "somebody")]).unwrap();
        let _candidate = ControllerCandidate::start_candidacy(NodeId(2), &zookeeper.connector()).await.unwrap();
        for epoch in ["8", "9"] {
            zookeeper.foreign(vec![ZkOp::delete(path::CONTROLLER, None)]).unwrap();
            while zookeeper.node(path::CONTROLLER).is_none() {
                tokio::task::yield_now().await;
            }
            let elected = ControllerZnode::decode(&zookeeper.node(path::CONTROLLER).unwrap().data).unwrap();
            assert_eq!((elected.id, elected.is_kraft()), (NodeId(2), false));
            assert_eq!(zookeeper.node(path::CONTROLLER_EPOCH).unwrap().data, epoch);
        }
    }
}
