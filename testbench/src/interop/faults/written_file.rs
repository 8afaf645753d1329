//! A secured cluster whose operator writes no file: `init` has to find everything that the controllers need.
//!
//! The controllers' "machines" are three addresses of this one.

use std::path::Path;
use std::process::Command;

use controller::failure::Failure;
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use serde_json::Value;

use crate::harness::{Cluster, CommandOutput, FIRST_CONTROLLER, Run, Setup, accepted, topic_name, until};
use crate::interop::controllers_login::openssl;
use crate::interop::lab::{failed, port};
use crate::kafka::{KafkaServer, Program, Properties, Release, ServerSpec};

const HOSTS: [&str; 3] = ["127.0.0.2", "127.0.0.3", "127.0.0.4"];
const PASSWORD: &str = "password-of-the-brokers";
const FILE: &str = "zk2kraft.toml";

/// The brokers log in with SCRAM, from a JAAS file.
pub(super) async fn run(run: &Run) -> Result<(), Failure> {
    let mut cluster = prepare(run, "SASL_PLAINTEXT").await?;
    cluster.start_brokers().await?;
    init(&mut cluster).await?;
    cross(cluster).await
}

/// The same over TLS, with PKCS12 stores, and an authority that has to sign the controllers' certificates.
pub(super) async fn run_with_tls(run: &Run) -> Result<(), Failure> {
    let mut cluster = prepare(run, "SASL_SSL").await?;
    let sign = |name: &str| {
        openssl(
            &run.folder,
            &format!("x509 -req -in {name}.csr -CA ca.pem -CAkey ca.key -copy_extensions copy -out {name}.crt"),
        )
    };
    openssl(&run.folder, "req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -keyout ca.key -out ca.pem")?;
    openssl(
        &run.folder,
        "req -newkey rsa:2048 -nodes -subj /CN=broker -addext subjectAltName=IP:127.0.0.1 -keyout broker.key -out broker.csr",
    )?;
    sign("broker")?;
    openssl(
        &run.folder,
        &format!(
            "pkcs12 -export -in broker.crt -inkey broker.key -certfile ca.pem -passout pass:{PASSWORD} -out keystore.p12"
        ),
    )?;
    run_shell(
        &run.folder,
        &format!("keytool -importcert -noprompt -file ca.pem -storepass {PASSWORD} -keystore truststore.p12"),
    )?;
    for (broker, store) in (0..cluster.brokers.len()).flat_map(|id| [(id, "keystore"), (id, "truststore")]) {
        let settings = &mut cluster.brokers[broker].settings;
        settings.set(&format!("ssl.{store}.type"), "PKCS12");
        settings.set(&format!("ssl.{store}.location"), run.folder.join(format!("{store}.p12")).display());
        settings.set(&format!("ssl.{store}.password"), PASSWORD);
    }
    cluster.start_brokers().await?;
    init(&mut cluster).await?;

    let render = cluster.operator.run(&["init", "--render", "machines"]).await?;
    let names_all = HOSTS.iter().all(|host| render.text.contains(&format!("secrets/{host}.csr")));
    run.check("nothing is rendered until the requests are signed", render.was_refused() && names_all, render);
    run_shell(&run.folder, &format!("cat broker.key broker.crt > secrets/{}.pem", HOSTS[0]))?;
    let preflight = cluster.operator.run(&["preflight"]).await?;
    run.check(
        "a certificate for another host is a blocker",
        preflight.text.contains("CONTROLLER_CERTIFICATE"),
        preflight,
    );
    HOSTS.iter().try_for_each(|host| sign(&format!("secrets/{host}")).map(drop))?;
    cross(cluster).await
}

