//! Lets a migration continue after a broker is lost for good.

use diagnostics::{AdvisedAct, Failure, NextStep};
use metadata_core::id::NodeId;

use crate::Rollout;
use crate::port::timed::QUERY;

impl Rollout<'_> {
    /// Removes a broker from the controllers' metadata and from the operator's list, so that no stage waits for it.
    ///
    /// # Errors
    /// There is no such broker, it is running, the metadata log has replicas on it, or no controller leads. Before the
    /// takeover only the operator's list changes, and any replicas are reported by the check that precedes the
    /// takeover.
    pub async fn retire_broker(&self, id: NodeId) -> Result<(), Failure> {
        let survey = self.survey().await;
        survey.controllers.refuse_unknown_builds()?;
        let refusal = Failure::blocked(format!("broker {id} can't be retired"));
        let Some(state) = survey.brokers.get(&id) else {
            return Err(refusal
                .why("neither zk2kraft.toml nor the controllers know it")
                .next("check the id; it may be retired already"));
        };
        if state.as_ref().is_ok_and(|state| state.is_running)
            || survey.zookeeper().is_some_and(|zookeeper| zookeeper.registered.contains(&id))
        {
            return Err(refusal
                .why("it is running, or its session has not ended yet")
                .next("check the id; if it is right, stop the broker, then run the same command again"));
        }

        if survey.controllers.is_any_handed_over() {
            survey.require_controller()?;
            if survey.modes.clone().transpose()?.is_some_and(|modes| modes.get(id).is_some()) {
                let advice = NextStep::asking_for(
                    [AdvisedAct::MoveReplicas(id.0), AdvisedAct::UnregisterBroker(id.0)],
                    format!(
                        "move its replicas to other brokers, run `kafka-cluster.sh unregister --id {id} --bootstrap-server BROKER`, then run the same command again"
                    ),
                );
                return Err(refusal
                    .why("Kafka's controllers still have its registration or its replicas")
                    .next(advice));
            }
        } else if survey.has_migration()? {
            self.leader
                .call(format!("the retirement of broker {id}"), 2 * QUERY, |port| port.retire_broker(id))
                .await?;
        }

        // Once the broker is off the list, no later step reaches its machine.
        if state.as_ref().is_ok_and(|state| state.has_watcher)
            && let Err(failure) = self.remove_watchers([id]).await
        {
            self.console.print_event(&format!(
                "WARNING: the forwarding agent's service was not removed ({failure}), so remove it as in docs/reference/cli/retire.md"
            ));
        }

        self.brokers.call_locally(|port| port.unlist_broker(id))?;
        // Updates the copies of the operator's setup on the controllers' machines. If this fails, the next `migrate`
        // does it.
        _ = self.save_setup(&survey.controllers.select(|state| state.has_program)).await;
        Ok(())
    }
}
