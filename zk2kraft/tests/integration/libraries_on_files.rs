//! The libraries serve other programs too, so their messages must make sense without this one's command line.

use std::fs;
use std::path::Path;

const LIBRARIES: [&str; 20] = [
    "broker-registry",
    "fencing",
    "libs/controller/broker-service",
    "libs/kafka/connection-slots",
    "libs/controller/controller",
    "libs/controller/data-directory",
    "libs/controller/decisions",
    "libs/controller/engine",
    "libs/shared/diagnostics",
    "libs/kafka/kafka-common",
    "libs/kafka/kafka-config",
    "libs/kafka/kafka-log",
    "libs/kafka/kafka-wire",
    "libs/controller/restart-control",
    "libs/kafka/zk-session",
    "libs/kafka/znodes",
    "metadata-core",
    "migration",
    "store-kraft",
    "store-zk",
];

const COMMANDS: [&str; 7] = [" --", "(--", "`zk2kraft ", "`step ", "`tool ", "`status` s", "`rollback`"];

/// Kafka's own tools are no concern of the program around a library, and the rule of a Markdown table is not a flag.
const ALLOWED: [&str; 4] = ["kafka-", "--bootstrap-server", "--delete-config", " --- |"];

fn find_commands(path: &Path, found: &mut Vec<String>) {
    if ["testkit", "tests", "tests.rs"].iter().any(|name| path.ends_with(name)) {
        return;
    }
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            find_commands(&entry.unwrap().path(), found);
        }
        return;
    }
    let text = fs::read_to_string(path).unwrap();
    let code = text.split("#[cfg(test)]\nmod").next().unwrap().lines();
    let has_any = |line: &str, words: &[&str]| words.iter().any(|word| line.contains(word));
    let ours = code
        .filter(|line| !line.trim_start().starts_with("//") && has_any(line, &COMMANDS) && !has_any(line, &ALLOWED));
    found.extend(ours.map(|line| format!("{}: {line}", path.display())));
}

#[test]
fn no_text_of_a_library_names_a_verb_or_a_flag() {
    let mut found = Vec::new();
    for library in LIBRARIES {
        find_commands(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(library).join("src"), &mut found);
    }
    assert_eq!(found, [""; 0], "name an OperatorAction instead");
}
