//! Claims, fencing and full syncs for any backend that can write under a condition. [`RowStore`](crate::rows::RowStore) and the
//! store of `store-kraft` are built on it.
//!
//! Each write replaces the store's state, on the condition that it is still the one that was read. A claim changes the state, and so
//! fences every earlier writer.

pub(crate) mod comparison;
pub(crate) mod entities;
mod state;
mod writer;

use std::sync::Arc;

use async_trait::async_trait;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::foreign_text::{PrintableText, excerpt};
use metadata_core::id::{Position, ProducerId};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{ExpectedContent, KraftLeadership};
use metadata_core::store::{
    ClaimGrant, ClaimSurvey, MetadataBatch, MetadataStore, RecordSink, StoreCapability, StoreWriter,
};

pub use self::comparison::{RowComparer, encode_rows};
pub use self::entities::{EntityChange, visit_changes};
use self::state::StateRow;
use self::writer::{BATCHES_IN_FLIGHT_MAX, QueuedWriter};
use crate::store_answers::check_empty;

/// How often the state is read again because another write came first.
const ATTEMPTS_MAX: usize = 10;

/// The storage under a [`ConditionalStore`].
#[async_trait]
pub trait ConditionalBackend: Send + Sync + 'static {
    /// As much of a change as can be written atomically. The default changes nothing.
    type Part: Default + Send;

    /// The state as it was last committed; `None` if it never was.
    async fn read_state(&self) -> Result<Option<Vec<u8>>>;

    /// Writes `state` and `part` atomically if the state is `expected`. Returns whether it was.
    async fn commit(&self, expected: Option<&[u8]>, state: &str, part: Self::Part) -> Result<bool>;

    /// Streams the metadata, as [`MetadataStore::load`] does.
    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<()>;

    /// The writes for a batch.
    ///
    /// # Errors
    /// `Invalid`: it can't be encoded.
    fn plan_batch(&self, batch: &MetadataBatch) -> Result<Vec<Self::Part>>;

    /// Reads everything, and returns the writes that make it equal to `image`.
    async fn plan_sync(&self, image: &MetadataImage) -> Result<PlannedSync<Self::Part>>;
}

/// The writes of a full sync.
pub struct PlannedSync<P> {
    /// In order; none if nothing differs.
    pub parts: Vec<P>,
    /// Entities that were read.
    pub compared: u64,
    /// Entities that the parts create or change.
    pub written: u64,
    /// Entities that they delete.
    pub deleted: u64,
    /// The next producer id in the store.
    pub next_producer_id: Option<ProducerId>,
}

/// The state as it was read or written, with the bytes that the next write must find.
struct KnownState {
    row: StateRow,
    bytes: Option<Vec<u8>>,
}

/// A [`MetadataStore`] on a [`ConditionalBackend`]. Clones are the same store.
pub struct ConditionalStore<B> {
    name: &'static str,
    backend: Arc<B>,
}

impl<B> Clone for ConditionalStore<B> {
    fn clone(&self) -> Self {
        Self { name: self.name, backend: Arc::clone(&self.backend) }
    }
}

impl<B: ConditionalBackend> ConditionalStore<B> {
    /// `name` is for reports and errors.
    pub fn new(name: &'static str, backend: B) -> Self {
        Self { name, backend: Arc::new(backend) }
    }

    /// The storage.
    pub fn backend(&self) -> &B {
        &self.backend
    }

    async fn read_state(&self) -> Result<KnownState> {
        let bytes = self.backend.read_state().await?;
        let row = bytes.as_deref().map(StateRow::parse).transpose();
        let row = row.map_err(|why| why.at(format_args!("the state of the store `{}`", self.name)))?;
        Ok(KnownState { row: row.unwrap_or_default(), bytes })
    }

    /// Writes `part` and the state `next` if the store still has the state `known`. Returns the new state, or `None` if it has another.
    async fn commit(&self, known: &KnownState, next: StateRow, part: B::Part) -> Result<Option<KnownState>> {
        let row = StateRow { revision: known.row.revision.wrapping_add(1), ..next };
        let text = row.encode();
        let is_written = self.backend.commit(known.bytes.as_deref(), &text, part).await?;
        Ok(is_written.then(|| KnownState { row, bytes: Some(text.into_bytes()) }))
    }

