//! A batch in progress: its plan, and the multis that the plan is cut into.

use std::collections::{BTreeMap, HashSet};

use metadata_core::error::{Error, Result, WriteOutcome};
use metadata_core::id::Position;
use metadata_core::store::MetadataBatch;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use zk_session::ZkOp;
use znodes::project::{OpReplacement, PlannedOp, ProjectedEntity, ZnodeLifetime, ZnodeOp};

/// The maximum number of our ops in one multi. More does not improve throughput.
pub(super) const OPS_PER_MULTI_MAX: usize = 100;

/// The largest multi in bytes. An op that is larger is sent alone.
pub(super) const MULTI_SIZE_MAX: usize = 512 << 10;

/// A submitted batch.
pub(super) struct QueuedBatch {
    pub(super) batch: MetadataBatch,
    /// The plan, made when the first multi of the batch is issued.
    pub(super) plan: Option<BatchPlan>,
    /// Whether its first ops are in ZooKeeper.
    pub(super) partial: bool,
    /// Whether a multi of the batch was sent and it is unknown whether that is, or will be, applied.
    pub(super) in_doubt: bool,
    answer: Option<oneshot::Sender<Result<Position>>>,
    _permit: Option<OwnedSemaphorePermit>,
}

/// A batch's plan. Indices never change: an op that is not sent keeps its index, so that a successor counts the same
/// way.
pub(super) struct BatchPlan {
    pub(super) ops: Vec<PlannedOp>,
    /// Whether the plan includes change notifications.
    pub(super) notify: bool,
    /// Ops that were planned again because another client wrote there, by index.
    pub(super) replanned: BTreeMap<u32, OpReplacement>,
    /// Entities that were left out of ZooKeeper and now fit again. Before the first multi is sent, their ops are
    /// replaced by ops that write them completely.
    pub(super) to_repair: Vec<ProjectedEntity>,
    /// Whether ops were replaced for `to_repair`. The next leader can't reproduce such a plan, so the marker says that
    /// a sync is running until all of it is applied.
    pub(super) repaired: bool,
}

/// The part of a plan that fits into one multi.
pub(super) struct MultiSlice {
    pub(super) ops: Vec<ZkOp>,
    /// The index in the plan of each op.
    pub(super) indices: Vec<u32>,
    /// The first index after this slice.
    pub(super) next_op: u32,
    /// Whether the plan ends here.
    pub(super) last: bool,
}

impl QueuedBatch {
    pub(super) fn new(
        batch: MetadataBatch,
        answer: oneshot::Sender<Result<Position>>,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Self {
        Self { batch, plan: None, partial: false, in_doubt: false, answer: Some(answer), _permit: permit }
    }

    /// Answers the caller, if it is still waiting.
    pub(super) fn answer(&mut self, result: Result<Position>) {
        if let Some(answer) = self.answer.take() {
            let _ = answer.send(result);
        }
    }

    /// The outcome of a batch that the chain gives up. It is certain only if nothing was sent, or if all that was sent
    /// was refused.
    pub(super) fn outcome(&self) -> WriteOutcome {
        if self.partial || self.in_doubt { WriteOutcome::Unknown } else { WriteOutcome::NotApplied }
    }

    /// Fails the batch with `error`.
    pub(super) fn fail(&mut self, error: Error) {
        self.answer(Err(error));
    }
}

impl BatchPlan {
    /// `withheld` has the ops that are known in advance not to be sent as planned, by index.
    pub(super) fn new(ops: Vec<PlannedOp>, notify: bool, withheld: BTreeMap<u32, OpReplacement>) -> Self {
        Self { ops, notify, replanned: withheld, to_repair: Vec::new(), repaired: false }
    }

    /// Replaces all ops of `entities` by `complete_ops`, which write them completely. Indices change, so this is only
    /// possible before the first multi.
    pub(super) fn repair(&mut self, entities: &[ProjectedEntity], complete_ops: Vec<PlannedOp>) {
        let mut kept = Vec::new();
        let mut replanned = BTreeMap::new();
        for (index, planned) in (0u32..).zip(std::mem::take(&mut self.ops)) {
            if entities.contains(&planned.entity) {
                continue;
            }
            if let Some(replacement) = self.replanned.remove(&index)
                && let Ok(new_index) = u32::try_from(kept.len())
            {
                replanned.insert(new_index, replacement);
            }
            kept.push(planned);
        }

        kept.extend(complete_ops);
        self.ops = kept;
        self.replanned = replanned;
        self.to_repair.clear();
        self.repaired = true;
    }

    /// Cuts the next multi from index `from` on. `room` is how many bytes of ops fit into it.
    pub(super) fn next_slice(
        &self,
        from: u32,
        room: usize,
        chroot_bytes: usize,
        left_out: &HashSet<ProjectedEntity>,
    ) -> MultiSlice {
        let mut slice = MultiSlice { ops: Vec::new(), indices: Vec::new(), next_op: from, last: false };
        let mut bytes = 0;
        for (index, planned) in (0u32..).zip(&self.ops).skip(usize::try_from(from).unwrap_or(usize::MAX)) {
            let Some(op) = self.op_at(index, planned, left_out) else {
                slice.next_op = index + 1;
                continue;
            };

            let size = op.wire_size(chroot_bytes);
            if !slice.ops.is_empty() && (slice.ops.len() >= OPS_PER_MULTI_MAX || bytes + size > room) {
                return slice;
            }
            bytes += size;
            slice.ops.push(op);
            slice.indices.push(index);
            slice.next_op = index + 1;
        }
        slice.last = true;
        slice
    }

