//! Finds the names that shell code emits, by itself or through functions that take a name as their first argument.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::LazyLock;

use regex_lite::Regex;

use super::rust::mask_placeholders;
use super::{COMPUTED, NameUse};

const FIRST_ARGUMENT: &str = "$1";

static DEFINITION: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"^(\w+)\(\)").unwrap());
static VARIABLE: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\$(\w+|\{[^}]*\})").unwrap());

/// Two words that follow each other, and so may be a command with its first argument.
struct WordPair {
    /// The function in whose body they are.
    function: Option<String>,
    command: String,
    argument: NameUse,
}

#[derive(Default)]
pub(super) struct ShellCalls(Vec<WordPair>);

impl ShellCalls {
    pub(super) fn add_script(&mut self, file: &Path, text: &str) {
        let mut function = None;
        for (number, line) in (1..).zip(text.lines()) {
            if line.trim_start().starts_with('#') {
                continue;
            }
            if let Some(definition) = DEFINITION.captures(line) {
                function = Some(definition[1].to_owned());
            }
            self.add_line(function.as_deref(), file, number, &DEFINITION.replace(line, ""));
        }
    }

    /// Adds a string of the Rust code, which may be a format for a command.
    pub(super) fn add_literal(&mut self, file: &Path, line: usize, literal: &str) {
        self.add_line(None, file, line, &mask_placeholders(literal));
    }

    fn add_line(&mut self, function: Option<&str>, file: &Path, line: usize, code: &str) {
        let code = code.replace('"', "");
        for command in code.split([';', '|', '&', '(', ')', '<', '>', '\n']) {
            let words = Vec::from_iter(command.split_whitespace());
            for [command, argument] in words.array_windows() {
                let argument = NameUse { name: (*argument).to_owned(), file: file.to_owned(), line };
                self.0.push(WordPair {
                    function: function.map(str::to_owned),
                    // A format may begin with a placeholder for earlier commands.
                    command: command.trim_start_matches(COMPUTED).to_owned(),
                    argument,
                });
            }
        }
    }

    /// The names that scripts themselves read, from a report that an earlier script has saved.
    pub(super) fn list_recalled(&self) -> impl Iterator<Item = NameUse> {
        self.0.iter().filter(|pair| pair.command == "recall").map(|pair| pair.argument.clone())
    }

    pub(super) fn list_emitted(&self) -> Vec<NameUse> {
        // The names that each function emits, in terms of its first argument.
        let mut emitters = BTreeMap::from([("emit", BTreeSet::from([FIRST_ARGUMENT.to_owned()]))]);
        loop {
            let known = emitters.clone();
            let mut emitted = Vec::new();
            for WordPair { function, command, argument } in &self.0 {
                for template in known.get(command.as_str()).into_iter().flatten() {
                    let name = template.replace(FIRST_ARGUMENT, &argument.name);
                    match function {
                        Some(function) if name.contains(FIRST_ARGUMENT) => {
                            emitters.entry(function).or_default().insert(name);
                        }
                        _ => emitted
                            .push(NameUse { name: VARIABLE.replace_all(&name, COMPUTED).into(), ..argument.clone() }),
                    }
                }
            }
            if emitters == known {
                return emitted;
            }
        }
    }
}
