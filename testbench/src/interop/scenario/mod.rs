//! The catalogs of scenarios. `tests/scenarios.rs` turns each row into a named test.

mod report;

use cluster::{InteropLab, ScenarioRun};
use diagnostics::Failure;
use futures::future::LocalBoxFuture;
use testbed::kafka::TestedRelease;

use self::report::ScenarioReport;
use super::PartFindings;

/// The options of a part that has scenarios.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct ScenarioOptions {
    /// The scenarios to run, as --list shows them [default: all]
    #[arg(value_name = "NAME")]
    pub(super) names: Vec<String>,

    /// The release of brokers on ZooKeeper, 2.8 to 3.9. Scenarios with migration settings need 3.9 [default: 3.9]
    #[arg(long, value_name = "RELEASE", value_parser = TestedRelease::parse_origin)]
    pub(super) from: Option<TestedRelease>,
}

/// A scenario that starts its own cluster.
type SeparateStory = fn(&ScenarioRun) -> LocalBoxFuture<'_, Result<(), Failure>>;

/// A fault or an attack, and how to provoke it.
pub(super) struct NamedScenario<Story = SeparateStory> {
    pub(super) name: &'static str,
    /// Records its checks in the run. An error means that it could not go on, not that a check has failed.
    pub(super) run: Story,
}

/// The scenarios of a part.
pub(super) struct ScenarioCatalog<Story: 'static = SeparateStory> {
    pub(super) name: &'static str,
    pub(super) scenarios: &'static [NamedScenario<Story>],
    /// Those that `--quick` runs.
    pub(super) sample: &'static [&'static str],
}

/// A row of a catalog: the name, an `async fn(&ScenarioRun, ..)`, and its further arguments.
macro_rules! scenario {
    ($name:literal, $story:path $(, $argument:expr)*) => {
        $crate::interop::scenario::NamedScenario { name: $name, run: |run| Box::pin($story(run $(, $argument)*)) }
    };
}
pub(super) use scenario;

impl ScenarioCatalog {
    pub(super) async fn run(
        &self,
        lab: &InteropLab,
        options: &ScenarioOptions,
        quick: bool,
    ) -> Result<PartFindings, Failure> {
        self.run_with(lab, options, quick, async |story, run| story(run).await).await
    }
}

impl<Story> ScenarioCatalog<Story> {
    /// The names of the chosen scenarios.
    ///
    /// # Errors
    /// No scenario has one of the names.
    pub(super) fn choose(&self, options: &ScenarioOptions, quick: bool) -> Result<Vec<&'static str>, Failure> {
        let mut known: Vec<_> = self.scenarios.iter().map(|scenario| scenario.name).collect();
        if let Some(unknown) = options.names.iter().find(|name| !known.contains(&name.as_str())) {
            let next = format!("choose from {}", known.join(", "));
            return Err(Failure::usage(format!("there is no scenario {unknown}")).next(next));
        }
        known.retain(|name| match options.names.as_slice() {
            [] => !quick || self.sample.contains(name),
            names => names.iter().any(|wanted| wanted == name),
        });
        Ok(known)
    }

    /// Has `play` run each chosen scenario, in the order of the catalog.
    pub(super) async fn run_with(
        &self,
        lab: &InteropLab,
        options: &ScenarioOptions,
        quick: bool,
        mut play: impl AsyncFnMut(&Story, &ScenarioRun) -> Result<(), Failure>,
    ) -> Result<PartFindings, Failure> {
        let mut reports = Vec::new();
        let chosen = self.choose(options, quick)?;
        for scenario in self.scenarios.iter().filter(|scenario| chosen.contains(&scenario.name)) {
            lab.note(format_args!("{}:", scenario.name));
            let run =
                ScenarioRun::new(lab, scenario.name, quick)?.starting_from(options.from.unwrap_or(TestedRelease::V3_9));
            let ended = play(&scenario.run, &run).await;
            let mut report = ScenarioReport::new(scenario.name, run.checks(), ended.err(), run.seconds());
            if !report.holds() {
                match run.keep_folder(&format!("{}-{}", self.name, scenario.name)) {
                    Ok(folder) => report.logs = Some(folder),
                    Err(error) => lab.note(format_args!("the logs of {} can't be kept: {error}", scenario.name)),
                }
            }
            reports.push(report);
        }
        Ok(report::findings(&reports))
    }
}

#[cfg(test)]
mod tests {
    use terminal::wording::FailureText as _;

    use super::*;
    use crate::interop::applications::APPLICATIONS;
    use crate::interop::clients::CLIENTS;
    use crate::interop::combined::COMBINED;
    use crate::interop::containers::CONTAINERS;
    use crate::interop::faults::FAULTS;
    use crate::interop::hostile::ATTACKS;
    use crate::interop::kinds::KINDS;
    use crate::interop::rollout::{INSTALLATIONS, ROLLOUT};

    fn options(names: &[&str]) -> ScenarioOptions {
        ScenarioOptions { names: names.iter().map(|&name| name.to_owned()).collect(), ..ScenarioOptions::default() }
    }

    #[test]
    fn scenarios_are_chosen_by_name_and_unknown_names_are_refused() {
        let chosen = |names, quick| FAULTS.choose(&options(names), quick).unwrap();
        assert_eq!(chosen(&["two-leaders", "failed-disk"], true), ["failed-disk", "two-leaders"]);
        assert_eq!(chosen(&[], true), FAULTS.sample);
        assert_eq!(chosen(&[], false).len(), FAULTS.scenarios.len());
        let refusal = FAULTS.choose(&options(&["failed-disc"]), false).unwrap_err().lines().join("\n");
        assert!(refusal.contains("no scenario failed-disc") && refusal.contains("failed-disk"), "{refusal}");
    }

    #[test]
    fn every_scenario_is_documented() {
        let page = std::fs::read_to_string(testbed::repository_root().join("docs/evidence/scenarios.md")).unwrap();
        let separate = [APPLICATIONS, FAULTS, ATTACKS, CLIENTS, COMBINED, CONTAINERS, KINDS]
            .into_iter()
            .flat_map(|catalog| catalog.scenarios);
        for name in separate
            .map(|scenario| scenario.name)
            .chain(ROLLOUT.scenarios.iter().chain(INSTALLATIONS.scenarios).map(|scenario| scenario.name))
        {
            assert!(page.contains(&format!("\n| `{name}` |")), "docs/evidence/scenarios.md has no row for {name}");
        }
    }
}
