//! A store whose controller may die at a chosen moment.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use metadata_core::brokers::AssignedReplicas;
use metadata_core::error::Result;
use metadata_core::id::ProducerId;
use metadata_core::id::{NodeId, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{ExpectedContent, KraftLeadership};
use metadata_core::producer_ids::ReservedRange;
use metadata_core::projection::{StoreComparison, StoreProjection};
use metadata_core::store::{
    ClaimGrant, ClaimSurvey, MetadataBatch, MetadataStore, RecordSink, SharedSettings, StoreCapability, StoreWriter,
    SyncReport, WriteReceipt,
};

use super::{CrashPlan, CrashStep, CrashTiming, SessionPhase};

pub(crate) struct CrashingStore {
    pub(crate) inner: Arc<dyn MetadataStore>,
    pub(crate) fate: Arc<CrashPlan>,
}

struct CrashingWriter {
    inner: Box<dyn StoreWriter>,
    fate: Arc<CrashPlan>,
}

/// Counts replicas, and may die at a chosen moment.
pub(crate) struct CrashingReplicas {
    pub(crate) inner: Arc<dyn AssignedReplicas>,
    pub(crate) fate: Arc<CrashPlan>,
}

/// Compares both sides, and may die at a chosen moment.
pub(crate) struct CrashingProjection {
    pub(crate) inner: Arc<dyn StoreProjection>,
    pub(crate) fate: Arc<CrashPlan>,
}

#[async_trait]
impl MetadataStore for CrashingStore {
    fn capability(&self) -> StoreCapability {
        self.inner.capability()
    }

    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<Position> {
        let copying = self.fate.copying.load(Ordering::SeqCst);
        let step = if copying { CrashStep::CopyRead } else { CrashStep::Rehearse };
        self.fate.meet(step, CrashTiming::Before);
        let loaded = self.inner.load(sink).await;
        self.fate.meet(step, CrashTiming::After);
        loaded
    }

    async fn read_position(&self) -> Result<Position> {
        self.inner.read_position().await
    }

    async fn survey(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimSurvey> {
        self.fate.meet(CrashStep::SurveyZooKeeper, CrashTiming::Before);
        let found = self.inner.survey(leadership, expected).await;
        self.fate.meet(CrashStep::SurveyZooKeeper, CrashTiming::After);
        found
    }

    async fn claim(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimGrant> {
        self.fate.meet(CrashStep::Claim, CrashTiming::Before);
        self.fate.enter(SessionPhase::Claim);
        let claimed = self.inner.claim(leadership, expected).await;
        self.fate.enter(SessionPhase::Other);
        self.fate.meet(CrashStep::Claim, CrashTiming::After);
        claimed
    }

    async fn open_writer(&self, claimed: ClaimGrant) -> Result<Box<dyn StoreWriter>> {
        let inner = self.inner.open_writer(claimed).await?;
        Ok(Box::new(CrashingWriter { inner, fate: Arc::clone(&self.fate) }))
    }
}

#[async_trait]
impl StoreWriter for CrashingWriter {
    async fn wait_until_ready(&mut self) -> Result<()> {
        self.inner.wait_until_ready().await
    }

    fn submit(&mut self, batch: MetadataBatch) -> WriteReceipt {
        self.fate.enter(SessionPhase::DualWrite);
        self.inner.submit(batch)
    }

    async fn barrier(&mut self) -> Result<Position> {
        self.inner.barrier().await
    }

    async fn full_sync(&mut self, image: &MetadataImage) -> Result<SyncReport> {
        self.fate.meet(CrashStep::Sync, CrashTiming::Before);
        self.fate.enter(SessionPhase::Sync);
        let synced = self.inner.full_sync(image).await;
        self.fate.enter(SessionPhase::Other);
        self.fate.meet(CrashStep::Sync, CrashTiming::After);
        synced
    }

    async fn reserve_producer_ids(&mut self, next: Option<ProducerId>) -> Result<Option<ReservedRange>> {
        self.inner.reserve_producer_ids(next).await
    }

    async fn prepare_finalization(&mut self) -> Result<()> {
        self.inner.prepare_finalization().await
    }

    fn shared_settings(&mut self) -> Option<&mut dyn SharedSettings> {
        self.inner.shared_settings()
    }
}

#[async_trait]
impl AssignedReplicas for CrashingReplicas {
    async fn count_assigned_replicas(&self) -> Result<BTreeMap<NodeId, u64>> {
        self.fate.meet(CrashStep::JudgeBrokers, CrashTiming::Before);
        let counted = self.inner.count_assigned_replicas().await;
        self.fate.meet(CrashStep::JudgeBrokers, CrashTiming::After);
        counted
    }
}

#[async_trait]
impl StoreProjection for CrashingProjection {
    async fn compare(&self, image: &MetadataImage, differences_max: usize) -> Result<StoreComparison> {
        self.fate.meet(CrashStep::FinalizeCompare, CrashTiming::Before);
        let compared = self.inner.compare(image, differences_max).await;
        self.fate.meet(CrashStep::FinalizeCompare, CrashTiming::After);
        compared
    }
}