/// Two brokers with ACLs and defaults of their own. The harness itself uses the listener without a login.
async fn prepare<'a>(run: &'a Run, protocol: &str) -> Result<Cluster<'a>, Failure> {
    let setup = Setup::brokers(2)
        .broker_setting(
            "listener.security.protocol.map",
            &format!("PLAINTEXT:PLAINTEXT,INTERNAL:{protocol},CLIENTS:{protocol}"),
        )
        .broker_setting("inter.broker.listener.name", "INTERNAL")
        .broker_setting("sasl.enabled.mechanisms", "SCRAM-SHA-512")
        .broker_setting("sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-512")
        .broker_setting("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
        .broker_setting("super.users", "User:kafka;User:ANONYMOUS")
        .broker_setting("num.partitions", "4")
        .broker_setting("default.replication.factor", "2");
    let mut cluster = Cluster::prepare(run, setup).await?;
    let jaas = run.folder.join("jaas.conf");
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule required";
    let login = format!("KafkaServer {{\n  {module}\n  username=\"kafka\" password=\"{PASSWORD}\";\n}};\n");
    std::fs::write(&jaas, login).map_err(Failure::unwritten(&jaas))?;
    for broker in &mut cluster.brokers {
        let listeners = format!("INTERNAL://127.0.0.1:{},CLIENTS://127.0.0.1:{}", port()?, port()?);
        broker.settings.set("listeners", format!("PLAINTEXT://{},{listeners}", broker.address));
        broker.java.push(format!("-Djava.security.auth.login.config={}", jaas.display()));
    }
    let user = format!(
        "--zookeeper {} --alter --entity-type users --entity-name kafka --add-config SCRAM-SHA-512=[password={PASSWORD}]",
        cluster.zookeeper.server.address()
    );
    let kafka = run.lab.kafka(Release::V3_9).await?;
    kafka
        .run(Program::Configs, &user.split(' ').collect::<Vec<_>>(), "")
        .await
        .map_err(failed("no user is created"))?;
    Ok(cluster)
}

fn run_shell(folder: &Path, script: &str) -> Result<(), Failure> {
    let failed = || Failure::failed(format!("`{script}` has failed"));
    let output = Command::new("sh")
        .args(["-c", script])
        .current_dir(folder)
        .output()
        .map_err(|error| failed().because(&error))?;
    output
        .status
        .success()
        .then_some(())
        .ok_or_else(|| failed().why(String::from_utf8_lossy(&output.stderr).into_owned()))
}

/// Replaces a text in `zk2kraft.toml`, and returns what the file had before.
fn edit_file(run: &Run, old: &str, new: &str) -> Result<String, Failure> {
    let path = run.folder.join(FILE);
    let text = std::fs::read_to_string(&path).map_err(Failure::unwritten(&path))?;
    std::fs::write(&path, text.replace(old, new)).map_err(Failure::unwritten(&path)).map(|()| text)
}

/// Runs `init`, adds the harness's listener, and moves the controllers' files and ports to where a test may have them.
async fn init(cluster: &mut Cluster<'_>) -> Result<(), Failure> {
    let run = cluster.run;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;
    let reach = cluster.operator.rely_on_migration_file()?;
    let (hosts, config) = (HOSTS.join(","), cluster.brokers[0].zookeeper_mode_file().display().to_string());
    let flags = [
        "--broker",
        "127.0.0.1",
        "--controllers",
        &hosts,
        "--kafka",
        "/opt/kafka",
        "--reach",
        &reach,
        "--broker-config",
        &config,
    ];
    cluster.operator.require(&[&["init"][..], &flags].concat()).await?;
    let text = edit_file(run, "first_port = 19090", &format!("first_port = {}", port()?))?;
    run.check("the file has no password", !text.contains("password"), format_args!("{} lines", text.lines().count()));
    run.check(
        "the listener without a login is not opened at the controllers unasked",
        !text.contains("\"PLAINTEXT\" ="),
        text.lines().find(|line| line.starts_with("listeners")).unwrap_or_default(),
    );
    edit_file(run, "listeners = {", "listeners = { \"PLAINTEXT\" = \"PLAINTEXT\",")?;
    edit_file(run, "/etc/zk2kraft", &run.folder.join("etc").display().to_string())?;
    edit_file(run, "/var/lib/zk2kraft", &run.folder.join("data").display().to_string()).map(drop)
}

fn last_object(output: &CommandOutput) -> Value {
    output.text.lines().rev().find_map(|line| serde_json::from_str(line).ok()).unwrap_or_default()
}

