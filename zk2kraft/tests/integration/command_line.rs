//! The program as operators and their scripts type it.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

const PROGRAM: &str = env!("CARGO_BIN_EXE_zk2kraft");

#[test]
fn the_version_names_the_commit_of_a_clone() {
    let mut expected = format!("zk2kraft {}", env!("CARGO_PKG_VERSION"));
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    if root.join(".git").exists() {
        let head = Command::new("git").args(["rev-parse", "--short=8", "HEAD"]).current_dir(root).output().unwrap();
        expected += &format!(" ({}, ", String::from_utf8(head.stdout).unwrap().trim());
    }

    let version = Command::new(PROGRAM).arg("--version").output().unwrap();
    let version = String::from_utf8(version.stdout).unwrap();
    assert!(version.starts_with(&expected), "{version}");
    version.trim().strip_prefix("zk2kraft ").unwrap().parse::<control_protocol::ProgramBuild>().unwrap();
}

#[test]
fn a_script_gets_an_object_for_wrong_usage_too() {
    let wrong = Command::new(PROGRAM).args(["--json", "status"]).output().unwrap();
    let object: Value = serde_json::from_slice(&wrong.stdout).unwrap();
    assert_eq!((wrong.status.code(), &object["verb"]), (Some(2), &"status".into()), "{object}");
}
