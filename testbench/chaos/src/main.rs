//! `cargo xtask chaos`: kills `controller` with SIGKILL at random moments of the copy and of dual-write, runs it again,
//! and compares the result znode by znode. `--at` is in [`at`].

mod at;
mod dispatch;
mod end_state;
mod two_writers;

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use diagnostics::Failure;
use kafka_config::Properties;
use serde_json::Value;
use stand_ins::change::{make_change, make_random_changes, quota_change};
use stand_ins::seed::{SeedOptions, SeededRandom};
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};
use testbed::subprocess::{
    ComparisonCounts, controller_command, counted, end, find_own_program, run_to_success, this_program,
    wait_for_dual_write,
};
use testbed::zookeeper::open_or_start;
use tokio::process::{Child, Command};
use zk2kraft::cli::ZooKeeperArgs;

#[derive(clap::Args)]
pub(crate) struct ChaosArgs {
    #[command(flatten)]
    zookeeper: ZooKeeperArgs,

    /// Kills during the copy, and again as many in dual-write; with --two-writers, in dual-write only
    #[arg(long, default_value_t = 20, value_name = "N")]
    kills: u32,

    /// Seed of the kill times, the clusters and the changes
    #[arg(long, default_value_t = 1, value_name = "N")]
    seed: u64,

    /// Ordinary topics of each cluster
    #[arg(long, default_value_t = 300, value_name = "N")]
    topics: u32,

    /// Partitions of each ordinary topic
    #[arg(long, default_value_t = 10, value_name = "N")]
    partitions_per_topic: u32,

    /// Instead: kill it while clients and brokers without migration settings change the same settings
    #[arg(long)]
    two_writers: bool,

    /// Instead: kill it at this moment (`copy-end:before`; `sync-multi-3:after` for the third of its kind), at both
    /// moments of a step (`copy-end`), or at `all`
    #[arg(long, value_name = "MOMENT", conflicts_with_all = ["kills", "two_writers"])]
    at: Option<String>,

    /// Instead: list the moments for --at
    #[arg(long, conflicts_with_all = ["kills", "at", "zookeeper", "zookeeper_config"])]
    list: bool,
}

impl ChaosArgs {
    /// The clusters that `seed` generates for these flags.
    fn cluster(&self) -> SeedOptions {
        SeedOptions {
            topics: self.topics,
            partitions_per_topic: self.partitions_per_topic,
            seed: self.seed,
            ..SeedOptions::default()
        }
    }
}

/// Changes to request in each round of dual-write: more than can be made before the kill.
const CHANGES: u64 = 1_000_000;

/// The results of the dual-write rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct DualWriteResults {
    /// Rounds in which the kill came after some changes had been made and while others were on their way.
    rounds: u32,
    /// Records of changes that were in the log after the kills.
    records: i64,
}

/// A cluster with its own path in the ZooKeeper and its own data directory.
struct ChaosCluster {
    config: PathBuf,
    data_dir: PathBuf,
}

fn main() -> std::process::ExitCode {
    zk2kraft::program::run::<dispatch::ChaosVerb>(testbed::PROGRAM_NAME)
}

pub(crate) async fn run(args: ChaosArgs, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    if args.list {
        return Ok(at::list());
    }
    let (zookeeper, _server) = interrupt.run_unless_requested(open_or_start(&args.zookeeper, shell)).await?;
    let folder = tempfile::tempdir().map_err(|error| Failure::failed("can't make a folder").because(&error))?;
    let servers = zookeeper.connector.describe();
    let mut random = SeededRandom::of(args.seed, "chaos", 0);
    if let Some(moment) = &args.at {
        return interrupt.run_unless_requested(at::run(&args, moment, &servers, folder.path(), shell)).await;
    }
    if args.two_writers {
        return interrupt.run_unless_requested(two_writers::run(&args, &servers, folder.path(), shell)).await;
    }
    interrupt.run_unless_requested(run_rounds(&args, &servers, folder.path(), &mut random, shell)).await
}

