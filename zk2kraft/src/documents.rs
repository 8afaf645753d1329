//! Checks the reference against what verbs print.

use std::fs;
use std::path::Path;

use clap::Subcommand as _;
use clap::error::{ContextKind, ErrorKind};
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

/// Words may be in single quotes.
fn parse_command_line(line: &str) -> Result<(), clap::Error> {
    let parts = line.split('\'').enumerate();
    let words = parts.flat_map(|(at, part)| if at % 2 == 1 { vec![part] } else { part.split_whitespace().collect() });
    crate::program::command_line::<ProgramVerb>("zk2kraft").try_get_matches_from(words).map(drop)
}

/// Checks that the program accepts a command line.
pub(crate) fn assert_command_line_parses(line: &str) {
    if let Err(error) = parse_command_line(line) {
        panic!("{line}\n{error}");
    }
}

/// The commands in a text: between backticks, and at the start of a line in a block of code. Each ends where
/// the shell takes over, or where a part is filled in later.
fn list_quoted_commands(text: &str) -> Vec<String> {
    let mut starts = Vec::new();
    for rest in text.split("`zk2kraft ").skip(1) {
        starts.extend(rest.split(['`', '"']).next());
    }
    for block in text.split("```").skip(1).step_by(2) {
        starts.extend(block.lines().filter_map(|line| line.trim_start().strip_prefix("zk2kraft ")));
    }
    let mut commands = Vec::new();
    for start in starts {
        let typed = start.split(['{', '$', '[', '<', '>', '|', '&', ';', '#', '\\', '"']).next().unwrap_or_default();
        let words = typed.split_whitespace().take_while(|word| !word.starts_with("//") && *word != "...");
        commands.push(format!("zk2kraft {}", Vec::from_iter(words).join(" ")));
    }
    commands
}

/// Why a quoted command can't be typed. It may leave out what is required, and have a placeholder such as `ID` for a value.
fn find_mistake(command: &str) -> Option<clap::Error> {
    let error = parse_command_line(command).err()?;
    let value = error.get(ContextKind::InvalidValue).map(ToString::to_string).unwrap_or_default();
    let is_placeholder = value.is_empty() || value.contains(char::is_uppercase);
    match error.kind() {
        ErrorKind::InvalidValue | ErrorKind::ValueValidation if is_placeholder => None,
        ErrorKind::MissingRequiredArgument
        | ErrorKind::MissingSubcommand
        | ErrorKind::DisplayHelp
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
        | ErrorKind::DisplayVersion => None,
        _ => Some(error),
    }
}

#[test]
fn a_quoted_command_with_a_verb_a_flag_or_a_stage_that_does_not_exist_is_found() {
    for (arguments, is_wrong) in [
        ("migrate --brokers ID", false),
        ("retire --broker {id}", false),
        ("controller rollback", false),
        ("step next", true),
        ("status --data-dir DIR", true),
        ("migrate --until soon", true),
    ] {
        let commands = list_quoted_commands(&format!("run `{} {arguments}` now", "zk2kraft"));
        assert_eq!(find_mistake(&commands[0]).is_some(), is_wrong, "{arguments}");
    }
}

#[test]
fn every_quoted_command_can_be_typed() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut paths = Vec::from(["README.md", "docs", "libs", "zk2kraft"].map(|name| root.join(name)));
    let mut count = 0;
    let mut mistakes = Vec::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        // Test data may be binary.
        let Ok(text) = fs::read_to_string(&path) else { continue };
        for command in list_quoted_commands(&text) {
            count += 1;
            mistakes.extend(find_mistake(&command).map(|error| format!("{}: {command}: {error}", path.display())));
        }
    }
    assert!(count > 100, "only {count} commands were found");
    assert!(mistakes.is_empty(), "{}", mistakes.concat());
}

#[test]
fn the_command_for_each_action_exists() {
    use OperatorAction::*;
    let path = || "/data".into();
    #[rustfmt::skip]
        let actions = [
            ShowStatus, ShowStatusOf(path()), DumpLog(path()), TakeOver, CheckCluster, AwaitBroker, Verify, Repair, Finalize, HandOver,
            CallOffHandOver, TakeBack(path()), Migrate, CancelRollback, RollBack, RollBackWith(path()), PlanRollback, 
            OperatorAction::accept_for(diagnostics::Code::MessagesLost, [1, 2]), OverruleZooKeeper, ServeNoBrokers, LogInAtBrokers,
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
        assert!(diagnostics::Code::ALL.iter().all(|finding| finding.name() != code.name()), "{code}");
    }
}

#[test]
fn the_fields_of_a_rehearsal_stand_in_the_reference() {
    let act = ActReport { act: "copy", description: String::new(), seconds: 1.0, compared: 1, divergent: 0 };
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
        for step in &Runbook::of(&facts).steps {
            assert_command_line_parses(&step.command);
        }
    }
}
