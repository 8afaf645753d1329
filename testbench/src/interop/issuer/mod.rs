//! The third party that vouches for brokers, controllers and clients: a KDC, or an OAuth provider.

mod kdc;
mod provider;

use testbed::kafka::Properties;

pub(super) use self::kdc::TestKdc;
pub(super) use self::provider::OAuthProvider;

/// The super user, as which brokers and controllers authenticate.
pub(super) const ADMIN: &str = "admin";

/// The user of the clients.
pub(super) const WORKER: &str = "worker";

/// A user that can authenticate, but has no rights.
pub(super) const GUEST: &str = "guest";

/// Credentials that look like the super user's, but must not be accepted.
pub(super) const IMPOSTOR: &str = "impostor";

/// A running issuer. Dropping it stops it.
pub(super) enum CredentialIssuer {
    Kdc(TestKdc),
    Provider(OAuthProvider),
}

impl std::fmt::Debug for CredentialIssuer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.mechanism())
    }
}

impl CredentialIssuer {
    pub(super) fn mechanism(&self) -> &'static str {
        match self {
            Self::Kdc(_) => "GSSAPI",
            Self::Provider(_) => "OAUTHBEARER",
        }
    }

    /// The option that each of Kafka's programs needs.
    pub(super) fn java_option(&self) -> String {
        match self {
            Self::Kdc(kdc) => kdc.java_option(),
            Self::Provider(provider) => provider.java_option(),
        }
    }

    /// The SASL settings of a client.
    pub(super) fn client(&self, user: &str) -> Properties {
        let settings = match self {
            Self::Kdc(kdc) => kdc.client(user),
            Self::Provider(provider) => provider.client(user),
        };
        settings.with("sasl.mechanism", self.mechanism())
    }

    /// Adds what a server's listener needs for the mechanism, without enabling it.
    pub(super) fn set_at(&self, listener: &str, properties: &mut Properties) {
        let prefix = format!("listener.name.{listener}.{}", self.mechanism()).to_lowercase();
        match self {
            Self::Kdc(kdc) => kdc.set_at(&prefix, properties),
            Self::Provider(provider) => provider.set_at(&prefix, properties),
        }
    }
}