    /// Changes the state alone. If another write comes first, `change` decides again.
    async fn change_state<T>(&self, change: impl Fn(&mut StateRow) -> Result<T>) -> Result<(KnownState, T)> {
        for _ in 0..ATTEMPTS_MAX {
            let known = self.read_state().await?;
            let mut next = known.row.clone();
            let result = change(&mut next)?;
            if let Some(written) = self.commit(&known, next, B::Part::default()).await? {
                return Ok((written, result));
            }
        }
        let message = format!("the state of the store `{}` was changed by another writer at each attempt", self.name);
        Err(Error::not_applied(ErrorKind::Unavailable, message))
    }

    /// Refuses to copy from a mirror, because its first full sync may be unfinished.
    fn check_may_copy(&self, row: &StateRow, expected: &ExpectedContent) -> Result<()> {
        match &row.mirror_of {
            Some(log) if *expected == ExpectedContent::Nothing => Err(self.refuse_as_mirror_of(log)),
            _ => Ok(()),
        }
    }

    fn refuse_as_mirror_of(&self, log: &str) -> Error {
        let message = format!("the store `{}` is a mirror of another log, {}", self.name, PrintableText(excerpt(log)));
        Error::not_applied(ErrorKind::Invalid, message)
    }
}

#[async_trait]
impl<B: ConditionalBackend> MetadataStore for ConditionalStore<B> {
    fn capability(&self) -> StoreCapability {
        StoreCapability::new(self.name).with_transactions(false).with_batches_in_flight_max(BATCHES_IN_FLIGHT_MAX)
    }

    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<Position> {
        let position = self.read_position().await?;
        self.backend.load(sink).await?;
        Ok(position)
    }

    async fn read_position(&self) -> Result<Position> {
        Ok(self.read_state().await?.row.state.position)
    }

    async fn survey(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimSurvey> {
        let row = self.read_state().await?.row;
        self.check_may_copy(&row, expected)?;
        row.state.survey(leadership, expected)
    }

    async fn claim(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimGrant> {
        let claim = |row: &mut StateRow| {
            self.check_may_copy(row, expected)?;
            row.state.claim(leadership, expected)
        };
        Ok(self.change_state(claim).await?.1)
    }

    async fn open_writer(&self, claimed: ClaimGrant) -> Result<Box<dyn StoreWriter>> {
        Ok(Box::new(QueuedWriter::start(self.clone(), claimed)))
    }

    async fn dedicate(&self, log: &str) -> Result<bool> {
        if log.contains(char::is_control) {
            return Err(Error::not_applied(ErrorKind::Invalid, "the name of the log has a control character"));
        }
        let known = self.read_state().await?;
        match &known.row.mirror_of {
            Some(owner) if owner == log => return Ok(true),
            Some(owner) => return Err(self.refuse_as_mirror_of(owner)),
            None if known.bytes.is_some() => {
                let message = format!("a migration has claimed the store `{}`", self.name);
                return Err(Error::not_applied(ErrorKind::Invalid, message));
            }
            None => check_empty(self).await?,
        }
        let next = StateRow { mirror_of: Some(log.to_owned()), ..StateRow::default() };
        if self.commit(&known, next, B::Part::default()).await?.is_none() {
            let message = format!("another controller has just written to the store `{}`", self.name);
            return Err(Error::not_applied(ErrorKind::Conflict, message));
        }
        Ok(true)
    }
}

/// Implements [`MetadataStore`] for a type whose only field is a [`ConditionalStore`], so that no public signature has to name that.
#[macro_export]
#[doc(hidden)]
macro_rules! forward_to_conditional_store {
    ($store:ty) => {
        const _: () = {
            use $crate::store::{
                ClaimGrant, ClaimSurvey, ExpectedContent, KraftLeadership, MetadataStore, Position, RecordSink, Result,
                StoreCapability, StoreWriter,
            };

            #[$crate::async_trait]
            impl MetadataStore for $store {
                fn capability(&self) -> StoreCapability {
                    self.0.capability()
                }

                async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<Position> {
                    self.0.load(sink).await
                }

                async fn read_position(&self) -> Result<Position> {
                    self.0.read_position().await
                }

                async fn survey(&self, leader: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimSurvey> {
                    self.0.survey(leader, expected).await
                }

                async fn claim(&self, leader: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimGrant> {
                    self.0.claim(leader, expected).await
                }

                async fn open_writer(&self, claimed: ClaimGrant) -> Result<Box<dyn StoreWriter>> {
                    self.0.open_writer(claimed).await
                }

                async fn dedicate(&self, log: &str) -> Result<bool> {
                    self.0.dedicate(log).await
                }
            }
        };
    };
}
