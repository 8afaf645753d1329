//! The releases of Apache Kafka that we test against, and their programs.

use std::fmt;

use clap::ValueEnum;
use diagnostics::Failure;
use zk_servers::MavenArtifact;

/// A release of Apache Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum)]
pub enum TestedRelease {
    /// The last release line whose tools use ZooKeeper for everything. Its topics have no ids yet.
    #[value(name = "2.4")]
    V2_4,
    /// Release lines that Kafka's own controllers can't take to Kafka 4. Only their brokers are used here.
    #[value(skip)]
    V2_8,
    /// See [`Self::V2_8`].
    #[value(skip)]
    V3_0,
    /// See [`Self::V2_8`].
    #[value(skip)]
    V3_1,
    /// See [`Self::V2_8`].
    #[value(skip)]
    V3_2,
    /// See [`Self::V2_8`].
    #[value(skip)]
    V3_3,
    /// See [`Self::V2_8`].
    #[value(skip)]
    V3_4,
    /// Earlier release lines that can migrate. Only their brokers and controllers are used here.
    #[value(skip)]
    V3_5,
    /// See [`Self::V3_5`].
    #[value(skip)]
    V3_6,
    /// See [`Self::V3_5`].
    #[value(skip)]
    V3_7,
    /// See [`Self::V3_5`].
    #[value(skip)]
    V3_8,
    /// The last release line that can migrate, in its newest patch version.
    #[value(name = "3.9")]
    V3_9,
    /// Earlier lines of Kafka 4, with which the agent is tried.
    #[value(name = "4.0")]
    V4_0,
    /// See [`Self::V4_0`].
    #[value(name = "4.1")]
    V4_1,
    /// The one release whose transactions hang beside older brokers (KAFKA-20322).
    #[value(skip)]
    V4_2_0,
    /// See [`Self::V4_0`].
    #[value(name = "4.2")]
    V4_2,
    /// See [`Self::V4_0`].
    #[value(name = "4.3")]
    V4_3,
    /// The newest release line, which only supports KRaft.
    #[value(name = "4")]
    V4,
}

impl serde::Serialize for TestedRelease {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.version())
    }
}

/// A program of Kafka. The names of main classes differ between releases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum KafkaProgram {
    /// A broker, a controller, or both.
    Server,
    /// `kafka-storage`
    Storage,
    /// `kafka-dump-log`
    DumpLog,
    /// `kafka-topics`
    Topics,
    /// `kafka-configs`
    Configs,
    /// `kafka-acls`
    Acls,
    /// `kafka-delegation-tokens`
    DelegationTokens,
    /// `kafka-reassign-partitions`
    Reassign,
    /// `kafka-console-producer`
    ConsoleProducer,
    /// `kafka-console-consumer`
    ConsoleConsumer,
    /// `kafka-producer-perf-test`, which can use transactions
    ProducerPerformance,
    /// `kafka-verifiable-producer`, which prints a line for each message
    VerifiableProducer,
    /// `kafka-verifiable-consumer`, which also does
    VerifiableConsumer,
    /// Copies a topic in transactions. Kafka's own system tests use it.
    TransactionalMessageCopier,
    /// `kafka-get-offsets`
    GetOffsets,
    /// `kafka-consumer-groups`
    ConsumerGroups,
    /// `kafka-leader-election`
    LeaderElection,
    /// `kafka-transactions`
    Transactions,
    /// `kafka-jmx`
    Jmx,
    /// `kafka-features`
    Features,
    /// `kafka-metadata-quorum`
    Quorum,
    /// `kafka-cluster`, which unregisters brokers and controllers
    Cluster,
    /// Prints the documentation of topics' configs
    TopicConfigs,
    /// Prints the documentation of brokers' configs
    BrokerConfigs,
    /// Prints the documentation of the protocol
    Protocol,
}

impl TestedRelease {
    /// The release lines that can migrate, oldest first.
    pub const WITH_MIGRATION: [Self; 5] = [Self::V3_5, Self::V3_6, Self::V3_7, Self::V3_8, Self::V3_9];

    /// The release lines beside which brokers in KRaft mode need the agent.
    pub const WITH_AGENT: [Self; 6] = [Self::V2_8, Self::V3_0, Self::V3_1, Self::V3_2, Self::V3_3, Self::V3_4];

