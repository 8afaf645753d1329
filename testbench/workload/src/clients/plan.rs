//! The clients, and how each is started. Pure.
//!
//! All of them are patient: their timeouts are longer than any pause of a migration, so they only give up what was
//! refused. They look for new leaders quickly, and retry quickly, so that the pauses are caused by the cluster and not
//! by them.

use std::path::{Path, PathBuf};

use testbed::kafka::{KafkaInstallation, KafkaProgram, Properties};
use zk_session::config::ZkCredentials;

use super::ledger::{EventSource, WorkloadTopic};

/// How long a producer tries to send a message before it gives up.
const PATIENCE_MS: u64 = 1_800_000;

/// A transaction whose client has gone is aborted after this time at the latest. Readers of committed messages wait for
/// this.
const TRANSACTION_TIMEOUT_MS: u64 = 30_000;

/// A consumer that is silent for this time loses its partitions.
const SESSION_TIMEOUT_MS: u64 = 20_000;

/// Number of keys that the producers use in turn. With up to six partitions, each gets at least one of twelve messages,
/// so a partition that is stuck is noticed soon. With more partitions, some may get none.
const KEYS: u32 = 12;

/// The number of messages per second at which each of six partitions gets at least one a second. Each message causes several
/// requests, so 100 a second would keep a core busy.
pub const LIGHT_RATE: u32 = KEYS;

/// Largest Java heap of a client.
const HEAP: &str = "-Xmx128m";

/// The cluster, the user and the amount of work for the clients.
#[derive(Debug, Clone)]
pub struct WorkloadPlan {
    /// The release of the client programs.
    pub kafka: KafkaInstallation,
    /// An existing folder for their settings and their output.
    pub folder: PathBuf,
    /// The addresses of listeners with SCRAM, for all clients but one.
    pub sasl_bootstrap: String,
    /// The addresses of listeners without authentication, whose clients are super users. They are for the tools, and
    /// for the copier, which accepts no settings.
    pub plain_bootstrap: String,
    /// A user with a SCRAM-SHA-512 password.
    pub user: ZkCredentials,
    /// The SASL settings with which that user authenticates, if not with the password.
    pub issued: Option<Properties>,
    /// The topics' common name, which is also the prefix of all groups and transactional ids.
    pub topics: String,
    /// Number of messages per second from the producer of the plain topic.
    pub messages_per_second: u32,
    /// Number of messages that a round copies in transactions.
    pub messages_per_round: u32,
    /// Maximum number of messages in a transaction.
    pub transaction_size: u32,
}

/// The specification of a client. Its settings contain a password, so there is no `Debug`.
pub(super) struct ClientSpec {
    pub(super) name: String,
    pub(super) source: EventSource,
    pub(super) program: KafkaProgram,
    pub(super) arguments: Vec<String>,
    /// The client's settings, and the option for their file.
    pub(super) settings: Option<(&'static str, Properties)>,
}

/// How a consumer behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConsumerBehaviour {
    /// It is a static member of its group, and commits after each batch.
    Static,
    /// It is a dynamic member, and commits periodically.
    Dynamic,
}

impl WorkloadPlan {
    /// The name of a topic.
    pub fn topic(&self, topic: WorkloadTopic) -> String {
        let word = match topic {
            WorkloadTopic::Plain => "plain",
            WorkloadTopic::Input => "input",
            WorkloadTopic::Output => "output",
        };
        format!("{}-{word}", self.topics)
    }

    /// The group that reads the plain topic.
    pub(crate) fn group(&self) -> String {
        format!("{}-group", self.topics)
    }

    /// The group in which the copiers store their position.
    pub(crate) fn copiers_group(&self) -> String {
        format!("{}-copiers", self.topics)
    }

    /// The group of the last reader of a topic.
    pub(super) fn strict_group(&self, topic: WorkloadTopic) -> String {
        format!("{}-strict", self.topic(topic))
    }

