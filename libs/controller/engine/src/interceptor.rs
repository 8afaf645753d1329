//! What a program that embeds a controller may put between it and its ports.

use std::sync::Arc;

use migration::MigrationPorts;
use migration::rollback::RollbackPorts;
use zk_session::ZkConnector;

/// Stands between a controller and its ports, for example to trace it, or to kill it at a chosen moment. A method that
/// is not overridden changes nothing.
pub trait PortInterceptor: Send + Sync {
    /// Wraps the connector to ZooKeeper.
    fn connector(&self, inner: Arc<dyn ZkConnector>) -> Arc<dyn ZkConnector> {
        inner
    }

    /// Wraps the ports of the migration.
    fn ports(&self, ports: MigrationPorts) -> MigrationPorts {
        ports
    }

    /// Wraps the ports of a rollback.
    fn rollback(&self, ports: RollbackPorts) -> RollbackPorts {
        ports
    }

    /// Answers a request for random changes; `None` if it makes none.
    #[cfg(feature = "test-requests")]
    fn make_random_changes<'a>(
        &self,
        _entrance: &'a crate::LogEntrance,
        _count: u64,
        _seed: u64,
        _reporter: &'a crate::ProgressReporter,
    ) -> Option<futures::future::BoxFuture<'a, Result<control_protocol::ChangeReport, diagnostics::Failure>>> {
        None
    }
}
