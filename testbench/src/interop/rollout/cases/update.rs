//! A migration that the last release has begun, and that the tested build goes on with.

use std::cell::Cell;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::lab::{DESK, FOLDER, ORDERS, RolloutSite};
use cluster::{ClusterFixture as _, CommandOutput, MessageCode};
use diagnostics::Failure;
use futures::future::try_join_all;
use testbed::repository_root;
use testbed::subprocess::find_own_program;
use tokio::process::Command;
use tokio::time::sleep;
use zk_servers::find_target_folder;

/// The commit of the last release.
const RELEASE: &str = "e6e0a28d";
const INSTALLED: &str = "/usr/local/libexec/zk2kraft";
const WATCH_INTERVAL: Duration = Duration::from_millis(250);

/// The program of the last release. It is built once, from this repository's history.
async fn find_released_program(site: &RolloutSite<'_>) -> Result<PathBuf, Failure> {
    const BUILD: &str = "rm -rf \"$1.source\" && git clone --quiet --shared --no-checkout . \"$1.source\" && cd \"$1.source\" && \
        git checkout --quiet \"$0\" && CARGO_INCREMENTAL=0 cargo build --quiet --locked --package zk2kraft --target-dir target && \
        install --strip target/debug/zk2kraft \"$1\" && rm -rf \"$1.source\"";
    let program = find_target_folder().join(format!("zk2kraft-{RELEASE}"));
    if program.exists() {
        return Ok(program);
    }

    site.run.step(format_args!("the program of {RELEASE} is built, which takes some minutes"));
    let mut shell = Command::new("sh");
    shell
        .args(["-c", BUILD, RELEASE])
        .arg(&program)
        .current_dir(repository_root())
        .env_remove("RUSTC_WORKSPACE_WRAPPER");
    let output = shell.kill_on_drop(true).output().await.map_err(Failure::from_error)?;
    if !output.status.success() {
        return Err(Failure::failed(format!("the program of {RELEASE} can't be built"))
            .why(String::from_utf8_lossy(&output.stderr).trim())
            .next("in a shallow clone, run `git fetch --unshallow`"));
    }
    Ok(program)
}

/// Gives the operator this program, and returns its build.
async fn switch_to(site: &RolloutSite<'_>, program: &Path) -> Result<String, Failure> {
    site.cluster.machines.install(program).await?;
    let version = site.run_on(DESK, "zk2kraft --version").await?;
    site.run.step(format_args!("the operator has {version}"));
    Ok(version.trim_start_matches(|letter: char| letter != ' ').trim_start_matches(" xtask").trim().to_owned())
}

/// The last release begins a migration with these flags. Returns its build.
async fn begin_with_release(site: &RolloutSite<'_>, flags: &str) -> Result<String, Failure> {
    let build = switch_to(site, &find_released_program(site).await?).await?;
    site.init().await?;
    site.migrate(flags).await?;
    Ok(build)
}

async fn ask_controllers(site: &RolloutSite<'_>, script: &str) -> Result<Vec<String>, Failure> {
    try_join_all(site.cluster.layout.controller_hosts().map(|host| site.run_on(host, script))).await
}

/// Checks the process of each controller, and not only its file.
async fn check_controllers_run(site: &RolloutSite<'_>, build: &str) -> Result<(), Failure> {
    let running = ask_controllers(site, "/proc/$(pgrep --full '[c]ontroller run')/exe --version").await?;
    site.run.check(
        &format!("every controller runs {build}"),
        running.iter().all(|line| line.ends_with(build)),
        running.join(", "),
    );
    let kept = ask_controllers(site, "find /etc /usr/local -name '*before-update*'").await?.concat();
    site.run.check("no copy of the old files is left", kept.is_empty(), kept);
    Ok(())
}

/// Runs a command, and checks that clients saw every broker and the same leaders throughout.
async fn attempt_unnoticed(site: &RolloutSite<'_>, words: &str) -> Result<CommandOutput, Failure> {
    let client = &site.cluster.client;
    let read_leaders = async |via| {
        let metadata = client.read_metadata(via).await?;
        let brokers = Vec::from_iter(site.broker_ids().into_iter().filter(|id| metadata.brokers.contains_key(id)));
        let partitions = metadata.partitions.into_iter().filter(|partition| partition.topic == ORDERS);
        let mut leaders = Vec::from_iter(partitions.map(|partition| (partition.partition, partition.leader)));
        leaders.sort();
        Ok::<_, Failure>((brokers, leaders))
    };
    let before = read_leaders(2).await?;
    let readings = Cell::new(0);
    let change = Cell::new(None);
    let watch = async || -> Infallible {
        loop {
            for via in site.broker_ids() {
                match read_leaders(via).await {
                    Ok(now) if now == before => readings.set(readings.get() + 1),
                    other => change.set(Some(format!("broker {via} showed {other:?} in place of {before:?}"))),
                }
            }
            sleep(WATCH_INTERVAL).await;
        }
    };

    site.run.step(words);
    let output = tokio::select! {
        output = site.attempt(words) => output?,
        never = watch() => match never {},
    };
    let change = change.take();
    let holds = change.is_none() && readings.get() > 0;
    let seen = change.unwrap_or_else(|| format!("{} readings", readings.get()));
    site.run.check("no broker was fenced, and no leader has moved", holds, seen);
    Ok(output)
}

