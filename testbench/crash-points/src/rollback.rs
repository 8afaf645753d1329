//! A rollback that may end at a chosen moment.

use std::sync::Arc;

use async_trait::async_trait;
use metadata_core::error::Result;
use metadata_core::id::ZkControllerEpoch;
use metadata_core::image::MetadataImage;
use metadata_core::rollback::{
    ActiveZkController, ControllerRole, OwnLogState, RollbackKeeper, RollbackPlan, RollbackProgress,
};

use super::{CrashPlan, CrashStep, CrashTiming};

pub(crate) struct CrashingRole {
    pub(crate) inner: Arc<dyn ControllerRole>,
    pub(crate) fate: Arc<CrashPlan>,
}

pub(crate) struct CrashingKeeper {
    pub(crate) inner: Arc<dyn RollbackKeeper>,
    pub(crate) fate: Arc<CrashPlan>,
}

#[async_trait]
impl ControllerRole for CrashingRole {
    async fn plan_rollback(&self, own: &OwnLogState, image: &MetadataImage) -> Result<RollbackPlan> {
        self.inner.plan_rollback(own, image).await
    }

    async fn roll_back(&self, plan: &RollbackPlan) -> Result<()> {
        self.fate.meet(CrashStep::RollbackWrite, CrashTiming::Before);
        let given = self.inner.roll_back(plan).await;
        self.fate.meet(CrashStep::RollbackWrite, CrashTiming::After);
        given
    }

    async fn read_active_controller(&self) -> Result<ActiveZkController> {
        self.inner.read_active_controller().await
    }

    async fn read_partition_epoch_max(&self) -> Result<Option<ZkControllerEpoch>> {
        self.inner.read_partition_epoch_max().await
    }
}

#[async_trait]
impl RollbackKeeper for CrashingKeeper {
    async fn read_progress(&self) -> Result<RollbackProgress> {
        self.inner.read_progress().await
    }

    async fn begin(&self, plan: &RollbackPlan) -> Result<()> {
        self.fate.meet(CrashStep::RollbackKeep, CrashTiming::Before);
        let begun = self.inner.begin(plan).await;
        self.fate.meet(CrashStep::RollbackKeep, CrashTiming::After);
        begun
    }

    async fn abandon(&self) -> Result<()> {
        self.inner.abandon().await
    }

    async fn seal(&self, plan: &RollbackPlan) -> Result<()> {
        self.fate.meet(CrashStep::RollbackSeal, CrashTiming::Before);
        let sealed = self.inner.seal(plan).await;
        self.fate.meet(CrashStep::RollbackSeal, CrashTiming::After);
        sealed
    }
}
