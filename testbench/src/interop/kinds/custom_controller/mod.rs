//! The example `audited`, built outside the workspace from this repository's last commit, drives a migration by itself.

mod evidence;
#[path = "../../../../../libs/controller/controller/examples/audited/sqlite.rs"]
mod sqlite;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use cluster::{
    ClusterFixture as _, ClusterSetup, REACTION_MAX, STEP_MAX, ScenarioRun, TestCluster, check_code, holds_within,
    topic_name, wait_until,
};
use diagnostics::{Code, Failure};
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use metadata_core::shell_command;
use testbed::repository_root;
use tokio::time::{Instant, sleep};

use super::library::{build_crate, find_block, write};

const EXAMPLE: &str = "libs/controller/controller/examples/audited";
const MIRROR: &str = "mirror.sqlite";
const MIRROR_BROKEN_FOR: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);
const POLICY_VIOLATION: i16 = 44;
const CREATE_TOPICS_VERSION: i16 = 5;

/// The example's script. It leaves each command to the fixture, as the commands in `zk2kraft.toml` do.
const SERVERS: &str = r#"#!/bin/sh
[ "$1" = is_running ] && exec pgrep -f "$PWD/broker-$2.properties" >/dev/null
request=requests/$1.$2
shift 2
echo "$@" >"$request.new$$" && mv "$request.new$$" "$request"
while [ -e "$request" ]; do sleep 0.05; done
"#;

/// What the clients that create topics have met.
#[derive(Default)]
struct CreationTally {
    vetoed: Cell<usize>,
    passed_veto: RefCell<Vec<String>>,
    created: RefCell<BTreeSet<String>>,
}

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = start(run, ClusterSetup::brokers(3).controllers(3)).await?;
    let tally = CreationTally::default();
    tokio::select! {
        migrated = migrate(&cluster, &tally) => migrated?,
        never = cluster.client.write_steadily("orders", 3) => match never {},
    }

    run.step("Kafka's controllers start");
    cluster.serve_waiting_commands().await?;
    cluster.controllers.wait_for_kafkas().await?;
    wait_until("the programs have ended", async || !cluster.controllers.has_ours()).await?;
    let exit_codes = cluster.controllers.exit_codes();
    run.check("every program succeeds", exit_codes == [Some(0); 3], format!("{exit_codes:?}"));
    let starts = cluster.broker_starts();
    run.check("each broker was restarted once", starts == [1; 3], format!("{starts:?}"));
    cluster.fill_topic("under-kafka", &[&[0, 1, 2]], 10).await?;
    cluster.check_works().await
}

/// The same program repeats a restart that was only half done, and then goes back.
pub(super) async fn go_back(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = start(run, ClusterSetup::brokers(3).log_dirs(2)).await?;
    let read_files =
        || Vec::from_iter(cluster.brokers.iter().map(|broker| fs::read(broker.zookeeper_mode_file()).ok()));
    let files_before = read_files();

    let there_and_back = async {
        run.step("the first stop has no effect, so the broker keeps running with its new files");
        wait_until("the first broker is to be stopped", async || !cluster.list_requested().is_empty()).await?;
        cluster.drop_waiting_commands().await?;
        serve_until(&cluster, "a broker is started as Kafka 4", async || !cluster.broker_starts().is_empty()).await?;
        run.step("the operator holds the restarts back, and orders the way back");
        write(&run.folder.join("hold-brokers"), "")?;
        write(&run.folder.join("go-back"), "")?;
        serve_until(&cluster, "the program has ended", async || !cluster.controllers.has_ours()).await
    };
    tokio::select! {
        ended = there_and_back => ended?,
        never = cluster.client.write_steadily("orders", 3) => match never {},
    }

    let exit_codes = cluster.controllers.exit_codes();
    run.check("the program succeeds", exit_codes == [Some(0)], format!("{exit_codes:?}"));
    let starts = cluster.broker_starts();
    run.check("one broker went there and back", starts == [2], format!("{starts:?}"));
    run.check("a broker is the controller again", cluster.is_governed_by_broker().await, "in /controller");
    run.check("every broker has its old file", read_files() == files_before, "compared byte for byte");
    cluster.check_works().await
}

async fn start(run: &ScenarioRun, setup: ClusterSetup) -> Result<TestCluster<'_>, Failure> {
    run.step("the example is built, with a dependency on this repository's URL");
    let root = repository_root();
    let manifest = find_block("toml", 1)?.replace("file:///path/to/zk2kraft", &format!("file://{}", root.display()));
    let commit = run.run_shell(&shell_command!("git -C {} rev-parse HEAD", root))?;
    let manifest = manifest.replace("git = ", &format!("rev = \"{}\", git = ", commit.trim()));
    run.run_shell(&shell_command!("mkdir audited && cp -r {} audited/src", root.join(EXAMPLE)))?;
    let program = build_crate(run, "audited", &manifest)?;

    let accepted = format!("{}:*", Code::ClientsUnknown.name());
    let mut cluster = TestCluster::start(run, setup.controller_setting("zk2kraft.accept", &accepted)).await?;
    cluster.fill_topic("orders", &[&[0, 1, 2], &[1, 2, 0], &[2, 0, 1]], 100).await?;

    run.step("the programs start");
    let script = run.folder.join("servers");
    write(&script, SERVERS)?;
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).map_err(Failure::unwritten(&script))?;
    write(&run.folder.join("hold-finalize"), "")?;
    cluster.controllers.prelude = shell_command!("exec {} \"$file\"", program).to_string();
    cluster.controllers.launch(&[])?;
    Ok(cluster)
}

