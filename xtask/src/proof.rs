//! Which scenarios `prove` runs for a change, and which of them a recorded run need not repeat.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, bail};
use trials::{ChangeRules, ResultRows, ResultsPage};

use crate::columns::columns;
use crate::git::{list_changed_files, list_tested_commits};

/// The names of some scenarios.
pub(crate) type ScenarioNames = BTreeSet<String>;

pub(crate) fn read_results(checkout: &Path) -> anyhow::Result<ResultRows> {
    ResultsPage::of(checkout).read().with_context(|| format!("{} can't be read", ResultsPage::PATH))
}

/// The scenarios for the changes since a commit, or in a range of commits.
///
/// # Errors
/// Git does not know these commits, or a changed file has no rule.
pub(crate) fn choose_for_changes(checkout: &Path, revisions: &str) -> anyhow::Result<ScenarioNames> {
    let rules = ChangeRules::read(checkout).with_context(|| format!("{} can't be read", ChangeRules::PATH))?;
    let mut chosen = ScenarioNames::from_iter(rules.always.iter().cloned());
    for file in list_changed_files(checkout, revisions)? {
        match rules.find_scenarios(&file) {
            Some(names) => chosen.extend(names.iter().cloned()),
            // The rule for a crate goes when the crate does.
            None if !checkout.join(&file).exists() => {}
            None => bail!("{} has no rule: add one to {}", file.display(), ChangeRules::PATH),
        }
    }
    Ok(chosen)
}

/// The scenarios whose latest try has passed at this commit.
pub(crate) fn list_passed_at(rows: &ResultRows, commit: &str) -> ScenarioNames {
    rows.iter().filter(|(_, row)| row.passed_at() == Some(commit)).map(|(name, _)| name.clone()).collect()
}

/// The scenarios that have passed at `first` or later with the program that we ship, unless a change after their pass
/// calls for them.
pub(crate) fn list_still_proved(checkout: &Path, rows: &ResultRows, first: &str) -> anyhow::Result<ScenarioNames> {
    let mut proved = ScenarioNames::new();
    for commit in list_tested_commits(checkout, first)? {
        let passed = list_passed_at(rows, &commit);
        if !passed.is_empty() {
            let touched = choose_for_changes(checkout, &format!("{commit}..HEAD"))?;
            proved.extend(passed.difference(&touched).cloned());
        }
    }
    Ok(proved)
}

/// A table of these scenarios with the minutes of their latest pass, and the sum.
pub(crate) fn format_minutes(names: &ScenarioNames, rows: &ResultRows) -> Vec<String> {
    let format = |seconds: u64| format!("{:.1}", seconds as f64 / 60.0);
    let mut table = vec![["scenario", "recorded minutes"].map(str::to_owned)];
    let mut sum = 0;
    let mut unrecorded = 0;
    for name in names {
        let minutes = if let Some(time) = rows.get(name).and_then(|row| row.time) {
            sum += time.seconds;
            format(time.seconds)
        } else {
            unrecorded += 1;
            "none".to_owned()
        };
        table.push([name.clone(), minutes]);
    }
    let label = if unrecorded == 0 { "sum".to_owned() } else { format!("sum, without {unrecorded} of them") };
    table.push([label, format(sum)]);
    columns(&table, 1)
}

#[cfg(test)]
mod on_files {
    use trials::{ResultRow, RunTime};

    use super::*;
    use crate::git::ScratchCheckout;

    const RULES: &str = r#"always = ["sim"]
        without_scenarios = ["docs"]
        scenarios = { store = ["chaos", "demo"], roll = ["restart", "demo"] }"#;

    fn lay_out() -> (ScratchCheckout, String) {
        let checkout = ScratchCheckout::new();
        checkout.write(ChangeRules::PATH, RULES);
        let first = checkout.commit("testbench/src/interop/mod.rs");
        (checkout, first)
    }

    fn join(names: ScenarioNames) -> String {
        Vec::from_iter(names).join(" ")
    }

    fn pass(commit: &str, seconds: u64) -> ResultRow {
        let time = Some(RunTime { seconds, cpu_seconds: 1 });
        ResultRow { commit: Some(commit.to_owned()), time, remark: "ok".to_owned(), ..ResultRow::default() }
    }

    #[test]
    fn a_change_gets_the_scenarios_of_its_files_and_a_file_without_a_rule_is_refused() {
        let (checkout, first) = lay_out();
        let choose = || choose_for_changes(checkout.path(), &first).map(join).map_err(|error| error.to_string());
        checkout.commit("docs/a.svg");
        assert_eq!(choose().unwrap(), "sim");
        checkout.commit("store/a.rs");
        assert_eq!(choose().unwrap(), "chaos demo sim");
        checkout.write("roll/a.rs", "");
        assert_eq!(choose().unwrap(), "chaos demo restart sim");
        checkout.write("new/a.rs", "");
        assert_eq!(choose().unwrap_err(), "new/a.rs has no rule: add one to testbench/changes.toml");
    }

    #[test]
    fn a_resumed_run_repeats_what_a_fix_touches_and_what_has_not_passed_in_it() {
        let (checkout, before) = lay_out();
        let start = checkout.commit("roll/a.rs");
        let typed = checkout.commit("docs/evidence/proof.md");
        let fix = checkout.commit("store/a.rs");
        let rows = [
            ("restart", pass(&start, 1)),
            ("chaos", pass(&start, 1)),
            ("demo", pass(&fix, 1)),
            ("sim", pass(&start, 1)),
            ("earlier", pass(&before, 1)),
            ("debug", pass(&format!("{fix} (debug)"), 1)),
            ("failed", ResultRow { remark: "FAILED".to_owned(), ..pass(&fix, 1) }),
        ];
        let rows = rows.into_iter().map(|(name, row)| (name.to_owned(), row)).collect();
        assert_eq!(join(list_still_proved(checkout.path(), &rows, &typed).unwrap()), "demo restart");
        assert_eq!(join(list_passed_at(&rows, &fix)), "demo");
    }

    #[test]
    fn the_sum_says_what_it_leaves_out() {
        let rows = [("chaos".to_owned(), pass("a", 90)), ("sim".to_owned(), pass("a", 630))].into();
        let names = ["chaos", "new", "sim"].map(str::to_owned).into();
        let expected = [
            "scenario                recorded minutes",
            "chaos                                1.5",
            "new                                 none",
            "sim                                 10.5",
            "sum, without 1 of them              12.0",
        ];
        assert_eq!(format_minutes(&names, &rows), expected);
    }
}
