//! `cargo xtask chaos --at`: kills a controller at each step of the migration, of the finalization and of the rollback,
//! starts it again, and checks that the result is the same as in an undisturbed run.
//!
//! After the kill the remaining state is checked; for most moments only one state is possible. Then the same command
//! runs again; `rollback` is killed a second time, without a controller, before it may finish. A change is made during
//! dual-write, and the result is compared with that of an undisturbed run: every znode (except `/controller`,
//! `/controller_epoch`, `/migration`, the `controller_epoch` in partition states, and change notifications, which a
//! controller creates until it has seen that there is no broker to read them), the versions of the partition states,
//! and the image (except the epochs and incarnation ids of brokers). In addition, each broker must have been registered
//! and fenced once. After finalization no znode may have been written, and `controller` must be refused. After a
//! rollback `/migration` and `/controller` must be gone, `/controller_epoch` must be higher than before and not below
//! any partition's, a further `rollback` must have nothing to do, the old directory must be sealed, and `controller`
//! must be refused in it. The exit code is 4 if any of this is violated, and 1 if a moment is never reached.

mod finalization;
mod life;
mod registration;
mod rollback;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::Path;

use crash_points::{CrashPoint, CrashStep, CrashTiming};
use diagnostics::Failure;
use serde_json::{Value, json};
use terminal::{Shell, VerbOutcome, VerbResult, columns};

use self::life::{ClusterLife, ClusterStory, LifeEnd, must_leave};
use super::ChaosArgs;
use super::end_state::EndState;

/// If a step repeats, this many repetitions are tried one by one; after that, the number doubles each time.
const ONE_BY_ONE: u32 = 4;

/// The result of a kill.
#[derive(Debug, Clone, PartialEq, Eq)]
struct KillResult {
    moment: CrashPoint,
    /// The state that the killed controller left behind.
    left: String,
    /// The final state.
    end: &'static str,
    /// Znodes that differ from the undisturbed run, whether the images differ, and any other violation.
    differences: Vec<String>,
    compared: u64,
    divergent: u64,
}

/// Lists the moments, for people and programs.
pub(super) fn list() -> VerbOutcome {
    let mut rows = vec![["at", "effect", "what"].map(str::to_owned)];
    let mut names = Vec::new();
    for step in CrashStep::ALL {
        let number = if step.repeats() { "-N" } else { "" };
        rows.push([
            format!("{}{number}:before, :after", step.name()),
            step.effect().to_owned(),
            step.what().to_owned(),
        ]);
        names.extend(CrashTiming::ALL.map(|when| CrashPoint { step, number: 1, when }.to_string()));
    }
    let outcome = columns(&rows, 3).into_iter().fold(VerbOutcome::done(), VerbOutcome::add_line);
    outcome.field("moments", names)
}

pub(super) async fn run(args: &ChaosArgs, text: &str, servers: &str, folder: &Path, shell: &Shell) -> VerbResult {
    let selected = CrashPoint::selected(text)
        .map_err(|reason| Failure::usage("--at names no moment").because(&reason).next("cargo xtask chaos --list"))?;
    let mut expected = BTreeMap::new();
    for story in selected.iter().map(|(moment, _)| ClusterStory::of(moment.step)) {
        if let Entry::Vacant(unknown) = expected.entry(story) {
            unknown.insert(run_undisturbed(args, story, servers, folder, shell).await?);
        }
    }
    let mut killed = Vec::new();
    let progress = shell.progress("kills", "moments", selected.len() as u64);
    for (first, goes_on) in selected {
        let mut moment = first;
        loop {
            let label = |failure: Failure| failure.while_doing(format!("at {moment}"));
            let story = ClusterStory::of(moment.step);
            let name = moment.to_string().replace(':', "-");
            let mut life = ClusterLife::begin(story, args, servers, folder, &name).await.map_err(label)?;
            let Some(left) = life.die_at(moment).await.map_err(label)? else {
                if moment == first {
                    let why = "the migration finished without reaching it";
                    let next = "try a smaller number, or a larger cluster with --topics and --partitions-per-topic";
                    return Err(Failure::failed(format!("{moment} was never reached")).why(why).next(next));
                }
                break;
            };
            let ended = life.finish().await.map_err(label)?;
            let expected = expected.get(&story);
            killed.push(KillResult::compare(moment, left, ended, expected.map(|ended| &ended.state)));
            if !goes_on {
                break;
            }
            moment.number += if moment.number < ONE_BY_ONE { 1 } else { moment.number };
        }
        progress.advance(1);
    }
    drop(progress);
    conclude(&killed, shell)
}

/// The final state of an undisturbed run.
async fn run_undisturbed(
    args: &ChaosArgs,
    story: ClusterStory,
    servers: &str,
    folder: &Path,
    shell: &Shell,
) -> Result<LifeEnd, Failure> {
    let name = format!("undisturbed-{}", story.name());
    let label = |failure: Failure| failure.while_doing(format!("{}, undisturbed", story.name()));
    let life = ClusterLife::begin(story, args, servers, folder, &name).await.map_err(label)?;
    let ended = life.finish().await.map_err(label)?;
    if !ended.broken.is_empty() {
        let failure = Failure::damaged("the undisturbed run ended in a wrong state");
        return Err(label(failure.whys(ended.broken).next("report this")));
    }
    shell.print_line(format!(
        "{}, undisturbed: {}; {} znodes, {} compared",
        story.name(),
        story.end(),
        ended.state.znodes(),
        ended.counts.compared
    ));
    Ok(ended)
}

