//! The controllers that take over the cluster: ours or Kafka's own, with the same script.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use cluster::InteropLab;
use controller::failure::Failure;
use controller::peak_resident_bytes_of;
pub use testbed::ControllerKind;
use testbed::kafka::{KafkaInstallation, find_quorum_leader};
use testbed::reserve_port;
use tokio::time::sleep;

use super::brokers::ZkModeCluster;
use super::kafkas::KafkaControllers;
use super::ours::OwnControllers;
use crate::interop::controllers_login::{CallerIdentity, ControllersLogin};

/// How long the controllers may take for each step.
const STEP_MAX: Duration = Duration::from_secs(300);
/// How long the election of another leader may take.
const ELECTION_MAX: Duration = Duration::from_secs(120);
/// Maximum number of elections until the former leader leads again. It wins each with a probability of about one half.
const ELECTIONS_MAX: u32 = 30;
const POLL: Duration = Duration::from_millis(50);

/// The controllers' ids, which no broker has.
pub(super) const IDS: [i32; 3] = [3000, 3001, 3002];

/// The ports at which each controller listens for brokers, and their security.
#[derive(Debug, Clone)]
pub(super) struct ControllerListeners {
    pub(super) ports: BTreeMap<i32, u16>,
    /// The ports at which each controller acts as a broker, by the brokers' listener, if brokers without migration
    /// settings are taken over. The inter-broker listener comes first.
    pub(super) among_brokers: Vec<(&'static str, BTreeMap<i32, u16>)>,
    pub(super) login: ControllersLogin,
}

impl ControllerListeners {
    /// Chooses ports that are currently free.
    pub(super) fn new(login: ControllersLogin) -> Result<Self, Failure> {
        Ok(Self { ports: reserve_ports()?, among_brokers: Vec::new(), login })
    }

    /// Adds the same number of ports for each of the brokers' listeners.
    pub(super) fn add_relay_ports(self) -> Result<Self, Failure> {
        let listeners = self.login.brokers_listeners().into_iter().map(|listener| Ok((listener, reserve_ports()?)));
        Ok(Self { among_brokers: listeners.collect::<Result<_, Failure>>()?, ..self })
    }

    pub(super) fn voters(&self) -> String {
        addresses(&self.ports)
    }

    /// The leader, as reported by the controllers.
    async fn find_leader(&self) -> Option<i32> {
        let ports: Vec<u16> = self.ports.values().copied().collect();
        find_quorum_leader(&ports, &self.login.security(CallerIdentity::SuperUser).ok()?).await
    }
}

fn reserve_ports() -> Result<BTreeMap<i32, u16>, Failure> {
    IDS.into_iter().map(|id| Ok((id, reserve_port()?))).collect()
}

/// The addresses in Kafka's format for `controller.quorum.voters`.
pub(super) fn addresses(ports: &BTreeMap<i32, u16>) -> String {
    let voters: Vec<_> = ports.iter().map(|(id, port)| format!("{id}@localhost:{port}")).collect();
    voters.join(",")
}

/// A new folder for controllers that have not existed before.
pub(super) fn new_folder(cluster: &ZkModeCluster) -> PathBuf {
    let folders = (1..).map(|number| cluster.folder().join(format!("controllers-{number}")));
    folders.into_iter().find(|folder| !folder.exists()).unwrap_or_default()
}

/// Three running controllers.
pub(super) struct OnlineControllers {
    listeners: ControllerListeners,
    running: RunningControllers,
    killed: Option<i32>,
}

enum RunningControllers {
    Ours(Box<OwnControllers>),
    Kafkas(KafkaControllers),
}

/// The failover after a kill of the leader.
#[derive(Debug, Clone, Copy)]
pub(super) struct LeaderFailover {
    /// The time until another controller led.
    pub(super) elected: Duration,
    /// The time until it continued the work of the previous one.
    pub(super) resumed: Duration,
}

impl OnlineControllers {
    /// Starts the controllers for a cluster.
    pub(super) async fn start(
        lab: &InteropLab,
        whose: ControllerKind,
        cluster: &ZkModeCluster,
        listeners: &ControllerListeners,
    ) -> Result<Self, Failure> {
        // Without these settings, requests to the controllers would fail much later.
        listeners.login.security(CallerIdentity::SuperUser)?;
        let running = match whose {
            ControllerKind::Ours => RunningControllers::Ours(Box::new(OwnControllers::start(cluster, listeners)?)),
            ControllerKind::Kafkas => {
                RunningControllers::Kafkas(KafkaControllers::start(lab, cluster, listeners).await?)
            }
        };
        let mut controllers = Self { listeners: listeners.clone(), running, killed: None };
        controllers.wait_for_leader("lead", None).await?;
        if matches!(&controllers.running, RunningControllers::Kafkas(kafkas) if !kafkas.register()) {
            // A controller that was started late would never be asked whether it is ready. `zk2kraft status` gives
            // operators the same advice.
            controllers.pause_leader(false).await?;
        }
        Ok(controllers)
    }

