//! A hand-over is undone, and our controllers are started again.
//!
//! The leader must open the sealed log, which it can't before its first entry is committed. Whether it tries too early is
//! a race. The scenario decides that race: the former leader starts alone, and leads without a majority for a while. It
//! also repeats the whole, with all controllers starting at once.

use std::time::Duration;

use controller::failure::Failure;
use tokio::time::sleep;

use super::harness::{Cluster, Run, Setup, until};

const ROUNDS: u32 = 4;

/// How long the former leader runs alone.
const HEAD_START: Duration = Duration::from_secs(2);

pub(super) async fn run(run: &Run) -> Result<(), Failure> {
    let mut cluster = Cluster::start(run, Setup::brokers(1).controllers(3)).await?;
    cluster.fill_topic("orders", &[&[0]], 100).await?;
    cluster.take_over().await?;
    cluster.move_to_kraft_mode(0, &["--despite-partitions"]).await?;
    cluster.operator.require(&["finalize", "--yes"]).await?;

    for round in 1..=ROUNDS {
        run.step(format_args!("round {round}: hand-over, and --undo"));
        let leader = cluster.leading_controller().await.ok_or_else(|| Failure::failed("no controller leads"))?;
        cluster.operator.require(&["hand-over", "--to", "3.9"]).await?;
        until("the controllers end", async || cluster.controllers.exit_codes().len() == 3).await?;
        cluster.operator.require(&["hand-over", "--undo"]).await?;
        if round % 2 == 1 {
            cluster.controllers.restart(|id| id == leader)?;
            sleep(HEAD_START).await;
            cluster.controllers.restart(|id| id != leader)?;
        } else {
            cluster.controllers.restart(|_| true)?;
        }
        let created = cluster.fill_topic(&format!("round-{round}"), &[&[0]], 10).await;
        let seen = created.as_ref().map_or_else(ToString::to_string, |()| "a topic was created".to_owned());
        if !run.check(&format!("a controller is active after undoing {round}"), created.is_ok(), seen) {
            break;
        }
    }
    cluster.check_works().await
}
