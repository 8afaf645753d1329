//! What Kafka 4 needs for OAUTHBEARER, and Kafka 3 did not.

use std::collections::BTreeSet;

use crate::Properties;

/// The package of Kafka's two OAuth callback handlers up to 3.3. Kafka 3.4 to 3.9 have them both there and in the
/// parent package. Kafka 4 has them only in the parent.
const FORMER_PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer.secured.";

const KEYS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";

/// A claim that Kafka 4.4 insists on verifying, and that was optional before (`BrokerJwtValidator.configure`).
struct RequiredClaim {
    /// The setting with the values that a token may have.
    expected: &'static str,
    /// The setting with which Kafka starts without those. It has no effect on a listener that has them.
    opt_out: &'static str,
    comment: &'static str,
}

const REQUIRED_CLAIMS: [RequiredClaim; 2] = [
    RequiredClaim {
        expected: "sasl.oauthbearer.expected.audience",
        opt_out: "sasl.oauthbearer.allow.unverified.audience",
        comment: "Kafka 4.4 needs this where no audience is expected. It then also accepts tokens that name one, unlike Kafka 3.",
    },
    RequiredClaim {
        expected: "sasl.oauthbearer.expected.issuer",
        opt_out: "sasl.oauthbearer.allow.unverified.issuer",
        comment: "As before: by default Kafka 4.4 does not start where no issuer is expected.",
    },
];

/// Whether `key` is one of the settings that [`allow_unverified_claims`] writes, which Kafka 3.9 does not know.
pub(super) fn is_opt_out(key: &str) -> bool {
    REQUIRED_CLAIMS.iter().any(|claim| key.ends_with(claim.opt_out))
}

/// Whether the `new` file of a broker lets Kafka 4.4 accept tokens for any audience, which its `old` one did not ask for.
pub fn adds_unverified_audience(old: &crate::BrokerConfig, new: &Properties) -> bool {
    let [audience, _] = &REQUIRED_CLAIMS;
    old.get(audience.opt_out).is_none() && new.get(audience.opt_out).is_some()
}

/// Lets a broker or a controller start on Kafka 4.4 although a listener verifies tokens without expecting an audience
/// or an issuer. An opt-out that the file already has is left as it is.
pub(super) fn allow_unverified_claims(file: &mut Properties) {
    let listeners = file.keys().filter_map(|key| Some(key.strip_prefix("listener.name.")?.split_once('.')?.0));
    // The empty name stands for the listeners that have no settings of their own.
    let listeners: BTreeSet<String> = listeners.chain([""]).map(str::to_owned).collect();
    for claim in &REQUIRED_CLAIMS {
        let would_refuse = |listener: &String| {
            let has = |key: &str| {
                let for_mechanism = file.get(&format!("listener.name.{listener}.oauthbearer.{key}"));
                for_mechanism.or(file.get_for_listener(listener, key)).is_some_and(|value| !value.trim().is_empty())
            };
            has(KEYS_URL) && !has(claim.expected) && !has(claim.opt_out)
        };
        if listeners.iter().any(would_refuse) {
            file.set_with_comment(claim.opt_out, true, claim.comment);
        }
    }
}

/// A setting's value, with the current name if it is one of these handlers.
pub(super) fn with_current_handler(value: String) -> String {
    if value.trim().starts_with(FORMER_PACKAGE) { value.replacen(".secured.", ".", 1) } else { value }
}

/// The Java option that lists the OAuth token and key URLs of this configuration, or `None` if it has no such URLs.
/// Kafka 4 does not start without it, because it only uses URLs that this option allows.
pub fn allowed_urls_option(config: &Properties) -> Option<String> {
    let is_url = |key: &str| key.contains("sasl.oauthbearer.") && key.ends_with(".endpoint.url");
    let urls = config.iter().filter(|(key, _)| is_url(key)).map(|(_, url)| url.trim());
    let urls = Vec::from_iter(urls.filter(|url| !url.is_empty()).collect::<BTreeSet<_>>());
    if urls.is_empty() {
        return None;
    }
    Some(format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={}", urls.join(",")))
}

#[cfg(test)]
mod tests {
    use metadata_core::id::NodeId;

    use super::*;
    use crate::BrokerConfig;
    use crate::kraft_mode::QuorumAddresses;

    #[test]
    fn a_claim_is_opted_out_of_only_if_some_listener_expects_nothing() {
        // `~` stands for `sasl.oauthbearer.`, and `@` for the prefix of the listener A.
        for (lines, audience, issuer) in [
            ("~token.endpoint.url=u", None, None),
            ("~jwks.endpoint.url=u", Some("true"), Some("true")),
            ("~jwks.endpoint.url=u ~expected.audience=a", None, Some("true")),
            ("@~jwks.endpoint.url=u ~expected.issuer=i", Some("true"), None),
            ("@oauthbearer.~jwks.endpoint.url=u @~expected.audience=a", None, Some("true")),
            ("@~jwks.endpoint.url=u @oauthbearer.~expected.audience=a ~expected.issuer=i", None, None),
            ("~jwks.endpoint.url=u ~expected.audience=a ~expected.issuer=i @~expected.issuer=", None, Some("true")),
            ("~jwks.endpoint.url=u ~allow.unverified.audience=false", Some("false"), Some("true")),
        ] {
            let text = lines.replace(' ', "\n").replace('~', "sasl.oauthbearer.").replace('@', "listener.name.a.");
            let quorum =
                QuorumAddresses { node_id: NodeId(9), voters: "9@c:1".parse().unwrap(), data_dir: "/c".into() };
            let new = BrokerConfig::parse(&text).unwrap().as_broker(NodeId(1), &quorum);
            assert_eq!(REQUIRED_CLAIMS.map(|claim| new.get(claim.opt_out)), [audience, issuer], "{lines}");
            assert_eq!(BrokerConfig::from(new).list_plugin_keys().count(), 0, "{lines}");
        }
    }

    #[test]
    fn a_broker_with_oauth_gets_what_kafka_4_needs() {
        const HANDLER: &str = "listener.name.a.oauthbearer.sasl.login.callback.handler.class";
        let old = Properties::new()
            .with(HANDLER, format!("{FORMER_PACKAGE}OAuthBearerLoginCallbackHandler"))
            .with("sasl.oauthbearer.token.endpoint.url", "https://p/token")
            .with("listener.name.a.sasl.oauthbearer.jwks.endpoint.url", "https://p/keys");
        let quorum = QuorumAddresses { node_id: NodeId(9), voters: "9@c:1".parse().unwrap(), data_dir: "/c".into() };
        let new = BrokerConfig::from(old).as_broker(NodeId(1), &quorum);
        assert_eq!(
            new.get(HANDLER),
            Some("org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler")
        );
        assert!(allowed_urls_option(&new).unwrap().ends_with("urls=https://p/keys,https://p/token"));
        assert_eq!(allowed_urls_option(&Properties::new()), None);
    }
}
