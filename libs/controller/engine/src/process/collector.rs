//! A controller's metrics in the registry of the program that embeds it.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Weak};

use futures::FutureExt as _;
use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::Controller;
use super::metrics::MetricsReader;
use crate::monitoring::family::encode_families;

/// Stands for the program's scrapers among those that a hand-over waits for. No real client has this address.
const EMBEDDING_PROGRAM: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// The metrics of `/metrics`, for a [`Registry`](prometheus_client::registry::Registry). Register a clone before the
/// controller starts, and [`bind`](Self::bind) it afterwards. There are no metrics until then, or after the controller
/// has stopped.
///
/// Rates cover at least the last half minute, and reach back to an earlier scrape.
#[derive(Debug, Clone, Default)]
pub struct ControllerCollector {
    bound: Arc<Mutex<Option<BoundController>>>,
}

type BoundController = (Weak<Controller>, Arc<MetricsReader>);

impl ControllerCollector {
    /// Makes all clones show this controller, instead of any earlier one. They don't keep it alive.
    pub fn bind(&self, controller: &Arc<Controller>) {
        let reader = Arc::new(MetricsReader::new(controller));
        *self.bound.lock() = Some((Arc::downgrade(controller), reader));
    }
}

impl Collector for ControllerCollector {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some((controller, reader)) = self.bound.lock().clone() else { return Ok(()) };
        let Some(controller) = controller.upgrade() else { return Ok(()) };
        // The last values of a stopped controller would say that it is active.
        if let Some(Err(_)) = controller.log.wait_for_leadership(None).now_or_never() {
            return Ok(());
        }
        reader.sample(&controller);
        encode_families(&reader.scrape(&controller, EMBEDDING_PROGRAM), encoder)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use data_directory::data_dir::DataDir;
    use kafka_config::Properties;
    use metadata_core::error::ErrorKind;
    use metadata_core::hooks::{Change, Requester, Veto};
    use metadata_core::id::NodeId;
    use metadata_core::metadata_version::MetadataVersion;
    use migration::DriverState;
    use prometheus_client::encoding::prometheus_text;
    use prometheus_client::registry::Registry;
    use tokio::time::timeout;
    use zk_session::config::ZkSettings;
    use zk_session::fake::FakeZooKeeper;
    use znodes::backup::ZkBackup;

    use super::*;
    use crate::ControllerOptions;
    use crate::change::MetadataChange;

    const PATIENCE: Duration = Duration::from_secs(120);

    /// A controller in dual-write with a ZooKeeper in memory. Its policy vetoes the topic `forbidden`, if the controller itself asks.
    async fn start(folder: &Path) -> Arc<Controller> {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl");
        let backup = ZkBackup::parse(&std::fs::read_to_string(file).unwrap()).unwrap();
        let connector = FakeZooKeeper::holding(&backup).connector().as_superuser();
        let properties = Properties::new()
            .with("zookeeper.connect", "localhost:2181")
            .with("password.encoder.secret", "encoders-secret");
        let settings = ZkSettings::from_properties(&properties, &|_| Ok(String::new())).unwrap();
        let cluster_id = crate::inspect_cluster(&connector).await.unwrap().cluster_id;
        let data_dir = DataDir::prepare(folder, NodeId(3000), &cluster_id, MetadataVersion::LATEST_PRODUCTION).unwrap();
        let mut options =
            ControllerOptions { unserved_brokers: true, ..ControllerOptions::new(Arc::new(connector), settings) };
        options.hooks.add_policy(Arc::new(|change: &Change, user: &Requester| match change {
            Change::CreateTopic(topic) if topic.name() == "forbidden" && user.is_controller() => {
                Err(Veto::new(format!("not for {user}")))
            }
            _ => Ok(()),
        }));
        let controller = Controller::start(options, data_dir).await.unwrap();
        let mut status = controller.watch();
        timeout(PATIENCE, status.wait_for(|status| status.state == DriverState::DualWrite)).await.unwrap().unwrap();
        Arc::new(controller)
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_registry_has_the_metrics_while_the_controller_runs() {
        let collector = ControllerCollector::default();
        let mut registry = Registry::default();
        registry.register_collector(Box::new(collector.clone()));
        let scrape = || {
            let mut text = String::new();
            prometheus_text::encode(&mut text, &registry).unwrap();
            text
        };
        assert_eq!(scrape(), "");

        let folder = tempfile::tempdir().unwrap();
        let controller = start(&folder.path().join("c")).await;
        collector.bind(&controller);
        assert_eq!(Arc::strong_count(&controller), 1);
        let text = scrape();
        for part in
            ["\nzk2kraft_driver_state{state=\"DUAL_WRITE\"} 1", "\nkafka_server_raftmetrics_append_records_rate "]
        {
            assert!(text.contains(part), "{part}: {text}");
        }
        controller.stop().await.unwrap();
        assert_eq!(scrape(), "");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_feed_has_the_copy_and_what_the_policy_has_approved_and_ends_with_the_controller() {
        let folder = tempfile::tempdir().unwrap();
        let controller = start(&folder.path().join("c")).await;
        let copied = controller.image().topics().len();
        let create = |name: &str| MetadataChange::CreateTopic {
            name: name.to_owned(),
            partitions: 1,
            replication_factor: 1,
            configs: Default::default(),
        };
        assert!(controller.change(&create("forbidden")).await.is_err());
        assert_eq!(controller.image().topics().id("forbidden"), None);
        controller.change(&create("allowed")).await.unwrap();
        let mut feed = controller.changes_from(0);
        controller.stop().await.unwrap();

        let mut created = Vec::new();
        let end = loop {
            let committed = match timeout(PATIENCE, feed.next()).await.unwrap() {
                Ok(committed) => committed,
                Err(error) => break error,
            };
            let count = committed.changes().iter().filter(|change| matches!(change, Change::CreateTopic(_))).count();
            if count > 0 {
                created.push(count);
            }
        };
        assert_eq!((created, end.kind()), (vec![copied, 1], ErrorKind::Unavailable));
    }
}
