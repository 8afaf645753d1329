//! Kafka 4 judges the OAuth settings in our files. It checks them only when it opens a listener.

use kafka_config::BrokerConfig;
use kafka_config::kraft_mode::{QuorumAddresses, allowed_urls_option};
use metadata_core::id::NodeId;
use testbed::kafka::{KafkaInstallation, TestedRelease};
use zk_servers::JAVA_QUICK_START;

const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/integration/startable/TokenValidator.java");

#[test]
fn kafka_4_starts_a_validator_that_expects_no_audience_and_no_issuer() {
    let kafka = KafkaInstallation::find(TestedRelease::V4, &|line| eprintln!("{line}")).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let keys = folder.path().join("keys.json");
    std::fs::write(&keys, r#"{"keys":[]}"#).unwrap();

    // The controllers' listener is the only one whose settings both kinds of file have.
    let old = BrokerConfig::parse(&format!(
        "listeners=PLAINTEXT://localhost:9092\nlistener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT\n\
         listener.name.controller.oauthbearer.sasl.oauthbearer.jwks.endpoint.url=file:{}\n",
        keys.display()
    ));
    let old = old.unwrap();
    let quorum =
        QuorumAddresses { node_id: NodeId(9), voters: "9@localhost:9093".parse().unwrap(), data_dir: "/c".into() };
    let broker = old.as_broker(NodeId(1), &quorum);
    let mut without_opt_out = broker.clone();
    without_opt_out.remove("sasl.oauthbearer.allow.unverified.issuer");

    let mut java = std::process::Command::new(kafka.java());
    java.args(JAVA_QUICK_START).args(allowed_urls_option(&broker)).args(["-cp", kafka.class_path(), PROGRAM]);
    for (number, file) in [broker, old.as_controller(&quorum), without_opt_out].iter().enumerate() {
        let path = folder.path().join(number.to_string());
        file.write(&path).unwrap();
        java.arg(path);
    }
    let output = java.output().unwrap();
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let verdicts = Vec::from_iter(printed.lines().filter_map(|line| line.strip_prefix("validator: ")));
    let is_expected = matches!(verdicts[..], ["starts", "starts", refusal] if refusal.contains("expected.issuer"));
    assert!(is_expected, "{printed}");
}
