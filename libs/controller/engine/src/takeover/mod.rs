//! Carries a takeover through to its end. Either the brokers without migration settings show that they work with this
//! controller, or the controller role is given back to them.
//!
//! The operator's order to take over is kept in the quorum's log until then. So it does not matter which controller leads at the end,
//! nor whether the operator is still connected: a leader that is elected in between starts the proof from the
//! beginning.

pub(crate) mod deletions;
pub(crate) mod one_restart;
pub(crate) mod proof;

mod step;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use broker_service::serve::BrokerService;
use control_protocol::{RollbackOrder, RollbackReport, TakeoverRequest};
use diagnostics::Failure;
use metadata_core::id::{KRaftLeaderEpoch, NodeId};
use metadata_core::message_code::MessageCode;
use metadata_core::record::ZkMigrationState;
use migration::MigrationHandle;
use store_kraft::QuorumLog;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval};

use self::step::{
    TakeoverActivity, TakeoverState, TakeoverStep, TimeSpent, decide_next_step, has_waited_for_zookeeper,
};
use crate::report::refusal::reasons_of;
use crate::rollback::RollbackContext;
use crate::takeover_order::StoredOrder;

/// How often the brokers' evidence is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long to wait after a failed attempt to give the role back.
const TRIED_AGAIN_AFTER: Duration = Duration::from_secs(10);

/// How long brokers may take to elect a controller. After that the outcome says that there is none.
const ELECTED_WITHIN: Duration = Duration::from_secs(30);

/// How a takeover ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TakeoverOutcome {
    /// Every broker works with this controller.
    Proved,
    /// The takeover was kept waiting for too long. ZooKeeper was not claimed, and won't be until the next order.
    NotTakenOver { why: Vec<String> },
    /// The brokers have their own controller back, because they did not work with this one, or, if `lacks` is empty,
    /// because a trial is over.
    RolledBack { lacks: Vec<String>, rolled_back: TakeoverRollback },
    /// The controller role can't be given back now. This is retried until it succeeds, or until the brokers have given
    /// the evidence that `lacks` lists.
    RollbackFailed { lacks: Vec<String>, why: Vec<String>, codes: Vec<String> },
}

/// The brokers have their own controller again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TakeoverRollback {
    /// The broker that is the controller; `None` if none was elected in time.
    pub(crate) controller: Option<i32>,
    /// What needs attention.
    pub(crate) troubles: Vec<String>,
    /// See [`RollbackReport::marked_for_deletion`].
    pub(crate) marked_for_deletion: Vec<String>,
}

/// Everything that a takeover needs.
pub(crate) struct TakeoverContext {
    pub(crate) own_id: NodeId,
    pub(crate) log: Arc<dyn QuorumLog>,
    pub(crate) handle: MigrationHandle,
    pub(crate) service: Arc<BrokerService>,
    pub(crate) rollback_context: RollbackContext,
    /// How the last takeover under this leader ended; `None` while none has.
    pub(crate) outcome: Arc<watch::Sender<Option<TakeoverOutcome>>>,
}

/// What one leader knows about one order.
#[derive(Debug)]
struct OrderProgress {
    order: TakeoverRequest,
    /// The epoch in which this controller leads.
    epoch: KRaftLeaderEpoch,
    /// Whether the order was passed to the migration. That is done only once, because each time makes the migration
    /// retry immediately.
    is_order_sent: bool,
    last_checked_at: Instant,
    spent: TimeSpent,
    /// All brokers that have been alive since the order. They are remembered because a broker that our requests have
    /// crashed is no longer in `/brokers/ids`, but must still fail the proof.
    alive: BTreeSet<NodeId>,
    /// When the proof of a trial succeeded.
    proved_at: Option<Instant>,
    /// When the last attempt to give the role back failed.
    rollback_failed_at: Option<Instant>,
    /// The reasons for a rollback that has stopped the migration and then failed. Once this is set, only the rollback
    /// is retried.
    rollback_reasons: Option<Vec<String>>,
}

impl OrderProgress {
    fn new(order: TakeoverRequest, epoch: KRaftLeaderEpoch) -> Self {
        Self {
            order,
            epoch,
            is_order_sent: false,
            last_checked_at: Instant::now(),
            spent: TimeSpent::default(),
            alive: BTreeSet::new(),
            proved_at: None,
            rollback_failed_at: None,
            rollback_reasons: None,
        }
    }
}

