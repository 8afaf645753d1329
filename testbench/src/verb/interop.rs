//! `cargo xtask interop`: Apache Kafka checks what we write, and we read what Kafka wrote.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::Subcommand;
use controller::failure::Failure;
use serde::Serialize;
use store_zk::testkit::ZooKeeperRelease;
use zk2kraft::cli::{InterruptSignal, Shell, VerbOutcome, VerbResult, columns};

use crate::interop::{
    CapturedFile, ControllerKind, ControllerUnderTest, InteropLab, InteropPart, KafkaTestsOptions, LoginMechanism,
    MigrationPhase, OnlineOptions, PartOptions, PartReport, ScenarioOptions, capture,
};
use crate::kafka::TestedRelease;
use crate::repository_root;

#[derive(clap::Args)]
pub(crate) struct InteropArgs {
    /// The part to run; by default all parts that need no root, one after another
    #[command(subcommand)]
    part: Option<InteropCommand>,

    /// Only small clusters and Kafka 3.9: samples of `configurations`, `differential`, `faults`, `hostile`,
    /// `kafka-reads` and `kafka-tests`, as in CI
    #[arg(long, global = true)]
    quick: bool,
}

#[derive(clap::Args)]
struct ScenarioArgs {
    /// The scenarios to run, by name or label, for example failed-disk, C1 or X4 [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<String>,

    /// Test this build of zk2kraft, for example one from before a fix [default: the present one]
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,

    /// The release of brokers on ZooKeeper, 2.8 to 3.4 or 3.9. Scenarios with migration settings need 3.9 [default:
    /// 3.9]
    #[arg(long, value_name = "RELEASE", value_parser = TestedRelease::parse_origin)]
    from: Option<TestedRelease>,
}

#[derive(Subcommand)]
enum InteropCommand {
    /// Save znode trees that real ZooKeeper-mode clusters have made, for the tests of store-zk
    Capture(CaptureArgs),
    /// Have old and new clients use a cluster on its way to Kafka 4, and compare with what `check` has predicted
    Clients(ScenarioArgs),
    /// Turn stopped brokers into nodes with both roles, and start Kafka 4 on them with the variables of a container
    Combined(ScenarioArgs),
    /// Start brokers in KRaft mode with configurations that are in use, and try their listeners
    Configurations {
        /// The configurations to run, files in testbench/configurations without their ending [default: all]
        #[arg(value_name = "NAME")]
        names: Vec<String>,
    },
    /// Migrate the same ZooKeeper with Kafka 3.9's own controller, and compare both logs record by record
    Differential,
    /// Let disks, brokers, networks and ZooKeeper fail while our controllers govern real brokers
    Faults(ScenarioArgs),
    /// Attack our controllers as a client without rights, with floods and with forged znodes, on the loopback interface
    Hostile(ScenarioArgs),
    /// Migrate brokers that were installed from tutorials, packages and roles, and go through the day after; needs root
    Installations(ScenarioArgs),
    /// Time a migration beside plain restarts of the same cluster; needs root
    Cost(ScenarioArgs),
    /// Have Kafka's tools read our logs and snapshots, and boot a KRaft cluster from an exported directory
    KafkaReads,
    /// Run Apache Kafka's own integration tests with our controller in place of Kafka's
    KafkaTests(KafkaTestsArgs),
    /// Migrate clusters with an old ZooKeeper, a control plane listener, plug-ins or a load balancer, under load
    Kinds(ScenarioArgs),
    /// Export a stopped ZooKeeper-mode cluster, and have Kafka 4.x serve it, data included
    Offline,
    /// Take a cluster from ZooKeeper mode to KRaft mode and remove its ZooKeeper, while Kafka's clients produce and
    /// consume
    Online(OnlineArgs),
    /// Read logs, snapshots and quorum-state files that Kafka's controllers wrote
    ReadsKafka {
        /// Save small files of each release in this folder, for the tests of store-kraft
        #[arg(long, value_name = "DIR")]
        keep: Option<PathBuf>,
    },
    /// Type `migrate` and `rollback` on machines with ssh and systemd, which fail meanwhile; needs root
    Rollout(ScenarioArgs),
}

