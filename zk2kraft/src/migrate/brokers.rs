//! The stage `brokers`.

use controller::failure::Failure;

use super::canary::inspect_canary;
use super::{ClusterMigration, MachineSurvey};
use crate::plan::ADMIN_CLIENTS;
use crate::roll::{BrokerAccess, BrokerRoll, RollOrder, RollProgress};
use crate::wording::counted;

impl ClusterMigration<'_> {
    fn roll(&self, order: RollOrder) -> BrokerRoll<'_> {
        BrokerRoll::new(&self.controllers, BrokerAccess::Machines(&self.setup.file), order, self.interrupt, self.shell)
    }

    pub(super) async fn check_brokers(&self, order: RollOrder) -> Result<(), Failure> {
        let mut roll = self.roll(order);
        let ready = roll.check().await?;
        roll.read_progress()
            .await?
            .waiting_for
            .iter()
            .for_each(|it| self.shell.print_line(format_args!("it would wait first: {it}")));
        self.shell.print_line(format_args!("{} can be restarted into KRaft mode", counted(ready, "broker")));
        Ok(())
    }

    /// Restarts the selected brokers. Returns whether none remains. Unless the operator has named brokers, or said yes to
    /// everything, the first one is a canary: this run ends after it, and the next one asks before it goes on.
    pub(super) async fn restart_brokers(&self, mut order: RollOrder) -> Result<bool, Failure> {
        let is_limited = !order.question.among.is_empty();
        if !is_limited && !self.is_confirmed {
            let report = self.interrupt.run_unless_requested(self.roll(order.clone()).read_progress()).await?;
            let canary = inspect_canary(&self.setup.file, &report).await;
            if report.in_kraft_mode.is_empty() {
                (order.stops_after_first_broker, order.question.at_once) = (true, 1);
            } else if !canary.is_empty() {
                let question = format!("Type yes to restart {}:", counted(report.remaining.len(), "more broker"));
                self.interrupt
                    .run_unless_requested(self.show_and_confirm(&canary, &question, "no other broker was restarted"))
                    .await?;
            }
        }
        let mut roll = self.roll(order);
        self.interrupt.run_unless_requested(roll.check()).await?;
        let RollProgress { in_kraft_mode, remaining, .. } = roll.run().await?;
        if !(in_kraft_mode.is_empty() || remaining.is_empty() || self.setup.file.brokers.migration_mode) {
            self.shell.print_line(ADMIN_CLIENTS);
        }
        Ok(remaining.is_empty() && !is_limited)
    }

    /// What the first broker in KRaft mode shows of its clients; nothing at any other time.
    pub(crate) async fn describe_canary(&self, survey: &MachineSurvey) -> Vec<String> {
        match self.fetch_roll_report(survey).await {
            Some(report) => inspect_canary(&self.setup.file, &report).await,
            None => Vec::new(),
        }
    }
}
