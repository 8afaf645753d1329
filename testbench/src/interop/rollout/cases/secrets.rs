//! Where the passwords of a cluster with SCRAM and without TLS go.

use cluster::ClusterFixture as _;
use cluster::lab::{DESK, FOLDER, RolloutSite, new_release};
use diagnostics::Failure;
use metadata_core::shell_command;

/// Writes every packet of its machine into a file.
const SNIFFER: &str = "import socket
wire, capture = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3)), open('/root/capture', 'wb', 0)
while True: capture.write(wire.recv(70000))";

/// Those that `init` has made, and the brokers' own.
pub(super) async fn list_passwords(site: &RolloutSite<'_>) -> Result<Vec<String>, Failure> {
    let made =
        site.run_on(DESK, &format!("grep -o '[0-9a-f]\\{{48\\}}' {FOLDER}/secrets/controllers.properties")).await?;
    Ok(made.lines().chain(["kafka-secret"]).map(str::to_owned).collect())
}

/// Those of them that are in a file on a machine.
async fn find_passwords(site: &RolloutSite<'_>, host: &str, path: &str) -> Result<usize, Failure> {
    let mut count = 0;
    for password in list_passwords(site).await? {
        count += usize::from(site.run_on(host, &shell_command!("grep -qaF {} {}", password, path)).await.is_ok());
    }
    Ok(count)
}

/// X6. Kafka's tool notes who runs it, and the file that it is given.
pub(super) async fn watch_trials(site: &RolloutSite<'_>) -> Result<(), Failure> {
    const NOTES: &str = "/run/lock/trials";
    let tool = format!("{}/bin/kafka-storage.sh", new_release());
    let watch = format!(
        r#"install -m 666 /dev/null {NOTES}; cp -p {tool} /root/tool
           sed -i '2i {{ echo "user $(id -un 2>/dev/null)"; cat "$3"; }} >>{NOTES}' {tool}"#
    );
    site.run_on("broker1", &watch).await?;
    site.init().await?;
    site.require("check").await?;
    site.run_on("broker1", &format!("cp -p /root/tool {tool}")).await?;

    let seen = site.run_on("broker1", &format!("grep '^user \\|^process.roles' {NOTES} | sort -u")).await?;
    let has_both = seen.contains("=broker") && seen.contains("=controller");
    let is_unshared = !seen.contains("nobody") && !seen.contains("root");
    site.run.check("both files were tried, by no shared user", has_both && is_unshared, seen.escape_debug());
    let count = find_passwords(site, "broker1", NOTES).await?;
    site.run.check("no trial had a password", count == 0, count);
    Ok(())
}

/// X5. The operator takes TLS away from the controllers' listener.
pub(super) async fn remove_tls(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.init().await?;
    site.run_on(DESK, &format!("sed -i 's/^protocol = .*/protocol = \"SASL_PLAINTEXT\"/' {FOLDER}/zk2kraft.toml"))
        .await?;
    site.cluster.is_migrating.set(false);
    site.check_refusal("check", "PASSWORD_IN_CLEAR").await?;
    site.require("check --accept PASSWORD_IN_CLEAR:CONTROLLER").await.map(drop)
}

/// X5. After the end a broker and a controller are restarted, so that both log in again.
pub(super) async fn capture_logins(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.migrate("").await?;
    site.run_on(
        "broker1",
        &format!("cat >sniffer.py <<'END'\n{SNIFFER}\nEND\nsystemd-run --unit sniffer python3 /root/sniffer.py"),
    )
    .await?;
    site.broker(1).restart().await?;
    site.run_on("broker1", "cd /etc/systemd/system; systemctl restart kafka-controller-*.service").await?;
    site.check_has_controller().await;
    site.run_on("broker1", "systemctl stop sniffer").await?;

    let has_logins = site.run_on("broker1", "grep -qa SCRAM-SHA-512 /root/capture").await.is_ok();
    let count = find_passwords(site, "broker1", "/root/capture").await?;
    site.run.check(
        "the capture has logins, and no password",
        has_logins && count == 0,
        format_args!("{has_logins}, {count}"),
    );
    Ok(())
}
