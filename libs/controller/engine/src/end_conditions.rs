//! The conditions for ending the migration, beyond the guards of `migration::finalization`.

use std::sync::Arc;

use async_trait::async_trait;
use control_protocol::roll::RollReport;
use diagnostics::{AcceptedFindings, NextStep};
use metadata_core::image::MetadataImage;
use migration::finalization::{FinalizationCheck, FinalizeOptions};
use parking_lot::Mutex;
use restart_control::roll::{LedgerKeeper, RestartTracker};
use store_kraft::QuorumLog;
use store_zk::ZkStore;

use crate::settings::{SettingsCheck, describe_findings, is_skipped};

/// Checks the conditions for finalizing the migration:
/// - the controllers have the same settings as the brokers;
/// - every restarted broker has shown that it still has its messages;
/// - no setting that a broker wrote would be lost, or keep a broker from starting;
/// - no rollback has begun, and no restart is under way.
pub(crate) struct EndConditions {
    log: Arc<dyn QuorumLog>,
    store: Arc<ZkStore>,
    ledger: Arc<LedgerKeeper>,
    brokers: Option<(Arc<SettingsCheck>, Arc<RestartTracker>)>,
    remedies: Mutex<Vec<NextStep>>,
    codes: Mutex<Vec<String>>,
    /// The findings that the finalizing operator accepts. They are kept here because `migration` has only the flag
    /// `despite_brokers`, which covers all brokers at once.
    accepted: Mutex<AcceptedFindings>,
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
    ) -> Self {
        Self {
            log,
            store,
            ledger,
            brokers,
            remedies: Mutex::default(),
            codes: Mutex::default(),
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

    /// Returns the objections that concern the brokers, and the remedies for them.
    async fn check_brokers(&self, despite_brokers: bool) -> (Vec<String>, Vec<NextStep>) {
        let image = self.log.image();
        let Some((settings, restarts)) = &self.brokers else {
            let mut objections = Vec::new();
            if !despite_brokers {
                objections.extend(unserved_brokers_objection(&image));
            }
            return (objections, Vec::new());
        };

        let accepted = self.accepted.lock().clone();
        let mut objections = settings.find_blockers(&*self.log, &accepted).await;
        let mut codes = settings.list_difference_codes();
        let mut remedies = Vec::from_iter(settings.suggest_skipping_brokers(&image, &accepted));

        let mut roll = RollReport::default();
        restarts.compare_end_offsets(&image, &mut roll).await;
        if let Err(loss) = roll.check_messages_confirmed(|id| is_skipped(id, &accepted)) {
            objections.push(loss.to_string());
            remedies.extend_from_slice(loss.remedies());
            codes.extend(loss.list_codes());
        }

        *self.codes.lock() = codes;
        // Checked last, because a broker may have written a harmful setting since the last permit was granted, or while
        // the brokers were being queried above.
        objections
            .extend(describe_findings(&settings.find_restart_blockers(&self.log.image(), self.store.held_back())));
        (objections, remedies)
    }
}

#[async_trait]
impl FinalizationCheck for EndConditions {
    async fn find_objections(&self, FinalizeOptions { despite_brokers, .. }: FinalizeOptions) -> Vec<String> {
        let (mut objections, mut remedies) = self.check_brokers(despite_brokers).await;
        if let Err(refusal) = self.ledger.read().and_then(|ledger| ledger.check_may_finalize()) {
            objections.push(refusal.to_string());
            remedies.extend_from_slice(refusal.remedies());
        }
        *self.remedies.lock() = remedies;
        objections
    }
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
    use restart_control::roll::testkit::{broker, image};

    use super::*;

    #[test]
    fn a_controller_that_serves_no_brokers_does_not_vouch_for_those_in_kraft_mode() {
        for (in_zookeeper_mode, objects) in [(&[][..], false), (&[true], false), (&[true, false], true)] {
            let brokers = (1..).zip(in_zookeeper_mode).map(|(id, is_old)| broker(id, *is_old, false));
            assert_eq!(unserved_brokers_objection(&image(brokers)).is_some(), objects, "{in_zookeeper_mode:?}");
        }
    }
}
