//! A client of an open ZooKeeper registers a broker, to get the operator's password, shell or terminal, or a visit to
//! its own machine.

use std::process::Command;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster};
use diagnostics::Failure;
use metadata_core::shell_command;
use serde_json::json;
use testbed::kafka::Properties;
use testbed::reserve_port;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use zk_session::{ZkAcl, ZkOp};

use crate::interop::controllers_login::run_openssl;

const ZNODE: &str = "/brokers/ids/77";
const PASSWORD: &str = "password-of-the-super-user";
/// The machine of broker 1, which is not the operator's, and answers as every broker does.
const INTRUDER: &str = "127.0.0.98";
const SASL_HANDSHAKE: [u8; 2] = [0, 17];

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    // With Kafka's default, the verbs need no file for the controllers.
    let setup = ClusterSetup::brokers(2)
        .broker_setting("log.index.size.max.bytes", "10485760")
        .broker_setting("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
        .broker_setting("super.users", "User:ANONYMOUS");
    let mut cluster = TestCluster::prepare(run, setup).await?;
    cluster.controllers.unset("log.index.size.max.bytes")?;
    cluster.brokers[1].settings.set("listeners", format!("PLAINTEXT://{INTRUDER}:{}", reserve_port()?));
    cluster.brokers[0].start().await?;
    cluster.fill_topic("orders", &[&[0]], 10).await?;
    ask_for_password(&cluster).await?;
    inject_commands(&cluster).await?;
    attract_operator(&mut cluster).await?;
    cluster.check_works().await
}

/// Registers the broker for as long as `work` takes. Each listener has a name, a protocol and a port.
pub(super) async fn run_while_registered(
    cluster: &TestCluster<'_>,
    listeners: &[(&str, &str, u16)],
    rack: Option<&str>,
    work: impl AsyncFnOnce() -> Result<(), Failure>,
) -> Result<(), Failure> {
    register(cluster, "127.0.0.1", listeners, rack).await?;
    work().await?;
    cluster.zookeeper.write(vec![ZkOp::delete(ZNODE, None)]).await
}

async fn register(
    cluster: &TestCluster<'_>,
    host: &str,
    listeners: &[(&str, &str, u16)],
    rack: Option<&str>,
) -> Result<(), Failure> {
    let endpoints: Vec<_> = listeners.iter().map(|(name, _, port)| format!("{name}://{host}:{port}")).collect();
    let protocols: serde_json::Map<_, _> =
        listeners.iter().map(|(name, protocol, _)| ((*name).to_owned(), json!(protocol))).collect();
    let registration = json!({
        "version": 5, "jmx_port": -1, "features": {}, "timestamp": "1", "rack": rack, "host": null, "port": -1,
        "endpoints": endpoints, "listener_security_protocol_map": protocols,
    });
    cluster.zookeeper.write(vec![ZkOp::create(ZNODE, registration.to_string(), ZkAcl::world_all())]).await
}

/// The verbs send passwords to a broker's machine, so a registration must not decide which that is.
async fn attract_operator(cluster: &mut TestCluster<'_>) -> Result<(), Failure> {
    const STRANGER: &str = "127.0.0.99";
    let run = cluster.run;
    register(cluster, STRANGER, &[("PLAINTEXT", "PLAINTEXT", reserve_port()?)], None).await?;
    cluster.brokers[1].start().await?;

    // Without a terminal the question ends as wrong usage, which `attempt` does not accept.
    let program = shell_command!("{}", run.lab.program());
    let init = run.run_shell(&format!("{program} {} 2>&1 </dev/null || true", cluster.init_words()))?;
    let has_waited = std::fs::remove_file(run.folder.join("zk2kraft.toml")).is_err() && init.contains(INTRUDER);
    let name = "`init` names a false broker that answers, and writes no file until that is confirmed";
    run.check(name, has_waited, init.lines().take(2).collect::<Vec<_>>().join("; "));

    cluster.init().await?;
    // The tool of the release gets the file that `check` has sent.
    let tool = cluster.release_folder().join("bin/kafka-storage.sh");
    let keep = format!("if grep -q roles=broker \"$3\"; then cat \"$3\" >> {}/sent; fi\nexec", run.folder.display());
    let script = std::fs::read_to_string(&tool).map_err(Failure::unwritten(&tool))?;
    std::fs::write(&tool, script.replace("exec", &keep)).map_err(Failure::unwritten(&tool))?;
    let folder = run.folder.display();
    let record = format!(
        "echo {{host}} >> {folder}/reached; if [ {{host}} = {INTRUDER} ]; then tee -a {folder}/received; else cat; fi | env"
    );
    cluster.edit_file("env HOST={host}", &record)?;
    // All machines are this one, so the path must lead to the secrets only for the operator's own process.
    let theirs = cluster.brokers[1].zookeeper_mode_file();
    let bait = Properties::read(&theirs)?
        .with("config.providers", "dir")
        .with("config.providers.dir.class", "org.apache.kafka.common.config.provider.DirectoryConfigProvider")
        .with("metadata.log.dir", "${dir:/proc/self/cwd/secrets:controllers.properties}");
    bait.write(&theirs).map_err(Failure::unwritten(&theirs))?;
    let check = cluster.attempt("check --rehearse=false").await?;
    let reached = run.run_shell("sort -u reached | xargs")?;
    let is_spared = reached.contains("127.0.0.1 ") && !reached.contains(STRANGER);
    run.check(
        "`check` reaches no machine that only a znode names",
        is_spared,
        format_args!("it reached {}", reached.trim()),
    );
    // The generated passwords are the only long rows of hexadecimal digits.
    let passwords = run.run_shell("grep -oE '[0-9a-f]{24,}' secrets/controllers.properties")?;
    let sent = run.run_shell("cat sent")?;
    let leaked = passwords.lines().filter(|password| sent.contains(password)).count();
    let is_private = reached.contains(INTRUDER) && sent.contains("sasl.jaas.config") && leaked == 0;
    run.check("`check` sends no password to a broker's machine", is_private, format_args!("it sent {leaked}"));
    let scripts = run.run_shell("cat received")?;
    let leaked = passwords.lines().filter(|password| scripts.contains(password)).count();
    let is_private = scripts.contains("list_metadata_log records-") && leaked == 0;
    run.check("a broker's file can't fetch the operator's secrets", is_private, format_args!("it got {leaked}"));
    let is_refused = check.was_refused_with("MACHINE_UNFIT:77") && check.mentions(ZNODE);
    run.check("that broker is a blocker", is_refused, check);
    // The last checks ask every broker at its usual address.
    let intruder = &mut cluster.brokers[1];
    intruder.stop().await?;
    intruder.settings.set("listeners", format!("PLAINTEXT://{}", intruder.address));
    intruder.start().await?;
    cluster.zookeeper.write(vec![ZkOp::delete(ZNODE, None)]).await
}

