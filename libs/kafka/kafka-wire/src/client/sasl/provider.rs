//! Requests for tokens to an OAuth provider, with the client credentials grant (RFC 6749, 4.4; KIP-768).

use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::{Request, StatusCode, Uri, header};
use hyper_util::rt::TokioIo;
use kafka_config::{ConfigError, SecurityProtocol};
use metadata_core::image::ListenerEndpoint;
use metadata_core::secret::Secret;
use serde_json::Value;
use tokio::sync::Mutex;

use super::excerpt;
use super::oauth::{parse_token, unverified_claims};
use crate::client::{BrokerFiles, ChannelSecurity};
use crate::error::ChannelError;

/// A provider answers within this time.
const ANSWERED_WITHIN: Duration = Duration::from_secs(10);

/// No token is nearly as large.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// No token is used for longer than this, whatever the provider says.
const LIFETIME_SECONDS_MAX: u64 = 24 * 60 * 60;

/// Where Debian, Red Hat, SUSE and Alpine keep the authorities that the system trusts.
const SYSTEM_AUTHORITIES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// An OAuth provider, and the controllers' account there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenProvider {
    /// Its token endpoint, with `https:` or `http:`.
    pub url: String,
    /// The account's id, as it is sent.
    pub client_id: String,
    /// The account's secret, as it is sent.
    pub client_secret: Secret,
    /// The scope to ask for.
    pub scope: Option<String>,
    /// The authorities that signed its certificate (PEM); `None` for those of the system.
    pub authorities: Option<PathBuf>,
}

#[derive(Debug)]
pub(super) struct ProviderClient {
    provider: TokenProvider,
    url: Uri,
    endpoint: ListenerEndpoint,
    security: ChannelSecurity,
    /// The cached token. The lock is held during a request, so that concurrent logins at all brokers share one request.
    cached: Mutex<Option<GrantedToken>>,
}

#[derive(Debug)]
struct GrantedToken {
    token: Secret,
    /// From this time on, a new token is requested. The old one is still usable until `expires_at`.
    refresh_at: SystemTime,
    expires_at: SystemTime,
}

impl ProviderClient {
    pub(super) fn new(provider: TokenProvider) -> Result<Self, ConfigError> {
        const FORM: &str =
            "sasl.oauthbearer.token.endpoint.url must be https://HOST/PATH, http://HOST/PATH or file:PATH";
        let url: Uri = provider.url.parse().map_err(|_| ConfigError::new(FORM))?;
        let (tls, default_port) = match url.scheme_str() {
            Some("https") => (true, 443),
            Some("http") => (false, 80),
            _ => return Err(ConfigError::new(FORM)),
        };

        let authority = url.authority().ok_or_else(|| ConfigError::new(FORM))?;
        // Refuse `USER:PASSWORD@HOST`, because the password would appear in errors.
        if authority.as_str().contains('@') {
            return Err(ConfigError::new(FORM));
        }
        let endpoint = ListenerEndpoint {
            host: authority.host().trim_matches(['[', ']']).to_owned(),
            port: authority.port_u16().unwrap_or(default_port),
            security_protocol: SecurityProtocol { tls, sasl: false }.number(),
        };

        let mut security = ChannelSecurity::default();
        if tls {
            let of_system = || SYSTEM_AUTHORITIES.into_iter().map(PathBuf::from).find(|file| file.exists());
            let authorities = provider.authorities.clone().or_else(of_system).ok_or_else(|| {
                ConfigError::new(
                    "this system has no authorities for the provider's certificate: name a PEM file in the option \
                 ssl.truststore.location of sasl.jaas.config",
                )
            })?;
            let files = BrokerFiles { authorities, identity: None, verify_host: true };
            security = security.with_tls(&files).map_err(ConfigError::new)?;
        }
        Ok(Self { provider, url, endpoint, security, cached: Mutex::default() })
    }

    pub(super) async fn fetch_token(&self) -> Result<Secret, ChannelError> {
        self.fetch_token_at(SystemTime::now()).await
    }

    async fn fetch_token_at(&self, now: SystemTime) -> Result<Secret, ChannelError> {
        let mut cached = self.cached.lock().await;
        if let Some(cached) = cached.as_ref()
            && now < cached.refresh_at
        {
            return Ok(cached.token.clone());
        }

        let granted = match tokio::time::timeout(ANSWERED_WITHIN, self.request_token()).await {
            Ok(Ok((status, body))) => parse_token_response(status, &body, now),
            Ok(Err(error)) => Err(error.to_string().into()),
            Err(_) => Err(format!("it does not answer within {} s", ANSWERED_WITHIN.as_secs()).into()),
        };
        match granted {
            Ok(granted) => Ok(cached.insert(granted).token.clone()),
            // If the provider is down, keep using the cached token, because brokers accept it until it expires.
            Err(ChannelError::Transient(_))
                if let Some(cached) = cached.as_ref()
                    && now < cached.expires_at =>
            {
                Ok(cached.token.clone())
            }
            Err(error) => Err(error.with_context(&format!("no token from {}", self.endpoint.host))),
        }
    }

    pub(super) async fn forget(&self) {
        *self.cached.lock().await = None;
    }

