//! An assertion for the tests of verbs that take a ZooKeeper.
#![expect(clippy::unwrap_used, reason = "only tests call this")]

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::process::{Command, Stdio};

use serde_json::Value;

/// Whether the process has its own handler for SIGINT.
fn listens_for_ctrl_c(pid: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
    // Bit 1 is signal 2.
    u64::from_str_radix(caught.trim(), 16).unwrap() & 0b10 != 0
}

/// Checks that Ctrl-C ends a verb while it waits for a ZooKeeper that says nothing.
pub async fn assert_interruptible(program: &str, verb: &str) {
    // It accepts connections and never answers.
    let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let place = silent.local_addr().unwrap().to_string();
    let child = Command::new(program)
        .args([verb, "--json", "--zookeeper", &place])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    while !listens_for_ctrl_c(child.id()) {
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    assert!(Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap().success());
    let output = child.wait_with_output().unwrap();
    let object: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &object["error"]), (Some(1), &"interrupted".into()), "{object}");
    assert!(!object["next"].as_array().unwrap().is_empty(), "{object}");
}
