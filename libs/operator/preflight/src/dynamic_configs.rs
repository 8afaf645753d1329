//! Reads the brokers' dynamic configs for `init`.

use std::collections::BTreeMap;

use controller_engine::inspect_cluster;
use diagnostics::{CHECK_CREDENTIALS, Failure};
use znodes::znode::path;

use crate::ZooKeeperTarget;

/// The dynamic configs of all brokers as ZooKeeper has them, with passwords still encrypted.
///
/// # Errors
/// As [`inspect_cluster`], or one of these znodes is not JSON.
pub(crate) async fn read_dynamic_configs(zookeeper: &ZooKeeperTarget) -> Result<Vec<(String, String)>, Failure> {
    #[derive(Default, serde::Deserialize)]
    struct ConfigContent {
        config: BTreeMap<String, String>,
    }
    let explain_error = |error| {
        Failure::failed("the brokers' dynamic configs can't be read").why(format!("{error}")).next(CHECK_CREDENTIALS)
    };

    // This is only called for its errors, which explain a wrong address, chroot or login.
    inspect_cluster(zookeeper.connector.as_ref()).await?;

    let session = zookeeper.connector.connect().await?;
    let mut all = Vec::new();
    for name in session.get_children(path::BROKER_CONFIGS).await.map_err(explain_error)?.names {
        let path = path::broker_config(&name);
        let data = session.get_data(&path).await.map_err(explain_error)?.data;
        let znode = if data.is_empty() { Ok(ConfigContent::default()) } else { serde_json::from_slice(&data) };
        all.extend(
            znode.map_err(|_| Failure::failed(format!("{path} can't be read")).next("run `zk2kraft check`"))?.config,
        );
    }
    if let Err(error) = session.close().await {
        tracing::debug!("can't close the ZooKeeper session: {error}");
    }
    Ok(all)
}
