//! Carries out requests, in random order, and checks the invariants after each.

use diagnostics::Failure;
use futures::FutureExt as _;
use metadata_core::id::NodeId;
use metadata_core::log::MetadataLog as _;
use metadata_core::projection::{EntityDifference, StoreProjection as _};
use metadata_core::record::ZkMigrationState;
use zk_session::fake::AppliedMulti;
use zk_session::{SessionId, ZkOp};
use znodes::znode::marker::SyncState;
use znodes::znode::path;
use znodes::znode::path::ZnodeKind;

use super::invariants::{BeliefStep, ComparisonCause, SimInvariant, WholeStep};
use super::net::image_at;
use super::quorum::CallFate;
use super::tamper::MultiKind;
use super::truth::{AppendStep, ClaimTruth, LogTruth, MultiStep};
use super::world::SimWorld;
use super::{InvariantViolation, writers};

/// Number of differences to report, and to look at.
const DIFFERENCES_TOLD: usize = 3;
const DIFFERENCES_LISTED: usize = 100;

impl SimWorld {
    /// Lets ZooKeeper and the quorum process pending requests.
    pub(super) async fn process_traffic(&mut self) -> Result<(), Failure> {
        let mut sessions = self.net.zookeeper.sessions();
        self.random.shuffle(&mut sessions);
        for session in sessions {
            let held = u32::try_from(self.net.zookeeper.held(session)).unwrap_or(u32::MAX);
            if held == 0 {
                continue;
            }
            let lingers = self.net.state().sessions.get(&session.0).is_some_and(|owner| owner.lingers);
            let count = match (self.chances.over, lingers) {
                (true, _) => held,
                (false, true) if self.random.draw_chance(self.chances.late_percent) => 1 + self.random.draw_below(held),
                (false, false) if self.random.draw_chance(self.chances.served_percent) => {
                    1 + self.random.draw_below(held.min(6))
                }
                _ => 0,
            };
            for _ in 0..count {
                self.net.zookeeper.release_some(session, 1);
                self.observe().await?;
                if self.broken.is_some() {
                    return Ok(());
                }
            }
        }
        self.serve_quorum().await
    }

    async fn serve_quorum(&mut self) -> Result<(), Failure> {
        let mut voters: Vec<NodeId> = self.voters.iter().copied().collect();
        self.random.shuffle(&mut voters);
        for id in voters {
            let over = self.chances.over;
            let mut count = u32::try_from(self.quorum.asked(id)).unwrap_or(u32::MAX);
            if !over {
                count = if self.random.draw_chance(self.chances.served_percent) {
                    self.random.draw_below(count + 1)
                } else {
                    0
                };
            }
            for _ in 0..count {
                self.serve_one(id).await?;
                if self.broken.is_some() {
                    return Ok(());
                }
            }
            if self.is_awake(id) && (over || self.random.draw_chance(60)) {
                self.quorum.apply(id, over || self.random.draw_chance(50));
            }
            let learns = over || self.random.draw_chance(self.chances.news_percent);
            if learns && self.is_awake(id) && !self.quorum.knows(id) {
                self.quorum.inform_member(id);
                self.net.state().trace.add_event(format_args!("node {id} learns of the leader"));
            }
        }
        Ok(())
    }

    pub(super) async fn serve_one(&mut self, id: NodeId) -> Result<(), Failure> {
        let fate = match self.random.draw_below(100) {
            _ if self.chances.over => CallFate::Answered,
            roll if roll < self.chances.log_lost_percent => CallFate::AnswerLost,
            roll if roll < 2 * self.chances.log_lost_percent => CallFate::Dropped,
            _ => CallFate::Answered,
        };
        if fate != CallFate::Answered && self.quorum.appends_next(id) {
            let kind = if fate == CallFate::AnswerLost { "lost answers of the log" } else { "dropped appends" };
            self.net.state().trace.count(kind, format_args!("node {id}"));
        }
        self.quorum.serve(id, fate);
        self.observe_log().await
    }

    fn check_invariants(&mut self, check: impl Fn(&mut dyn SimInvariant) -> super::invariants::InvariantResult) {
        for rule in &mut self.rules {
            if let Err(how) = check(&mut **rule)
                && self.broken.is_none()
            {
                self.broken = Some(InvariantViolation { id: rule.id(), never: rule.never(), how: how.to_string() });
                self.net.state().trace.add_event(format_args!("BROKEN {}: {how}", rule.id()));
            }
        }
    }

