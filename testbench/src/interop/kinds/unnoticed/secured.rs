//! Three brokers with ACLs, and with a listener for each of SCRAM, mTLS and Kerberos.

use cluster::{ClusterFixture as _, ClusterSetup, SASL_LISTENER, ScenarioRun, TestCluster, failed};
use diagnostics::Failure;
use kafka_protocol::messages::CreateAclsRequest;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_wire::client::{BrokerFiles, ChannelSecurity, IdentityFiles, SaslCredentials, SaslMechanism};
use kafka_wire::convert::text;
use metadata_core::image::ListenerEndpoint;
use metadata_core::secret::Secret;
use testbed::kafka::acl::{ALL, ALLOW, LITERAL, PREFIXED, READ, TOPIC};
use testbed::kafka::{KafkaProgram, Properties, TestedRelease, check_codes, loopback_endpoint};

use crate::interop::controllers_login::{ControllersLogin, run_openssl, sign_request};
use crate::interop::issuer::{TestKdc, WORKER};
use crate::interop::kinds::cluster_in_use::with_logins_between_brokers;
use crate::interop::kinds::control_plane::issue_keytabs;
use crate::interop::kinds::listed_nodes::ask_for_nodes;
use crate::interop::kinds::rights::PASSWORD;

pub(super) const MTLS_LISTENER: &str = "MTLS";
pub(super) const KERBEROS_LISTENER: &str = "KERBEROS";

/// The clients are no super users, and may only create topics with such names.
pub(super) const TOPIC_PREFIX: &str = "try-";

/// The user `scaler` may see the topic `orders`, but only from this address.
pub(super) const SCALERS_HOST: &str = "127.0.0.9";

/// Kafka's numbers of these protocols.
const SSL: i16 = 1;
const SASL_PLAINTEXT: i16 = 2;

/// A cluster on ZooKeeper. Its folder has `ca.pem`, `client.crt` and `client.key`.
pub(super) struct SecuredBrokers<'a> {
    pub(super) cluster: TestCluster<'a>,
    pub(super) kdc: TestKdc,
}

fn describe_cluster(run: &ScenarioRun, kdc: &TestKdc) -> Result<ClusterSetup, Failure> {
    let protocols = "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,MTLS:SSL,KERBEROS:SASL_PLAINTEXT";
    let mut settings = Properties::new()
        .with("listener.security.protocol.map", protocols)
        .with("listener.name.mtls.ssl.client.auth", "required")
        .with("listener.name.kerberos.sasl.enabled.mechanisms", "GSSAPI");
    ControllersLogin::set_up_tls(&run.folder)?.set_stores_at(MTLS_LISTENER, &mut settings);
    kdc.set_at("listener.name.kerberos.gssapi", &mut settings);
    Ok(with_logins_between_brokers(ClusterSetup::brokers(3).with_every_feature(run.from))
        .controllers(3)
        .listener(MTLS_LISTENER)
        .listener(KERBEROS_LISTENER)
        .java(&[kdc.java_option()])
        .broker_settings(&settings))
}

async fn add_users(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let run = cluster.run;
    let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout client.key";
    run_openssl(&run.folder, &format!("req {key} -subj /CN=client -addext subjectAltName=DNS:client -out client.csr"))?;
    sign_request(&run.folder, &run.folder.join("client.csr"))?;

    let tools = run.lab.install_kafka(TestedRelease::V3_9).await?;
    for user in [WORKER, "scaler"] {
        let words = format!(
            "--bootstrap-server {} --alter --entity-type users --entity-name {user} --add-config SCRAM-SHA-512=[password={PASSWORD}]",
            cluster.bootstrap()
        );
        let arguments = Vec::from_iter(words.split(' '));
        tools.run(KafkaProgram::Configs, &arguments, "").await.map_err(failed("a user can't be created"))?;
    }

    let rights = [
        ("User:worker", "*", ALL, PREFIXED, TOPIC_PREFIX),
        ("User:CN=client", "*", ALL, PREFIXED, TOPIC_PREFIX),
        ("User:scaler", SCALERS_HOST, READ, LITERAL, "orders"),
    ];
    let entries = rights.map(|(user, host, operation, pattern, topic)| {
        AclCreation::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text(topic))
            .with_resource_pattern_type(pattern)
            .with_principal(text(user))
            .with_host(text(host))
            .with_operation(operation)
            .with_permission_type(ALLOW)
    });
    let answer = cluster.client.ask(0, &CreateAclsRequest::default().with_creations(entries.into()), 2).await?;
    check_codes(answer.results.iter().map(|result| result.error_code)).map_err(failed("rights can't be granted"))
}