async fn run_rounds(
    args: &ChaosArgs,
    servers: &str,
    folder: &Path,
    random: &mut SeededRandom,
    shell: &Shell,
) -> VerbResult {
    let undisturbed = ChaosCluster::seed(args, servers, folder, "undisturbed").await?;
    let began = Instant::now();
    undisturbed.migrate_until_dual_write().await?;
    let copy_time = began.elapsed();
    let mut counts = undisturbed.verify().await?;
    let compared = counts.compared;
    shell
        .print_line(format!("undisturbed: {:.1} s to dual write, {compared} znodes compared", copy_time.as_secs_f64()));

    let mut interrupted = 0;
    let progress = shell.progress("kills in the copy", "kills", args.kills.into());
    for round in 0..args.kills {
        let label = |failure: Failure| failure.while_doing(format!("copy round {round}"));
        let cluster = ChaosCluster::seed(args, servers, folder, &format!("copy-{round}")).await?;
        let after = copy_time.mul_f64(f64::from(random.draw_below(1000)) / 1000.0);
        interrupted += u32::from(cluster.start_and_kill(after).await?);
        cluster.migrate_until_dual_write().await.map_err(label)?;
        let now = cluster.verify().await.map_err(label)?;
        if now.compared != compared {
            let what = format!("{} znodes compared, undisturbed {compared}", now.compared);
            return Err(label(Failure::divergent(what).next("run again with the same --seed, and report this")));
        }
        counts.divergent += now.divergent;
        progress.advance(1);
    }
    drop(progress);
    shell.print_line(format!("copy: {} kills, {interrupted} of them before dual write, all completed", args.kills));

    let mut changed = DualWriteResults::default();
    let progress = shell.progress("kills in dual write", "kills", args.kills.into());
    for round in 0..args.kills {
        let label = |failure: Failure| failure.while_doing(format!("dual-write round {round}"));
        let mut controller = undisturbed.start_migration(&[])?;
        let result = undisturbed.change_and_kill(&mut controller, random).await;
        end(&mut controller).await;
        let made = result.map_err(label)?;
        changed.rounds += u32::from(made > 0);
        changed.records += made;
        undisturbed.migrate_until_dual_write().await.map_err(label)?;
        let now = undisturbed.verify().await.map_err(label)?;
        counts = ComparisonCounts { compared: now.compared, divergent: counts.divergent + now.divergent };
        progress.advance(1);
    }
    drop(progress);
    conclude(args.kills, interrupted, changed, counts)
}

/// Fails if no kill interrupted anything, because such a run proves nothing.
fn conclude(kills: u32, interrupted: u32, changed: DualWriteResults, counts: ComparisonCounts) -> VerbResult {
    let fields: [(&str, Value); 7] = [
        ("kills_in_copy", kills.into()),
        ("kills_before_dual_write", interrupted.into()),
        ("kills_in_dual_write", kills.into()),
        ("kills_under_changes", changed.rounds.into()),
        ("records_in_dual_write", changed.records.into()),
        ("compared_znodes", counts.compared.into()),
        ("divergent_znodes", counts.divergent.into()),
    ];
    if kills > 0 && (interrupted == 0 || changed.rounds == 0) {
        let failure = Failure::failed("no kill interrupted anything")
            .why(format!("{interrupted} of {kills} came before dual write, {} while changes were made", changed.rounds))
            .next("run it again with more --kills, more --topics or another --seed");
        return Err(fields.into_iter().fold(failure, |failure, (key, value)| failure.field(key, value)));
    }
    let outcome = VerbOutcome::done().add_line(format!(
        "dual write: {kills} kills, {} of them while changes were made ({} records), all completed; divergent {} of {} \
         znodes",
        changed.rounds, changed.records, counts.divergent, counts.compared
    ));
    Ok(fields.into_iter().fold(outcome, |outcome, (key, value)| outcome.field(key, value)))
}

fn spawn(mut migration: Command) -> Result<Child, Failure> {
    migration.spawn().map_err(|error| Failure::failed("can't start the controller").because(&error))
}

impl ChaosCluster {
    async fn seed(args: &ChaosArgs, servers: &str, folder: &Path, name: &str) -> Result<Self, Failure> {
        Self::seed_with(args, servers, folder, name, &[]).await
    }

    /// Seeds a cluster, with additional flags for `seed`.
    async fn seed_with(
        args: &ChaosArgs,
        servers: &str,
        folder: &Path,
        name: &str,
        more: &[&str],
    ) -> Result<Self, Failure> {
        let config = folder.join(format!("{name}.properties"));
        let manifest = folder.join(format!("{name}.json"));
        let place = format!("{}/{name}", servers.trim_end_matches('/'));
        let numbers =
            [("--topics", args.topics.to_string()), ("--partitions-per-topic", args.partitions_per_topic.to_string())];
        let mut command = this_program("seed")?;
        command.args(["--zookeeper", &place, "--seed", &args.seed.to_string(), "--manifest"]).arg(&manifest);
        command.arg("--zookeeper-config-out").arg(&config);
        for (flag, number) in &numbers {
            command.args([flag, number.as_str()]);
        }
        command.args(more);
        run_to_success("seed", command).await?;
        Ok(Self { config, data_dir: folder.join(name) })
    }

