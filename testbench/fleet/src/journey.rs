//! The steps of the migration, one after the other. After each of them everything must be in order, and the leader must
//! not have changed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use control_protocol::roll::RollQuestion;
use diagnostics::{Failure, run_blocking};
use rollout::StageName;
use rollout::port::ActiveController as _;
use serde_json::Value;
use stand_ins::stand_in::{MetadataLag, StandIns};
use terminal::Shell;
use tokio::time::sleep;

use super::controllers::{FleetControllers, FleetLeader, IDS};
use super::ports::FleetPorts;
use super::report::{FailoverFigures, FleetReport, TakeoverFigures};

/// How long to wait for any event before the run fails, until the brokers are taken over and afterwards.
pub(super) const PATIENCE_AT_FIRST: Duration = Duration::from_secs(600);
const PATIENCE: Duration = Duration::from_secs(180);

/// Brokers are compared with the log once none has been told anything for this long, because a comparison takes
/// processor time from the work that is measured. After `SAY_EVERY` they are compared anyway.
const QUIET: Duration = Duration::from_millis(200);

/// Pause between two checks.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Pause between two verbs, because each is a process.
const ASK_EVERY: Duration = Duration::from_millis(500);

/// How often to report what the run waits for.
const SAY_EVERY: Duration = Duration::from_secs(10);

/// A fleet during its migration.
pub(super) struct FleetMigration<'a> {
    pub(super) brokers: Arc<StandIns>,
    pub(super) controllers: FleetControllers,
    pub(super) report: FleetReport,
    pub(super) shell: &'a Shell,
    pub(super) patience: Duration,
}

