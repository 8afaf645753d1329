//! Releases of real clients use a Kafka 3.9 and a Kafka 4 with each login. They must fare as the table says, by which
//! `check` judges a cluster's clients. `testbench/client-releases` has the programs.

mod broker;
mod table;

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use cluster::{ScenarioRun, failed, holds_within, wait_until};
use diagnostics::Failure;
use testbed::kafka::{TestedRelease, tail};
use testbed::repository_root;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;
use zk_servers::find_java_17;

use self::broker::{CREATE_CERTIFICATE, LoginBroker, SoftwareReader};
pub(crate) use self::table::format_client_releases;
use self::table::{ClientRelease, EMPTY, LOGINS, TABLE_FILE, read_table, write_table};

/// Each program gives up by itself within a minute.
const RESULT_MAX: Duration = Duration::from_secs(180);

/// The clients that commit in the background do so at least once a second.
const COMMIT_MAX: Duration = Duration::from_secs(5);

/// What a broker lists for a connection that has sent no name.
const NAMELESS: &str = "unknown unknown";

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let expected = read_table(&repository_root())?;
    let cache = run.lab.install_kafka(TestedRelease::V3_9).await?.folder().with_file_name("client-releases");
    run.step(format_args!("the clients are fetched and compiled in {}, unless they are there", cache.display()));
    let mut programs = Vec::new();
    for row in &expected {
        programs.push(prepare_program(row, &cache).await?);
    }

    run.step("a Kafka 3.9 and a Kafka 4 start");
    run.run_shell(CREATE_CERTIFICATE)?;
    let old = LoginBroker::start(run, TestedRelease::V3_9).await?;
    let new = LoginBroker::start(run, TestedRelease::V4).await?;
    let mut reader = SoftwareReader::start(run).await?;

    let output = run.folder.join("client-releases.tsv");
    let mut measured = Vec::new();
    for (row, program) in expected.iter().zip(&programs) {
        wait_until("the previous client is gone", async || {
            reader.count_connections(&old).await.is_ok_and(|counts| counts.values().all(|&count| count == 0))
        })
        .await?;
        let earlier = reader.count_connections(&old).await?;
        let client = RunningClient::use_brokers(run, row, program, &[&old, &new]).await?;
        let mut names = Vec::new();
        for (software, connections) in reader.count_connections(&old).await? {
            // kafka-python 2.2 sends its name only on a connection that it closes at once.
            if software != NAMELESS && (connections > 0 || !earlier.contains_key(&software)) {
                names.push(software);
            }
        }
        let result = ClientRelease {
            software: join_cell(&names, ", "),
            served_by_3_9: client.list_served_logins(&old).await,
            served_by_4: client.list_served_logins(&new).await,
            ..row.clone()
        };
        client.stop().await?;
        run.check(
            &format!("{} from {} fares as {TABLE_FILE} says", row.describe(), row.source),
            result == *row,
            format_args!("name: {}; 3.9: {}; 4: {}", result.software, result.served_by_3_9, result.served_by_4),
        );
        measured.push(result);
        write_table(&output, &measured)?;
    }
    Ok(())
}

fn join_cell(parts: &[String], separator: &str) -> String {
    if parts.is_empty() { EMPTY.to_owned() } else { parts.join(separator) }
}

async fn prepare_program(row: &ClientRelease, cache: &Path) -> Result<PathBuf, Failure> {
    let what = format!("{} can't be prepared", row.describe());
    let mut script = Command::new(repository_root().join("testbench/client-releases/prepare.sh"));
    script.env("JAVA_17", find_java_17().map_err(Failure::from_error)?);
    script.args([&row.client, &row.release, &row.source]).arg(cache).stdin(Stdio::null()).kill_on_drop(true);
    let output = script.output().await.map_err(failed(&what))?;
    if !output.status.success() {
        let reason = tail(&String::from_utf8_lossy(&output.stderr), 8);
        return Err(Failure::failed(what).why(reason).next("install what testbench/client-releases/README.md lists"));
    }
    Ok(PathBuf::from(String::from_utf8_lossy(&output.stdout).trim()))
}

/// A client that has made all its attempts, and is still connected.
struct RunningClient {
    name: String,
    process: Child,
    /// What it has printed for each group.
    results: BTreeMap<String, String>,
}

fn name_group(client: &str, broker: &LoginBroker, login: &str) -> String {
    format!("{client}-at-{}-{login}", broker.release)
}

impl RunningClient {
    async fn use_brokers(
        run: &ScenarioRun,
        row: &ClientRelease,
        program: &Path,
        brokers: &[&LoginBroker],
    ) -> Result<Self, Failure> {
        let name = format!("{}-{}", row.describe(), row.source).replace(',', "").replace(' ', "-");
        let mut attempts = Vec::new();
        for broker in brokers {
            for (login, address) in &broker.addresses {
                attempts.push(format!("{},{login},{address}", name_group(&name, broker, login)));
            }
        }
        let log = run.folder.join(format!("{name}.log"));
        let mut command = Command::new(program);
        command.args(&attempts).current_dir(&run.folder).stdin(Stdio::piped()).stdout(Stdio::piped());
        command.stderr(File::create(&log).map_err(Failure::unwritten(&log))?).kill_on_drop(true);
        command.env("SET_TO", if row.set_to == EMPTY { "" } else { &row.set_to });
        let what = format!("{} did not report all its attempts", row.describe());
        let mut process = command.spawn().map_err(failed(&what))?;
        let output = process.stdout.as_mut().ok_or_else(|| Failure::failed(what.clone()))?;
        let mut lines = BufReader::new(output).lines();
        let mut results = BTreeMap::new();
        while results.len() < attempts.len() {
            let line = timeout(RESULT_MAX, lines.next_line()).await.map_err(failed(&what))?.map_err(failed(&what))?;
            let line = line.ok_or_else(|| Failure::failed(what.clone()).why(format!("see {name}.log")))?;
            run.transcribe(&line);
            let (group, result) =
                line.split_once(' ').ok_or_else(|| Failure::failed(what.clone()).why(line.clone()))?;
            results.insert(group.to_owned(), result.to_owned());
        }
        Ok(Self { name, process, results })
    }

    /// The broker is asked for the commits, because some clients commit in the background and report no failure.
    async fn list_served_logins(&self, broker: &LoginBroker) -> String {
        let mut served = Vec::new();
        for login in LOGINS {
            let group = name_group(&self.name, broker, login);
            let has_read = self.results.get(&group).is_some_and(|result| result == "ok");
            if has_read && holds_within(COMMIT_MAX, async || broker.has_commit(&group).await.unwrap_or(false)).await {
                served.push(login.to_owned());
            }
        }
        join_cell(&served, " ")
    }

    /// Waiting closes its input, at which it ends together with the processes that it has started.
    async fn stop(mut self) -> Result<(), Failure> {
        let what = format!("{} does not end", self.name);
        timeout(RESULT_MAX, self.process.wait()).await.map_err(failed(&what))?.map_err(failed(&what))?;
        Ok(())
    }
}