    /// Reports a violation that only the invariant's own code could detect.
    pub(super) fn report_violation(&mut self, id: &'static str, how: &str) {
        let never = self.rules.iter().find(|rule| rule.id() == id).map_or("", |rule| rule.never());
        if self.broken.is_none() {
            self.broken = Some(InvariantViolation { id, never, how: how.to_owned() });
            self.net.state().trace.add_event(format_args!("BROKEN {id}: {how}"));
        }
    }

    /// Checks the multis that were carried out since the last call.
    pub(super) async fn observe(&mut self) -> Result<(), Failure> {
        for applied in self.net.zookeeper.history_from(self.seen_multis) {
            self.seen_multis += 1;
            self.observe_multi(&applied).await?;
        }
        Ok(())
    }

    async fn observe_multi(&mut self, applied: &AppliedMulti) -> Result<(), Failure> {
        let after = ClaimTruth::from(&self.net.now());
        let before = std::mem::replace(&mut self.decisive, after.clone());
        let owner = applied.session.and_then(|session| self.net.state().sessions.get(&session.0).cloned());
        let kind = MultiKind::of(&applied.ops);
        let by = owner.as_ref().zip(applied.session).map(|(owner, session)| (owner.node, session));
        self.trace_multi(by, kind, applied, &after);
        if owner.is_some_and(|owner| owner.lingers) && kind != MultiKind::Barrier {
            let late = if applied.outcome.is_ok() { "late multis applied" } else { "late multis refused" };
            self.net.state().trace.tick(late);
        }
        if applied.outcome.is_err() {
            return Ok(());
        }
        self.net.remember();
        let log = self.quorum.log();
        let voters = self.voters.clone();
        let truth = self.log.clone();
        let image_at = |end| {
            let image = log.read_image_at_most(end).now_or_never()?.ok()??;
            (image.position().end_offset == end).then_some(image)
        };
        let ops = &applied.ops;
        let image_at = &image_at;
        let step = MultiStep { by, kind, ops, before: &before, after: &after, log: &truth, voters: &voters, image_at };
        self.check_invariants(|rule| rule.check_multi(&step));
        if let Some(marker) = after.marker() {
            self.furthest = self.furthest.max(marker.position);
        }
        if by.is_some() && kind == MultiKind::Chain {
            self.compare_if_whole(&before, &after).await?;
        }
        Ok(())
    }

    /// Adds a multi to the trace.
    fn trace_multi(
        &self,
        by: Option<(NodeId, SessionId)>,
        kind: MultiKind,
        applied: &AppliedMulti,
        after: &ClaimTruth,
    ) {
        let who = match by {
            Some((node, session)) => format!("node {node} by {session}"),
            None => "another client".to_owned(),
        };
        let outcome = match &applied.outcome {
            Ok(_) => "applied".to_owned(),
            Err(error) => format!("refused, {error}"),
        };
        let marker = match after.marker() {
            Some(marker) => {
                let chain = marker.chain.as_ref();
                let sync = chain.is_none_or(|chain| chain.sync != SyncState::Done);
                let under_way = chain
                    .and_then(|chain| Some(format!(" and {} ops up to {}", chain.next_op, chain.batch_end?)))
                    .unwrap_or_default();
                format!("marker at {}{under_way}{}", marker.position, if sync { ", not in step" } else { "" })
            }
            None => "no marker".to_owned(),
        };
        let first = applied.ops.iter().find(|op| !matches!(op, ZkOp::Check { .. })).map_or("", ZkOp::path);
        let ops = applied.ops.len();
        let state = &self.net;
        state.state().trace.add_event(format_args!("{who}: {kind:?} of {ops} ops ({first}) {outcome}; {marker}"));
    }

    /// Compares the tree if the marker indicates that it equals the image at its position.
    async fn compare_if_whole(&mut self, before: &ClaimTruth, after: &ClaimTruth) -> Result<(), Failure> {
        let whole = |decisive: &ClaimTruth| {
            let marker = decisive.marker()?;
            let chain = marker.chain.as_ref()?;
            (chain.sync == SyncState::Done && chain.batch_end.is_none()).then_some(marker.position)
        };
        let Some(position) = whole(after) else { return Ok(()) };
        if whole(before) == Some(position) {
            return Ok(());
        }
        let was_running = before.marker().and_then(|marker| marker.chain.as_ref()).map(|chain| chain.sync);
        let by = if was_running.is_some_and(|sync| sync != SyncState::Done) {
            ComparisonCause::Sync
        } else {
            ComparisonCause::Batch
        };
        if by == ComparisonCause::Sync {
            self.disturbed = false;
        } else if self.disturbed || !self.random.draw_chance(40) {
            return Ok(());
        }
        self.compare(position, by).await
    }

