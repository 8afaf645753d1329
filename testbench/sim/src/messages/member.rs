//! A member of the simulated quorum, with everything that a whole controller needs from its log.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use fencing::QuorumIdentity;
use futures::FutureExt as _;
use kafka_log::SnapshotId;
use kafka_log::batch::BatchBuilder;
use metadata_core::controllers::{ControllerWatch, PeerAnnouncer, PropagationProgress};
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{NodeId, Offset, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{LogExtent, ZkWatermark};
use metadata_core::log::{
    AppendRequest, FetchOutcome, FollowerEnd, LeaderAndEpoch, LogBatch, MetadataLog, ObservedLog,
    RECORDS_PER_BATCH_MAX, SnapshotPiece, VoterState,
};
use metadata_core::record::{NoOpRecord, VersionedRecord};
use metadata_core::store::WriteReceipt;
use store_kraft::{
    BoxedTask, CommitCounter, MapChange, MapLimits, MapWriteOutcome, QuorumLog, QuorumMap, QuorumMember, QuorumSeal,
    QuorumStatus, StandingOrder, SupervisedTask,
};
use tokio::sync::{oneshot, watch};

use super::SharedState;
use super::network::host_of;
use crate::content;
use crate::process::SimProcess;
use crate::quorum::SimLog;
use crate::world::{AnnouncedControllers, VOTERS, VoterFlags};

/// What the members tell each other beside the log. It arrives at once.
#[derive(Clone)]
pub(super) struct MemberGossip {
    pub(super) announcements: watch::Sender<VoterFlags>,
    watermark: watch::Sender<Option<ZkWatermark>>,
    taken: SharedState<Option<PropagationProgress>>,
}

impl MemberGossip {
    pub(super) fn new() -> Self {
        let announcements = watch::Sender::new(VOTERS.map(|id| (id, None)).into());
        Self { announcements, watermark: watch::Sender::new(None), taken: SharedState::new(None) }
    }
}

/// One run of one member.
pub(super) struct SimMember {
    pub(super) log: SimLog,
    pub(super) gossip: MemberGossip,
    pub(super) folder: PathBuf,
}

impl std::fmt::Debug for SimMember {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "member {}", self.log.id)
    }
}

fn unsupported(what: &str) -> Error {
    Error::not_applied(ErrorKind::Unsupported, format!("the simulated quorum has no {what}"))
}

#[async_trait]
impl MetadataLog for SimMember {
    async fn wait_for_leadership(&self, known: Option<LeaderAndEpoch>) -> Result<LeaderAndEpoch> {
        self.log.wait_for_leadership(known).await
    }

    fn append(&self, append: AppendRequest) -> WriteReceipt {
        self.log.append(append)
    }

    async fn end(&self) -> Result<Position> {
        self.log.end().await
    }

    fn extent(&self) -> LogExtent {
        self.log.extent()
    }

    async fn wait_for_commit(&self, end_offset: Offset) -> Result<Offset> {
        self.log.wait_for_commit(end_offset).await
    }

    async fn read(&self, from: Offset, records_max: usize) -> Result<Vec<LogBatch>> {
        self.log.read(from, records_max).await
    }

    async fn read_image_at_most(&self, end_offset: Offset) -> Result<Option<MetadataImage>> {
        self.log.read_image_at_most(end_offset).await
    }

    fn image(&self) -> MetadataImage {
        self.log.image()
    }

    fn hold(&self, end_offset: Offset) {
        self.log.hold(end_offset);
    }
}

/// A batch in Kafka's format. A NoOpRecord stands for the control record of a new leader, which brokers ignore too.
fn encode(batch: &LogBatch) -> Option<Vec<u8>> {
    let mut builder = BatchBuilder::data(batch.timestamp);
    let no_op = [VersionedRecord::new(NoOpRecord::default(), 0)];
    for record in if batch.records.is_empty() { &no_op[..] } else { &batch.records } {
        let mut frame = Vec::new();
        record.encode(&mut frame).ok()?;
        builder.push(&frame).ok()?;
    }
    Some(builder.finish(batch.base_offset, batch.epoch))
}

#[async_trait]
impl ObservedLog for SimMember {
    async fn fetch(&self, follower: FollowerEnd, _bytes_max: usize) -> Result<FetchOutcome> {
        let batches = self.read(follower.offset, RECORDS_PER_BATCH_MAX).await?;
        let encoded = batches.iter().map(encode).collect::<Option<Vec<_>>>();
        Ok(FetchOutcome::Batches {
            bytes: encoded.ok_or_else(|| unsupported("format for this record"))?.concat().into(),
            end_offset: batches.last().map_or(follower.offset, |last| last.end_offset),
            high_watermark: self.image().position().end_offset,
        })
    }

    async fn fetch_snapshot(&self, _: SnapshotId, _: u64, _: usize) -> Result<Option<SnapshotPiece>> {
        Ok(None)
    }

    async fn renew_snapshot(&self) -> Result<()> {
        Err(unsupported("snapshots"))
    }

    fn voters(&self) -> Vec<VoterState> {
        let state = |member: QuorumMember| VoterState {
            id: member.id,
            directory_id: None,
            end_offset: None,
            since_last_message: member.silent,
        };
        self.quorum().members.into_iter().map(state).collect()
    }
}

impl fencing::QuorumMembership for SimMember {
    fn identity(&self) -> QuorumIdentity {
        content::quorum()
    }

