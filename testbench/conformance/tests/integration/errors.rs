//! Checks `kafka_common::is_retriable` against Kafka's own classes.

use std::process::Command;

use kafka_common::is_retriable;
use testbed::kafka::TestedRelease;
use testbed::kafka::compiler::{compile, compiler_artifact};
use zk_servers::{JAVA_QUICK_START, MavenArtifact, class_path, find_default_java, maven_jars};

const SOURCE: &str = include_str!("../../../java/configuration/ErrorKinds.java");

/// If this fails for a new release, add its errors to `libs/kafka/kafka-common/src/retriable.rs`.
#[test]
fn retriable_errors_are_those_of_kafka_4() {
    let artifacts =
        [compiler_artifact(), MavenArtifact::new("org.apache.kafka", "kafka-clients", TestedRelease::V4.version())];
    let jars = class_path(&maven_jars("compiler-for-kafka-4", &artifacts, &|line| eprintln!("{line}")).unwrap());
    let java = find_default_java().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let classes = compile(&java, &jars, &[("ErrorKinds.java", SOURCE)], folder.path()).unwrap();
    let ran = Command::new(&java)
        .args(JAVA_QUICK_START)
        .args(["-cp", &format!("{}:{jars}", classes.display()), "configuration.ErrorKinds"])
        .output()
        .unwrap();
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));

    let printed = String::from_utf8(ran.stdout).unwrap();
    assert!(printed.lines().count() > 100, "{printed}");
    for line in printed.lines() {
        let (name, by_kafka) = line.split_once(' ').unwrap();
        assert_eq!(is_retriable(name), Some(by_kafka.parse().unwrap()), "{name}");
    }
}
