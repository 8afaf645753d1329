//! `cargo xtask demo --to-kafka`. The other demos need no real brokers, and are a program of their own.

mod story;

use diagnostics::Failure;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};
use zk2kraft::program::{VerbSet, on_tokio};

use self::story::run_tour;

#[derive(clap::Subcommand)]
enum TourVerb {
    /// Show a migration
    Demo {
        /// Take a small real cluster from ZooKeeper all the way to Apache Kafka 4, while a client writes
        #[arg(long, required = true)]
        to_kafka: bool,
    },
    #[command(flatten)]
    Operators(Box<zk2kraft::ProgramVerb>),
}

impl VerbSet for TourVerb {
    const ABOUT: &str = "Shows a migration";

    fn run(self, shell: &Shell) -> VerbResult {
        match self {
            Self::Demo { .. } => on_tokio(run(shell)),
            Self::Operators(verb) => verb.run(shell),
        }
    }
}

fn main() -> std::process::ExitCode {
    zk2kraft::program::run::<TourVerb>(testbed::PROGRAM_NAME)
}

/// Takes a live ZooKeeper-mode cluster to Apache Kafka's own controllers.
async fn run(shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    let tour = interrupt.run_unless_requested(run_tour(shell)).await?;
    let fields = terminal::fields_of(&tour);
    let table = tour.lines();
    if !tour.holds() {
        let failure =
            Failure::divergent("the cluster changed on the way").whys(tour.differences).whys(tour.broken).whys(table);
        let failure = failure.next("this is a bug: please report it with the output");
        return Err(failure.fields(fields));
    }
    let outcome = table.into_iter().fold(VerbOutcome::done().add_line(""), VerbOutcome::add_line);
    let outcome = outcome
        .add_line("")
        .add_line(format!("  During the migration {} messages were acknowledged, and none is lost.", tour.acknowledged))
        .add_line(format!(
            "  The cluster runs on Apache Kafka's own controllers, at metadata.version {}.",
            tour.metadata_version
        ));
    Ok(outcome.fields(fields))
}
