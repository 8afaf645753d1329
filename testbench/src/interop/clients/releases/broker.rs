//! A Kafka of one node with a listener for each login, and what it can tell about its clients.

use std::collections::BTreeMap;
use std::process::Stdio;

use cluster::{ScenarioRun, check_code, failed, reserve_port, topic_name, wait_until};
use diagnostics::{Failure, run_blocking};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{CreateTopicsRequest, FindCoordinatorRequest, GroupId, OffsetFetchRequest};
use kafka_protocol::protocol::StrBytes;
use testbed::kafka::compiler::{compile, compiler_artifact};
use testbed::kafka::{KafkaConnection, KafkaProgram, KafkaServer, Properties, ServerSpec, TestedRelease};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use zk_servers::{JAVA_QUICK_START, class_path, maven_jars};

use super::table::LOGINS;

const TOPIC: &str = "releases";
const CLUSTER_ID: &str = "ClientReleasesCluster0";

/// One certificate is the authority, the brokers' and the clients'.
pub(super) const CREATE_CERTIFICATE: &str = "openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=localhost \
    -addext subjectAltName=DNS:localhost,IP:127.0.0.1 -keyout key.pem -out certificate.pem && \
    openssl pkcs12 -export -in certificate.pem -inkey key.pem -passout pass:client-secret -out store.p12";

/// The long session keeps the broker from being fenced while a client's compiler takes the processors.
const SETTINGS: &str = r#"
process.roles=broker,controller
node.id=1
controller.listener.names=CONTROLLER
inter.broker.listener.name=OWN
listener.security.protocol.map=OWN:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN_NONE:PLAINTEXT,LOGIN_PLAIN:SASL_PLAINTEXT,LOGIN_SCRAM:SASL_PLAINTEXT,LOGIN_MTLS:SSL
listener.name.login_plain.sasl.enabled.mechanisms=PLAIN
listener.name.login_plain.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_client="client-secret";
listener.name.login_scram.sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.login_scram.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
ssl.client.auth=required
ssl.keystore.type=PKCS12
ssl.keystore.password=client-secret
ssl.truststore.type=PEM
num.network.threads=1
log.cleaner.enable=false
broker.session.timeout.ms=60000
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
"#;

pub(super) struct LoginBroker {
    pub(super) release: TestedRelease,
    /// The address of each login's listener.
    pub(super) addresses: BTreeMap<&'static str, String>,
    own_address: String,
    jmx_port: u16,
    _server: KafkaServer,
}

fn reserve_address() -> Result<String, Failure> {
    Ok(format!("127.0.0.1:{}", reserve_port()?))
}

impl LoginBroker {
    pub(super) async fn start(run: &ScenarioRun, release: TestedRelease) -> Result<Self, Failure> {
        let kafka = run.lab.install_kafka(release).await?;
        let name = format!("kafka-{release}");
        let own_address = reserve_address()?;
        let controller = reserve_address()?;
        let mut addresses = BTreeMap::new();
        let mut listeners = format!("OWN://{own_address}");
        for login in LOGINS {
            let address = reserve_address()?;
            listeners.push_str(&format!(",LOGIN_{}://{address}", login.to_uppercase()));
            addresses.insert(login, address);
        }
        let settings = Properties::parse(SETTINGS)
            .map_err(Failure::from_error)?
            .with("controller.quorum.voters", format!("1@{controller}"))
            .with("listeners", format!("{listeners},CONTROLLER://{controller}"))
            .with("advertised.listeners", listeners)
            .with("ssl.keystore.location", run.folder.join("store.p12").display())
            .with("ssl.truststore.location", run.folder.join("certificate.pem").display())
            .with("log.dirs", run.folder.join(&name).display());
        let file = run.folder.join(format!("{name}.properties"));
        settings.write(&file).map_err(Failure::unwritten(&file))?;
        let user = "SCRAM-SHA-512=[name=client,password=client-secret]";
        let format = ["format", "-t", CLUSTER_ID, "-c", &file.display().to_string(), "--add-scram", user];
        kafka.run(KafkaProgram::Storage, &format, "").await?;

        let jmx_port = reserve_port()?;
        let mut spec = ServerSpec::new(&kafka, name, &run.folder, settings);
        spec.java.push("-Djava.rmi.server.hostname=127.0.0.1".to_owned());
        for option in [&format!("port={jmx_port}"), "host=127.0.0.1", "authenticate=false", "ssl=false"] {
            spec.java.push(format!("-Dcom.sun.management.jmxremote.{option}"));
        }
        let broker = Self { release, addresses, own_address, jmx_port, _server: KafkaServer::start(spec).await? };
        broker.create_topics().await?;
        Ok(broker)
    }

