//! The whole way without a fault, with only the five commands.

use cluster::ClusterFixture as _;
use cluster::lab::{ClusterLayout, RolloutSite};
use diagnostics::Failure;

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
    if site.cluster.layout != ClusterLayout::MigrationMode {
        site.check_agent_services(&[2, 3]).await?;
    }

    site.roll_back().await?;
    site.check_files_are(&before).await?;

    site.run.step("a second migration, from the same folder");
    site.cluster.is_migrating.set(true);
    site.migrate("").await?;
    site.spend_day_after().await
}
