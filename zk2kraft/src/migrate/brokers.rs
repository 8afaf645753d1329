//! The stage `brokers`.

use controller::failure::Failure;

use super::Migration;
use crate::roll::{BrokerAccess, Roll, RollOrder};
use crate::wording::counted;

impl Migration<'_> {
    fn roll(&self, order: RollOrder) -> Roll<'_> {
        Roll::new(&self.controllers, BrokerAccess::Machines(&self.setup.file), order, self.interrupt, self.shell)
    }

    pub(super) async fn check_brokers(&self, order: RollOrder) -> Result<(), Failure> {
        let ready = self.roll(order).check().await?;
        self.shell.say(format_args!("{} can be restarted into KRaft mode", counted(ready, "broker")));
        Ok(())
    }

    /// Restarts the brokers that are meant. Returns whether none remains.
    pub(super) async fn restart_brokers(&self, order: RollOrder) -> Result<bool, Failure> {
        let is_limited = !order.question.among.is_empty();
        let mut roll = self.roll(order);
        self.interrupt.unless_requested(roll.check()).await?;
        Ok(roll.run().await?.remaining.is_empty() && !is_limited)
    }
}