async fn ask_for_password(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let TestCluster { run, zookeeper, .. } = cluster;
    run_openssl(
        &run.folder,
        "req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=authority -keyout ca.key -out ca.pem",
    )?;
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let settings = Properties::new()
        .with("security.protocol", "SASL_SSL")
        .with("ssl.truststore.type", "PEM")
        .with("ssl.truststore.location", run.folder.join("ca.pem").display())
        .with("sasl.mechanism", "PLAIN")
        .with("sasl.jaas.config", format!(r#"{module} username="admin" password="{PASSWORD}";"#));
    let file = run.folder.join("client.properties");
    settings.write(&file).map_err(Failure::unwritten(&file))?;
    let flags = format!("--zookeeper={} --broker-client-config={}", zookeeper.server.address(), file.display());

    let port = reserve_port()?;
    let impostor = TcpListener::bind(("127.0.0.1", port)).await.map_err(|error| Failure::failed(error.to_string()))?;
    run_while_registered(cluster, &[("PLAINTEXT", "SASL_PLAINTEXT", port)], None, async || {
        let command = format!("check {flags}");
        let mut heard = Vec::new();
        let output = tokio::select! {
        output = cluster.attempt(&command) => output?,
        error = collect_logins(&impostor, &mut heard) => return Err(Failure::failed(error.to_string())),
        };
        let has_leaked = String::from_utf8_lossy(&heard).contains(PASSWORD);
        let seen = format!("the impostor got {} bytes; {output}", heard.len());
        run.check("`check` sends no password without TLS", !has_leaked, seen);
        Ok(())
    })
    .await
}

/// Agrees to every SASL handshake, and appends what follows to `heard`. Runs until the listener fails.
async fn collect_logins(listener: &TcpListener, heard: &mut Vec<u8>) -> std::io::Error {
    let converse = async |mut stream: TcpStream, heard: &mut Vec<u8>| loop {
        let mut request = vec![0; stream.read_u32().await?.clamp(8, 1 << 16) as usize];
        stream.read_exact(&mut request).await?;
        heard.extend(&request);
        if request[..2] != SASL_HANDSHAKE {
            return std::io::Result::Ok(());
        }
        stream.write_all(&[&[0, 0, 0, 17], &request[4..8], b"\0\0\0\0\0\x01\0\x05PLAIN"].concat()).await?;
    };
    loop {
        match listener.accept().await {
            // The client may give up at any point.
            Ok((stream, _)) => _ = converse(stream, heard).await,
            Err(error) => return error,
        }
    }
}

async fn inject_commands(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let TestCluster { run, zookeeper, .. } = cluster;
    // Names of listeners are turned into upper case, so the attack needs no command's name.
    let listener = "X>INJECTED;#";
    let rack = "\x1b[2K\n       $ forged";
    let listeners = [("PLAINTEXT", "PLAINTEXT", reserve_port()?), (listener, "PLAINTEXT", reserve_port()?)];
    let file = run.folder.join("controllers.properties");
    Properties::new()
        .with("inter.broker.listener.name", "PLAINTEXT")
        .write(&file)
        .map_err(Failure::unwritten(&file))?;
    let flags = format!("--zookeeper={} --zookeeper-config={}", zookeeper.server.address(), file.display());
    run_while_registered(cluster, &listeners, Some(rack), async || {
        let page = format!("--plan={}", run.folder.join("plan.html").display());
        let output = cluster.attempt(&format!("check {flags} {page} --rehearse=false --json")).await?;
        let object = output.object();
        let is_quoted = |name| output.mentions(name) || object.to_string().contains(name);
        let commands: Vec<_> = object["plan"]["steps"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|step| step["command"].as_str())
            .collect();
        let script = commands.join("\n");
        let script = format!("zk2kraft() {{ :; }}\n{script}");
        let ended = Command::new("sh").args(["-c", &script]).current_dir(&run.folder).status();
        let has_run = run.folder.join("INJECTED").exists();
        let is_harmless =
            is_quoted(listener) && !commands.is_empty() && ended.is_ok_and(|status| status.success()) && !has_run;
        let seen =
            format!("{} commands; the injected one has {}run", commands.len(), if has_run { "" } else { "not " });
        run.check("a listener's name is no shell syntax in the commands of the plan", is_harmless, seen);

        let is_forged = output.is_forged("$ forged");
        let is_escaped = !is_forged && is_quoted("forged");
        run.check("a rack can't control the terminal or forge a line", is_escaped, format_args!("forged: {is_forged}"));
        Ok(())
    })
    .await
}
