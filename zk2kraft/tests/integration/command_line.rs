//! The program as operators and their scripts type it.

use std::process::Command;

use serde_json::Value;

#[test]
fn the_program_says_what_it_is_and_a_script_gets_an_object() {
    let run = |arguments: &[&str]| Command::new(env!("CARGO_BIN_EXE_zk2kraft")).args(arguments).output().unwrap();
    let version = run(&["--version"]);
    assert_eq!(String::from_utf8(version.stdout).unwrap(), format!("zk2kraft {}\n", env!("CARGO_PKG_VERSION")));
    let wrong = run(&["--json", "status"]);
    let object: Value = serde_json::from_slice(&wrong.stdout).unwrap();
    assert_eq!((wrong.status.code(), &object["verb"]), (Some(2), &"status".into()), "{object}");
}
