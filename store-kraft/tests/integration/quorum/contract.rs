//! Runs the public test suites on a quorum of three, and stops the leader to have another one elected.

use std::sync::Arc;

use async_trait::async_trait;
use metadata_core::contract::{LogHarness, StoreHarness, leadership};
use metadata_core::error::Result;
use metadata_core::id::{Offset, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{KraftLeadership, LogExtent};
use metadata_core::log::{AppendRequest, LeaderAndEpoch, LogBatch, MetadataLog};
use metadata_core::projection::StoreProjection;
use metadata_core::store::{MetadataStore, WriteReceipt};
use metadata_core::{contract_tests, log_contract_tests};
use parking_lot::RwLock;
use store_kraft::{KraftLog, KraftStore};

use super::harness::Quorum;
use crate::kraft::common::fill_log;

/// The current leader, as seen by a client that follows it.
struct CurrentLeader(RwLock<Arc<KraftLog>>);

impl CurrentLeader {
    fn now(&self) -> Arc<KraftLog> {
        Arc::clone(&self.0.read())
    }
}

#[async_trait]
impl MetadataLog for CurrentLeader {
    async fn wait_for_leadership(&self, known: Option<LeaderAndEpoch>) -> Result<LeaderAndEpoch> {
        self.now().wait_for_leadership(known).await
    }

    fn append(&self, append: AppendRequest) -> WriteReceipt {
        self.now().append(append)
    }

    async fn end(&self) -> Result<Position> {
        self.now().end().await
    }

    fn extent(&self) -> LogExtent {
        self.now().extent()
    }

    async fn wait_for_commit(&self, end_offset: Offset) -> Result<Offset> {
        self.now().wait_for_commit(end_offset).await
    }

    async fn read(&self, from: Offset, records_max: usize) -> Result<Vec<LogBatch>> {
        self.now().read(from, records_max).await
    }

    async fn read_image_at_most(&self, end_offset: Offset) -> Result<Option<MetadataImage>> {
        self.now().read_image_at_most(end_offset).await
    }

    fn image(&self) -> MetadataImage {
        self.now().image()
    }

    fn hold(&self, end_offset: Offset) {
        self.now().hold(end_offset);
    }
}

struct Harness {
    quorum: Quorum,
    leading: Arc<CurrentLeader>,
    /// Of the controllers that claim the store.
    elections: i32,
}

impl Harness {
    async fn start() -> Self {
        let quorum = Quorum::of_three().await;
        let leading = Arc::new(CurrentLeader(RwLock::new(quorum.leader().await.0)));
        Self { quorum, leading, elections: 0 }
    }

    /// Stops the leader, waits for the next, and restarts the previous one, so that there is still a majority.
    async fn next_leader(&mut self) -> LeaderAndEpoch {
        let before = self.leading.now().options().node_id;
        self.quorum.stop(before).await;
        let (next, _) = self.quorum.leader().await;
        *self.leading.0.write() = Arc::clone(&next);
        self.quorum.start(before).await;
        next.wait_for_leadership(None).await.unwrap()
    }
}

#[async_trait]
impl StoreHarness for Harness {
    async fn store(&mut self) -> Arc<dyn MetadataStore> {
        Arc::new(KraftStore::new(Arc::<CurrentLeader>::clone(&self.leading)))
    }

    /// The store's own log gets a new leader too, which must not matter.
    async fn elect_next_leader(&mut self) -> KraftLeadership {
        self.next_leader().await;
        self.elections += 1;
        leadership(100 + self.elections, self.elections)
    }

    async fn fill(&mut self, metadata: &MetadataImage) -> Option<Arc<dyn StoreProjection>> {
        fill_log(&*self.leading, metadata).await;
        Some(Arc::new(KraftStore::new(Arc::<CurrentLeader>::clone(&self.leading))))
    }
}

contract_tests!(quorum_of_three, async { Harness::start().await });

/// A quorum that elects its first leader only when the test case needs one.
struct LeaderlessQuorum(Option<Harness>);

#[async_trait]
impl LogHarness for LeaderlessQuorum {
    async fn log(&mut self) -> Arc<dyn MetadataLog> {
        let harness = self.0.as_ref().expect("a leader is elected first");
        Arc::clone(&harness.leading) as Arc<dyn MetadataLog>
    }

    async fn elect_next_leader(&mut self) -> LeaderAndEpoch {
        match &mut self.0 {
            Some(harness) => harness.next_leader().await,
            None => {
                let harness = Harness::start().await;
                let leader = harness.leading.wait_for_leadership(None).await.unwrap();
                self.0 = Some(harness);
                leader
            }
        }
    }
}

log_contract_tests!(quorum_of_three_as_a_log, async { LeaderlessQuorum(None) });
