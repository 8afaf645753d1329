//! A job that Kafka 4 locks out runs for the first time after the hand-over, and the runbook leads back to Kafka 3.9.

use cluster::ClusterFixture as _;
use cluster::lab::{BROKERS, DESK, FOLDER, RolloutSite};
use diagnostics::Failure;
use testbed::kafka::TestedRelease;

use crate::interop::month_after::Runbook;

const JOB: &str = include_str!("old_job.py");
const TOPIC: &str = "monthly";
const REFUSAL: &str = "CLIENTS_REFUSED:Produce.v2";
const SECTION: &str = "Back to Kafka 3.9";

/// Returns `written`, or what the brokers did instead.
async fn run_job(site: &RolloutSite<'_>) -> Result<String, Failure> {
    let addresses = BROKERS.map(|id| format!("broker{id}:9094")).join(" ");
    site.run_on(DESK, &format!("python3 - {TOPIC} {addresses} <<'END'\n{JOB}END")).await
}

/// Pastes the runbook's functions and these texts, and returns what they have printed.
async fn paste(site: &RolloutSite<'_>, runbook: &Runbook, texts: &[&str]) -> Result<String, Failure> {
    let output = site.run_on(DESK, &runbook.paste(&format!("{FOLDER}/installation"), texts)?).await?;
    site.run.transcribe(&output);
    Ok(output)
}

async fn find_locked_out_job(site: &RolloutSite<'_>, runbook: &Runbook) -> Result<(), Failure> {
    let run = site.run;
    let status = site.require("status").await?;
    let is_open =
        status.object()["stage"] == "finish" && status.read_screen().contains("way back to Kafka 3.9 is open");
    run.check("`status` says that the way back is open", is_open, status);

    run.step("the monthly job runs");
    let result = run_job(site).await?;
    run.check("Kafka 4 locks the job out", result == "closed", result);
    for words in ["status", "migrate --yes"] {
        let output = site.attempt(words).await?;
        let is_named = output.list_roll_call_blockers().iter().any(|blocker| blocker.starts_with(REFUSAL));
        let is_advised = output.object().to_string().contains(SECTION);
        let promise = format!("`{words}` is refused, names the job, and points to the runbook");
        run.check(&promise, output.was_refused() && is_named && is_advised, output);
    }

    let described = paste(site, runbook, &["choose 3000 && ask_controllers kafka-features.sh describe"]).await?;
    let version = described.lines().find(|line| line.contains("metadata.version")).unwrap_or_default();
    run.check("Kafka's features are not raised", version.contains("FinalizedVersionLevel: 3."), version);
    Ok(())
}

async fn check_runs_kafka_3_9(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let version = TestedRelease::V3_9.version();
    let brokers = site.ask_brokers("version").await?;
    site.run.check("every broker runs Kafka 3.9", brokers.iter().all(|found| found == version), brokers.join(", "));

    let hosts = site.cluster.layout.controller_hosts();
    let mut logged = Vec::new();
    for host in hosts {
        let last_start = "grep -ho 'Kafka version: [0-9.]*' /var/log/kafka-controller-*/server.log | tail -n 1";
        logged.push(site.run_on(host, last_start).await?);
    }
    let have_all_logged = logged.iter().all(|line| line.ends_with(version));
    site.run.check("every controller has logged a start of Kafka 3.9", have_all_logged, logged.join(", "));
    site.check_has_controller().await;
    Ok(())
}

pub(super) async fn go_back_to_kafka_3_9(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.cluster.client.create_topic(1, TOPIC, &[&BROKERS]).await?;
    site.migrate("--until clean-up").await?;
    site.check_releases(&BROKERS).await?;
    let search = "find /etc /usr/local -name '*zk2kraft*'";
    let mut left = Vec::new();
    for host in site.cluster.layout.hosts() {
        left.extend(site.run_on(host, search).await?.lines().map(|path| format!("{host}:{path}")));
    }
    site.run.check("zk2kraft is removed from the machines", left.is_empty(), left.join(", "));
    let runbook = site.run_on(DESK, &format!("cat {FOLDER}/installation/README.md")).await.map(Runbook)?;
    find_locked_out_job(site, &runbook).await?;

    site.run.step(format_args!("the runbook: {SECTION}"));
    let before = site.cluster.client.acknowledged();
    let blocks = runbook.list_blocks(SECTION, "bash")?;
    paste(site, &runbook, &Vec::from_iter(blocks.iter().map(String::as_str))).await?;
    let meanwhile = site.cluster.client.acknowledged().saturating_sub(before);
    site.run.check("messages were acknowledged on the way back", meanwhile > 0, meanwhile);
    check_runs_kafka_3_9(site).await?;

    let result = run_job(site).await?;
    site.run.check("the job works", result == "written", result);
    Ok(())
}
