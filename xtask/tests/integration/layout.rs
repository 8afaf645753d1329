//! What keeps the tests quick to build.

use std::process::Command;

use serde_json::Value;

/// Each program links its crate's dependencies anew, and compiles their generic code again.
#[test]
fn a_crate_has_one_integration_program_beside_its_scenarios() {
    let arguments = ["metadata", "--format-version", "1", "--no-deps", "--offline"];
    let output = Command::new(env!("CARGO")).args(arguments).output().unwrap();
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    for package in metadata["packages"].as_array().unwrap() {
        let targets = package["targets"].as_array().unwrap().iter();
        let programs = targets.filter(|target| target["kind"][0] == "test" && target["name"] != "scenarios");
        assert!(programs.count() <= 1, "{}: make its tests modules of tests/integration/main.rs", package["name"]);
    }
}
