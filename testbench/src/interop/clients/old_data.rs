//! What a cluster has stored years ago, and a transaction that is open all along, come through to Kafka 4.

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster, wait_until};
use diagnostics::Failure;
use kafka_protocol::messages::DeleteTopicsRequest;
use metadata_core::image::ConfigResourceType;
use testbed::kafka::topic_name;

use super::programs::ClientPrograms;

const PROTOCOL: &str = "inter.broker.protocol.version";

/// Topics, each with the release whose format it has, and the number of that format.
const FORMATS: [(&str, &str, u8); 2] = [("format-0", "0.9.0", 0), ("format-1", "0.10.2", 1)];

/// Where a message has that number: after its offset, its size and its checksum.
const MAGIC_AT: usize = 16;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = ClusterSetup::brokers(2).with_jmx().broker_setting(PROTOCOL, "2.0");
    let setup = [
        ("offsets.topic.num.partitions", "1"),
        ("offsets.topic.replication.factor", "2"),
        ("transaction.state.log.num.partitions", "1"),
        ("transaction.state.log.replication.factor", "2"),
        ("transaction.state.log.min.isr", "1"),
    ]
    .into_iter()
    .fold(setup, |setup, (key, value)| setup.setting(key, value));
    let mut cluster = TestCluster::start(run, setup).await?;
    let programs = ClientPrograms::new(&cluster);
    let topics = FORMATS.map(|(topic, ..)| topic.to_owned());
    for (topic, release, magic) in FORMATS {
        cluster.client.create_topic(0, topic, &[&[0, 1]]).await?;
        for (name, value) in [("message.format.version", release), ("message.timestamp.difference.max.ms", "86400000")]
        {
            cluster.client.set_config(0, ConfigResourceType::Topic, topic, name, value).await?;
        }
        let has_applied = async || cluster.brokers[0].log().contains(&format!("message.format.version -> {release}"));
        wait_until("its leader has that format", has_applied).await?;
        let errors = programs.act("librdkafka", "write-and-commit", &[topic.to_owned()]).await?;
        let segment = cluster.brokers[0].find_replica_dir(&format!("{topic}-0"))?.join(format!("{:020}.log", 0));
        let found = std::fs::read(&segment).map_err(Failure::unwritten(&segment))?.get(MAGIC_AT).copied();
        if errors != [None] || found != Some(magic) {
            return Err(Failure::failed(format!("{topic} has messages in format {found:?}, after {errors:?}")));
        }
    }
    run.step("the brokers get the protocol of Kafka 3.9");
    for broker in &mut cluster.brokers {
        broker.stop().await?;
        broker.settings.set(PROTOCOL, "3.9");
        broker.start().await?;
    }
    cluster.client.create_topic(0, "clients", &[&[0, 1]]).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;
    cluster.init().await?;
    let check = cluster.attempt("check --rehearse=false").await?;
    let names =
        |code, config| check.select_findings(code).iter().any(|finding| finding["cause"].to_string().contains(config));
    // The format leaves nothing to decide, so only the plan names it.
    let is_told = names("CONFIG_RENAMED", "message.timestamp.before.max.ms")
        && names("CONFIG_GONE", "message.format.version")
        && run.run_shell("cat plan.html")?.contains("message.format.version");
    run.check(
        "`check` names the configs that Kafka 4 ignores",
        check.was_refused_with("CONFIG_RENAMED:format-0") && is_told,
        check,
    );

    let open = run.folder.join("open");
    let migrate = async {
        wait_until("a transaction is open", async || open.exists()).await?;
        cluster.migrate("--accept CONFIG_RENAMED:format-0,CONFIG_RENAMED:format-1").await?;
        std::fs::remove_file(&open).map_err(Failure::unwritten(&open))
    };
    let (error, ()) = tokio::try_join!(programs.act_once("librdkafka", "transact"), migrate)?;
    run.check("a transaction from before is committed, and read", error.is_none(), error.as_deref().unwrap_or("it is"));
    let errors = programs.act("librdkafka", "resume", &topics).await?;
    let promise = "messages in the formats 0 and 1, also compressed, and offsets from protocol 2.0 are read";
    run.check(promise, errors == [None, None], format_args!("errors: {errors:?}"));

    // The last check reads only the present format.
    let delete =
        DeleteTopicsRequest::default().with_topic_names(topics.iter().map(|topic| topic_name(topic)).collect());
    cluster.client.ask(0, &delete.with_timeout_ms(30_000), 4).await?;
    let are_gone = async || {
        cluster
            .client
            .read_metadata(0)
            .await
            .is_ok_and(|metadata| metadata.partitions.iter().all(|partition| !topics.contains(&partition.topic)))
    };
    wait_until("those topics are deleted", are_gone).await?;
    cluster.check_works().await
}
