//! The weeks half-way: two operators share a migration that is rolled back once, because Kafka 4 refuses a job.
//!
//! This file has the story, and [`team`] the two operators and what their commands must agree on.

mod team;

use cluster::lab::{BROKERS, ClusterLayout, DESK, MixedCluster, RolloutSite};
use cluster::{REACTION_MAX, holds_within, wait_until};
use diagnostics::Failure;
use kafka_protocol::messages::ApiVersionsRequest;
use kafka_protocol::protocol::StrBytes;
use metadata_core::shell_command;
use testbed::kafka::TestedRelease;
use zk_servers::find_target_folder;

use self::team::{BUSY_GROUPS, FIRST, SECOND, Team};

/// Each broker has `zookeeper.connect=localhost:2181`, so it depends on the member beside it.
pub(super) const LAYOUT: ClusterLayout =
    ClusterLayout::Mixed(MixedCluster { shapes: &["tidy"; 3], has_ensemble: true, is_secured: false, is_old: false });

const GROUPS: usize = 3000;

const JOB: &str = "nightly-export";
const JOB_VERSION: &str = "1.0";

/// The job runs on the operators' machine, whose address this has.
const JOB_REFUSED: &str = "CLIENTS_REFUSED:Produce.v2@192.0.2.1";

/// Why the first operator accepts the old requests that `check` has found, and why the second accepts the job's fate.
const FIRST_REASON: &str = "the export is said to be upgraded";
const SECOND_REASON: &str = "the export was switched off for good";

/// The two answers of `status`, as its fields are named. The controllers' metrics have a prefix.
const CLIENTS_HARMED: &str = "clients_harmed";
const ROLLBACK_WOULD_WORK: &str = "rollback_would_work";

/// The pages have no codes, so these are the words of the plan about the trial, and those of the report's table.
const TRIAL_PASSED: &str = "Passed";
const REPORTED_EVENTS: [&str; 4] = [">trial of ", "attempt 1<", ">rollback<", "attempt 2<"];

const ZOOKEEPER_FILE: &str = "/opt/kafka/config/zookeeper.properties";

async fn start_applications(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.run.step(format_args!("{GROUPS} groups commit, and {} of them go on", BUSY_GROUPS.len()));
    site.cluster.client.create_topic(1, "exports", &[&BROKERS]).await?;
    let script = format!(
        "cat >applications.py <<'END'\n{}END
         python3 applications.py leave-groups {}
         systemd-run --unit consumers python3 /root/applications.py consume {}",
        include_str!("applications.py"),
        GROUPS - BUSY_GROUPS.len(),
        BUSY_GROUPS.join(" ")
    );
    site.run_on(DESK, &script).await.map(drop)
}

/// Runs the job at broker 1. Without the `expected` outcome the rest of the story would mean nothing.
async fn run_job(site: &RolloutSite<'_>, expected: &str) -> Result<(), Failure> {
    let outcome = site.run_on(DESK, &format!("python3 applications.py export {JOB} {JOB_VERSION}")).await?;
    site.run.step(format_args!("the job runs, and its message is {outcome}"));
    if outcome == expected { Ok(()) } else { Err(Failure::failed(format!("the job's message was not {expected}"))) }
}

/// Checks that the controllers publish this answer, and that none of them publishes the other.
async fn check_metric(site: &RolloutSite<'_>, name: &str, wanted: bool) {
    let script = format!(
        "port=$(($(sed -n 's/^first_port = //p' {SECOND}/zk2kraft.toml) + 1))
         for host in {}; do
             exec 3<>/dev/tcp/$host/$port
             printf 'GET /metrics HTTP/1.1\\r\\nHost: %s\\r\\nConnection: close\\r\\n\\r\\n' $host >&3
             timeout 10 sed -n 's/^zk2kraft_{name} //p' <&3
         done",
        LAYOUT.controller_hosts().join(" ")
    );
    let wanted = if wanted { "1.0" } else { "0.0" };
    let mut seen = String::new();
    let is_published = holds_within(REACTION_MAX, async || {
        seen = site.run_on(DESK, &script).await.unwrap_or_else(|failure| failure.to_string());
        !seen.is_empty() && seen.lines().all(|value| value == wanted)
    })
    .await;
    site.run.check(
        &format!("the controllers' metric zk2kraft_{name} is {wanted}"),
        is_published,
        format_args!("{seen:?}"),
    );
}

