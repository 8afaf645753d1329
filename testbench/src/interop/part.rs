//! The parts of the tests with Kafka, and their results.

use std::path::PathBuf;

use clap::ValueEnum;
use controller::failure::{Failure, FailureFields};
use serde::Serialize;
use zk2kraft::wording::FailureText as _;

use super::clients::CLIENTS;
use super::combined::COMBINED;
use super::faults::FAULTS;
use super::hostile::ATTACKS;
use super::kinds::KINDS;
use super::rollout::{self, INSTALLATIONS, ROLLOUT, number_shapes};
use super::{
    InteropLab, KafkaTestsOptions, OnlineOptions, PartFindings, ScenarioOptions, configurations, differential,
    kafka_reads, kafka_tests, offline, online, reads_kafka,
};

/// A part of the tests with Kafka, in the order of a full run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum InteropPart {
    /// Clients of several languages and ages fare in each stage as `check` has predicted
    Clients,
    /// Stopped brokers become nodes with both roles, configured by the variables of a container
    Combined,
    /// Brokers start in KRaft mode with configurations of all kinds, and clients can use their listeners as before
    Configurations,
    /// What a migration costs beside plain restarts
    Cost,
    /// Kafka 3.9's own controller migrates the same ZooKeeper, and both logs have the same content
    Differential,
    /// Disks, brokers, networks and ZooKeeper fail while our controllers govern, and no message is lost
    Faults,
    /// Clients without rights attack the controllers, and change nothing and keep no broker out
    Hostile,
    /// Brokers that were installed from tutorials, packages and roles cross, and still work the day after
    Installations,
    /// Kafka's tools read our logs and snapshots, and a KRaft cluster boots from an exported directory
    KafkaReads,
    /// Apache Kafka's own integration tests pass with our controller in place of Kafka's
    KafkaTests,
    /// Clusters with an old ZooKeeper, a control plane listener, plug-ins or a load balancer cross under load
    Kinds,
    /// A stopped ZooKeeper-mode cluster is exported, and Kafka 4.x serves it, data included
    Offline,
    /// A cluster goes from ZooKeeper mode to KRaft mode and loses its ZooKeeper, while clients produce and consume
    Online,
    /// We can read the logs, snapshots and quorum-state files of Kafka's controllers
    ReadsKafka,
    /// `migrate` and `rollback` work over ssh and with systemd, while machines fail and operators get in each other's
    /// way
    Rollout,
}

/// The options of the parts.
#[derive(Debug, Clone, Default)]
pub struct PartOptions {
    /// Whether to use only small clusters and Kafka 3.9, for CI.
    pub quick: bool,
    /// The folder where `reads-kafka` saves files as fixtures.
    pub keep: Option<PathBuf>,
    /// The configurations to run, by name; all if there are none.
    pub configurations: Vec<String>,
    /// The options of the parts that have scenarios.
    pub scenarios: ScenarioOptions,
    /// The runs of `online`, in order.
    pub online: Vec<OnlineOptions>,
    /// The options of `kafka-tests`.
    pub kafka_tests: KafkaTestsOptions,
}

/// The result of a part.
#[derive(Debug, Clone, PartialEq)]
pub enum PartVerdict {
    /// Everything ran, without problems.
    Holds,
    /// There are problems.
    Broken(Vec<String>),
    /// Something did not run, with the reasons.
    NotRun(Vec<String>),
}

/// The report of a part, whether or not it ran.
#[derive(Debug, Clone)]
pub struct PartReport {
    /// The part that was run.
    pub part: InteropPart,
    /// The result.
    pub verdict: PartVerdict,
    /// How long it took, in seconds.
    pub seconds: f64,
    /// The findings as text, for people.
    pub lines: Vec<String>,
    /// The findings as fields, for programs.
    pub fields: FailureFields,
}

#[derive(Serialize)]
struct PartObject<'a> {
    part: &'static str,
    result: &'static str,
    reasons: &'a [String],
    seconds: f64,
    #[serde(flatten)]
    fields: &'a FailureFields,
}