#[derive(clap::Args)]
struct KafkaTestsArgs {
    /// Classes of Kafka's tests, with or without their packages, or CLASS#METHOD(TYPES) [default: all]
    #[arg(value_name = "CLASS")]
    classes: Vec<String>,

    /// The controllers to test with; may be repeated, to run one after another
    #[arg(long, value_name = "WHOSE", default_value = "ours")]
    controllers: Vec<ControllerUnderTest>,

    /// Run the tests whose brokers are in ZooKeeper mode: our controller takes them over when they have started
    #[arg(long, conflicts_with_all = ["tls", "kill_leaders", "pause_leaders"])]
    zookeeper_mode: bool,

    /// Run this many classes at the same time
    #[arg(long, value_name = "N", default_value = "1")]
    jobs: NonZeroUsize,

    /// Have brokers authenticate to our controllers, over TLS
    #[arg(long)]
    tls: bool,

    /// Run three of our controllers, and kill the leader every 20 seconds
    #[arg(long)]
    kill_leaders: bool,

    /// Run three of our controllers, and suspend the leader every 20 seconds until another leads
    #[arg(long)]
    pause_leaders: bool,
}

#[derive(clap::Args)]
struct OnlineArgs {
    /// The controllers that take over; may be repeated, to run one after another
    #[arg(long, value_name = "WHOSE", default_value = "ours")]
    controllers: Vec<ControllerKind>,

    /// Kill the leading controller in every phase that has controllers
    #[arg(long)]
    kill_leaders: bool,

    /// Suspend the leading controller until another leads, restart a broker, and make the first one lead again
    #[arg(long)]
    pause_leaders: bool,

    /// Kill ZooKeeper and a broker during dual-write, and later the leading controller along with them
    #[arg(long)]
    outages: bool,

    /// Roll back to ZooKeeper from this phase, and take over again. With a protocol before 3.5 that second migration
    /// goes to its end
    #[arg(long, value_name = "PHASE", value_parser = with_a_way_back)]
    rollback_at: Option<MigrationPhase>,

    /// The release of Apache Kafka whose controllers replace ours at the end
    #[arg(long, value_name = "RELEASE", default_value = "4", value_parser = takes_over)]
    to: TestedRelease,

    /// The release of the brokers, 2.8 to 3.9. From 3.5 on it is that of Kafka's own controllers too, and with ours it
    /// needs --one-restart, which upgrades earlier brokers to 3.9, if not to Kafka 4. Before 3.5 ours restart each
    /// broker once, into the release of --to
    #[arg(long, value_name = "RELEASE", default_value = "3.9", value_parser = TestedRelease::parse_origin)]
    from: TestedRelease,

    /// Their inter.broker.protocol.version, if it is older than their release
    #[arg(long, value_name = "RELEASE", value_parser = TestedRelease::parse_origin)]
    protocol: Option<TestedRelease>,

    /// The release of ZooKeeper: 3.4, 3.5, 3.6, 3.8 or 3.9
    #[arg(long, value_name = "RELEASE", default_value = "3.8")]
    zookeeper: ZooKeeperRelease,

    /// Roll the brokers from ZooKeeper mode straight to KRaft mode of Kafka 4
    #[arg(long)]
    straight_to_4: bool,

    /// Restart each broker only once: take it over without migration settings, then restart it in KRaft mode
    #[arg(long)]
    one_restart: bool,

    /// Before that, try the takeover N times, for ten seconds each (`go --trial`)
    #[arg(long, value_name = "N", default_value_t = 0, requires = "one_restart", conflicts_with = "compare")]
    trials: u32,

    /// For comparison, also migrate through migration mode, with our controllers and with Kafka's own; from a release
    /// before 3.5 only with Kafka's own, after the upgrades that they need
    #[arg(long, conflicts_with = "rollback_at")]
    compare: bool,