    /// Creates the clients' topic, and has the broker create that of the offsets.
    async fn create_topics(&self) -> Result<(), Failure> {
        let mut connection = KafkaConnection::open(&self.own_address).await?;
        let topic =
            CreatableTopic::default().with_name(topic_name(TOPIC)).with_num_partitions(1).with_replication_factor(1);
        for created in connection.ask(&CreateTopicsRequest::default().with_topics(vec![topic]), 5).await?.topics {
            check_code(created.error_code)?;
        }
        connection.ask(&FindCoordinatorRequest::default().with_key(StrBytes::from_static_str(TOPIC)), 2).await?;
        wait_until("the broker coordinates groups", async || self.has_commit(TOPIC).await.is_ok()).await
    }

    /// Whether a group has committed an offset.
    pub(super) async fn has_commit(&self, group: &str) -> Result<bool, Failure> {
        let topic = OffsetFetchRequestTopic::default().with_name(topic_name(TOPIC)).with_partition_indexes(vec![0]);
        let group = GroupId(StrBytes::from_string(group.to_owned()));
        let request = OffsetFetchRequest::default().with_group_id(group).with_topics(Some(vec![topic]));
        let response = KafkaConnection::open(&self.own_address).await?.ask(&request, 5).await?;
        check_code(response.error_code)?;
        Ok(response.topics.iter().flat_map(|topic| &topic.partitions).any(|partition| partition.committed_offset > 0))
    }
}

/// One Java process that reads JMX for the whole scenario, because each start would cost seconds.
pub(super) struct SoftwareReader {
    questions: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
    _process: Child,
}

const NO_JMX: &str = "the broker's JMX can't be read";

impl SoftwareReader {
    pub(super) async fn start(run: &ScenarioRun) -> Result<Self, Failure> {
        let kafka = run.lab.install_kafka(TestedRelease::V3_9).await?;
        let mut command = Command::new(kafka.java());
        let shell = run.lab.shell().clone();
        let folder = run.folder.clone();
        let build = move || {
            let compiler = maven_jars("java-compiler", &[compiler_artifact()], &|line| shell.note(line));
            let jars = class_path(&compiler.map_err(Failure::from_error)?);
            let source = include_str!("../../../../client-releases/ConnectedSoftware.java");
            compile(kafka.java(), &jars, &[("ConnectedSoftware.java", source)], &folder)
        };
        command.args(JAVA_QUICK_START).arg("-cp").arg(run_blocking(NO_JMX, build).await?).arg("ConnectedSoftware");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().map_err(failed(NO_JMX))?;
        let questions = process.stdin.take().ok_or_else(|| Failure::failed(NO_JMX))?;
        let answers = process.stdout.take().ok_or_else(|| Failure::failed(NO_JMX))?;
        Ok(Self { questions, answers: BufReader::new(answers).lines(), _process: process })
    }

    /// The open connections by `NAME VERSION`. A client that has left is still listed, with none.
    pub(super) async fn count_connections(&mut self, broker: &LoginBroker) -> Result<BTreeMap<String, u32>, Failure> {
        self.questions.write_all(format!("{}\n", broker.jmx_port).as_bytes()).await.map_err(failed(NO_JMX))?;
        let answer = self.answers.next_line().await.map_err(failed(NO_JMX))?;
        let answer = answer.ok_or_else(|| Failure::failed(NO_JMX).why("its reader has ended"))?;
        let mut connections = BTreeMap::new();
        for entry in answer.split_terminator('\t') {
            let (count, software) = entry.split_once(' ').ok_or_else(|| Failure::failed(NO_JMX).why(entry))?;
            *connections.entry(software.to_owned()).or_default() += count.parse::<u32>().map_err(failed(NO_JMX))?;
        }
        Ok(connections)
    }
}
