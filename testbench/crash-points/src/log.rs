//! A log whose controller may die at a chosen moment.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use metadata_core::error::Result;
use metadata_core::id::{Offset, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::LogExtent;
use metadata_core::log::{AppendRequest, LeaderAndEpoch, LogBatch, MetadataLog};
use metadata_core::record::{MetadataRecord, ZkMigrationState};
use metadata_core::store::{TransactionPart, WriteReceipt};

use super::{CrashPlan, CrashStep, CrashTiming};

pub(crate) struct CrashingLog {
    pub(crate) inner: Arc<dyn MetadataLog>,
    pub(crate) fate: Arc<CrashPlan>,
}

/// The step that an append belongs to; `None` for an ordinary change.
fn step_of(append: &AppendRequest) -> Option<CrashStep> {
    match append.txn {
        TransactionPart::Begin => Some(CrashStep::CopyBegin),
        TransactionPart::In => Some(CrashStep::CopyBatch),
        TransactionPart::End { .. } => Some(CrashStep::CopyEnd),
        TransactionPart::None => append.records.iter().find_map(|record| match &record.record {
            MetadataRecord::ZkMigrationState(state) => Some(match state.zk_migration_state {
                state if state == ZkMigrationState::PostMigration.code() => CrashStep::FinalizeAppend,
                _ => CrashStep::Bootstrap,
            }),
            MetadataRecord::RegisterBroker(_) => Some(CrashStep::Register),
            MetadataRecord::FenceBroker(_) => Some(CrashStep::Fence),
            MetadataRecord::BrokerRegistrationChange(change) => (change.fenced == FENCED).then_some(CrashStep::Fence),
            _ => None,
        }),
    }
}

/// The value of `fenced` in a registration change that fences the broker.
const FENCED: i8 = 1;

#[async_trait]
impl MetadataLog for CrashingLog {
    async fn wait_for_leadership(&self, known: Option<LeaderAndEpoch>) -> Result<LeaderAndEpoch> {
        self.inner.wait_for_leadership(known).await
    }

    fn append(&self, append: AppendRequest) -> WriteReceipt {
        let Some(step) = step_of(&append) else { return self.inner.append(append) };
        match step {
            CrashStep::Bootstrap => self.fate.copying.store(false, Ordering::SeqCst),
            CrashStep::CopyBegin | CrashStep::CopyBatch | CrashStep::CopyEnd => {
                self.fate.copying.store(true, Ordering::SeqCst)
            }
            _ => {}
        }
        self.fate.meet(step, CrashTiming::Before);
        let receipt = self.inner.append(append);
        let fate = Arc::clone(&self.fate);
        WriteReceipt::new(async move {
            let answer = receipt.await;
            fate.meet(step, CrashTiming::After);
            answer
        })
    }

    async fn end(&self) -> Result<Position> {
        self.fate.meet(CrashStep::Survey, CrashTiming::Before);
        let end = self.inner.end().await;
        self.fate.meet(CrashStep::Survey, CrashTiming::After);
        end
    }

    fn extent(&self) -> LogExtent {
        self.inner.extent()
    }

    async fn wait_for_commit(&self, end_offset: Offset) -> Result<Offset> {
        self.inner.wait_for_commit(end_offset).await
    }

    async fn read(&self, from: Offset, records_max: usize) -> Result<Vec<LogBatch>> {
        self.inner.read(from, records_max).await
    }

    async fn read_image_at_most(&self, end_offset: Offset) -> Result<Option<MetadataImage>> {
        self.inner.read_image_at_most(end_offset).await
    }

    fn image(&self) -> MetadataImage {
        self.inner.image()
    }

    fn hold(&self, end_offset: Offset) {
        self.inner.hold(end_offset);
    }
}