/// Waits until ZooKeeper's member on broker1 answers with this word.
async fn wait_for_member(site: &RolloutSite<'_>, word: &str) -> Result<(), Failure> {
    let script = format!("exec 3<>/dev/tcp/localhost/2181; echo srvr >&3; timeout 2 grep '{word}' <&3");
    wait_until(&format!("ZooKeeper on broker1 says {word:?}"), async || site.run_on("broker1", &script).await.is_ok())
        .await
}

/// With other ports it neither finds its peers nor is found.
async fn isolate_member(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.run.step("ZooKeeper's member on broker1 is up, but outside its quorum");
    let script = format!("sed -i s/:2888:3888/:2889:3889/ {ZOOKEEPER_FILE}; systemctl restart zookeeper");
    site.run_on("broker1", &script).await?;
    wait_for_member(site, "not currently serving").await
}

async fn repair_member(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.run.step("that member is repaired");
    let script = format!("sed -i s/:2889:3889/:2888:3888/ {ZOOKEEPER_FILE}; systemctl restart zookeeper");
    site.run_on("broker1", &script).await?;
    wait_for_member(site, "Mode:").await
}

/// The controllers' machines that have a copy of the record.
async fn list_record_copies(site: &RolloutSite<'_>) -> Vec<&'static str> {
    let mut hosts = Vec::new();
    for host in LAYOUT.controller_hosts() {
        if site.run_on(host, "ls /var/lib/zk2kraft-record/*.json.gz").await.is_ok() {
            hosts.push(host);
        }
    }
    hosts
}

/// The level of `metadata.version`, according to broker 2.
async fn read_metadata_level(site: &RolloutSite<'_>) -> Option<i16> {
    let request = ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("testbench"))
        .with_client_software_version(StrBytes::from_static_str("1"));
    let features = site.cluster.client.ask(2, &request, 3).await.ok()?.finalized_features;
    features.iter().find(|feature| feature.name.as_str() == "metadata.version").map(|feature| feature.max_version_level)
}

/// Copies a page from an operator's folder into that of the run, and checks that it has each of these texts.
async fn check_page(site: &RolloutSite<'_>, operator: &str, name: &str, texts: &[&str]) -> Result<(), Failure> {
    let page = site.run_on(DESK, &format!("cat {operator}/{name} || true")).await?;
    let copy = site.run.folder.join(name);
    std::fs::write(&copy, &page).map_err(Failure::unwritten(&copy))?;
    let missing = Vec::from_iter(texts.iter().filter(|text| !page.contains(**text)));
    site.run.check(&format!("{name} names {texts:?}"), missing.is_empty(), format_args!("missing: {missing:?}"));
    Ok(())
}

async fn try_takeover(team: &Team<'_>) -> Result<(), Failure> {
    let site = team.site;
    team.init(FIRST).await?;
    let acceptance = format!("accept = [\\n    \"OLD_CLIENTS:Produce\", # {FIRST_REASON}\\n]");
    site.run_on(DESK, &format!("sed -i '/^cluster = /a {acceptance}' {FIRST}/zk2kraft.toml")).await?;
    team.check_success(FIRST, "migrate --yes --trial 10").await?;
    site.cluster.wait_until_in_sync().await?;
    team.check_success(FIRST, "check").await?;
    check_page(site, FIRST, "plan.html", &["OLD_CLIENTS:Produce", FIRST, FIRST_REASON, TRIAL_PASSED]).await
}

async fn go_half_way(team: &Team<'_>) -> Result<(), Failure> {
    let site = team.site;
    team.check_success(FIRST, "migrate --yes --brokers 1").await?;
    site.check_releases(&[1]).await?;
    team.init(SECOND).await?;
    let status = team.compare("half-way").await?;
    site.run.check("nothing is wrong yet", status.succeeded(), &status);
    check_metric(site, CLIENTS_HARMED, false).await;
    Ok(())
}

/// This comes before the job's refusal, after which `status` exits with 3 in any case.
async fn watch_way_back(team: &Team<'_>) -> Result<(), Failure> {
    let site = team.site;
    isolate_member(site).await?;
    let status = team.compare("with a sick member").await?;
    let is_noticed = status.was_refused() && status.object()[ROLLBACK_WOULD_WORK] == false;
    site.run.check("`status` exits with 3, and says that a rollback would not work", is_noticed, &status);
    check_metric(site, ROLLBACK_WOULD_WORK, false).await;

    repair_member(site).await?;
    let status = team.compare("after the repair").await?;
    let is_well = status.succeeded() && status.object()[ROLLBACK_WOULD_WORK] == true;
    site.run.check("`status` exits with 0, and says that a rollback would work", is_well, &status);
    check_metric(site, ROLLBACK_WOULD_WORK, true).await;
    Ok(())
}

