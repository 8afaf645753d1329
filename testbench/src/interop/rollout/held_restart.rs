//! Holds back the call of ssh that restarts a broker, so that a race has the same order in every run.

use cluster::lab::{DESK, RolloutSite};
use cluster::{ClusterFixture as _, RunningCommand, wait_until};
use diagnostics::Failure;

/// A restart that was permitted, but has not reached the broker's machine.
pub(super) struct HeldRestart<'a>(&'a RolloutSite<'a>);

impl<'a> HeldRestart<'a> {
    /// Types a command, and waits until it hangs in its first restart.
    pub(super) async fn provoke(site: &'a RolloutSite<'a>, words: &str) -> Result<(Self, RunningCommand<'a>), Failure> {
        site.run_on(DESK, "rm -rf /run/hold; mkdir /run/hold").await?;
        site.replace_program(DESK, "ssh", include_str!("holding_ssh.sh")).await?;
        let mut command = site.spawn(words)?;
        let is_held = async || {
            site.run_on(DESK, "timeout 5 sh -c 'until [ -e /run/hold/held ]; do sleep 0.2; done'").await.is_ok()
        };
        wait_until("a restart begins", async || is_held().await || command.has_ended()).await?;
        if !is_held().await {
            return Err(Failure::failed(format!("`{words}` began no restart")).why(command.finish().await?.to_string()));
        }
        site.run.step(format_args!("ssh hangs in the restart by `{words}`"));
        Ok((Self(site), command))
    }

    /// Lets the script reach the machine, and waits for its end.
    pub(super) async fn deliver(self) -> Result<(), Failure> {
        self.0.run.step("the restart reaches the broker's machine");
        self.decide("deliver").await
    }

    /// Breaks the connection before anything has reached the machine.
    pub(super) async fn discard(self) -> Result<(), Failure> {
        self.decide("discard").await
    }

    /// The stand-in stays, because a call may just be starting it. It holds no second script.
    async fn decide(self, verdict: &str) -> Result<(), Failure> {
        let script = format!("echo {verdict} >/run/hold/verdict; until [ -e /run/hold/ended ]; do sleep 0.2; done");
        self.0.run_on(DESK, &script).await.map(drop)
    }
}
