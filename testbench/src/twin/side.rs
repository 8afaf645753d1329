//! One of the two clusters.

use std::collections::BTreeSet;

use cluster::{
    ClusterSetup, FIRST_CONTROLLER, REACTION_MAX, SWAPPING_BUILDER, ScenarioRun, TestBroker, TestCluster,
    build_plugins, holds_within,
};
use diagnostics::Failure;
use kafka_config::address_limits::PER_IP_OVERRIDES;
use kafka_config::controller_config::keys;
use testbed::kafka::PartitionMetadata;

use super::access::{BANNED_HOST, SESSION, ServerListeners};
use super::broker_view::read_settings;
use super::clients::TwinClients;
use super::faults::ActiveFault;
use super::history::{BROKERS, TwinStage};
use super::request::{ClientLibrary, PASSWORD, RequestUser, TwinRequest};
use super::settings::TwinSettings;

/// The lines of a cluster with access control.
const SECURED: [(&str, &str); 4] = [
    ("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer"),
    ("super.users", "User:ANONYMOUS;User:admin"),
    ("delegation.token.secret.key", "not-a-secret"),
    ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
];
/// What the operator of a cluster with a principal builder adds.
const NAMED_USERS: [(&str, &str); 3] =
    [(keys::NAMED_USERS_ONLY, "true"), (keys::ADMIN_USERS, "Login:ANONYMOUS"), (keys::BROKER_USERS, "Login:ANONYMOUS")];
const PROTOCOLS: &str = "PLAINTEXT:PLAINTEXT,CLIENT:SASL_PLAINTEXT,CONTROL:PLAINTEXT";
const SCRAM: (&str, &str) = (
    "listener.name.client.scram-sha-256.sasl.jaas.config",
    "org.apache.kafka.common.security.scram.ScramLoginModule required;",
);

pub(super) struct TwinCluster<'a> {
    pub(super) cluster: TestCluster<'a>,
    pub(super) clients: &'a TwinClients,
    /// Always [`TwinStage::ZooKeeper`] for the reference.
    pub(super) stage: TwinStage,
    pub(super) fault: Option<ActiveFault>,
    /// Whether a fault has destroyed replicas, which differ between the clusters unless they were assigned.
    pub(super) has_lost_replicas: bool,
    pub(super) uses_migration_settings: bool,
    /// The brokers that have lost the forwarding agent by a restart, or were away when the others got it.
    pub(super) lacking_agent: BTreeSet<i32>,
}

impl<'a> TwinCluster<'a> {
    pub(super) async fn start(
        run: &'a ScenarioRun,
        settings: &TwinSettings,
        clients: &'a TwinClients,
    ) -> Result<Self, Failure> {
        let setup = ClusterSetup::brokers(BROKERS).log_dirs(2).controller_setting("broker.session.timeout.ms", "6000");
        let setup = setup.broker_setting("password.encoder.secret", PASSWORD).zookeeper(settings.zookeeper);
        let mut setup = settings.lines.iter().fold(setup, |setup, (key, value)| setup.broker_setting(key, value));
        if settings.is_secured {
            setup = SECURED.iter().fold(setup, |setup, (key, value)| setup.broker_setting(key, value));
            setup = setup.listener("CLIENT").broker_setting(SCRAM.0, SCRAM.1);
        }
        if settings.is_secured || settings.has_control_plane {
            setup = setup.broker_setting("listener.security.protocol.map", PROTOCOLS);
        }
        if settings.is_secured && settings.limits_sessions {
            setup = setup.broker_setting("connections.max.reauth.ms", &SESSION.as_millis().to_string());
        }
        if settings.bans_a_host {
            setup = setup.broker_setting(PER_IP_OVERRIDES, &format!("{BANNED_HOST}:0"));
        }
        if settings.has_builder {
            setup =
                setup.broker_setting("principal.builder.class", SWAPPING_BUILDER).plugins(&[build_plugins(run).await?]);
            setup = NAMED_USERS.iter().fold(setup, |setup, (key, value)| setup.controller_setting(key, value));
        }
        if settings.has_control_plane {
            setup = setup.listener("CONTROL").broker_setting("control.plane.listener.name", "CONTROL");
        }
        let uses_migration_settings = settings.uses_migration_settings;
        let mut cluster =
            TestCluster::prepare(run, if uses_migration_settings { setup.migration_mode() } else { setup }).await?;
        if settings.has_racks {
            for broker in &mut cluster.brokers {
                broker.settings.set("broker.rack", format!("rack-{}", broker.id));
            }
        }
        cluster.start_brokers().await?;
        Ok(Self {
            cluster,
            clients,
            stage: TwinStage::ZooKeeper,
            fault: None,
            has_lost_replicas: false,
            uses_migration_settings,
            lacking_agent: BTreeSet::new(),
        })
    }

