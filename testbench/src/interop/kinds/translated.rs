//! Brokers and controllers behind a load balancer.

use cluster::{ClusterSetup, HOSTS, ScenarioRun, TestCluster};
use diagnostics::Failure;
use testbed::reserve_port;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::cluster_in_use::{ClusterInUse, plain_logins};
use super::rights::PlainLogins;

const BALANCER: &str = "127.0.0.20";

/// A port for each server, as a load balancer has for Kafka.
#[derive(Default)]
pub(super) struct LoadBalancer(JoinSet<()>);

impl LoadBalancer {
    /// Chooses a port on `host`, and returns that address with the one in front of it.
    async fn add(&mut self, host: &str) -> Result<(String, String), Failure> {
        let behind = format!("{host}:{}", reserve_port()?);
        let front = format!("{BALANCER}:{}", reserve_port()?);
        let listener = TcpListener::bind(&front)
            .await
            .map_err(|error| Failure::failed(format!("can't listen at {front}")).because(&error))?;
        let target = behind.clone();
        self.0.spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let target = target.clone();
                tokio::spawn(async move {
                    tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(target).await?).await
                });
            }
        });
        Ok((behind, front))
    }

    /// Starts a cluster whose brokers have a listener behind this load balancer, which the users then go to.
    pub(super) async fn start_cluster<'a>(
        &mut self,
        run: &'a ScenarioRun,
        setup: ClusterSetup,
    ) -> Result<ClusterInUse<'a>, Failure> {
        let protocols = "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,EXTERNAL:SASL_PLAINTEXT";
        let setup = setup
            .broker_setting("listener.security.protocol.map", protocols)
            .broker_setting("listener.name.external.sasl.enabled.mechanisms", "PLAIN")
            .broker_setting("listener.name.external.plain.sasl.jaas.config", &plain_logins());
        let mut cluster = TestCluster::prepare(run, setup).await?;
        let mut bootstrap = String::new();
        for settings in cluster.brokers.iter_mut().map(|broker| &mut broker.settings) {
            let (behind, front) = self.add("localhost").await?;
            let usual = settings.get("listeners").unwrap_or_default().to_owned();
            settings.set("listeners", format!("{usual},EXTERNAL://{behind}"));
            settings.set("advertised.listeners", format!("{usual},EXTERNAL://{front}"));
            bootstrap = front;
        }
        cluster.start_brokers().await?;
        let mut in_use = ClusterInUse::begin(cluster).await?;
        in_use.users = PlainLogins::at(&bootstrap);
        in_use.users.listed_host = Some(BALANCER);
        Ok(in_use)
    }

    /// Puts every listener of the controllers behind this load balancer, as `check` advises.
    pub(super) async fn add_controllers(&mut self, in_use: &ClusterInUse<'_>) -> Result<(), Failure> {
        let run = in_use.cluster.run;
        let check = in_use.check().await?;
        run.check("`check` notices the load balancer", check.has_finding("RELAY_UNTRANSLATED"), &check);
        let mut lines = String::new();
        for listener in ["EXTERNAL", "SASL_PLAINTEXT", "CONTROLLER"] {
            let mut addresses = Vec::new();
            for host in HOSTS {
                addresses.push(self.add(host).await?);
            }
            let (listen, advertise): (Vec<_>, Vec<_>) = addresses.into_iter().unzip();
            lines.push_str(&format!("{listener} = {{ listen = {listen:?}, advertise = {advertise:?} }}\n"));
        }
        in_use.cluster.edit_file("\n[brokers]", &format!("\n[controllers.addresses]\n{lines}[brokers]"))?;
        let check = in_use.check().await?;
        run.check("its advice ends the warning", !check.has_finding("RELAY_UNTRANSLATED"), &check);
        Ok(())
    }
}
