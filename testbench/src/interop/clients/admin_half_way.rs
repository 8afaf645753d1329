//! Admin clients create topics, add partitions and delete topics while some brokers run in KRaft mode and the others
//! don't. The forwarding agent is forbidden, so the controller is listed as a broker.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use cluster::broker_mode::set_kraft_mode;
use cluster::{
    ClusterFixture as _, ClusterSetup, FIRST_CONTROLLER, REACTION_MAX, ScenarioRun, TestCluster, holds_within,
};
use diagnostics::Failure;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use testbed::kafka::{KafkaProgram, KafkaServer, Properties, ServerSpec, TestedRelease, check_codes, topic_name};
use zk_session::{ZkAcl, ZkOp};

use super::programs::ClientPrograms;

const CLIENTS: [&str; 4] = ["librdkafka", "franz-go", "sarama@2.1.0", "kafka-python"];

/// How often each kind of change is made.
const ROUNDS: usize = 34;

const CLIENTS_AT_ONCE: usize = 4;

/// How long a change may take to reach a broker.
const SETTLED_AFTER: Duration = Duration::from_secs(2);

/// The one error that docs/reference/limits.md announces, in the words of each library.
const ANNOUNCED: [&str; 3] = ["NOT_CONTROLLER", "not the correct controller", "NotControllerError"];

/// A client drops its connection to a node that one of the brokers does not list.
pub(super) async fn compare_nodes(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2).controllers(3).relaying_clients()).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;
    cluster.migrate_broker(0, "").await?;
    let first = cluster.require_leader().await?;
    check_nodes(&cluster, "half-way both kinds of brokers list the controller", |ids| ids == [0, 1, first.0]).await;
    let replicas = CreatableReplicaAssignment::default().with_broker_ids(vec![first.0.into()]);
    let topic = CreatableTopic::default()
        .with_name(topic_name("misplaced"))
        .with_num_partitions(-1)
        .with_replication_factor(-1);
    let create = CreateTopicsRequest::default()
        .with_topics(vec![topic.with_assignments(vec![replicas])])
        .with_timeout_ms(30_000);
    let answer = cluster.client.ask(0, &create, 5).await?;
    let codes: Vec<_> = answer.topics.iter().map(|topic| topic.error_code).collect();
    run.check(
        "it gets no replica",
        codes == [ResponseError::InvalidReplicaAssignment.code()],
        format_args!("error {codes:?}"),
    );
    cluster.controllers.signal(first, "KILL")?;
    check_nodes(&cluster, "they list its successor in its place", |ids| ids.len() == 3 && !ids.contains(&first.0))
        .await;
    cluster.controllers.restart(|id| id == first)?;
    cluster.migrate_broker(1, "").await?;
    check_nodes(&cluster, "after the last restart they list only brokers", |ids| ids == [0, 1]).await;
    cluster.check_works().await
}

async fn check_nodes(cluster: &TestCluster<'_>, promise: &str, are_expected: impl Fn(&[i32]) -> bool) {
    let mut lists = [BTreeMap::new(), BTreeMap::new()];
    let holds = holds_within(REACTION_MAX, async || {
        for (id, list) in (0..).zip(&mut lists) {
            *list = cluster.client.read_metadata(id).await.map(|metadata| metadata.brokers).unwrap_or_default();
        }
        lists[0] == lists[1] && are_expected(&lists[0].keys().copied().collect::<Vec<_>>())
    })
    .await;
    cluster.run.check(promise, holds, format_args!("{lists:?}"));
}

/// Measures whenever one of `stops` of these many brokers run in KRaft mode.
pub(super) async fn run(run: &ScenarioRun, brokers: u8, stops: &[i32]) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(brokers.into()).relaying_clients()).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 2]], 10).await?;
    cluster.take_over().await?;
    let programs = ClientPrograms::new(&cluster);
    for restarted in 1..=stops.last().copied().unwrap_or_default() {
        // The clients' topics have a single replica.
        cluster.migrate_broker(restarted - 1, "").await?;
        if stops.contains(&restarted) {
            check_all_clients(&cluster, &programs, restarted, &ANNOUNCED).await?;
        }
    }
    cluster.check_works().await
}

