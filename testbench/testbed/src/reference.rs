//! Assertions with which the tests of each program hold the reference to its command line and its output.
#![expect(clippy::unwrap_used, reason = "only tests call this")]

use std::fs;
use std::path::Path;

use zk2kraft::program::{VerbSet, all_verbs, command_line};

use crate::{PROGRAM_NAME, repository_root};

/// The headings of docs/reference/cli.md and of the test bench's pages, with the section of each verb.
pub fn read_sections() -> Vec<(String, String)> {
    let docs = repository_root().join("docs");
    let read = |file: &Path| fs::read_to_string(file).unwrap();
    let mut sections = Vec::new();
    for document in ["reference/cli.md", "../testbench/README.md", "../testbench/FIELDS.md"] {
        let text = read(&docs.join(document));
        let found = text.split("\n## ").map(|section| section.split_once('\n').unwrap_or((section, "")));
        sections.extend(found.map(|(heading, text)| (heading.to_owned(), text.to_owned())));
    }
    for page in fs::read_dir(docs.join("reference/cli")).unwrap() {
        let page = page.unwrap().path();
        sections.push((page.file_stem().unwrap().to_str().unwrap().to_owned(), read(&page)));
    }
    sections
}

/// The long flags of a verb and of all its subcommands.
fn flags(command: &clap::Command) -> Vec<String> {
    let own = command.get_arguments().filter(|argument| !argument.is_hide_set()).filter_map(clap::Arg::get_long);
    let own = own.map(|flag| format!("--{flag}")).collect::<Vec<_>>();
    own.into_iter().chain(command.get_subcommands().flat_map(flags)).collect()
}

/// The test bench's own verbs have no reference but `--help`.
fn assert_help_is_complete(verb: &clap::Command) {
    for argument in verb.get_arguments() {
        assert!(argument.get_help().is_some(), "the help of {verb} does not explain {}", argument.get_id());
    }
    for subcommand in verb.get_subcommands() {
        assert_help_is_complete(subcommand);
    }
}

/// Checks that the command line is consistent, and that the reference has each of its verbs and flags.
pub fn assert_verbs_are_documented<V: VerbSet>() {
    let program = command_line::<V>(PROGRAM_NAME);
    program.clone().debug_assert();
    let sections = read_sections();
    let text_of = |heading: &str| sections.iter().find(|(found, _)| found == heading).map(|(_, text)| text.as_str());
    let shared =
        ["What all commands share", "The configuration file"].map(|heading| text_of(heading).unwrap()).concat();
    for (words, verb) in all_verbs(&program).filter(|(_, verb)| !verb.is_hide_set()) {
        let name = verb.get_name();
        if text_of("Verbs").unwrap().contains(&format!("| `{name}")) {
            assert_help_is_complete(verb);
            continue;
        }
        let page = if words == ["controller", "run"] { "controller" } else { name };
        let text = text_of(page).unwrap_or_else(|| panic!("the reference does not have {name}"));
        for flag in flags(verb) {
            let has = |text: &str| text.split(|c: char| c != '-' && !c.is_alphanumeric()).any(|word| word == flag);
            // "what `check` takes" refers to the flags of that section.
            let borrowed = text.split("what `").skip(1).filter_map(|rest| text_of(rest.split_once("` takes")?.0));
            assert!(
                has(text) || has(&shared) || borrowed.clone().any(has),
                "the reference does not have {flag} of {name}"
            );
        }
    }
}

/// Checks that the reference documents every field that a verb prints.
pub fn assert_fields_are_documented<'a>(fields: impl IntoIterator<Item = &'a str>) {
    let sections = read_sections();
    for field in fields {
        let quoted = format!("`{field}`");
        assert!(sections.iter().any(|(_, text)| text.contains(&quoted)), "the reference does not have {quoted}");
    }
}