impl FleetMigration<'_> {
    pub(super) async fn go_all_the_way(&mut self, hold: Option<u32>, restarts: Option<usize>) -> Result<(), Failure> {
        self.is_ready().await?;
        let leadership = self.take_over().await?;
        self.patience = PATIENCE;
        self.brokers.keep_up();
        self.wait_for_answers().await?;
        if let Some(minutes) = hold {
            self.hold(minutes).await?;
        }
        self.is_still_led(leadership).await?;
        let (leadership, died) = self.survive_deaths().await?;
        self.restart_brokers(died, restarts).await?;
        let leadership = self.is_still_led(leadership).await?;
        if restarts.is_none()
            && let Some(ports) = FleetPorts::of(self)
        {
            self.wait_for_stage(&ports, StageName::Finalize).await?;
            ports.begin(&[]).migrate(StageName::Finalize).await?;
            self.report.finalize_seconds = ports.work_seconds.get();
            self.wait_for_full_state("the migration is finalized").await?;
            self.is_still_led(leadership).await?;
        }
        Ok(())
    }

    async fn wait_for_stage(&self, ports: &FleetPorts<'_>, stage: StageName) -> Result<(), Failure> {
        let since = Instant::now();
        while ports.begin(&[]).survey().await.stage() != Some(stage) {
            self.check_deadline(since, &format!("the stage {stage} is due"))?;
            sleep(ASK_EVERY).await;
        }
        Ok(())
    }

    /// Restarts this many brokers, or all. The broker `away` is down already, so it comes first and is only started.
    async fn restart_brokers(&mut self, away: i32, count: Option<usize>) -> Result<(), Failure> {
        let due: Vec<_> = [away].into_iter().chain(self.brokers.alive()).take(count.unwrap_or(usize::MAX)).collect();
        let Some(ports) = FleetPorts::of(self) else {
            for id in due {
                let figures = self.restart(id).await?;
                self.report.restarts.push(figures);
            }
            return Ok(());
        };
        let rolled = ports.begin(&due).migrate(StageName::Brokers).await;
        self.report.restarts = ports.restarts.take();
        rolled.map(drop)
    }

    /// Waits until our controllers see all brokers, and wait for the takeover.
    async fn is_ready(&self) -> Result<(), Failure> {
        let count = self.brokers.alive().len();
        let ready = |status: &Value| {
            let seen = status["brokers"].as_array().map_or(0, Vec::len);
            status["driver_state"] == "WAIT_FOR_BROKERS" && seen == count
        };
        let since = Instant::now();
        while !self.controllers.read_status().await.is_ok_and(|status| status.is_none_or(|status| ready(&status))) {
            self.check_deadline(since, "the controllers wait for the takeover")?;
            sleep(ASK_EVERY).await;
        }
        Ok(())
    }

    /// Waits until there is a leader other than `not`.
    pub(super) async fn wait_for_leader(&self, not: Option<i32>) -> Result<FleetLeader, Failure> {
        let since = Instant::now();
        loop {
            match self.controllers.find_leader().await {
                Some(now) if Some(now.0) != not => return Ok(now),
                _ => self.check_deadline(since, "a controller leads")?,
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Our controllers must not lose their leadership; Kafka's may, which is counted. Returns the current leader.
    async fn is_still_led(&mut self, by: FleetLeader) -> Result<FleetLeader, Failure> {
        self.report.controller_mib = self.report.controller_mib.max(self.controllers.peak_mib());
        let now = self.wait_for_leader(None).await?;
        if now == by {
            return Ok(now);
        }
        self.report.leaderships_lost += 1;
        match (&self.controllers, by, now) {
            (FleetControllers::Kafkas(_), ..) => Ok(now),
            (FleetControllers::Ours { .. }, (id, epoch), (other, newer)) => {
                let why = format!("{id} led in epoch {epoch:?}, and {other} leads in epoch {newer:?}");
                Err(Failure::failed("a controller has lost its leadership without a kill").why(why))
            }
        }
    }

    /// Waits until every broker has the state of the log. Returns when the last one got it, so that the duration of the
    /// checks is not included.
    pub(super) async fn wait_for_full_state(&self, when: &str) -> Result<Instant, Failure> {
        let since = Instant::now();
        let mut known = None;
        loop {
            let found = self.wait_until_up_to_date(when).await?;
            let seen = self.brokers.image().position();
            // The log may have been read before its latest records, and a broker may have forgotten what it knew.
            self.brokers.wait_until_log_read().await;
            let was_complete = self.brokers.image().position() == seen;
            let unaware = self.unaware(StandIns::unaware_of_any).await?;
            if unaware.is_some_and(|unaware| unaware.is_none()) {
                return Ok(known.unwrap_or(found));
            }
            // The check of all partitions takes many seconds. If something new happens meanwhile, such as the periodic
            // election of preferred leaders, it must be repeated, but that time does not belong to this step.
            let is_new = was_complete && self.brokers.image().position() != seen;
            known = known.or(is_new.then_some(found));
            self.check_deadline(since, when)
                .map_err(|failure| failure.whys(unaware.map(|broker| broker.to_string())))?;
        }
    }

    /// Waits until no broker lacks anything of what has changed. Returns when the last one got it.
    async fn wait_until_up_to_date(&self, when: &str) -> Result<Instant, Failure> {
        let began = Instant::now();
        let told = self.wait_until_none_lags(when, StandIns::unaware, QUIET).await?;
        Ok(told.max(began))
    }

    /// Waits until `look` finds no broker that lacks anything, and lets it look only after a time of `quiet`. Returns
    /// when a broker was last told something before that look.
    async fn wait_until_none_lags(
        &self,
        when: &str,
        look: fn(&StandIns) -> MetadataLag,
        quiet: Duration,
    ) -> Result<Instant, Failure> {
        let began = Instant::now();
        let mut said = Instant::now();
        loop {
            let told = self.brokers.last_told().unwrap_or(began);
            let looked = Instant::now();
            let is_due = said.elapsed() > SAY_EVERY;
            if told.elapsed() >= quiet || is_due {
                let lacking = match self.unaware(look).await? {
                    Some(unaware) if unaware.is_none() => return Ok(told),
                    Some(unaware) => unaware.to_string(),
                    None => "the copy is not in the log yet".to_owned(),
                };
                self.check_deadline(began, when).map_err(|failure| failure.why(&lacking))?;
                if is_due {
                    said = Instant::now();
                    self.shell.note(format_args!("after {} s {lacking}", began.elapsed().as_secs()));
                }
            }
            // Checks take processor time from the brokers that they check.
            sleep(LOOK_EVERY.max(looked.elapsed())).await;
        }
    }

    /// `None` before the copy is read, because there is nothing yet that brokers could lack.
    async fn unaware(&self, compare: fn(&StandIns) -> MetadataLag) -> Result<Option<MetadataLag>, Failure> {
        let is_copied = self.brokers.image().topics().partition_count() as u64 >= self.report.partitions;
        // A comparison takes seconds, in which the stage must go on.
        let brokers = Arc::clone(&self.brokers);
        run_blocking("the brokers were not compared with the log", move || Ok(is_copied.then(|| compare(&brokers))))
            .await
    }

    async fn take_over(&mut self) -> Result<FleetLeader, Failure> {
        let leadership = self.wait_for_leader(None).await?;
        if matches!(self.controllers, FleetControllers::Kafkas(_)) {
            self.shell.note("the brokers register with the controllers");
            self.brokers.enable_migration_settings().await?;
        }
        self.shell.note("the brokers are taken over");
        let registered = Instant::now();
        let ports = FleetPorts::of(self);
        let proved = async {
            let Some(ports) = &ports else { return Ok(None) };
            self.wait_for_stage(ports, StageName::Takeover).await?;
            ports.begin(&[]).migrate(StageName::Takeover).await.map(|_| ports.work_seconds.get())
        };
        let told = async {
            self.wait_until("the old controller has lost its role", || !self.brokers.govern_themselves()).await?;
            let lost = Instant::now();
            self.wait_until("every broker knows the new controller", || self.are_governed(None)).await?;
            let heard = lost.elapsed().as_secs_f64();
            let known = self.wait_for_full_state("every broker is taken over").await?;
            let began = ports.as_ref().and_then(|ports| ports.confirmed.get()).unwrap_or(registered);
            Ok::<_, Failure>((heard, known.duration_since(began).as_secs_f64()))
        };
        let (proved_seconds, (without_controller_seconds, told_seconds)) = tokio::try_join!(proved, told)?;
        let status = self.controllers.read_status().await?.unwrap_or_default();
        self.report.takeover = Some(TakeoverFigures {
            proved_seconds,
            told_seconds,
            without_controller_seconds,
            copy_seconds: status["copy"]["seconds"].as_f64(),
            sync_seconds: status["sync"]["seconds"].as_f64(),
        });
        Ok(leadership)
    }

    /// Whether every ZooKeeper-mode broker names one of our controllers, other than `but`.
    fn are_governed(&self, but: Option<i32>) -> bool {
        let controllers = IDS.into_iter().filter(|id| Some(*id) != but);
        let governed: usize = controllers.map(|id| self.brokers.governed_by(id).len()).sum();
        governed == self.brokers.in_zookeeper_mode().len()
    }

    pub(super) async fn wait_until(&self, what: &str, is_so: impl Fn() -> bool) -> Result<(), Failure> {
        let since = Instant::now();
        while !is_so() {
            self.check_deadline(since, what)?;
            sleep(LOOK_EVERY).await;
        }
        Ok(())
    }

    async fn wait_for_answers(&mut self) -> Result<(), Failure> {
        let began = Instant::now();
        if self.controllers.read_status().await?.is_none() {
            return Ok(());
        }
        self.report.status_seconds = Some(began.elapsed().as_secs_f64());
        if let Some(ports) = FleetPorts::of(self) {
            let began = Instant::now();
            // It may still have to wait for something, but reports that just as quickly.
            drop(ports.leader.assess_roll(&RollQuestion::default()).await);
            self.report.roll_report_seconds = Some(began.elapsed().as_secs_f64());
        }
        Ok(())
    }

    /// The leading controller and a broker die. Returns the next leader, and the broker.
    async fn survive_deaths(&mut self) -> Result<(FleetLeader, i32), Failure> {
        self.wait_until("every replica is in sync", || self.brokers.out_of_sync() == 0).await?;
        // The first check covers all partitions, which takes a while.
        self.unaware(StandIns::unled).await?;
        let (leader, _) = self.wait_for_leader(None).await?;
        let died = self.brokers.alive().last().copied().unwrap_or_default();
        self.shell.note(format_args!("controller {leader} and broker {died} die"));
        let began = Instant::now();
        self.controllers.kill(leader);
        self.brokers.die(died).await;
        let seconds = |until: Instant| until.duration_since(began).as_secs_f64();
        let next = self.wait_for_leader(Some(leader)).await?;
        let elected_seconds = seconds(Instant::now());
        self.wait_until("every broker knows the next controller", || self.are_governed(Some(leader))).await?;
        let heard_seconds = seconds(Instant::now());
        let led =
            self.wait_until_none_lags("every partition has a leader again", StandIns::unled, Duration::ZERO).await?;
        let told = self
            .wait_until_none_lags("every broker reports the leaders to its clients", StandIns::unaware, QUIET)
            .await?;
        let led_seconds = seconds(led);
        let told_seconds = seconds(told);
        self.report.deaths = Some(FailoverFigures { elected_seconds, heard_seconds, led_seconds, told_seconds });
        self.wait_for_full_state("every broker is up to date again").await?;
        self.controllers.start_again(leader).await?;
        let status = self.controllers.read_status().await?;
        let unready = status.as_ref().and_then(|status| status["unready"].as_array());
        if let Some(unready) = unready.filter(|unready| !unready.is_empty()) {
            let unready = unready.iter().map(ToString::to_string);
            return Err(Failure::failed("the next leader keeps brokers waiting that work with it").whys(unready));
        }
        Ok((self.is_still_led(next).await?, died))
    }

    /// An error if the run has waited too long for `what`.
    pub(super) fn check_deadline(&self, since: Instant, what: &str) -> Result<(), Failure> {
        if since.elapsed() < self.patience {
            return Ok(());
        }
        Err(Failure::failed(format!("not so within {} s: {what}", self.patience.as_secs())))
    }
}
