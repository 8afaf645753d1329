//! Behaviour that releases before 3.5 derive implicitly from a file, and that newer ones need set explicitly.

use crate::{BrokerConfig, BrokerRelease, Properties};

const PRODUCER_EXPIRATION: &str = "producer.id.expiration.ms";

/// Kafka's default for `transactional.id.expiration.ms`.
const SEVEN_DAYS_MS: &str = "604800000";

/// The `listeners` that Kafka 2 derives from `host.name` and `port`, and the `advertised.listeners` that it derives
/// from `advertised.host.name` and `advertised.port`. Each is `None` if neither its host nor its port is set.
pub(super) fn derive_listeners<'a>(get: impl Fn(&str) -> Option<&'a str>) -> (Option<String>, Option<String>) {
    let derive = |prefix: &str| {
        let host = get(&format!("{prefix}host.name"));
        let port = get(&format!("{prefix}port"));
        if host.is_none() && port.is_none() {
            return None;
        }
        let host = host.or(get("host.name")).unwrap_or_default();
        let port = port.or(get("port")).unwrap_or("9092");
        Some(format!("PLAINTEXT://{host}:{port}"))
    };
    (derive(""), derive("advertised."))
}

impl BrokerConfig {
    /// Adds to `new` the lines that make a newer release behave as `release` did with this file.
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
            if let Some(listener) = listener {
                keep("listeners", listener, COMMENT);
            }
            if let Some(advertised) = advertised {
                keep("advertised.listeners", advertised, COMMENT);
            }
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
}
