//! A secured cluster whose operator writes no file, and types only the five commands: `init` has to find everything
//! that the controllers need, and `migrate` has to go on from wherever it was killed.
//!
//! The controllers' "machines" are three addresses of this one.

use cluster::{
    ClusterFixture as _, ClusterSetup, HOSTS, MessageCode, ScenarioRun, TestCluster, failed, list_texts, wait_until,
};
use diagnostics::Failure;
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use metadata_core::id::NodeId;
use testbed::kafka::{KafkaProgram, TestedRelease, check_codes, topic_name};

use crate::interop::controllers_login::run_openssl;

const PASSWORD: &str = "password-of-the-brokers";

/// The brokers log in with SCRAM, from a JAAS file.
pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = prepare(run, "SASL_PLAINTEXT").await?;
    cluster.start_brokers().await?;
    init(&cluster).await?;
    cross(cluster, &[]).await
}

/// The same with a trial, a way back from half-way, and a `migrate` that is killed at every stage.
pub(super) async fn run_interrupted(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = prepare(run, "SASL_PLAINTEXT").await?;
    cluster.start_brokers().await?;
    init(&cluster).await?;
    cluster.migrate("--trial 1").await?;
    let stage = cluster.attempt("status --json").await?.object()["stage"].clone();
    let is_governed = cluster.is_governed_by_broker().await;
    run.check(
        "after a trial a broker is the controller, and ours wait again",
        is_governed && stage == "takeover",
        stage,
    );
    check_other_cluster_is_refused(&cluster).await?;

    run.step("one broker is migrated, and a rollback is killed twice");
    let file = cluster.brokers[0].zookeeper_mode_file();
    let before = std::fs::read(&file).map_err(Failure::unwritten(&file))?;
    cluster.migrate("--brokers 0").await?;
    check_defaults(&cluster, "under-ours").await?;
    for fatal in ["start_old_broker", "stop_controller"] {
        let ended = cluster.kill_at("rollback --yes", fatal).await?;
        run.check(
            &format!("`rollback` comes as far as {fatal}"),
            ended.is_none(),
            ended.map(|status| status.to_string()).unwrap_or_default(),
        );
    }
    cluster.roll_back().await?;
    let left: Vec<_> =
        ["etc", "data", "program", "new-files-0"].into_iter().filter(|name| run.folder.join(name).exists()).collect();
    let is_as_before = std::fs::read(&file).is_ok_and(|now| now == before) && cluster.is_governed_by_broker().await;
    run.check(
        "the cluster is as before, and nothing of ours is left",
        is_as_before && left.is_empty() && !cluster.controllers.has_ours(),
        format_args!("left: {left:?}"),
    );
    cluster.check_works().await?;
    cluster.take_broker_starts();
    let moments = [
        MessageCode::InstallingController.name(),
        "start_controller",
        MessageCode::TakingOver.name(),
        "stop_broker",
        "start_broker",
        MessageCode::FinalizationChecked.name(),
        MessageCode::HandingOver.name(),
        "start_kafka_controller",
        MessageCode::HandedOver.name(),
        MessageCode::ReportWritten.name(),
    ];
    cross(cluster, &moments).await
}

/// Why a controller has no log.
pub(super) enum DiskState {
    Lost,
    /// It comes back after the hand-over.
    Unmounted,
}

/// The same with a controller that loses its log after the finalization, and with Kafka's controllers that stop after
/// the hand-over.
pub(super) async fn run_without_log(run: &ScenarioRun, disk: DiskState) -> Result<(), Failure> {
    let mut cluster = prepare(run, "SASL_PLAINTEXT").await?;
    cluster.start_brokers().await?;
    init(&cluster).await?;
    cluster.migrate("--until finalize").await?;
    run.step("controller 3002 loses its log");
    cluster.controllers.kill_one(NodeId(3002));
    run.run_shell("mv data/3002 lost")?;
    let mut command = "migrate --until hand-over --yes".to_owned();
    let output = cluster.attempt(&command).await?;
    let is_untouched = !run.folder.join("data/3002").exists() && output.suggests("--lost-log 3002");
    run.check("the others hand over, and nothing takes the log's place", output.was_refused() && is_untouched, output);
    match disk {
        DiskState::Lost => command.push_str(" --lost-log 3002"),
        DiskState::Unmounted => _ = run.run_shell("rm -rf data/3002 && mv lost data/3002")?,
    }
    let output = cluster.attempt(&command).await?;
    run.check("with the advice it follows them", output.succeeded(), output);

    run.step("Kafka's controllers stop");
    cluster.controllers.kill();
    let status = cluster.attempt("status").await?;
    let warnings = list_texts(&status.object()["warning_codes"]);
    run.check(
        "`status` says so",
        HOSTS.iter().all(|host| warnings.contains(&MessageCode::ControllerDown.about(host))),
        status,
    );
    let output = cluster.attempt("migrate --yes --json").await?;
    run.check("`migrate` starts them, and ends", output.succeeded() && output.object()["stage"].is_null(), output);

    run.step("a majority needs the controller that had lost its log");
    cluster.controllers.kill_one(NodeId(3000));
    check_defaults(&cluster, "under-kafkas").await?;
    cluster.check_works().await
}

