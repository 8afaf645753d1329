//! The whole procedure with a cluster in use: real brokers go from ZooKeeper mode to KRaft mode and lose their
//! ZooKeeper, while Kafka's own clients produce, consume and copy in transactions.
//!
//! The script does what operators do: start the controllers, roll the brokers to migration mode, copy the metadata,
//! dual-write, roll the brokers to KRaft mode, finalize the migration, and stop ZooKeeper for good. In every
//! [`MigrationPhase`] it changes metadata of every kind through Kafka's own tools, and optionally kills the leading
//! controller. It can roll back from every phase that allows it. The same script works with our controllers and with
//! Kafka's own ([`ControllerKind`]), and [`comparison`] compares the runs.

mod args;
mod brokers;
mod changes;
mod comparison;
mod controllers;
mod franz_go;
mod kafkas;
mod ours;
mod phase;
mod report;
mod roll;
mod settings;
mod storage_checks;
mod strangers;
mod tools;
mod tour;
pub(super) mod workload;

use std::time::{Duration, Instant};

use cluster::broker_mode::{set_kraft_mode, set_migration_mode};
use cluster::{InteropLab, REACTION_MAX, failed, holds_within, raise_metadata_version};
use controller::failure::Failure;
use controller::generate_bytes;
use serde::Serialize;
use store_zk::client::config::{Secret, ZkCredentials};
use store_zk::testkit::ZooKeeperRelease;
use testbed::kafka::log_dir::{forget_metadata, set_aside};
use testbed::kafka::{KafkaProgram, KafkaServer, Properties, TestedRelease};
use zk2kraft::wording::FailureText as _;

pub(super) use self::args::OnlineArgs;
use self::brokers::{ClusterSpec, ZkModeCluster};
use self::changes::{ChangeResults, ChangeTools};
pub use self::controllers::ControllerKind;
use self::controllers::{ControllerListeners, OnlineControllers};
use self::franz_go::FranzGo;
pub use self::phase::MigrationPhase;
use self::report::{OnlineReport, PhaseReport};
use self::roll::{restart, wait_until_broker_governs};
use self::settings::SettingsChurn;
use self::storage_checks::OffsetCommitter;
use self::tools::{KafkaTools, wait_for_session_end};
pub use self::tour::{MessageCounts, TourReport, run_tour};
use self::workload::{ClientWorkload, WorkloadPlan, WorkloadTopic};
use super::PartFindings;
use super::controllers_login::ControllersLogin;
use super::issuer::{CredentialIssuer, OAuthProvider, TestKdc, WORKER as USER};

const BROKERS: [i32; 3] = [0, 1, 2];

/// The clients' password. It protects nothing.
const PASSWORD: &str = "workers-secret";

/// A broker without heartbeats is fenced after this time, unless it is configured otherwise.
const BROKER_SESSION: Duration = Duration::from_secs(9);

/// A way to authenticate without a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum LoginMechanism {
    /// Certificates alone, between brokers
    Mtls,
    /// Tickets of MIT's KDC, for brokers, controllers and clients
    Kerberos,
    /// Signed tokens of a provider, for brokers and clients
    Oauth,
}

/// The options of the script.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct OnlineOptions {
    /// The kind of controllers that take over.
    #[serde(skip)]
    pub whose: ControllerKind,
    /// Whether to kill the leading controller in every phase that has controllers.
    pub kill_leaders: bool,
    /// Whether to do the following in every phase with active KRaft controllers: suspend the leader until another
    /// leads, restart a broker, and make the first one lead again.
    pub pause_leaders: bool,
    /// Whether to kill ZooKeeper and a broker during dual-write, once with ZooKeeper-mode brokers, and once with
    /// KRaft-mode brokers, together with the leading controller.
    pub outages: bool,
    /// The phase from which to roll back to ZooKeeper, instead of completing the migration.
    pub rollback_at: Option<MigrationPhase>,
    /// The release of the Apache Kafka controllers that replace ours.
    pub to: TestedRelease,
    /// The release of the brokers, and of Kafka's own controllers. With our controllers, brokers older than 3.9 are
    /// upgraded to 3.9, if not to Kafka 4, with the restart in KRaft mode.
    pub from: TestedRelease,
    /// The release whose protocol the brokers speak.
    pub protocol: TestedRelease,
    /// The release of ZooKeeper.
    #[serde(skip)]
    pub zookeeper: ZooKeeperRelease,
    /// Whether brokers go from ZooKeeper mode to KRaft mode of Kafka 4 with one restart.
    pub straight_to_4: bool,
    /// Whether brokers are taken over without migration settings, and restarted only once.
    pub one_restart: bool,
    /// How often to try this takeover before the real one.
    pub trials: u32,
    /// Whether to use TLS between controllers and from brokers to controllers, and with our controllers also between
    /// brokers.
    pub tls: bool,
    /// How brokers authenticate to each other, if not with passwords. It includes `tls`.
    pub login: Option<LoginMechanism>,
    /// Whether to run the tests of franz-go in each phase.
    pub franz_go: bool,
    /// Whether to make only the changes of metadata that depend on the clients' login.
    pub few_changes: bool,
}

