//! The whole procedure with a cluster in use: real brokers go from ZooKeeper mode to KRaft mode and lose their
//! ZooKeeper, while Kafka's own clients produce, consume and copy in transactions.
//!
//! The `script` goes through the phases of a migration. In every [`MigrationPhase`] it changes metadata of every kind
//! through Kafka's own tools, and optionally kills the leading controller. It can roll back from every phase that allows
//! it. With our controllers the operator types `migrate` and `rollback` (`ours`), and with Kafka's own follows Kafka's
//! documentation (`kafkas`). [`comparison`] compares the runs.

mod args;
mod changes;
mod comparison;
mod controllers;
mod franz_go;
mod kafkas;
mod ours;
mod phase;
mod report;
mod script;
mod settings;
mod storage_checks;
mod strangers;
mod tools;

use std::time::{Duration, Instant};

use cluster::{ClusterSetup, InteropLab, SASL_LISTENER, ScenarioRun, TestBroker, TestCluster};
use diagnostics::Failure;
use serde::Serialize;
use terminal::wording::FailureText as _;
pub use testbed::ControllerKind;
use testbed::kafka::{Properties, TestedRelease};
use workload::clients::{ClientWorkload, LIGHT_RATE, WorkloadPlan, WorkloadTopic};
use zk_servers::ZooKeeperRelease;
use zk_session::config::{Secret, ZkCredentials};

pub(super) use self::args::OnlineArgs;
use self::changes::ChangeTools;
use self::franz_go::FranzGo;
pub use self::phase::MigrationPhase;
use self::report::{OnlineReport, PhaseReport};
use self::settings::SettingsChurn;
use self::storage_checks::OffsetCommitter;
use self::tools::KafkaTools;
use super::PartFindings;
use super::controllers_login::ControllersLogin;
use super::issuer::{CredentialIssuer, OAuthProvider, TestKdc, WORKER as USER};

/// Their ids, which are their indices too.
const BROKERS: [usize; 3] = [0, 1, 2];

/// The clients' password. It protects nothing.
const PASSWORD: &str = "workers-secret";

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
    /// How long after the beginning of the takeover, and of the hand-over, that happens.
    #[serde(skip)]
    pub kill_delay: Duration,
    /// Whether to do the following in every phase with active KRaft controllers: suspend the leader until another
    /// leads, restart a broker, and make the first one lead again.
    pub pause_leaders: bool,
    /// Whether to kill ZooKeeper and a broker during dual-write, once with ZooKeeper-mode brokers, and once with
    /// KRaft-mode brokers, together with the leading controller.
    pub outages: bool,
    /// The phase from which to roll back to ZooKeeper, instead of completing the migration.
    pub rollback_at: Option<MigrationPhase>,
    /// The release that `migrate` goes to.
    pub to: TestedRelease,
    /// The release of the brokers, and of Kafka's own controllers.
    pub from: TestedRelease,
    /// The release whose protocol the brokers speak.
    pub protocol: TestedRelease,
    /// The release of ZooKeeper.
    #[serde(skip)]
    pub zookeeper: ZooKeeperRelease,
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
    /// The rate of the producer.
    pub messages_per_second: u32,
}

impl OnlineOptions {
    /// Whether clients change settings all the time.
    fn churns_settings(&self) -> bool {
        self.one_restart && !self.few_changes
    }
}

impl Default for OnlineOptions {
    /// Our controllers, a complete migration, and every kind of failure on the way.
    fn default() -> Self {
        Self {
            whose: ControllerKind::Ours,
            kill_leaders: true,
            kill_delay: Duration::ZERO,
            pause_leaders: true,
            outages: true,
            rollback_at: None,
            to: TestedRelease::V4,
            from: TestedRelease::V3_9,
            protocol: TestedRelease::V3_9,
            zookeeper: ZooKeeperRelease::default(),
            one_restart: true,
            trials: 0,
            tls: false,
            login: None,
            franz_go: false,
            few_changes: false,
            messages_per_second: LIGHT_RATE,
        }
    }
}

