//! Apache Kafka's own integration tests, unmodified, with our controller in place of Kafka's.

mod classes;
mod results;
mod runner;

use std::num::NonZeroUsize;

use clap::ValueEnum;
use cluster::InteropLab;
use diagnostics::Failure;
use futures::{FutureExt as _, StreamExt as _, stream};
use serde::Serialize;
use terminal::columns;
use terminal::wording::FailureText as _;

use self::classes::{QUICK, classes};
use self::results::{ClassResult, NamedTest};
use self::runner::{KafkaTestRunner, TestConditions};
use super::PartFindings;
use super::controllers_login::ControllersLogin;

/// The controller that Kafka's tests run with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
enum ControllerUnderTest {
    /// Our controllers, as processes that the tests only know by their addresses
    Ours,
    /// Kafka's own, to see which tests fail without us too
    Kafka,
}

/// What to run.
#[derive(clap::Args)]
pub(crate) struct KafkaTestsOptions {
    /// Classes of Kafka's tests, with or without their packages, or CLASS#METHOD+METHOD for some of their tests [default: all]
    #[arg(value_name = "CLASS")]
    classes: Vec<String>,

    /// The controllers to test with; may be repeated, to run one after another
    #[arg(long, value_name = "WHOSE", default_value = "ours")]
    controllers: Vec<ControllerUnderTest>,

    /// Run the tests whose brokers are in ZooKeeper mode: they get the forwarding agent, and our controller takes them over
    #[arg(long, conflicts_with_all = ["tls", "kill_leaders", "pause_leaders"])]
    zookeeper_mode: bool,

    /// Run this many classes at the same time
    #[arg(long, value_name = "N", default_value = "1")]
    jobs: NonZeroUsize,

    /// Have brokers authenticate to our controllers, over TLS
    #[arg(long)]
    tls: bool,

    /// Run three of our controllers, and kill the leader every 20 seconds
    #[arg(long)]
    kill_leaders: bool,

    /// Run three of our controllers, and suspend the leader every 20 seconds until another leads
    #[arg(long)]
    pause_leaders: bool,
}

#[derive(Serialize)]
struct ResultRow<'a> {
    class: &'a str,
    controllers: ControllerUnderTest,
    #[serde(flatten)]
    result: ClassResult,
}