impl InteropPart {
    /// The name on the command line and in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Clients => "clients",
            Self::Combined => "combined",
            Self::Kinds => "kinds",
            Self::Cost => "cost",
            Self::Configurations => "configurations",
            Self::Differential => "differential",
            Self::Faults => "faults",
            Self::Hostile => "hostile",
            Self::Installations => "installations",
            Self::KafkaReads => "kafka-reads",
            Self::KafkaTests => "kafka-tests",
            Self::Offline => "offline",
            Self::Online => "online",
            Self::ReadsKafka => "reads-kafka",
            Self::Rollout => "rollout",
        }
    }

    /// Checks the choice of scenarios before anything is started.
    ///
    /// # Errors
    /// The part has no scenario of such a name, or the program is not a file.
    pub fn check(self, scenarios: &ScenarioOptions) -> Result<(), Failure> {
        match self {
            Self::Clients => CLIENTS.check(scenarios),
            Self::Combined => COMBINED.check(scenarios),
            Self::Kinds => KINDS.check(scenarios),
            Self::Faults => FAULTS.check(scenarios),
            Self::Hostile => ATTACKS.check(scenarios),
            Self::Installations => INSTALLATIONS.check(&number_shapes(scenarios)),
            Self::Rollout => ROLLOUT.check(scenarios),
            _ => Ok(()),
        }
    }

    /// Runs the part to its end.
    pub async fn run(self, lab: &InteropLab, options: PartOptions) -> PartReport {
        let started = std::time::Instant::now();
        let found = match self {
            Self::Clients => CLIENTS.run(lab, &options.scenarios, options.quick).await,
            Self::Combined => COMBINED.run(lab, &options.scenarios, options.quick).await,
            Self::Kinds => KINDS.run(lab, &options.scenarios, options.quick).await,
            Self::Configurations => configurations::run(lab, &options).await,
            Self::Cost => rollout::measure_cost(lab, &options.scenarios).await,
            Self::Differential => differential::run(lab, options).await,
            Self::Faults => FAULTS.run(lab, &options.scenarios, options.quick).await,
            Self::Hostile => ATTACKS.run(lab, &options.scenarios, options.quick).await,
            Self::Installations => {
                rollout::run(&INSTALLATIONS, lab, &number_shapes(&options.scenarios), options.quick).await
            }
            Self::KafkaReads => kafka_reads::run(lab, options).await,
            Self::KafkaTests => kafka_tests::run(lab, &options.kafka_tests, options.quick).await,
            Self::Offline => offline::run(lab, options).await,
            Self::Online => online::run(lab, &options.online).await,
            Self::ReadsKafka => reads_kafka::run(lab, options).await,
            Self::Rollout => rollout::run(&ROLLOUT, lab, &options.scenarios, options.quick).await,
        };
        PartReport::new(self, found, started.elapsed().as_secs_f64())
    }
}

impl PartReport {
    /// The report of a part that ended. If it failed on the way, it counts as not run.
    fn new(part: InteropPart, found: Result<PartFindings, Failure>, seconds: f64) -> Self {
        let (lines, fields, verdict) = match found {
            Err(failure) => (Vec::new(), FailureFields::new(), PartVerdict::NotRun(failure.lines())),
            Ok(findings) => {
                let (broken, not_run) = (findings.what_is_broken(), findings.what_did_not_run());
                let verdict = if !broken.is_empty() {
                    PartVerdict::Broken(broken.iter().chain(not_run).cloned().collect())
                } else if !not_run.is_empty() {
                    PartVerdict::NotRun(not_run.to_vec())
                } else {
                    PartVerdict::Holds
                };
                (findings.lines().to_vec(), findings.fields().clone(), verdict)
            }
        };
        Self { part, verdict, seconds, lines, fields }
    }

    /// Whether it ran and passed.
    pub fn holds(&self) -> bool {
        self.verdict == PartVerdict::Holds
    }

    /// The result in a word, with the reasons.
    pub fn result(&self) -> (&'static str, &[String]) {
        match &self.verdict {
            PartVerdict::Holds => ("holds", &[]),
            PartVerdict::Broken(reasons) => ("broken", reasons),
            PartVerdict::NotRun(reasons) => ("not run", reasons),
        }
    }

    /// The report as JSON, for programs.
    pub fn object(&self) -> serde_json::Value {
        let (result, reasons) = self.result();
        let seconds = (self.seconds * 10.0).round() / 10.0;
        let object = PartObject { part: self.part.name(), result, reasons, seconds, fields: &self.fields };
        serde_json::to_value(object).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_holds_only_if_all_of_it_ran_and_is_right() {
        let report = |findings| PartReport::new(InteropPart::Offline, Ok(findings), 1.0);
        let mut findings = PartFindings::new();
        findings.add_field("topics", 7);
        assert!(report(findings.clone()).holds());
        findings.add_not_run("no Java");
        assert_eq!(report(findings.clone()).verdict, PartVerdict::NotRun(vec!["no Java".to_owned()]));
        findings.add_problem("a topic is missing");
        let both = vec!["a topic is missing".to_owned(), "no Java".to_owned()];
        assert_eq!(report(findings).verdict, PartVerdict::Broken(both));
        let failed = PartReport::new(InteropPart::Offline, Err(Failure::failed("no Maven")), 1.0);
        assert_eq!(failed.result().0, "not run");
    }

    #[test]
    fn a_part_as_an_object_has_its_name_result_and_fields() {
        let mut findings = PartFindings::new();
        findings.add_field("topics", 7);
        let object = PartReport::new(InteropPart::ReadsKafka, Ok(findings), 1.23).object();
        let expected = serde_json::json!(
            {"part": "reads-kafka", "result": "holds", "reasons": [], "seconds": 1.2, "topics": 7}
        );
        assert_eq!(object, expected);
    }
}
