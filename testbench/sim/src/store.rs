//! The port to ZooKeeper, with checks of what is handed over in which state of the driver.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{NodeId, Position, ProducerId};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{ExpectedContent, KraftLeadership};
use metadata_core::producer_ids::ReservedRange;
use metadata_core::record::{MetadataRecord, VersionedRecord};
use metadata_core::store::{
    ClaimGrant, ClaimSurvey, EmptyConfigs, MetadataBatch, MetadataStore, RecordSink, SharedSettings, StoreCapability,
    StoreWriter, SyncReport, WriteReceipt,
};
use migration::{DriverState, MigrationStatus};
use stand_ins::contested_setting::ContestedSetting;
use store_zk::ZkStore;
use tokio::sync::watch;
use zk_session::ZkOp;

use super::mutant::SimMutant;
use super::net::SimNetwork;

/// The data that the decorator of one controller needs.
pub(super) struct StoreProbe {
    pub(super) node: NodeId,
    pub(super) net: Arc<SimNetwork>,
    /// The controller's status, once it exists.
    pub(super) status: OnceLock<watch::Receiver<MigrationStatus>>,
}

impl StoreProbe {
    /// Reports a violation if the driver's state does not allow this call.
    fn check_allowed_in(&self, what: &str, allowed: DriverState) {
        if let Some(state) = self.status.get().map(|status| status.borrow().state).filter(|state| *state != allowed) {
            self.net.report("MIG-2", format!("node {} handed over {what} in state {state}", self.node));
        }
    }
}

/// The store of one controller.
pub(super) struct SimStore {
    pub(super) inner: Arc<ZkStore>,
    pub(super) watched: Arc<StoreProbe>,
}

#[async_trait]
impl MetadataStore for SimStore {
    fn capability(&self) -> StoreCapability {
        self.inner.capability()
    }

    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<Position> {
        self.inner.load(sink).await
    }

    async fn read_position(&self) -> Result<Position> {
        self.inner.read_position().await
    }

