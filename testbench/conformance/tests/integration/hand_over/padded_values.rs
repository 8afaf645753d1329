//! Kafka's controller judges the values that it gets in place of those with white space.

use std::process::Command;

use kafka_config::BrokerConfig;
use kafka_config::kraft_mode::in_metadata::translate;
use metadata_core::image::ConfigResourceType;
use metadata_core::record::ConfigRecord;
use testbed::kafka::{KafkaInstallation, TestedRelease};
use zk_servers::JAVA_QUICK_START;

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/integration/hand_over/MinInSync.java");
const NAME: &str = "min.insync.replicas";
const PADDED: &str = "2 ";

fn translate_value(kind: ConfigResourceType) -> String {
    let value = Some(PADDED.to_owned());
    let record = ConfigRecord { resource_type: kind.code(), name: NAME.to_owned(), value, ..Default::default() };
    translate(record, |_| false).0.remove(0).value.unwrap()
}

/// If the first three values no longer throw in a new release, Kafka has fixed that.
#[test]
fn kafkas_controller_can_parse_a_min_in_sync_only_once_we_have_trimmed_it() {
    let kafka = KafkaInstallation::find(TestedRelease::V4, &|line| eprintln!("{line}")).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let classes = folder.path().to_str().unwrap();
    let run_java = |arguments: &[&str]| {
        let output = Command::new(kafka.java()).args(JAVA_QUICK_START).args(arguments).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    let class_path = format!("{classes}:{}", kafka.class_path());
    run_java(&["-m", "jdk.compiler/com.sun.tools.javac.Main", "-proc:none", "-cp", &class_path, "-d", classes, SOURCE]);

    let [of_topic, of_brokers] = [ConfigResourceType::Topic, ConfigResourceType::Broker].map(translate_value);
    let file = BrokerConfig::parse(&format!("{NAME}={PADDED}")).unwrap().without_zookeeper();
    let mut arguments = vec!["-cp", &class_path, "org.apache.kafka.controller.MinInSync"];
    arguments.extend(["topic", PADDED, "brokers", PADDED, "file", PADDED]);
    arguments.extend(["topic", &of_topic, "brokers", &of_brokers, "file", file.get(NAME).unwrap()]);
    let printed = run_java(&arguments);
    let verdicts = Vec::from_iter(printed.lines().filter_map(|line| line.strip_prefix("minimum: ")));
    assert_eq!(verdicts, ["throws", "throws", "throws", "2", "2", "2"]);
}