    /// Sends the HTTP request for a token. Redirects are not followed, because their target would get the client
    /// secret.
    async fn request_token(&self) -> Result<(StatusCode, Bytes), Box<dyn std::error::Error + Send + Sync>> {
        let TokenProvider { client_id, client_secret, scope, .. } = &self.provider;
        let form = form_urlencoded::Serializer::new(String::new())
            .append_pair("grant_type", "client_credentials")
            .extend_pairs(scope.iter().map(|scope| ("scope", scope)))
            .finish();
        let credentials = STANDARD.encode(format!("{client_id}:{}", client_secret.expose()));
        let path = self.url.path_and_query().map_or("/", |path| path.as_str());
        let host = self.url.authority().map_or("", |authority| authority.as_str());
        let request = Request::post(path)
            .header(header::HOST, host)
            .header(header::AUTHORIZATION, format!("Basic {credentials}"))
            .header(header::ACCEPT, "application/json")
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(Full::new(Bytes::from(form)))?;

        let stream = self.security.connect_for_others(&self.endpoint).await?;
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        // The connection ends when this set is dropped.
        let mut running = tokio::task::JoinSet::new();
        running.spawn(connection);
        let (head, body) = sender.send_request(request).await?.into_parts();
        Ok((head.status, Limited::new(body, ANSWER_BYTES_MAX).collect().await?.to_bytes()))
    }
}

/// The token in a provider's answer, and when to replace it: after four fifths of its lifetime
/// (`sasl.login.refresh.window.factor`), or at once if that is unknown.
fn parse_token_response(status: StatusCode, body: &[u8], now: SystemTime) -> Result<GrantedToken, ChannelError> {
    let answer: Value = serde_json::from_slice(body).unwrap_or_default();
    if status.is_server_error() {
        return Err(ChannelError::Transient(format!("it answers {status}")));
    }
    if !status.is_success() {
        // Only the code is shown, because a description may quote the request.
        let code = answer["error"].as_str().map(|code| format!(", {}", excerpt(code))).unwrap_or_default();
        return Err(ChannelError::Refused(format!(
            "it answers {status}{code}: check the URL, clientId, clientSecret and scope"
        )));
    }

    let token = answer["access_token"].as_str().and_then(parse_token);
    let token =
        token.ok_or_else(|| ChannelError::Refused("its answer has no access_token: check the URL".to_owned()))?;

    let seconds_from_claims = || {
        let expiry = unverified_claims(token.expose())?["exp"].as_u64()?;
        expiry.checked_sub(now.duration_since(UNIX_EPOCH).ok()?.as_secs())
    };
    let seconds =
        answer["expires_in"].as_u64().or_else(seconds_from_claims).unwrap_or_default().min(LIFETIME_SECONDS_MAX);
    let lifetime = Duration::from_secs(seconds);
    Ok(GrantedToken { token, refresh_at: now + lifetime * 4 / 5, expires_at: now + lifetime })
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[test]
    fn an_answer_gives_a_token_for_a_time_or_a_reason_without_secrets() {
        for (status, body, expected) in [
            (200, r#"{"access_token":"t","expires_in":100}"#, "for 80 s"),
            // It claims {"exp":50}.
            (200, r#"{"access_token":"a.eyJleHAiOjUwfQ.c"}"#, "for 40 s"),
            (200, r#"{"access_token":"t"}"#, "for 0 s"),
            (200, r#"{"access_token":"t","expires_in":18446744073709551615}"#, "for 69120 s"),
            (200, r#"{"access_token":"t\u0001a=hunter2"}"#, "no access_token"),
            (200, "hunter2", "no access_token"),
            (302, "", "Refused"),
            (401, r#"{"error":"invalid_client","error_description":"hunter2"}"#, "invalid_client"),
            (503, "[]", "Transient"),
        ] {
            let outcome = match parse_token_response(StatusCode::from_u16(status).unwrap(), body.as_bytes(), UNIX_EPOCH)
            {
                Ok(token) => format!("for {} s", token.refresh_at.duration_since(UNIX_EPOCH).unwrap().as_secs()),
                Err(error) => format!("{error:?}"),
            };
            assert!(outcome.contains(expected) && !outcome.contains("hunter2"), "{body}: {outcome}");
        }
    }

    #[tokio::test]
    async fn a_token_is_kept_until_it_is_old_or_refused() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/token", listener.local_addr().unwrap());
        tokio::spawn(async move {
            for (token, seconds) in [("hunter3", 0), ("hunter4", 9999), ("hunter5", 9999)] {
                let mut stream = listener.accept().await.unwrap().0;
                let mut request = String::new();
                while !request.ends_with("grant_type=client_credentials&scope=a+b") {
                    request.push(stream.read_u8().await.unwrap().into());
                }
                assert!(request.starts_with("POST /token ") && request.contains("Basic aWQ6aHVudGVyMg=="), "{request}");
                let answer =
                    format!("HTTP/1.0 200 OK\r\n\r\n{{\"access_token\":\"{token}\",\"expires_in\":{seconds}}}");
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        });
        let client_id = "id".into();
        let client_secret = Secret::new("hunter2");
        let scope = Some("a b".into());
        let client =
            ProviderClient::new(TokenProvider { url, client_id, client_secret, scope, authorities: None }).unwrap();
        for expected in ["hunter3", "hunter4", "hunter4"] {
            assert_eq!(client.fetch_token().await.unwrap().expose(), expected);
        }
        client.forget().await;
        assert_eq!(client.fetch_token().await.unwrap().expose(), "hunter5");
        // The provider has ended by now.
        let after = |seconds| client.fetch_token_at(SystemTime::now() + Duration::from_secs(seconds));
        assert_eq!(after(9000).await.unwrap().expose(), "hunter5", "it is old, but valid");
        assert!(after(10_000).await.is_err());
        assert!(!format!("{client:?}").contains("hunter"));
    }
}
