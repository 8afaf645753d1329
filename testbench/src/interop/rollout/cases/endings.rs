//! Faults after the point of no return.

use cluster::lab::RolloutSite;
use cluster::{ClusterFixture as _, MessageCode, STEP_MAX, holds_within};
use diagnostics::Failure;

use super::IN_VAIN;

/// Exists once a controller has left its directory to Kafka's.
const SET_ASIDE: &str = "/var/lib/kafka-controller/*/before-hand-over/raft";

pub(super) async fn stop_broker_before_hand_over(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.migrate("--until finalize").await?;
    check_waits_for_broker(site).await?;
    let count = site.count_kafka_controllers().await?;
    site.run.check("none of Kafka's controllers was started", count == 0, count);
    Ok(())
}

pub(super) async fn stop_broker_before_finish(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.migrate("--until hand-over").await?;
    check_waits_for_broker(site).await?;
    site.migrate("").await?;
    site.check_is_finished().await?;
    // Earlier cases have edited the files, for example to add a disk.
    site.ask_brokers("remember").await?;
    site.spend_day_after().await
}

async fn check_waits_for_broker(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.run.step("broker 3 stops");
    site.broker(3).stop().await?;
    let output = site.attempt(&format!("migrate --yes {IN_VAIN}")).await?;
    let is_named = output.has_failed_with(MessageCode::BrokerUnfit.about(3));
    site.run.check("`migrate` claims no success, and names the broker", is_named, output);
    site.broker(3).start().await
}

/// The controllers' machines lose power when ours have left, and Kafka's were not started yet.
pub(super) async fn cut_power_during_hand_over(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let machines = &site.cluster.machines;
    let hosts = site.cluster.layout.controller_hosts();
    site.migrate("--until finalize").await?;
    // That moment is too short to be hit, so from then on systemctl hangs.
    let slow = format!("#!/bin/sh\nif [ -d {SET_ASIDE} ]; then sleep infinity; fi\nexec /usr/bin/systemctl \"$@\"\n");
    for host in hosts {
        site.replace_program(host, "systemctl", &slow).await?;
    }
    let migrate = site.spawn("migrate --yes")?;
    site.run_on("c1", &format!("until [ -d {SET_ASIDE} ]; do sleep 0.1; done")).await?;
    machines.power_off(&hosts).await?;
    site.run.step("the power is cut");
    let output = migrate.finish().await?;
    site.run.check("`migrate` fails", !output.succeeded(), output);
    let status = site.attempt("status").await?;
    site.run.check("`status` fails while there is no controller", !status.succeeded(), status);

    machines.power_on(&hosts).await?;
    // The third may have missed the hand-over.
    let have_started =
        holds_within(STEP_MAX, async || site.count_kafka_controllers().await.is_ok_and(|count| count >= 2)).await;
    if site.run.check("Kafka's controllers start by themselves", have_started, site.count_kafka_controllers().await?) {
        site.check_has_controller().await;
    }
    site.migrate("--until hand-over").await
}
