//! Brokers that look for their controller at `control.plane.listener.name`.

use cluster::{ClusterSetup, HOSTS, ScenarioRun, TestCluster};
use diagnostics::Failure;
use testbed::kafka::Properties;
use zk_servers::ZooKeeperRelease;

use super::cluster_in_use::{ClusterInUse, usual_setup};
use crate::interop::controllers_login::{ControllersLogin, sign_request};
use crate::interop::issuer::TestKdc;

/// The listener has the name that the controllers' own usually has, as in Koperator.
fn set_up_listener(run: &ScenarioRun, zookeeper: ZooKeeperRelease, protocol: &str) -> ClusterSetup {
    let protocols = format!("PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:{protocol}");
    usual_setup(run.from, zookeeper)
        .listener("CONTROLLER")
        .broker_setting("control.plane.listener.name", "CONTROLLER")
        .broker_setting("listener.security.protocol.map", &protocols)
}

/// On ZooKeeper 3.5.
pub(super) async fn with_mtls(run: &ScenarioRun) -> Result<(), Failure> {
    let login = ControllersLogin::set_up_tls(&run.folder)?;
    let mut settings = Properties::new().with("listener.name.controller.ssl.client.auth", "required");
    for (store, file) in [("keystore", login.own()), ("truststore", login.authorities())] {
        settings.set(&format!("listener.name.controller.ssl.{store}.type"), "PEM");
        settings.set(&format!("listener.name.controller.ssl.{store}.location"), file.unwrap_or_default().display());
    }
    let setup = set_up_listener(run, ZooKeeperRelease::V3_5, "SSL").broker_settings(&settings);
    let in_use = ClusterInUse::begin(TestCluster::start(run, setup).await?).await?;
    for host in HOSTS {
        sign_request(&run.folder, &run.folder.join(format!("secrets/{host}.csr")))?;
    }
    let complete = in_use.cluster.edit_file(r#""CONTROLLER" = "SSL", "#, "")?;
    let check = in_use.check().await?;
    run.check("without a relay there `check` refuses", check.was_refused_with("CONTROL_PLANE_LISTENER"), "it does");
    std::fs::write(run.folder.join("zk2kraft.toml"), complete).map_err(Failure::unwritten(&run.folder))?;
    in_use.finish().await
}

/// On ZooKeeper 3.6. Brokers have one mechanism for each other and for their controller, so the listener between them
/// has no login.
pub(super) async fn with_kerberos(run: &ScenarioRun) -> Result<(), Failure> {
    let kdc = TestKdc::start(&run.lab.create_folder("kdc")?).await?;
    let mut settings = Properties::new()
        .with("inter.broker.listener.name", "PLAINTEXT")
        .with("sasl.mechanism.inter.broker.protocol", "GSSAPI")
        .with("listener.name.controller.sasl.enabled.mechanisms", "GSSAPI");
    kdc.set_at("listener.name.controller.gssapi", &mut settings);
    let setup = set_up_listener(run, ZooKeeperRelease::V3_6, "SASL_PLAINTEXT").java(&[kdc.java_option()]);
    let in_use = ClusterInUse::begin(TestCluster::start(run, setup.broker_settings(&settings)).await?).await?;
    for host in HOSTS {
        kdc.add_server(host, &run.folder.join(format!("secrets/{host}.keytab")))?;
    }
    kdc.name_realm_in(&in_use.cluster)?;
    in_use.finish().await
}
