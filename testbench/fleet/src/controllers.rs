//! The fleet's three controllers, each a process: ours, or Apache Kafka's own.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use control_protocol::{ControlRequest, ask};
use controller_engine::{HealthReport, peak_resident_bytes_of};
use diagnostics::{Failure, run_blocking};
use futures::future::join_all;
use kafka_config::QuorumVoters;
use kafka_config::controller_config::keys;
use metadata_core::id::NodeId;
use preflight::ZooKeeperTarget;
use serde_json::Value;
use stand_ins::seed::PASSWORD_ENCODER_SECRET;
use stand_ins::stand_in::StandIns;
use testbed::kafka::{
    ControllersSecurity, KafkaInstallation, KafkaProgram, KafkaServer, Properties, ServerSpec, TestedRelease,
    find_quorum_leader,
};
use testbed::local_quorum::{LocalQuorum, LocalQuorumSpec, MemberProcess, find_leader_dir};
use testbed::subprocess::{find_tested_program, run_to_success, this_program};
use testbed::{ControllerKind, reserve_port};
use tokio::time::timeout;

/// The controllers' ids, well above those of the brokers.
pub(super) const IDS: [i32; 3] = [3000, 3001, 3002];

/// Largest Java heap of each of Kafka's controllers.
const HEAP: &str = "5g";

/// Java options for servers that run for long. Other servers of this test bench use options for a quick start.
const JAVA: [&str; 3] = ["-XX:-UseSerialGC", "-XX:+UseG1GC", "-XX:TieredStopAtLevel=4"];

/// A controller that takes longer counts as silent.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// The leader, and its epoch if it is known.
pub(super) type FleetLeader = (i32, Option<i32>);

pub(super) enum FleetControllers {
    /// Our controllers, with the addresses for brokers without migration settings and for clients.
    Ours {
        controllers: Box<LocalQuorum>,
        folder: PathBuf,
        relay_endpoints: QuorumVoters,
    },
    Kafkas(BTreeMap<i32, (KafkaServer, u16)>),
}

fn voters(ports: &BTreeMap<i32, u16>) -> QuorumVoters {
    QuorumVoters(ports.iter().map(|(id, port)| (NodeId(*id), format!("127.0.0.1:{port}"))).collect())
}

fn reserve_ports() -> Result<BTreeMap<i32, u16>, Failure> {
    IDS.into_iter().map(|id| Ok((id, reserve_port()?))).collect()
}

impl FleetControllers {
    /// Starts the controllers, and gives the brokers their addresses. Ours then wait for the takeover, Kafka's for registered
    /// brokers.
    pub(super) async fn start(
        whose: ControllerKind,
        program: Option<&Path>,
        zookeeper: &ZooKeeperTarget,
        folder: &Path,
        brokers: &StandIns,
    ) -> Result<Self, Failure> {
        let ports = reserve_ports()?;
        brokers.connect_to_controllers(voters(&ports).0.into_iter().map(|(id, at)| (id.0, at)).collect());
        match whose {
            ControllerKind::Ours => Self::start_ours(program, zookeeper, folder, voters(&ports)),
            ControllerKind::Kafkas => Self::start_kafkas(zookeeper, folder, brokers.cluster_id(), ports).await,
        }
    }

    fn start_ours(
        program: Option<&Path>,
        zookeeper: &ZooKeeperTarget,
        folder: &Path,
        for_brokers: QuorumVoters,
    ) -> Result<Self, Failure> {
        // The seed has access control entries, which the stand-ins ignore.
        let settings = Properties::new()
            .with("zookeeper.connect", zookeeper.connector.describe())
            .with("password.encoder.secret", PASSWORD_ENCODER_SECRET)
            .with("authorizer.class.name", "");
        let relay_endpoints = voters(&reserve_ports()?);
        let folder = folder.join("controllers");
        let controllers = LocalQuorum::start(LocalQuorumSpec {
            program: find_tested_program(program)?,
            folder: folder.clone(),
            ids: IDS.map(NodeId).into(),
            settings: settings.with(&keys::relay("PLAINTEXT"), &relay_endpoints),
            flags: Vec::new(),
            brokers: Some(for_brokers),
        })?;
        Ok(Self::Ours { controllers: Box::new(controllers), folder, relay_endpoints })
    }

