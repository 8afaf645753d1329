//! Thirteen ways in which the new release harms an application. The operator accepts only what is named, and none may get past the
//! finalization without that.

use std::collections::BTreeSet;
use std::fs;

use cluster::{ClusterFixture as _, CommandOutput, STEP_MAX, ScenarioRun, TestCluster, holds_within};
use diagnostics::Failure;
use testbed::kafka::packages::{LIBRDKAFKA, PythonPackage};
use testbed::kafka::{KafkaProgram, TestedRelease};

use super::{EVERYWHERE, LISTENER, TrafficSpec, announce, start_cluster};
use crate::interop::applications::programs::RunningApplication;

/// Kafka 4 refuses its login with SCRAM.
const OLD_LIBRDKAFKA: PythonPackage = PythonPackage::old("confluent-kafka==2.3.0");
const OLD_SOFTWARE: &str = "CLIENT_UNSUPPORTED:confluent-kafka-python-2.3.0-rdkafka-2.3.0";

/// The applications with that release: what each is, its address, and its roles.
const LOCKED_OUT: [(&str, &str, &[&str]); 8] = [
    ("a topic's only producer", "127.0.1.1", &["write('alone', 5)"]),
    ("a group that commits every 5 s", "127.0.1.2", &["read('shared', 'quick', 5)"]),
    ("nine producers at once", "127.0.1.3", &["write('crowded', 1)"; 9]),
    ("a producer on a shared topic", "127.0.1.4", &["write('shared', 5)"]),
    ("the only producer of one partition", "127.0.1.5", &["write('devices', 5, partition=2)"]),
    ("a reader that does not commit", "127.0.1.6", &["follow('shared', 3)"]),
    ("a group that commits every 30 s", "127.0.1.7", &["read('shared', 'slow', 30)"]),
    (
        "a producer that has paused once",
        "127.0.1.8",
        &["write('paused', 5, is_due=lambda second: not 20 < second < 52)"],
    ),
];

/// A health check fails its handshake from this address too, as that of a load balancer would.
const NIGHTLY_JOB: &str = "127.0.1.9";
const OLD_PROTOCOL: &str = "127.0.1.10";
const UNKNOWN_TOPIC_ID: &str = "ERROR_FREQUENT:OffsetCommit.UNKNOWN_TOPIC_ID";
const DROPPED_CONFIG: &str = "KAFKA_WILL_REFUSE:CreateTopics.message.format.version";

const CURRENT: TrafficSpec<'_> =
    TrafficSpec { package: LIBRDKAFKA, listener: LISTENER, user: "app", address: "127.0.2.1", roles: &[] };

fn name_login(address: &str) -> String {
    format!("CLIENTS_REFUSED:login@{address}")
}

/// An operator who accepts what a refusal names, and nothing else.
struct CarefulOperator<'a, 'b> {
    cluster: &'b TestCluster<'a>,
    named: BTreeSet<String>,
}

impl CarefulOperator<'_, '_> {
    fn accept_blockers(&mut self, output: &CommandOutput) -> Result<(), Failure> {
        for blocker in output.list_roll_call_blockers() {
            if self.named.insert(blocker.clone()) {
                self.cluster.accept(&blocker)?;
            }
        }
        Ok(())
    }

    /// Types `migrate` until it gets to that stage, and returns the output of that run.
    async fn migrate_until(&mut self, stage: &str) -> Result<CommandOutput, Failure> {
        loop {
            let words = format!("migrate --yes --json --until {stage}");
            let output = self.cluster.attempt(&words).await?;
            let known = self.named.len();
            self.accept_blockers(&output)?;
            if !output.was_refused() || self.named.len() == known {
                return output.require_success(&words);
            }
        }
    }
}