impl KillResult {
    fn compare(moment: CrashPoint, left: String, ended: LifeEnd, expected: Option<&EndState>) -> Self {
        let mut differences = ended.broken;
        differences.extend(left_wrong(moment, &left));
        differences.extend(expected.into_iter().flat_map(|expected| ended.state.differences_from(expected)));
        let compared = ended.counts.compared;
        let divergent = ended.counts.divergent;
        Self { moment, left, end: ClusterStory::of(moment.step).end(), differences, compared, divergent }
    }
}

fn left_wrong(moment: CrashPoint, left: &str) -> Option<String> {
    let must = must_leave(moment).filter(|must| *must != left)?;
    Some(format!("it left {left} instead of {must}"))
}

fn conclude(killed: &[KillResult], shell: &Shell) -> VerbResult {
    let mut rows =
        vec![["killed at", "effect", "left behind", "end", "znodes compared", "divergent"].map(str::to_owned)];
    for KillResult { moment, left, end, differences, compared, divergent } in killed {
        let end = if differences.is_empty() { format!("as undisturbed: {end}") } else { "differs".to_owned() };
        let effect = moment.step.effect().to_owned();
        rows.push([moment.to_string(), effect, left.clone(), end, compared.to_string(), divergent.to_string()]);
    }
    for line in columns(&rows, 4) {
        shell.print_line(line);
    }
    let moments: Vec<Value> = killed
        .iter()
        .map(|kill| {
            json!({
                "at": kill.moment.to_string(),
                "effect": kill.moment.step.effect(),
                "left": kill.left,
                "end": kill.end,
                "differences": kill.differences,
                "compared": kill.compared,
                "divergent": kill.divergent,
            })
        })
        .collect();
    let differing: Vec<&KillResult> =
        killed.iter().filter(|kill| !kill.differences.is_empty() || kill.divergent > 0).collect();
    let fields: [(&str, Value); 4] = [
        ("moments", moments.into()),
        ("kills", killed.len().into()),
        ("compared_znodes", killed.iter().map(|kill| kill.compared).sum::<u64>().into()),
        (
            "divergent_znodes",
            killed.iter().map(|kill| kill.divergent + kill.differences.len() as u64).sum::<u64>().into(),
        ),
    ];
    if !differing.is_empty() {
        let reasons = differing.iter().flat_map(|kill| {
            kill.differences.iter().take(5).map(|difference| format!("killed at {}: {difference}", kill.moment))
        });
        let failure = Failure::divergent("a killed controller ended in another state than the undisturbed run")
            .whys(reasons)
            .next("run it again with --at and that moment");
        return Err(fields.into_iter().fold(failure, |failure, (key, value)| failure.field(key, value)));
    }
    let outcome = VerbOutcome::done().add_line(format!(
        "{} kills, and every run ended like the undisturbed one: the same znodes, the same image",
        killed.len()
    ));
    Ok(fields.into_iter().fold(outcome, |outcome, (key, value)| outcome.field(key, value)))
}

#[cfg(test)]
mod tests {
    use diagnostics::ExitStatus;

    use super::*;

    fn killed(differences: &[&str], divergent: u64) -> KillResult {
        let moment = CrashPoint { step: CrashStep::CopyEnd, number: 1, when: CrashTiming::After };
        let differences = differences.iter().map(|difference| (*difference).to_owned()).collect();
        KillResult { moment, left: "MIGRATION".to_owned(), end: "in dual write", differences, compared: 9, divergent }
    }

    #[test]
    fn an_end_that_differs_is_a_divergence_and_is_named() {
        let shell = Shell::new("chaos", true);
        let fine = conclude(&[killed(&[], 0), killed(&[], 0)], &shell).unwrap().into_fields().unwrap();
        assert_eq!(
            (&fine["kills"], &fine["compared_znodes"], &fine["divergent_znodes"]),
            (&2.into(), &18.into(), &0.into())
        );
        testbed::reference::assert_fields_are_documented(fine.keys().map(String::as_str));
        for bad in [killed(&["/a: its data differ"], 0), killed(&[], 1)] {
            let failure = conclude(&[killed(&[], 0), bad.clone()], &shell).unwrap_err();
            assert_eq!(failure.exit(), ExitStatus::Divergent);
            assert_eq!(failure.reasons().len(), bad.differences.len());
        }
    }

    #[test]
    fn what_was_answered_must_be_there_and_what_was_not_sent_must_not() {
        let moment = |when| CrashPoint { step: CrashStep::FinalizeAppend, number: 1, when };
        for (when, left, wrong) in [
            (CrashTiming::Before, "MIGRATION", false),
            (CrashTiming::Before, "POST_MIGRATION", true),
            (CrashTiming::After, "POST_MIGRATION", false),
            (CrashTiming::After, "MIGRATION", true),
        ] {
            assert_eq!(left_wrong(moment(when), left).is_some(), wrong, "{when:?} {left}");
        }
    }

    #[test]
    fn the_list_has_every_moment() {
        let fields = list().into_fields().unwrap();
        assert_eq!(fields["moments"].as_array().unwrap().len(), 2 * CrashStep::ALL.len());
        testbed::reference::assert_fields_are_documented(fields.keys().map(String::as_str));
    }
}
