//! Tries a broker's listeners as its clients reach them, without credentials: connects, completes the TLS handshake,
//! reads which SASL mechanisms are offered, and asks for the supported requests. The same is done before and after a
//! restart, so that a listener that no longer lets its clients in is noticed before the next broker is restarted.

use std::collections::BTreeSet;
use std::time::Duration;

use kafka_common::KafkaError;
use kafka_config::SecurityProtocol;
use kafka_protocol::messages::{ApiVersionsRequest, SaslHandshakeRequest};
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use tokio::time::timeout;

use super::link::BrokerLink;
use super::settings::BrokerSettings;
use crate::convert::text;
use crate::error::ChannelError;
use crate::network::{ConnectionStream, NetworkTransport};

/// A listener that takes longer counts as not answering.
const ANSWERED_WITHIN: Duration = Duration::from_secs(5);

/// A mechanism that no broker offers. Even so, the broker's response lists those that it has
/// (`SaslServerAuthenticator`).
const NO_MECHANISM: &str = "NONE";

/// How far a probe goes. It stops before the step that a broker would count as a failed login, because our failures
/// would be taken for those of real clients, or hide them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListenerProbe {
    /// Up to the listener's own certificate, because it requires one of its clients.
    UpToCertificate,
    /// Up to the credentials, with a SASL mechanism that the listener should offer, if one is known.
    UpToCredentials(Option<String>),
}

impl ListenerProbe {
    /// The probe for the listener with this name, at a broker with these settings.
    pub fn of_settings(settings: &BrokerSettings, listener: &str) -> Self {
        let client_auth = match settings.mtls_settings(listener) {
            Some((client_auth, _)) => client_auth,
            None => settings.client_auth_with_sasl(listener),
        };
        let has_tls = settings.protocol_of(listener).is_some_and(|protocol| protocol.tls);
        if has_tls && client_auth == "required" {
            return Self::UpToCertificate;
        }
        Self::UpToCredentials(settings.list_mechanisms_at(listener).first().map(|mechanism| (*mechanism).to_owned()))
    }

    /// The probe whose answer can be compared with this earlier one.
    pub fn repeating(before: &ListenerAnswer) -> Self {
        if before.refusal.is_some() {
            return Self::UpToCertificate;
        }
        Self::UpToCredentials(before.mechanisms.first().cloned())
    }
}

/// How a listener answers a client that does not authenticate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListenerAnswer {
    /// Its certificate (DER), if it uses TLS.
    pub certificate: Option<Vec<u8>>,
    /// The SASL mechanisms that it offers.
    pub mechanisms: BTreeSet<String>,
    /// Why it does not answer, if so.
    pub refusal: Option<String>,
}

impl ListenerAnswer {
    /// Whether this answer can serve as a baseline for a later one. That includes a listener that refuses clients
    /// without a certificate, because it has at least presented its own certificate.
    pub fn is_comparable(&self) -> bool {
        self.refusal.is_none() || self.certificate.is_some()
    }

    /// How the listener has become worse for its clients since `before`, if it has. The text is meant to follow the
    /// listener's name in a sentence, as in "no longer offers ..".
    pub fn worse_than(&self, before: &Self) -> Option<String> {
        if !before.is_comparable() {
            return None;
        }

        // A refusal is a regression if the listener answered before, or if it no longer even shows its certificate.
        if let Some(refusal) = &self.refusal
            && (before.refusal.is_none() || self.certificate.is_none())
        {
            return Some(format!("does not answer as before the restart: {refusal}"));
        }

        let gone: Vec<_> = before.mechanisms.difference(&self.mechanisms).map(String::as_str).collect();
        if gone.is_empty() {
            return None;
        }
        Some(format!("no longer offers the SASL mechanisms {}", gone.join(", ")))
    }

    /// Whether it presents another certificate, which may have been renewed, or may be one that clients don't trust.
    pub fn has_other_certificate(&self, before: &Self) -> bool {
        before.certificate.is_some() && before.certificate != self.certificate
    }
}

/// Probes the listener at this address.
pub async fn try_listener(
    network: &dyn NetworkTransport,
    endpoint: &ListenerEndpoint,
    probe: &ListenerProbe,
) -> ListenerAnswer {
    let mut answer = ListenerAnswer::default();
    let late = |_| Err(ChannelError::Transient(format!("it did not answer within {} s", ANSWERED_WITHIN.as_secs())));
    let tried = timeout(ANSWERED_WITHIN, answer.run_probe(network, endpoint, probe)).await.unwrap_or_else(late);
    answer.refusal = tried.err().map(|error| error.to_string());
    answer
}