/// The same over TLS, with PKCS12 stores, and an authority that has to sign the controllers' certificates.
pub(super) async fn run_with_tls(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = prepare(run, "SASL_SSL").await?;
    let sign = |name: &str| {
        run_openssl(
            &run.folder,
            &format!("x509 -req -in {name}.csr -CA ca.pem -CAkey ca.key -copy_extensions copy -out {name}.crt"),
        )
    };
    run_openssl(&run.folder, "req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -keyout ca.key -out ca.pem")?;
    run_openssl(
        &run.folder,
        "req -newkey rsa:2048 -nodes -subj /CN=broker -addext subjectAltName=IP:127.0.0.1 -keyout broker.key -out broker.csr",
    )?;
    sign("broker")?;
    run_openssl(
        &run.folder,
        &format!(
            "pkcs12 -export -in broker.crt -inkey broker.key -certfile ca.pem -passout pass:{PASSWORD} -out keystore.p12"
        ),
    )?;
    run.run_shell(&format!(
        "keytool -importcert -noprompt -file ca.pem -storepass {PASSWORD} -keystore truststore.p12"
    ))?;
    for (broker, store) in (0..cluster.brokers.len()).flat_map(|id| [(id, "keystore"), (id, "truststore")]) {
        let settings = &mut cluster.brokers[broker].settings;
        settings.set(&format!("ssl.{store}.type"), "PKCS12");
        settings.set(&format!("ssl.{store}.location"), run.folder.join(format!("{store}.p12")).display());
        settings.set(&format!("ssl.{store}.password"), PASSWORD);
    }
    cluster.start_brokers().await?;
    init(&cluster).await?;

    let early = cluster.attempt("migrate --yes --until controllers").await?;
    let names_all = HOSTS.iter().all(|host| early.mentions(&format!("secrets/{host}.csr")));
    let is_refused = early.was_refused_with("FILE_MISSING") && !cluster.controllers.has_ours();
    run.check("no controller is started until the requests are signed", is_refused && names_all, early);
    run.run_shell(&format!("cat broker.key broker.crt > secrets/{}.pem", HOSTS[0]))?;
    let preflight = cluster.attempt("check").await?;
    run.check(
        "a certificate for another host is a blocker",
        preflight.was_refused_with("CONTROLLER_CERTIFICATE"),
        preflight,
    );
    for host in HOSTS {
        sign(&format!("secrets/{host}"))?;
    }
    cross(cluster, &[]).await
}

/// Two brokers with ACLs and defaults of their own. The fixture itself uses the listener without a login.
async fn prepare<'a>(run: &'a ScenarioRun, protocol: &str) -> Result<TestCluster<'a>, Failure> {
    let setup = ClusterSetup::brokers(2)
        .controllers(3)
        .with_jmx()
        .listener("INTERNAL")
        .listener("CLIENTS")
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
    let mut cluster = TestCluster::prepare(run, setup).await?;
    let jaas = run.folder.join("jaas.conf");
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule required";
    let login = format!("KafkaServer {{\n  {module}\n  username=\"kafka\" password=\"{PASSWORD}\";\n}};\n");
    std::fs::write(&jaas, login).map_err(Failure::unwritten(&jaas))?;
    for broker in &mut cluster.brokers {
        broker.java.push(format!("-Djava.security.auth.login.config={}", jaas.display()));
    }
    let user = format!(
        "--zookeeper {} --alter --entity-type users --entity-name kafka --add-config SCRAM-SHA-512=[password={PASSWORD}]",
        cluster.zookeeper.server.address()
    );
    let kafka = run.lab.install_kafka(TestedRelease::V3_9).await?;
    kafka
        .run(KafkaProgram::Configs, &user.split(' ').collect::<Vec<_>>(), "")
        .await
        .map_err(failed("no user is created"))?;
    Ok(cluster)
}

