//! Which settings hold secrets.

/// Keys with these suffixes hold passwords (Kafka: `DynamicBrokerConfig.scala`, all configs of type PASSWORD).
const PASSWORD_SUFFIXES: [&str; 7] = [
    "ssl.keystore.password",
    "ssl.key.password",
    "ssl.truststore.password",
    "ssl.keystore.key",
    "ssl.keystore.certificate.chain",
    "ssl.truststore.certificates",
    "sasl.jaas.config",
];

/// Other keys that hold secrets end like this, in Kafka and in common plug-ins.
const SECRET_SUFFIXES: [&str; 8] =
    ["password", "passphrase", "secret", "secret.key", "master.key", "credentials", "token", "user.info"];

/// Whether this broker config is of Kafka's type PASSWORD, whose dynamic values are stored encrypted in ZooKeeper.
pub fn is_password_key(key: &str) -> bool {
    PASSWORD_SUFFIXES.iter().any(|suffix| key.ends_with(suffix))
}

/// Whether the value of a setting must not be shown.
pub fn is_secret(key: &str) -> bool {
    is_password_key(key) || SECRET_SUFFIXES.iter().any(|end| key.ends_with(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_passwords_by_their_ending() {
        for key in ["ssl.key.password", "listener.name.internal.ssl.key.password", "sasl.jaas.config"] {
            assert!(is_password_key(key), "{key}");
        }
        for key in ["ssl.keystore.location", "ssl.key.password.x", "password", ""] {
            assert!(!is_password_key(key), "{key}");
        }
    }

    #[test]
    fn the_secrets_of_plug_ins_are_known_by_their_ending_too() {
        for (key, expected) in [
            ("ldap.java.naming.security.credentials", true),
            ("metrics.reporter.basic.auth.user.info", true),
            ("vault.token", true),
            ("signing.key.passphrase", true),
            ("delegation.token.max.lifetime.ms", false),
            ("basic.auth.credentials.source", false),
        ] {
            assert_eq!(is_secret(key), expected, "{key}");
        }
    }
}