    async fn survey(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimSurvey> {
        let survey = self.inner.survey(leadership, expected).await;
        if let Err(error) = &survey {
            self.watched.net.state().trace.add_event(format_args!("node {} may not claim: {error}", self.watched.node));
        }
        survey
    }

    async fn claim(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimGrant> {
        let claimed = self.inner.claim(leadership, expected).await;
        let mut state = self.watched.net.state();
        match &claimed {
            Ok(claimed) => {
                state.trace.tick(match claimed.next {
                    metadata_core::leadership::ClaimFollowUp::Copy => "claims to copy",
                    metadata_core::leadership::ClaimFollowUp::Resume if claimed.batch_end.is_some() => {
                        "resumes within a batch"
                    }
                    metadata_core::leadership::ClaimFollowUp::Resume => "resumes",
                    metadata_core::leadership::ClaimFollowUp::FullSync => "claims to sync",
                });
                state.trace.add_event(format_args!("node {} claimed: {:?}", self.watched.node, claimed.next));
            }
            Err(error) => state.trace.add_event(format_args!("node {}: no claim, {error}", self.watched.node)),
        }
        drop(state);
        claimed
    }

    async fn open_writer(&self, claimed: ClaimGrant) -> Result<Box<dyn StoreWriter>> {
        let inner = self.inner.open_writer(claimed).await?;
        Ok(Box::new(SimWriter { inner, watched: Arc::clone(&self.watched), has_looked: false }))
    }
}

struct SimWriter {
    inner: Box<dyn StoreWriter>,
    watched: Arc<StoreProbe>,
    /// Whether it has read the settings that others write.
    has_looked: bool,
}

impl SimWriter {
    fn is(&self, mutant: SimMutant) -> bool {
        self.watched.net.is(mutant)
    }

    /// Overwrites all settings with those of the image. Only mutants do this.
    fn overwrite(&self, image: &MetadataImage) {
        for setting in ContestedSetting::ALL {
            let Some(node) = self.watched.net.zookeeper.node(&setting.znode()) else { continue };
            let data = setting.set_in(&node.data, setting.in_image(image));
            if data != node.data {
                // The znode exists, so any version can be written.
                drop(self.watched.net.zookeeper.foreign(vec![ZkOp::set_data(setting.znode(), data, None)]));
            }
        }
    }

    fn settings(&mut self) -> Result<&mut dyn SharedSettings> {
        let none = || Error::not_applied(ErrorKind::Unsupported, "only this writer writes settings");
        self.inner.shared_settings().ok_or_else(none)
    }
}

#[async_trait]
impl SharedSettings for SimWriter {
    async fn wait_for_foreign_write(&mut self) {
        match self.inner.shared_settings() {
            Some(settings) => settings.wait_for_foreign_write().await,
            None => std::future::pending().await,
        }
    }

    async fn read_missing_records(&mut self, image: &MetadataImage, everything: bool) -> Result<Vec<VersionedRecord>> {
        let is_first = !std::mem::replace(&mut self.has_looked, true);
        if is_first && self.is(SimMutant::LogCountsAtClaim) {
            self.overwrite(image);
        }
        let only_news = self.is(SimMutant::OnlyNewsIsLookedAt);
        let lacking = self.settings()?.read_missing_records(image, everything && !only_news).await?;
        Ok(if is_first && only_news { Vec::new() } else { lacking })
    }

    async fn change(&mut self, before: &MetadataImage, after: &MetadataImage) -> Result<Vec<VersionedRecord>> {
        if self.is(SimMutant::ZnodeWrittenWhole) {
            self.overwrite(after);
        }
        if self.is(SimMutant::AnsweredByTheLogAlone) || self.is(SimMutant::ZnodeWrittenWhole) {
            return Ok(Vec::new());
        }
        self.settings()?.change(before, after).await
    }

    async fn find_empty_configs(&mut self, image: &MetadataImage, topics: Vec<Arc<str>>) -> Result<Vec<EmptyConfigs>> {
        self.settings()?.find_empty_configs(image, topics).await
    }

    async fn restore_configs(&mut self, image: &MetadataImage, empty: Vec<EmptyConfigs>) -> Result<()> {
        self.settings()?.restore_configs(image, empty).await
    }
}

#[async_trait]
impl StoreWriter for SimWriter {
    async fn wait_until_ready(&mut self) -> Result<()> {
        self.inner.wait_until_ready().await
    }

    fn submit(&mut self, batch: MetadataBatch) -> WriteReceipt {
        self.watched.check_allowed_in("a batch", DriverState::DualWrite);
        self.inner.submit(batch)
    }

    async fn barrier(&mut self) -> Result<Position> {
        self.inner.barrier().await
    }

    async fn full_sync(&mut self, image: &MetadataImage) -> Result<SyncReport> {
        self.watched.check_allowed_in("a full sync", DriverState::SyncKRaftToZk);
        let mut report = self.inner.full_sync(image).await;
        if let Ok(report) = &mut report
            && self.watched.net.is(SimMutant::ProducerIdsOfOthersIgnored)
        {
            report.ahead.retain(|record| !matches!(record.record, MetadataRecord::ProducerIds(_)));
        }
        if report.is_ok() && self.is(SimMutant::SyncSetsSettings) {
            self.overwrite(image);
        }
        if report.is_ok() {
            self.watched.net.state().trace.tick("full syncs");
        }
        report
    }

    async fn reserve_producer_ids(&mut self, next: Option<ProducerId>) -> Result<Option<ReservedRange>> {
        self.inner.reserve_producer_ids(next).await
    }

    async fn prepare_finalization(&mut self) -> Result<()> {
        self.inner.prepare_finalization().await
    }

    fn shared_settings(&mut self) -> Option<&mut dyn SharedSettings> {
        self.inner.shared_settings()?;
        Some(self)
    }
}
