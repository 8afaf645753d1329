//! `cargo xtask fleet`: migrates a hundred brokers with a million partitions.

use controller::failure::Failure;
use zk2kraft::cli::{InterruptSignal, Shell, VerbOutcome, VerbResult};

use crate::fleet;
pub(crate) use crate::fleet::FleetArgs as Args;
use crate::fleet::curve::{draw, table};
use crate::fleet::report::lines;

pub(crate) async fn run(args: Args, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    let fleets = interrupt.run_unless_requested(fleet::run(&args, &interrupt, shell)).await?;
    if let Some(picture) = &args.picture {
        draw(&fleets, picture).map_err(|reason| {
            Failure::failed(format!("can't write {}", picture.display()))
                .because(&reason)
                .next("the figures are in the output")
        })?;
    }
    let table = if args.sizes.is_empty() { Vec::new() } else { table(&fleets) };
    let outcome = lines(&fleets).into_iter().chain(table).fold(VerbOutcome::done(), VerbOutcome::add_line);
    Ok(outcome.field("fleets", serde_json::to_value(&fleets).unwrap_or_default()))
}
