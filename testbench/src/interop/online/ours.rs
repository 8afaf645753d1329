//! The operator who types `migrate`.

use std::time::{Duration, Instant};

use cluster::{ClusterFixture as _, MessageCode, RunningCommand};
use diagnostics::Failure;
use testbed::kafka::Properties;
use testbed::subprocess::counted;
use tokio::time::sleep;

use super::{MigrationPhase, OnlineMigration};

/// Partitions with two replicas that must both be in sync don't block a restart, because no client writes to them.
const MIGRATE: &str = "migrate --yes";

const TRIAL_SECONDS: u32 = 10;
const POLL: Duration = Duration::from_millis(20);

impl<'a> OnlineMigration<'a> {
    pub(super) async fn enter_with_migrate(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        match phase {
            MigrationPhase::ZooKeeper | MigrationPhase::WithoutZooKeeper => Ok(()),
            MigrationPhase::MigrationMode => self.install_controllers().await,
            MigrationPhase::DualWrite => self.take_over().await,
            MigrationPhase::Rolling => self.migrate("--brokers 0").await,
            MigrationPhase::KraftBrokers => self.migrate("--until brokers").await,
            MigrationPhase::Finalized => self.migrate("--until finalize").await,
            MigrationPhase::HandedOver => self.hand_over().await,
            MigrationPhase::Upgraded => self.migrate("--until finish").await,
        }
    }

    async fn migrate(&self, flags: &str) -> Result<(), Failure> {
        self.cluster.require(&format!("{MIGRATE} {flags}")).await.map(drop)
    }

    /// Returns the command as soon as it has announced `moment`.
    async fn migrate_until_announced(&self, flags: &str, moment: &str) -> Result<RunningCommand<'a>, Failure> {
        let mut command = self.cluster.spawn(&format!("{MIGRATE} {flags}"))?;
        if self.cluster.serve_until(&mut command, Some(moment)).await? {
            Ok(command)
        } else {
            Err(Failure::failed("`migrate` has ended early").why(command.finish().await?.to_string()))
        }
    }

    /// In migration mode the brokers are restarted too.
    async fn install_controllers(&mut self) -> Result<(), Failure> {
        if !self.cluster.is_initialized() {
            self.cluster.init().await?;
            // Users without rights are refused on purpose in every stage.
            self.cluster.accept("CLIENTS_REFUSED:*")?;
            // Kafka 3's `kafka-configs` replaces all defaults of the brokers when it changes one.
            self.cluster.accept("KAFKA_WILL_REFUSE:AlterConfigs.min.insync.replicas")?;
            self.login.complete_init(&self.cluster)?;
        }
        self.migrate("--until controllers").await?;
        self.controllers_file = Properties::read(&self.cluster.controllers.file())?;
        if self.options.one_restart {
            return Ok(());
        }
        // The controllers wait for the last broker, and copy as soon as it is there.
        let command = self.migrate_until_announced("--until migration-mode", &MessageCode::BrokerBack.about(1)).await?;
        if self.options.kill_leaders {
            self.survive_killed_leader(MigrationPhase::MigrationMode).await?;
            self.begin_part(format!("{}, the last broker", MigrationPhase::MigrationMode));
        }
        self.cluster.finish(command).await?.require_success("migrate").map(drop)
    }

    async fn take_over(&mut self) -> Result<(), Failure> {
        for number in 1..=self.options.trials {
            self.begin_part(format!("trial {number}"));
            self.migrate(&format!("--trial {TRIAL_SECONDS}")).await?;
            self.note_entered();
            self.check_online().await?;
        }
        if self.options.trials > 0 {
            self.begin_part(MigrationPhase::DualWrite.to_string());
        }
        if !self.options.one_restart {
            return self.migrate("--until takeover").await;
        }
        let (command, _) = self.migrate_with_kill("--until takeover", MessageCode::TakingOver.name()).await?;
        self.finish_or_repeat(command, "--until takeover").await
    }

    async fn hand_over(&mut self) -> Result<(), Failure> {
        let (mut command, began) = self.migrate_with_kill("--until hand-over", MessageCode::HandingOver.name()).await?;
        while !command.has_ended() && (self.cluster.controllers.has_ours() || self.find_leader().await?.is_none()) {
            self.cluster.serve_waiting_commands().await?;
            sleep(POLL).await;
        }
        self.report(|phase| phase.add_failover(began.elapsed(), began.elapsed()));
        self.finish_or_repeat(command, "--until hand-over").await
    }

    /// A command whose leader was killed before its answer may fail, if it has a next step, and succeeds when it is repeated.
    async fn finish_or_repeat(&self, command: RunningCommand<'a>, flags: &str) -> Result<(), Failure> {
        let output = self.cluster.finish(command).await?;
        let object = output.object();
        let is_harmless = matches!(object["exit_code"].as_u64(), Some(1 | 3)) && object["next"][0].is_string();
        if self.options.kill_leaders && is_harmless {
            return self.migrate(flags).await;
        }
        output.require_success("migrate").map(drop)
    }

    /// Returns the command, and when it announced `moment`. If leaders are to be killed, the leading controller dies a
    /// little later, in whatever step, and is started again.
    async fn migrate_with_kill(&self, flags: &str, moment: &str) -> Result<(RunningCommand<'a>, Instant), Failure> {
        let leader = self.wait_for_leader(None).await?;
        let command = self.migrate_until_announced(flags, moment).await?;
        let began = Instant::now();
        if self.options.kill_leaders {
            let delay = self.options.kill_delay;
            self.cluster.run.step(format_args!("the leader is killed after {} ms", delay.as_millis()));
            while began.elapsed() < delay {
                self.cluster.serve_waiting_commands().await?;
                sleep(POLL).await;
            }
            self.cluster.controllers.restart(|node| node == leader)?;
        }
        Ok((command, began))
    }

    /// Returns how many znodes were compared, and the differences.
    pub(super) async fn verify_our_log(&self) -> Result<(u64, Option<String>), Failure> {
        let output = self.cluster.attempt("tool verify").await?;
        let object = output.object();
        let counts = counted(&object).ok_or_else(|| Failure::failed("nothing was compared").why(output.to_string()))?;
        Ok((counts.compared, (!output.succeeded() || counts.divergent > 0).then(|| object.to_string())))
    }
}
