//! The contract suite over the in-memory ZooKeeper and over a real one.

use std::sync::Arc;

use async_trait::async_trait;
use metadata_core::contract::{StoreHarness, leadership};
use metadata_core::contract_tests;
use metadata_core::id::{Offset, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{ExpectedContent, KraftLeadership};
use metadata_core::projection::StoreProjection;
use metadata_core::store::MetadataStore;
use store_zk::ZkStore;
use zk_session::fake::FakeZooKeeper;
use zk_session::{ZkConnector, ZkOp};

use crate::real_faults::{chroot_of_shared_server, connector};
use crate::story::{make_cluster, options};

struct Harness {
    connector: Arc<dyn ZkConnector>,
    epoch: i32,
}

impl Harness {
    async fn over(connector: Arc<dyn ZkConnector>) -> Self {
        make_cluster(&*connector).await;
        Self { connector, epoch: 0 }
    }
}

#[async_trait]
impl StoreHarness for Harness {
    async fn store(&mut self) -> Arc<dyn MetadataStore> {
        Arc::new(ZkStore::new(Arc::clone(&self.connector), options()))
    }

    async fn elect_next_leader(&mut self) -> KraftLeadership {
        self.epoch += 1;
        leadership(3000 + self.epoch % 3, self.epoch)
    }

    async fn fill(&mut self, metadata: &MetadataImage) -> Option<Arc<dyn StoreProjection>> {
        let store = ZkStore::new(Arc::clone(&self.connector), options());
        let first = self.elect_next_leader().await;
        let claimed = store.claim(&first, &ExpectedContent::Nothing).await.expect("a claim");
        let metadata =
            metadata.with_position(Position { epoch: first.epoch, end_offset: Offset(1) }, metadata.timestamp());
        store.open_writer(claimed).await.expect("a writer").full_sync(&metadata).await.expect("the content");
        // Without the traces of that claim, the znodes are those of a cluster that was never migrated.
        let session = self.connector.connect().await.expect("a session");
        let guards = session.get_children("/controller").await.expect("the controller's znode").names;
        let traces = guards.iter().map(|name| format!("/controller/{name}"));
        let traces = traces.chain(["/controller", "/migration"].map(str::to_owned));
        session.multi(traces.map(|path| ZkOp::delete(&path, None)).collect()).await.expect("the deletion");
        Some(Arc::new(store))
    }
}

contract_tests!(fake, Harness::over(Arc::new(FakeZooKeeper::new().connector())));
contract_tests!(real, async { Harness::over(Arc::new(connector(&chroot_of_shared_server().await))).await });
