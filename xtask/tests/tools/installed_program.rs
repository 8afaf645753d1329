//! What gets into the installed program, and into programs that use the libraries.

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

#[test]
fn a_controller_with_its_own_consensus_serves_brokers_without_our_stores() {
    let arguments = ["tree", "--locked", "--offline", "--package", "zk2kraft-broker-service", "--all-features"];
    let output =
        Command::new(env!("CARGO")).args(arguments).args(["--edges", "normal", "--prefix", "none"]).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let packages: Vec<_> = text.split_whitespace().collect();
    assert!(packages.contains(&"zk2kraft-migration"), "{}", String::from_utf8_lossy(&output.stderr));
    for package in ["openraft", "sled", "zookeeper-client"] {
        assert!(!packages.contains(&package), "{package}");
    }
}