    /// Compares the tree with the image at a position.
    pub(super) async fn compare(
        &mut self,
        at: metadata_core::id::Position,
        by: ComparisonCause,
    ) -> Result<(), Failure> {
        // Another invariant covers positions that the log does not have.
        let Some(image) = image_at(&self.quorum.log(), at) else { return Ok(()) };
        let comparison = self.oracle.compare(&image, DIFFERENCES_LISTED).await;
        let comparison =
            comparison.map_err(|error| Failure::failed(format!("ZooKeeper can't be compared: {error}")))?;
        self.net.state().trace.tick("comparisons");
        // Only a sync repairs znodes that other clients created and that no batch concerns.
        let strange = |difference: &EntityDifference| {
            // ZooKeeper decides these settings while there are two writers; the result is checked at the end.
            let is_undecided = self.writers.is_some()
                && (ZnodeKind::of(&difference.entity).is_setting() || writers::is_brokers_topic(&difference.entity));
            // Ids that were given out during the copy are only picked up by the sync.
            let given_meanwhile = by == ComparisonCause::Copy && difference.entity == path::PRODUCER_IDS;
            is_undecided
                || given_meanwhile
                || (difference.expected.is_none() && self.foreign.contains(&difference.entity))
        };
        let differences: Vec<EntityDifference> =
            comparison.differences.iter().filter(|difference| !strange(difference)).cloned().collect();
        let tolerated = comparison.differences.len() - differences.len();
        let divergent = comparison.total().divergent - u64::try_from(tolerated).unwrap_or_default();
        let step = WholeStep {
            at,
            by,
            divergent,
            differences: differences.get(..DIFFERENCES_TOLD.min(differences.len())).unwrap_or_default(),
        };
        self.check_invariants(|rule| rule.check_tree(&step));
        Ok(())
    }

    /// Checks the batches that were committed since the last call.
    pub(super) async fn observe_log(&mut self) -> Result<(), Failure> {
        let log = self.quorum.log();
        let batches =
            log.read(self.log_end(), usize::MAX).await.map_err(|error| Failure::failed(format!("the log: {error}")))?;
        for batch in batches {
            // During a transaction, the image is still the one before it.
            let image = log
                .read_image_at_most(batch.end_offset)
                .await
                .map_err(|error| Failure::failed(format!("the log: {error}")))?;
            let image = image.unwrap_or_default().with_position(batch.end(), batch.timestamp);
            let after = LogTruth { extent: log.extent(), image };
            let before = std::mem::replace(&mut self.log, after.clone());
            {
                let mut state = self.net.state();
                state.positions.push(batch.end());
                state.trace.add_event(format_args!(
                    "the log ends at {}, {} records, {}",
                    batch.end(),
                    batch.records.len(),
                    after.state()
                ));
            }
            let step = AppendStep { batch: &batch, before: &before, after: &after };
            self.check_invariants(|rule| rule.append(&step));
            let copied = after.state() == ZkMigrationState::Migration && before.state() != after.state();
            if copied {
                self.net.state().trace.tick("copies");
            }
            // A controller that took the role between the copy's last barrier and its end may have written: this is
            // ZK_GOVERNED.
            if copied && !self.decisive.is_governed_elsewhere(&self.voters) {
                self.compare(batch.end(), ComparisonCause::Copy).await?;
            }
        }
        Ok(())
    }

    /// Checks what the controllers report of themselves, and what the decorators detected.
    pub(super) fn look_at_beliefs(&mut self) {
        let reported = std::mem::take(&mut self.net.state().broken);
        for (id, how) in reported {
            self.report_violation(id, &how);
        }
        let furthest = self.furthest;
        let beliefs: Vec<_> = self
            .nodes
            .iter()
            .filter_map(|(id, node)| Some((*id, node.handle.watch().borrow().store_position?)))
            .collect();
        for (node, store_position) in beliefs {
            let step = BeliefStep { node, store_position, furthest };
            self.check_invariants(|rule| rule.check_belief(&step));
        }
    }
}
