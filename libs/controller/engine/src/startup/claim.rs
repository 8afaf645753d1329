//! Checks that must pass before ZooKeeper is claimed, but take too long at the start of a controller, or could not be
//! made then.

use std::sync::Arc;

use async_trait::async_trait;
use metadata_core::error::Result as StoreResult;
use metadata_core::id::Position;
use metadata_core::leadership::{ClaimFollowUp, ExpectedContent, KraftLeadership};
use metadata_core::store::{ClaimGrant, ClaimSurvey, MetadataStore, RecordSink, StoreCapability, StoreWriter};

use crate::startup::access_lists::AccessListCheck;
use crate::startup::automatic_takeover::AutomaticTakeover;
use crate::startup::secret::DeferredSecretCheck;

/// A store that is claimed only after these checks.
pub(crate) struct CheckedStore {
    pub(crate) inner: Arc<dyn MetadataStore>,
    pub(crate) secret: Option<DeferredSecretCheck>,
    pub(crate) lists: Option<AccessListCheck>,
    /// `None` if the controller waits for an order to take over.
    pub(crate) automatic: Option<AutomaticTakeover>,
}

impl CheckedStore {
    async fn check_secret(&self) -> StoreResult<()> {
        match &self.secret {
            Some(secret) => secret.check().await,
            None => Ok(()),
        }
    }

    /// Skips the check if one of our controllers has claimed ZooKeeper already. The brokers then have no controller
    /// until this one takes over, so there is no time to wait.
    async fn check_lists(&self, leadership: &KraftLeadership, survey: &ClaimSurvey) -> StoreResult<()> {
        match &self.lists {
            Some(lists) if !survey.holds_role && survey.next == ClaimFollowUp::Copy => {
                lists.check(leadership.epoch).await
            }
            _ => Ok(()),
        }
    }
}

#[async_trait]
impl MetadataStore for CheckedStore {
    fn capability(&self) -> StoreCapability {
        self.inner.capability()
    }

    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> StoreResult<Position> {
        if let Some(automatic) = &self.automatic {
            automatic.prepare_rehearsal().await?;
        }
        self.inner.load(sink).await
    }

    async fn read_position(&self) -> StoreResult<Position> {
        self.inner.read_position().await
    }

    async fn survey(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> StoreResult<ClaimSurvey> {
        self.check_secret().await?;
        let survey = self.inner.survey(leadership, expected).await?;
        if let Some(automatic) = &self.automatic {
            automatic.note_survey(&survey);
        }
        self.check_lists(leadership, &survey).await?;
        Ok(survey)
    }

    async fn claim(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> StoreResult<ClaimGrant> {
        self.check_secret().await?;
        if self.lists.as_ref().is_some_and(AccessListCheck::is_due) {
            let survey = self.inner.survey(leadership, expected).await?;
            self.check_lists(leadership, &survey).await?;
        }
        if let Some(automatic) = &self.automatic {
            automatic.prepare_claim().await?;
        }
        self.inner.claim(leadership, expected).await
    }

    async fn open_writer(&self, claimed: ClaimGrant) -> StoreResult<Box<dyn StoreWriter>> {
        self.inner.open_writer(claimed).await
    }
}