impl<'a> SecuredBrokers<'a> {
    pub(super) async fn start(run: &'a ScenarioRun) -> Result<Self, Failure> {
        let kdc = TestKdc::start(&run.lab.create_folder("kdc")?).await?;
        let cluster = TestCluster::start(run, describe_cluster(run, &kdc)?).await?;
        cluster.fill_topic("orders", &[&[0, 1, 2], &[1, 2, 0], &[2, 0, 1]], 10).await?;
        add_users(&cluster).await?;
        Ok(Self { cluster, kdc })
    }

    /// Types `init`, and does what it asks for.
    pub(super) async fn init(&self) -> Result<(), Failure> {
        self.cluster.init().await?;
        // The controllers need no certificates, because `init` gives a listener with mTLS no relay.
        issue_keytabs(&self.kdc, &self.cluster)
    }

    /// The ports that the clients need on ZooKeeper: the brokers' and the KDC's.
    pub(super) fn list_clients_ports(&self) -> Result<Vec<u16>, Failure> {
        let mut ports = vec![self.kdc.port];
        for listener in [SASL_LISTENER, MTLS_LISTENER, KERBEROS_LISTENER] {
            for address in self.cluster.bootstrap_at(listener).split(',') {
                ports.push(loopback_endpoint(address)?.port);
            }
        }
        Ok(ports)
    }

    /// Each listener, with its protocol and a client's login there.
    fn list_logins(&self) -> Result<[(&'static str, i16, ChannelSecurity); 4], Failure> {
        let folder = &self.cluster.run.folder;
        let password = Secret::new(PASSWORD);
        let scram = SaslCredentials { mechanism: SaslMechanism::ScramSha512, user: WORKER.to_owned(), password };
        let identity = IdentityFiles { certificate: folder.join("client.crt"), key: folder.join("client.key") };
        let files = BrokerFiles { authorities: folder.join("ca.pem"), identity: Some(identity), verify_host: true };
        let mtls = ChannelSecurity::default().with_tls(&files).map_err(failed("the certificate can't be used"))?;
        let kerberos = ChannelSecurity::default().with_kerberos(&self.kdc.login_of(WORKER), "kafka");
        Ok([
            ("PLAINTEXT", 0, ChannelSecurity::default()),
            (SASL_LISTENER, SASL_PLAINTEXT, ChannelSecurity::default().with_sasl(scram)),
            (MTLS_LISTENER, SSL, mtls),
            (KERBEROS_LISTENER, SASL_PLAINTEXT, kerberos.map_err(failed("the keytab can't be used"))?),
        ])
    }

    /// Asks every broker at every listener, once.
    pub(super) async fn check_only_brokers_are_shown(&self, stage: &str) -> Result<(), Failure> {
        let ids = self.cluster.broker_ids();
        let mut wrong = Vec::new();
        for (listener, security_protocol, security) in self.list_logins()? {
            for broker in &self.cluster.brokers {
                let address = broker.address_at(listener).unwrap_or_default();
                let endpoint = ListenerEndpoint { security_protocol, ..loopback_endpoint(&address)? };
                let answers = ask_for_nodes(&endpoint, &security).await;
                let are_brokers = answers.as_ref().is_ok_and(|answers| {
                    answers.iter().all(|answer| answer.ids == ids && ids.contains(&answer.controller))
                });
                if !are_brokers {
                    wrong.push(format!("broker {} at {listener}: {answers:?}", broker.id));
                }
            }
        }
        let promise = format!("{stage}: Metadata and DescribeCluster list and name only the brokers");
        self.cluster.run.check(&promise, wrong.is_empty(), format_args!("exceptions: {wrong:?}"));
        Ok(())
    }
}
