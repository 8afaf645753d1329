//! Controllers without ZooKeeper, in this process, whose brokers only register and send heartbeats.

use std::time::{Duration, Instant};

use controller::metadata_core::hooks::{Placer as _, StripedPlacer};
use controller::{Change, ChangeFeed, Controller, ControllerConfig, NodeId, RunOptions, Veto};
use futures::future::try_join_all;
use kafka_protocol::messages::{BrokerHeartbeatRequest, BrokerId};
use stand_ins::stand_in::registration;
use tempfile::TempDir;
use testbed::kafka::{KafkaConnection, check_code};
use testbed::reserve_port;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::Result;
use crate::client::change_until;

const CLUSTER: &str = "ZcQrXrnVQj-xXqg6iQ0pGg";
const FIRST_CONTROLLER: i32 = 3000;
const BROKERS: i32 = 6;
const ROUND: Duration = Duration::from_millis(100);
const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) struct BenchCluster {
    leader: String,
    connections: Vec<KafkaConnection>,
    changes: usize,
    /// How many changes the feed has delivered; `None` without hooks.
    delivered: Option<watch::Receiver<usize>>,
    _tasks: JoinSet<Result<()>>,
    _controllers: Vec<Controller>,
    _folder: TempDir,
}

impl BenchCluster {
    pub(crate) async fn start(size: usize, has_hooks: bool) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let listeners = reserve_addresses(size)?;
        let peers = reserve_addresses(size)?;
        let mut controllers = Vec::new();
        for (id, listener) in (FIRST_CONTROLLER..).zip(&listeners) {
            let file = format!(
                "process.roles=controller\nnode.id={id}\nlog.dirs={}/{id}\nlisteners=CONTROLLER://{listener}\n\
                 controller.quorum.voters={}\nzk2kraft.quorum.voters={}",
                folder.path().display(),
                list_voters(&listeners),
                list_voters(&peers)
            );
            let options = Controller::builder(ControllerConfig::parse(&file)?).cluster_id(CLUSTER);
            controllers.push(if has_hooks { add_hooks(options) } else { options }.start().await?);
        }

        let place = timeout(PATIENCE, find_leader(&controllers)).await?;
        let leader = listeners[place].clone();
        let mut tasks = JoinSet::new();
        for id in 1..=BROKERS {
            let mut broker = IdleBroker::register(BrokerId(id), &leader).await?;
            broker.send_heartbeat().await?;
            tasks.spawn(broker.keep_beating());
        }

        let mut delivered = None;
        if has_hooks {
            let (count, counted) = watch::channel(0);
            let start = controllers[place].health().log_end_offset;
            tasks.spawn(count_changes(controllers[place].changes_from(start), count));
            delivered = Some(counted);
        }
        let connections = Vec::new();
        Ok(Self {
            leader,
            connections,
            changes: 0,
            delivered,
            _tasks: tasks,
            _controllers: controllers,
            _folder: folder,
        })
    }

    /// Returns the changes a second in one round. It fails unless the feed delivers every change.
    pub(crate) async fn measure_round(&mut self, clients: usize) -> Result<f64> {
        while self.connections.len() < clients {
            self.connections.push(KafkaConnection::open(&self.leader).await?);
        }
        let start = Instant::now();
        let running = self.connections.iter_mut().take(clients).map(|to_leader| change_until(to_leader, start + ROUND));
        let changes: usize = try_join_all(running).await?.into_iter().sum();
        let per_second = changes as f64 / start.elapsed().as_secs_f64();

        self.changes += changes;
        if let Some(delivered) = &mut self.delivered {
            timeout(PATIENCE, delivered.wait_for(|count| *count == self.changes)).await??;
        }
        Ok(per_second)
    }
}

fn add_hooks(options: RunOptions) -> RunOptions {
    options
        .placer(|topic, brokers| {
            let others = Vec::from_iter(brokers.iter().filter(|broker| broker.id() != NodeId(1)).cloned());
            StripedPlacer::new().place(topic, &others)
        })
        .policy(|change, _| match change {
            Change::CreateTopic(topic) if topic.replicas() < 3 => Err(Veto::new("three replicas")),
            _ => Ok(()),
        })
}

async fn count_changes(mut feed: ChangeFeed, count: watch::Sender<usize>) -> Result<()> {
    loop {
        let committed = feed.next().await?;
        count.send_modify(|count| *count += committed.changes().len());
    }
}

fn reserve_addresses(count: usize) -> Result<Vec<String>> {
    (0..count).map(|_| Ok(format!("127.0.0.1:{}", reserve_port()?))).collect()
}

fn list_voters(addresses: &[String]) -> String {
    Vec::from_iter((FIRST_CONTROLLER..).zip(addresses).map(|(id, address)| format!("{id}@{address}"))).join(",")
}

/// The place of the controller that leads, once it has begun the cluster.
async fn find_leader(controllers: &[Controller]) -> usize {
    let leads = |controller: &Controller| {
        let status = controller.watch().borrow().clone();
        status.leadership.is_some() && status.decision == Some(controller::migration::DriverDecision::PlainKRaft)
    };
    loop {
        match controllers.iter().position(leads) {
            Some(place) => return place,
            None => sleep(ROUND).await,
        }
    }
}

struct IdleBroker {
    connection: KafkaConnection,
    heartbeat: BrokerHeartbeatRequest,
}

impl IdleBroker {
    async fn register(id: BrokerId, leader: &str) -> Result<Self> {
        let mut connection = KafkaConnection::open(leader).await?;
        let unique = |kind| Uuid::from_u64_pair(kind, u64::from(id.0.unsigned_abs()));
        let request = registration(id, CLUSTER, ("localhost", 9), false)
            .with_incarnation_id(unique(1))
            .with_log_dirs(vec![unique(2)]);
        let answer = connection.ask(&request, 4).await?;
        check_code(answer.error_code)?;
        // The epoch is the offset of the registration, up to which a broker must have read to be unfenced.
        let heartbeat = BrokerHeartbeatRequest::default()
            .with_broker_id(id)
            .with_broker_epoch(answer.broker_epoch)
            .with_current_metadata_offset(answer.broker_epoch + 1);
        Ok(Self { connection, heartbeat })
    }

    async fn send_heartbeat(&mut self) -> Result<()> {
        Ok(check_code(self.connection.ask(&self.heartbeat, 1).await?.error_code)?)
    }

    async fn keep_beating(mut self) -> Result<()> {
        loop {
            sleep(Duration::from_secs(2)).await;
            self.send_heartbeat().await?;
        }
    }
}
