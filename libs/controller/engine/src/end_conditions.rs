//! The conditions for ending the migration, beyond the guards of `migration::finalization`.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use control_protocol::roll::{RollObstacle, RollReport};
use diagnostics::{Acceptance, AcceptedFindings, Code, Failure, NextStep, OperatorAction, Recovery};
use metadata_core::image::MetadataImage;
use migration::finalization::{FinalizationBlocker, FinalizationCheck, FinalizeOptions};
use parking_lot::Mutex;
use restart_control::roll::{LedgerKeeper, RestartTracker};
use store_kraft::QuorumLog;
use store_zk::ZkStore;

use crate::marks::check_marks;
use crate::options::ControllerOptions;
use crate::settings::{SettingsCheck, describe_findings, is_skipped};
use crate::stage_gates::{GatedStage, StageGates};
use crate::standing_acceptances::add_standing;

/// Checks the conditions for finalizing the migration:
/// - the controllers have the same settings as the brokers;
/// - every restarted broker has shown that it still has its messages, and that its listeners answer as before;
/// - no setting that a broker wrote would be lost, or keep a broker from starting;
/// - no rollback has begun, and no restart is under way;
/// - the brokers' log directories are marked, except in a dry run;
/// - the program's gates are open.
pub(crate) struct EndConditions {
    log: Arc<dyn QuorumLog>,
    store: Arc<ZkStore>,
    ledger: Arc<LedgerKeeper>,
    brokers: Option<(Arc<SettingsCheck>, Arc<RestartTracker>)>,
    gates: StageGates,
    remedies: Mutex<Vec<NextStep>>,
    codes: Mutex<Vec<String>>,
    temporary: Mutex<Vec<String>>,
    /// The findings that the finalizing operator accepts. They are kept here because `migration` has only the flag
    /// `despite_brokers`, which covers all brokers at once.
    accepted: Mutex<AcceptedFindings>,
    /// What is accepted even if no operator has asked, because the migration flag was removed.
    standing: AcceptedFindings,
    /// Lets only one finalization at a time use `accepted`.
    turn: tokio::sync::Mutex<()>,
}

impl EndConditions {
    /// `brokers` is `None` if this controller serves none.
    pub(crate) fn new(
        log: Arc<dyn QuorumLog>,
        store: Arc<ZkStore>,
        ledger: Arc<LedgerKeeper>,
        brokers: Option<(Arc<SettingsCheck>, Arc<RestartTracker>)>,
        options: &ControllerOptions,
    ) -> Self {
        Self {
            log,
            store,
            ledger,
            brokers,
            gates: options.gates.clone(),
            standing: options.accepted.clone(),
            remedies: Mutex::default(),
            codes: Mutex::default(),
            temporary: Mutex::default(),
            accepted: Mutex::default(),
            turn: Default::default(),
        }
    }

    /// Applies these acceptances to one finalization, and to no other.
    pub(crate) async fn accept_during<T>(
        &self,
        accepted: &AcceptedFindings,
        finalization: impl Future<Output = T>,
    ) -> T {
        /// Clears the acceptances on drop, because the future of a dry run is dropped when its client disconnects.
        struct AcceptanceScope<'a>(&'a Mutex<AcceptedFindings>);
        impl Drop for AcceptanceScope<'_> {
            fn drop(&mut self) {
                *self.0.lock() = AcceptedFindings::default();
            }
        }

        let _turn = self.turn.lock().await;
        let scope = AcceptanceScope(&self.accepted);
        scope.0.lock().clone_from(accepted);
        let outcome = finalization.await;
        drop(scope);
        outcome
    }

    /// The remedies for the most recent objections. They are kept here because `migration` knows objections only as texts.
    pub(crate) fn remedies(&self) -> Vec<NextStep> {
        self.remedies.lock().clone()
    }

    /// The codes of the most recent objections, which are kept here for the same reason as the remedies.
    pub(crate) fn codes(&self) -> Vec<String> {
        self.codes.lock().clone()
    }

    /// Whether this is one of the most recent objections, and passes by itself.
    pub(crate) fn is_temporary(&self, blocker: &FinalizationBlocker) -> bool {
        matches!(blocker, FinalizationBlocker::Objection(text) if self.temporary.lock().contains(text))
    }

    /// Returns the objections that concern the brokers.
    async fn check_brokers(&self, despite_brokers: bool, accepted: &AcceptedFindings) -> EndObjections {
        let image = self.log.image();
        let mut found = EndObjections::default();
        let Some((settings, restarts)) = &self.brokers else {
            if !despite_brokers {
                found.texts.extend(unserved_brokers_objection(&image));
            }
            return found;
        };

        found.texts = settings.find_blockers(&*self.log, accepted).await;
        found.codes = settings.list_difference_codes();
        found.remedies.extend(settings.suggest_skipping_brokers(&image, accepted));

        let mut roll = RollReport::default();
        restarts.compare_end_offsets(&image, &mut roll).await;
        found.add(roll.check_messages_confirmed(|id| is_skipped(id, accepted)));
        // A permit checks this for the brokers before it, but no permit follows the last broker.
        restarts.check_listeners(&image, &mut roll).await;
        found.add(check_listeners(&roll, accepted));

        // Checked last, because a broker may have written a harmful setting since the last permit was granted, or while
        // the brokers were being queried above.
        let restart_blockers = settings.find_restart_blockers(&self.log.image(), self.store.held_back(), accepted);
        found.texts.extend(describe_findings(&restart_blockers));
        found
    }
}

