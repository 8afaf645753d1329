//! Every partition has two replicas and needs both, so the proof can't take a follower out of any ISR.
//!
//! Each broker must still be made to ask for an ISR. Otherwise it would keep asking the former controller, and never
//! take that broker back into an ISR once it runs in KRaft mode.

use std::convert::Infallible;
use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster};
use diagnostics::Failure;
use tokio::time::sleep;

/// The pause between two writes to each partition.
const WRITE_EVERY: Duration = Duration::from_millis(20);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2).setting("min.insync.replicas", "2")).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 100).await?;
    let former = cluster.zookeeper.read_controller().await;
    let former = former.ok_or_else(|| Failure::failed("no broker is the controller"))?;
    cluster.migrate("--until controllers").await?;

    run.step("takeover, while clients write");
    let mut acknowledged = 0;
    let mut refused = 0;
    let takeover = tokio::select! {
        takeover = cluster.attempt("migrate --yes --until takeover") => takeover?,
        never = keep_writing(&cluster, &mut acknowledged, &mut refused) => match never {},
    };
    run.check("the takeover is proved", takeover.succeeded(), &takeover);
    let counts = format_args!("{refused} refused, {acknowledged} acknowledged");
    run.check("no write is refused for too few replicas", refused == 0 && acknowledged > 0, counts);

    cluster.migrate_broker(former, "").await?;
    let topics = cluster.zookeeper.list_children("/brokers/topics").await?;
    run.check("the proof leaves no topic behind", topics == ["orders"], topics.join(", "));
    cluster.check_works().await
}

async fn keep_writing(cluster: &TestCluster<'_>, acknowledged: &mut usize, refused: &mut usize) -> Infallible {
    loop {
        for partition in 0..2 {
            match cluster.client.try_write(0, "orders", partition, 1).await {
                Ok(()) => *acknowledged += 1,
                Err(error) => *refused += usize::from(error.what().starts_with("NotEnoughReplicas")),
            }
        }
        sleep(WRITE_EVERY).await;
    }
}
