//! MIT's KDC, with a realm of its own in a folder.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use cluster::TestCluster;
use diagnostics::Failure;
use kafka_config::controller_config::keys::CLIENT_PREFIX;
use kafka_config::jaas::KERBEROS_MODULE;
use kafka_wire::kerberos::KeytabLogin;
use local_process::ChildProcess;
use testbed::kafka::Properties;
use testbed::reserve_port;

use super::{ADMIN, GUEST, IMPOSTOR, WORKER};

const REALM: &str = "EXAMPLE.TEST";

/// The servers are the super user only by these rules, and the impostor has no name by them.
const RULES: &str = "RULE:[2:$1@$0](kafka@EXAMPLE\\.TEST)s/.*/admin/,RULE:[1:$1]/L";

const STARTED_WITHIN: Duration = Duration::from_secs(30);

pub(in crate::interop) struct TestKdc {
    pub(in crate::interop) port: u16,
    folder: PathBuf,
    _process: ChildProcess,
}

fn principal(user: &str) -> String {
    match user {
        ADMIN => format!("kafka/localhost@{REALM}"),
        IMPOSTOR => format!("{ADMIN}/elsewhere@{REALM}"),
        user => format!("{}@{REALM}", user.to_uppercase()),
    }
}

fn configure(command: &mut Command, folder: &Path) {
    let config = folder.join("krb5.conf");
    let path = format!("{}:/usr/sbin", std::env::var("PATH").unwrap_or_default());
    command.env("KRB5_CONFIG", &config).env("KRB5_KDC_PROFILE", &config).env("PATH", &path);
    command.current_dir(folder).stdin(Stdio::null()).stdout(Stdio::null());
}

fn failed() -> Failure {
    Failure::failed("no KDC can be started").next("on Debian: apt-get install krb5-kdc krb5-admin-server")
}

/// Runs one of MIT's tools on the realm in this folder.
fn administer(folder: &Path, program: &str, line: &str) -> Result<(), Failure> {
    let mut command = Command::new(program);
    configure(&mut command, folder);
    let output = command.args(line.split(' ')).output().map_err(|error| failed().why(format!("{program}: {error}")))?;
    if output.status.success() {
        Ok(())
    } else {
        Err(failed().why(String::from_utf8_lossy(&output.stderr).into_owned()))
    }
}

impl TestKdc {
    /// Creates the realm and a keytab for each user. Tickets for the servers last two minutes, so a run needs new ones.
    pub(in crate::interop) async fn start(folder: &Path) -> Result<Self, Failure> {
        Self::start_with(folder, Duration::from_secs(120), Duration::from_secs(300)).await
    }

    /// The same, with another lifetime of these tickets, and another `clockskew`, for which they are still accepted
    /// afterwards.
    pub(in crate::interop) async fn start_with(
        folder: &Path,
        lifetime: Duration,
        skew: Duration,
    ) -> Result<Self, Failure> {
        let port = reserve_port()?;
        let config = folder.join("krb5.conf");
        let at = folder.display();
        let skew = skew.as_secs();
        let text = format!(
            "[libdefaults]\ndefault_realm = {REALM}\nudp_preference_limit = 1\nclockskew = {skew}\n\
             [realms]\n{REALM} = {{\nkdc = 127.0.0.1:{port}\n\
             kdc_listen = 127.0.0.1:{port}\nkdc_tcp_listen = 127.0.0.1:{port}\ndatabase_name = {at}/principals\n\
             key_stash_file = {at}/stash\n}}\n[logging]\ndefault = FILE:{at}/kdc.log\n"
        );
        std::fs::write(&config, text).map_err(Failure::unwritten(&config))?;
        let run = |program, line: &str| administer(folder, program, line);
        run("kdb5_util", "create -s -P protects-nothing")?;
        for user in [ADMIN, WORKER, GUEST, IMPOSTOR] {
            run("kadmin.local", &format!("addprinc -randkey +requires_preauth {}", principal(user)))?;
            run("kadmin.local", &format!("ktadd -k {user}.keytab {}", principal(user)))?;
        }
        run("kadmin.local", &format!("modprinc -maxlife {}s {}", lifetime.as_secs(), principal(ADMIN)))?;
        let process = ChildProcess::spawn("krb5kdc", &["-n".to_owned()], |command| configure(command, folder))
            .map_err(|error| failed().because(&error))?;
        let listening = async {
            while tokio::net::TcpStream::connect(("127.0.0.1", port)).await.is_err() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(STARTED_WITHIN, listening).await.map_err(|_| failed().why("krb5kdc does not listen"))?;
        Ok(Self { port, folder: folder.to_owned(), _process: process })
    }

    pub(in crate::interop) fn java_option(&self) -> String {
        format!("-Djava.security.krb5.conf={}", self.folder.join("krb5.conf").display())
    }

    /// Writes the keytab of a further server, which is the super user too.
    pub(in crate::interop) fn add_server(&self, host: &str, keytab: &Path) -> Result<(), Failure> {
        let principal = format!("kafka/{host}@{REALM}");
        administer(&self.folder, "kadmin.local", &format!("addprinc -randkey +requires_preauth {principal}"))?;
        administer(&self.folder, "kadmin.local", &format!("ktadd -k {} {principal}", keytab.display()))
    }

    /// Tells the controllers of a cluster, after `init`, where the realm is described.
    pub(in crate::interop) fn name_realm_in(&self, cluster: &TestCluster<'_>) -> Result<(), Failure> {
        let path = self.folder.join("krb5.conf");
        let line = |prefix| format!("\n\"{prefix}java.security.krb5.conf\" = \"{}\"", path.display());
        cluster.edit_file("\n[settings]", &format!("\n[settings]{}{}", line(""), line(CLIENT_PREFIX))).map(drop)
    }

    /// The keytab of a user, for a client that is not Java's.
    pub(in crate::interop) fn login_of(&self, user: &str) -> KeytabLogin {
        let [keytab, config] = [&format!("{user}.keytab"), "krb5.conf"].map(|name| self.folder.join(name));
        KeytabLogin { principal: principal(user), keytab, krb5_conf: Some(config) }
    }

    fn set_login(&self, key: &str, user: &str, properties: &mut Properties) {
        let at = self.folder.display();
        let principal = principal(user);
        let options = format!("useKeyTab=true storeKey=true keyTab=\"{at}/{user}.keytab\" principal=\"{principal}\"");
        properties.set(key, format!("{KERBEROS_MODULE} required {options};"));
        properties.set("sasl.kerberos.service.name", "kafka");
        properties.set("java.security.krb5.conf", format!("{at}/krb5.conf"));
    }

    pub(in crate::interop) fn client(&self, user: &str) -> Properties {
        let mut properties = Properties::new();
        self.set_login("sasl.jaas.config", user, &mut properties);
        properties
    }

    pub(in crate::interop) fn set_at(&self, prefix: &str, properties: &mut Properties) {
        self.set_login(&format!("{prefix}.sasl.jaas.config"), ADMIN, properties);
        properties.set("sasl.kerberos.principal.to.local.rules", RULES);
    }
}
