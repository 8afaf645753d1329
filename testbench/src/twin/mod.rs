//! The twin: whatever a cluster does with Kafka's own controller in ZooKeeper mode, it must do with ours.
//!
//! Two real clusters start from the same files. The *reference* stays on ZooKeeper, and the *migrated* one goes through
//! every stage up to Kafka 4. Both get the same requests and faults, and after each step two clients ask both the same
//! questions. Every difference fails the history, unless [`announced_differences`] has it.
//!
//! - [`history`] and [`request`] say what can happen; [`generate`] and [`settings`] draw it from a seed;
//! - [`pair`] does it to two [`side`]s, with [`faults`], [`stages`] and [`clients`]; [`answers`], [`difference`], [`broker_view`],
//!   [`raw_answers`] and [`access`] compare;
//! - [`shrink`] finds the steps that matter, and [`report`] adds up.

mod access;
mod announced_differences;
mod answers;
mod broker_view;
mod clients;
mod difference;
mod faults;
mod generate;
mod history;
mod pair;
mod raw_answers;
mod report;
mod request;
mod settings;
mod shrink;
mod side;
mod stages;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use cluster::{InteropLab, ScenarioRun};
use diagnostics::Failure;
use futures::{StreamExt as _, stream};
use terminal::Shell;
use testbed::kafka::TestedRelease;

pub(crate) use self::announced_differences::differences_as_markdown;
use self::clients::TwinClients;
use self::history::{TwinHistory, TwinStage};
use self::pair::{ClusterPair, StopCause};
use self::report::{EventTally, FailedHistory, TwinReport};
use crate::interop::load_configurations;
/// The options of `cargo xtask twin`.
pub(crate) struct TwinOptions {
    pub(crate) first_seed: u64,
    pub(crate) histories: usize,
    /// After this time no further history is started.
    pub(crate) time_limit: Duration,
    pub(crate) jobs: usize,
    /// The numbers of the steps to run; `None` for all.
    pub(crate) steps: Option<Vec<usize>>,
    /// How often the first failed history may be replayed to shrink it.
    pub(crate) replays_max: usize,
    pub(crate) quick: bool,
    /// The release of the brokers on ZooKeeper.
    pub(crate) from: TestedRelease,
    /// The build of zk2kraft to test, unless it is the one in this program.
    pub(crate) program: Option<PathBuf>,
}

/// Runs the histories, and shrinks the first one that has a difference.
///
/// # Errors
/// A step does not exist, or a client or a release of Kafka can't be had. What goes wrong within a history is in the
/// report.
pub(crate) async fn run(options: &TwinOptions, shell: &Shell) -> Result<TwinReport, Failure> {
    let shapes = load_configurations()?;
    let generate = |seed| generate::generate_history(seed, &shapes, options.quick, options.from);
    let count = generate(options.first_seed).steps.len();
    if let Some(unknown) = options.steps.iter().flatten().find(|number| !(1..=count).contains(*number)) {
        return Err(Failure::usage(format!("this history has no step {unknown}, only 1 to {count}"))
            .next("see its steps with --list in place of --steps"));
    }
    let lab = InteropLab::new(shell, options.program.as_deref())?;
    let twin = TwinRun { options, lab: &lab, clients: TwinClients::start(&lab).await? };
    let history = |seed| match &options.steps {
        Some(numbers) => generate(seed).only(numbers),
        None => generate(seed),
    };
    let seeds = (0..).map(|index| options.first_seed.wrapping_add(index)).take(options.histories);
    let began = Instant::now();
    let seeds = seeds.take_while(|seed| *seed == options.first_seed || began.elapsed() < options.time_limit);
    let mut runs = stream::iter(seeds).map(async |seed| twin.play(&history(seed)).await).buffer_unordered(options.jobs);
    let mut report = TwinReport::new(options.first_seed);
    while let Some(played) = runs.next().await {
        let (tally, failure) = played?;
        report.add(tally, failure);
    }
    let first = report.failures.iter_mut().find(|failure| !failure.differences.is_empty());
    if let Some(failure) = first
        && options.replays_max > 0
    {
        let whole = history(failure.seed);
        let recurs = async |numbers: &[usize]| {
            let again = twin.play(&whole.only(numbers)).await;
            again.is_ok_and(|(_, again)| again.is_some_and(|again| again.shares_a_difference_with(failure)))
        };
        let up_to_failure = whole.steps.iter().filter(|(number, _)| *number <= failure.step);
        let (stages, others): (Vec<_>, Vec<_>) = up_to_failure.partition(|(_, step)| step.changes_stage());
        let numbers = |steps: Vec<&(usize, _)>| steps.iter().map(|(number, _)| *number).collect();
        let shrunk = shrink::shrink(numbers(stages), numbers(others), options.replays_max, recurs).await;
        failure.replay = replay_command(&whole.only(&shrunk), options);
    }
    Ok(report)
}

