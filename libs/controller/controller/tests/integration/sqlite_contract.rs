//! The SQLite table of the example `audited` keeps the contract of a store.

#![cfg(test)]

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use controller::migration::metadata_core::contract::{StoreHarness, leadership};
use controller::migration::metadata_core::contract_tests;
use controller::migration::rows::RowStore;
use controller::migration::store::*;

use crate::sqlite::Sqlite;

struct SqliteHarness {
    folder: tempfile::TempDir,
    epoch: i32,
}

impl SqliteHarness {
    fn new() -> Self {
        Self { folder: tempfile::tempdir().unwrap(), epoch: 0 }
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join("mirror.db")
    }

    /// Each store has a connection of its own, as another process would.
    fn open(&self) -> RowStore {
        RowStore::new("sqlite", Sqlite::open(self.path()).unwrap())
    }
}

#[async_trait]
impl StoreHarness for SqliteHarness {
    async fn store(&mut self) -> Arc<dyn MetadataStore> {
        Arc::new(self.open())
    }

    async fn elect_next_leader(&mut self) -> KraftLeadership {
        self.epoch += 1;
        leadership(3000 + self.epoch % 3, self.epoch)
    }

    async fn fill(&mut self, metadata: &MetadataImage) -> Option<Arc<dyn StoreProjection>> {
        self.open().fill(metadata).await.unwrap();
        Some(Arc::new(self.open()))
    }
}

contract_tests!(contract, async { SqliteHarness::new() });

#[test]
fn only_its_owner_can_read_the_file() {
    let harness = SqliteHarness::new();
    harness.open();
    assert_eq!(harness.path().metadata().unwrap().permissions().mode() & 0o777, 0o600);
}

#[tokio::test(flavor = "multi_thread")]
async fn of_several_connections_that_claim_one_epoch_at_once_only_one_wins() {
    let harness = SqliteHarness::new();
    let stores = [harness.open(), harness.open(), harness.open()];
    for epoch in 1..=10 {
        let mut claims = tokio::task::JoinSet::new();
        for (id, store) in (3000..).zip(stores.clone()) {
            claims.spawn(async move { store.claim(&leadership(id, epoch), &ExpectedContent::Nothing).await });
        }
        let refusals: Vec<_> =
            claims.join_all().await.into_iter().filter_map(|claim| Some(claim.err()?.kind())).collect();
        assert_eq!(refusals, [ErrorKind::ControllerFenced; 2]);
    }
}