/// The reboot clears the broker's counts, so the second operator can only learn of the job from the record.
async fn refuse_job_and_reboot(team: &Team<'_>) -> Result<(), Failure> {
    let site = team.site;
    run_job(site, "refused").await?;
    let status = team.attempt(FIRST, "status").await?;
    site.run.check("`status` exits with 3, and names the refusal", status.was_refused_with(JOB_REFUSED), &status);
    let served = status.list_roll_call_names("served", "software");
    site.run.check("the job is not called served", !served.concat().contains(JOB), served.join(", "));

    site.run.step("broker1 is rebooted");
    site.cluster.machines.power_off(&["broker1"]).await?;
    site.cluster.machines.power_on(&["broker1"]).await?;
    wait_for_member(site, "Mode:").await?;
    site.cluster.wait_until_in_sync().await?;
    let status = team.compare("after the reboot").await?;
    site.run.check("the second operator learns of the refusal", status.was_refused_with(JOB_REFUSED), &status);
    check_metric(site, CLIENTS_HARMED, true).await;
    Ok(())
}

async fn add_broker(team: &Team<'_>) -> Result<(), Failure> {
    const ADVICE: &str = "[brokers.hosts]";
    let site = team.site;
    site.run.step("broker 4 is added, with the old release");
    site.cluster.machines.power_on(&["broker4"]).await?;
    site.cluster.machines.start_broker(4, site.cluster.old_release).await?;
    // While it starts, two operators who ask one after the other don't see the same cluster.
    let has_joined = async || {
        site.cluster.client.read_metadata(2).await.is_ok_and(|seen| seen.brokers.contains_key(&4))
            && team.attempt(FIRST, "status").await.is_ok_and(|status| status.object()[ROLLBACK_WOULD_WORK] == true)
    };
    wait_until("broker 4 has joined", has_joined).await?;
    let status = team.compare("with a broker that the files lack").await?;
    let is_advised = status.mentions(ADVICE) && !status.suggests("retire");
    site.run.check("the advice is to add it to zk2kraft.toml, and not to retire it", is_advised, &status);

    site.run_on(DESK, &format!("sed -i '/^3 = /a 4 = \"broker4\"' {FIRST}/zk2kraft.toml {SECOND}/zk2kraft.toml"))
        .await?;
    let attached = team.attempt(FIRST, "migrate --yes --until controllers").await?;
    let has_no_other_fault = attached.succeeded() || attached.was_refused_with(JOB_REFUSED);
    site.run.check("`migrate --until controllers` objects at most to the job", has_no_other_fault, &attached);
    site.check_agent_services(&[4]).await?;
    let status = team.compare("with that broker in the files").await?;
    site.run.check("that ends the advice", !status.mentions(ADVICE) && !status.suggests("retire"), &status);
    Ok(())
}

async fn roll_back(team: &Team<'_>) -> Result<(), Failure> {
    let site = team.site;
    isolate_member(site).await?;
    let before = site.broker(1).describe().await?;
    let refused = team.attempt(FIRST, "rollback --yes").await?;
    site.run.check("`rollback` fails, and names the cause", refused.has_failed_with("OLD_LAUNCH_FAILS:1"), &refused);
    let after = site.broker(1).describe().await?;
    site.run.check("broker 1 keeps its process and its files", after == before, format_args!("{before}, then {after}"));
    repair_member(site).await?;

    team.check_success(FIRST, "rollback --yes").await?;
    site.check_is_on_zookeeper().await?;
    let copies = list_record_copies(site).await;
    site.run.check(
        "each controller's machine keeps the record",
        copies == LAYOUT.controller_hosts(),
        copies.join(", "),
    );
    team.compare("after the rollback").await?;
    site.run.step("the first operator's folder is deleted");
    site.run_on(DESK, &format!("rm -r {FIRST}")).await.map(drop)
}

