//! What happens to the leading controller, whether it is ours or Kafka's.

use std::time::{Duration, Instant};

use cluster::{holds_within, wait_until};
use diagnostics::Failure;
use kafka_config::split_address;
use metadata_core::id::NodeId;
use testbed::kafka::find_quorum_leader;
use tokio::net::TcpStream;
use tokio::time::sleep;

use super::OnlineMigration;
use super::kafkas::is_in_dual_write;
use crate::interop::controllers_login::CallerIdentity;

const ELECTION_MAX: Duration = Duration::from_secs(120);
const DUAL_WRITE_WITHIN: Duration = Duration::from_secs(300);
/// Maximum number of elections until the former leader leads again. It wins each with a probability of about one half.
const ELECTIONS_MAX: u32 = 30;
const POLL: Duration = Duration::from_millis(50);

/// What has followed the loss of a leader.
#[derive(Debug, Clone, Copy)]
pub(super) struct LeaderFailover {
    /// The time until another controller led.
    pub(super) elected: Duration,
    /// The time until it continued the work of the previous one.
    pub(super) resumed: Duration,
}

impl OnlineMigration<'_> {
    /// The leader, as the controllers report it in Kafka's protocol.
    pub(super) async fn find_leader(&self) -> Result<Option<NodeId>, Failure> {
        let addresses =
            Vec::from_iter(self.cluster.controllers.voters.0.values().filter_map(|address| split_address(address)));
        let security = self.login.security(CallerIdentity::SuperUser, &self.controllers_file)?;
        Ok(find_quorum_leader(&addresses, &security).await.map(NodeId))
    }

    /// Waits until there is a leader, and it is not the `former` one.
    pub(super) async fn wait_for_leader(&self, former: Option<NodeId>) -> Result<NodeId, Failure> {
        let began = Instant::now();
        while began.elapsed() < ELECTION_MAX {
            if let Some(leader) = self.find_leader().await?.filter(|leader| Some(*leader) != former) {
                return Ok(leader);
            }
            sleep(POLL).await;
        }
        Err(Failure::failed(format!("no controller was elected within {} s", ELECTION_MAX.as_secs())))
    }

    pub(super) async fn wait_for_dual_write(&self) -> Result<(), Failure> {
        let controllers = &self.cluster.controllers;
        let is_dual_writing = async || {
            if controllers.has_ours() {
                self.cluster.is_dual_writing().await
            } else {
                let leader = self.find_leader().await.ok().flatten();
                leader.and_then(|id| controllers.read_kafkas_log(id)).is_some_and(|log| is_in_dual_write(&log))
            }
        };
        if holds_within(DUAL_WRITE_WITHIN, is_dual_writing).await {
            Ok(())
        } else {
            Err(Failure::failed("the controllers have not come to dual write"))
        }
    }

    async fn time_failover(&self, began: Instant, dual_writes: bool) -> Result<LeaderFailover, Failure> {
        let elected = began.elapsed();
        if dual_writes {
            self.wait_for_dual_write().await?;
        }
        Ok(LeaderFailover { elected, resumed: began.elapsed() })
    }

    /// Kills the leader, and reports how long it takes until another leads and, with `dual_writes`, writes to
    /// ZooKeeper. Returns the id of the killed one.
    pub(super) async fn kill_leader(&mut self, dual_writes: bool) -> Result<NodeId, Failure> {
        let leader = self.wait_for_leader(None).await?;
        let began = Instant::now();
        self.cluster.controllers.kill_one(leader);
        self.wait_for_leader(Some(leader)).await?;
        let failover = self.time_failover(began, dual_writes).await?;
        self.report(|phase| phase.add_failover(failover.elected, failover.resumed));
        Ok(leader)
    }

    /// Suspends the leader until another leads. The suspended one then continues, and knows nothing of the election.
    pub(super) async fn pause_leader(&self, dual_writes: bool) -> Result<(NodeId, LeaderFailover), Failure> {
        let leader = self.wait_for_leader(None).await?;
        let began = Instant::now();
        self.cluster.controllers.signal(leader, "STOP")?;
        let elected = self.wait_for_leader(Some(leader)).await;
        self.cluster.controllers.signal(leader, "CONT").and(elected)?;
        Ok((leader, self.time_failover(began, dual_writes).await?))
    }

    /// Suspends one leader after another until this one leads again.
    pub(super) async fn lead_again(&self, first: NodeId, dual_writes: bool) -> Result<(), Failure> {
        for _ in 0..ELECTIONS_MAX {
            if self.wait_for_leader(None).await? == first {
                return if dual_writes { self.wait_for_dual_write().await } else { Ok(()) };
            }
            self.pause_leader(dual_writes).await?;
        }
        Err(Failure::failed(format!("controller {first} did not lead again in {ELECTIONS_MAX} elections")))
    }

    /// Starts a controller that was killed, and waits until it runs.
    pub(super) async fn start_controller(&mut self, id: NodeId) -> Result<(), Failure> {
        let controllers = &mut self.cluster.controllers;
        controllers.restart(|node| node == id)?;
        controllers.wait_for_kafkas().await?;
        let listens = async || TcpStream::connect(&controllers.voters.0[&id]).await.is_ok();
        wait_until(&format!("controller {id} listens again"), listens).await
    }

    /// Stops some of Kafka's controllers properly and starts them again, all at the same time.
    pub(super) async fn restart_kafkas_controllers(
        &mut self,
        is_chosen: impl Fn(NodeId) -> bool,
    ) -> Result<(), Failure> {
        let controllers = &mut self.cluster.controllers;
        controllers.stop_kafkas(&is_chosen).await?;
        controllers.restart(is_chosen)?;
        controllers.wait_for_kafkas().await
    }
}