impl ListenerAnswer {
    /// Runs the probe, and records the certificate and the mechanisms as it goes, so they are kept if a later step
    /// fails.
    async fn run_probe(
        &mut self,
        network: &dyn NetworkTransport,
        endpoint: &ListenerEndpoint,
        probe: &ListenerProbe,
    ) -> Result<(), ChannelError> {
        let number = endpoint.security_protocol;
        let protocol = SecurityProtocol::of_number(number)
            .ok_or_else(|| ChannelError::Transient(format!("its security protocol {number} is not known")))?;
        let tcp = network.connect(&endpoint.host, endpoint.port).await?;
        let stream = if protocol.tls { self.secure_with_tls(tcp, &endpoint.host, probe).await? } else { tcp };
        let mut link = BrokerLink::new(stream);

        let versions = link.ask(&ApiVersionsRequest::default(), 0, NodeId::NONE).await?;
        if let Some(error) = KafkaError::of_code(versions.error_code) {
            return Err(ChannelError::Transient(format!("it responds to ApiVersions with {error}")));
        }

        if protocol.sasl {
            let mechanism = match probe {
                ListenerProbe::UpToCredentials(Some(mechanism)) => mechanism.as_str(),
                _ => NO_MECHANISM,
            };
            let request = SaslHandshakeRequest::default().with_mechanism(text(mechanism));
            let offered = link.ask(&request, 1, NodeId::NONE).await?;
            self.mechanisms = offered.mechanisms.iter().map(ToString::to_string).collect();
        }
        Ok(())
    }

    #[cfg(feature = "tls")]
    async fn secure_with_tls(
        &mut self,
        tcp: Box<dyn ConnectionStream>,
        host: &str,
        probe: &ListenerProbe,
    ) -> Result<Box<dyn ConnectionStream>, ChannelError> {
        if *probe == ListenerProbe::UpToCertificate {
            self.certificate = Some(super::tls::read_server_certificate(tcp, host).await?);
            return Err(ChannelError::Refused("it serves only clients that have a certificate".to_owned()));
        }
        let (stream, certificate) = super::tls::inspect_server(tcp, host).await?;
        self.certificate = certificate;
        Ok(stream)
    }

    #[cfg(not(feature = "tls"))]
    #[expect(clippy::unused_async, reason = "as with the feature")]
    async fn secure_with_tls(
        &mut self,
        _: Box<dyn ConnectionStream>,
        _: &str,
        _: &ListenerProbe,
    ) -> Result<Box<dyn ConnectionStream>, ChannelError> {
        Err(ChannelError::Transient(crate::not_compiled_in("TLS towards brokers").to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_stops_where_a_certificate_is_required() {
        let login = ListenerProbe::UpToCredentials(Some("PLAIN".to_owned()));
        for (protocols, key, value, expected) in [
            ("A:SSL", "ssl.client.auth", "required", &ListenerProbe::UpToCertificate),
            ("A:SSL", "ssl.client.auth", "requested", &login),
            ("A:SASL_PLAINTEXT", "listener.name.a.ssl.client.auth", "required", &login),
            // With SASL only the listener's own setting applies (KIP-684).
            ("A:SASL_SSL", "ssl.client.auth", "required", &login),
            ("A:SASL_SSL", "listener.name.a.ssl.client.auth", "required", &ListenerProbe::UpToCertificate),
        ] {
            let settings = BrokerSettings::of([
                ("listener.security.protocol.map", protocols),
                ("sasl.enabled.mechanisms", "PLAIN"),
                (key, value),
            ]);
            assert_eq!(&ListenerProbe::of_settings(&settings, "A"), expected, "{protocols} {key} {value}");
        }
    }

    #[test]
    fn only_what_clients_lose_counts() {
        let answer = |certificate: &str, mechanisms: &[&str], refusal: &str| ListenerAnswer {
            certificate: (!certificate.is_empty()).then(|| certificate.into()),
            mechanisms: mechanisms.iter().map(|mechanism| (*mechanism).to_owned()).collect(),
            refusal: (!refusal.is_empty()).then(|| refusal.to_owned()),
        };
        let good = answer("a", &["PLAIN", "SCRAM-SHA-256"], "");
        let rows = [
            ("as before", &good, good.clone(), None),
            ("it did not answer before either", &answer("", &[], "refused"), answer("", &[], "refused"), None),
            ("it answers at last", &answer("", &[], "refused"), good.clone(), None),
            ("one more mechanism", &answer("a", &["PLAIN"], ""), good.clone(), None),
            ("it wants clients' certificates", &answer("a", &[], "alert"), answer("a", &[], "alert"), None),
            ("it also lost its own", &answer("a", &[], "alert"), answer("", &[], "no keystore"), Some("no keystore")),
            ("a refusal", &good, answer("", &[], "handshake failure"), Some("handshake failure")),
            ("a mechanism less", &good, answer("a", &["PLAIN"], ""), Some("SCRAM-SHA-256")),
            ("a renewed certificate", &good, answer("b", &["PLAIN", "SCRAM-SHA-256"], ""), None),
        ];
        for (what, before, now, expected) in rows {
            let worse = now.worse_than(before);
            assert_eq!(worse.is_some(), expected.is_some(), "{what}: {worse:?}");
            assert!(expected.is_none_or(|part| worse.unwrap().contains(part)), "{what}");
        }
        assert!(answer("b", &[], "").has_other_certificate(&good) && !good.has_other_certificate(&good));
    }
}
