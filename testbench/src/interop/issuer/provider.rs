//! An OAuth provider with the client credentials grant. `openssl` signs its tokens, and brokers check the signatures.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use diagnostics::Failure;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::{Request, Response, StatusCode, header};
use hyper_util::rt::TokioIo;
use kafka_config::jaas::OAUTH_MODULE;
use serde_json::json;
use testbed::kafka::Properties;
use tokio::task::JoinSet;

use super::{ADMIN, GUEST, IMPOSTOR, WORKER};
use crate::interop::controllers_login::run_openssl;

/// The secret of every account. It protects nothing.
const SECRET: &str = "providers-secret";

/// Short enough that a run needs new tokens, and that connections must authenticate again.
const LIFETIME_SECONDS: u64 = 90;

const LOGIN_HANDLER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler";
const VALIDATOR: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";

pub(in crate::interop) struct OAuthProvider {
    token_url: String,
    keys_url: String,
    _serving: JoinSet<()>,
}

impl OAuthProvider {
    pub(in crate::interop) async fn start(folder: &Path) -> Result<Self, Failure> {
        run_openssl(folder, "genrsa -out signing.key 2048")?;
        // The public key ends with the 256 bytes of the modulus, and five for the exponent 65537.
        let public = run_openssl(folder, "rsa -in signing.key -RSAPublicKey_out -outform DER")?;
        let modulus = public.last_chunk::<261>().ok_or_else(|| Failure::failed("openssl has printed no public key"))?;
        let key = json!({"kty": "RSA", "kid": "one", "n": URL_SAFE_NO_PAD.encode(&modulus[..256]), "e": "AQAB"});
        let keys = folder.join("keys.json");
        std::fs::write(&keys, json!({"keys": [key]}).to_string()).map_err(Failure::unwritten(&keys))?;
        let deaf = |error| Failure::failed("the OAuth provider can't listen").because(&error);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.map_err(deaf)?;
        let token_url = format!("http://{}/token", listener.local_addr().map_err(deaf)?);
        let mut serving = JoinSet::new();
        let folder = folder.to_owned();
        serving.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let folder = folder.clone();
                let service = hyper::service::service_fn(move |request| answer(request, folder.clone()));
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service),
                );
            }
        });
        Ok(Self { token_url, keys_url: format!("file://{}", keys.display()), _serving: serving })
    }

    pub(super) fn java_option(&self) -> String {
        format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={},{}", self.token_url, self.keys_url)
    }

    pub(super) fn client(&self, user: &str) -> Properties {
        Properties::new()
            .with("sasl.jaas.config", module(user))
            .with("sasl.login.callback.handler.class", LOGIN_HANDLER)
            .with("sasl.oauthbearer.token.endpoint.url", &self.token_url)
    }

    pub(super) fn set_at(&self, prefix: &str, properties: &mut Properties) {
        properties.set(&format!("{prefix}.sasl.jaas.config"), module(ADMIN));
        properties.set(&format!("{prefix}.sasl.login.callback.handler.class"), LOGIN_HANDLER);
        properties.set(&format!("{prefix}.sasl.server.callback.handler.class"), VALIDATOR);
        properties.set(&format!("{prefix}.connections.max.reauth.ms"), LIFETIME_SECONDS * 1000);
        properties.set("sasl.oauthbearer.token.endpoint.url", &self.token_url);
        properties.set("sasl.oauthbearer.jwks.endpoint.url", &self.keys_url);
        properties.set("sasl.oauthbearer.expected.audience", "kafka");
        properties.set("sasl.oauthbearer.expected.issuer", "testbench");
        properties.set("sasl.oauthbearer.sub.claim.name", "account");
    }
}

fn module(user: &str) -> String {
    format!("{OAUTH_MODULE} required clientId=\"{user}\" clientSecret=\"{SECRET}\";")
}

async fn answer(request: Request<Incoming>, folder: PathBuf) -> Result<Response<Full<Bytes>>, Infallible> {
    let (head, body) = request.into_parts();
    let is_grant = body.collect().await.is_ok_and(|body| body.to_bytes() == "grant_type=client_credentials");
    let given = if is_grant { head.headers.get(header::AUTHORIZATION) } else { None };
    let is_given = |user: &&str| {
        given.is_some_and(|header| *header == format!("Basic {}", STANDARD.encode(format!("{user}:{SECRET}"))))
    };
    let (status, body) =
        match [ADMIN, WORKER, GUEST, IMPOSTOR].into_iter().find(is_given).map(|user| sign_token(user, &folder)) {
            Some(Ok(token)) => (StatusCode::OK, json!({"access_token": token, "expires_in": LIFETIME_SECONDS})),
            Some(Err(failure)) => (StatusCode::INTERNAL_SERVER_ERROR, json!({"error": failure.to_string()})),
            None => (StatusCode::UNAUTHORIZED, json!({"error": "invalid_client"})),
        };
    let mut response = Response::new(Full::from(body.to_string()));
    *response.status_mut() = status;
    Ok(response)
}

/// Brokers take the user from the claim `account`. The subject of every token is the super user, so a controller that
/// believed it would let the guest in. The impostor's token is the super user's, but not signed.
fn sign_token(user: &str, folder: &Path) -> Result<String, Failure> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let (algorithm, account) = if user == IMPOSTOR { ("none", ADMIN) } else { ("RS256", user) };
    let end = now + LIFETIME_SECONDS;
    let claims = json!({"sub": ADMIN, "account": account, "aud": "kafka", "iss": "testbench", "iat": now, "exp": end});
    let text = [json!({"alg": algorithm, "kid": "one"}), claims]
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    if user == IMPOSTOR {
        return Ok(format!("{text}."));
    }
    let file = tempfile::NamedTempFile::new_in(folder).map_err(Failure::unwritten(folder))?;
    std::fs::write(&file, &text).map_err(Failure::unwritten(folder))?;
    let name = file.path().file_name().unwrap_or_default().display();
    let signature = run_openssl(folder, &format!("dgst -sha256 -sign signing.key {name}"))?;
    Ok(format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature)))
}
