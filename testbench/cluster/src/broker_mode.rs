//! The settings of a broker during its migration from ZooKeeper, according to Kafka's documentation.

use kafka_config::Properties;

/// All listeners of brokers and controllers in these tests.
pub const SECURITY_PROTOCOLS: &str = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT";

const PROTOCOL_MAP: &str = "listener.security.protocol.map";

/// ZooKeeper mode, with the migration flag and the controllers' addresses.
pub fn set_migration_mode(properties: &mut Properties, voters: &str) {
    properties.set("zookeeper.metadata.migration.enable", true);
    properties.set("controller.quorum.voters", voters);
    properties.set("controller.listener.names", "CONTROLLER");
    let protocols = match properties.get(PROTOCOL_MAP) {
        Some(own) if own.contains("CONTROLLER:") => own.to_owned(),
        Some(own) => format!("{own},CONTROLLER:PLAINTEXT"),
        None => SECURITY_PROTOCOLS.to_owned(),
    };
    properties.set(PROTOCOL_MAP, protocols);
    properties.set("broker.id.generation.enable", false);
}

/// KRaft mode, without ZooKeeper.
pub fn set_kraft_mode(properties: &mut Properties, id: i32) {
    for key in [
        "zookeeper.connect",
        "zookeeper.session.timeout.ms",
        "zookeeper.metadata.migration.enable",
        "inter.broker.protocol.version",
        "password.encoder.secret",
        "broker.id",
        "broker.id.generation.enable",
    ] {
        properties.remove(key);
    }
    properties.set("process.roles", "broker");
    properties.set("node.id", id);
    properties.set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
}
