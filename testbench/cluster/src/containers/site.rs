//! The fixture on a StatefulSet of three brokers. The operator has rights in one namespace, which admits no pod with root.

use std::ops::Range;

use diagnostics::Failure;

use super::network::ClientPodNetwork;
use super::{ContainerLab, NEW_IMAGE};
use crate::command::ask_for_json;
use crate::{ClusterFixture, CommandOutput, RunningCommand, ScenarioRun, TrackingClient};

/// The beginning of every call of `kubectl`.
pub const KUBECTL: &str = "kubectl --namespace streaming";

/// The domain of the brokers' pods.
const DOMAIN: &str = "kafka.streaming.svc.cluster.local";

const CLIENT_LOGIN: &str = "security.protocol=SASL_SSL sasl.mechanism=PLAIN ssl.truststore.type=PEM ssl.truststore.location=/tmp/ca.pem \
    'sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"kafka\" password=\"kafka-secret\";'";

const SIGN_REQUESTS: &str = "for request in secrets/*.csr; do openssl x509 -req -in $request -CA ca.pem -CAkey ca.key -copy_extensions copy -out ${request%.csr}.crt; done";

/// Where a StatefulSet comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChartKind {
    /// `testbench/containers/chart`: Kafka 3.9, configured by variables, from Helm.
    Variables,
    /// `testbench/containers/secured.yaml`: Kafka 2.8 with SASL and TLS, configured by an init container.
    Secured,
    /// `testbench/containers/public-chart`: Kafka 3.9 with SASL and an exporter, from Helm, with the traits of public charts.
    Public,
}

impl ChartKind {
    /// The brokers, in the order of their pods.
    pub fn broker_ids(self) -> Range<i32> {
        if self == Self::Secured { 100..103 } else { 0..3 }
    }

    /// The command that prints its manifests.
    pub fn render_command(self) -> &'static str {
        if self == Self::Secured { "cat $FILES/secured.yaml" } else { "helm template kafka $FILES/chart" }
    }
}

/// A StatefulSet, ZooKeeper, and a pod `client` whose `/tmp/client.properties` has a login for Kafka's tools.
pub struct StatefulSetSite<'a> {
    /// The operator's shell.
    pub lab: ContainerLab<'a>,
    kind: ChartKind,
    client: TrackingClient,
}

impl<'a> StatefulSetSite<'a> {
    /// Starts the lab, and waits until all brokers serve.
    pub async fn start(run: &'a ScenarioRun, kind: ChartKind) -> Result<Self, Failure> {
        let lab = ContainerLab::start(run, "kubernetes").await?;
        lab.require(&format!("touch client.properties ca.pem; {KUBECTL} apply --filename $FILES/surroundings.yaml"))
            .await?;
        lab.require(&format!("{KUBECTL} wait --for condition=Ready --timeout 3m pod/zookeeper pod/client")).await?;
        if kind == ChartKind::Secured {
            lab.make_stores(&["kafka", &format!("*.{DOMAIN}")]).await?;
            lab.require(&format!("{KUBECTL} create secret generic stores --from-file stores")).await?;
            lab.require(&format!("printf '%s\\n' {CLIENT_LOGIN} >client.properties")).await?;
            lab.require(&format!("{KUBECTL} create --filename $FILES/secured.yaml")).await?;
        } else if kind == ChartKind::Public {
            lab.fetch_monitoring().await?;
            lab.require(&format!(
                "{KUBECTL} create configmap exporter --from-file exporter.jar --from-file exporter.yml"
            ))
            .await?;
            lab.require("helm --namespace streaming install kafka $FILES/public-chart").await?;
        } else {
            lab.require("helm --namespace streaming install kafka $FILES/chart").await?;
        }
        lab.require(&format!(
            "tar -c --mode 644 client.properties ca.pem | {KUBECTL} exec -i client -- tar -x -C /tmp"
        ))
        .await?;
        lab.require(&format!(
            "{KUBECTL} wait --for jsonpath={{.status.readyReplicas}}=3 --timeout 5m statefulset/kafka"
        ))
        .await?;
        let addresses = kind.broker_ids().zip(0..).map(|(id, pod)| (id, format!("kafka-{pod}.{DOMAIN}:9092")));
        let network = Box::new(ClientPodNetwork { path: lab.path.clone(), kind });
        let site = Self { lab, kind, client: TrackingClient::in_network(network, addresses.collect()) };
        site.wait_until_in_sync().await.map(|()| site)
    }
}

impl<'a> ClusterFixture<'a> for StatefulSetSite<'a> {
    fn run(&self) -> &'a ScenarioRun {
        self.lab.run
    }

    fn client(&self) -> &TrackingClient {
        &self.client
    }

    fn broker_ids(&self) -> Vec<i32> {
        self.kind.broker_ids().collect()
    }

    fn is_initialized(&self) -> bool {
        self.run().folder.join("zk2kraft.toml").exists()
    }

    async fn init(&self) -> Result<(), Failure> {
        self.require(&format!("init --statefulset streaming/kafka --image {NEW_IMAGE}")).await?;
        if self.kind == ChartKind::Secured {
            self.lab.require(SIGN_REQUESTS).await?;
        }
        Ok(())
    }

    fn spawn(&self, words: &str) -> Result<RunningCommand<'a>, Failure> {
        self.lab.spawn(&format!("zk2kraft {}", ask_for_json(words)))
    }

    async fn finish(&self, command: RunningCommand<'a>) -> Result<CommandOutput, Failure> {
        command.finish().await
    }
}
