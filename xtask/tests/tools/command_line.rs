//! Tests the tools through their program, as people and scripts call it.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::{Command, Output};

use serde_json::Value;

fn xtask(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_xtask")).args(arguments).output().unwrap()
}

#[test]
fn a_program_gets_one_object_and_nothing_else() {
    let output = xtask(&["codegen", "--check", "--json"]);
    let object: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((&object["ok"], &object["verb"]), (&true.into(), &"codegen".into()), "{object}");
    assert!(object["seconds"].is_number(), "{object}");
    assert!(output.status.success());
}

#[test]
fn a_line_that_is_not_understood_is_wrong_usage() {
    assert_eq!(xtask(&["codgen"]).status.code(), Some(2));
}

/// Cargo locks the target folder. A check with low priority may hold that lock for longer than the doc tests are allowed to take.
#[test]
fn the_doc_tests_run_once_and_end_before_a_check_compiles() {
    let target = tempfile::tempdir().unwrap();
    let recorder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/record_calls.sh");
    fs::create_dir(target.path().join("debug")).unwrap();
    symlink(recorder, target.path().join("debug/fetch")).unwrap();
    let mut ci = Command::new(env!("CARGO_BIN_EXE_xtask"));
    ci.args(["ci", "docs", "tests"]).env("CARGO", recorder).env("CARGO_TARGET_DIR", target.path()).output().unwrap();
    let calls = fs::read_to_string(target.path().join("calls")).unwrap();
    assert_eq!(calls, "the doc tests have ended\nrustdoc starts\n");
}

#[test]
fn what_test_has_run_is_reported_by_ci_and_not_run_again() {
    let target = tempfile::tempdir().unwrap();
    let recorder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/record_calls.sh");
    fs::create_dir(target.path().join("debug")).unwrap();
    for program in ["fetch", "product", "bench"] {
        symlink(recorder, target.path().join("debug").join(program)).unwrap();
    }
    let run = |arguments: &[&str]| {
        let mut xtask = Command::new(env!("CARGO_BIN_EXE_xtask"));
        xtask.args(arguments).env("CARGO", recorder).env("CARGO_TARGET_DIR", target.path());
        String::from_utf8(xtask.env("HAS_PROGRAMS", "yes").output().unwrap().stderr).unwrap()
    };

    let too_early = run(&["ci", "tests", "--after-test"]);
    assert!(too_early.contains("`cargo xtask test` has not run to its end"), "{too_early}");
    run(&["test"]);
    let report = run(&["ci", "tests", "--after-test"]);
    assert!(report.contains("FAILED product::lib::one") && report.contains("FAILED bench::lib::one"), "{report}");
    let calls = fs::read_to_string(target.path().join("calls")).unwrap();
    let mut calls: Vec<&str> = calls.lines().collect();
    calls.sort_unstable();
    assert_eq!(calls, ["bench has run", "product has run", "the doc tests have ended"]);
}

#[test]
fn a_stage_that_ci_leaves_out_is_reported_as_not_run() {
    let object: Value =
        serde_json::from_slice(&xtask(&["ci", "--essential", "docs", "arrows", "--json"]).stdout).unwrap();
    let results = Vec::from_iter(
        object["stages"].as_array().unwrap().iter().map(|stage| format!("{} {}", stage["stage"], stage["result"])),
    );
    assert_eq!(results, [r#""docs" "not run""#, r#""arrows" "passed""#]);
}
