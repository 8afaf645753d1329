//! What keeps the tests quick to build.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// The output of cargo at the root of the repository.
fn run_cargo(arguments: &[&str]) -> String {
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    let output = Command::new(env!("CARGO")).args(arguments).current_dir(root).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn read_metadata() -> Value {
    serde_json::from_str(&run_cargo(&["metadata", "--format-version", "1", "--no-deps", "--offline"])).unwrap()
}

/// Each program links its crate's dependencies anew, and compiles their generic code again.
#[test]
fn a_crate_has_one_integration_program_beside_its_scenarios() {
    let metadata = read_metadata();
    for package in metadata["packages"].as_array().unwrap() {
        let targets = package["targets"].as_array().unwrap().iter();
        let programs = targets.filter(|target| target["kind"][0] == "test" && target["name"] != "scenarios");
        assert!(programs.count() <= 1, "{}: make its tests modules of tests/integration/main.rs", package["name"]);
    }
}

/// `cargo xtask test` builds the default members, and `cargo xtask ci` the workspace. A crate that gets other features
/// from the two is compiled twice, and so is every crate above it.
#[test]
fn the_test_bench_adds_no_feature_to_what_the_product_is_tested_with() {
    let list_crates = |scope: &[&str]| {
        let arguments = ["tree", "--locked", "--offline", "--all-features", "--prefix", "none", "--format", "{p} {f}"];
        let tree = run_cargo(&[&arguments, scope].concat());
        BTreeSet::from_iter(tree.lines().map(|line| line.trim_end_matches("(*)").trim().to_owned()))
    };
    let in_workspace = list_crates(&["--workspace"]);
    let others: Vec<_> = list_crates(&[]).into_iter().filter(|line| !in_workspace.contains(line)).collect();
    assert!(others.is_empty(), "ask for the missing features in testbench/conformance/Cargo.toml: {others:#?}");
}

/// `.ci/run` runs the doc tests only through `cargo xtask test`.
#[test]
fn only_the_default_members_have_examples_in_their_doc_comments() {
    let metadata = read_metadata();
    let default_members = metadata["workspace_default_members"].as_array().unwrap();
    for package in metadata["packages"].as_array().unwrap() {
        if !default_members.contains(&package["id"]) {
            let sources = Path::new(package["manifest_path"].as_str().unwrap()).with_file_name("src");
            let search = Command::new("grep").args(["-rlE", "^ *//[/!] ```"]).arg(sources).output().unwrap();
            assert_eq!(search.status.code(), Some(1), "no test would run the examples: {search:?}");
        }
    }
}
