//! The parts of `interop`, as they are typed.

use std::path::PathBuf;

use cluster::InteropLab;
use diagnostics::Failure;

use super::applications::APPLICATIONS;
use super::clients::CLIENTS;
use super::combined::COMBINED;
use super::containers::CONTAINERS;
use super::faults::FAULTS;
use super::hostile::ATTACKS;
use super::kafka_tests::{self, KafkaTestsOptions};
use super::kinds::KINDS;
use super::online::{self, OnlineArgs};
use super::rollout::{self, INSTALLATIONS, ROLLOUT, UPDATE, resolve_shapes};
use super::{PartFindings, ScenarioOptions, configurations, differential, kafka_reads, offline, reads_kafka};

#[derive(clap::Parser)]
pub(crate) enum InteropPart {
    /// Migrate clusters with applications on them, or with years of neglect, and see what the verdict and the advice are worth
    Applications(ScenarioOptions),
    /// Have old and new clients use a cluster on its way to Kafka 4, and compare with what `check` has predicted
    Clients(ScenarioOptions),
    /// Turn stopped brokers into nodes with both roles, and start Kafka 4 on them
    Combined(ScenarioOptions),
    /// Migrate brokers in compose and in StatefulSets, in real Docker and Kubernetes; needs root
    Containers(ScenarioOptions),
    /// Start brokers in KRaft mode with configurations that are in use, and try their listeners
    Configurations {
        /// The configurations to run, files in testbench/configurations without their ending [default: all]
        #[arg(value_name = "NAME")]
        names: Vec<String>,
    },
    /// Migrate the same ZooKeeper with Kafka 3.9's own controller, and compare both logs record by record
    Differential,
    /// Let disks, brokers, networks and ZooKeeper fail while our controllers govern real brokers
    Faults(ScenarioOptions),
    /// Attack our controllers as a client without rights, with floods and with forged znodes, on the loopback interface
    Hostile(ScenarioOptions),
    /// Migrate brokers that were installed from tutorials, packages and roles, and go through the day after; needs root
    Installations(ScenarioOptions),
    /// Time a migration beside plain restarts of the same cluster; needs root
    Cost,
    /// Have Kafka's tools read our logs and snapshots, and boot a KRaft cluster from an exported directory
    KafkaReads,
    /// Run Apache Kafka's own integration tests with our controller in place of Kafka's
    KafkaTests(KafkaTestsOptions),
    /// Migrate clusters with an old ZooKeeper, a control plane listener, plug-ins or a load balancer, under load
    Kinds(ScenarioOptions),
    /// Export a stopped ZooKeeper-mode cluster, and have Kafka 4.x serve it, data included
    Offline,
    /// Take a cluster from ZooKeeper mode to KRaft mode and remove its ZooKeeper, while Kafka's clients produce and
    /// consume
    Online(OnlineArgs),
    /// Read logs, snapshots and quorum-state files that Kafka's controllers wrote
    ReadsKafka {
        /// Save small files of each release in this folder, for the tests of kafka-log
        #[arg(long, value_name = "DIR")]
        keep: Option<PathBuf>,
    },
    /// Type `migrate` and `rollback` on machines with ssh and systemd, which fail meanwhile; needs root
    Rollout(ScenarioOptions),
    /// Begin a migration with the last release, and go on with this build; needs root
    Update(ScenarioOptions),
}

impl InteropPart {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Applications(_) => "applications",
            Self::Clients(_) => "clients",
            Self::Combined(_) => "combined",
            Self::Configurations { .. } => "configurations",
            Self::Containers(_) => "containers",
            Self::Differential => "differential",
            Self::Faults(_) => "faults",
            Self::Hostile(_) => "hostile",
            Self::Installations(_) => "installations",
            Self::Cost => "cost",
            Self::KafkaReads => "kafka-reads",
            Self::KafkaTests(_) => "kafka-tests",
            Self::Kinds(_) => "kinds",
            Self::Offline => "offline",
            Self::Online(_) => "online",
            Self::ReadsKafka { .. } => "reads-kafka",
            Self::Rollout(_) => "rollout",
            Self::Update(_) => "update",
        }
    }

    /// The scenarios that would run. A part without a catalog has none.
    ///
    /// # Errors
    /// The part's options are wrong.
    pub(crate) fn list_scenarios(&self, quick: bool) -> Result<Vec<&'static str>, Failure> {
        match self {
            Self::Applications(options) => APPLICATIONS.choose(options, quick),
            Self::Clients(options) => CLIENTS.choose(options, quick),
            Self::Combined(options) => COMBINED.choose(options, quick),
            Self::Containers(options) => CONTAINERS.choose(options, quick),
            Self::Faults(options) => FAULTS.choose(options, quick),
            Self::Hostile(options) => ATTACKS.choose(options, quick),
            Self::Installations(options) => INSTALLATIONS.choose(&resolve_shapes(options), quick),
            Self::Kinds(options) => KINDS.choose(options, quick),
            Self::Rollout(options) => ROLLOUT.choose(options, quick),
            Self::Update(options) => UPDATE.choose(options, quick),
            Self::Configurations { names } => configurations::choose(names, quick).map(|_| Vec::new()),
            Self::Online(args) => args.check().map(|()| Vec::new()),
            _ => Ok(Vec::new()),
        }
    }

    /// An error means that the part could not go on, not that a check has failed.
    pub(crate) async fn run(&self, lab: &InteropLab, quick: bool) -> Result<PartFindings, Failure> {
        match self {
            Self::Applications(options) => APPLICATIONS.run(lab, options, quick).await,
            Self::Clients(options) => CLIENTS.run(lab, options, quick).await,
            Self::Combined(options) => COMBINED.run(lab, options, quick).await,
            Self::Configurations { names } => configurations::run(lab, names, quick).await,
            Self::Containers(options) => super::containers::run(lab, options, quick).await,
            Self::Cost => rollout::measure_cost(lab).await,
            Self::Differential => differential::run(lab, quick).await,
            Self::Faults(options) => FAULTS.run(lab, options, quick).await,
            Self::Hostile(options) => ATTACKS.run(lab, options, quick).await,
            Self::Installations(options) => rollout::run(&INSTALLATIONS, lab, &resolve_shapes(options), quick).await,
            Self::KafkaReads => kafka_reads::run(lab, quick).await,
            Self::KafkaTests(options) => kafka_tests::run(lab, options, quick).await,
            Self::Kinds(options) => KINDS.run(lab, options, quick).await,
            Self::Offline => offline::run(lab, quick).await,
            Self::Online(args) => online::run(lab, &args.runs().collect::<Vec<_>>()).await,
            Self::ReadsKafka { keep } => reads_kafka::run(lab, keep.as_deref()).await,
            Self::Rollout(options) => rollout::run(&ROLLOUT, lab, options, quick).await,
            Self::Update(options) => rollout::run(&UPDATE, lab, options, quick).await,
        }
    }
}