/// A cluster in use, with its controllers and clients.
struct OnlineMigration<'a> {
    options: OnlineOptions,
    cluster: TestCluster<'a>,
    login: ControllersLogin,
    /// The brokers' settings at the beginning.
    before: Vec<Properties>,
    /// The file of a controller, which shows how to log in there; empty before there is one.
    controllers_file: Properties,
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
        let run = ScenarioRun::new(lab, "online", false)?;
        let report = run_script(&run, *options).await;
        if !report.as_ref().is_ok_and(|report| report.broken().is_empty())
            && let Ok(kept) = run.keep_folder("online")
        {
            findings.add_line(format!("{label}: the logs are in {}", kept.display()));
        }
        match report {
            Ok(report) => {
                for line in report.lines() {
                    lab.shell().print_line(line);
                }
                for what in report.broken() {
                    let what = format!("{label}: {what}");
                    if judged { findings.add_problem(what) } else { findings.add_line(what) }
                }
                if judged {
                    for (promise, things) in report.count_checks() {
                        findings.count_checks(promise, things);
                    }
                }
                reports.push(report);
            }
            Err(failure) => findings.add_not_run(format!("{label}: {}", failure.lines().join("; "))),
        }
    }
    let costs = comparison::costs(&reports);
    let totals = comparison::totals(&reports);
    if reports.len() > 1 {
        for line in comparison::lines(&costs) {
            findings.add_line(line);
        }
        for line in comparison::total_lines(&totals) {
            findings.add_line(line);
        }
    }
    findings.add_field("runs", reports);
    findings.add_field("costs", costs);
    findings.add_field("totals", totals);
    Ok(findings)
}

async fn run_script(run: &ScenarioRun, options: OnlineOptions) -> Result<OnlineReport, Failure> {
    let lab = &run.lab;
    let began = Instant::now();
    let login = set_up_login(lab, options).await?;
    let java = Vec::from_iter(login.issuer().map(CredentialIssuer::java_option));
    let tools = lab.install_kafka(TestedRelease::V3_9).await?.with_options(&java);
    let franz_go = if options.franz_go { Some(FranzGo::build(lab).await?) } else { None };
    let cluster = TestCluster::start(run, describe_cluster(options, &login).java(&java)).await?;
    let plan = WorkloadPlan {
        kafka: tools.clone(),
        folder: lab.create_folder("online/clients")?,
        sasl_bootstrap: cluster.bootstrap_at(SASL_LISTENER),
        plain_bootstrap: cluster.bootstrap(),
        user: ZkCredentials { user: USER.to_owned(), password: Secret::new(PASSWORD) },
        issued: login.issuer().map(|issuer| issuer.client(USER)),
        topics: "work".to_owned(),
        messages_per_second: options.messages_per_second,
        messages_per_round: 3000,
        transaction_size: 20,
    };
    plan.prepare(6, 3).await?;
    run.step("clients begin to produce, to consume, and to copy in transactions");
    let topics = [WorkloadTopic::Plain, WorkloadTopic::Input].map(|topic| plan.topic(topic));
    let changes = ChangeTools::new(&cluster, &tools, USER, &plan.login(), options.one_restart)?;
    let workload = ClientWorkload::start(plan).await?;
    let committer = OffsetCommitter::start(&cluster.bootstrap(), &topics[0]);
    let settings = options.churns_settings().then(|| SettingsChurn::change(&cluster.bootstrap(), &topics));
    let mut script = OnlineMigration {
        options,
        login,
        before: cluster.brokers.iter().map(|broker| broker.settings.clone()).collect(),
        controllers_file: Properties::new(),
        asked: KafkaTools::new(&cluster, &tools),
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
    let OnlineMigration { cluster, workload, phases, login: _issuer, .. } = script;
    run.step("the clients stop, and every message is checked");
    let clients = workload.stop().await.map_err(|failure| failures.push(failure)).ok();
    let settings = match settings {
        Some(settings) => Some(settings.stop().await),
        None => None,
    };
    let stored = committer.finish(&BROKERS.map(|id| cluster.brokers[id].log_dirs[0].clone())).await;
    let restarts = cluster.brokers.iter().map(TestBroker::count_restarts).max().unwrap_or_default();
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

/// Three ZooKeeper-mode brokers, with every feature enabled that stores metadata in ZooKeeper.
fn describe_cluster(options: OnlineOptions, login: &ControllersLogin) -> ClusterSetup {
    let setup = ClusterSetup::brokers(3).with_every_feature(options.from).controllers(3).chroot("/kafka").with_jmx();
    let setup = match options.whose {
        ControllerKind::Ours if options.one_restart => login.secure_brokers(setup, options.from),
        ControllerKind::Ours => login.secure_brokers(setup, options.from).migration_mode(),
        // With Kafka's controllers, a secure inter-broker listener would need settings that nothing else here has.
        ControllerKind::Kafkas => setup,
    };
    setup
        .target(options.to)
        .zookeeper(options.zookeeper)
        .broker_setting("inter.broker.protocol.version", options.protocol.line())
        .broker_setting("zookeeper.session.timeout.ms", "18000")
        .broker_setting("offsets.topic.replication.factor", "3")
        .broker_setting("transaction.state.log.replication.factor", "3")
        .broker_setting("transaction.state.log.min.isr", "2")
        .broker_setting("min.insync.replicas", "2")
        .broker_setting("auto.create.topics.enable", "true")
        .broker_setting("default.replication.factor", "3")
}
