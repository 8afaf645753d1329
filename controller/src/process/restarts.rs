//! The restarts of brokers into KRaft mode: how far they are, and the permits for them.

use std::time::Duration;

use checks::{Finding, group_findings};
use metadata_core::id::NodeId;
use metadata_core::record::ZkMigrationState;
use migration::DriverState;
use tokio::time::Instant;

use super::Controller;
use crate::failure::{Failure, OperatorAction, refuse, run_blocking};
use crate::hand_over::KAFKA_PROPERTIES;
use crate::quorum::wait_until_active;
use crate::report::refusal::reasons_of;
use crate::roll::{PERMIT_VALIDITY, RestartBaseline, RestartPermit, RollQuestion, RollReport};
use crate::takeover::StoredOrder;

impl Controller {
    /// How far the roll of the brokers into KRaft mode is.
    ///
    /// # Errors
    /// This controller does not lead, does not dual-write yet, or brokers have not shown yet that they work with it.
    pub async fn assess_roll(&self, question: &RollQuestion) -> Result<RollReport, Failure> {
        wait_until_active(&*self.log).await?;
        let status = self.watch().borrow().clone();
        let (image, left_out) = (self.log.image(), self.left_out());
        let not_yet = |what: &str| Failure::blocked(format!("no broker may be restarted into KRaft mode yet: {what}"));
        if !self.is_proved() {
            return Err(not_yet("the brokers have not shown that they work with the new controllers")
                .whys(self.describe_unserved_brokers(&left_out))
                .next_by(OperatorAction::TakeOver, "wait until they have, or have their own controller back"));
        }
        if status.state != DriverState::DualWrite && image.zk_migration_state() != ZkMigrationState::PostMigration {
            return Err(not_yet("dual-write is not running")
                .whys(reasons_of(&status))
                .next_by(OperatorAction::ShowStatus, "see what the migration waits for"));
        }
        let uncompared = StoredOrder::uncompared_brokers(&*self.log);
        let unheard = self.handle.unheard_brokers(&image).into_iter();
        let mut report = RollReport::leaving_out(&image, status.brokers.keys().copied(), question, &left_out)
            .with_uncompared(&image, &uncompared)
            .with_wait_reasons(self.describe_unserved_brokers(&left_out))
            .with_wait_reasons(
                unheard
                    .map(|id| {
                        format!("broker {id} may have been restarted: this controller waits for its next heartbeat")
                    })
                    .collect(),
            );
        let turned_away = self.service().map(|service| service.refused_registrations()).unwrap_or_default();
        let turned_away = turned_away.iter().filter(|(id, _)| report.away.contains(&id.0));
        let reasons: Vec<_> = turned_away.map(|(id, refusal)| format!("broker {id} {refusal}")).collect();
        let start_blockers = self.describe_restart_blockers();
        report = report.with_wait_reasons(reasons).with_wait_reasons(start_blockers.clone());
        report.start_blockers = start_blockers;
        report.permitted = self.permits.holders(Instant::now(), |id| report.in_kraft_mode.contains(&id));
        let Some(restarts) = &self.restarts else { return Ok(report) };
        report.down = report.away.iter().copied().filter(|id| restarts.is_down(NodeId(*id))).collect();
        if question.despite_listeners {
            restarts.accept_listeners(&image);
        }
        if question.despite_loss {
            restarts.accept_loss(&image).await;
        }
        Ok(report
            .with_listener_status(restarts.check_listeners(&image).await)
            .with_message_retention(restarts.compare_end_offsets(&image).await))
    }

    /// What keeps brokers from starting in KRaft mode, one line each.
    pub(super) fn describe_restart_blockers(&self) -> Vec<String> {
        group_findings(&self.find_restart_blockers())
            .iter()
            .map(|it| format!("{}: {}: {}", it.describe_subjects(), it.cause, it.remedy))
            .collect()
    }

    fn find_restart_blockers(&self) -> Vec<Finding> {
        self.settings_check
            .iter()
            .flat_map(|it| it.find_restart_blockers(&self.log.image(), self.store.held_back()))
            .collect()
    }

    /// Looks at a broker that is about to be restarted, and remembers how its listeners answer, and its end offsets.
    ///
    /// # Errors
    /// This controller does not lead, or serves no brokers.
    pub async fn prepare_restart(&self, id: NodeId) -> Result<RestartBaseline, Failure> {
        wait_until_active(&*self.log).await?;
        let restarts = self.restarts.as_ref().ok_or_else(|| Failure::blocked("this controller serves no brokers"))?;
        let path = self.data_dir.path.join(KAFKA_PROPERTIES);
        let accepted = self.successor.as_ref().map(|it| it.accepted.text()).unwrap_or_default();
        let controller = run_blocking("the controller's configuration was not read", move || {
            Ok(kafka_config::load(&path).map(|file| file.text() + &accepted).map_err(checks::MissingFact::new))
        });
        Ok(restarts.record_baseline(&self.log.image(), id, controller.await?, self.old_release()).await)
    }

    /// Allows brokers to be restarted now, or to be started if they are down. `by` says who restarts them; an operator
    /// who asks again for the same brokers keeps the permit. It is valid for ten minutes, or for `valid_for` if that is less.
    ///
    /// # Errors
    /// This controller does not lead, a rule of the table in `roll/gate.rs` is broken, or another operator is restarting
    /// brokers.
    pub async fn allow_restart(
        &self,
        question: RollQuestion,
        by: &str,
        valid_for: Option<Duration>,
    ) -> Result<(), Failure> {
        let ask = || RestartPermit {
            holder: by.to_owned(),
            since: Instant::now(),
            valid_for: valid_for.map_or(PERMIT_VALIDITY, |it| it.min(PERMIT_VALIDITY)),
        };
        let (brokers, at_once): (Vec<i32>, _) = (question.among.iter().copied().collect(), question.at_once);
        if self.permits.renew(&brokers, &ask()) {
            return Ok(());
        }
        let caught_up = self.handle.catch_up_with_brokers().await;
        // This holds for a broker that is down too, which need not wait for anything else.
        refuse(&self.find_restart_blockers(), "no broker may be started in KRaft mode yet")?;
        let roll = self.assess_roll(&RollQuestion { at_once: brokers.len(), ..question }).await?;
        // Checked only now, because the roll gives a better reason when dual-write is not running.
        caught_up.map_err(|error| {
            Failure::blocked("the settings that brokers have written are not known yet")
                .because(&error)
                .next("ask again in a moment")
        })?;
        roll.check_permit(&brokers, at_once, by)?;
        let are_down = brokers.iter().all(|id| roll.down.contains(id));
        self.permits.grant(&brokers, &ask(), are_down, |id| roll.in_kraft_mode.contains(&id))
    }
}
