//! What happens in each phase, whichever controllers take over.

use std::time::{Duration, Instant};

use cluster::{
    ClusterFixture as _, REACTION_MAX, TestBroker, failed, holds_within, raise_metadata_version, read_metadata_version,
};
use controller_engine::peak_resident_bytes_of;
use diagnostics::Failure;
use testbed::kafka::{KafkaInstallation, KafkaProgram, TestedRelease};

use super::report::PhaseReport;
use super::{BROKERS, ControllerKind, MigrationPhase, OnlineMigration};

/// Our controllers fence a broker without heartbeats after this time, which `init` takes from its ZooKeeper session.
const BROKER_SESSION: Duration = Duration::from_secs(18);
/// ZooKeeper expires the session of a killed broker within this time.
const SESSION_ENDS_WITHIN: Duration = Duration::from_secs(60);

impl OnlineMigration<'_> {
    pub(super) async fn walk(&mut self) -> Result<(), Failure> {
        for phase in MigrationPhase::ALL {
            // Kafka's own controllers are not replaced.
            if phase == MigrationPhase::HandedOver && self.options.whose == ControllerKind::Kafkas {
                continue;
            }
            self.begin_part(phase.to_string());
            self.enter(phase).await?;
            self.run_phase(phase).await?;
            if self.options.rollback_at == Some(phase) {
                return self.go_back(phase).await;
            }
        }
        Ok(())
    }

    /// Begins a phase, or a part of one that is reported separately. What the clients observe from now on belongs to
    /// it.
    pub(super) fn begin_part(&mut self, name: String) {
        self.cluster.run.step(format_args!("{}: {name}", self.options.whose));
        self.workload.begin_phase(&name);
        self.began = Instant::now();
        self.phases.push(PhaseReport::new(name));
    }

    pub(super) fn report(&mut self, tell: impl FnOnce(&mut PhaseReport)) {
        if let Some(phase) = self.phases.last_mut() {
            tell(phase);
        }
    }

    /// The steps that lead to a phase.
    async fn enter(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        match self.options.whose {
            ControllerKind::Ours => self.enter_with_migrate(phase).await?,
            ControllerKind::Kafkas => self.enter_as_documented(phase).await?,
        }
        match phase {
            MigrationPhase::DualWrite => self.wait_for_dual_write().await?,
            MigrationPhase::Rolling | MigrationPhase::KraftBrokers => {
                let strays: Result<Vec<_>, _> = self.cluster.brokers.iter().map(TestBroker::list_strays).collect();
                let strays = strays?;
                let lost = strays.concat().into_iter().map(|path| format!("a broker has set a replica aside: {path}"));
                self.report(|phase| {
                    phase.checked.brokers += strays.len();
                    phase.broken.extend(lost);
                });
            }
            MigrationPhase::WithoutZooKeeper => self.cluster.zookeeper.server.kill(),
            MigrationPhase::Upgraded => self.upgrade().await?,
            _ => {}
        }
        self.note_entered();
        Ok(())
    }

    /// Marks the transition to the phase, or to the part of one, as complete.
    pub(super) fn note_entered(&mut self) {
        let seconds = self.began.elapsed().as_secs_f64();
        self.report(|phase| phase.entered_seconds = seconds);
    }

    /// Restarts a broker with its file, or with its settings as they are now, and waits until all its replicas are in
    /// sync again. `meanwhile` runs while it is down.
    pub(super) async fn restart_broker(
        &mut self,
        id: usize,
        upgrade: Option<&KafkaInstallation>,
        meanwhile: impl FnOnce(&mut TestBroker) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let was_on_zookeeper = self.cluster.brokers[id].log().contains("started (kafka.server.KafkaServer)");
        self.cluster.brokers[id].stop().await?;
        if was_on_zookeeper {
            self.wait_for_session_end(id).await?;
        }
        meanwhile(&mut self.cluster.brokers[id])?;
        self.cluster.brokers[id].start_as_before(upgrade).await?;
        let online = self.asked.wait_until_online().await?;
        if online.partitions == 0 || online.with_leader != online.partitions {
            let failure = Failure::failed(format!("broker {id} was restarted, and not all of its replicas came back"));
            return Err(failure.whys(online.without_leader.into_iter().take(5)));
        }
        Ok(())
    }

    /// A broker can't be started while ZooKeeper has its earlier session.
    async fn wait_for_session_end(&self, id: usize) -> Result<(), Failure> {
        let znode = self.cluster.brokers[id].znode();
        if holds_within(SESSION_ENDS_WITHIN, async || self.cluster.zookeeper.lacks(&znode).await).await {
            Ok(())
        } else {
            Err(Failure::failed(format!("broker {id} is down, and stays in /brokers/ids")))
        }
    }

    /// Kills a broker, and reports whether its partitions get other leaders.
    async fn kill_broker(&mut self, id: usize) -> Result<(), Failure> {
        self.cluster.brokers[id].kill_process();
        let online = self.asked.wait_until_online_without(self.cluster.brokers[id].id).await?;
        self.report(|phase| phase.add_health(&online));
        Ok(())
    }

    /// Half-way, kills the new broker and then an old one. So coordinators go from the new release to the old one, and
    /// each kind of follower has to find out where its log differs from that of the other kind of leader.
    async fn kill_brokers(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        for &id in &BROKERS[..2] {
            self.begin_part(format!("{phase}, broker {id} killed"));
            self.kill_broker(id).await?;
            self.wait_for_session_end(id).await?;
            self.cluster.brokers[id].start_as_before(None).await?;
            self.note_entered();
            self.check_online().await?;
            self.elect_preferred_leaders().await?;
        }
        Ok(())
    }

    async fn elect_preferred_leaders(&self) -> Result<(), Failure> {
        let arguments = ["--election-type", "preferred", "--all-topic-partitions"];
        let mut elected = Ok(String::new());
        holds_within(REACTION_MAX, async || {
            elected = self.asked.run_tool(KafkaProgram::LeaderElection, &arguments, "").await;
            elected.is_ok()
        })
        .await;
        elected.map(drop).map_err(failed("the preferred leaders are not elected"))
    }

    /// Upgrades all servers to Kafka 4, one by one, and then metadata.version, as far as `migrate` has not done that.
    async fn upgrade(&mut self) -> Result<(), Failure> {
        let newer = self.cluster.run.lab.install_kafka(TestedRelease::V4).await?;
        if self.cluster.controllers.kafka.release() == TestedRelease::V4 {
            return read_metadata_version(&newer, &self.cluster.bootstrap()).await.map(drop);
        }
        let newer = newer.with_options(&Vec::from_iter(self.login.issuer().map(|issuer| issuer.java_option())));
        self.cluster.controllers.kafka = newer.clone();
        for id in Vec::from_iter(self.cluster.controllers.ids()) {
            self.restart_kafkas_controllers(|node| node == id).await?;
        }
        for id in BROKERS {
            self.restart_broker(id, Some(&newer), |_| Ok(())).await?;
        }
        raise_metadata_version(&newer, &self.cluster.bootstrap()).await.map(drop)
    }

    /// The actions in every phase.
    async fn run_phase(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        // While brokers are rolled to migration mode, the copy begins by itself, and no client may change metadata
        // before it.
        if phase != MigrationPhase::MigrationMode {
            let bootstrap = self.cluster.bootstrap();
            let tests = async {
                Ok(match &self.franz_go {
                    Some(tests) => Some(tests.run(bootstrap).await?),
                    None => None,
                })
            };
            let changes = async {
                if self.options.few_changes {
                    self.changes.make_few(phase).await
                } else {
                    self.changes.make(phase, self.last).await
                }
            };
            let (changes, tests) = tokio::try_join!(changes, tests)?;
            let two_kinds = self.options.one_restart && phase == MigrationPhase::Rolling;
            self.report(|phase| {
                phase.add_changes(changes);
                phase.add_franz_go(tests, two_kinds);
            });
            self.last = Some(phase);
        }
        self.check_online().await?;
        if phase.is_governed() {
            let (requests, let_in) = self.probe_strangers(phase).await?;
            self.report(|phase| {
                phase.checked.requests += requests;
                phase.broken.extend(let_in);
            });
        }
        if phase == MigrationPhase::HandedOver {
            // For comparison with the hand-over.
            self.begin_part(format!("{phase}, all restarted at once"));
            self.restart_kafkas_controllers(|_| true).await?;
            self.wait_for_leader(None).await?;
            let led = self.began.elapsed();
            self.report(|phase| phase.add_failover(led, led));
            self.note_entered();
            self.check_online().await?;
        }
        if self.options.kill_leaders && phase.is_governed() {
            self.survive_killed_leader(phase).await?;
            self.check_online().await?;
        }
        if self.options.kill_leaders && phase == MigrationPhase::Rolling && self.options.protocol.needs_agent() {
            self.elect_preferred_leaders().await?;
            self.kill_brokers(phase).await?;
        }
        if self.options.pause_leaders && phase.is_governed() {
            self.survive_paused_leader(phase).await?;
            self.check_online().await?;
        }
        if self.options.outages && phase.has_outage() {
            self.cause_outage(phase).await?;
        }
        if phase.is_governed() && phase < MigrationPhase::Finalized {
            self.verify(phase).await?;
        }
        let pids = self.cluster.controllers.list_pids();
        let mib = pids.into_iter().filter_map(peak_resident_bytes_of).max().map(|bytes| bytes >> 20);
        self.report(|phase| phase.controller_mib = mib);
        self.workload.check_running()
    }

    pub(super) async fn check_online(&mut self) -> Result<(), Failure> {
        let online = self.asked.wait_until_online().await?;
        self.report(|phase| phase.add_health(&online));
        Ok(())
    }

    /// Kills the leading controller. This time is reported separately, and so are the clients' pauses in it.
    pub(super) async fn survive_killed_leader(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        self.begin_part(format!("{phase}, leader killed"));
        let killed = self.kill_leader(phase.is_dual_written()).await?;
        self.start_controller(killed).await?;
        self.note_entered();
        Ok(())
    }

    /// Suspends the leading controller until it is deposed, restarts a broker under its successor, and makes the first
    /// one lead again. What it knew of that broker then belongs to a former process.
    async fn survive_paused_leader(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        self.begin_part(format!("{phase}, leader asleep"));
        let dual_writes = phase.is_dual_written();
        let (first, failover) = self.pause_leader(dual_writes).await?;
        self.report(|phase| phase.add_failover(failover.elected, failover.resumed));
        self.restart_broker(BROKERS[1], None, |_| Ok(())).await?;
        self.lead_again(first, dual_writes).await?;
        // Long enough to notice a broker that it wrongly fenced.
        tokio::time::sleep(BROKER_SESSION).await;
        self.note_entered();
        Ok(())
    }

    /// Kills ZooKeeper, then a broker, whose partitions must get other leaders while ZooKeeper is down. If no broker is
    /// in ZooKeeper mode anymore, the leading controller is killed too. (Brokers in ZooKeeper mode would wait for the
    /// next one's claim.)
    async fn cause_outage(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        let id = BROKERS[BROKERS.len() - 1];
        self.begin_part(format!("{phase}, without ZooKeeper"));
        self.cluster.zookeeper.server.kill();
        let killed = if phase > MigrationPhase::Rolling { Some(self.kill_leader(false).await?) } else { None };
        self.kill_broker(id).await?;
        self.note_entered();

        self.begin_part(format!("{phase}, ZooKeeper back"));
        self.cluster.zookeeper.server.restart().await.map_err(failed("ZooKeeper does not start again"))?;
        if let Some(killed) = killed {
            self.start_controller(killed).await?;
        }
        self.wait_for_session_end(id).await?;
        self.cluster.brokers[id].start_as_before(None).await?;
        self.wait_for_dual_write().await?;
        self.note_entered();
        self.check_online().await
    }

    /// Compares every znode with the log.
    async fn verify(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        let (compared, differs) = match self.options.whose {
            ControllerKind::Ours => self.verify_our_log().await?,
            ControllerKind::Kafkas => self.verify_kafkas_log().await?,
        };
        self.report(|report| {
            report.compared = Some(compared);
            report.broken.extend(differs.map(|object| format!("{phase}: ZooKeeper differs from the log: {object}")));
        });
        Ok(())
    }

    async fn go_back(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        self.begin_part(format!("rollback from {phase}"));
        match self.options.whose {
            ControllerKind::Ours => drop(self.cluster.roll_back().await?),
            ControllerKind::Kafkas => self.roll_back_as_documented().await?,
        }
        self.note_entered();
        self.check_online().await?;
        self.begin_part("after the rollback".to_owned());
        let changes = self.changes.make(MigrationPhase::WithoutZooKeeper, self.last).await?;
        self.report(|phase| phase.add_changes(changes));
        self.check_online().await?;
        self.workload.check_running()?;
        self.migrate_again().await
    }

    /// Migrates a second time, with new controllers. The brokers have given out producer ids meanwhile, and none of
    /// them may be given out again, because messages would be discarded as duplicates.
    async fn migrate_again(&mut self) -> Result<(), Failure> {
        self.begin_part("the second migration".to_owned());
        self.enter(MigrationPhase::MigrationMode).await?;
        self.enter(MigrationPhase::DualWrite).await?;
        let last = Some(MigrationPhase::WithoutZooKeeper);
        let changes = self.changes.make(MigrationPhase::Finalized, last).await?;
        self.report(|phase| phase.add_changes(changes));
        self.check_online().await?;
        self.verify(MigrationPhase::DualWrite).await?;
        // For old releases it goes on to the end, so that one run shows both ways.
        let is_old = self.options.protocol.needs_agent();
        for phase in MigrationPhase::ALL.into_iter().filter(|phase| is_old && *phase > MigrationPhase::DualWrite) {
            self.begin_part(format!("{phase}, the second time"));
            self.enter(phase).await?;
            self.check_online().await?;
        }
        self.workload.check_running()
    }
}