    pub(super) fn broker(&mut self, id: i32) -> &mut TestBroker {
        &mut self.cluster.brokers[id.cast_unsigned() as usize]
    }

    /// Starts a broker in the mode that it has at this stage, without waiting for it.
    pub(super) fn launch_broker(&mut self, id: i32) -> Result<(), Failure> {
        if self.stage >= TwinStage::TAKEN_OVER && self.lives_by_zookeeper(id) {
            self.lacking_agent.insert(id);
        }
        if self.stage.runs_in_kraft_mode(id) {
            self.broker(id).launch_in_kraft_mode()
        } else {
            self.broker(id).launch()
        }
    }

    pub(super) async fn start_broker(&mut self, id: i32) -> Result<(), Failure> {
        self.launch_broker(id)?;
        self.broker(id).wait_until_started().await
    }

    pub(super) fn has_migration_settings(&self, id: i32) -> bool {
        self.uses_migration_settings && self.stage >= TwinStage::TAKEN_OVER && !self.stage.runs_in_kraft_mode(id)
    }

    /// Whether a broker may send its clients to our controller.
    pub(super) fn has_broker_without_agent(&self) -> bool {
        self.lacking_agent.iter().any(|id| !self.stage.runs_in_kraft_mode(*id))
    }

    /// Whether a controller takes this broker for dead when its session with ZooKeeper ends, and not when its
    /// heartbeats do.
    pub(super) fn lives_by_zookeeper(&self, id: i32) -> bool {
        !(self.has_migration_settings(id) || self.stage.runs_in_kraft_mode(id))
    }

    /// The brokers that clients are to see.
    pub(super) fn present_brokers(&self) -> Vec<i32> {
        (0..BROKERS).filter(|id| self.fault.as_ref().is_none_or(|fault| !fault.hides(*id))).collect()
    }

    pub(super) fn bootstrap(&self, user: RequestUser) -> String {
        let address = |id: i32| match (user, id.cast_unsigned() as usize) {
            (RequestUser::Anonymous, index) => Some(self.cluster.brokers[index].address.clone()),
            (_, index) => self.cluster.brokers[index].address_at("CLIENT"),
        };
        self.present_brokers().into_iter().filter_map(address).collect::<Vec<_>>().join(",")
    }

    pub(super) fn listeners_of_broker(&self, id: i32) -> ServerListeners {
        let index = id.cast_unsigned() as usize;
        let with_scram = self.cluster.brokers[index].address_at("CLIENT");
        ServerListeners { without_login: self.cluster.brokers[index].address.clone(), with_scram }
    }

    /// Where our controller stands in for a broker; `None` if it does not.
    pub(super) fn listeners_of_controller(&self) -> Option<ServerListeners> {
        let without_login = self.cluster.controllers.relay_address("PLAINTEXT").ok()?;
        let is_running = (TwinStage::Prepared..=TwinStage::Finalized).contains(&self.stage);
        is_running.then(|| ServerListeners {
            without_login,
            with_scram: self.cluster.controllers.relay_address("CLIENT").ok(),
        })
    }

