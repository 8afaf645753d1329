//! Checks the reference against what verbs print.

use std::fs;
use std::path::Path;

use clap::Subcommand as _;
use diagnostics::OperatorAction;
use metadata_core::message_code::MessageCode;
use planning::plan::{OperatorChoices, Runbook, RunbookFacts};
use planning::rehearse::{ActReport, RehearsalReport};
use restart_control::roll::RestartSchedule;
use terminal::wording::{ActionUsage, find_usage};

use crate::ProgramVerb;

/// Checks that docs/reference/cli.md or the pages behind it have the fields that a verb prints.
pub(crate) fn assert_fields_are_documented<'a>(fields: impl IntoIterator<Item = &'a str>) {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    let pages = fs::read_dir(docs.join("reference/cli")).unwrap().map(|page| page.unwrap().path());
    let text: String =
        pages.chain([docs.join("reference/cli.md")]).map(|page| fs::read_to_string(page).unwrap()).collect();
    for field in fields {
        assert!(text.contains(&format!("`{field}`")), "the reference does not have `{field}`");
    }
}

/// Checks that the program accepts a command line. Words may be in single quotes.
pub(crate) fn assert_command_line_parses(line: &str) {
    let parts = line.split('\'').enumerate();
    let words = parts.flat_map(|(at, part)| if at % 2 == 1 { vec![part] } else { part.split_whitespace().collect() });
    if let Err(error) = crate::program::command_line::<crate::ProgramVerb>("zk2kraft").try_get_matches_from(words) {
        panic!("{line}\n{error}");
    }
}

#[test]
fn the_command_for_each_action_exists() {
    use OperatorAction::*;
    let path = || "/data".into();
    #[rustfmt::skip]
        let actions = [
            ShowStatus, ShowStatusOf(path()), DumpLog(path()), TakeOver, CheckCluster, AwaitBroker, Verify, Mend, Finalize, HandOver,
            CallOffHandOver, TakeBack(path()), HandOverLeftBehind(path()), RollBack, RollBackWith(path()), PlanRollback, 
            OperatorAction::accept_for(checks::Code::MessagesLost, [1, 2]), OverruleZooKeeper, ServeNoBrokers, LogInAtBrokers,
        ];
    let required = |verb: &str| match verb {
        "controller run" => " FILE",
        "controller hand-over" => " --data-dir DIR --wait 1",
        "controller rollback" => " --data-dir DIR",
        _ => "",
    };
    for action in actions {
        let lines = match find_usage(&action) {
            ActionUsage::Run(arguments) => vec![arguments],
            ActionUsage::Repeat(flag) => ["migrate", "status", "rollback", "controller rollback"]
                .map(|verb| format!("{verb}{} {}", required(verb), flag.trim_matches('`')))
                .into(),
            ActionUsage::Add(flag, verbs) => {
                verbs.iter().map(|verb| format!("{verb}{} {flag}", required(verb))).collect()
            }
        };
        for line in lines {
            let program = ProgramVerb::augment_subcommands(clap::Command::new("zk2kraft").no_binary_name(true));
            program.try_get_matches_from(line.split(' ')).unwrap_or_else(|error| panic!("{line}: {error}"));
        }
    }
}

#[test]
fn the_reference_explains_each_code_and_none_is_also_a_finding() {
    let page = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/codes.md")).unwrap();
    for code in MessageCode::ALL {
        assert!(page.contains(&format!("\n| `{code}` |")), "docs/reference/codes.md has no row for {code}");
        assert!(checks::Code::ALL.iter().all(|it| it.name() != code.name()), "{code}");
    }
}

#[test]
fn the_fields_of_a_rehearsal_stand_in_the_reference() {
    let act = ActReport { act: "copy", told: String::new(), seconds: 1.0, compared: 1, divergent: 0 };
    let value = serde_json::to_value(RehearsalReport { acts: vec![act], ..RehearsalReport::default() }).unwrap();
    let fields = value.as_object().unwrap().keys().chain(value["acts"][0].as_object().unwrap().keys());
    assert_fields_are_documented(fields.map(String::as_str));
}

#[test]
fn every_command_of_the_plan_can_be_typed() {
    for (migration_mode, mtls_listeners) in
        [(false, [].into()), (false, ["CLIENTS".to_owned()].into()), (true, [].into())]
    {
        let facts = RunbookFacts {
            choices: OperatorChoices { migration_mode, at_once: 2, ..OperatorChoices::default() },
            racks: [(1, None), (2, None), (3, None)].into(),
            schedule: RestartSchedule { groups: vec![vec![1, 2], vec![3]], held_back: vec![] },
            mtls_listeners,
            ..RunbookFacts::default()
        };
        Runbook::of(&facts).steps.iter().for_each(|step| assert_command_line_parses(&step.command));
    }
}
