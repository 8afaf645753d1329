//! A hand-over is undone, and our controllers are started again.
//!
//! A follower stops as soon as it has the entry that seals the log, perhaps before it learns that this is committed. If
//! it is elected after the undoing, it can't open the log until its own first entry is committed, so it must try again.
//!
//! That is a race, which goes wrong about once in ten. Here the leader is slowed down during the hand-over, and the
//! followers are started first: then it went wrong four times in five. Three rounds miss it about once in a hundred.

use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster, wait_until};
use diagnostics::Failure;
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::NodeId;
use tokio::time::sleep;

const ROUNDS: u32 = 3;
const UNDO: &str = "controller hand-over --undo";

/// The slow leader is paused and runs in turns. The pause is far below an election timeout.
const PAUSED_FOR: Duration = Duration::from_millis(100);
const RUNS_FOR: Duration = Duration::from_millis(2);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(1).controllers(3)).await?;
    cluster.fill_topic("orders", &[&[0]], 100).await?;
    cluster.migrate("--until finalize").await?;

    for round in 1..=ROUNDS {
        run.step(format_args!("round {round}: hand-over with a slow leader, and --undo"));
        let leader = cluster.require_leader().await?;
        let hand_over = cluster.hand_over_by_hand(KafkaRelease::V3_9);
        tokio::try_join!(hand_over, slow_down(&cluster, leader))?;
        for id in cluster.controllers.ids() {
            cluster.attempt_at(id, UNDO).await?.require_success(UNDO)?;
        }

        cluster.controllers.restart(|id| id != leader)?;
        let created = cluster.fill_topic(&format!("round-{round}"), &[&[0]], 10).await;
        let seen = match &created {
            Ok(()) => "a topic was created".to_owned(),
            Err(failure) => failure.to_string(),
        };
        if !run.check(&format!("a controller is active after round {round}"), created.is_ok(), seen) {
            break;
        }
        cluster.controllers.restart(|id| id == leader)?;
        wait_until("every controller has the whole log", async || {
            let status = cluster.read_status().await;
            status["quorum"]["members"]
                .as_array()
                .is_some_and(|all| all.iter().all(|member| member["lag_records"] == 0))
        })
        .await?;
    }
    cluster.check_works().await
}

/// Lets a controller run only now and then, until one of them has ended.
async fn slow_down(cluster: &TestCluster<'_>, id: NodeId) -> Result<(), Failure> {
    while cluster.controllers.exit_codes().is_empty() {
        cluster.controllers.signal(id, "STOP")?;
        sleep(PAUSED_FOR).await;
        cluster.controllers.signal(id, "CONT")?;
        sleep(RUNS_FOR).await;
    }
    Ok(())
}
