//! `cargo xtask bench`: what the log, the failover and changes of settings cost, as ratios within one run.

use clap::Subcommand;
use controller::failure::Failure;
use serde_json::Value;
use zk2kraft::cli::{InterruptSignal, Shell, VerbOutcome, VerbResult};

use crate::bench::append::{self, AppendArgs, AppendReport};
use crate::bench::failover::{self, FailoverArgs, FailoverReport};
use crate::bench::reads::{self, ReadsArgs, ReadsReport};
use crate::bench::settings::report::SettingsReport;
use crate::bench::settings::{self, SettingsArgs};

#[derive(clap::Args)]
pub(crate) struct BenchArgs {
    /// What to measure; by default everything, with default settings
    #[command(subcommand)]
    what: Option<BenchKind>,
}

#[derive(Subcommand)]
enum BenchKind {
    /// Append batches to a quorum of one and of three voters, compared with the bare disk
    Append(AppendArgs),
    /// From the leader's death to the next dual-write, in a large cluster compared with a small one
    Failover(FailoverArgs),
    /// Read a whole cluster from ZooKeeper 3.4 and 3.5, compared with a release that has multi-reads
    Reads(ReadsArgs),
    /// Change settings that ZooKeeper-mode brokers write too, with many quotas compared with few
    Settings(SettingsArgs),
}

impl BenchKind {
    fn all() -> Vec<Self> {
        let (append, failover) = (AppendArgs::default(), FailoverArgs::default());
        vec![
            Self::Append(append),
            Self::Settings(SettingsArgs::default()),
            Self::Failover(failover),
            Self::Reads(ReadsArgs::default()),
        ]
    }
}

/// The measurements; null for those that were not made.
#[derive(Default)]
struct BenchReport {
    append: Option<AppendReport>,
    failover: Option<FailoverReport>,
    reads: Option<ReadsReport>,
    settings: Option<SettingsReport>,
}

pub(crate) async fn run(args: BenchArgs, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    let mut measured = BenchReport::default();
    for what in args.what.map_or_else(BenchKind::all, |what| vec![what]) {
        let done = interrupt.run_unless_requested(measured.measure(what, &interrupt, shell)).await;
        // Report earlier measurements even if this one fails.
        done.map_err(|failure| measured.fields().into_iter().fold(failure, |it, (key, value)| it.field(key, value)))?;
    }
    measured.conclude(shell)
}

impl BenchReport {
    async fn measure(&mut self, what: BenchKind, interrupt: &InterruptSignal, shell: &Shell) -> Result<(), Failure> {
        match what {
            BenchKind::Append(args) => self.append = Some(append::run(args, shell).await?),
            BenchKind::Failover(args) => self.failover = Some(failover::run(&args, interrupt, shell).await?),
            BenchKind::Reads(args) => self.reads = Some(reads::run(args, interrupt, shell).await?),
            BenchKind::Settings(args) => self.settings = Some(settings::run(args, shell).await?),
        }
        Ok(())
    }

    fn fields(&self) -> [(&'static str, Value); 4] {
        let field = |value: Result<Value, _>| value.unwrap_or_default();
        [
            ("append", field(serde_json::to_value(&self.append))),
            ("failover", field(serde_json::to_value(&self.failover))),
            ("reads", field(serde_json::to_value(&self.reads))),
            ("settings", field(serde_json::to_value(&self.settings))),
        ]
    }

    /// Prints the tables. Fails if a cost is too high.
    fn conclude(&self, shell: &Shell) -> VerbResult {
        let tables = [
            self.append.as_ref().map(AppendReport::lines),
            self.settings.as_ref().map(SettingsReport::lines),
            self.failover.as_ref().map(FailoverReport::lines),
            self.reads.as_ref().map(ReadsReport::lines),
        ];
        let lines = tables.into_iter().flatten().collect::<Vec<_>>().join(&String::new());
        let mut complaints = self.failover.as_ref().map(FailoverReport::complaints).unwrap_or_default();
        complaints.extend(self.settings.iter().flat_map(SettingsReport::complaints));
        if complaints.is_empty() {
            let outcome = lines.into_iter().fold(VerbOutcome::done(), VerbOutcome::add_line);
            return Ok(self.fields().into_iter().fold(outcome, |it, (key, value)| it.field(key, value)));
        }
        for line in lines {
            shell.print_line(line);
        }
        let failure = Failure::failed("something takes longer than it should")
            .whys(complaints)
            .next("run it again on an otherwise idle machine; if the result is the same, report the figures");
        Err(self.fields().into_iter().fold(failure, |it, (key, value)| it.field(key, value)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use controller::failure::ExitStatus;
    use serde_json::Value;
    use zk2kraft::wording::FailureText as _;

    use super::*;
    use crate::bench::append::report::tests::a_report as an_append;
    use crate::bench::failover::report::tests::a_report as a_failover;
    use crate::bench::settings::report::tests::a_report as a_settings;

    /// The names of all fields of an object, including nested ones.
    fn names(value: &Value, found: &mut BTreeSet<String>) {
        match value {
            Value::Object(fields) => fields.iter().for_each(|(name, value)| {
                found.insert(name.clone());
                names(value, found);
            }),
            Value::Array(values) => values.iter().for_each(|value| names(value, found)),
            _ => {}
        }
    }

    #[test]
    fn every_figure_is_printed_and_documented() {
        let shell = Shell::new("test", false);
        let (append, failover) = (Some(an_append()), Some(a_failover(50, 60, false)));
        let reads = Some(ReadsReport::of(ReadsArgs::default(), &[vec![2.0], vec![3.0], vec![5.0]]));
        let measured = BenchReport { append, failover, reads, settings: Some(a_settings(50.0, 60.0)) };
        let outcome = measured.conclude(&shell).unwrap();
        assert!(outcome.text().iter().any(|line| line.contains("bench append --batches")));
        assert!(outcome.text().iter().any(|line| line.contains("3.4.14") && line.contains("2.50")));
        let mut found = BTreeSet::new();
        names(&outcome.into_fields().unwrap().into(), &mut found);
        assert!(found.contains("growth") && found.contains("ratios"), "{found:?}");
        crate::documents::assert_fields_are_documented(found.iter().map(String::as_str));
    }

    #[test]
    fn a_takeover_that_grows_fails_with_all_figures() {
        let shell = Shell::new("test", true);
        let measured = BenchReport { failover: Some(a_failover(50, 600, false)), ..BenchReport::default() };
        let failure = measured.conclude(&shell).unwrap_err();
        assert_eq!(failure.exit(), ExitStatus::Failed);
        let fields = failure.to_object();
        assert_eq!((&fields["append"], &fields["failover"]["growth"]), (&Value::Null, &12.0.into()));
    }
}