/// The job does not run in this attempt. Returns what must be accepted to go on.
async fn stop_before_finalize(team: &Team<'_>) -> Result<Vec<String>, Failure> {
    let site = team.site;
    let stopped = team.attempt(SECOND, "migrate --yes").await?;
    let mut blockers = stopped.list_roll_call_blockers();
    blockers.sort();
    let mut expected = [JOB_REFUSED.to_owned(), format!("CLIENT_NOT_SERVED:{JOB}-{JOB_VERSION}")];
    expected.sort();
    let is_named = expected.iter().all(|code| stopped.was_refused_with(code));
    site.run.check("`migrate` stops, and names the job and its refusal in the first attempt", is_named, &stopped);
    site.run.check("nothing else needs a decision", blockers == expected, blockers.join(", "));
    team.check_busy_clients_are_served(&stopped);
    site.check_releases(&BROKERS).await?;
    let version = site.broker(4).ask("version").await?;
    site.run.check("the added broker runs Kafka 4 too", version == TestedRelease::V4.version(), &version);

    team.init(FIRST).await?;
    let status = team.compare("before finalize").await?;
    let object = status.object();
    let is_open = object["stage"] == "finalize" && object["can_be_undone"] == true;
    site.run.check("finalize is next, and the way back is open", is_open, &object["stage"]);
    let unseen = status.list_roll_call_names("not_seen", "software");
    site.run.check("`status` shows the job as not seen", unseen.concat().contains(JOB), unseen.join(", "));
    Ok(blockers)
}

async fn accept_and_clean_up(team: &Team<'_>, blockers: &[String]) -> Result<(), Failure> {
    let site = team.site;
    let mut words = "migrate --yes".to_owned();
    for blocker in blockers {
        words += &format!(" --accept '{blocker}'");
    }
    if !blockers.is_empty() {
        words += &format!(" --because '{SECOND_REASON}'");
    }
    let before = read_metadata_level(site).await;
    let cleaned = team.check_success(SECOND, &words).await?;
    let after = read_metadata_level(site).await;
    let is_kept = before.is_some() && after == before && cleaned.object()["stage"] == "finish";
    site.run.check("the features are not raised yet", is_kept, format_args!("level {before:?}, then {after:?}"));
    site.check_is_finished().await?;

    for file in ["report.html", "installation/README.md"] {
        let is_written = site.run_on(DESK, &format!("test -s {SECOND}/{file}")).await.is_ok();
        site.run.check(&format!("{file} is written"), is_written, format_args!("in {SECOND}"));
    }
    let mut texts = vec![JOB, JOB_REFUSED, FIRST, FIRST_REASON, SECOND, SECOND_REASON];
    texts.extend(REPORTED_EVENTS);
    check_page(site, SECOND, "report.html", &texts).await?;
    team.compare("after the clean-up").await.map(drop)
}

async fn raise_features(team: &Team<'_>) -> Result<(), Failure> {
    let site = team.site;
    let before = read_metadata_level(site).await;
    team.check_success(SECOND, "migrate --yes").await?;
    let is_raised = holds_within(REACTION_MAX, async || read_metadata_level(site).await > before).await;
    site.run.check("the features are raised", before.is_some() && is_raised, format_args!("from level {before:?}"));
    let copies = list_record_copies(site).await;
    site.run.check("no machine keeps the record", copies.is_empty(), copies.join(", "));
    Ok(())
}

async fn tell_story(team: &Team<'_>) -> Result<(), Failure> {
    start_applications(team.site).await?;
    run_job(team.site, "written").await?;
    try_takeover(team).await?;
    go_half_way(team).await?;
    watch_way_back(team).await?;
    refuse_job_and_reboot(team).await?;
    add_broker(team).await?;
    roll_back(team).await?;
    let blockers = stop_before_finalize(team).await?;
    accept_and_clean_up(team, &blockers).await?;
    raise_features(team).await
}

pub(super) async fn spend_weeks(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let team = Team::new(site);
    let ended = tell_story(&team).await;
    team.check_no_busy_client_was_doubted();

    // The folder of the run is deleted if every check holds.
    let folder = find_target_folder().join("test-output/two-weeks").display().to_string();
    site.run.step(format_args!("the pages and the commands' output are in {folder}"));
    let copy = shell_command!("rm -rf {}; mkdir -p {}; cp -r . {}", folder, folder, folder);
    let kept = site.run.run_shell(&copy);
    ended.and(kept.map(drop))
}
