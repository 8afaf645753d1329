//! A KRaft cluster on directories that `export` wrote: a controller and brokers, with checks of their metadata and
//! messages.

use std::path::{Path, PathBuf};

use cluster::{SASL_LISTENER, TestCluster, failed};
use diagnostics::Failure;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kafka_config::kraft_mode::QuorumAddresses;
use kafka_config::{BrokerConfig, QuorumVoters};
use metadata_core::id::NodeId;
use testbed::kafka::{
    KafkaInstallation, KafkaProgram, KafkaServer, PartitionMetadata, ServerSpec, TestedRelease, read_partitions,
};
use testbed::reserve_port;
use workload::populate::{CreatedMetadata, consume, first_user, owners};
use workload::view::{ClusterAddress, ClusterListing, write_login};

use super::PartFindings;

/// Number of tools that run at the same time.
const TOOLS_AT_ONCE: usize = 3;

/// How long it may take until all replicas are in sync again.
const SETTLED_MAX: std::time::Duration = std::time::Duration::from_secs(60);
const SETTLED_POLL: std::time::Duration = std::time::Duration::from_secs(2);

/// What to boot.
#[derive(Debug, Clone)]
pub struct BootSpec<'a> {
    /// The release to run.
    pub kafka: &'a KafkaInstallation,
    /// The folder for the servers' files.
    pub folder: &'a Path,
    /// The controller's directory that `export` wrote.
    pub controller_dir: &'a Path,
    /// The node id that was given to `export`.
    pub node_id: NodeId,
    /// The configuration files of the ZooKeeper-mode brokers. Their log directories have been converted.
    pub configs: Vec<PathBuf>,
    /// As in [`ClusterAddress::is_old`].
    pub is_old: bool,
}

/// A running KRaft cluster. Dropping it kills it.
pub struct BootedCluster {
    /// The brokers, in the order of the configurations.
    pub brokers: Vec<KafkaServer>,
    /// The cluster's controller, unless the brokers have that role too.
    pub controller: Option<KafkaServer>,
    kafka: KafkaInstallation,
    folder: PathBuf,
    bootstrap: String,
    sasl_bootstrap: String,
    is_old: bool,
    /// Partitions without a leader before the last broker was started.
    stood_still: Vec<String>,
}

impl BootedCluster {
    /// Starts a controller, then the brokers, with the configurations that `export` proposes. If there are several
    /// brokers, the last one is only started after a check of how the others work without it.
    ///
    /// # Errors
    /// One of them does not start. The reasons contain the end of its log.
    pub async fn start(spec: &BootSpec<'_>) -> Result<Self, Failure> {
        let address = format!("localhost:{}", reserve_port()?);
        let voters = QuorumVoters([(spec.node_id, address)].into());
        let quorum = QuorumAddresses { node_id: spec.node_id, voters, data_dir: spec.controller_dir.to_owned() };
        let mut configs = Vec::new();
        for file in &spec.configs {
            configs
                .push(BrokerConfig::read(file).map_err(|error| failed("a broker's configuration")(error.to_string()))?);
        }
        let first = configs.first().ok_or_else(|| Failure::failed("there is no broker to boot"))?;
        let server = |name: &str, properties| ServerSpec::new(spec.kafka, name, spec.folder, properties);
        let controller = server("kraft-controller", first.as_controller(&quorum));
        let controller = KafkaServer::start(controller).await.map_err(failed("the controller does not start"))?;
        let mut brokers = Vec::new();
        let mut late = None;
        for config in &configs {
            let id = config.id().ok_or_else(|| Failure::failed("a broker's configuration has no broker.id"))?;
            let broker = server(&format!("kraft-broker-{id}"), config.as_broker(id, &quorum));
            if brokers.len() + 1 == configs.len() && configs.len() > 1 {
                late = Some((id, broker));
                break;
            }
            brokers.push(KafkaServer::launch(broker).map_err(failed("a broker does not start"))?);
        }
        let [bootstrap, sasl_bootstrap] =
            ["PLAINTEXT://", "SASL_PLAINTEXT://"].map(|scheme| listeners(&configs, scheme));
        let mut stood_still = Vec::new();
        if let Some((id, last)) = late {
            for broker in &mut brokers {
                broker.wait_until_started().await.map_err(failed("a broker does not start"))?;
            }
            stood_still = find_leaderless(bootstrap.split(',').next().unwrap_or_default(), id).await?;
            brokers.push(KafkaServer::launch(last).map_err(failed("a broker does not start"))?);
        }
        for broker in &mut brokers {
            broker.wait_until_started().await.map_err(failed("a broker does not start"))?;
        }
        let kafka = spec.kafka.clone();
        let folder = spec.folder.to_owned();
        Ok(Self {
            brokers,
            controller: Some(controller),
            kafka,
            folder,
            bootstrap,
            sasl_bootstrap,
            is_old: spec.is_old,
            stood_still,
        })
    }