pub(super) async fn update_after_takeover(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let old = begin_with_release(site, "--until takeover").await?;
    let new = switch_to(site, site.run.lab.program()).await?;
    let status = site.require("status").await?;
    let is_named = site.cluster.layout.controller_hosts().into_iter().all(|host| {
        let is_outdated = status.warns_of(MessageCode::ControllerOutdated.about(host));
        is_outdated
            && !status.warns_of(MessageCode::ControllerDown.about(host))
            && status.object()["builds"][host] == old
    });
    site.run.check("`status` names the old build on each machine, and calls no controller down", is_named, status);

    let update = attempt_unnoticed(site, "migrate --yes --until controllers").await?;
    site.run.check("the update succeeds", update.succeeded(), update);
    check_controllers_run(site, &new).await?;
    let entries = ask_controllers(site, "tail -n 1 /var/lib/kafka-controller/*/audit.jsonl").await?;
    site.run.check(
        "each audit log names the new build",
        entries.iter().all(|entry| entry.contains(&new)),
        entries.join(" "),
    );

    switch_to(site, &find_released_program(site).await?).await?;
    // It takes the line for a mistake, and the fixture would take that exit code for one of the scenario.
    let downgrade = format!("cd {FOLDER}; zk2kraft migrate --yes --until controllers 2>&1 || echo exit=$?");
    let refusal = site.run_on(DESK, &downgrade).await?;
    site.run.check(
        "the old program refuses the folder",
        refusal.ends_with("exit=2") && refusal.contains("`build`"),
        refusal,
    );
    check_controllers_run(site, &new).await?;

    switch_to(site, site.run.lab.program()).await?;
    site.roll_back().await.map(drop)
}

pub(super) async fn undo_faulty_build_and_go_back(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let describe = format!("cat {INSTALLED} /etc/kafka-controller/zk2kraft-*.properties | cksum");
    let old = begin_with_release(site, "--brokers 1").await?;
    let before = ask_controllers(site, &describe).await?;

    switch_to(site, &find_own_program()?.with_file_name("deaf-zk2kraft")).await?;
    let update = attempt_unnoticed(site, "migrate --yes --until controllers").await?;
    let has_tried_one = update
        .list_announced_codes()
        .iter()
        .filter(|code| code.starts_with(MessageCode::InstallingController.name()))
        .count()
        == 1;
    let is_undone = update.was_refused_with(MessageCode::UpdateUndone);
    site.run.check(
        "a build that serves no broker is tried on one machine, and taken out again",
        is_undone && has_tried_one,
        update,
    );
    site.run.check(
        "the machines have their old program and files",
        ask_controllers(site, &describe).await? == before,
        "",
    );
    check_controllers_run(site, &old).await?;
    site.check_has_controller().await;

    let new = switch_to(site, site.run.lab.program()).await?;
    site.roll_back().await?;
    let entry = site.run_on(DESK, &format!("grep '\"rollback\"' {FOLDER}/audit.jsonl | tail -n 1")).await?;
    site.run.check("the new build has given the controller role back", entry.contains(&new), entry);
    Ok(())
}

pub(super) async fn update_before_finish(site: &RolloutSite<'_>) -> Result<(), Failure> {
    begin_with_release(site, "--until hand-over").await?;
    let new = switch_to(site, site.run.lab.program()).await?;
    let processes = site.list_kafka_controllers().await?;
    site.migrate("--until hand-over").await?;
    let programs = ask_controllers(site, &format!("{INSTALLED} --version")).await?;
    site.run.check(
        "each machine has the new program",
        programs.iter().all(|line| line.ends_with(&new)),
        programs.join(", "),
    );
    site.run.check("none of Kafka's controllers was restarted", site.list_kafka_controllers().await? == processes, "");
    site.migrate("").await?;
    site.check_is_finished().await
}

pub(super) async fn update_half_way(site: &RolloutSite<'_>) -> Result<(), Failure> {
    begin_with_release(site, "--brokers 1").await?;
    let new = switch_to(site, site.run.lab.program()).await?;
    let update = attempt_unnoticed(site, "migrate --yes --until controllers").await?;
    site.run.check("the update succeeds", update.succeeded(), update);
    check_controllers_run(site, &new).await?;
    site.migrate("").await?;
    site.check_is_finished().await
}
