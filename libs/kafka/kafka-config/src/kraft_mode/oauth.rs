//! What Kafka 4 needs for OAUTHBEARER, and Kafka 3 did not.

use std::collections::BTreeSet;

use crate::Properties;

/// The package of Kafka's two OAuth callback handlers up to 3.3. Kafka 3.4 to 3.9 have them both there and in the
/// parent package. Kafka 4 has them only in the parent.
const FORMER_PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer.secured.";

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