    /// Use TLS between controllers and from brokers to controllers, and with our controllers also between brokers
    #[arg(long)]
    tls: bool,

    /// As --tls, but brokers authenticate to each other in this way, without passwords
    #[arg(long, value_name = "HOW")]
    login: Option<LoginMechanism>,

    /// Make only the changes of metadata that depend on the clients' login, for a shorter run
    #[arg(long, conflicts_with = "rollback_at")]
    few_changes: bool,

    /// Run the tests of franz-go, a client written in Go, in each phase
    #[arg(long)]
    franz_go: bool,

    /// Run everything N times
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    repeat: u32,
}

fn takes_over(text: &str) -> Result<TestedRelease, Failure> {
    let release = <TestedRelease as clap::ValueEnum>::from_str(text, false)
        .ok()
        .filter(|release| *release != TestedRelease::V2_4);
    release.ok_or_else(|| Failure::failed("only 3.9, 4.0 to 4.3, and 4 can take over"))
}

fn with_a_way_back(text: &str) -> Result<MigrationPhase, Failure> {
    let phase = <MigrationPhase as clap::ValueEnum>::from_str(text, false).ok().filter(|phase| phase.has_a_way_back());
    phase.ok_or_else(|| {
        let names: Vec<_> =
            MigrationPhase::ALL.into_iter().filter(|phase| phase.has_a_way_back()).map(MigrationPhase::name).collect();
        Failure::failed(format!("a rollback is possible from {}", names.join(", ")))
    })
}

#[derive(clap::Args)]
struct CaptureArgs {
    /// Only clusters of this release; may be repeated
    #[arg(long, value_name = "RELEASE")]
    kafka: Vec<TestedRelease>,

    /// Folder for the files; existing ones are replaced [default: store-zk/testdata/captured]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

/// With one restart, through migration mode, and as Kafka's documentation describes it.
const COMPARED: [ControllerKind; 3] = [ControllerKind::Ours, ControllerKind::Ours, ControllerKind::Kafkas];

const QUICK: [InteropPart; 6] = [
    InteropPart::Configurations,
    InteropPart::Differential,
    InteropPart::Faults,
    InteropPart::Hostile,
    InteropPart::KafkaReads,
    InteropPart::KafkaTests,
];

const ALL: [InteropPart; 11] = [
    InteropPart::Clients,
    InteropPart::Combined,
    InteropPart::Configurations,
    InteropPart::Differential,
    InteropPart::Faults,
    InteropPart::Hostile,
    InteropPart::KafkaReads,
    InteropPart::Kinds,
    InteropPart::Offline,
    InteropPart::Online,
    InteropPart::ReadsKafka,
];

impl OnlineArgs {
    /// Checks that the chosen path is possible for brokers of an earlier release.
    fn check(&self) -> Result<(), Failure> {
        let only_kafkas = self.controllers.iter().all(|whose| *whose == ControllerKind::Kafkas);
        match (self.from, self.one_restart) {
            (from, _) if from.needs_agent() => Ok(()),
            (from, one_restart) if self.compare && !(from == TestedRelease::V3_9 && one_restart) => {
                Err(Failure::usage("--compare needs --one-restart with brokers of 3.9, or brokers before 3.5"))
            }
            (TestedRelease::V3_9, _) | (_, true) => Ok(()),
            (TestedRelease::V3_5, false) if only_kafkas => {
                Err(Failure::usage("controllers of Kafka 3.5 don't report when they dual-write: choose 3.6 or later"))
            }
            (_, false) if only_kafkas => Ok(()),
            (_, false) => Err(Failure::usage("--from is for --one-restart, or for --controllers kafka alone")),
        }
    }