    /// The Java options of a client.
    pub(super) fn java(&self) -> [String; 2] {
        [HEAP.to_owned(), format!("-Dlog4j.configuration=file:{}", self.logging_file().display())]
    }

    /// The configuration file for Java's logger.
    pub(super) fn logging_file(&self) -> PathBuf {
        self.folder.join("clients.log4j")
    }

    /// The settings with which the user authenticates.
    pub fn login(&self) -> Properties {
        let quoted = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"");
        let user = quoted(&self.user.user);
        let password = quoted(self.user.password.expose());
        let module = "org.apache.kafka.common.security.scram.ScramLoginModule required";
        let scram = Properties::new()
            .with("sasl.mechanism", "SCRAM-SHA-512")
            .with("sasl.jaas.config", format!("{module} username=\"{user}\" password=\"{password}\";"));
        self.issued.clone().unwrap_or(scram).with("security.protocol", "SASL_PLAINTEXT")
    }

    /// The settings of every client that authenticates.
    fn client(&self) -> Properties {
        self.login()
            .with("request.timeout.ms", 10_000)
            .with("socket.connection.setup.timeout.ms", 5_000)
            .with("reconnect.backoff.ms", 50)
            .with("reconnect.backoff.max.ms", 1_000)
            .with("retry.backoff.ms", 50)
            .with("retry.backoff.max.ms", 1_000)
            .with("metadata.max.age.ms", 5_000)
            // If none of the known brokers answers, the client uses the initial addresses again.
            .with("metadata.recovery.strategy", "rebootstrap")
    }

    fn at_sasl(&self, topic: WorkloadTopic) -> Vec<String> {
        ["--bootstrap-server", &self.sasl_bootstrap, "--topic", &self.topic(topic)].map(str::to_owned).to_vec()
    }

    /// A producer with messages of `run`. It sends them at this rate, or as fast as possible.
    fn producing(
        &self,
        name: String,
        source: EventSource,
        topic: WorkloadTopic,
        run: u32,
        rate: Option<u32>,
    ) -> ClientSpec {
        let settings = self
            .client()
            .with("acks", "all")
            .with("enable.idempotence", true)
            // The tool itself does not set the number of retries.
            .with("retries", i32::MAX)
            .with("delivery.timeout.ms", PATIENCE_MS)
            .with("max.block.ms", PATIENCE_MS)
            .with("linger.ms", 5);
        let mut arguments = self.at_sasl(topic);
        let rate = match rate {
            Some(rate) => rate.to_string(),
            None => "-1".to_owned(),
        };
        let run = run.to_string();
        let keys = KEYS.to_string();
        let options = ["--acks", "-1", "--throughput", &rate, "--value-prefix", &run, "--repeating-keys", &keys];
        arguments.extend(options.map(str::to_owned));
        let settings = Some(("--producer.config", settings));
        ClientSpec { name, source, program: KafkaProgram::VerifiableProducer, arguments, settings }
    }

    /// The producer of the plain topic, which continues until it is stopped.
    pub(super) fn producer(&self) -> ClientSpec {
        let rate = Some(self.messages_per_second);
        self.producing("producer".to_owned(), EventSource::Producer, WorkloadTopic::Plain, 0, rate)
    }

    /// The producer of a round's input, which ends once everything is acknowledged.
    pub(super) fn feeder(&self, run: u32) -> ClientSpec {
        let mut feeder = self.producing("feeder".to_owned(), EventSource::Feeder, WorkloadTopic::Input, run, None);
        feeder.arguments.extend(["--max-messages".to_owned(), self.messages_per_round.to_string()]);
        feeder
    }

    fn consuming(
        &self,
        name: String,
        source: EventSource,
        topic: WorkloadTopic,
        group: &str,
        member: ConsumerBehaviour,
    ) -> ClientSpec {
        let settings = self
            .client()
            .with("isolation.level", "read_committed")
            .with("auto.commit.interval.ms", 1_000)
            // A commit that finds no coordinator must not prevent it from reading for long.
            .with("default.api.timeout.ms", 20_000);
        let mut arguments = self.at_sasl(topic);
        let session = SESSION_TIMEOUT_MS.to_string();
        let options = ["--group-id", group, "--verbose", "--reset-policy", "earliest", "--session-timeout", &session];
        arguments.extend(options.map(str::to_owned));
        match member {
            ConsumerBehaviour::Static => {
                arguments.extend(["--group-instance-id".to_owned(), format!("{group}-{name}")])
            }
            ConsumerBehaviour::Dynamic => arguments.push("--enable-autocommit".to_owned()),
        }
        let settings = Some(("--consumer.config", settings));
        ClientSpec { name, source, program: KafkaProgram::VerifiableConsumer, arguments, settings }
    }

    /// The members of the group: a static one that commits each batch, and a dynamic one that commits periodically.
    pub(super) fn members(&self) -> [ClientSpec; 2] {
        [("member-static", ConsumerBehaviour::Static), ("member-dynamic", ConsumerBehaviour::Dynamic)].map(
            |(name, member)| {
                self.consuming(name.to_owned(), EventSource::Member, WorkloadTopic::Plain, &self.group(), member)
            },
        )
    }

    /// The client that reads committed messages from the output.
    pub(super) fn output_reader(&self) -> ClientSpec {
        let group = format!("{}-reader", self.topic(WorkloadTopic::Output));
        self.consuming(
            "output-reader".to_owned(),
            EventSource::OutputReader,
            WorkloadTopic::Output,
            &group,
            ConsumerBehaviour::Static,
        )
    }

    /// The client that reads a topic from the beginning after all others have ended. It commits its position, which
    /// also includes the end markers of transactions.
    pub(super) fn strict(&self, topic: WorkloadTopic) -> ClientSpec {
        let name = format!("strict-{}", self.topic(topic));
        let group = self.strict_group(topic);
        self.consuming(name, EventSource::Strict(topic), topic, &group, ConsumerBehaviour::Dynamic)
    }

    /// The client that copies the input, up to its current end, in transactions. It aborts one of three.
    pub(super) fn copier(&self) -> ClientSpec {
        let size = self.transaction_size.to_string();
        let timeout = TRANSACTION_TIMEOUT_MS.to_string();
        let input = self.topic(WorkloadTopic::Input);
        let output = self.topic(WorkloadTopic::Output);
        let group = self.copiers_group();
        let id = format!("{}-copier", self.topics);
        let arguments = [
            "--broker-list",
            &self.plain_bootstrap,
            "--input-topic",
            &input,
            // The option is required, but has no effect with a group.
            "--input-partition",
            "0",
            "--output-topic",
            &output,
            "--consumer-group",
            &group,
            "--transactional-id",
            &id,
            "--transaction-size",
            &size,
            "--transaction-timeout",
            &timeout,
            "--group-mode",
            "--use-group-metadata",
            "--enable-random-aborts",
        ];
        let arguments = arguments.map(str::to_owned).to_vec();
        let program = KafkaProgram::TransactionalMessageCopier;
        ClientSpec { name: "copier".to_owned(), source: EventSource::Copier, program, arguments, settings: None }
    }
}

impl ClientSpec {
    /// The path of a file that belongs to this client.
    pub(super) fn file(&self, folder: &Path, ending: &str) -> PathBuf {
        folder.join(format!("{}.{ending}", self.name))
    }
}

/// The settings of Java's logger: warnings go to stderr, next to the events on stdout.
pub(super) const LOGGING: &str = "log4j.rootLogger=WARN, err
log4j.appender.err=org.apache.log4j.ConsoleAppender
log4j.appender.err.target=System.err
log4j.appender.err.layout=org.apache.log4j.PatternLayout
log4j.appender.err.layout.ConversionPattern=[%d] %p %m (%c)%n
";