    fn voters(&self) -> BTreeSet<NodeId> {
        VOTERS.into()
    }
}

#[async_trait]
impl QuorumLog for SimMember {
    fn node_id(&self) -> NodeId {
        self.log.id
    }

    fn quorum(&self) -> QuorumStatus {
        let LeaderAndEpoch { leader, epoch, .. } = self.log.view();
        let announcements = self.gossip.announcements.borrow();
        let members = announcements.iter().map(|(id, announcement)| QuorumMember {
            id: *id,
            address: host_of(id.0),
            directory_id: None,
            voter: true,
            end_offset: None,
            silent: announcement.as_ref().map(|_| Duration::ZERO),
            announcement: announcement.clone(),
        });
        QuorumStatus { own: self.log.id, leader, epoch, voted_for: leader, members: members.collect(), confirmed: None }
    }

    fn controllers(&self) -> Box<dyn ControllerWatch> {
        let own = OwnAnnouncer { id: self.log.id, process: Arc::clone(&self.log.process), gossip: self.gossip.clone() };
        Box::new(AnnouncedControllers::of(&self.gossip.announcements, Some(Arc::new(own))))
    }

    async fn add_voter(&self, _: NodeId, _: &str) -> Result<()> {
        Err(unsupported("changes of voters"))
    }

    async fn remove_voter(&self, _: NodeId) -> Result<()> {
        Err(unsupported("changes of voters"))
    }

    async fn wait_until_replicated(&self, _: &BTreeSet<NodeId>, _: Duration) -> BTreeSet<NodeId> {
        [self.log.id].into()
    }

    fn seal(&self) -> Option<QuorumSeal> {
        self.log.agreed().seal
    }

    async fn seal_changed(&self, known: Option<QuorumSeal>) -> Result<Option<QuorumSeal>> {
        Ok(self.log.wait_until_agreed(|agreed| agreed.seal != known).await.seal)
    }

    async fn set_seal(&self, seal: Option<QuorumSeal>) -> Result<()> {
        self.log.change_agreement(move |agreed| agreed.seal = seal).await
    }

    fn standing_order(&self) -> Option<StandingOrder> {
        self.log.agreed().order
    }

    async fn set_standing_order(&self, order: Option<StandingOrder>) -> Result<()> {
        self.log.change_agreement(move |agreed| agreed.order = order).await
    }

    fn ledger(&self) -> Option<Vec<u8>> {
        self.log.agreed().ledger
    }

    async fn set_ledger(&self, ledger: Vec<u8>) -> Result<()> {
        self.log.change_agreement(move |agreed| agreed.ledger = Some(ledger)).await
    }

    async fn read_map(&self) -> Result<QuorumMap> {
        // An empty change confirms that this member leads.
        self.log.change_agreement(|_| {}).await?;
        Ok(self.log.agreed().map)
    }

    async fn write_map(&self, changes: Vec<MapChange>, limits: MapLimits) -> Result<MapWriteOutcome> {
        let (answer, answered) = oneshot::channel();
        let written = self.log.change_agreement(move |agreed| {
            if !agreed.seal.is_some_and(QuorumSeal::is_final) {
                _ = answer.send(agreed.map.write(&changes, limits));
            }
        });
        written.await?;
        answered.await.map_err(|_| Error::not_applied(ErrorKind::Invalid, "the log has ended"))
    }

    fn read_record_entry(&self, key: &str) -> Option<Vec<u8>> {
        self.log.agreed().map.get(key).map(|entry| entry.value().to_vec())
    }

    fn zookeeper_watermark(&self) -> watch::Sender<Option<ZkWatermark>> {
        self.gossip.watermark.clone()
    }

    async fn commit_watermark(&self, end_offset: Offset) -> Result<()> {
        let mut watermark = self.gossip.watermark.subscribe();
        watermark.wait_for(|now| now.is_some_and(|now| now.end_offset >= end_offset)).map(drop).await;
        Ok(())
    }

    fn hold_given_up(&self) -> bool {
        false
    }

    fn commits(&self) -> CommitCounter {
        CommitCounter::default()
    }

    fn raft_dir(&self) -> PathBuf {
        self.folder.clone()
    }

    fn attend_boxed(&self, _what: &'static str, task: BoxedTask) -> SupervisedTask {
        tokio::spawn(task).abort_handle().into()
    }

    async fn shutdown(&self) -> Result<()> {
        Ok(())
    }
}

struct OwnAnnouncer {
    id: NodeId,
    process: Arc<SimProcess>,
    gossip: MemberGossip,
}

impl PeerAnnouncer for OwnAnnouncer {
    fn announce_zookeeper_reachable(&self, reachable: bool) {
        if self.process.is_dead() {
            return;
        }
        self.gossip.announcements.send_if_modified(|all| {
            let own = all.get_mut(&self.id).and_then(Option::as_mut);
            own.is_some_and(|own| own.zookeeper_reachable.replace(reachable) != Some(reachable))
        });
    }

    fn announce_progress(&self, taken: PropagationProgress) {
        let mut last = self.gossip.taken.lock();
        if !self.process.is_dead() && last.as_ref().is_none_or(|last| last.zk_epoch <= taken.zk_epoch) {
            *last = Some(taken);
        }
    }

    fn previous_leader_progress(&self) -> Option<PropagationProgress> {
        self.gossip.taken.lock().clone()
    }
}