/// The brokers' settings and the steps of the history with this seed, a line for each.
///
/// # Errors
/// `testbench/configurations` can't be read.
pub(crate) fn describe_history(seed: u64, quick: bool, from: TestedRelease) -> Result<Vec<String>, Failure> {
    let TwinHistory { settings, steps, .. } = generate::generate_history(seed, &load_configurations()?, quick, from);
    let lines = settings.lines.iter().map(|(key, value)| format!("{key}={value}"));
    let head = format!(
        "configuration: {}; access control: {}; racks: {}; migration settings: {}; banned host: {}; ACL with a host: {}; \
         logins expire: {}; control plane: {}; principal builder: {}; ZooKeeper {}",
        settings.source,
        settings.is_secured,
        settings.has_racks,
        settings.uses_migration_settings,
        settings.bans_a_host,
        settings.is_secured && settings.denies_a_host,
        settings.is_secured && settings.limits_sessions,
        settings.has_control_plane,
        settings.has_builder,
        settings.zookeeper.version()
    );
    let mut stage = TwinStage::ZooKeeper;
    let steps = steps.iter().map(|(number, step)| {
        let line = format!("{number:3} {:12} {step:?}", format!("{stage:?}"));
        stage = step.stage_after(stage);
        line
    });
    Ok([head].into_iter().chain(lines).chain(steps).collect())
}

struct TwinRun<'a> {
    options: &'a TwinOptions,
    lab: &'a InteropLab,
    clients: TwinClients,
}

impl TwinRun<'_> {
    async fn play(&self, history: &TwinHistory) -> Result<(EventTally, Option<FailedHistory>), Failure> {
        let TwinOptions { quick, from, .. } = self.options;
        let start = |name| Ok::<_, Failure>(ScenarioRun::new(self.lab, name, *quick)?.starting_from(*from).quiet());
        let runs = [start("reference")?, start("migrated")?];
        let mut tally = EventTally::default();
        let mut step = 0;
        let played = async {
            let mut pair = ClusterPair::start(&runs, &history.settings, &self.clients, &mut tally).await?;
            for (number, next) in &history.steps {
                step = *number;
                pair.take_step(*number, next).await?;
                pair.compare_raw_answers().await?;
            }
            Ok::<_, StopCause>(())
        };
        let stop = played.await.err();
        let seed = history.seed;
        let seconds = runs[0].seconds();
        let Some(stop) = stop else {
            self.lab.note(format_args!("seed {seed}: {} steps hold, in {seconds:.0} s", history.steps.len()));
            return Ok((tally, None));
        };
        let keep = |(run, name): (&ScenarioRun, &str)| run.keep_folder(&format!("twin-{seed}-{name}")).ok();
        let logs = runs.iter().zip(["reference", "migrated"]).filter_map(keep).collect();
        let failure = FailedHistory::new(history, step, stop, logs, replay_command(history, self.options));
        for line in failure.lines() {
            self.lab.note(line);
        }
        Ok((tally, Some(failure)))
    }
}

fn replay_command(history: &TwinHistory, options: &TwinOptions) -> String {
    let numbers: Vec<_> = history.steps.iter().map(|(number, _)| number.to_string()).collect();
    let steps = if history.is_whole { String::new() } else { format!(" --steps {}", numbers.join(",")) };
    let from =
        if options.from == TestedRelease::V3_9 { String::new() } else { format!(" --from {}", options.from.line()) };
    format!("cargo xtask twin{from} --seed {}{steps}{}", history.seed, if options.quick { " --quick" } else { "" })
}