impl Default for OnlineOptions {
    /// Our controllers, a complete migration, and every kind of failure on the way.
    fn default() -> Self {
        Self {
            whose: ControllerKind::Ours,
            kill_leaders: true,
            pause_leaders: true,
            outages: true,
            rollback_at: None,
            to: TestedRelease::V4,
            from: TestedRelease::V3_9,
            protocol: TestedRelease::V3_9,
            zookeeper: ZooKeeperRelease::default(),
            straight_to_4: false,
            one_restart: false,
            trials: 0,
            tls: false,
            login: None,
            franz_go: false,
            few_changes: false,
        }
    }
}

/// A cluster in use, with its controllers and clients.
struct OnlineMigration<'a> {
    lab: &'a InteropLab,
    options: OnlineOptions,
    cluster: ZkModeCluster,
    /// The brokers' settings without any migration settings, and those in ZooKeeper mode with the controllers.
    before: Vec<Properties>,
    migrating: Vec<Properties>,
    listeners: ControllerListeners,
    controllers: Option<OnlineControllers>,
    asked: KafkaTools,
    changes: ChangeTools,
    workload: ClientWorkload,
    franz_go: Option<FranzGo>,
    phases: Vec<PhaseReport>,
    began: Instant,
    /// The last phase in which metadata was changed.
    last: Option<MigrationPhase>,
}

/// Runs the script once for each of `runs`. The results of a run are reported when it ends.
///
/// # Errors
/// A folder for a run can't be created. If a cluster can't be started, its run is reported as not made, and the next
/// one begins.
pub(super) async fn run(lab: &InteropLab, runs: &[OnlineOptions]) -> Result<PartFindings, Failure> {
    let mut findings = PartFindings::new();
    let mut reports = Vec::new();
    for (number, options) in (1..).zip(runs) {
        let label = format!("run {number} of {}, {}", runs.len(), options.whose);
        lab.note(&label);
        // Failures of Kafka's controllers are an expected result of a comparison.
        let judged = options.whose == ControllerKind::Ours || runs.iter().all(|run| run.whose == options.whose);
        // Each run has its own place, so that none can depend on what another left behind.
        match go(InteropLab::new(lab.shell())?, *options).await {
            Ok(report) => {
                report.lines().into_iter().for_each(|line| lab.shell().print_line(line));
                for what in report.broken() {
                    let what = format!("{label}: {what}");
                    if judged { findings.add_problem(what) } else { findings.add_line(what) }
                }
                reports.push(report);
            }
            Err(failure) => findings.add_not_run(format!("{label}: {}", failure.lines().join("; "))),
        }
    }
    let (costs, totals) = (comparison::costs(&reports), comparison::totals(&reports));
    if reports.len() > 1 {
        comparison::lines(&costs).into_iter().for_each(|line| findings.add_line(line));
        comparison::total_lines(&totals).into_iter().for_each(|line| findings.add_line(line));
    }
    findings.add_field("runs", reports);
    findings.add_field("costs", costs);
    findings.add_field("totals", totals);
    Ok(findings)
}