    /// Waits for nodes with both roles, which have the addresses of the brokers of `old`.
    pub(super) async fn wait_for_nodes(
        mut brokers: Vec<KafkaServer>,
        old: &TestCluster<'_>,
        kafka: &KafkaInstallation,
    ) -> Result<Self, Failure> {
        for node in &mut brokers {
            node.wait_until_started().await.map_err(failed("a node does not start"))?;
        }
        Ok(Self {
            brokers,
            controller: None,
            kafka: kafka.clone(),
            folder: old.run.folder.clone(),
            bootstrap: old.bootstrap(),
            sasl_bootstrap: old.bootstrap_at(SASL_LISTENER),
            is_old: old.old_kafka.release() == TestedRelease::V2_4,
            stood_still: Vec::new(),
        })
    }

    /// The addresses of its listeners without authentication.
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// Compares the cluster with its state `before`, and with what was created: metadata as the tools show it, users
    /// and tokens by authenticating, messages by consuming them, and group offsets by consuming only new messages.
    ///
    /// # Errors
    /// One of Kafka's tools fails, which should not happen whatever the cluster contains.
    pub async fn find_differences(
        &self,
        before: &ClusterListing,
        made: &CreatedMetadata,
    ) -> Result<Vec<String>, Failure> {
        let mut differences = self.stood_still.clone();
        differences.extend(self.wait_until_settled(before, made).await?);
        differences.extend(self.check_logins(made).await?);
        differences.extend(self.check_messages(made).await?);
        Ok(differences)
    }

    /// As [`Self::find_differences`], for the findings of a part. Each problem begins with `label`.
    pub(super) async fn compare(
        &self,
        before: &ClusterListing,
        made: &CreatedMetadata,
        label: &str,
        findings: &mut PartFindings,
    ) -> Result<(), Failure> {
        for difference in self.find_differences(before, made).await? {
            findings.add_problem(format!("{label}: {difference}"));
        }
        findings.count_checks("Kafka's tools show a thing as before", before.counts().values().sum::<usize>());
        findings.count_checks("a user or a token can still log in", made.users.len() + made.tokens.len());
        findings.count_checks("a topic still has its messages", made.messages.len());
        Ok(())
    }

    /// Waits until followers are in sync again, which takes a moment.
    async fn wait_until_settled(
        &self,
        before: &ClusterListing,
        made: &CreatedMetadata,
    ) -> Result<Vec<String>, Failure> {
        let (user, password) = first_user(made)?;
        let asked = ClusterAddress {
            kafka: &self.kafka,
            bootstrap: self.bootstrap.clone(),
            sasl_bootstrap: self.sasl_bootstrap.clone(),
            login: write_login(&self.folder, "after", &user, &password, false)?,
            owners: owners(made),
            is_old: self.is_old,
        };
        let deadline = tokio::time::Instant::now() + SETTLED_MAX;
        loop {
            let differences = before.differences(&ClusterListing::capture(&asked).await?);
            if differences.is_empty() || tokio::time::Instant::now() > deadline {
                return Ok(differences);
            }
            tokio::time::sleep(SETTLED_POLL).await;
        }
    }

    /// Checks that every user can still authenticate.
    async fn check_logins(&self, made: &CreatedMetadata) -> Result<Vec<String>, Failure> {
        let users = made.users.iter().map(|user| (user.name.clone(), user.name.clone(), user.password.clone(), false));
        let tokens = made.tokens.iter().enumerate();
        let tokens =
            tokens.map(|(number, token)| (format!("token {number}"), token.id.clone(), token.hmac.clone(), true));
        let tries = users.chain(tokens).enumerate().map(|(number, (who, user, password, is_token))| async move {
            let login = write_login(&self.folder, &format!("login-{number}"), &user, &password, is_token)?;
            let login = login.display().to_string();
            let arguments = ["--bootstrap-server", &self.sasl_bootstrap, "--command-config", &login, "--list"];
            let tried = self.kafka.run(KafkaProgram::Topics, &arguments, "").await;
            Ok::<_, Failure>(tried.is_err().then(|| format!("{who} can no longer authenticate")))
        });
        let tried: Vec<Option<String>> = stream::iter(tries).buffer_unordered(TOOLS_AT_ONCE).try_collect().await?;
        Ok(tried.into_iter().flatten().collect())
    }