/// The same for Kafka's own migration, with one of three brokers. Its brokers have migration settings, and forward
/// these requests.
pub(super) async fn run_with_kafkas_controller(run: &ScenarioRun) -> Result<(), Failure> {
    const CLUSTER_ID: &str = "px2T8tQaQtyku9b1moS7dQ";
    let mut cluster =
        TestCluster::prepare(run, ClusterSetup::brokers(3).broker_setting("inter.broker.protocol.version", "3.9"))
            .await?;
    cluster.use_migration_settings();
    let id = format!(r#"{{"version":"1","id":"{CLUSTER_ID}"}}"#);
    let znodes = [("/cluster", String::new()), ("/cluster/id", id)];
    cluster.zookeeper.write(znodes.map(|(path, data)| ZkOp::create(path, data, ZkAcl::world_all())).into()).await?;
    let voters = &cluster.controllers.voters;
    let settings = Properties::new()
        .with("process.roles", "controller")
        .with("node.id", FIRST_CONTROLLER)
        .with("controller.quorum.voters", voters)
        .with("controller.listener.names", "CONTROLLER")
        .with("listeners", voters.0.values().map(|address| format!("CONTROLLER://{address}")).collect::<String>())
        .with("inter.broker.listener.name", "PLAINTEXT")
        .with("log.dirs", run.folder.join("kafkas-log").display())
        .with("zookeeper.connect", cluster.zookeeper.server.address())
        .with("zookeeper.metadata.migration.enable", true);
    let kafka = run.lab.install_kafka(TestedRelease::V3_9).await?;
    let file = run.folder.join("format.properties");
    settings.write(&file).map_err(Failure::unwritten(&file))?;
    let format = ["format", "--cluster-id", CLUSTER_ID, "--config", &file.display().to_string()];
    kafka.run(KafkaProgram::Storage, &format, "").await?;
    let controller = KafkaServer::start(ServerSpec::new(&kafka, "controller", &run.folder, settings)).await;
    let mut controller = controller?;
    cluster.start_brokers().await?;
    let has_migrated = |log: &str| log.contains("to DUAL_WRITE state");
    controller.wait_for(has_migrated, 4 * REACTION_MAX, "migrate").await?;
    let first = &mut cluster.brokers[0];
    first.stop().await?;
    set_kraft_mode(&mut first.settings, 0);
    first.settings.remove("authorizer.class.name");
    first.start().await?;
    cluster.wait_until_in_sync().await?;
    check_all_clients(&cluster, &ClientPrograms::new(&cluster), 1, &[]).await
}

/// The rates are only reported, because they depend on which broker a client happens to ask.
async fn check_all_clients(
    cluster: &TestCluster<'_>,
    programs: &ClientPrograms<'_>,
    restarted: i32,
    announced: &[&str],
) -> Result<(), Failure> {
    for client in CLIENTS {
        let [lasting, new] = measure(cluster, programs, client, restarted).await?;
        let is_announced =
            |(error, is_done): &(String, bool)| !is_done && announced.iter().any(|words| error.contains(words));
        let holds = lasting.failures.keys().chain(new.failures.keys()).all(is_announced);
        let promise =
            format!("with {restarted} of {} in KRaft mode, {client} fails only as announced", cluster.brokers.len());
        cluster.run.check(&promise, holds, format_args!("one client: {lasting}; a new one each time: {new}"));
    }
    Ok(())
}

#[derive(Default)]
struct ChangeTally {
    succeeded: usize,
    /// How often each error came, and whether the change was carried out all the same.
    failures: BTreeMap<(String, bool), usize>,
}

impl fmt::Display for ChangeTally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.succeeded, self.succeeded + self.failures.values().sum::<usize>())?;
        for ((error, is_done), count) in &self.failures {
            write!(f, ", {count} times {error}")?;
            if *is_done {
                write!(f, " although it was done")?;
            }
        }
        Ok(())
    }
}

/// The changes of one client that lasts, and the creations of new ones.
async fn measure(
    cluster: &TestCluster<'_>,
    programs: &ClientPrograms<'_>,
    client: &str,
    stop: i32,
) -> Result<[ChangeTally; 2], Failure> {
    // It runs in ZooKeeper mode, and so names a node that takes these requests.
    let last = cluster.brokers.last().map_or(0, |broker| broker.id);
    let names = |kind: &str| -> Vec<_> {
        (0..ROUNDS).map(|round| format!("{}-{stop}-{kind}-{round}", client.replace('@', "-"))).collect()
    };
    let new = names("new");
    let old = names("old");
    let single = names("single");
    let mut tallies = <[ChangeTally; 2]>::default();
    let topic = |name: &String| {
        CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(1).with_replication_factor(1)
    };
    let create = CreateTopicsRequest::default().with_topics(old.iter().map(topic).collect()).with_timeout_ms(30_000);
    let created = cluster.client.ask_controller(last, &create, 5).await?;
    check_codes(created.topics.iter().map(|topic| topic.error_code))?;
    for (action, topics, partitions_afterwards, per_client) in
        [("create", &new, 1, ROUNDS), ("grow", &old, 2, ROUNDS), ("delete", &old, 0, ROUNDS), ("create", &single, 1, 1)]
    {
        let acts = topics.chunks(per_client).map(|some| programs.act(client, action, some));
        let errors: Vec<_> = stream::iter(acts).buffered(CLIENTS_AT_ONCE).try_concat().await?;
        if errors.iter().any(Option::is_some) {
            tokio::time::sleep(SETTLED_AFTER).await;
        }
        let partitions = cluster.client.read_metadata(last).await?.partitions;
        let tally = &mut tallies[usize::from(per_client == 1)];
        for (topic, error) in topics.iter().zip(errors) {
            let is_done =
                partitions.iter().filter(|partition| partition.topic == *topic).count() == partitions_afterwards;
            match error {
                None => tally.succeeded += 1,
                Some(error) => {
                    *tally.failures.entry((format!("{:.55}", error.replace(topic, "TOPIC")), is_done)).or_default() += 1
                }
            }
        }
    }
    Ok(tallies)
}
