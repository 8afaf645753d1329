//! The store of `examples/file_store.rs` keeps the contract, and goes through a whole migration.

#[path = "../../examples/file_store.rs"]
#[expect(dead_code, reason = "its main is for people")]
mod file_store;

use std::sync::Arc;

use file_store::FileStore;
use migration::metadata_core::contract::{StoreHarness, leadership};
use migration::metadata_core::contract_tests;
use migration::metadata_core::record::ZkMigrationState;
use migration::store::*;

struct FileHarness {
    folder: tempfile::TempDir,
    epoch: i32,
}

impl FileHarness {
    fn new() -> std::io::Result<Self> {
        Ok(Self { folder: tempfile::tempdir()?, epoch: 0 })
    }

    fn open(&self) -> FileStore {
        FileStore(self.folder.path().join("metadata.json"))
    }
}

#[async_trait]
impl StoreHarness for FileHarness {
    async fn store(&mut self) -> Arc<dyn MetadataStore> {
        Arc::new(self.open())
    }

    async fn elect_next_leader(&mut self) -> KraftLeadership {
        self.epoch += 1;
        leadership(3000 + self.epoch % 3, self.epoch)
    }

    async fn fill(&mut self, metadata: &MetadataImage) -> Option<Arc<dyn StoreProjection>> {
        assert!(self.open().fill(metadata).is_ok());
        Some(Arc::new(self.open()))
    }
}

contract_tests!(contract, async { FileHarness::new().unwrap() });

#[tokio::test]
async fn the_example_finalizes_a_migration_out_of_the_file() {
    let harness = FileHarness::new().unwrap();
    let image = file_store::migrate(harness.open()).await.unwrap();
    assert_eq!(image.zk_migration_state(), ZkMigrationState::PostMigration);
    let mut records = Vec::new();
    harness.open().load(&mut records).await.unwrap();
    let topics = records.iter().filter(|versioned| matches!(versioned.record, MetadataRecord::Topic(_))).count();
    assert!(topics > 0 && topics == image.topics().len(), "{topics} topics in the file");
}