    async fn check_messages(&self, made: &CreatedMetadata) -> Result<Vec<String>, Failure> {
        let of_topics =
            made.messages.iter().map(|(topic, sent)| self.check_messages_of(topic, sent, made.groups.get(topic)));
        let found: Vec<Vec<String>> = stream::iter(of_topics).buffer_unordered(TOOLS_AT_ONCE).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    /// Checks that all messages are there, and that a group that had consumed them only gets new ones.
    async fn check_messages_of(
        &self,
        topic: &str,
        sent: &[String],
        group: Option<&String>,
    ) -> Result<Vec<String>, Failure> {
        let mut differences = Vec::new();
        let mut sent = sent.to_vec();
        sent.sort();
        match consume(&self.kafka, &self.bootstrap, topic, &format!("new to {topic}"), sent.len()).await {
            Ok(found) if found == sent => {}
            Ok(_) => differences.push(format!("messages of {topic} are not those that were sent")),
            Err(failure) => differences.push(failure.to_string()),
        }
        let new: Vec<String> = (0..5).map(|number| format!("new {number}")).collect();
        self.produce(topic, &new).await?;
        let Some(group) = group else { return Ok(differences) };
        // If its offsets were lost, the group would begin at the first message.
        match consume(&self.kafka, &self.bootstrap, topic, group, new.len()).await {
            Ok(found) if found == new => {}
            Ok(found) => differences.push(format!("group {group:?} of {topic} continues with {found:?}")),
            Err(failure) => differences.push(failure.to_string()),
        }
        Ok(differences)
    }

    async fn produce(&self, topic: &str, values: &[String]) -> Result<(), Failure> {
        let arguments = ["--bootstrap-server", &self.bootstrap, "--topic", topic, "--request-required-acks", "-1"];
        let keyed = ["--property", "parse.key=true", "--property", "key.separator=|"];
        let lines: String = values.iter().map(|value| format!("{value}|{value}\n")).collect();
        let all: Vec<_> = arguments.into_iter().chain(keyed).collect();
        let run = self.kafka.run(KafkaProgram::ConsoleProducer, &all, &lines).await;
        run.map(drop).map_err(failed("can't produce a message"))
    }

    /// Stops the brokers and the controller, as an operator would.
    ///
    /// # Errors
    /// One of them does not stop.
    pub async fn stop(&mut self) -> Result<(), Failure> {
        for server in self.brokers.iter_mut().chain(&mut self.controller) {
            server.stop().await.map_err(failed("a server does not stop"))?;
        }
        Ok(())
    }
}

/// Partitions without a leader although a broker other than the absent one has a replica, once all other brokers have
/// started. All replicas were in sync when the cluster was stopped.
async fn find_leaderless(address: &str, absent: NodeId) -> Result<Vec<String>, Failure> {
    let deadline = tokio::time::Instant::now() + SETTLED_MAX;
    loop {
        let seen = read_partitions(address)
            .await
            .map_err(|why| Failure::failed("a broker reports no partitions").because(&why))?;
        let stand_still = |partition: &&PartitionMetadata| {
            partition.leader.is_none() && partition.replicas.iter().any(|id| *id != absent.0)
        };
        let found: Vec<_> =
            seen.iter().filter(stand_still).map(|partition| format!("without broker {absent}: {partition}")).collect();
        if (found.is_empty() && !seen.is_empty()) || tokio::time::Instant::now() > deadline {
            return Ok(found);
        }
        tokio::time::sleep(SETTLED_POLL).await;
    }
}

fn listeners(configs: &[BrokerConfig], scheme: &str) -> String {
    let all = configs.iter().flat_map(|config| config.listeners());
    all.filter_map(|listener| listener.strip_prefix(scheme).map(str::to_owned)).collect::<Vec<_>>().join(",")
}
