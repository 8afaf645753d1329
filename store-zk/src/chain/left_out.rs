//! Handles what is too large for one request. ZooKeeper would answer such a request by closing the connection, so it is
//! never sent: its entity is left out, and the chain goes on without it.
//!
//! The entity is then outdated or missing in ZooKeeper, so ops that are planned from two images no longer apply to it.
//! Once the entity is small enough again, or is gone from the image, its znodes are therefore read and written
//! completely, as a full sync would do. While any entity is left out, the marker says that a sync is running, because
//! the next leader doesn't know which ones they are and must compare everything.

use std::collections::BTreeMap;

use metadata_core::error::Error;
use metadata_core::store::UnrepresentableEntity;
use znodes::project::{ImageProjector, PlannedOp, ProjectedEntity, plan_sync};

use super::actor::{ChainActor, warn_unrepresentable};
use super::batch::zk_op;
use super::sync::read_entities;
use super::window::MultiFailure;

/// Whether the plan at the cursor can be issued as it is.
pub(super) enum RepairOutcome {
    Ready,
    /// Not until everything in flight is answered.
    WaitForInFlight,
    /// A read has failed. The failure has been handled, so the cursor may have moved.
    Failed,
}

enum RepairError {
    /// The session is lost.
    Failure(MultiFailure),
    /// The read failed although the session is alive, so the chain must stop.
    Stop(Error),
}

impl ChainActor {
    pub(super) fn is_oversize(&self, planned: &PlannedOp) -> bool {
        let size = zk_op(&planned.op).wire_size(self.window.session().chroot().len());
        self.multi_overhead_bytes() + size > self.options.request_size_max
    }

    pub(super) fn too_large(&self, entity: &ProjectedEntity) -> UnrepresentableEntity {
        UnrepresentableEntity {
            entity: entity.to_string(),
            reason: format!(
                "larger than ZooKeeper accepts in one request ({} bytes); it stays as it is in ZooKeeper",
                self.options.request_size_max
            ),
        }
    }

    /// Leaves out the entities of the plan at the cursor that have an op that is too large.
    pub(super) fn leave_out_oversize(&mut self) {
        let Some(planned) = self.queue.get(self.cursor.batch).and_then(|queued| queued.plan.as_ref()) else { return };
        let oversize: Vec<ProjectedEntity> = planned
            .ops
            .iter()
            .filter(|planned| self.is_oversize(planned))
            .map(|planned| planned.entity.clone())
            .collect();
        for entity in &oversize {
            self.leave_out(entity);
        }
    }

    pub(super) fn leave_out(&mut self, entity: &ProjectedEntity) {
        if self.oversized_entities.insert(entity.clone()) {
            warn_unrepresentable(&[self.too_large(entity)]);
            self.publish_oversized_entities();
        }
    }

    /// Publishes in the store what is left out now.
    pub(super) fn publish_oversized_entities(&self) {
        let mut left_out: Vec<_> = self.oversized_entities.iter().map(|entity| self.too_large(entity)).collect();
        left_out.sort();
        *self.options.oversized_entities.lock() = left_out;
    }

    /// Finds the entities in the plan at the cursor that were left out before and now fit.
    pub(super) fn note_what_fits_again(&mut self) {
        let Some(queued) = self.queue.get(self.cursor.batch) else { return };
        let Some(plan) = queued.plan.as_ref() else { return };
        let mut touched: Vec<ProjectedEntity> = Vec::new();
        for planned in &plan.ops {
            if self.oversized_entities.contains(&planned.entity) && !touched.contains(&planned.entity) {
                touched.push(planned.entity.clone());
            }
        }
        if touched.is_empty() {
            return;
        }

        let context = self.context(plan.notify);
        let projector = ImageProjector::new(&queued.batch.after, &context);
        // Compared with nothing, every znode of the entity is written, so the plan shows the size of each.
        let fits = |entity: &ProjectedEntity| {
            let complete_plan = plan_sync(&projector, entity, &BTreeMap::new());
            complete_plan.unrepresentable.is_empty()
                && !complete_plan.ops.iter().any(|planned| self.is_oversize(planned))
        };
        touched.retain(fits);
        if let Some(plan) = self.queue.get_mut(self.cursor.batch).and_then(|queued| queued.plan.as_mut()) {
            plan.to_repair = touched;
        }
    }

    /// Replaces the ops of entities that fit again by ops that write them completely.
    pub(super) async fn repair_at_cursor(&mut self) -> RepairOutcome {
        let Some(plan) = self.queue.get(self.cursor.batch).and_then(|queued| queued.plan.as_ref()) else {
            return RepairOutcome::Ready;
        };
        if plan.to_repair.is_empty() {
            return RepairOutcome::Ready;
        }
        if !self.window.is_empty() {
            return RepairOutcome::WaitForInFlight;
        }
        match self.repair(plan.to_repair.clone(), plan.notify).await {
            Ok(()) => RepairOutcome::Ready,
            Err(RepairError::Failure(failure)) => {
                Box::pin(self.settle(failure)).await;
                RepairOutcome::Failed
            }
            Err(RepairError::Stop(error)) => {
                self.stop(&error);
                RepairOutcome::Failed
            }
        }
    }

    /// Reads the entities, and puts ops that write them completely into the plan at the cursor. Nothing may be in
    /// flight, so that the read sees the state that the batch will find.
    async fn repair(&mut self, entities: Vec<ProjectedEntity>, notify: bool) -> Result<(), RepairError> {
        let Some(image) = self.queue.get(self.cursor.batch).map(|queued| queued.batch.after.clone()) else {
            return Ok(());
        };
        let reader = self.reader();
        let mut actual =
            read_entities(&reader, &entities).await.map_err(|error| match self.classify_read_failure(&error) {
                Some(failure) => RepairError::Failure(failure),
                None => RepairError::Stop(error),
            })?;

        let context = self.context(notify);
        let projector = ImageProjector::new(&image, &context);
        let mut ops = Vec::new();
        for entity in &entities {
            let sync = plan_sync(&projector, entity, &actual.remove(entity).unwrap_or_default());
            for warning in &sync.warnings {
                tracing::warn!(warning, "dual write");
            }
            tracing::info!(%entity, "metadata that was too large for ZooKeeper now fits or was deleted; updating ZooKeeper");
            ops.extend(sync.ops);
            self.oversized_entities.remove(entity);
        }

        self.publish_oversized_entities();
        if let Some(plan) = self.queue.get_mut(self.cursor.batch).and_then(|queued| queued.plan.as_mut()) {
            plan.repair(&entities, ops);
        }
        Ok(())
    }
}
