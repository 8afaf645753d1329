//! Brokers that look for their controller at `control.plane.listener.name`.

use cluster::{ClusterSetup, HOSTS, ScenarioRun, TestCluster};
use diagnostics::Failure;
use testbed::kafka::Properties;

use super::cluster_in_use::ClusterInUse;
use crate::interop::controllers_login::{ControllersLogin, sign_request};
use crate::interop::issuer::TestKdc;

/// The listener has the name that the controllers' own usually has, as in Koperator.
fn add_listener(setup: ClusterSetup, protocol: &str) -> ClusterSetup {
    let protocols = format!("PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:{protocol}");
    setup
        .listener("CONTROLLER")
        .broker_setting("control.plane.listener.name", "CONTROLLER")
        .broker_setting("listener.security.protocol.map", &protocols)
}

pub(super) fn add_listener_with_mtls(run: &ScenarioRun, setup: ClusterSetup) -> Result<ClusterSetup, Failure> {
    let login = ControllersLogin::set_up_tls(&run.folder)?;
    let mut settings = Properties::new().with("listener.name.controller.ssl.client.auth", "required");
    login.set_stores_at("CONTROLLER", &mut settings);
    Ok(add_listener(setup, "SSL").broker_settings(&settings))
}

/// What the operator does after `init` for a listener with mTLS.
pub(super) fn sign_certificates(run: &ScenarioRun) -> Result<(), Failure> {
    for host in HOSTS {
        sign_request(&run.folder, &run.folder.join(format!("secrets/{host}.csr")))?;
    }
    Ok(())
}

/// Checks that the controllers must have a relay at the listener with mTLS.
pub(super) async fn check_relay_is_required(in_use: &ClusterInUse<'_>) -> Result<(), Failure> {
    let run = in_use.cluster.run;
    let complete = in_use.cluster.edit_file(r#""CONTROLLER" = "SSL", "#, "")?;
    let check = in_use.check().await?;
    run.check("without a relay there `check` refuses", check.was_refused_with("CONTROL_PLANE_LISTENER"), &check);
    std::fs::write(run.folder.join("zk2kraft.toml"), complete).map_err(Failure::unwritten(&run.folder))
}

/// Brokers have one mechanism for each other and for their controller, so the listener between them has no login.
pub(super) fn add_listener_with_kerberos(kdc: &TestKdc, setup: ClusterSetup) -> ClusterSetup {
    let mut settings = Properties::new()
        .with("inter.broker.listener.name", "PLAINTEXT")
        .with("sasl.mechanism.inter.broker.protocol", "GSSAPI")
        .with("listener.name.controller.sasl.enabled.mechanisms", "GSSAPI");
    kdc.set_at("listener.name.controller.gssapi", &mut settings);
    add_listener(setup, "SASL_PLAINTEXT").java(&[kdc.java_option()]).broker_settings(&settings)
}

/// What the operator does after `init` for a listener with Kerberos.
pub(super) fn issue_keytabs(kdc: &TestKdc, cluster: &TestCluster<'_>) -> Result<(), Failure> {
    for host in HOSTS {
        kdc.add_server(host, &cluster.run.folder.join(format!("secrets/{host}.keytab")))?;
    }
    kdc.name_realm_in(cluster)
}