impl TakeoverContext {
    /// Carries out the standing order while this controller leads. Runs until it is dropped, or until the role is given
    /// back.
    pub(crate) async fn run(self) {
        let mut ticks = interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut last: Option<OrderProgress> = None;
        loop {
            ticks.tick().await;
            // Read the epoch before the order, so that the order includes the changes of all earlier leaders.
            let epoch = self.wait_for_leader_epoch().await;
            // Once the migration is finalized there is nothing to give back.
            let is_finalized = self.log.image().zk_migration_state() == ZkMigrationState::PostMigration;
            let standing = if is_finalized { None } else { StoredOrder::of(&*self.log) };

            // Topic deletions are paused until the takeover is proved. Followers do this too, so that it is already in
            // effect when one of them is elected.
            let is_trial_proved = last.as_ref().is_some_and(|progress| progress.proved_at.is_some());
            let is_unproved = standing.as_ref().is_some_and(|standing| !standing.proved) && !is_trial_proved;
            let is_unreadable = !is_finalized && StoredOrder::check_readable(&*self.log).is_err();
            self.rollback_context.turns.deletions_paused.send_replace(is_unproved || is_unreadable);

            let Some(epoch) = epoch else {
                self.forget_order(&mut last).await;
                continue;
            };
            let Some(standing) = standing else {
                self.forget_order(&mut last).await;
                continue;
            };
            if standing.proved {
                self.forget_order(&mut last).await;
                if !standing.uncompared.is_empty() {
                    self.record_comparisons(standing).await;
                }
                continue;
            }

            let mut progress = match last.take() {
                Some(progress) if progress.order == standing.order && progress.epoch == epoch => progress,
                _ => OrderProgress::new(standing.order, epoch),
            };
            let is_due = progress.rollback_failed_at.is_none_or(|at| at.elapsed() >= TRIED_AGAIN_AFTER);
            if is_due {
                let has_ended = self.advance(&mut progress).await;
                if has_ended {
                    return;
                }
            }
            last = Some(progress);
        }
    }

    /// Stops working on the last order, if there was one, so that the migration claims nothing for it.
    async fn forget_order(&self, last: &mut Option<OrderProgress>) {
        if last.take().is_some()
            && let Err(error) = self.handle.cancel_takeover().await
        {
            tracing::debug!(%error, "no migration is left that could claim");
        }
    }

    /// The epoch in which this controller is responsible for the order, if it is. No leader is active on a log with an
    /// unfinished rollback, but the leader must still finish it.
    async fn wait_for_leader_epoch(&self) -> Option<KRaftLeaderEpoch> {
        let leadership = self.log.wait_for_leadership(None).await.ok()?;
        if leadership.leader != Some(self.own_id) {
            return None;
        }
        if leadership.active || self.rollback_context.has_begun() { Some(leadership.epoch) } else { None }
    }

    /// Takes the next step. Returns whether there is nothing left to control.
    async fn advance(&self, progress: &mut OrderProgress) -> bool {
        if let Some(lacks) = progress.rollback_reasons.clone() {
            return self.roll_back(progress, lacks).await;
        }
        if self.rollback_context.has_begun() {
            // The rollback must be finished whatever the brokers show now, because no later leader could become active
            // on the sealed log.
            let mut lacks = self.list_missing_evidence(progress);
            lacks.push("the controllers had already begun to give the role back to the brokers".to_owned());
            return self.roll_back(progress, lacks).await;
        }

        // The migration may not know the order yet, because the operator may have given it to an earlier leader.
        if !progress.is_order_sent
            && self.handle.take_over(progress.epoch, progress.order.without.clone()).await.is_err()
        {
            return true;
        }
        progress.is_order_sent = true;

        let state = self.read_state(progress);
        match decide_next_step(&progress.order, state) {
            TakeoverStep::Wait => {}
            TakeoverStep::Proved if progress.order.trial_seconds.is_some() => progress.proved_at = Some(Instant::now()),
            TakeoverStep::Proved => self.mark_proved(progress).await,
            TakeoverStep::GiveUp => return self.give_up(progress).await,
            TakeoverStep::RollBack(lacks) => {
                self.service.abandon_proof().await;
                return self.roll_back(progress, lacks).await;
            }
        }
        false
    }

    fn read_state(&self, progress: &mut OrderProgress) -> TakeoverState {
        let status = self.handle.watch().borrow().clone();
        // Before everything is copied, brokers get no request that could bring them down.
        if status.log_state != ZkMigrationState::Migration {
            progress.alive.clear();
        }
        progress.alive.extend(status.brokers.keys());

        let activity = TakeoverActivity::of(&status);
        progress.spent.add_time(activity, progress.last_checked_at.elapsed());
        progress.last_checked_at = Instant::now();
        TakeoverState {
            activity,
            spent: progress.spent,
            lacks: self.list_missing_evidence(progress),
            proved: progress.proved_at.map(|at| at.elapsed()),
        }
    }

    /// The evidence that brokers have not given yet, except for the brokers that the order leaves out.
    fn list_missing_evidence(&self, progress: &OrderProgress) -> Vec<String> {
        let image = self.log.image();
        let evidence = self.service.evidence();
        proof::describe_missing_proof(
            &image,
            evidence.as_ref(),
            &progress.alive,
            &progress.order.without,
            self.own_id,
            Instant::now(),
        )
    }