    fn build_command(&self, verb: &str, arguments: &[&str]) -> Result<Command, Failure> {
        let mut command = this_program(verb)?;
        command.args(arguments).arg("--data-dir").arg(&self.data_dir);
        Ok(command)
    }

    /// A controller that serves no brokers.
    fn build_controller_command(&self, flags: &[&str]) -> Result<Command, Failure> {
        let mut command = controller_command(&find_own_program()?, &self.config, &Properties::new(), &self.data_dir)?;
        command.arg("--unserved-brokers").args(flags);
        Ok(command)
    }

    /// The same without output, because a full pipe would block it.
    fn build_silent_command(&self, flags: &[&str]) -> Result<Command, Failure> {
        let mut command = self.build_controller_command(flags)?;
        command.stdout(Stdio::null()).stderr(Stdio::null());
        Ok(command)
    }

    fn start_migration(&self, arguments: &[&str]) -> Result<Child, Failure> {
        spawn(self.build_silent_command(arguments)?)
    }

    /// Starts a migration and kills it after a while. Returns whether it was killed before it reached dual-write.
    async fn start_and_kill(&self, after: Duration) -> Result<bool, Failure> {
        let mut child = self.start_migration(&["--until", "dual-write"])?;
        let killed = tokio::time::timeout(after, child.wait()).await.is_err();
        end(&mut child).await;
        Ok(killed)
    }

    async fn migrate_until_dual_write(&self) -> Result<(), Failure> {
        run_to_success("the controller", self.build_controller_command(&["--until", "dual-write"])?).await.map(drop)
    }

    /// Makes one change, which can be repeated.
    async fn set_quota(&self, user: &str) -> Result<(), Failure> {
        make_change(&self.data_dir, quota_change(user, "producer_byte_rate", Some(1 << 20))).await.map(drop)
    }

    /// Makes changes through a running controller and kills the controller meanwhile. Returns how many records the
    /// changes had added to the log by then; 0 if no change was on its way.
    async fn change_and_kill(&self, controller: &mut Child, random: &mut SeededRandom) -> Result<i64, Failure> {
        wait_for_dual_write(&self.data_dir, controller).await?;
        let before = self.log_end().await?;
        let changing = make_random_changes(&self.data_dir, CHANGES, random.draw_below(u32::MAX).into());
        let after = Duration::from_millis(200 + u64::from(random.draw_below(500)));
        let (_, changed) = tokio::join!(
            async {
                tokio::time::sleep(after).await;
                end(controller).await;
            },
            changing
        );
        // The changes fail when the controller dies. If they succeeded, they were finished before the kill.
        let made = self.log_end().await? - before;
        Ok(if changed.is_ok() { 0 } else { made })
    }

    /// End of the log (exclusive), as reported by the running controller or read from the directory.
    async fn log_end(&self) -> Result<i64, Failure> {
        let object = run_to_success("status", self.build_command("controller status", &[])?).await?;
        let offset = object.get("log_end_offset").and_then(Value::as_i64);
        offset.ok_or_else(|| Failure::failed("status doesn't show where the log ends").why(object.to_string()))
    }

    /// Compares everything. Any divergence is a failure.
    async fn verify(&self) -> Result<ComparisonCounts, Failure> {
        let mut command = self.build_command("tool verify", &[])?;
        command.arg("--zookeeper-config").arg(&self.config);
        let object = run_to_success("verify", command).await?;
        counted(&object)
            .filter(|counts| counts.compared > 0 && counts.divergent == 0)
            .ok_or_else(|| Failure::divergent("verify found differences").why(object.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use diagnostics::ExitStatus;

    use super::*;

    #[test]
    fn kills_that_hit_nothing_are_no_success() {
        let counts = ComparisonCounts { compared: 9, divergent: 0 };
        let changed = |rounds| DualWriteResults { rounds, records: 7 };
        assert_eq!(conclude(5, 0, changed(5), counts).unwrap_err().exit(), ExitStatus::Failed);
        assert_eq!(conclude(5, 5, changed(0), counts).unwrap_err().exit(), ExitStatus::Failed);
        let fields = conclude(5, 1, changed(2), counts).unwrap().into_fields().unwrap();
        assert_eq!((&fields["kills_under_changes"], &fields["records_in_dual_write"]), (&2.into(), &7.into()));
        assert_eq!((&fields["compared_znodes"], &fields["divergent_znodes"]), (&9.into(), &0.into()));
        testbed::reference::assert_fields_are_documented(fields.keys().map(String::as_str));
    }
}
