//! Tests of the command line with the real binary: invalid arguments, and Ctrl-C.

use std::process::{Command, Output};

use serde_json::Value;

fn xtask(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_testbench")).args(arguments).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn last_object(output: &Output) -> Value {
    serde_json::from_str(text(&output.stdout).lines().last().unwrap()).unwrap()
}

#[test]
fn a_step_or_a_class_that_does_not_exist_is_named() {
    for (line, reason) in [
        ("twin --seed 5 --steps 999", "has no step 999"),
        ("interop kafka-tests NoSuch", "NoSuch is not a known class"),
    ] {
        let output = xtask(&line.split(' ').collect::<Vec<_>>());
        let stderr = text(&output.stderr);
        assert!(!output.status.success() && stderr.contains(reason), "{line}: {stderr}");
    }
}

#[test]
fn a_line_that_is_not_understood_has_an_object_with_its_verb() {
    for (line, verb) in [("seed --json --replicas 7", "seed"), ("--json add-user", "add-user"), ("--json sead", "")] {
        let output = xtask(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(output.status.code(), Some(2), "{line}");
        let object = last_object(&output);
        assert_eq!((&object["ok"], &object["verb"]), (&false.into(), &verb.into()), "{line}: {object}");
        assert!(!object["next"].as_array().unwrap().is_empty(), "{line}: {object}");
    }
}

#[tokio::test]
async fn ctrl_c_ends_what_waits_for_a_zookeeper_that_says_nothing() {
    testbed::ctrl_c::assert_interruptible(env!("CARGO_BIN_EXE_testbench"), "seed").await;
}
