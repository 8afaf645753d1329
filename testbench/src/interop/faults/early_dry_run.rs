//! The dry run of the takeover, the go/no-go call, comes before the controllers have the answers of a broker that they will refuse.
//!
//! That is a race in the first seconds after the controllers have seen a broker. Here they first see it while it is
//! paused, so that it can't answer.

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster, wait_until};
use diagnostics::Failure;

/// Only the broker's answer shows that the controllers lack it.
const SETTING: &str = "delete.topic.enable";

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(1).broker_setting(SETTING, "false")).await?;
    cluster.fill_topic("orders", &[&[0]], 100).await?;
    cluster.migrate("--until controllers").await?;
    cluster.controllers.unset(SETTING)?;
    cluster.brokers[0].stop().await?;
    cluster.start_controllers().await?;
    wait_until("the controllers wait for the broker", async || cluster.read_status().await["reason"].is_string())
        .await?;

    run.step("the broker starts, and is paused before the controllers hear of it");
    cluster.controllers.link.proxy.set_frozen(true);
    cluster.brokers[0].start().await?;
    cluster.brokers[0].signal("STOP")?;
    cluster.controllers.link.heal();
    let dry_run = cluster.ask_about_takeover().await;
    run.check("the dry run refuses a broker that has not answered", dry_run.was_refused(), &dry_run);

    cluster.brokers[0].signal("CONT")?;
    let names_the_setting = async || cluster.read_status().await.to_string().contains(SETTING);
    wait_until("the controllers have the broker's answer", names_the_setting).await?;
    let dry_run = cluster.ask_about_takeover().await;
    run.check("it then names the setting", dry_run.was_refused() && dry_run.mentions(SETTING), &dry_run);

    run.step("the controllers get the setting, as the refusal advises");
    cluster.controllers.set(SETTING, "false")?;
    cluster.start_controllers().await?;
    let dry_run = cluster.ask_about_takeover().await;
    run.check("it accepts a broker that is fit, also right after the start", dry_run.succeeded(), &dry_run);
    cluster.order_takeover().await.require_success()?;
    cluster.check_works().await
}