    async fn start_kafkas(
        zookeeper: &ZooKeeperTarget,
        folder: &Path,
        cluster_id: &str,
        ports: BTreeMap<i32, u16>,
    ) -> Result<Self, Failure> {
        let failed = |failure: Failure| failure.while_doing("Kafka's controllers don't start");
        let find = move || KafkaInstallation::find(TestedRelease::V3_9, &|_| ()).map_err(failed);
        let kafka = run_blocking("can't look for Kafka", find).await?;
        let mut servers = BTreeMap::new();
        for (id, port) in &ports {
            let properties = Properties::new()
                .with("process.roles", "controller")
                .with("node.id", id)
                .with("controller.quorum.voters", voters(&ports))
                .with("controller.listener.names", "CONTROLLER")
                .with("listeners", format!("CONTROLLER://127.0.0.1:{port}"))
                .with("listener.security.protocol.map", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT")
                .with("inter.broker.listener.name", "PLAINTEXT")
                .with("log.dirs", folder.join(format!("data-{id}")).display())
                .with("zookeeper.connect", zookeeper.connector.describe())
                .with("zookeeper.session.timeout.ms", 40_000)
                .with("zookeeper.metadata.migration.enable", true)
                .with("password.encoder.secret", PASSWORD_ENCODER_SECRET);
            let config = folder.join(format!("format-{id}.properties"));
            properties.write(&config).map_err(Failure::unwritten(&config))?;
            let format = ["format", "--cluster-id", cluster_id, "--config", &config.display().to_string()];
            kafka.run(KafkaProgram::Storage, &format, "").await.map_err(failed)?;
            let mut spec = ServerSpec::new(&kafka, format!("controller-{id}"), folder, properties);
            HEAP.clone_into(&mut spec.heap);
            spec.java = JAVA.map(str::to_owned).into();
            servers.insert(*id, (KafkaServer::launch(spec).map_err(failed)?, *port));
        }
        for (server, _) in servers.values_mut() {
            server.wait_until_started().await.map_err(failed)?;
        }
        Ok(Self::Kafkas(servers))
    }

    /// What `controller status` prints for the leader; `None` for Kafka's controllers.
    pub(super) async fn read_status(&self) -> Result<Option<Value>, Failure> {
        let Self::Ours { folder, .. } = self else { return Ok(None) };
        let mut command = this_program("controller status")?;
        command.arg("--data-dir").arg(find_leader_dir(folder).await?);
        run_to_success("`controller status`", command).await.map(Some)
    }

    pub(super) async fn find_leader(&self) -> Option<FleetLeader> {
        match self {
            Self::Ours { controllers, .. } => {
                // Unlike the status, the health takes equally long in every cluster.
                let ask_one = async |id: &NodeId| {
                    let data_dir = controllers.data_dir(*id);
                    let asking = ask::<HealthReport>(&data_dir, &ControlRequest::Health, |_| {});
                    let health = timeout(ANSWER_WITHIN, asking).await.ok()?.ok()??;
                    (health.leader == Some(id.0)).then_some((id.0, Some(health.epoch)))
                };
                join_all(controllers.members().keys().map(ask_one))
                    .await
                    .into_iter()
                    .flatten()
                    .max_by_key(|(_, epoch)| *epoch)
            }
            Self::Kafkas(servers) => {
                let addresses: Vec<_> = servers.values().map(|(_, port)| ("localhost", *port)).collect();
                let plain = ControllersSecurity { channel: Default::default(), protocol: 0 };
                find_quorum_leader(&addresses, &plain).await.map(|id| (id, None))
            }
        }
    }

    pub(super) fn kill(&mut self, id: i32) {
        match self {
            Self::Ours { controllers, .. } => controllers.kill(NodeId(id)),
            Self::Kafkas(servers) => {
                if let Some((server, _)) = servers.get_mut(&id) {
                    server.kill();
                }
            }
        }
    }

    pub(super) async fn start_again(&mut self, id: i32) -> Result<(), Failure> {
        match self {
            Self::Ours { controllers, .. } => controllers.start_member(NodeId(id)),
            Self::Kafkas(servers) => {
                let Some((server, _)) = servers.get_mut(&id) else { return Ok(()) };
                let again = server.restart().await;
                again.map_err(|reason| Failure::failed("Kafka's controller does not start again").because(&reason))
            }
        }
    }

    /// The address of a controller for clients.
    pub(super) fn for_clients(&self, id: i32) -> Option<String> {
        match self {
            Self::Ours { relay_endpoints, .. } => relay_endpoints.0.get(&NodeId(id)).cloned(),
            Self::Kafkas(servers) => servers.get(&id).map(|(_, port)| format!("127.0.0.1:{port}")),
        }
    }

    /// The directories of our controllers that have a status.
    pub(super) fn directories(&self) -> Vec<PathBuf> {
        match self {
            Self::Ours { folder, .. } => IDS.iter().map(|id| folder.join(id.to_string())).collect(),
            Self::Kafkas(_) => Vec::new(),
        }
    }

    /// The most memory that any running controller has used, in MiB.
    pub(super) fn peak_mib(&self) -> Option<u64> {
        let pids: Vec<u32> = match self {
            Self::Ours { controllers, .. } => controllers.members().values().map(MemberProcess::pid).collect(),
            Self::Kafkas(servers) => servers.values().filter_map(|(server, _)| server.pid()).collect(),
        };
        pids.into_iter().filter_map(peak_resident_bytes_of).max().map(|bytes| bytes >> 20)
    }

    pub(super) async fn stop(&mut self) {
        match self {
            Self::Ours { controllers, .. } => controllers.stop().await,
            Self::Kafkas(servers) => servers.clear(),
        }
    }
}