async fn go(mut lab: InteropLab, options: OnlineOptions) -> Result<OnlineReport, Failure> {
    let began = Instant::now();
    let login = set_up_login(&lab, options).await?;
    lab.java.extend(login.issuer().map(CredentialIssuer::java_option));
    let lab = &lab;
    let franz_go = if options.franz_go { Some(FranzGo::build(lab).await?) } else { None };
    let cluster = start_cluster(lab, options, &login).await?;
    let user = ZkCredentials { user: USER.to_owned(), password: Secret::new(PASSWORD) };
    let plan = WorkloadPlan {
        kafka: cluster.kafka().clone(),
        folder: lab.create_folder("clients")?,
        sasl_bootstrap: cluster.sasl_bootstrap(),
        plain_bootstrap: cluster.bootstrap(),
        user,
        issued: login.issuer().map(|issuer| issuer.client(USER)),
        topics: "work".to_owned(),
        messages_per_second: 100,
        messages_per_round: 3000,
        transaction_size: 20,
    };
    plan.prepare(6, 3).await?;
    lab.note("clients begin to produce, to consume, and to copy in transactions");
    let topics = [WorkloadTopic::Plain, WorkloadTopic::Input].map(|topic| plan.topic(topic));
    let changes = ChangeTools::new(&cluster, USER, &plan.login(), options.one_restart)?;
    let workload = ClientWorkload::start(plan).await?;
    let committer = OffsetCommitter::start(&cluster.bootstrap(), &topics[0]);
    let settings =
        (options.one_restart && !options.few_changes).then(|| SettingsChurn::change(&cluster.bootstrap(), &topics));
    let before = cluster.brokers.iter().map(|broker| broker.spec().properties.clone()).collect();
    let listeners = reserve_listeners(options, login)?;
    let mut script = OnlineMigration {
        lab,
        options,
        before,
        migrating: Vec::new(),
        listeners,
        controllers: None,
        asked: KafkaTools::new(&cluster),
        changes,
        cluster,
        workload,
        franz_go,
        phases: Vec::new(),
        began: Instant::now(),
        last: None,
    };
    // A run that ended too early still has results, and so do its clients.
    let mut failures: Vec<Failure> = script.walk().await.err().into_iter().collect();
    let OnlineMigration { cluster, workload, phases, controllers, .. } = script;
    lab.note("the clients stop, and every message is checked");
    let clients = workload.stop().await.map_err(|failure| failures.push(failure)).ok();
    let settings = match settings {
        Some(settings) => Some(settings.stop().await),
        None => None,
    };
    let stored = committer.finish(&BROKERS.map(|id| cluster.log_dir(id))).await;
    drop(controllers);
    let restarts = cluster.brokers.iter().map(KafkaServer::restarts).max().unwrap_or_default();
    Ok(OnlineReport::new(options, phases, clients, settings, &failures, began.elapsed(), restarts).with_stored(stored))
}

async fn set_up_login(lab: &InteropLab, options: OnlineOptions) -> Result<ControllersLogin, Failure> {
    let over_tls = || ControllersLogin::set_up_tls(&lab.create_folder("certificates")?);
    match options.login {
        None if options.tls => over_tls(),
        None => Ok(ControllersLogin::default()),
        Some(LoginMechanism::Mtls) => Ok(over_tls()?.by_certificate()),
        Some(LoginMechanism::Kerberos) => {
            over_tls()?.with_issuer(CredentialIssuer::Kdc(TestKdc::start(&lab.create_folder("kdc")?).await?))
        }
        Some(LoginMechanism::Oauth) => over_tls()?
            .with_issuer(CredentialIssuer::Provider(OAuthProvider::start(&lab.create_folder("provider")?).await?)),
    }
}

fn reserve_listeners(options: OnlineOptions, login: ControllersLogin) -> Result<ControllerListeners, Failure> {
    let listeners = ControllerListeners::new(login)?;
    if options.one_restart { listeners.add_relay_ports() } else { Ok(listeners) }
}

