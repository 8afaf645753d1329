//! The port through which a whole controller uses its member of the metadata quorum.

use std::collections::BTreeSet;
use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::time::Duration;

use async_trait::async_trait;
use fencing::QuorumMembership;
use metadata_core::controllers::ControllerWatch;
use metadata_core::error::Result;
use metadata_core::id::{NodeId, Offset};
use metadata_core::leadership::ZkWatermark;
use metadata_core::log::ObservedLog;
use tokio::sync::watch;

use crate::{
    CommitCounter, KraftLog, MapChange, MapLimits, MapWriteOutcome, QuorumMap, QuorumSeal, QuorumStatus, StandingOrder,
    SupervisedTask,
};

/// The task of [`QuorumLog::attend_boxed`].
#[doc(hidden)]
pub type BoxedTask = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A metadata log, and what its quorum agrees on besides the records: members, seal, standing order, map and watermark.
///
/// [`KraftLog`] is the real one, and its methods of the same names state the contract. A simulator has its own.
#[async_trait]
#[doc(hidden)]
pub trait QuorumLog: ObservedLog + QuorumMembership {
    /// This member's id.
    fn node_id(&self) -> NodeId;

    /// See [`KraftLog::quorum`].
    fn quorum(&self) -> QuorumStatus;

    /// See [`KraftLog::controllers`].
    fn controllers(&self) -> Box<dyn ControllerWatch>;

    /// See [`KraftLog::add_voter`].
    async fn add_voter(&self, id: NodeId, address: &str) -> Result<()>;

    /// See [`KraftLog::remove_voter`].
    async fn remove_voter(&self, id: NodeId) -> Result<()>;

    /// See [`KraftLog::wait_until_replicated`].
    async fn wait_until_replicated(&self, of: &BTreeSet<NodeId>, within: Duration) -> BTreeSet<NodeId>;

    /// See [`KraftLog::seal`].
    fn seal(&self) -> Option<QuorumSeal>;

    /// See [`KraftLog::is_sealed`].
    fn is_sealed(&self) -> bool {
        self.seal().is_some_and(QuorumSeal::is_closing)
    }

    /// See [`KraftLog::seal_changed`].
    async fn seal_changed(&self, known: Option<QuorumSeal>) -> Result<Option<QuorumSeal>>;

    /// See [`KraftLog::set_seal`].
    async fn set_seal(&self, seal: Option<QuorumSeal>) -> Result<()>;

    /// See [`KraftLog::standing_order`].
    fn standing_order(&self) -> Option<StandingOrder>;

    /// See [`KraftLog::set_standing_order`].
    async fn set_standing_order(&self, order: Option<StandingOrder>) -> Result<()>;

    /// See [`KraftLog::ledger`].
    fn ledger(&self) -> Option<Vec<u8>>;

    /// See [`KraftLog::set_ledger`].
    async fn set_ledger(&self, ledger: Vec<u8>) -> Result<()>;

    /// See [`KraftLog::read_map`].
    async fn read_map(&self) -> Result<QuorumMap>;

    /// See [`KraftLog::write_map`].
    async fn write_map(&self, changes: Vec<MapChange>, limits: MapLimits) -> Result<MapWriteOutcome>;

    /// The value of an entry of [`KraftLog::applied_map`], which holds the record of the migration. Every member answers.
    fn read_record_entry(&self, key: &str) -> Option<Vec<u8>>;

    /// See [`KraftLog::zookeeper_watermark`].
    fn zookeeper_watermark(&self) -> watch::Sender<Option<ZkWatermark>>;

    /// See [`KraftLog::commit_watermark`].
    async fn commit_watermark(&self, end_offset: Offset) -> Result<()>;

    /// See [`KraftLog::hold_given_up`].
    fn hold_given_up(&self) -> bool;

    /// See [`KraftLog::commits`].
    fn commits(&self) -> CommitCounter;

    /// See [`KraftLog::raft_dir`].
    fn raft_dir(&self) -> PathBuf;