    pub(super) async fn send(
        &self,
        client: ClientLibrary,
        user: RequestUser,
        request: &TwinRequest,
    ) -> Result<String, Failure> {
        self.clients.send(client, &self.bootstrap(user), user, request).await
    }

    /// Sends a request of the twin's own, and repeats it until it succeeds or was not needed.
    pub(super) async fn require(&self, request: &TwinRequest) -> Result<(), Failure> {
        let mut answer = Ok(String::new());
        let has_succeeded = holds_within(REACTION_MAX, async || {
            answer = self.send(ClientLibrary::Java, RequestUser::Anonymous, request).await;
            // An attempt that has timed out may have been carried out.
            let is_done = ["ELECTION_NOT_NEEDED", "TOPIC_ALREADY_EXISTS"];
            answer.as_ref().is_ok_and(|answer| answer.starts_with("OK") || is_done.contains(&answer.as_str()))
        });
        if has_succeeded.await {
            Ok(())
        } else {
            Err(Failure::failed(format!("{request:?} fails at the stage {:?}", self.stage)).why(answer?))
        }
    }

    /// Waits until the cluster has reacted to everything and its brokers agree, and returns its partitions, except for
    /// those of the `ignored` subjects.
    ///
    /// # Errors
    /// What still has not happened.
    pub(super) async fn settle(&self, ignored: &BTreeSet<String>) -> Result<Vec<PartitionMetadata>, Failure> {
        let mut settled = Ok(Vec::new());
        holds_within(REACTION_MAX, async || {
            settled = self.wait_for_settled_partitions(ignored).await;
            settled.is_ok()
        })
        .await;
        settled
    }

    async fn wait_for_settled_partitions(&self, ignored: &BTreeSet<String>) -> Result<Vec<PartitionMetadata>, Failure> {
        let present = self.present_brokers();
        let mut agreed = None;
        let mut agreed_settings = None;
        for id in &present {
            let mut seen = self.cluster.client.read_metadata(*id).await?;
            if !seen.brokers.keys().filter(|id| **id < FIRST_CONTROLLER).eq(&present) || seen.controller.is_none() {
                return Err(Failure::failed(format!(
                    "broker {id} knows the brokers {:?}, and the controller {:?}",
                    seen.brokers.keys(),
                    seen.controller
                )));
            }
            seen.partitions.retain(|partition| !ignored.contains(&format!("topic {}", partition.topic)));
            seen.partitions.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
            for partition in &mut seen.partitions {
                partition.isr.sort_unstable();
            }
            if let Some(unsettled) = seen.partitions.iter().find(|partition| !self.is_settled(partition)) {
                return Err(Failure::failed(format!("broker {id} shows {unsettled}")));
            }
            if *agreed.get_or_insert_with(|| seen.partitions.clone()) != seen.partitions {
                return Err(Failure::failed(format!("broker {id} shows other partitions than the one before it")));
            }
            let topics = seen.partitions.iter().map(|partition| &partition.topic).collect();
            let settings = read_settings(self.cluster.client.connect(*id).await?, &topics).await?;
            if let Some(line) =
                agreed_settings.get_or_insert_with(|| settings.clone()).symmetric_difference(&settings).next()
            {
                return Err(Failure::failed(format!("broker {id} and the one before it disagree whether {line}")));
            }
        }
        Ok(agreed.unwrap_or_default())
    }

    /// Whether exactly the replicas that work are in sync, or the partition has no leader for a reason.
    fn is_settled(&self, partition: &PartitionMetadata) -> bool {
        let works = |id: &i32| self.fault.as_ref().is_none_or(|fault| !fault.affects(*id, partition));
        match partition.leader {
            Some(_) => partition.replicas.iter().all(|id| works(id) == partition.isr.contains(id)),
            None => self.fault.is_some() && !partition.isr.iter().any(works),
        }
    }
}