pub(super) async fn run(lab: &InteropLab, options: &KafkaTestsOptions, quick: bool) -> Result<PartFindings, Failure> {
    let known = classes(options.zookeeper_mode);
    let all = || known.keys().map(|&class| class.to_owned()).collect();
    let wanted: Vec<String> = match (options.classes.is_empty(), quick) {
        (false, _) => options.classes.iter().map(|class| whole_name(class, known.keys())).collect(),
        (true, true) => QUICK.map(str::to_owned).to_vec(),
        (true, false) => all(),
    };
    if let Some(unknown) = wanted.iter().find(|class| class.split('#').next().is_some_and(|name| !name.contains('.'))) {
        let list = if options.zookeeper_mode { "kafka-tests-zookeeper-mode.tsv" } else { "kafka-tests.tsv" };
        return Err(Failure::usage(format!("{unknown} is not a known class of Kafka's tests"))
            .next(format!("choose one from testbench/data/{list}, or name the class with its package")));
    }
    let judged = &options.controllers;
    if judged.contains(&ControllerUnderTest::Kafka) && (options.tls || options.kill_leaders || options.pause_leaders) {
        return Err(Failure::usage("Kafka's harness has one controller of its own, in plain text")
            .next("leave out --controllers kafka, or --tls, --kill-leaders and --pause-leaders"));
    }
    let judge = KafkaTestRunner::prepare(lab.create_folder("kafka-tests")?, lab.shell()).await?;
    let conditions = TestConditions {
        zookeeper_mode: options.zookeeper_mode,
        login: if options.tls {
            Some(ControllersLogin::set_up_tls(&lab.create_folder("certificates")?)?)
        } else {
            None
        },
        kill_leaders: options.kill_leaders,
        pause_leaders: options.pause_leaders,
    };
    let mut findings = PartFindings::new();
    let mut rows = Vec::new();
    let mut runs = Vec::new();
    for selection in &wanted {
        let class = selection.split('#').next().unwrap_or(selection);
        for &controllers in judged {
            let exceptions = match controllers {
                ControllerUnderTest::Ours => known.get(class),
                _ => None,
            };
            let run = judge.run(selection, controllers, &conditions, exceptions);
            runs.push(run.map(move |result| (class, controllers, result)));
        }
    }
    let mut runs = stream::iter(runs).buffer_unordered(options.jobs.get());
    while let Some((class, controllers, result)) = runs.next().await {
        let result = match result {
            Ok(result) => result,
            Err(failure) => {
                let reason = failure.lines().join(": ");
                lab.note(&reason);
                findings.add_not_run(reason);
                continue;
            }
        };
        if controllers == ControllerUnderTest::Ours {
            for NamedTest { name, reason } in &result.failed {
                findings.add_problem(format!("{class} {name}: {reason}"));
            }
        }
        let [passed, _, failed, differing, not_applicable] = result.counts();
        lab.note(format_args!(
            "{class}: {passed} passed, {failed} failed, {differing} differ, {not_applicable} not applicable, {:.0} s",
            result.seconds
        ));
        // Report failures immediately, because the whole run takes long.
        for test in &result.failed {
            lab.note(format_args!("  {}: {}", test.name, test.reason));
        }
        for test in &result.differing {
            lab.note(format_args!("  {} differs: {}", test.name, test.reason));
        }
        if let Some(file) = &result.output {
            lab.note(format_args!("  the output is in {}", file.display()));
        }
        rows.push(ResultRow { class, controllers, result });
    }
    if rows.iter().all(|row| row.result.counts() == [0; 5]) {
        findings.add_not_run("no test has run: these classes have none with brokers in that mode".to_owned());
    }
    for controllers in judged {
        let results = rows.iter().filter(|row| row.controllers == *controllers).map(|row| &row.result);
        let tests: usize = results.map(|result| result.passed + result.failed.len() + result.differing.len()).sum();
        let promise = match controllers {
            ControllerUnderTest::Ours => "one of Kafka's tests passes with our controller, or differs as announced",
            _ => "one of Kafka's tests has run with another controller, for comparison",
        };
        findings.count_checks(promise, tests);
    }
    rows.sort_by_key(|row| (row.class, row.controllers));
    for line in table(&rows) {
        findings.add_line(line);
    }
    for row in &rows {
        for method in &row.result.no_longer_differing {
            findings.add_line(format!("listed as differing, but passed: {} {method}", row.class));
        }
    }
    if options.kill_leaders || options.pause_leaders {
        let disturbances: usize = rows.iter().map(|row| row.result.disturbances).sum();
        findings.add_line(format!("the leading controller was killed or suspended {disturbances} times"));
    }
    findings.add_field("classes", &rows);
    Ok(findings)
}

/// Adds the package to the name of a class.
fn whole_name<'a>(named: &str, mut known: impl Iterator<Item = &'a &'static str>) -> String {
    let (class, method) = named.split_once('#').map_or((named, None), |(class, method)| (class, Some(method)));
    let whole = known.find(|known| known.rsplit('.').next() == Some(class)).map_or(class, |whole| whole);
    match method {
        Some(method) => format!("{whole}#{method}"),
        None => whole.to_owned(),
    }
}

fn table(rows: &[ResultRow<'_>]) -> Vec<String> {
    let head = ["class", "controllers", "passed", "in other words", "failed", "differ", "not applicable", "s"];
    let line = |class: &str, of: &str, numbers: [usize; 5], seconds: f64| {
        let [passed, words, failed, differing, not_applicable] = numbers.map(|number| number.to_string());
        [class.to_owned(), of.to_owned(), passed, words, failed, differing, not_applicable, format!("{seconds:.0}")]
    };
    let whose =
        |controller: ControllerUnderTest| if controller == ControllerUnderTest::Ours { "ours" } else { "Kafka's" };
    let mut lines = vec![head.map(str::to_owned)];
    lines.extend(
        rows.iter().map(|row| line(row.class, whose(row.controllers), row.result.counts(), row.result.seconds)),
    );
    for controllers in [ControllerUnderTest::Ours, ControllerUnderTest::Kafka] {
        let results: Vec<_> = rows.iter().filter(|row| row.controllers == controllers).map(|row| &row.result).collect();
        if results.len() > 1 {
            let sum = std::array::from_fn(|column| results.iter().map(|result| result.counts()[column]).sum());
            let seconds = results.iter().map(|result| result.seconds).sum();
            lines.push(line(&format!("all {}", results.len()), whose(controllers), sum, seconds));
        }
    }
    columns(&lines, 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_class_may_be_named_without_its_package() {
        let known = ["kafka.server.A", "kafka.api.B"];
        for (named, whole) in [("A", "kafka.server.A"), ("B#m+n", "kafka.api.B#m+n"), ("x.C", "x.C")] {
            assert_eq!(whole_name(named, known.iter()), whole);
        }
    }
}