    /// See [`KraftLog::attend`]. Callers use `attend`, which boxes the task.
    fn attend_boxed(&self, what: &'static str, task: BoxedTask) -> SupervisedTask;

    /// See [`KraftLog::take_leadership`]. By default no election is held.
    async fn take_leadership(&self) -> bool {
        self.wait_for_leadership(None).await.is_ok_and(|leadership| leadership.active)
    }

    /// See [`KraftLog::transfer_leadership`]. By default nothing is done, and the others elect a leader after a timeout.
    async fn transfer_leadership(&self) {}

    /// See [`KraftLog::shutdown`].
    async fn shutdown(&self) -> Result<()>;
}

impl dyn QuorumLog {
    /// See [`KraftLog::attend`].
    pub fn attend(&self, what: &'static str, task: impl Future<Output = ()> + Send + 'static) -> SupervisedTask {
        self.attend_boxed(what, Box::pin(task))
    }
}

#[async_trait]
impl QuorumLog for KraftLog {
    fn node_id(&self) -> NodeId {
        self.options.node_id
    }

    fn quorum(&self) -> QuorumStatus {
        Self::quorum(self)
    }

    fn controllers(&self) -> Box<dyn ControllerWatch> {
        Box::new(Self::controllers(self))
    }

    async fn add_voter(&self, id: NodeId, address: &str) -> Result<()> {
        Self::add_voter(self, id, address).await
    }

    async fn remove_voter(&self, id: NodeId) -> Result<()> {
        Self::remove_voter(self, id).await
    }

    async fn wait_until_replicated(&self, of: &BTreeSet<NodeId>, within: Duration) -> BTreeSet<NodeId> {
        Self::wait_until_replicated(self, of, within).await
    }

    fn seal(&self) -> Option<QuorumSeal> {
        Self::seal(self)
    }

    async fn seal_changed(&self, known: Option<QuorumSeal>) -> Result<Option<QuorumSeal>> {
        Self::seal_changed(self, known).await
    }

    async fn set_seal(&self, seal: Option<QuorumSeal>) -> Result<()> {
        Self::set_seal(self, seal).await
    }

    fn standing_order(&self) -> Option<StandingOrder> {
        Self::standing_order(self)
    }

    async fn set_standing_order(&self, order: Option<StandingOrder>) -> Result<()> {
        Self::set_standing_order(self, order).await
    }

    fn ledger(&self) -> Option<Vec<u8>> {
        Self::ledger(self)
    }

    async fn set_ledger(&self, ledger: Vec<u8>) -> Result<()> {
        Self::set_ledger(self, ledger).await
    }

    async fn read_map(&self) -> Result<QuorumMap> {
        Self::read_map(self).await
    }

    async fn write_map(&self, changes: Vec<MapChange>, limits: MapLimits) -> Result<MapWriteOutcome> {
        Self::write_map(self, changes, limits).await
    }

    fn read_record_entry(&self, key: &str) -> Option<Vec<u8>> {
        self.applied_map().get(key).map(|entry| entry.value().to_vec())
    }

    fn zookeeper_watermark(&self) -> watch::Sender<Option<ZkWatermark>> {
        Self::zookeeper_watermark(self)
    }

    async fn commit_watermark(&self, end_offset: Offset) -> Result<()> {
        Self::commit_watermark(self, end_offset).await
    }

    fn hold_given_up(&self) -> bool {
        Self::hold_given_up(self)
    }

    fn commits(&self) -> CommitCounter {
        Self::commits(self)
    }

    fn raft_dir(&self) -> PathBuf {
        Self::raft_dir(self)
    }

    fn attend_boxed(&self, what: &'static str, task: BoxedTask) -> SupervisedTask {
        Self::attend(self, what, task)
    }

    async fn take_leadership(&self) -> bool {
        Self::take_leadership(self).await
    }

    async fn transfer_leadership(&self) {
        Self::transfer_leadership(self).await;
    }

    async fn shutdown(&self) -> Result<()> {
        Self::shutdown(self).await
    }
}