async fn cross(mut cluster: Cluster<'_>) -> Result<(), Failure> {
    let run = cluster.run;
    let preflight = cluster.operator.run(&["preflight"]).await?;
    run.check("`preflight` finds no blocker in what `init` has written", preflight.succeeded(), preflight);

    run.step("the controllers start from the rendered files");
    let rendered = last_object(&cluster.operator.require(&["init", "--render", "machines", "--json"]).await?);
    let commands = rendered["commands"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let copies: Vec<_> = commands.filter(|command| !command.contains("systemctl")).collect();
    run_shell(&run.folder, &format!("mkdir etc && {}", copies.join(" && ")))?;
    let ids = FIRST_CONTROLLER..FIRST_CONTROLLER + 3;
    let controllers = ids.clone().map(|id| cluster.operator.spawn(&["controller", &format!("etc/{id}.properties")]));
    let _controllers = controllers.collect::<Result<Vec<_>, _>>()?;
    until("a controller leads", async || cluster.leading_controller().await.is_some()).await?;

    edit_file(run, "cluster = \"", "cluster = \"other-")?;
    for verb in ["preflight", "go"] {
        let output = cluster.operator.run(&[verb]).await?;
        let is_refused = !output.succeeded()
            && output.text.contains("is for cluster other-")
            && cluster.is_governed_by_broker().await;
        run.check(&format!("`{verb}` refuses another cluster than the file's"), is_refused, output);
    }
    edit_file(run, "cluster = \"other-", "cluster = \"")?;

    cluster.operator.require(&["go"]).await?;
    cluster.wait_until_in_sync().await?;
    check_defaults(&cluster, "under-ours").await?;
    for id in 0..cluster.brokers.len() {
        cluster.move_to_kraft_mode(id, &[]).await?;
    }
    cluster.operator.require(&["finalize", "--yes"]).await?;
    cluster.operator.require(&["hand-over", "--to", "4.4"]).await?;

    run.step("Kafka's controllers start");
    let kafka = run.lab.kafka(Release::V4).await?;
    let kafkas = ids.map(|id| {
        let spec = ServerSpec::new(&kafka, format!("controller-{id}"), &run.folder, Properties::new());
        KafkaServer::start(ServerSpec { file: Some(run.folder.join(format!("data/{id}/kafka.properties"))), ..spec })
    });
    let _kafkas = futures::future::try_join_all(kafkas).await.map_err(failed("Kafka's controllers do not start"))?;
    check_defaults(&cluster, "under-kafkas").await?;

    run.step("the features are raised, and a broker is restarted again");
    cluster.raise_metadata_version().await?;
    cluster.brokers[1].stop().await?;
    let started = cluster.brokers[1].start_in_kraft_mode().await;
    run.check("it starts", started.is_ok(), started.err().map_or_else(|| "it does".to_owned(), |it| it.to_string()));
    cluster.check_works().await
}

/// Creates a topic, and leaves its partitions and replicas to the controller.
async fn check_defaults(cluster: &Cluster<'_>, name: &str) -> Result<(), Failure> {
    let topic =
        CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(-1).with_replication_factor(-1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    let mut replicas = Vec::new();
    until(&format!("{name} is created"), async || {
        // The brokers may not have found a new controller yet, and a request that has timed out may have been carried out.
        let answer = cluster.client.ask_controller(0, &request, 5).await;
        let answer = answer.and_then(|it| it.topics.iter().try_for_each(|topic| accepted(topic.error_code)));
        answer.err().into_iter().for_each(|reason| cluster.run.step(format_args!("creating {name}: {reason}")));
        let partitions = cluster.client.metadata(0).await.map(|it| it.partitions).unwrap_or_default();
        replicas = partitions.iter().filter(|it| it.topic == name).map(|it| it.replicas.len()).collect();
        !replicas.is_empty()
    })
    .await?;
    cluster.run.check(
        &format!("topic {name} gets the brokers' defaults"),
        replicas == [2; 4],
        format_args!("replicas: {replicas:?}"),
    );
    Ok(())
}
