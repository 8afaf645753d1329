//! Brokers on which every feature is enabled that stores metadata in ZooKeeper.

use testbed::kafka::{Properties, TestedRelease};

use crate::ClusterSetup;

/// The secret that encrypts passwords in ZooKeeper. It protects nothing.
pub const PASSWORD_ENCODER_SECRET: &str = "encoders-secret";

/// The secret that signs delegation tokens.
pub const TOKEN_SECRET: &str = "tokens-secret";

/// Clients without authentication, and the brokers by password or certificate.
pub const SUPER_USERS: &str = "User:ANONYMOUS;User:admin;User:CN=localhost";

/// The listener with both mechanisms of SCRAM, which delegation tokens need.
pub const SASL_LISTENER: &str = "SASL_PLAINTEXT";

/// The settings of such a broker, which must have [`SASL_LISTENER`].
pub fn enable_every_feature(release: TestedRelease) -> Properties {
    let token_key = match release {
        TestedRelease::V2_4 => "delegation.token.master.key",
        _ => "delegation.token.secret.key",
    };
    let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
    Properties::new()
        .with("zookeeper.session.timeout.ms", 30_000)
        .with("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512")
        .with("listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config", scram)
        .with("listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config", scram)
        .with("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
        .with("super.users", SUPER_USERS)
        .with("password.encoder.secret", PASSWORD_ENCODER_SECRET)
        .with(token_key, TOKEN_SECRET)
        .with("auto.create.topics.enable", false)
        .with("num.partitions", 1)
        .with("offsets.topic.replication.factor", 1)
        .with("offsets.topic.num.partitions", 3)
        .with("transaction.state.log.replication.factor", 1)
        .with("transaction.state.log.min.isr", 1)
        .with("transaction.state.log.num.partitions", 3)
        .with("group.initial.rebalance.delay.ms", 0)
}

impl ClusterSetup {
    /// Brokers of this release with ACLs, SCRAM, delegation tokens and encrypted passwords. Their host is `localhost`,
    /// because certificates and Kerberos need a name.
    pub fn with_every_feature(self, release: TestedRelease) -> Self {
        let setup = Self { host: "localhost", ..self }.release(release).listener(SASL_LISTENER);
        setup.broker_settings(&enable_every_feature(release))
    }
}
