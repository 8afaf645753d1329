//! Changes of machines, which with restarts by the operator wait until the run has ended.

use diagnostics::Failure;
use rollout::port::SwitchOutcome;
use tokio::time::sleep;

use super::SimPorts;
use crate::world::{OutcomeSlot, SESSION, SimWorld, TICK};

type WorldChange = Box<dyn FnOnce(&mut SimWorld) -> Result<(), Failure>>;

/// What a run has left to the operator.
pub(super) enum OperatorStep {
    Change(WorldChange),
    /// The operator's tool waits until this switch has ended.
    AwaitSwitch(OutcomeSlot),
}

impl SimPorts<'_> {
    pub(super) fn is_left_to_operator(&self) -> bool {
        self.world.borrow().route.has_restarts_by_operator
    }

    /// Makes a change, or leaves it to the operator if it `is_due`.
    pub(super) async fn change(
        &self,
        name: &str,
        is_due: impl FnOnce(&mut SimWorld) -> Result<bool, Failure>,
        effect: impl FnOnce(&mut SimWorld) -> Result<(), Failure> + 'static,
    ) -> Result<(), Failure> {
        if !self.is_left_to_operator() {
            return self.call(name, effect).await;
        }
        if !self.call(name, is_due).await? {
            return Ok(());
        }
        self.operator_steps.borrow_mut().push(OperatorStep::Change(Box::new(effect)));
        Err(Failure::awaiting_operator(name).next("take the steps, then run the same command again"))
    }

    /// Takes the steps of this run, until one fails. The operator sees that failure, as their own tool would show it.
    pub(crate) async fn take_operator_steps(&self) -> Result<(), Failure> {
        for step in self.operator_steps.take() {
            match step {
                OperatorStep::Change(effect) => self.call_with(None, effect).await?,
                OperatorStep::AwaitSwitch(outcome) => {
                    while outcome.borrow().is_none() {
                        sleep(TICK).await;
                    }
                    if let Some(SwitchOutcome::Failed(failure)) = outcome.take() {
                        // The step may have killed the broker and started it as before, which no command can see until
                        // its session ends. The limits tell the operator to wait for that.
                        sleep(SESSION).await;
                        return Err(failure);
                    }
                }
            }
        }
        Ok(())
    }
}
