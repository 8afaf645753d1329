//! Builds the controller of `docs/guides/library.md` as a crate outside the workspace, and lets it govern real brokers.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use cluster::{
    ClusterFixture as _, ClusterSetup, FIRST_CONTROLLER, REACTION_MAX, STEP_MAX, ScenarioRun, TestCluster, failed,
    holds_within, reserve_port, wait_until,
};
use diagnostics::Failure;
use local_process::ChildProcess;
use metadata_core::shell_command;
use testbed::repository_root;

const GUIDE: &str = include_str!("../../../../docs/guides/library.md");

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    run.step("the guide's crate is built");
    let program = build(run)?;
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 100).await?;

    run.step("the program starts with the guide's file");
    let settings = find_block("properties", 0)?
        .replace("localhost:2181", &cluster.zookeeper.connect_string())
        .replace(":9093", &format!(":{}", reserve_port()?))
        .replace(":9192", &format!(":{}", reserve_port()?));
    // Our brokers have changed this setting, so the guide has the reader add it.
    write(&run.folder.join("controller.properties"), &format!("{settings}log.index.size.max.bytes=65536\n"))?;
    let output = run.folder.join("my-controller.log");
    let process = File::create(&output).and_then(|stdout| {
        let stderr = stdout.try_clone()?;
        ChildProcess::spawn(&program.to_string_lossy(), &["controller.properties".to_owned()], |command| {
            command.current_dir(&run.folder).stdin(Stdio::null()).stdout(stdout).stderr(stderr);
        })
    });
    let process = process.map_err(failed("the program does not start"))?;
    let read_output = || fs::read_to_string(&output).unwrap_or_default();
    wait_until("the program has taken over or failed", async || !read_output().is_empty()).await?;
    let controller = cluster.zookeeper.read_controller().await;
    let is_in_charge = controller == Some(FIRST_CONTROLLER) && process.poll_exit_status().is_none();
    if !run.check("it is the controller", is_in_charge, read_output()) {
        return Ok(());
    }

    run.step("a topic is created");
    cluster.wait_until_in_sync().await?;
    let created = cluster.client.create_topic(0, "payments", &[&[0, 1]]).await;
    run.check("it creates a topic", created.is_ok(), format!("{created:?}"));
    let is_stored = holds_within(REACTION_MAX, async || cluster.zookeeper.has("/brokers/topics/payments").await).await;
    run.check("ZooKeeper gets the topic", is_stored, read_output());
    cluster.client.write(0, "payments", 0, 100).await?;

    run.step("broker 0 dies");
    cluster.brokers[0].kill(&cluster.zookeeper).await?;
    let has_moved =
        async || cluster.client.read_partition(1, "orders", 0).await.is_ok_and(|partition| partition.leader == Some(1));
    run.check("its partition gets a new leader", holds_within(REACTION_MAX, has_moved).await, read_output());
    cluster.client.write(1, "orders", 0, 100).await?;
    cluster.brokers[0].start().await?;
    cluster.check_works().await?;

    run.step("Ctrl-C");
    process.signal("INT").map_err(failed("the program gets no signal"))?;
    holds_within(STEP_MAX, async || process.poll_exit_status().is_some()).await;
    run.check("the program succeeds", process.poll_exit_status().is_some_and(|status| status.success()), read_output());
    run.check("a broker is the controller again", cluster.is_governed_by_broker().await, read_output());
    cluster.check_works().await
}

fn build(run: &ScenarioRun) -> Result<PathBuf, Failure> {
    let source = run.folder.join("my-controller/src");
    fs::create_dir_all(&source).map_err(Failure::unwritten(&source))?;
    write(&source.join("main.rs"), find_block("rust,no_run", 0)?)?;
    let manifest = find_block("toml", 0)?.replace("../zk2kraft/", &format!("{}/", repository_root().display()));
    build_crate(run, "my-controller", &manifest)
}

/// Builds the crate in this folder of the run with our versions of its dependencies, and returns its program. The dependencies are
/// kept for the next run.
pub(super) fn build_crate(run: &ScenarioRun, name: &str, manifest: &str) -> Result<PathBuf, Failure> {
    let root = repository_root();
    let folder = run.folder.join(name);
    write(&folder.join("Cargo.toml"), manifest)?;
    fs::copy(root.join("Cargo.lock"), folder.join("Cargo.lock")).map_err(Failure::unwritten(&folder))?;
    let target = root.join("target/library-guide");
    run.run_shell(&shell_command!(
        "cd {} && CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false cargo build --quiet --target-dir {}",
        name,
        target
    ))?;
    Ok(target.join("debug").join(name))
}

/// A block of code in the guide, counted from 0 among those in its language.
pub(super) fn find_block(language: &str, number: usize) -> Result<&'static str, Failure> {
    let block = GUIDE.split(&format!("```{language}\n")).nth(number + 1).and_then(|rest| rest.split_once("```"));
    block.map(|(code, _)| code).ok_or_else(|| Failure::failed(format!("the guide has no block {number} of {language}")))
}

pub(super) fn write(file: &Path, text: &str) -> Result<(), Failure> {
    fs::write(file, text).map_err(Failure::unwritten(file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guide_shows_the_example() {
        let example = include_str!("../../../../libs/controller/controller/examples/take_over.rs");
        let (_header, code) = example.split_once("\n\n").unwrap();
        assert_eq!(find_block("rust,no_run", 0).unwrap(), code);
    }

    #[test]
    fn the_guide_and_readme_show_lines_of_the_audited_controller() {
        let example = include_str!("../../../../libs/controller/controller/examples/audited/main.rs");
        let readme = include_str!("../../../../README.md").split("```rust,ignore\n").nth(1).unwrap();
        for block in [find_block("rust,ignore", 0).unwrap(), readme.split_once("```").unwrap().0] {
            let mut lines = example.lines().map(str::trim);
            for shown in block.lines().map(str::trim) {
                assert!(lines.any(|line| line == shown), "{shown}");
            }
        }
    }
}
