//! What `cargo install` puts into the program.

use std::process::Command;

#[test]
fn the_installed_program_has_no_feature_that_is_for_tests() {
    let arguments = ["tree", "--locked", "--offline", "--package", "zk2kraft", "--edges", "normal", "--format", "{f}"];
    let output = Command::new(env!("CARGO")).args(arguments).args(["--prefix", "none"]).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let features: Vec<_> = text.split([',', ' ', '\n']).collect();
    assert!(features.contains(&"kerberos"), "{}", String::from_utf8_lossy(&output.stderr));
    for feature in ["contract", "fuzzing", "test-requests", "testkit"] {
        assert!(!features.contains(&feature), "{feature}");
    }
}
