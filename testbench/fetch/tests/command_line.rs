//! `cargo xtask test` calls this program, and cargo only builds it for a package that has an integration test.

use std::process::Command;

#[test]
fn a_release_that_is_there_is_not_fetched_again() {
    let fetch = || Command::new(env!("CARGO_BIN_EXE_fetch")).args(["fetch", "zookeeper"]).output().unwrap();
    assert!(fetch().status.success());
    let again = fetch();
    assert!(again.status.success());
    assert_eq!(String::from_utf8_lossy(&again.stderr), "");
}
