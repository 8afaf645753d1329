//! `cargo xtask demo --to-kafka`. The other demos need no real brokers, and are a program of their own.

use diagnostics::Failure;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};

use crate::interop::run_tour;

#[derive(clap::Args)]
pub(crate) struct TourArgs {
    /// Take a small real cluster from ZooKeeper all the way to Apache Kafka 4, while clients produce and consume
    #[arg(long, required = true)]
    to_kafka: bool,
}

/// Takes a live ZooKeeper-mode cluster to Apache Kafka's own controllers.
pub(crate) async fn run(shell: &Shell) -> VerbResult {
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
    let outcome = outcome.add_line("").add_line(format!(
        "  the cluster runs on Apache Kafka's own controllers, at metadata.version {}; nothing was lost, and no partition paused for longer than {:.1} s",
        tour.metadata_version,
        tour.messages.longest_pause_ms as f64 / 1000.0
    ));
    Ok(outcome.fields(fields))
}