pub(in crate::interop::applications) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = start_cluster(run).await?;
    let _applications = start_applications(&cluster).await?;
    check_inventory(&cluster).await?;
    run.step("the operator overrules what is known of old clients, so that only refusals can show the harm");
    cluster.accept(OLD_SOFTWARE)?;
    cluster.accept("OLD_CLIENTS:Produce")?;

    cluster.take_over().await?;
    let (migrate, _) = cluster.hold_at("migrate --yes --json", "start_broker").await?;
    announce(run, "restart")?;
    let migrate = cluster.finish(migrate).await?;
    let has_stopped = migrate.was_refused() && cluster.broker_starts() == [1];
    let is_named = migrate.list_roll_call_blockers().contains(&name_login("127.0.1.4"));
    run.check(
        "`migrate --yes` stops after one broker, for the producer on a shared topic",
        has_stopped && is_named,
        &migrate,
    );
    let mut operator = CarefulOperator { cluster: &cluster, named: BTreeSet::new() };
    announce(run, "slow-commits")?;
    check_unknown_topic_id(&cluster, "every 5 s").await?;
    announce(run, "slow-commits-end")?;
    let has_ended = async || !find_blockers(&cluster).await.contains(&UNKNOWN_TOPIC_ID.to_owned());
    run.check("that ends when the client does", holds_within(STEP_MAX, has_ended).await, UNKNOWN_TOPIC_ID);
    announce(run, "quick-commits")?;
    check_unknown_topic_id(&cluster, "once a second").await?;
    cluster.accept(UNKNOWN_TOPIC_ID)?;
    deny_intern(&cluster).await?;
    run_nightly_job(&cluster).await?;
    operator.migrate_until("brokers").await?;
    check_dropped_config(&cluster).await?;
    let finalized = operator.migrate_until("finalize").await?;

    let mut expected = Vec::from_iter(LOCKED_OUT.map(|(what, address, _)| (what, name_login(address))));
    expected.push(("a nightly job", name_login(NIGHTLY_JOB)));
    expected.push((
        "a producer that an ACL denies",
        "CLIENTS_REFUSED:Produce.TOPIC_AUTHORIZATION_FAILED@User:intern".to_owned(),
    ));
    expected.push(("Produce 2, first sent after a restart", format!("CLIENTS_REFUSED:Produce.v2@{OLD_PROTOCOL}")));
    for (what, acceptance) in expected {
        run.check(
            &format!("{what} had to be accepted before the finalization"),
            operator.named.contains(&acceptance),
            acceptance,
        );
    }
    let innocent = operator.named.iter().find(|name| name.ends_with("/handshake") || name.ends_with(CURRENT.address));
    run.check(
        "neither the health check nor the current client is blamed",
        innocent.is_none(),
        format_args!("{innocent:?}"),
    );
    let served = finalized.list_roll_call_names("served", "software");
    run.check(
        "the old release does not count as served",
        served.iter().all(|software| !software.contains(" 2.3.0")),
        served.join(", "),
    );
    check_end(&cluster).await?;
    cluster.check_works().await
}

async fn start_applications(cluster: &TestCluster<'_>) -> Result<Vec<RunningApplication>, Failure> {
    for topic in ["alone", "shared", "crowded", "devices", "paused", "nightly"] {
        cluster.client.create_topic(0, topic, EVERYWHERE).await?;
    }
    let current = ["write('shared', 5)", "write('devices', 2, partition=0)", "read('shared', 'current', 1)"];
    let raw = [
        "produce_with_version_2(0.2, since='restart')",
        "commit_without_topic_id(5, since='slow-commits', until='slow-commits-end')",
        "commit_without_topic_id(1, since='quick-commits')",
    ];
    let mut specs = vec![
        TrafficSpec { roles: &current, ..CURRENT },
        // It gives up at its first denial, so that must come from the broker that is migrated first.
        TrafficSpec { user: "intern", address: "127.0.1.11", roles: &["write('shared', 5, partition=0)"], ..CURRENT },
        TrafficSpec { address: NIGHTLY_JOB, roles: &["check_health(2)"], ..CURRENT },
    ];
    for (_, address, roles) in LOCKED_OUT {
        specs.push(TrafficSpec { package: OLD_LIBRDKAFKA, address, roles, ..CURRENT });
    }
    let mut applications = Vec::new();
    for spec in specs {
        applications.push(spec.start(cluster).await?);
    }
    // Each of them works on ZooKeeper, or at least gets an answer.
    for application in &applications {
        application.wait_for_any(&["written", "read", "answered"]).await?;
    }
    applications.push(
        TrafficSpec { listener: "PLAINTEXT", address: OLD_PROTOCOL, roles: &raw, ..CURRENT }.start(cluster).await?,
    );
    Ok(applications)
}