/// Three ZooKeeper-mode brokers, with every feature enabled that stores metadata in ZooKeeper.
async fn start_cluster(
    lab: &InteropLab,
    options: OnlineOptions,
    login: &ControllersLogin,
) -> Result<ZkModeCluster, Failure> {
    let (kafka, brokers_of) = (lab.install_kafka(TestedRelease::V3_9).await?, lab.install_kafka(options.from).await?);
    let extra = Properties::new()
        .with("inter.broker.protocol.version", options.protocol.line())
        .with("zookeeper.session.timeout.ms", 18_000)
        .with("offsets.topic.replication.factor", 3)
        .with("transaction.state.log.replication.factor", 3)
        .with("transaction.state.log.min.isr", 2)
        .with("min.insync.replicas", 2)
        .with("auto.create.topics.enable", true)
        .with("default.replication.factor", 3);
    let login = match options.whose {
        ControllerKind::Ours => login.clone(),
        // With Kafka's controllers, a secure inter-broker listener would need settings that nothing else here has.
        ControllerKind::Kafkas => ControllersLogin::default(),
    };
    ZkModeCluster::start(lab, "online", ClusterSpec { kafka, brokers_of, extra, zookeeper: options.zookeeper, login })
        .await
}

impl OnlineMigration<'_> {
    async fn walk(&mut self) -> Result<(), Failure> {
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
    fn begin_part(&mut self, name: String) {
        self.lab.note(format_args!("{}: {name}", self.options.whose));
        self.workload.begin_phase(&name);
        self.began = Instant::now();
        self.phases.push(PhaseReport::new(name));
    }

    fn report(&mut self, tell: impl FnOnce(&mut PhaseReport)) {
        if let Some(phase) = self.phases.last_mut() {
            tell(phase);
        }
    }

    fn controllers(&mut self) -> Result<&mut OnlineControllers, Failure> {
        self.controllers.as_mut().ok_or_else(|| Failure::failed("no controllers run"))
    }

    /// The steps that lead to a phase.
    async fn enter(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        match phase {
            MigrationPhase::ZooKeeper => {}
            MigrationPhase::MigrationMode => {
                let (whose, listeners) = (self.options.whose, self.listeners.clone());
                if whose == ControllerKind::Kafkas && self.options.from.needs_agent() {
                    self.upgrade_on_zookeeper().await?;
                }
                self.controllers = Some(OnlineControllers::start(self.lab, whose, &self.cluster, &listeners).await?);
                if self.options.one_restart {
                    self.migrating.clone_from(&self.before);
                    self.note_entered();
                    return Ok(());
                }
                let (voters, login) = (self.listeners.voters(), self.listeners.login.clone());
                for id in BROKERS {
                    // The controllers wait for the last broker, and copy as soon as it is there.
                    if self.options.kill_leaders && BROKERS.last() == Some(&id) {
                        self.kill_leader(phase).await?;
                        self.begin_part(format!("{phase}, the last broker"));
                    }
                    let change = |properties: &mut Properties| {
                        set_migration_mode(properties, &voters);
                        login.set_in(properties);
                    };
                    restart(&mut self.cluster, &self.asked, id, change).await?;
                }
                self.migrating = self.cluster.brokers.iter().map(|broker| broker.spec().properties.clone()).collect();
            }
            MigrationPhase::DualWrite => {
                for number in 1..=self.options.trials {
                    self.begin_part(format!("trial {number}"));
                    self.controllers()?.ours()?.run_trial().await?;
                    self.note_entered();
                    self.check_online().await?;
                }
                if self.options.trials > 0 {
                    self.begin_part(phase.to_string());
                }
                if self.options.one_restart {
                    let killed = if self.options.kill_leaders { Some(self.wait_random_time()?) } else { None };
                    self.controllers()?.ours()?.go(killed).await?;
                }
                self.controllers()?.wait_for_dual_write().await?;
            }
            MigrationPhase::Rolling => self.roll_into_kraft_mode(&BROKERS[..1]).await?,
            MigrationPhase::KraftBrokers => self.roll_into_kraft_mode(&BROKERS[1..]).await?,
            MigrationPhase::Finalized => self.controllers()?.finalize().await?,
            MigrationPhase::WithoutZooKeeper => self.cluster.zookeeper.kill(),
            MigrationPhase::HandedOver => {
                let kafka = self.lab.install_kafka(self.options.to).await?;
                let killed = if self.options.kill_leaders { Some(self.wait_random_time()?) } else { None };
                let began = Instant::now();
                self.controllers()?.hand_over(&kafka, killed).await?;
                self.report(|phase| phase.add_failover(began.elapsed(), began.elapsed()));
            }
            MigrationPhase::Upgraded => self.upgrade().await?,
        }
        self.note_entered();
        Ok(())
    }

    /// Marks the transition to the phase, or to the part of one, as complete.
    fn note_entered(&mut self) {
        let seconds = self.began.elapsed().as_secs_f64();
        self.report(|phase| phase.entered_seconds = seconds);
    }

    /// What Kafka's documentation asks of a cluster before 3.5: a rolling restart into 3.9, and another for its
    /// protocol.
    async fn upgrade_on_zookeeper(&mut self) -> Result<(), Failure> {
        let kafka = self.lab.install_kafka(TestedRelease::V3_9).await?;
        for protocol in [self.options.protocol, TestedRelease::V3_9] {
            for id in BROKERS {
                let at = self.cluster.position(id)?;
                self.cluster.brokers[at].upgrade(&kafka);
                restart(&mut self.cluster, &self.asked, id, |it| {
                    it.set("inter.broker.protocol.version", protocol.line())
                })
                .await?;
            }
        }
        Ok(())
    }

    /// Half-way, kills the new broker and then an old one. So coordinators go from the new release to the old one, and
    /// each kind of follower has to find out where its log differs from that of the other kind of leader.
    async fn kill_brokers(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        for id in &BROKERS[..2] {
            self.begin_part(format!("{phase}, broker {id} killed"));
            let at = self.cluster.position(*id)?;
            self.cluster.brokers[at].kill();
            let online = self.asked.wait_until_online_without(*id).await?;
            self.report(|phase| phase.add_health(&online));
            wait_for_session_end(&self.cluster, *id).await?;
            self.cluster.brokers[at]
                .restart()
                .await
                .map_err(failed("a broker that was killed does not start again"))?;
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

    async fn roll_into_kraft_mode(&mut self, brokers: &[i32]) -> Result<(), Failure> {
        let newer = match self.options.from {
            from if from.needs_agent() && self.options.one_restart => {
                Some(self.lab.install_kafka_beside(from, self.options.to).await?)
            }
            _ if self.options.straight_to_4 => Some(self.lab.install_kafka(TestedRelease::V4).await?),
            // Kafka's own controllers have the same release.
            _ if self.options.whose == ControllerKind::Kafkas => None,
            TestedRelease::V3_9 => None,
            _ => Some(self.lab.install_kafka(TestedRelease::V3_9).await?),
        };
        for id in brokers {
            let new = match self.options.one_restart {
                true => {
                    let present = self.cluster.brokers[self.cluster.position(*id)?].spec().properties.clone();
                    Some(self.controllers()?.ours()?.prepare_restart(*id, &present).await?)
                }
                false => None,
            };
            if let Some(newer) = &newer {
                let at = self.cluster.position(*id)?;
                self.cluster.brokers[at].upgrade(newer);
            }
            let change = |properties: &mut Properties| match new {
                Some(new) => *properties = new,
                None => set_kraft_mode(properties, *id),
            };
            restart(&mut self.cluster, &self.asked, *id, change).await?;
            let set_aside = set_aside(&self.cluster.log_dir(*id))?;
            let lost =
                set_aside.into_iter().map(|path| format!("broker {id} has set aside one of its replicas: {path}"));
            self.report(|phase| phase.broken.extend(lost));
            if self.options.one_restart {
                self.controllers()?.ours()?.wait_for_broker(*id).await?;
            }
        }
        Ok(())
    }

    /// A random time, after which a request may have begun, be in progress, or be done.
    fn wait_random_time(&self) -> Result<Duration, Failure> {
        let mut drawn = [0; 1];
        generate_bytes(&mut drawn)?;
        let after = Duration::from_millis(u64::from(drawn[0]) * 10);
        self.lab.note(format_args!("the leader is killed {} ms after the request", after.as_millis()));
        Ok(after)
    }

    /// Upgrades all servers to Kafka 4, one by one, and then metadata.version.
    async fn upgrade(&mut self) -> Result<(), Failure> {
        let newer = self.lab.install_kafka(TestedRelease::V4).await?;
        self.controllers()?.upgrade(&newer).await?;
        for id in BROKERS {
            let at = self.cluster.position(id)?;
            if self.cluster.brokers[at].spec().kafka.release() != TestedRelease::V4 {
                self.cluster.brokers[at].upgrade(&newer);
                restart(&mut self.cluster, &self.asked, id, |_| {}).await?;
            }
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
                match self.options.few_changes {
                    true => self.changes.make_few(phase).await,
                    false => self.changes.make(phase, self.last).await,
                }
            };
            let (ChangeResults { made, broken }, tests) = tokio::try_join!(changes, tests)?;
            let two_kinds = self.options.one_restart && phase == MigrationPhase::Rolling;
            self.report(|phase| {
                phase.changes = made;
                phase.broken.extend(broken);
                phase.add_franz_go(tests, two_kinds);
            });
            self.last = Some(phase);
        }
        self.check_online().await?;
        if phase.is_governed() {
            let let_in = self.controllers()?.probe_strangers(phase).await?;
            self.report(|phase| phase.broken.extend(let_in));
        }
        if phase == MigrationPhase::HandedOver {
            // For comparison with the hand-over.
            self.begin_part(format!("{phase}, all restarted at once"));
            let led = self.controllers()?.restart_all().await?;
            self.report(|phase| phase.add_failover(led, led));
            self.note_entered();
            self.check_online().await?;
        }
        if self.options.kill_leaders && phase.is_governed() {
            self.kill_leader(phase).await?;
            self.check_online().await?;
        }
        if self.options.kill_leaders && phase == MigrationPhase::Rolling && self.options.protocol.needs_agent() {
            self.elect_preferred_leaders().await?;
            self.kill_brokers(phase).await?;
        }
        if self.options.pause_leaders && phase.is_governed() {
            self.pause_leader(phase).await?;
            self.check_online().await?;
        }
        if self.options.outages && phase.has_outage() {
            self.cause_outage(phase).await?;
        }
        if phase.is_governed() && phase < MigrationPhase::Finalized {
            self.verify(phase).await?;
        }
        let mib = self.controllers.as_ref().and_then(OnlineControllers::resident_mib);
        self.report(|phase| phase.controller_mib = mib);
        self.workload.check_running()
    }

    async fn check_online(&mut self) -> Result<(), Failure> {
        let online = self.asked.wait_until_online().await?;
        self.report(|phase| phase.add_health(&online));
        Ok(())
    }

    /// Kills the leading controller. This time is reported separately, and so are the clients' pauses in it.
    async fn kill_leader(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        self.begin_part(format!("{phase}, leader killed"));
        let takeover = self.controllers()?.kill_leader(phase.is_dual_written()).await?;
        self.report(|phase| phase.add_failover(takeover.elected, takeover.resumed));
        self.controllers()?.start_killed().await?;
        self.note_entered();
        Ok(())
    }

    /// Suspends the leading controller until it is deposed, restarts a broker under its successor, and makes the first
    /// one lead again. What it knew of that broker then belongs to a former process.
    async fn pause_leader(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        self.begin_part(format!("{phase}, leader asleep"));
        let dual_writes = phase.is_dual_written();
        let (first, takeover) = self.controllers()?.pause_leader(dual_writes).await?;
        self.report(|phase| phase.add_failover(takeover.elected, takeover.resumed));
        restart(&mut self.cluster, &self.asked, BROKERS[1], |_| {}).await?;
        self.controllers()?.lead_again(first, dual_writes).await?;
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
        let at = self.cluster.position(id)?;
        self.begin_part(format!("{phase}, without ZooKeeper"));
        self.cluster.zookeeper.kill();
        if phase > MigrationPhase::Rolling {
            let takeover = self.controllers()?.kill_leader(false).await?;
            self.report(|phase| phase.add_failover(takeover.elected, takeover.resumed));
        }
        self.cluster.brokers[at].kill();
        let online = self.asked.wait_until_online_without(id).await?;
        self.report(|phase| phase.add_health(&online));
        self.note_entered();

        self.begin_part(format!("{phase}, ZooKeeper back"));
        self.cluster.zookeeper.restart().await.map_err(|error| Failure::failed("ZooKeeper").because(&error))?;
        self.controllers()?.start_killed().await?;
        wait_for_session_end(&self.cluster, id).await?;
        self.cluster.brokers[at].restart().await.map_err(failed("a broker that was killed does not start again"))?;
        self.controllers()?.wait_for_dual_write().await?;
        self.note_entered();
        self.check_online().await
    }

    async fn verify(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        let verified = self.controllers()?.verify().await?;
        self.report(|report| {
            let Some((compared, differs)) = verified else { return };
            report.compared = Some(compared);
            report.broken.extend(differs.map(|object| format!("{phase}: ZooKeeper differs from the log: {object}")));
        });
        Ok(())
    }

    /// Rolls back to ZooKeeper: KRaft-mode brokers first return to ZooKeeper mode, then the role is given back, and
    /// finally the brokers' migration settings are removed, if they have any.
    async fn go_back(&mut self, phase: MigrationPhase) -> Result<(), Failure> {
        self.begin_part(format!("rollback from {phase}"));
        let in_kraft_mode = match phase {
            MigrationPhase::Rolling => &BROKERS[..1],
            MigrationPhase::KraftBrokers => &BROKERS[..],
            _ => &[],
        };
        let old = self.lab.install_kafka(self.options.from).await?;
        for id in in_kraft_mode {
            let at = self.cluster.position(*id)?;
            self.cluster.brokers[at].upgrade(&old);
            let migrating = usize::try_from(*id).ok().and_then(|at| self.migrating.get(at)).cloned();
            let migrating =
                migrating.ok_or_else(|| Failure::failed(format!("broker {id} has no settings to go back to")))?;
            self.forget_migration(*id, migrating).await?;
        }
        let controllers = self.controllers.take().ok_or_else(|| Failure::failed("no controllers run"))?;
        controllers.roll_back().await?;
        wait_until_broker_governs(&mut self.cluster).await?;
        let told = if self.options.one_restart { Vec::new() } else { self.before.clone() };
        for (id, before) in BROKERS.into_iter().zip(told) {
            self.forget_migration(id, before).await?;
        }
        self.note_entered();
        self.check_online().await?;
        self.begin_part("after the rollback".to_owned());
        let ChangeResults { made, broken } = self.changes.make(MigrationPhase::WithoutZooKeeper, self.last).await?;
        self.report(|phase| {
            phase.changes = made;
            phase.broken.extend(broken);
        });
        self.check_online().await?;
        self.workload.check_running()?;
        self.migrate_again().await
    }

    /// Restarts a broker with other settings and without its copy of the controllers' log. Releases before Kafka 3.7.1
    /// would look there for the leader, even in a second migration.
    async fn forget_migration(&mut self, id: i32, settings: Properties) -> Result<(), Failure> {
        let log_dir = self.cluster.log_dir(id);
        let mut forgotten = Ok(());
        restart(&mut self.cluster, &self.asked, id, |properties| {
            *properties = settings;
            forgotten = forget_metadata(&log_dir);
        })
        .await?;
        forgotten
    }

    /// Migrates a second time, with new controllers. The brokers have given out producer ids meanwhile, and none of
    /// them may be given out again, because messages would be discarded as duplicates.
    async fn migrate_again(&mut self) -> Result<(), Failure> {
        self.listeners = reserve_listeners(self.options, self.listeners.login.clone())?;
        self.begin_part("the second migration".to_owned());
        self.enter(MigrationPhase::MigrationMode).await?;
        self.enter(MigrationPhase::DualWrite).await?;
        let last = Some(MigrationPhase::WithoutZooKeeper);
        let ChangeResults { made, broken } = self.changes.make(MigrationPhase::Finalized, last).await?;
        self.report(|phase| {
            phase.changes = made;
            phase.broken.extend(broken);
        });
        self.check_online().await?;
        self.verify(MigrationPhase::DualWrite).await?;
        // For old releases it goes on to the end, so that one run shows both ways.
        let is_old = self.options.protocol.needs_agent();
        for phase in MigrationPhase::ALL.into_iter().filter(|it| is_old && *it > MigrationPhase::DualWrite) {
            self.begin_part(format!("{phase}, the second time"));
            self.enter(phase).await?;
            self.check_online().await?;
        }
        self.workload.check_running()
    }
}
