//! A trial while clients write, and one broker can't reach the controllers: the fault that a trial is meant to find.
//!
//! To make a broker ask for something, the controllers may take a replica out of an ISR. This broker can't ask to have
//! it back, so every such change stays until the trial is over.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, NameFirewall, ScenarioRun, TestCluster};
use diagnostics::Failure;
use tokio::time::sleep;

const REPLICAS: [&[i32]; 3] = [&[0, 1, 2], &[1, 2, 0], &[2, 0, 1]];
const MIN_INSYNC_REPLICAS: usize = 2;

/// The pause between two writes to each partition.
const WRITE_EVERY: Duration = Duration::from_millis(200);

/// What the writers have seen.
#[derive(Default)]
struct WriterExperience {
    acknowledged: usize,
    /// Writes that were refused for too few replicas. Other errors pass with the next retry.
    refused: usize,
    isr_sizes: BTreeSet<usize>,
    /// Partitions that were led by another broker than their first replica, and by which.
    moved: BTreeSet<(i32, i32)>,
}

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = ClusterSetup::brokers(3).setting("min.insync.replicas", &MIN_INSYNC_REPLICAS.to_string());
    let mut cluster = TestCluster::prepare(run, setup).await?;
    let firewall = NameFirewall::block(run, &mut cluster.brokers[2])?;
    cluster.start_brokers().await?;
    cluster.fill_topic("orders", &REPLICAS, 100).await?;
    cluster.migrate("--until controllers").await?;

    run.step("a trial, while broker 2 can't reach the controllers");
    let mut seen = WriterExperience::default();
    let trial = tokio::select! {
        trial = cluster.attempt("migrate --yes --trial 1") => trial?,
        never = keep_writing(&cluster, &mut seen) => match never {},
    };
    let is_rolled_back = cluster.is_governed_by_broker().await;
    let has_failed = trial.was_refused() && trial.blames("2") && is_rolled_back;
    run.check("the trial fails, names the broker, and gives the role back", has_failed, &trial);
    let WriterExperience { acknowledged, refused, isr_sizes, moved } = seen;
    let is_enough = isr_sizes.first().is_some_and(|smallest| *smallest >= MIN_INSYNC_REPLICAS);
    run.check("no ISR falls below min.insync.replicas", is_enough, format_args!("sizes {isr_sizes:?}"));
    let counts = format_args!("{refused} refused, {acknowledged} acknowledged");
    run.check("no write is refused for too few replicas", refused == 0 && acknowledged > 0, counts);
    run.check("no leader moves", moved.is_empty(), format_args!("partitions and their new leaders: {moved:?}"));

    run.step("the firewall is opened, and the trial is repeated");
    firewall.open()?;
    cluster.wait_until_in_sync().await?;
    cluster.wait_until_controllers_wait_again().await?;
    let trial = cluster.attempt("migrate --yes --trial 1").await?;
    run.check("the second trial passes", trial.succeeded(), &trial);
    let topics = cluster.zookeeper.list_children("/brokers/topics").await?;
    run.check("the trials leave no topic behind", topics == ["orders"], topics.join(", "));
    cluster.check_works().await
}

async fn keep_writing(cluster: &TestCluster<'_>, seen: &mut WriterExperience) -> Infallible {
    loop {
        for (partition, replicas) in (0..).zip(REPLICAS) {
            if let Ok(now) = cluster.client.read_partition(0, "orders", partition).await {
                seen.isr_sizes.insert(now.isr.len());
                seen.moved.extend(now.leader.filter(|leader| *leader != replicas[0]).map(|leader| (partition, leader)));
            }
            match cluster.client.try_write(0, "orders", partition, 1).await {
                Ok(()) => seen.acknowledged += 1,
                Err(error) => seen.refused += usize::from(error.what().starts_with("NotEnoughReplicas")),
            }
        }
        sleep(WRITE_EVERY).await;
    }
}