    /// The options of each run, in order.
    fn runs(&self) -> impl Iterator<Item = OnlineOptions> {
        let Self {
            kill_leaders,
            pause_leaders,
            outages,
            rollback_at,
            to,
            from,
            protocol,
            zookeeper,
            straight_to_4,
            one_restart,
            trials,
            tls,
            login,
            few_changes,
            franz_go,
            ..
        } = *self;
        let whose = if self.compare { &COMPARED[usize::from(from.needs_agent())..] } else { &self.controllers };
        let once = whose.iter().enumerate().map(move |(number, &whose)| OnlineOptions {
            whose,
            kill_leaders,
            pause_leaders,
            outages,
            rollback_at,
            to,
            from,
            protocol: protocol.unwrap_or(from),
            zookeeper,
            straight_to_4: straight_to_4 && whose == ControllerKind::Ours,
            one_restart: if from.needs_agent() {
                whose == ControllerKind::Ours
            } else {
                one_restart && !(self.compare && number > 0)
            },
            trials,
            tls,
            login,
            few_changes,
            franz_go,
        });
        (0..self.repeat).flat_map(move |_| once.clone())
    }
}

impl InteropArgs {
    fn parts(&self) -> Vec<InteropPart> {
        match &self.part {
            Some(InteropCommand::Clients(_)) => vec![InteropPart::Clients],
            Some(InteropCommand::Configurations { .. }) => vec![InteropPart::Configurations],
            Some(InteropCommand::Combined(_)) => vec![InteropPart::Combined],
            Some(InteropCommand::Kinds(_)) => vec![InteropPart::Kinds],
            Some(InteropCommand::Differential) => vec![InteropPart::Differential],
            Some(InteropCommand::Cost(_)) => vec![InteropPart::Cost],
            Some(InteropCommand::Faults(_)) => vec![InteropPart::Faults],
            Some(InteropCommand::Hostile(_)) => vec![InteropPart::Hostile],
            Some(InteropCommand::Installations(_)) => vec![InteropPart::Installations],
            Some(InteropCommand::KafkaReads) => vec![InteropPart::KafkaReads],
            Some(InteropCommand::KafkaTests(_)) => vec![InteropPart::KafkaTests],
            Some(InteropCommand::Offline) => vec![InteropPart::Offline],
            Some(InteropCommand::Online(_)) => vec![InteropPart::Online],
            Some(InteropCommand::ReadsKafka { .. }) => vec![InteropPart::ReadsKafka],
            Some(InteropCommand::Rollout(_)) => vec![InteropPart::Rollout],
            // This part doesn't run Kafka's own tools.
            Some(InteropCommand::Capture(_)) => Vec::new(),
            None if self.quick => QUICK.to_vec(),
            None => ALL.to_vec(),
        }
    }
}

pub(crate) async fn run(args: InteropArgs, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    if let Some(InteropCommand::Capture(args)) = &args.part {
        return interrupt.run_unless_requested(capture_trees(args, shell)).await;
    }
    let keep = match &args.part {
        Some(InteropCommand::ReadsKafka { keep }) => keep.clone(),
        _ => None,
    };
    let configurations = match &args.part {
        Some(InteropCommand::Configurations { names }) => names.clone(),
        _ => Vec::new(),
    };
    let scenarios = match &args.part {
        Some(
            InteropCommand::Clients(chosen)
            | InteropCommand::Combined(chosen)
            | InteropCommand::Kinds(chosen)
            | InteropCommand::Cost(chosen)
            | InteropCommand::Faults(chosen)
            | InteropCommand::Hostile(chosen)
            | InteropCommand::Installations(chosen)
            | InteropCommand::Rollout(chosen),
        ) => ScenarioOptions { names: chosen.names.clone(), program: chosen.program.clone(), from: chosen.from },
        _ => ScenarioOptions::default(),
    };
    args.parts().into_iter().try_for_each(|part| part.check(&scenarios))?;
    let online = match &args.part {
        Some(InteropCommand::Online(online)) => {
            online.check()?;
            online.runs().collect()
        }
        _ => vec![OnlineOptions::default()],
    };
    let kafka_tests = match &args.part {
        Some(InteropCommand::KafkaTests(args)) => KafkaTestsOptions {
            classes: args.classes.clone(),
            judged: args.controllers.clone(),
            zookeeper_mode: args.zookeeper_mode,
            jobs: args.jobs.get(),
            tls: args.tls,
            kill_leaders: args.kill_leaders,
            pause_leaders: args.pause_leaders,
        },
        _ => KafkaTestsOptions::default(),
    };
    let mut reports = Vec::new();
    for part in args.parts() {
        let options = PartOptions {
            quick: args.quick,
            keep: keep.clone(),
            configurations: configurations.clone(),
            scenarios: scenarios.clone(),
            online: online.clone(),
            kafka_tests: kafka_tests.clone(),
        };
        shell.note(format_args!("{}:", part.name()));
        let run = async {
            // Each part has its own place, so that none can depend on what another left behind.
            let lab = InteropLab::new(shell)?;
            Ok(part.run(&lab, options.clone()).await)
        };
        let report = interrupt.run_unless_requested(run).await?;
        report.lines.iter().for_each(|line| shell.print_line(line));
        reports.push(report);
    }
    conclude(&reports)
}

#[derive(Serialize)]
struct CapturedObject {
    file: String,
    bytes: u64,
    znodes: u64,
    families: BTreeMap<String, u64>,
}

impl From<&CapturedFile> for CapturedObject {
    fn from(captured: &CapturedFile) -> Self {
        Self {
            file: captured.file.display().to_string(),
            bytes: captured.bytes,
            znodes: captured.znodes(),
            families: captured.families.iter().map(|(family, count)| (family.to_string(), *count)).collect(),
        }
    }
}

async fn capture_trees(args: &CaptureArgs, shell: &Shell) -> VerbResult {
    if args.kafka.contains(&TestedRelease::V4) {
        return Err(Failure::usage(format!("Kafka {} has no ZooKeeper mode", TestedRelease::V4))
            .next("choose an earlier release, for example --kafka 3.9"));
    }
    let releases =
        if args.kafka.is_empty() { vec![TestedRelease::V3_9, TestedRelease::V2_4] } else { args.kafka.clone() };
    let out = args.out.clone().unwrap_or_else(|| repository_root().join("store-zk/testdata/captured"));
    let captured = capture(&InteropLab::new(shell)?, &releases, &out).await?;
    let objects: Vec<_> = captured.iter().map(CapturedObject::from).collect();
    let head = ["file", "znodes", "KiB"].map(str::to_owned);
    let rows = captured
        .iter()
        .map(|it| [it.file.display().to_string(), it.znodes().to_string(), format!("{:.0}", it.bytes as f64 / 1024.0)]);
    let table = columns(&std::iter::once(head).chain(rows).collect::<Vec<_>>(), 1);
    let outcome = VerbOutcome::done().field("captured", objects);
    Ok(table.into_iter().fold(outcome, VerbOutcome::add_line))
}

fn conclude(reports: &[PartReport]) -> VerbResult {
    let objects: Vec<_> = reports.iter().map(PartReport::object).collect();
    let table = table(reports);
    if reports.iter().all(PartReport::holds) {
        let outcome = VerbOutcome::done().field("parts", objects);
        return Ok(table.into_iter().fold(outcome, VerbOutcome::add_line));
    }
    let failing: Vec<_> = reports.iter().filter(|report| !report.holds()).map(|report| report.part.name()).collect();
    Err(Failure::failed(format!("these parts failed: {}", failing.join(", "))).whys(table).field("parts", objects))
}

fn table(reports: &[PartReport]) -> Vec<String> {
    let head = ["part", "result", "minutes"].map(str::to_owned);
    let rows = reports.iter().map(|report| {
        [report.part.name().to_owned(), report.result().0.to_owned(), format!("{:.1}", report.seconds / 60.0)]
    });
    let mut lines = columns(&std::iter::once(head).chain(rows).collect::<Vec<_>>(), 2);
    for report in reports {
        lines.extend(report.result().1.iter().map(|reason| format!("{}: {reason}", report.part.name())));
    }
    lines
}
