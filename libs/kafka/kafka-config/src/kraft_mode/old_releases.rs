//! Behaviour that releases before 3.5 derive implicitly from a file, and that newer ones need set explicitly.

use crate::{BrokerConfig, BrokerRelease, Properties, ProtocolVersion};

const AUTHORIZER: &str = "authorizer.class.name";
const PROTOCOL: &str = "inter.broker.protocol.version";
const PRODUCER_EXPIRATION: &str = "producer.id.expiration.ms";

/// Kafka's default for `transactional.id.expiration.ms`.
const SEVEN_DAYS_MS: &str = "604800000";

/// What Kafka 2 derives from `host.name` and `port` for `listeners`, and from their advertised forms for `advertised.listeners`; `None` if
/// neither of the two is set.
pub(super) fn derive_listeners<'a>(get: impl Fn(&str) -> Option<&'a str>) -> (Option<String>, Option<String>) {
    let derive = |prefix: &str| {
        let (host, port) = (get(&format!("{prefix}host.name")), get(&format!("{prefix}port")));
        host.or(port)?;
        let (host, port) = (host.or(get("host.name")).unwrap_or_default(), port.or(get("port")).unwrap_or("9092"));
        Some(format!("PLAINTEXT://{host}:{port}"))
    };
    (derive(""), derive("advertised."))
}

impl BrokerConfig {
    /// Adds to `new` the lines with which a newer release behaves as `release` has with this file.
    pub fn keep_behaviour_of(&self, release: BrokerRelease, new: &mut Properties) {
        let written = |key: &str| self.written.get(key).map(str::trim).filter(|value| !value.is_empty());
        let mut keep = |key: &str, value: String, comment: &str| {
            if new.get(key).is_none() {
                new.set_with_comment(key, value, comment);
            }
        };
        if release <= BrokerRelease::V2_8 {
            const COMMENT: &str = "As before: Kafka 2 derived this from host.name and port, or their advertised forms.";
            let (listener, advertised) = derive_listeners(written);
            listener.into_iter().for_each(|it| keep("listeners", it, COMMENT));
            advertised.into_iter().for_each(|it| keep("advertised.listeners", it, COMMENT));
        }
        if release < BrokerRelease::V3_4 {
            let time = written("transactional.id.expiration.ms").unwrap_or(SEVEN_DAYS_MS).to_owned();
            keep(
                PRODUCER_EXPIRATION,
                time,
                "As before: by default Kafka 3.4 and later forget a producer after one day.",
            );
        }
    }

    /// The lines to append to this file, with which Kafka 3.9 in ZooKeeper mode behaves as `release` has with this `protocol`. The old
    /// release accepts them too.
    pub fn list_lines_for_upgrade(&self, release: BrokerRelease, protocol: ProtocolVersion) -> Properties {
        let mut lines = self.written.clone();
        self.keep_behaviour_of(release, &mut lines);
        self.written.keys().for_each(|key| lines.remove(key));
        if self.get(PROTOCOL).is_none() {
            lines.set_with_comment(PROTOCOL, protocol, "As before: by default a release speaks its own protocol.");
        }
        if self.get(AUTHORIZER) == Some("kafka.security.auth.SimpleAclAuthorizer") {
            let comment = "Kafka 3 has only this name for the same class.";
            lines.set_with_comment(AUTHORIZER, "kafka.security.authorizer.AclAuthorizer", comment);
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use BrokerRelease::{V2_8, V3_0, V3_3, V3_4};

    use super::*;

    #[test]
    fn only_what_the_old_release_has_obeyed_is_kept() {
        const ADVERTISED: &str = "advertised.listeners";
        for (release, file, key, expected) in [
            (V2_8, "port=9093", "listeners", Some("PLAINTEXT://:9093")),
            (V2_8, "host.name=b", "listeners", Some("PLAINTEXT://b:9092")),
            (V3_0, "port=9093", "listeners", None),
            (V2_8, "port=9093\nlisteners=SSL://:1", "listeners", Some("SSL://:1")),
            (V2_8, "", "listeners", None),
            (V2_8, "port=9093", ADVERTISED, None),
            (V2_8, "port=1\nadvertised.host.name=a", ADVERTISED, Some("PLAINTEXT://a:1")),
            (V2_8, "host.name=b\nadvertised.port=2", ADVERTISED, Some("PLAINTEXT://b:2")),
            (V2_8, "advertised.port=2\nadvertised.listeners=A://a:1", ADVERTISED, Some("A://a:1")),
            (V3_3, "", PRODUCER_EXPIRATION, Some(SEVEN_DAYS_MS)),
            (V3_3, "transactional.id.expiration.ms=5", PRODUCER_EXPIRATION, Some("5")),
            (V3_4, "", PRODUCER_EXPIRATION, None),
        ] {
            let old = BrokerConfig::parse(file).unwrap();
            let mut new = old.without_zookeeper();
            old.keep_behaviour_of(release, &mut new);
            assert_eq!(new.get(key), expected, "{release}: {file}");
        }
    }

    #[test]
    fn an_upgrade_pins_the_protocol_and_adds_nothing_the_second_time() {
        let file = "port=9093\nauthorizer.class.name=kafka.security.auth.SimpleAclAuthorizer\n";
        let lines_for =
            |file: &str| BrokerConfig::parse(file).unwrap().list_lines_for_upgrade(V2_8, ProtocolVersion(2, 8));
        let lines = lines_for(file);
        assert_eq!(lines.keys().collect::<Vec<_>>(), ["listeners", PRODUCER_EXPIRATION, PROTOCOL, AUTHORIZER]);
        assert_eq!(lines.get(PROTOCOL), Some("2.8"));
        assert_eq!(lines_for(&format!("{file}{}", lines.text())).text(), "");
    }
}