    /// Marks the order as done. It stays in the log only if later leaders need it, to know which brokers were left out
    /// or that an old release needs the agent.
    async fn mark_proved(&self, progress: &OrderProgress) {
        let Some(standing) = StoredOrder::of(&*self.log).filter(|standing| standing.order == progress.order) else {
            return;
        };
        let standing = StoredOrder { proved: true, uncompared: self.still_uncompared(&standing), ..standing };
        match standing.write(&*self.log).await {
            Ok(()) => drop(self.outcome.send_replace(Some(TakeoverOutcome::Proved))),
            Err(failure) => tracing::debug!(%failure, "the order stands until this is written"),
        }
    }

    fn still_uncompared(&self, standing: &StoredOrder) -> BTreeSet<NodeId> {
        let evidence = self.service.evidence().unwrap_or_default();
        let is_compared = |id: &NodeId| evidence.get(id).is_some_and(proof::has_compared_ids);
        standing.uncompared.iter().copied().filter(|id| !is_compared(id)).collect()
    }

    /// Records in the order which of the left-out brokers have compared their topic ids by now, so that later leaders
    /// know.
    async fn record_comparisons(&self, standing: StoredOrder) {
        let uncompared = self.still_uncompared(&standing);
        if uncompared != standing.uncompared
            && let Err(failure) = (StoredOrder { uncompared, ..standing }).write(&*self.log).await
        {
            tracing::debug!(%failure, "the brokers count as not compared until this is written");
        }
    }

    /// Ends an order because the migration does not reach dual-write. The order must not be carried out hours later,
    /// when the operator no longer expects it, and brokers whose controller role was taken must not be left without a
    /// controller. Returns whether there is nothing left to control.
    async fn give_up(&self, progress: &mut OrderProgress) -> bool {
        let status = self.handle.watch().borrow().clone();
        let mut why = reasons_of(&status);
        if why.is_empty() {
            why.push(format!("the migration has been in state {} for too long", status.state));
        }

        // If the order is not withdrawn below, it must be passed to the migration again.
        progress.is_order_sent = false;
        // From here on nothing new is claimed.
        let Ok(state) = self.handle.cancel_takeover().await else { return true };
        // The migration has made progress in the meantime, so don't give up yet.
        if state != status.state {
            return false;
        }

        match self.rollback_context.has_claimed_zookeeper().await {
            Ok(true) if has_waited_for_zookeeper(&status) => progress.spent.waiting = Duration::ZERO,
            Ok(true) => return self.roll_back(progress, why).await,
            Ok(false) => match self.log.set_standing_order(None).await {
                Ok(()) => drop(self.outcome.send_replace(Some(TakeoverOutcome::NotTakenOver { why }))),
                Err(error) => tracing::debug!(%error, "the order stands until it can be taken back"),
            },
            Err(failure) => self.note_failed_rollback(progress, why, &failure),
        }
        false
    }

    /// Returns whether the brokers have their own controller again. The outcome is published either way.
    async fn roll_back(&self, progress: &mut OrderProgress, lacks: Vec<String>) -> bool {
        if !lacks.is_empty() {
            tracing::warn!(
                ?lacks,
                "brokers don't work with this controller, so it gives the controller role back to them"
            );
        }
        let order = RollbackOrder { dry_run: false, election_max: ELECTED_WITHIN, despite_brokers: false };
        match self.rollback_context.run_automatic(order).await {
            Ok(report) => {
                let RollbackReport { elected: controller, troubles, marked_for_deletion, .. } = report;
                let rolled_back = TakeoverRollback { controller, troubles, marked_for_deletion };
                self.outcome.send_replace(Some(TakeoverOutcome::RolledBack { lacks, rolled_back }));
                true
            }
            Err(failure) => {
                let has_migration_stopped = self.handle.watch().has_changed().is_err();
                if has_migration_stopped {
                    progress.rollback_reasons = Some(lacks.clone());
                }
                self.note_failed_rollback(progress, lacks, &failure);
                false
            }
        }
    }

    fn note_failed_rollback(&self, progress: &mut OrderProgress, lacks: Vec<String>, failure: &Failure) {
        let mut codes = failure.list_codes();
        codes.push(MessageCode::RoleNotReturned.to_string());
        tracing::warn!(code = %codes.join(","), %failure, reasons = ?failure.reasons(), "the role can't be given back now; this is retried");
        let mut why = vec![failure.what().to_owned()];
        why.extend_from_slice(failure.reasons());
        self.outcome.send_replace(Some(TakeoverOutcome::RollbackFailed { lacks, why, codes }));
        progress.rollback_failed_at = Some(Instant::now());
    }
}