/// Lets the programs go on until each waits for the start of Kafka's controller.
async fn migrate(cluster: &TestCluster<'_>, tally: &CreationTally) -> Result<(), Failure> {
    let run = cluster.run;
    wait_until("the first broker is to be stopped", async || !cluster.list_requested().is_empty()).await?;
    evidence::check_backup(cluster);
    tokio::select! {
        restarted = restart_despite_faults(cluster, tally) => restarted?,
        never = keep_creating_topics(cluster, tally) => match never {},
    }
    let passed_veto = tally.passed_veto.take();
    run.check("no topic gets past the veto", passed_veto.is_empty(), format!("{passed_veto:?}"));
    let created = tally.created.take();
    evidence::check_placement(cluster, &created).await?;

    run.step("the gate before the finalization is closed, and then opened");
    let refusal = cluster.ask_about_finalization().await;
    run.check("the socket can't pass the gate", refusal.was_refused_with(Code::GateClosed.name()), &refusal);
    let hold = run.folder.join("hold-finalize");
    fs::remove_file(&hold).map_err(Failure::unwritten(&hold))?;
    wait_until("all programs have handed over", async || cluster.list_requested().len() == 3).await?;

    evidence::check_marks(cluster)?;
    evidence::check_audit_logs(cluster, &created)?;
    evidence::check_mirror(cluster).await
}

async fn restart_despite_faults(cluster: &TestCluster<'_>, tally: &CreationTally) -> Result<(), Failure> {
    let run = cluster.run;
    check_veto(cluster, tally, "while all brokers are on ZooKeeper").await;
    serve_until(cluster, "a broker is started as Kafka 4", async || !cluster.broker_starts().is_empty()).await?;

    run.step("the mirror is locked for a minute");
    let lock = rusqlite::Connection::open(run.folder.join(MIRROR)).map_err(Failure::from_error)?;
    lock.execute_batch("BEGIN EXCLUSIVE").map_err(Failure::from_error)?;
    let mended_at = Instant::now() + MIRROR_BROKEN_FOR;

    run.step("the leader is killed between the stop and the start of the second broker");
    wait_until("the second broker is to be stopped", async || !cluster.list_requested().is_empty()).await?;
    let leader = cluster.require_leader().await?;
    cluster.controllers.kill_one(leader);
    cluster.serve_waiting_commands().await?;
    serve_until(cluster, "the next leader starts that broker", async || cluster.broker_starts().len() == 2).await?;
    check_veto(cluster, tally, "under the next leader").await;
    let mirrors = cluster.read_status().await["mirrors"].clone();
    run.check("the status shows that the mirror fails", mirrors[0]["last_error"].is_string(), &mirrors);
    cluster.controllers.restart(|id| id == leader)?;

    serve_until(cluster, "the minute is over", async || Instant::now() >= mended_at).await?;
    drop(lock);
    serve_until(cluster, "every broker is started as Kafka 4", async || cluster.broker_starts().len() == 3).await?;
    cluster.wait_until_in_sync().await?;
    check_veto(cluster, tally, "while all brokers are in KRaft mode").await;
    Ok(())
}

/// Starts and stops servers for the programs until the condition is met.
async fn serve_until(cluster: &TestCluster<'_>, what: &str, is_met: impl AsyncFn() -> bool) -> Result<(), Failure> {
    let deadline = Instant::now() + 2 * STEP_MAX;
    while !is_met().await {
        if Instant::now() > deadline {
            return Err(Failure::failed(format!("timed out while waiting until {what}")));
        }
        cluster.serve_waiting_commands().await?;
        sleep(POLL).await;
    }
    Ok(())
}

async fn check_veto(cluster: &TestCluster<'_>, tally: &CreationTally, moment: &str) {
    let vetoed = tally.vetoed.get();
    let created = tally.created.borrow().len();
    let has_both = async || tally.vetoed.get() > vetoed && tally.created.borrow().len() > created;
    let holds = holds_within(2 * REACTION_MAX, has_both).await;
    let seen = format!("{} vetoed and {} created so far", tally.vetoed.get(), tally.created.borrow().len());
    cluster.run.check(&format!("a topic needs three replicas {moment}"), holds, seen);
}

/// Asks each broker in turn for a topic with one replica, and for one with three.
async fn keep_creating_topics(cluster: &TestCluster<'_>, tally: &CreationTally) -> Infallible {
    let mut number = 0;
    loop {
        number += 1;
        let forbidden = format!("forbidden-{number}");
        let allowed = format!("allowed-{number}");
        let topics = [(&forbidden, 1), (&allowed, 3)].map(|(name, replicas)| {
            CreatableTopic::default()
                .with_name(topic_name(name))
                .with_num_partitions(2)
                .with_replication_factor(replicas)
        });
        let request = CreateTopicsRequest::default().with_topics(topics.into()).with_timeout_ms(5_000);
        let response = cluster.client.ask_controller(number % 3, &request, CREATE_TOPICS_VERSION).await;
        for topic in response.map(|response| response.topics).unwrap_or_default() {
            let is_created = check_code(topic.error_code).is_ok();
            if topic.name.as_str() == allowed && is_created {
                tally.created.borrow_mut().insert(allowed.clone());
            } else if is_created {
                tally.passed_veto.borrow_mut().push(forbidden.clone());
            } else if topic.name.as_str() == forbidden && topic.error_code == POLICY_VIOLATION {
                tally.vetoed.update(|count| count + 1);
            }
        }
        sleep(Duration::from_secs(3)).await;
    }
}