#[async_trait]
impl FinalizationCheck for EndConditions {
    async fn find_objections(&self, FinalizeOptions { despite_brokers, dry_run }: FinalizeOptions) -> Vec<String> {
        let accepted = add_standing(&self.accepted.lock(), &self.standing);
        let registered = self.log.image().cluster().brokers().map(|(id, _)| id).collect();
        let gates = self.gates.check(GatedStage::Finalize, registered).await;

        let mut found = self.check_brokers(despite_brokers, &accepted).await;
        found.add(self.ledger.read().and_then(|ledger| ledger.check_may_finalize()));
        found.add(gates);
        // The marks are asked for last, because a rollback has to undo them.
        if !dry_run
            && found.texts.is_empty()
            && let Err(unmarked) = check_marks(&self.log.image(), &accepted)
        {
            // With its remedies, because after the removal of the flag this text is all that the status shows.
            found.texts.push(format!("{unmarked:#}"));
            found.codes.extend(unmarked.list_codes());
        }

        *self.remedies.lock() = found.remedies;
        *self.codes.lock() = found.codes;
        *self.temporary.lock() = found.temporary;
        found.texts
    }
}

/// What keeps the migration from ending.
#[derive(Default)]
struct EndObjections {
    texts: Vec<String>,
    remedies: Vec<NextStep>,
    codes: Vec<String>,
    /// Those of the texts whose cause passes by itself, as an open permit does.
    temporary: Vec<String>,
}

impl EndObjections {
    fn add(&mut self, checked: Result<(), Failure>) {
        if let Err(refusal) = checked {
            self.texts.push(refusal.to_string());
            self.remedies.extend_from_slice(refusal.remedies());
            self.codes.extend(refusal.list_codes());
            if refusal.recovery() == Recovery::Wait {
                self.temporary.push(refusal.to_string());
            }
        }
    }
}

/// Checks that no listener of a restarted broker answers worse than before, unless that broker need not answer.
fn check_listeners(roll: &RollReport, accepted: &AcceptedFindings) -> Result<(), Failure> {
    let mut changed = BTreeSet::new();
    let mut reasons = Vec::new();
    for obstacle in roll.list_obstacles() {
        if let RollObstacle::ListenerWorse { broker, .. } = obstacle
            && !is_skipped(broker, accepted)
        {
            changed.insert(broker);
            reasons.push(obstacle.to_string());
        }
    }
    if changed.is_empty() {
        return Ok(());
    }
    Err(Failure::blocked("a restarted broker does not answer as before")
        .whys(reasons)
        .with_codes(changed.iter().map(|id| Acceptance::new(Code::ListenerChanged, id)))
        .next_by(OperatorAction::accept_for(Code::ListenerChanged, &changed), "if that is intended, go on"))
}

/// The objection of a controller that serves no brokers, if a broker has registered in KRaft mode while the controllers
/// still served them.
fn unserved_brokers_objection(image: &MetadataImage) -> Option<String> {
    if image.cluster().brokers().all(|(_, broker)| broker.is_migrating_zk_broker) {
        return None;
    }
    let objection = "this controller serves no brokers, so it can't compare their settings and end offsets: start the \
                     controllers as they ran while the brokers were restarted";
    Some(objection.to_owned())
}

#[cfg(test)]
mod tests {
    use control_protocol::roll::{ListenerChange, ListenerOutcome};
    use metadata_core::id::NodeId;
    use restart_control::roll::testkit::{broker, image};

    use super::*;

    #[test]
    fn a_listener_that_answers_worse_holds_the_end_back_unless_its_broker_is_skipped() {
        let gone = || ListenerOutcome::Worse(ListenerChange::Gone);
        for (outcome, accepted, codes) in [
            (ListenerOutcome::AsBefore, "", &[][..]),
            (ListenerOutcome::NewCertificate, "", &[]),
            (gone(), "", &["LISTENER_CHANGED:3"]),
            (gone(), "BROKER_NOT_ASKED:3", &[]),
        ] {
            let mut roll = RollReport::default();
            roll.broker_mut(NodeId(3)).listeners = Some([("OUTSIDE".to_owned(), outcome)].into());
            let refusal = check_listeners(&roll, &accepted.parse().unwrap()).err();
            assert_eq!(refusal.map(|refusal| refusal.list_codes()).unwrap_or_default(), codes);
        }
    }

    #[test]
    fn a_controller_that_serves_no_brokers_does_not_vouch_for_those_in_kraft_mode() {
        for (in_zookeeper_mode, objects) in [(&[][..], false), (&[true], false), (&[true, false], true)] {
            let brokers = (1..).zip(in_zookeeper_mode).map(|(id, is_old)| broker(id, *is_old, false));
            assert_eq!(unserved_brokers_objection(&image(brokers)).is_some(), objects, "{in_zookeeper_mode:?}");
        }
    }
}