    /// The op to send for the `planned` one at `index`, or `None` if nothing is sent for it.
    fn op_at(&self, index: u32, planned: &PlannedOp, left_out: &HashSet<ProjectedEntity>) -> Option<ZkOp> {
        if left_out.contains(&planned.entity) {
            return None;
        }
        match self.replanned.get(&index) {
            Some(OpReplacement::Instead(op)) => Some(zk_op(op)),
            Some(OpReplacement::Nothing) => None,
            Some(OpReplacement::FullSync) | None => Some(zk_op(&planned.op)),
        }
    }
}

/// Converts a planned op to an op of the ZooKeeper client. The op expects no version of its znode, because the chain's
/// checks fence the multi as a whole. The exception is the producer id block, whose version `expect_producer_ids` adds
/// later.
pub(super) fn zk_op(op: &ZnodeOp) -> ZkOp {
    match op {
        ZnodeOp::Create { path, data, mode, access } => ZkOp::Create {
            path: path.to_string(),
            data: data.clone().unwrap_or_default(),
            acl: super::acl(*access),
            mode: match mode {
                ZnodeLifetime::Persistent => zk_session::CreateMode::Persistent,
                ZnodeLifetime::PersistentSequential => zk_session::CreateMode::PersistentSequential,
            },
        },
        ZnodeOp::Set { path, data } => {
            ZkOp::SetData { path: path.to_string(), data: data.clone().unwrap_or_default(), version: None }
        }
        ZnodeOp::Delete { path } => ZkOp::Delete { path: path.to_string(), version: None },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn planned(sizes: &[usize]) -> BatchPlan {
        let ops = (0..).zip(sizes).map(|(index, size)| PlannedOp {
            entity: ProjectedEntity::Token(format!("t{index}").into()),
            op: ZnodeOp::Set { path: format!("/n{index}").into(), data: Some(vec![b'x'; *size].into()) },
        });
        BatchPlan::new(ops.collect(), false, BTreeMap::new())
    }

    fn cuts(plan: &BatchPlan, room: usize, left_out: &HashSet<ProjectedEntity>) -> Vec<(Vec<u32>, u32, bool)> {
        let mut from = 0;
        let mut cuts = Vec::new();
        loop {
            let cut = plan.next_slice(from, room, 0, left_out);
            from = cut.next_op;
            cuts.push((cut.indices, cut.next_op, cut.last));
            if cut.last {
                return cuts;
            }
        }
    }

    #[test]
    fn a_plan_is_cut_by_count_and_by_size_and_a_large_op_goes_alone() {
        let by_count = cuts(&planned(&[10; 250]), MULTI_SIZE_MAX, &HashSet::new());
        assert_eq!(by_count.iter().map(|(ops, ..)| ops.len()).collect::<Vec<_>>(), [100, 100, 50]);
        let by_size = cuts(&planned(&[400, 400, 2000, 400]), 1000, &HashSet::new());
        assert_eq!(by_size, [(vec![0, 1], 2, false), (vec![2], 3, false), (vec![3], 4, true)]);
    }

    #[test]
    fn an_empty_plan_is_one_multi_that_moves_the_marker() {
        assert_eq!(cuts(&planned(&[]), 1000, &HashSet::new()), [(vec![], 0, true)]);
    }

    #[test]
    fn what_is_left_out_keeps_its_index() {
        let left_out = HashSet::from([ProjectedEntity::Token("t1".into()), ProjectedEntity::Token("t3".into())]);
        let cut = cuts(&planned(&[400; 4]), 500, &left_out);
        assert_eq!(cut, [(vec![0], 2, false), (vec![2], 4, true)]);
    }

    #[test]
    fn a_replanned_op_stands_under_its_old_index() {
        let mut plan = planned(&[10; 3]);
        plan.replanned.insert(0, OpReplacement::Nothing);
        plan.replanned.insert(1, OpReplacement::Instead(ZnodeOp::Delete { path: "/other".into() }));
        let cut = plan.next_slice(0, 1000, 0, &HashSet::new());
        assert_eq!(cut.indices, [1, 2]);
        assert_eq!(cut.ops.first().map(|op| op.path()), Some("/other"));
    }

    #[test]
    fn what_is_withheld_stays_withheld_when_an_entity_before_it_is_made_whole() {
        let mut plan = planned(&[10; 4]);
        plan.replanned.insert(2, OpReplacement::Nothing);
        let whole = planned(&[10; 1]).ops;
        plan.repair(&[ProjectedEntity::Token("t1".into())], whole);
        let kept: Vec<_> = plan.ops.iter().map(|op| op.entity.clone()).collect();
        assert_eq!(kept, ["t0", "t2", "t3", "t0"].map(|id| ProjectedEntity::Token(id.into())));
        assert_eq!(plan.replanned.keys().collect::<Vec<_>>(), [&1]);
    }
}