    /// Waits until there is a leader other than `not`.
    async fn wait_for_leader(&self, what: &str, not: Option<i32>) -> Result<i32, Failure> {
        let deadline = Instant::now() + ELECTION_MAX;
        loop {
            match self.listeners.find_leader().await.filter(|leader| Some(*leader) != not) {
                Some(leader) => return Ok(leader),
                None if Instant::now() > deadline => {
                    let limit = ELECTION_MAX.as_secs();
                    return Err(Failure::failed(format!("no controller came to {what} within {limit} s"))
                        .whys(self.describe_states().await));
                }
                None => sleep(POLL).await,
            }
        }
    }

    /// Requests that the controllers wrongly accept from users without rights.
    pub(super) async fn probe_strangers(&self, phase: super::MigrationPhase) -> Result<Vec<String>, Failure> {
        self.listeners.probe_strangers(self.wait_for_leader("lead", None).await?, phase).await
    }

    /// Waits until dual-write begins.
    pub(super) async fn wait_for_dual_write(&self) -> Result<(), Failure> {
        let deadline = Instant::now() + STEP_MAX;
        while !self.is_dual_writing().await {
            if Instant::now() > deadline {
                let limit = STEP_MAX.as_secs();
                let failure =
                    Failure::failed(format!("the controllers never came to dual write, not within {limit} s"));
                return Err(failure.whys(self.describe_states().await));
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    /// Our controllers. Only they can take over brokers without migration settings.
    pub(super) fn ours(&mut self) -> Result<&mut OwnControllers, Failure> {
        match &mut self.running {
            RunningControllers::Ours(ours) => Ok(ours),
            RunningControllers::Kafkas(_) => {
                Err(Failure::usage("Kafka's controllers can't take over brokers without migration settings"))
            }
        }
    }

    async fn is_dual_writing(&self) -> bool {
        match &self.running {
            RunningControllers::Ours(ours) => ours.is_dual_writing().await,
            RunningControllers::Kafkas(kafkas) => kafkas.dual_write(self.listeners.find_leader().await),
        }
    }

    async fn describe_states(&self) -> Vec<String> {
        match &self.running {
            RunningControllers::Ours(ours) => ours.describe_states().await,
            RunningControllers::Kafkas(kafkas) => kafkas.words(),
        }
    }

    /// Kills the leader, and waits until another leads and, if `is_dual_writing`, is in dual-write.
    pub(super) async fn kill_leader(&mut self, dual_writes: bool) -> Result<LeaderFailover, Failure> {
        let leader = self.wait_for_leader("lead", None).await?;
        let began = Instant::now();
        match &mut self.running {
            RunningControllers::Ours(ours) => ours.kill(leader),
            RunningControllers::Kafkas(kafkas) => kafkas.kill(leader),
        }
        self.wait_for_leader("lead after the leader was killed", Some(leader)).await?;
        let elected = began.elapsed();
        if dual_writes {
            self.wait_for_dual_write().await?;
        }
        self.killed = Some(leader);
        Ok(LeaderFailover { elected, resumed: began.elapsed() })
    }

    /// Suspends the leader until another leads and, if `is_dual_writing`, is in dual-write. The suspended one then
    /// continues, and knows nothing of the election. Returns its id.
    pub(super) async fn pause_leader(&mut self, dual_writes: bool) -> Result<(i32, LeaderFailover), Failure> {
        let leader = self.wait_for_leader("lead", None).await?;
        let began = Instant::now();
        self.signal(leader, "STOP")?;
        let elected = self.wait_for_leader("lead while the leader is suspended", Some(leader)).await;
        self.signal(leader, "CONT")?;
        elected?;
        let elected = began.elapsed();
        if dual_writes {
            self.wait_for_dual_write().await?;
        }
        Ok((leader, LeaderFailover { elected, resumed: began.elapsed() }))
    }

    /// Suspends one leader after another until this one leads again.
    pub(super) async fn lead_again(&mut self, first: i32, dual_writes: bool) -> Result<(), Failure> {
        for _ in 0..ELECTIONS_MAX {
            if self.wait_for_leader("lead", None).await? == first {
                return if dual_writes { self.wait_for_dual_write().await } else { Ok(()) };
            }
            self.pause_leader(dual_writes).await?;
        }
        Err(Failure::failed(format!("controller {first} did not lead again in {ELECTIONS_MAX} elections")))
    }

    fn signal(&self, id: i32, signal: &str) -> Result<(), Failure> {
        match &self.running {
            RunningControllers::Ours(ours) => ours.signal(id, signal),
            RunningControllers::Kafkas(kafkas) => kafkas.signal(id, signal),
        }
    }

    /// Restarts the controller that was killed last.
    pub(super) async fn start_killed(&mut self) -> Result<(), Failure> {
        let Some(id) = self.killed.take() else { return Ok(()) };
        match &mut self.running {
            RunningControllers::Ours(ours) => ours.start_again(id).await,
            RunningControllers::Kafkas(kafkas) => kafkas.start_again(id).await,
        }
    }

    /// Finalizes the migration: ZooKeeper is no longer written to.
    pub(super) async fn finalize(&mut self) -> Result<(), Failure> {
        match &mut self.running {
            RunningControllers::Ours(ours) => ours.finalize().await,
            RunningControllers::Kafkas(kafkas) => kafkas.finalize().await,
        }
    }

    /// Apache Kafka's own controllers replace ours. `killed`: see [`OwnControllers::hand_over`].
    pub(super) async fn hand_over(
        &mut self,
        kafka: &KafkaInstallation,
        killed: Option<Duration>,
    ) -> Result<(), Failure> {
        if let RunningControllers::Ours(ours) = &mut self.running {
            self.running = RunningControllers::Kafkas(ours.hand_over(kafka, killed).await?);
        }
        self.wait_for_leader("lead after the hand-over", None).await.map(drop)
    }

    /// Stops all of Kafka's controllers properly and starts them again, at the same time. Returns how long there was no
    /// leader.
    pub(super) async fn restart_all(&mut self) -> Result<Duration, Failure> {
        let began = Instant::now();
        if let RunningControllers::Kafkas(kafkas) = &mut self.running {
            kafkas.restart_all().await?;
        }
        self.wait_for_leader("lead after all were restarted", None).await?;
        Ok(began.elapsed())
    }

    /// Restarts Kafka's controllers one by one with another release.
    pub(super) async fn upgrade(&mut self, kafka: &KafkaInstallation) -> Result<(), Failure> {
        match &mut self.running {
            RunningControllers::Ours(_) => Err(Failure::failed("the controllers are still ours")),
            RunningControllers::Kafkas(kafkas) => kafkas.upgrade(kafka).await,
        }
    }

    /// Gives the role back to the brokers, which are all in ZooKeeper mode. The controllers stop.
    pub(super) async fn roll_back(self) -> Result<(), Failure> {
        match self.running {
            RunningControllers::Ours(ours) => ours.roll_back().await,
            RunningControllers::Kafkas(kafkas) => kafkas.roll_back().await,
        }
    }

    /// Compares every znode with the log. Returns how many were compared, and the differences; `None` if there is no
    /// ZooKeeper anymore.
    pub(super) async fn verify(&self) -> Result<Option<(u64, Option<String>)>, Failure> {
        match &self.running {
            RunningControllers::Ours(ours) => ours.verify().await.map(Some),
            RunningControllers::Kafkas(kafkas) => kafkas.verify(self.wait_for_leader("lead", None).await?).await,
        }
    }

    /// Memory of the largest controller, in MiB.
    pub(super) fn resident_mib(&self) -> Option<u64> {
        let pids = match &self.running {
            RunningControllers::Ours(ours) => ours.pids(),
            RunningControllers::Kafkas(kafkas) => kafkas.pids(),
        };
        pids.into_iter().filter_map(peak_resident_bytes_of).max().map(|bytes| bytes >> 20)
    }
}
