//! The cluster's ZooKeeper, as an operator sees it with `zookeeper-shell`.

use std::sync::Arc;

use diagnostics::Failure;
use serde_json::Value;
use zk_servers::proxy::FaultProxy;
use zk_servers::server::ZkServer;
use zk_session::config::{ZkClientConfig, ZkCredentials};
use zk_session::{ZkCode, ZkOp, ZkSession};

/// A real ZooKeeper. Brokers and controllers reach it through a [`ZooKeeperLink`] each.
pub struct TestZooKeeper {
    /// Its process.
    pub server: ZkServer,
    pub(super) chroot: String,
    pub(super) login: Option<ZkCredentials>,
}

impl TestZooKeeper {
    /// Its address, with the cluster's chroot.
    pub fn connect_string(&self) -> String {
        format!("{}{}", self.server.address(), self.chroot)
    }

    /// The settings of a client that has the brokers' rights.
    pub fn client_config(&self) -> Result<ZkClientConfig, Failure> {
        let mut config = ZkClientConfig::from_connect_string(&self.connect_string())?;
        config.sasl.clone_from(&self.login);
        Ok(config)
    }

    /// Opens a session for each request, so that none depends on an earlier fault.
    async fn open_session(&self) -> Result<Arc<dyn ZkSession>, Failure> {
        Ok(self.client_config()?.connector()?.connect().await?)
    }

    /// The JSON in a znode; `None` if there is no such znode, and null if its data is not JSON.
    pub async fn get(&self, path: &str) -> Result<Option<Value>, Failure> {
        match self.open_session().await?.get_data(path).await {
            Ok(node) => Ok(Some(serde_json::from_slice(&node.data).unwrap_or_default())),
            Err(error) if error.code() == Some(ZkCode::NoNode) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Whether ZooKeeper answers that the znode exists.
    pub async fn has(&self, path: &str) -> bool {
        matches!(self.get(path).await, Ok(Some(_)))
    }

    /// Whether ZooKeeper answers that the znode does not exist.
    pub async fn lacks(&self, path: &str) -> bool {
        matches!(self.get(path).await, Ok(None))
    }

    /// The names of a znode's children.
    pub async fn list_children(&self, path: &str) -> Result<Vec<String>, Failure> {
        Ok(self.open_session().await?.get_children(path).await?.names)
    }

    /// Applies all operations or none.
    pub async fn write(&self, operations: Vec<ZkOp>) -> Result<(), Failure> {
        Ok(self.open_session().await?.multi(operations).await.map(drop)?)
    }

    /// `deleteall /controller`.
    pub async fn delete_controller(&self) -> Result<(), Failure> {
        let children = self.list_children("/controller").await?;
        let paths = children.iter().map(|child| format!("/controller/{child}")).chain(["/controller".to_owned()]);
        self.write(paths.map(|path| ZkOp::delete(path, None)).collect()).await
    }

    /// The id in `/controller`, if there is one.
    pub async fn read_controller(&self) -> Option<i32> {
        self.get("/controller").await.ok()??["brokerid"].as_i64()?.try_into().ok()
    }

    /// Opens another way to this ZooKeeper.
    pub(crate) async fn open_link(&self) -> Result<ZooKeeperLink, Failure> {
        let proxy = FaultProxy::start(self.server.socket_address()).await;
        let proxy = proxy.map_err(|error| Failure::failed("can't start a proxy").because(&error))?;
        Ok(ZooKeeperLink { connect_string: format!("{}{}", proxy.address(), self.chroot), proxy })
    }
}

/// The network between ZooKeeper and one broker, or all controllers.
pub struct ZooKeeperLink {
    /// Delays, holds or drops what passes.
    pub proxy: FaultProxy,
    pub(super) connect_string: String,
}

impl ZooKeeperLink {
    /// Closes all connections, and refuses new ones.
    pub fn cut(&self) {
        self.proxy.set_refusing(true);
        self.proxy.cut_all();
    }

    /// Lets connections through again.
    pub fn heal(&self) {
        self.proxy.set_frozen(false);
        self.proxy.set_refusing(false);
    }
}
