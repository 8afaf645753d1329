//! Both replicas of a partition leave ZooKeeper at the same moment, and one of them has lost power.
//!
//! ZooKeeper does not show which one, so no controller can be sure to elect the other. The same histories run under the
//! brokers' own controller and under ours, to show where each of them loses messages:
//!
//! | who leaves | ZooKeeper's controller elects | ours elects |
//! | --- | --- | --- |
//! | all brokers, as in a power cut | the replica that is back first | the same |
//! | only the replicas | the one that it happened to remove last from the ISR, however late that is back | the replica that is back first |

use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster, holds_within};
use diagnostics::Failure;

const REPLICAS: [usize; 2] = [1, 2];

/// The brokers that leave together, in the order of their return. Broker 0 is the brokers' controller, and leaves last.
const DEPARTURES: [&[usize]; 3] = [&[1, 2], &[2, 1], &[2, 1, 0]];

/// How long the first broker is back alone, unless it is elected.
const HEAD_START: Duration = Duration::from_secs(5);

/// The messages that one history has lost.
#[derive(Debug, PartialEq, Eq)]
struct LostMessages {
    /// In the topic in which the replica that is back first has lost power.
    by_first: usize,
    by_second: usize,
}

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::prepare(run, ClusterSetup::brokers(3)).await?;
    cluster.brokers[0].start().await?;
    cluster.start_together(&REPLICAS).await?;
    let kafkas = depart_in_each_way(run, &mut cluster, "before").await?;
    cluster.take_over().await?;
    let ours = depart_in_each_way(run, &mut cluster, "after").await?;

    let is_unlucky_once = |lost: &LostMessages| (lost.by_first > 0) != (lost.by_second > 0);
    let promise = "Kafka's controller loses messages if one of the two replicas has lost power, and none for the other";
    run.check(promise, kafkas.iter().all(is_unlucky_once), format_args!("{kafkas:?}"));
    let promise = "ours loses none unless the replica that has lost power is back first";
    run.check(promise, ours.iter().all(|lost| lost.by_second == 0), format_args!("{ours:?}"));
    let seen = format!("{:?} and {:?}", kafkas.last(), ours.last());
    run.check("if all brokers leave, both lose the same", kafkas.last() == ours.last(), seen);
    cluster.check_works().await?;
    cluster.check_health().await;
    Ok(())
}

async fn depart_in_each_way(
    run: &ScenarioRun,
    cluster: &mut TestCluster<'_>,
    prefix: &str,
) -> Result<Vec<LostMessages>, Failure> {
    let mut losses = Vec::new();
    for (round, brokers) in DEPARTURES.into_iter().enumerate() {
        losses.push(depart(run, cluster, &format!("{prefix}-{round}"), brokers).await?);
    }
    Ok(losses)
}

/// Runs two histories at once, each in its own topic: a controller can't tell a restart from a lost session.
async fn depart(
    run: &ScenarioRun,
    cluster: &mut TestCluster<'_>,
    prefix: &str,
    brokers: &[usize],
) -> Result<LostMessages, Failure> {
    let first = brokers[0];
    let topics = ["first", "second"].map(|victim| format!("{prefix}-{victim}"));
    let mut synced_ends = Vec::new();
    for (topic, victim) in topics.iter().zip(brokers) {
        cluster.fill_topic(topic, &[&REPLICAS.map(|id| cluster.brokers[id].id)], 100).await?;
        synced_ends.push(cluster.brokers[*victim].read_synced_end(&format!("{topic}-0"))?);
        cluster.client.write(0, topic, 0, 100).await?;
    }
    run.step(format_args!("brokers {brokers:?} leave ZooKeeper together, and come back in that order"));
    cluster.kill_together(brokers).await?;
    for end in &synced_ends {
        end.truncate()?;
    }
    cluster.brokers[first].start().await?;
    let id = cluster.brokers[first].id;
    let leads = async || {
        cluster.client.read_partition(id, &topics[0], 0).await.is_ok_and(|partition| partition.leader == Some(id))
    };
    holds_within(HEAD_START, leads).await;
    cluster.start_together(&brokers[1..]).await?;
    let [by_first, by_second] = topics.each_ref().map(|topic| cluster.client.write_off_losses(0, topic, 0));
    Ok(LostMessages { by_first: by_first.await?, by_second: by_second.await? })
}
