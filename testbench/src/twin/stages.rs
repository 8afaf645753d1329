//! The operator of the migrated cluster, who types `migrate` and `rollback`, and follows their advice.

use cluster::{ClusterFixture as _, FIRST_CONTROLLER, REACTION_MAX, holds_within};
use diagnostics::Failure;

use super::history::TwinStage;
use super::side::TwinCluster;

impl TwinCluster<'_> {
    /// Goes on to the next stage. Returns `false` if a broker's fault has to be healed first.
    pub(super) async fn advance(&mut self) -> Result<bool, Failure> {
        let next = self.stage.next();
        if self.fault.is_some() && !self.may_enter_during_fault(next).await? {
            return Ok(false);
        }
        let goal = match next {
            TwinStage::ZooKeeper | TwinStage::Prepared => {
                // The brokers' settings may have changed since an earlier attempt.
                self.cluster.init().await?;
                "--until controllers"
            }
            TwinStage::TAKEN_OVER => "--until takeover",
            TwinStage::DualWrite(moved) => &format!("--brokers {}", moved - 1),
            TwinStage::Finalized => "--until finalize",
            TwinStage::HandedOver => "--until hand-over",
            TwinStage::Upgraded => "",
        };
        self.insist_on(&format!("migrate --yes {goal}")).await?;
        self.stage = next;
        if next == TwinStage::TAKEN_OVER
            && let Some(fault) = &self.fault
            && fault.hides(fault.broker)
            && self.lives_by_zookeeper(fault.broker)
        {
            self.lacking_agent.insert(fault.broker);
        }
        Ok(true)
    }

    /// Follows the advice of `status` for brokers without the forwarding agent, because no service attaches it again here.
    /// From then on, nothing that clients see of our controller is excused.
    pub(super) async fn restore_agents(&mut self) -> Result<(), Failure> {
        if self.fault.is_some() || !self.has_broker_without_agent() {
            return Ok(());
        }
        let mut outcome = Ok(());
        // `migrate` attaches the agent only once the controller has noticed that it is missing.
        let are_restored = holds_within(4 * REACTION_MAX, async || {
            if self.is_controller_hidden().await {
                return true;
            }
            outcome = self.insist_on("migrate --yes --until controllers").await;
            false
        })
        .await;
        if !are_restored {
            outcome?;
            return Err(Failure::failed(format!("the brokers {:?} have not got the agent again", self.lacking_agent)));
        }
        self.lacking_agent.clear();
        Ok(())
    }

    /// Whether no broker lists our controller, and each that lacked the agent names itself in its place.
    async fn is_controller_hidden(&self) -> bool {
        for id in self.present_brokers() {
            let Ok(seen) = self.cluster.client.read_metadata(id).await else { return false };
            let must_name_itself = self.lacking_agent.contains(&id) && self.lives_by_zookeeper(id);
            let lists_ours = seen.brokers.keys().any(|listed| *listed >= FIRST_CONTROLLER);
            if lists_ours || (must_name_itself && seen.controller != Some(id)) {
                return false;
            }
        }
        true
    }

    async fn may_enter_during_fault(&self, stage: TwinStage) -> Result<bool, Failure> {
        let passes = async |words| self.cluster.attempt(words).await.map(|output| output.succeeded());
        match stage {
            TwinStage::TAKEN_OVER => Ok(!self.uses_migration_settings && passes("migrate --dry-run").await?),
            // `migrate` would wait for the broker with the fault, so the controllers are asked.
            TwinStage::DualWrite(moved) if self.fault.as_ref().is_some_and(|fault| fault.broker != moved - 1) => {
                Ok(self.cluster.can_spare_broker(moved - 1).await)
            }
            TwinStage::Finalized => {
                let is_due = self.cluster.attempt("status --json").await?.object()["stage"] == "finalize";
                Ok(is_due && passes("migrate --dry-run").await?)
            }
            _ => Ok(false),
        }
    }

    /// Accepts a loss of messages that the command reports, but only if a fault of the history has destroyed replicas.
    async fn insist_on(&self, words: &str) -> Result<(), Failure> {
        let output = self.cluster.attempt(words).await?;
        if self.has_lost_replicas && output.has_failed_with("MESSAGES_LOST") {
            return self.cluster.require(&format!("{words} --accept MESSAGES_LOST:*")).await.map(drop);
        }
        output.require_success(words).map(drop)
    }

    /// Starts the controller of this stage, ours with these additional flags, and waits until it works.
    pub(super) async fn restart_controller(&mut self, flags: &[&str]) -> Result<(), Failure> {
        self.cluster.controllers.launch(flags)?;
        match self.stage {
            TwinStage::DualWrite(_) => self.cluster.wait_for_dual_write().await,
            TwinStage::HandedOver | TwinStage::Upgraded => self.cluster.controllers.wait_for_kafkas().await,
            _ => self.cluster.wait_for_leader().await,
        }
    }

    pub(super) async fn roll_back(&mut self, without_controller: bool) -> Result<(), Failure> {
        if without_controller {
            self.cluster.controllers.kill();
            // This command refuses beside a broker in KRaft mode, or if a restart may have gone unseen. The whole rollback
            // then starts the controller.
            let words = format!("controller rollback --zookeeper-config {}", self.cluster.controllers.file().display());
            let output = self.cluster.attempt_at_leader(&words).await?;
            if !output.was_refused() {
                output.require_success(&words)?;
            }
        }
        self.insist_on("rollback --yes").await?;
        self.stage = TwinStage::ZooKeeper;
        self.lacking_agent.clear();
        Ok(())
    }
}
