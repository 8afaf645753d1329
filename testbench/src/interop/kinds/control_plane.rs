//! Brokers that look for their controller at `control.plane.listener.name`.

use controller::failure::Failure;
use store_zk::testkit::ZooKeeperRelease;

use super::cluster_in_use::{BROKERS, ClusterInUse, usual_spec};
use crate::harness::{HOSTS, ScenarioRun};
use crate::interop::ClusterSpec;
use crate::interop::controllers_login::{ControllersLogin, run_openssl};
use crate::interop::issuer::TestKdc;
use crate::interop::lab::reserve_port;
use crate::kafka::Properties;

/// The listener has the name that the controllers' own usually has, as in Koperator.
async fn spec_with(run: &ScenarioRun, zookeeper: ZooKeeperRelease, protocol: &str) -> Result<ClusterSpec, Failure> {
    let mut spec = usual_spec(run, zookeeper).await?;
    spec.extra.set("control.plane.listener.name", "CONTROLLER");
    spec.extra.set(
        "listener.security.protocol.map",
        format!("PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:{protocol}"),
    );
    for id in 0..BROKERS {
        spec.own.insert(id, Properties::new().with("listeners", format!("CONTROLLER://localhost:{}", reserve_port()?)));
    }
    Ok(spec)
}

/// On ZooKeeper 3.5.
pub(super) async fn with_mtls(run: &ScenarioRun) -> Result<(), Failure> {
    let (mut spec, login) =
        (spec_with(run, ZooKeeperRelease::V3_5, "SSL").await?, ControllersLogin::set_up_tls(&run.folder)?);
    spec.extra.set("listener.name.controller.ssl.client.auth", "required");
    for (store, file) in [("keystore", login.own()), ("truststore", login.authorities())] {
        spec.extra.set(&format!("listener.name.controller.ssl.{store}.type"), "PEM");
        spec.extra.set(&format!("listener.name.controller.ssl.{store}.location"), file.unwrap_or_default().display());
    }
    let in_use = ClusterInUse::begin(run, spec, &[], &[]).await?;
    for host in HOSTS {
        let files = format!("-in secrets/{host}.csr -out secrets/{host}.crt");
        run_openssl(
            &run.folder,
            &format!("x509 -req {files} -CA ca.pem -CAkey ca.key -days 30 -copy_extensions copy"),
        )?;
    }
    let complete = in_use.machines.edit_file(r#""CONTROLLER" = "SSL", "#, "")?;
    let check = in_use.check().await?;
    run.check(
        "without a relay there `check` refuses",
        check.was_refused() && check.text.contains("CONTROL_PLANE_LISTENER"),
        "it does",
    );
    std::fs::write(run.folder.join("zk2kraft.toml"), complete).map_err(Failure::unwritten(&run.folder))?;
    in_use.finish().await
}

/// On ZooKeeper 3.6. Brokers have one mechanism for each other and for their controller, so the listener between them has no login.
pub(super) async fn with_kerberos(run: &ScenarioRun) -> Result<(), Failure> {
    let (mut spec, kdc) = (
        spec_with(run, ZooKeeperRelease::V3_6, "SASL_PLAINTEXT").await?,
        TestKdc::start(&run.lab.create_folder("kdc")?).await?,
    );
    spec.extra.set("inter.broker.listener.name", "PLAINTEXT");
    spec.extra.set("sasl.mechanism.inter.broker.protocol", "GSSAPI");
    spec.extra.set("listener.name.controller.sasl.enabled.mechanisms", "GSSAPI");
    kdc.set_at("listener.name.controller.gssapi", &mut spec.extra);
    let in_use = ClusterInUse::begin(run, spec, &[kdc.java_option()], &[]).await?;
    for host in HOSTS {
        kdc.add_server(host, &run.folder.join(format!("secrets/{host}.keytab")))?;
    }
    let realm = kdc.login_of("admin").krb5_conf.unwrap_or_default();
    in_use
        .machines
        .edit_file("\n[settings]", &format!("\n[settings]\n\"java.security.krb5.conf\" = \"{}\"", realm.display()))?;
    in_use.finish().await
}
