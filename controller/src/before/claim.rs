//! Checks that must pass before ZooKeeper is claimed, but take too long at the start of a controller, or could not be
//! made then.

use std::sync::Arc;

use async_trait::async_trait;
use metadata_core::error::Result as StoreResult;
use metadata_core::id::Position;
use metadata_core::leadership::{AfterClaim, Expected, KraftLeadership};
use metadata_core::store::{Capability, Claimed, MetadataStore, RecordSink, StoreWriter, Survey};

use crate::before::access_lists::AccessListCheck;
use crate::before::secret::SecretOwed;

/// A store that is claimed only after these checks.
pub(crate) struct CheckedFirst {
    pub(crate) inner: Arc<dyn MetadataStore>,
    pub(crate) secret: Option<SecretOwed>,
    pub(crate) lists: Option<AccessListCheck>,
}

impl CheckedFirst {
    async fn check_secret(&self) -> StoreResult<()> {
        match &self.secret {
            Some(secret) => secret.check().await,
            None => Ok(()),
        }
    }

    /// If one of our controllers has claimed ZooKeeper already, the brokers have no controller until this one takes
    /// over, so that must not wait for this check.
    async fn check_lists(&self, leadership: &KraftLeadership, survey: &Survey) -> StoreResult<()> {
        match &self.lists {
            Some(lists) if !survey.holds_role && survey.next == AfterClaim::Copy => lists.check(leadership.epoch).await,
            _ => Ok(()),
        }
    }
}

#[async_trait]
impl MetadataStore for CheckedFirst {
    fn capability(&self) -> Capability {
        self.inner.capability()
    }

    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> StoreResult<Position> {
        self.inner.load(sink).await
    }

    async fn position(&self) -> StoreResult<Position> {
        self.inner.position().await
    }

    async fn survey(&self, leadership: &KraftLeadership, expected: &Expected) -> StoreResult<Survey> {
        self.check_secret().await?;
        let survey = self.inner.survey(leadership, expected).await?;
        self.check_lists(leadership, &survey).await?;
        Ok(survey)
    }

    async fn claim(&self, leadership: &KraftLeadership, expected: &Expected) -> StoreResult<Claimed> {
        self.check_secret().await?;
        if self.lists.as_ref().is_some_and(AccessListCheck::is_due) {
            let survey = self.inner.survey(leadership, expected).await?;
            self.check_lists(leadership, &survey).await?;
        }
        self.inner.claim(leadership, expected).await
    }

    async fn writer(&self, claimed: Claimed) -> StoreResult<Box<dyn StoreWriter>> {
        self.inner.writer(claimed).await
    }
}
