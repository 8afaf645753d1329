//! The tokens with which a controller authenticates to brokers (SASL OAUTHBEARER, RFC 7628).

use std::collections::BTreeMap;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kafka_config::ConfigError;
use metadata_core::secret::Secret;

use super::provider::{ProviderClient, TokenProvider};
use crate::error::ChannelError;

/// Kafka's name of the mechanism.
pub const OAUTHBEARER: &str = "OAUTHBEARER";

/// Where tokens come from: Kafka's `sasl.oauthbearer.token.endpoint.url`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TokenSource {
    /// A file that another program keeps up to date. It is read for each login.
    File(PathBuf),
    /// A provider, which is asked with a client's id and secret.
    Provider(TokenProvider),
}

/// The settings for OAUTHBEARER.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OAuthLogin {
    /// Where tokens come from.
    pub source: TokenSource,
    /// What is sent along with each token (KIP-342), by name.
    pub extensions: BTreeMap<String, Secret>,
}

/// A source of tokens that is ready for use.
#[derive(Debug)]
pub(in crate::client) struct TokenSupplier {
    source: TokenOrigin,
    extensions: BTreeMap<String, Secret>,
}

#[derive(Debug)]
enum TokenOrigin {
    File(PathBuf),
    Provider(Box<ProviderClient>),
}

impl TokenSupplier {
    pub(in crate::client) fn new(login: OAuthLogin) -> Result<Self, ConfigError> {
        let source = match login.source {
            TokenSource::File(file) => TokenOrigin::File(file),
            TokenSource::Provider(provider) => TokenOrigin::Provider(Box::new(ProviderClient::new(provider)?)),
        };
        Ok(Self { source, extensions: login.extensions })
    }

    /// The only message of a login.
    pub(super) async fn build_message(&self) -> Result<Vec<u8>, ChannelError> {
        let token = match &self.source {
            TokenOrigin::File(file) => std::fs::read_to_string(file)
                .map_err(|error| error.to_string())
                .and_then(|text| {
                    parse_token(&text).ok_or_else(|| "it must contain the token and nothing else".to_owned())
                })
                .map_err(|why| format!("there is no token in {}: {why}", file.display()))?,
            TokenOrigin::Provider(provider) => provider.fetch_token().await?,
        };
        let extensions = self.extensions.iter().flat_map(|(name, value)| [name, "=", value.expose(), "\x01"]);
        Ok(format!("n,,\x01auth=Bearer {}\x01{}\x01", token.expose(), extensions.collect::<String>()).into_bytes())
    }

    /// Drops a token that a broker has refused.
    pub(super) async fn forget(&self) {
        if let TokenOrigin::Provider(provider) = &self.source {
            provider.forget().await;
        }
    }
}

/// The token, if the text has the form of one (RFC 6750, 2.1).
pub(super) fn parse_token(text: &str) -> Option<Secret> {
    let text = text.trim();
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~+/=".contains(&byte);
    if text.is_empty() || !text.bytes().all(is_allowed) {
        return None;
    }
    Some(Secret::new(text))
}

/// The claims of a JSON Web Token. The signature is not checked, so never grant access because of these claims alone.
pub(super) fn unverified_claims(token: &str) -> Option<serde_json::Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_login_has_the_token_that_is_in_the_file_then() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let extensions = [("pool".to_owned(), Secret::new("p"))].into();
        let tokens =
            TokenSupplier::new(OAuthLogin { source: TokenSource::File(file.path().into()), extensions }).unwrap();
        for (content, expected) in
            [("a.b.c\n", Some("a.b.c")), ("d", Some("d")), ("", None), ("{\"t\":\"hunter2\"}", None)]
        {
            std::fs::write(&file, content).unwrap();
            let message = tokens.build_message().await;
            assert!(!format!("{:?}", message.as_ref().err()).contains("hunter2"));
            assert_eq!(
                message.ok(),
                expected.map(|token| format!("n,,\x01auth=Bearer {token}\x01pool=p\x01\x01").into_bytes())
            );
        }
    }
}
