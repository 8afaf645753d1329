//! While `roll` waits for one broker, the others lose their sessions with ZooKeeper, and keep running.
//!
//! `roll` starts a broker that is down at once, because that takes no replica offline. If it takes these for down, a short
//! network fault becomes a restart of the whole cluster.

use std::time::Duration;

use controller::failure::Failure;

use crate::harness::{Cluster, FIRST_CONTROLLER, Roll, Run, SHORT_SESSION_MS, Setup, eventually, until};

/// How long the brokers stay away: longer than `roll` needs to take a broker for down.
const AWAY_FOR: Duration = Duration::from_secs(15);

pub(super) async fn run(run: &Run) -> Result<(), Failure> {
    let setup = Setup::brokers(3).broker_setting("zookeeper.session.timeout.ms", SHORT_SESSION_MS);
    let mut cluster = Cluster::start(run, setup.setting("min.insync.replicas", "2")).await?;
    cluster.fill_topic("orders", &[&[0, 1, 2], &[1, 2, 0], &[2, 0, 1]], 100).await?;
    cluster.take_over().await?;

    let mut roll = Roll::start(&cluster, &[])?;
    let first = roll.next_request().await?.ok_or_else(|| Failure::failed("`roll` has restarted no broker"))?;
    run.step(format_args!("`roll` restarts broker {first}, which is slow to come back"));
    cluster.brokers[first].stop().await?;
    roll.confirm(first)?;

    run.step("the other brokers lose their sessions with ZooKeeper");
    let others = || cluster.brokers.iter().filter(|broker| broker.is_started());
    others().for_each(|broker| broker.link.cut());
    // Beside Kafka 2.8 the controller has an entry there too.
    let count_brokers = |ids: Vec<String>| ids.iter().filter(|id| **id != FIRST_CONTROLLER.to_string()).count();
    let registered = async || cluster.zookeeper.children("/brokers/ids").await.ok().map(count_brokers);
    until("the sessions end", async || registered().await == Some(0)).await?;
    eventually(AWAY_FOR, async || roll.requested().len() > 1).await;
    let requested = roll.requested();
    let seen = format_args!("restart commands for {requested:?}");
    let is_careful = run.check("`roll` restarts no broker that has only lost its session", requested.is_empty(), seen);
    others().for_each(|broker| broker.link.heal());
    until("they are back in ZooKeeper", async || registered().await == Some(2)).await?;

    cluster.brokers[first].start_in_kraft_mode().await?;
    if is_careful {
        let stopped = roll.finish(&mut cluster).await?;
        run.check("`roll` stops, because several brokers have vanished", stopped.was_refused(), &stopped);
        cluster.wait_until_in_sync().await?;
        let again = Roll::start(&cluster, &[])?.finish(&mut cluster).await?;
        run.check("the same command finishes the roll", again.succeeded(), &again);
    }
    cluster.check_works().await
}