    /// Whether it is one of these.
    pub fn needs_agent(self) -> bool {
        Self::WITH_AGENT.contains(&self)
    }

    /// The release with this line, if its brokers can be taken over.
    ///
    /// # Errors
    /// The lines that can.
    pub fn parse_origin(line: &str) -> Result<Self, Failure> {
        let all = [&Self::WITH_AGENT[..], &Self::WITH_MIGRATION].concat();
        let lines: Vec<_> = all.iter().map(|release| release.line()).collect();
        all.into_iter()
            .find(|release| release.line() == line)
            .ok_or_else(|| Failure::failed(format!("only brokers of {} can migrate", lines.join(", "))))
    }

    /// The release line, for example `3.9`.
    pub fn line(self) -> &'static str {
        self.version().rsplit_once('.').map_or(self.version(), |(line, _)| line)
    }

    /// The exact version.
    pub const fn version(self) -> &'static str {
        match self {
            Self::V2_4 => "2.4.1",
            Self::V2_8 => "2.8.2",
            Self::V3_0 => "3.0.2",
            Self::V3_1 => "3.1.2",
            Self::V3_2 => "3.2.3",
            Self::V3_3 => "3.3.2",
            Self::V3_4 => "3.4.1",
            Self::V3_5 => "3.5.2",
            Self::V3_6 => "3.6.2",
            Self::V3_7 => "3.7.2",
            Self::V3_8 => "3.8.1",
            Self::V3_9 => "3.9.2",
            Self::V4_0 => "4.0.2",
            Self::V4_1 => "4.1.2",
            Self::V4_2_0 => "4.2.0",
            Self::V4_2 => "4.2.2",
            Self::V4_3 => "4.3.2",
            Self::V4 => "4.4.0",
        }
    }

    /// The artifacts to download with Maven: the server, the tools, and a logger, without which Kafka logs nothing. The
    /// log tool of 3.9 needs kafka-shell to read snapshots.
    pub(super) fn artifacts(self) -> Vec<MavenArtifact> {
        let version = self.version();
        let of_kafka = |name| MavenArtifact::new("org.apache.kafka", name, version);
        let mut artifacts = vec![of_kafka("kafka_2.13"), of_kafka("kafka-tools")];
        if self == Self::V3_9 {
            artifacts.push(of_kafka("kafka-shell"));
        }
        artifacts.push(MavenArtifact::new("org.slf4j", "slf4j-reload4j", "1.7.36"));
        if let Some(version) = self.missing_javassist() {
            artifacts.push(MavenArtifact::new("org.javassist", "javassist", version));
        }
        artifacts
    }

    /// The forwarding agent needs Javassist, which each of Apache's archives has. For these releases the artifacts above
    /// don't depend on it. The versions are those in each release's `LICENSE-binary`.
    const fn missing_javassist(self) -> Option<&'static str> {
        match self {
            Self::V3_0 | Self::V3_1 | Self::V3_2 | Self::V3_3 => Some("3.27.0-GA"),
            Self::V3_4 | Self::V3_5 => Some("3.29.2-GA"),
            _ => None,
        }
    }

    /// The program's main class in this release, or `None` if it does not exist there.
    pub const fn main_class(self, program: KafkaProgram) -> Option<&'static str> {
        use TestedRelease::*;
        Some(match (program, self) {
            (KafkaProgram::Server, _) => "kafka.Kafka",
            (KafkaProgram::Configs, V4_2_0) => "kafka.admin.ConfigCommand",
            (_, V4_2_0) => return V4.main_class(program),
            (KafkaProgram::Storage, V3_5 | V3_6 | V3_7 | V3_8 | V3_9 | V4) => "kafka.tools.StorageTool",
            (_, V2_8 | V3_0 | V3_1 | V3_2 | V3_3 | V3_4 | V3_5 | V3_6 | V3_7 | V3_8 | V4_0 | V4_1 | V4_2 | V4_3) => {
                return None;
            }
            (KafkaProgram::Jmx, V2_4) => "kafka.tools.JmxTool",
            (KafkaProgram::Jmx, V3_9 | V4) => "org.apache.kafka.tools.JmxTool",
            (KafkaProgram::Storage | KafkaProgram::Features | KafkaProgram::Quorum | KafkaProgram::Cluster, V2_4) => {
                return None;
            }
            (KafkaProgram::DumpLog, V2_4 | V3_9) => "kafka.tools.DumpLogSegments",
            (KafkaProgram::DumpLog, V4) => "org.apache.kafka.tools.DumpLogSegments",
            (KafkaProgram::Topics, V2_4) => "kafka.admin.TopicCommand",
            (KafkaProgram::Topics, V3_9 | V4) => "org.apache.kafka.tools.TopicCommand",
            (KafkaProgram::Configs, V2_4 | V3_9) => "kafka.admin.ConfigCommand",
            (KafkaProgram::Configs, V4) => "org.apache.kafka.tools.ConfigCommand",
            (KafkaProgram::Acls, V2_4 | V3_9) => "kafka.admin.AclCommand",
            (KafkaProgram::Acls, V4) => "org.apache.kafka.tools.AclCommand",
            (KafkaProgram::DelegationTokens, V2_4) => "kafka.admin.DelegationTokenCommand",
            (KafkaProgram::DelegationTokens, V3_9 | V4) => "org.apache.kafka.tools.DelegationTokenCommand",
            (KafkaProgram::Reassign, V2_4) => "kafka.admin.ReassignPartitionsCommand",
            (KafkaProgram::Reassign, V3_9 | V4) => "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
            (KafkaProgram::ConsoleProducer, V2_4 | V3_9) => "kafka.tools.ConsoleProducer",
            (KafkaProgram::ConsoleProducer, V4) => "org.apache.kafka.tools.ConsoleProducer",
            (KafkaProgram::ConsoleConsumer, V2_4) => "kafka.tools.ConsoleConsumer",
            (KafkaProgram::ConsoleConsumer, V3_9 | V4) => "org.apache.kafka.tools.consumer.ConsoleConsumer",
            (KafkaProgram::ProducerPerformance, _) => "org.apache.kafka.tools.ProducerPerformance",
            (KafkaProgram::VerifiableProducer, _) => "org.apache.kafka.tools.VerifiableProducer",
            (KafkaProgram::VerifiableConsumer, _) => "org.apache.kafka.tools.VerifiableConsumer",
            (KafkaProgram::TransactionalMessageCopier, _) => "org.apache.kafka.tools.TransactionalMessageCopier",
            (KafkaProgram::GetOffsets, V2_4) => "kafka.tools.GetOffsetShell",
            (KafkaProgram::GetOffsets, V3_9 | V4) => "org.apache.kafka.tools.GetOffsetShell",
            (KafkaProgram::ConsumerGroups, V2_4) => "kafka.admin.ConsumerGroupCommand",
            (KafkaProgram::ConsumerGroups, V3_9 | V4) => "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
            (KafkaProgram::LeaderElection, V2_4) => "kafka.admin.LeaderElectionCommand",
            (KafkaProgram::LeaderElection, V3_9 | V4) => "org.apache.kafka.tools.LeaderElectionCommand",
            (KafkaProgram::Transactions, V2_4) => return None,
            (KafkaProgram::Transactions, V3_9 | V4) => "org.apache.kafka.tools.TransactionsCommand",
            (KafkaProgram::Features, V3_9 | V4) => "org.apache.kafka.tools.FeatureCommand",
            (KafkaProgram::Quorum, V3_9 | V4) => "org.apache.kafka.tools.MetadataQuorumCommand",
            (KafkaProgram::Cluster, V3_9 | V4) => "org.apache.kafka.tools.ClusterTool",
            (KafkaProgram::TopicConfigs, V2_4) => "kafka.log.LogConfig",
            (KafkaProgram::TopicConfigs, V3_9 | V4) => "org.apache.kafka.storage.internals.log.LogConfig",
            (KafkaProgram::Protocol, _) => "org.apache.kafka.common.protocol.Protocol",
            (KafkaProgram::BrokerConfigs, _) => "kafka.server.KafkaConfig",
        })
    }
}

impl fmt::Display for TestedRelease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.version())
    }
}
