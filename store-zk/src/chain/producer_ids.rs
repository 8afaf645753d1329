//! Protects against producer ids being handed out twice.
//!
//! A deposed controller in ZooKeeper mode may still hand out ids, because it checks only the version of the block's
//! znode (Kafka: `ZkProducerIdManager`). So we overwrite the block only at the version that we know. If another block
//! has been written, the log has to learn of it first.
//!
//! Brokers without migration settings may also take ids themselves, at any time. In that case the log hands out ids
//! from a [`ReservedRange`], and its blocks are not written to ZooKeeper.

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::ProducerId;
use metadata_core::producer_ids::ReservedRange;
use zk_session::{NodeData, ZkCode, ZkError, ZkOp};
use znodes::project::{ProjectedEntity, SettingsAuthority};
use znodes::znode::path;
use znodes::znode::producer_ids::ProducerIdBlock;

use super::actor::{ChainActor, MultiContent};
use super::left_out::RepairOutcome;
use super::window::{MultiFailure, classify_failure};
use crate::error::malformed;

/// How many times a reservation is tried. It fails if a broker takes a block at the same moment.
const RESERVATIONS_MAX: u32 = 10;

impl ChainActor {
    /// See [`StoreWriter::reserve_producer_ids`](metadata_core::store::StoreWriter::reserve_producer_ids).
    pub(super) async fn reserve_producer_ids(&mut self, next: Option<ProducerId>) -> Result<Option<ReservedRange>> {
        let keeps_range = ReservedRange::containing(next).is_some() && !self.is_restored();
        if keeps_range || self.claimant.settings != SettingsAuthority::InZooKeeper {
            return Ok(None);
        }

        for _ in 0..RESERVATIONS_MAX {
            self.barrier().await?;
            let node = match self.window.session().get_data(path::PRODUCER_IDS).await {
                Ok(node) => Some(node),
                Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => None,
                Err(error) => {
                    self.settle(classify_failure(error)).await;
                    continue;
                }
            };

            let (range, op) = plan_reservation(node.as_ref(), next, self.options.secure)?;
            let marker = self.window.confirmed().marker.clone();
            self.window.issue(marker, vec![op], MultiContent { indices: Vec::new(), last: false });
            self.producer_ids_version = None;
            match self.window.wait_for_answer().await {
                Ok(_) => return Ok(Some(range)),
                Err(MultiFailure::ForeignWrite { .. }) => drop(self.window.drain().await),
                Err(failure) => self.settle(failure).await,
            }
        }
        let message = format!("no producer ids were reserved in {RESERVATIONS_MAX} attempts");
        Err(Error::unknown(ErrorKind::Unavailable, message))
    }

    /// Reads the present block before our first one is written, because its version is unknown until then.
    pub(super) async fn ensure_producer_ids_version(&mut self) -> RepairOutcome {
        if self.producer_ids_version.is_some() {
            return RepairOutcome::Ready;
        }
        let Some(queued) = self.queue.get(self.cursor.batch) else { return RepairOutcome::Ready };

        let from = usize::try_from(self.cursor.op).unwrap_or(usize::MAX);
        let mut remaining_ops = queued.plan.iter().flat_map(|plan| plan.ops.iter().skip(from));
        if !remaining_ops.any(|planned| planned.entity == ProjectedEntity::ProducerIds) {
            return RepairOutcome::Ready;
        }
        if !self.window.is_empty() {
            return RepairOutcome::WaitForInFlight;
        }

        let next_in_log = queued.batch.before.producer_id();
        match self.window.session().get_data(path::PRODUCER_IDS).await {
            Ok(node) => {
                let next_in_zookeeper =
                    ProducerIdBlock::decode(Some(&node.data)).ok().flatten().map(|block| block.next());
                if next_in_zookeeper > next_in_log {
                    self.stop_for_foreign_producer_ids().await;
                    return RepairOutcome::Failed;
                }
                self.producer_ids_version = Some(node.stat.version);
                RepairOutcome::Ready
            }
            // The write that follows creates the node.
            Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => RepairOutcome::Ready,
            Err(error) => {
                Box::pin(self.settle(classify_failure(error))).await;
                RepairOutcome::Failed
            }
        }
    }

    /// Makes writes of the block in these ops expect the version that we know, so that they can't replace another
    /// block.
    pub(super) fn expect_producer_ids(&mut self, ops: &mut [ZkOp]) {
        for op in ops {
            if let ZkOp::SetData { path, version, .. } = op
                && let Some(known) = self.producer_ids_version
                && path == path::PRODUCER_IDS
            {
                *version = Some(known);
                self.producer_ids_version = Some(known.next());
            }
        }
    }

    /// Stops the chain because another controller has handed out producer ids. It first sets the marker so that a full
    /// sync follows, which tells the log the next free id.
    pub(super) async fn stop_for_foreign_producer_ids(&mut self) {
        self.note_foreign_write();
        let position = self.window.confirmed().marker.position;
        let marker = self.marker(self.owed_sync_state(), position, None, 0, false);
        self.window.issue(marker, Vec::new(), MultiContent { indices: Vec::new(), last: false });
        // It doesn't matter whether this arrives: a successor that resumes without a sync ends up here again.
        drop(self.window.drain().await);
        self.stop(&Error::not_applied(
            ErrorKind::Conflict,
            "a controller in ZooKeeper mode that did not know it was deposed has handed out producer ids; claim ZooKeeper again",
        ));
    }
}

/// A new range, and the operation that raises the counter in `node` to its end.
fn plan_reservation(node: Option<&NodeData>, next: Option<ProducerId>, secure: bool) -> Result<(ReservedRange, ZkOp)> {
    let block = ProducerIdBlock::decode(node.map(|node| &*node.data));
    let counter = block.map_err(|reason| malformed(reason.at(path::PRODUCER_IDS)))?.map(|block| block.next());
    let exhausted = || Error::not_applied(ErrorKind::Invalid, format!("{} leaves no producer ids", path::PRODUCER_IDS));
    let range = ReservedRange::above(counter, next).ok_or_else(exhausted)?;
    let data = ProducerIdBlock::ending_before(range.end()).ok_or_else(exhausted)?.encode();
    let op = match node {
        Some(node) => ZkOp::set_data(path::PRODUCER_IDS, data, node.stat.version),
        None => ZkOp::create(path::PRODUCER_IDS, data, super::acl_of(path::PRODUCER_IDS, secure)),
    };
    Ok((range, op))
}
