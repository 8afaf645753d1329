//! Runs the public test suites: the one for logs, and the one for stores on [`KraftStore`].

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use metadata_core::contract::{LogHarness, StoreHarness, leadership};
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{Offset, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{KraftLeadership, LogExtent};
use metadata_core::log::{AppendRequest, LeaderAndEpoch, LogBatch, MetadataLog};
use metadata_core::projection::StoreProjection;
use metadata_core::store::{MetadataStore, WriteReceipt};
use metadata_core::{contract_tests, log_contract_tests};
use parking_lot::RwLock;
use store_kraft::{KraftLog, KraftStore};

use super::common::*;

/// A log that is stopped and started to elect its only voter again, as a program that embeds it would see it. The number says how many
/// appends lose their answers.
struct RestartingLog(RwLock<Arc<KraftLog>>, AtomicUsize);

impl RestartingLog {
    fn new(log: KraftLog) -> Self {
        Self(RwLock::new(Arc::new(log)), AtomicUsize::new(0))
    }

    fn now(&self) -> Arc<KraftLog> {
        Arc::clone(&self.0.read())
    }
}

#[async_trait]
impl MetadataLog for RestartingLog {
    async fn wait_for_leadership(&self, known: Option<LeaderAndEpoch>) -> Result<LeaderAndEpoch> {
        self.now().wait_for_leadership(known).await
    }

    fn append(&self, append: AppendRequest) -> WriteReceipt {
        let receipt = self.now().append(append);
        if self.1.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1)).is_ok() {
            return WriteReceipt::refused(Error::unknown(ErrorKind::Unavailable, "the answer was lost"));
        }
        receipt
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
    dir: tempfile::TempDir,
    log: Arc<RestartingLog>,
    /// Of the controllers that claim the store.
    elections: i32,
}

impl Harness {
    async fn start() -> Self {
        let dir = formatted();
        let log = Arc::new(RestartingLog::new(open(dir.path()).await));
        Self { dir, log, elections: 0 }
    }
}

#[async_trait]
impl StoreHarness for Harness {
    async fn store(&mut self) -> Arc<dyn MetadataStore> {
        Arc::new(KraftStore::new(Arc::<RestartingLog>::clone(&self.log)))
    }

    /// The store's own log is restarted from a snapshot too, which must not matter.
    async fn elect_next_leader(&mut self) -> KraftLeadership {
        self.log.now().take_snapshot().await.unwrap();
        self.log.now().shutdown().await.unwrap();
        let again = Arc::new(open(self.dir.path()).await);
        *self.log.0.write() = again;
        self.elections += 1;
        leadership(100 + self.elections, self.elections)
    }

    async fn lose_answers(&mut self, count: usize) -> bool {
        self.log.1.store(count, Ordering::SeqCst);
        true
    }

    async fn fill(&mut self, metadata: &MetadataImage) -> Option<Arc<dyn StoreProjection>> {
        fill_log(&*self.log, metadata).await;
        Some(Arc::new(KraftStore::new(Arc::<RestartingLog>::clone(&self.log))))
    }
}

contract_tests!(kraft_log, async { Harness::start().await });

/// The log before its first election, because an open log has a leader at once.
struct UnopenedLog {
    dir: tempfile::TempDir,
    log: Option<Arc<RestartingLog>>,
}

#[async_trait]
impl LogHarness for UnopenedLog {
    async fn log(&mut self) -> Arc<dyn MetadataLog> {
        Arc::clone(self.log.as_ref().expect("a leader is elected first")) as Arc<dyn MetadataLog>
    }

    async fn elect_next_leader(&mut self) -> LeaderAndEpoch {
        if let Some(log) = self.log.take() {
            log.now().shutdown().await.unwrap();
        }
        let log = open(self.dir.path()).await;
        let leader = log.wait_for_leadership(None).await.unwrap();
        self.log = Some(Arc::new(RestartingLog::new(log)));
        leader
    }
}

log_contract_tests!(kraft_log_as_a_log, async { UnopenedLog { dir: formatted(), log: None } });
