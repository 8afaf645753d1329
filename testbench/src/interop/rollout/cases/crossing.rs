//! The whole way without a fault, with only the five commands.

use cluster::lab::{DESK, FOLDER, RolloutSite};
use cluster::{ClusterFixture as _, MessageCode};
use diagnostics::Failure;
use testbed::kafka::TestedRelease;

pub(super) async fn go_back_and_on(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.ask_brokers("drop-requirement").await?;
    let before = site.ask_brokers("own-files").await?;
    site.init().await?;
    // `migrate` begins with the same checks.
    if !site.run.quick {
        site.require("check").await?;
    }
    site.go_half_way().await?;
    site.require("status").await?;

    site.roll_back().await?;
    site.check_files_are(&before).await?;

    site.run.step("a second migration, from the same folder");
    site.cluster.is_migrating.set(true);
    site.migrate("").await?;
    site.spend_day_after().await
}

/// From Kafka 2.8 without the agent. The brokers go on logging into the folder of 2.8.
pub(super) async fn go_by_interim_release(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let edit = async |script: &str| site.run_on(DESK, &format!("sed -i '{script}' {FOLDER}/zk2kraft.toml")).await;
    site.ask_brokers("drop-requirement").await?;
    site.broker(2).run("sed -i '1i # Managed by Puppet' $(broker live-file)").await?;
    site.init().await?;
    edit(&format!(r#"s|^agent = .*|interim_release = "/opt/kafka_2.13-{}"|"#, TestedRelease::V3_9)).await?;
    site.check_refusal("check", "LAUNCH_UNCERTAIN:2").await?;
    edit(r#"/^accept = /d; 1i accept = ["LAUNCH_UNCERTAIN:*"]"#).await?;
    let check = site.require("check").await?;
    site.run.check(
        "`check` shows the added lines",
        check.object()["changes"].to_string().contains("inter.broker.protocol.version="),
        check,
    );

    site.migrate("--brokers 1").await?;
    let rollback = site.require("rollback --yes").await?;
    let holds =
        rollback.has_announced(MessageCode::InterimReleaseKept) && site.broker(1).runs(TestedRelease::V3_9).await?;
    site.run.check("`rollback` says that Kafka 3.9 stays", holds, rollback);

    site.migrate("").await?;
    let (check, oldest) = (site.require("check").await?, format!("kafka_2.13-{}/logs", site.cluster.old_release));
    site.run.check(
        "`check` knows that the oldest release is still needed",
        check.object()["holds_on_old_release"].to_string().contains(&oldest),
        check,
    );
    site.spend_day_after().await
}
