//! An ssh that says too much, or nothing.

use cluster::lab::{DESK, RolloutSite};
use cluster::{ClusterFixture as _, MessageCode, STEP_MAX, holds_within};
use diagnostics::Failure;

use crate::interop::rollout::held_restart::HeldRestart;

/// Every login shell prints a greeting, whose last line has no end. It stays for the later cases on this cluster.
pub(super) async fn greet_at_login(site: &RolloutSite<'_>) -> Result<(), Failure> {
    for host in site.cluster.layout.hosts() {
        site.run_on(host, "echo 'echo Welcome; printf {production}' >.bashrc").await?;
    }
    let greeting = site.run_on(DESK, "ssh c1 true").await?;
    site.run.check("ssh prints the greeting", greeting.starts_with("Welcome"), greeting.escape_debug());
    site.migrate("--until takeover").await?;
    let status = site.require("status").await?;
    site.run.check("no controller is shown as down", !status.warns_of(MessageCode::ControllerDown), status);
    Ok(())
}

/// The call that would return a broker hangs. The operator then decides to go forward after all.
pub(super) async fn hang_during_rollback(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.go_half_way().await?;
    let (restart, mut rollback) = HeldRestart::provoke(site, "rollback --yes --within 20").await?;
    let has_ended = holds_within(STEP_MAX, async || rollback.has_ended()).await;
    restart.discard().await?;
    let output = rollback.finish().await?;
    site.run.check("`rollback` gives up by itself", has_ended && !output.succeeded(), &output);
    let codes = output.list_announced_codes();
    let mut since_restart = codes.iter().skip_while(|code| **code != MessageCode::RestartBegun.about(1));
    let is_reported = since_restart.any(|code| code == MessageCode::Waiting.name());
    site.run.check("it reports that it waits for that restart", is_reported, codes.join(", "));

    site.check_advice("migrate --yes", "--cancel-rollback").await?;
    site.migrate("--cancel-rollback --brokers 1").await?;
    site.check_releases(&[1]).await
}