/// Runs `init`, and adds the fixture's listener.
async fn init(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let run = cluster.run;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;
    cluster.init().await?;
    let text = cluster.edit_file("listeners = {", "listeners = { \"PLAINTEXT\" = \"PLAINTEXT\",")?;
    run.check("the file has no password", !text.contains("password"), format_args!("{} lines", text.lines().count()));
    run.check(
        "the listener without a login is not opened at the controllers unasked",
        !text.contains("\"PLAINTEXT\" ="),
        text.lines().find(|line| line.starts_with("listeners")).unwrap_or_default(),
    );
    Ok(())
}

/// `migrate` is killed at each of these moments, and typed again.
async fn cross(mut cluster: TestCluster<'_>, moments: &[&str]) -> Result<(), Failure> {
    let run = cluster.run;
    let check = cluster.attempt("check --rehearse false").await?;
    run.check(
        "`check` finds no blocker in what `init` has written",
        check.succeeded() && run.folder.join("plan.html").exists(),
        check,
    );
    if moments.is_empty() {
        cluster.require("migrate --until controllers").await?;
        check_other_cluster_is_refused(&cluster).await?;
        cluster.take_over().await?;
        check_defaults(&cluster, "under-ours").await?;
    }
    for moment in moments {
        let ended = cluster.kill_at("migrate --yes", moment).await?;
        run.check(
            &format!("`migrate` comes as far as \"{moment}\", and is killed"),
            ended.is_none(),
            ended.map(|status| status.to_string()).unwrap_or_default(),
        );
    }
    let last = cluster.require("migrate --yes --json").await?;
    let starts = cluster.broker_starts();
    run.check(
        "it ends, and each broker was restarted once",
        last.object()["stage"].is_null() && starts == [1, 1],
        format_args!("starts: {starts:?}"),
    );
    // A certificate stays only if Kafka's controllers use it.
    let left = run.run_shell(
        "find etc data program* -name '*zk2kraft*' -o -name 'program*' -o -name raft 2>/dev/null; \
         for file in $(find etc -name '*quorum*.pem'); do grep -qF $file etc/controller-*.properties || echo $file; done",
    )?;
    let is_gone = left.is_empty() && !cluster.controllers.has_ours() && run.folder.join("report.html").exists();
    run.check("nothing of ours is left but the report", is_gone, format_args!("left: {left:?}"));
    check_defaults(&cluster, "under-kafkas").await?;
    let rollback = cluster.attempt("rollback --yes").await?;
    run.check("there is no way back now", rollback.was_refused(), rollback);

    run.step("a broker is restarted again, with the raised features");
    cluster.brokers[1].stop().await?;
    let started = cluster.brokers[1].start_in_kraft_mode().await;
    let seen = match &started {
        Ok(_) => "it does".to_owned(),
        Err(failure) => failure.to_string(),
    };
    run.check("it starts", started.is_ok(), seen);
    cluster.check_works().await
}

async fn check_other_cluster_is_refused(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    cluster.edit_file("cluster = \"", "cluster = \"other-")?;
    for verb in ["check", "migrate --yes", "rollback --yes"] {
        let output = cluster.attempt(verb).await?;
        let is_refused = output.has_failed_with(MessageCode::OtherCluster) && cluster.is_governed_by_broker().await;
        cluster.run.check(&format!("`{verb}` refuses another cluster than the file's"), is_refused, output);
    }
    cluster.edit_file("cluster = \"other-", "cluster = \"").map(drop)
}

/// Creates a topic, and leaves its partitions and replicas to the controller.
async fn check_defaults(cluster: &TestCluster<'_>, name: &str) -> Result<(), Failure> {
    let topic =
        CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(-1).with_replication_factor(-1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    let mut replicas = Vec::new();
    wait_until(&format!("{name} is created"), async || {
        // The brokers may not have found a new controller yet, and a request that has timed out may have been carried
        // out.
        let answer = cluster.client.ask_controller(0, &request, 5).await;
        let created = answer.and_then(|answer| check_codes(answer.topics.iter().map(|topic| topic.error_code)));
        if let Err(reason) = created {
            cluster.run.step(format_args!("creating {name}: {reason}"));
        }
        let partitions = cluster.client.read_metadata(0).await.map(|metadata| metadata.partitions).unwrap_or_default();
        replicas = partitions
            .iter()
            .filter(|partition| partition.topic == name)
            .map(|partition| partition.replicas.len())
            .collect();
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