async fn check_inventory(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let run = cluster.run;
    cluster.attempt("check --rehearse=false").await?;
    let check = cluster.attempt("check --rehearse=false --json").await?;
    let object = check.object();
    let list = |pointer: &str| object.pointer(pointer).and_then(|value| value.as_array().cloned()).unwrap_or_default();
    let is_blocked =
        check.was_refused() && list("/findings").iter().any(|finding| finding["accept"][0] == OLD_SOFTWARE);
    run.check("`check` has a blocker for the old librdkafka", is_blocked, &check);
    let is_connected = |version: &str| {
        let is_meant =
            |software: &serde_json::Value| software["version"].as_str().is_some_and(|found| found.starts_with(version));
        list("/clients/software").iter().any(|software| {
            is_meant(software) && software["listener"] == LISTENER && software["connections"].as_u64() > Some(0)
        })
    };
    run.check(
        "its inventory has both releases",
        is_connected("2.3.0") && is_connected("2.16."),
        &object["clients"]["software"],
    );
    let has_host =
        list("/clients/groups").iter().any(|group| group["name"] == "slow" && group["hosts"][0] == "127.0.1.7");
    run.check("and the groups with their hosts", has_host, &object["clients"]["groups"]);
    let plan = fs::read_to_string(run.folder.join("plan.html")).unwrap_or_default();
    run.check("so has the plan", plan.contains(">127.0.1.7"), "plan.html");
    Ok(())
}

async fn find_blockers(cluster: &TestCluster<'_>) -> Vec<String> {
    cluster.attempt("status --json").await.map(|status| status.list_roll_call_blockers()).unwrap_or_default()
}

/// Kafka calls this error retriable, so it counts because it keeps coming.
async fn check_unknown_topic_id(cluster: &TestCluster<'_>, how_often: &str) -> Result<(), Failure> {
    let is_named =
        holds_within(STEP_MAX, async || find_blockers(cluster).await.contains(&UNKNOWN_TOPIC_ID.to_owned())).await;
    cluster.run.check(&format!("`status` names a commit without a topic id {how_often}"), is_named, UNKNOWN_TOPIC_ID);
    Ok(())
}

async fn deny_intern(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    cluster.run.step("an ACL denies one producer of the shared topic");
    let words = format!(
        "--bootstrap-server {} --add --topic shared --allow-principal User:* --deny-principal User:intern --operation Write --operation Read",
        cluster.bootstrap()
    );
    let tools = cluster.run.lab.install_kafka(TestedRelease::V3_9).await?;
    tools.run(KafkaProgram::Acls, &Vec::from_iter(words.split(' ')), "").await.map(drop)
}

async fn run_nightly_job(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    cluster.run.step("a job runs at night, and has ended in the morning");
    let roles = ["write('nightly', 50, count=100)"];
    let job =
        TrafficSpec { package: OLD_LIBRDKAFKA, address: NIGHTLY_JOB, roles: &roles, ..CURRENT }.start(cluster).await?;
    job.wait_for_any(&["ended"]).await?;
    drop(job);
    cluster.attempt("status").await?;
    let status = cluster.attempt("status --json").await?;
    let is_named = status.was_refused() && status.list_roll_call_blockers().contains(&name_login(NIGHTLY_JOB));
    cluster.run.check("the morning's `status` shows the night's failure", is_named, &status);
    Ok(())
}

async fn check_dropped_config(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let create = "administer(lambda admin: admin.create_topics([NewTopic('old-format', 1, 2, config={'message.format.version': '3.0'})]))";
    let tool = TrafficSpec { address: "127.0.1.12", roles: &[create], ..CURRENT }.start(cluster).await?;
    tool.wait_for_any(&["administered"]).await?;
    let migrate = cluster.attempt("migrate --yes --json").await?;
    let is_named = migrate.was_refused() && migrate.list_roll_call_blockers().contains(&DROPPED_CONFIG.to_owned());
    cluster.run.check("`--yes` does not accept a request that Kafka 4 will refuse", is_named, &migrate);
    cluster.check_refusal("migrate --yes --until finalize", DROPPED_CONFIG).await
}

async fn check_end(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let run = cluster.run;
    let migrate = cluster.attempt("migrate --yes").await?;
    run.check("what was accepted does not keep `migrate` from ending", migrate.succeeded(), &migrate);
    let report = fs::read_to_string(run.folder.join("report.html")).unwrap_or_default();
    let is_kept = report.matches("\"roll_call\":").count() == 2 && report.contains(&name_login(NIGHTLY_JOB));
    run.check("the report keeps the roll calls before `finalize` and after the hand-over", is_kept, "report.html");
    let roles = ["write('nightly', 50, count=10)"];
    let late =
        TrafficSpec { package: OLD_LIBRDKAFKA, address: "127.0.1.13", roles: &roles, ..CURRENT }.start(cluster).await?;
    late.wait_for_any(&["ended"]).await?;
    let status = cluster.attempt("status --json").await?;
    let is_named = status.was_refused() && status.list_roll_call_blockers().contains(&name_login("127.0.1.13"));
    run.check("`status` names a client that is first refused after the end", is_named, &status);
    Ok(())
}
