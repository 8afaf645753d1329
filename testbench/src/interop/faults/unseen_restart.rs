//! A leader in ZooKeeper mode loses power, and is back before a controller has seen it gone.
//!
//! Kafka does not sync, so the end of the leader's log is lost. If it stays the leader, its followers cut off the same
//! messages. ZooKeeper's controller compares the brokers' epochs to notice such a restart (`processBrokerChange`).

use controller::failure::Failure;

use crate::harness::{Cluster, Run, Setup, until};

/// The broker that loses power.
const LEADER: usize = 1;

/// Why no controller sees that the broker is gone.
#[derive(Clone, Copy)]
enum Blindness {
    CutOffFromZooKeeper,
    Dead,
}

pub(super) async fn run(run: &Run) -> Result<(), Failure> {
    let mut cluster = Cluster::start(run, Setup::brokers(2)).await?;
    cluster.fill_topic("first", &[&[1, 0]], 500).await?;
    cluster.take_over().await?;
    lose_power(run, &mut cluster, "first", Blindness::Dead).await?;
    if !run.quick {
        cluster.move_to_kraft_mode(0, &[]).await?;
        cluster.fill_topic("second", &[&[1, 0]], 500).await?;
        lose_power(run, &mut cluster, "second", Blindness::CutOffFromZooKeeper).await?;
    }
    cluster.check_health().await;
    Ok(())
}

/// The operator answers the death of the controllers with `rollback`. The brokers' controller can't notice the restart.
pub(super) async fn run_with_rollback(run: &Run) -> Result<(), Failure> {
    let mut cluster = Cluster::start(run, Setup::brokers(3).broker_setting("replica.lag.time.max.ms", "4000")).await?;
    cluster.fill_topic("first", &[&[1, 0, 2]], 500).await?;
    cluster.take_over().await?;
    cluster.move_to_kraft_mode(0, &[]).await?;
    let zookeeper = cluster.zookeeper.server.address();
    let rollback = ["rollback", "--zookeeper", &zookeeper];
    let restart = format!("restart of these brokers: {LEADER}.");

    restart_unseen(run, &mut cluster, "first", Blindness::Dead).await?;
    let refused = cluster.operator.run(&rollback).await?;
    let names_both = refused.text.contains(&restart) && refused.text.contains("in KRaft mode (0)");
    run.check(
        "`rollback` names the restart, and the broker in KRaft mode",
        refused.was_refused() && names_both,
        &refused,
    );
    // The refused command must not have hidden the restart from them.
    cluster.start_controllers().await?;
    cluster.check_works().await?;

    cluster.brokers[0].stop().await?;
    cluster.brokers[0].forget_metadata()?;
    cluster.brokers[0].start().await?;
    cluster.wait_until_in_sync().await?;
    run.step("the controllers lose ZooKeeper and broker 2 leaves the ISR, so `rollback` has that state to write");
    cluster.controllers.link.cut();
    cluster.brokers[2].signal("STOP")?;
    // A follower only lags once there is something to fetch.
    cluster.client.write(0, "first", 0, 1).await?;
    let has_left = async || cluster.client.partition(0, "first", 0).await.is_ok_and(|it| !it.isr.contains(&2));
    until("the ISR lacks broker 2", has_left).await?;
    restart_unseen(run, &mut cluster, "first", Blindness::Dead).await?;
    cluster.brokers[2].signal("CONT")?;
    let refused = cluster.operator.run(&rollback).await?;
    if run.check("the restart alone refuses it too", refused.was_refused() && refused.text.contains(&restart), &refused)
    {
        run.step(format_args!("as it advises, broker {LEADER} is killed, and started after the rollback"));
        cluster.brokers[LEADER].kill(&cluster.zookeeper).await?;
        cluster.operator.require(&rollback).await?;
        cluster.brokers[LEADER].start().await?;
    }
    cluster.check_works().await
}

async fn lose_power(run: &Run, cluster: &mut Cluster<'_>, topic: &str, blindness: Blindness) -> Result<(), Failure> {
    restart_unseen(run, cluster, topic, blindness).await?;
    match blindness {
        Blindness::Dead => cluster.start_controllers().await?,
        Blindness::CutOffFromZooKeeper => cluster.controllers.link.heal(),
    }
    until("the controllers write to ZooKeeper again", async || cluster.dual_writes().await).await?;
    cluster.check_works().await?;
    let after = cluster.client.partition(0, topic, 0).await.map_err(Failure::failed)?;
    run.check("the follower has become the leader", after.leader == Some(0), after);
    Ok(())
}

async fn restart_unseen(
    run: &Run,
    cluster: &mut Cluster<'_>,
    topic: &str,
    blindness: Blindness,
) -> Result<(), Failure> {
    let before = cluster.client.partition(0, topic, 0).await.map_err(Failure::failed)?;
    if before.leader != Some(cluster.brokers[LEADER].id) || before.isr.len() < 2 {
        return Err(Failure::failed(format!("broker {LEADER} should lead, with a follower")).why(before.to_string()));
    }
    let synced_end = cluster.brokers[LEADER].synced_end(&format!("{topic}-0"))?;
    cluster.client.write(0, topic, 0, 500).await?;

    match blindness {
        Blindness::Dead => {
            run.step("the controllers die");
            cluster.controllers.kill();
        }
        Blindness::CutOffFromZooKeeper => {
            run.step("the controllers lose ZooKeeper");
            cluster.controllers.link.cut();
        }
    }
    run.step(format_args!("broker {LEADER} loses power and the last 500 messages of {topic}-0, and starts again"));
    cluster.brokers[LEADER].kill(&cluster.zookeeper).await?;
    synced_end.truncate()?;
    cluster.brokers[LEADER].launch()?;
    let znode = cluster.brokers[LEADER].znode();
    until("the broker is back in ZooKeeper", async || cluster.zookeeper.has(&znode).await).await
}
