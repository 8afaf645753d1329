//! The flags of `interop online`.

use std::time::Duration;

use diagnostics::Failure;
use testbed::kafka::TestedRelease;
use workload::clients::LIGHT_RATE;
use zk_servers::ZooKeeperRelease;

use super::{ControllerKind, LoginMechanism, MigrationPhase, OnlineOptions};

#[derive(clap::Args)]
pub(crate) struct OnlineArgs {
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

    /// The release that `migrate` goes to. From an earlier one than the newest, all servers are upgraded afterwards
    #[arg(long, value_name = "RELEASE", default_value = "4", value_parser = takes_over)]
    to: TestedRelease,

    /// The release of the brokers, 2.8 to 3.9. From 3.6 on it is that of Kafka's own controllers too
    #[arg(long, value_name = "RELEASE", default_value = "3.9", value_parser = TestedRelease::parse_origin)]
    from: TestedRelease,

    /// Their inter.broker.protocol.version, if it is older than their release
    #[arg(long, value_name = "RELEASE", value_parser = TestedRelease::parse_origin)]
    protocol: Option<TestedRelease>,

    /// The release of ZooKeeper: 3.4, 3.5, 3.6, 3.8 or 3.9
    #[arg(long, value_name = "RELEASE", default_value = "3.8")]
    zookeeper: ZooKeeperRelease,

    /// Restart each broker twice, as Kafka's own controllers need it: first with migration settings, then in KRaft mode
    #[arg(long)]
    migration_mode: bool,

    /// Before the takeover, try it N times, for ten seconds each (`migrate --trial`)
    #[arg(long, value_name = "N", default_value_t = 0, conflicts_with_all = ["migration_mode", "compare"])]
    trials: u32,

    /// For comparison, also migrate through migration mode, with our controllers and with Kafka's own; from a release
    /// before 3.5 only with Kafka's own, after the upgrades that they need
    #[arg(long, conflicts_with_all = ["rollback_at", "migration_mode"])]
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

    /// Run everything N times, and kill leaders at another moment each time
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

/// With one restart, through migration mode, and as Kafka's documentation describes it.
const COMPARED: [ControllerKind; 3] = [ControllerKind::Ours, ControllerKind::Ours, ControllerKind::Kafkas];

/// Messages per second with `--compare`. A partition's pause is measured more exactly the more often it gets a message.
const RATE_FOR_COMPARISONS: u32 = 30;

impl OnlineArgs {
    /// Checks that the chosen path is possible for brokers of an earlier release.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        let has_kafkas = self.compare || self.controllers.contains(&ControllerKind::Kafkas);
        let refusal = match self.from {
            _ if has_kafkas && self.login.is_some() => "--login is only for our controllers",
            TestedRelease::V3_9 => return Ok(()),
            _ if self.migration_mode => "--migration-mode needs brokers of 3.9",
            from if self.compare && !from.needs_agent() => "--compare needs brokers of 3.9, or brokers before 3.5",
            TestedRelease::V3_5 if has_kafkas => {
                "controllers of Kafka 3.5 don't report when they dual-write: choose 3.6 or later"
            }
            _ => return Ok(()),
        };
        Err(Failure::usage(refusal))
    }

    /// The options of each run, in order.
    pub(crate) fn runs(&self) -> impl Iterator<Item = OnlineOptions> {
        let Self {
            kill_leaders,
            pause_leaders,
            outages,
            rollback_at,
            to,
            from,
            protocol,
            zookeeper,
            migration_mode,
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
            kill_delay: Duration::ZERO,
            pause_leaders,
            outages,
            rollback_at,
            to,
            from,
            protocol: protocol.unwrap_or(from),
            zookeeper,
            one_restart: whose == ControllerKind::Ours && !migration_mode && !(self.compare && number > 0),
            trials,
            tls,
            login,
            few_changes,
            franz_go,
            messages_per_second: if self.compare { RATE_FOR_COMPARISONS } else { LIGHT_RATE },
        });
        (0..self.repeat).flat_map(move |repetition| {
            once.clone().map(move |options| OnlineOptions { kill_delay: choose_kill_delay(repetition), ..options })
        })
    }
}

/// The same for each run of a command line. Repetitions cover the first 2.5 s in steps of 100 ms, in a scattered order.
fn choose_kill_delay(repetition: u32) -> Duration {
    Duration::from_millis(100) * ((repetition % 25 * 7 + 3) % 25)
}
