//! Asks a broker who owns the OAuth token that a client has presented.
//!
//! A controller validates no token itself, because only the brokers know which keys, claims and plugins apply. But a
//! login may include an authorization id, and a broker accepts it only if that id is the token's principal. Otherwise
//! its error message names the real principal (`OAuthBearerSaslServer`). So we repeat the client's login with our best
//! guess as the authorization id, and learn the principal either way.

use kafka_protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use metadata_core::id::NodeId;

use super::oauth::{OAUTHBEARER, unverified_claims};
use super::{AUTHENTICATE_VERSION, SaslExchange};
use crate::client::link::BrokerLink;
use crate::error::ChannelError;
use crate::network::ConnectionStream;

/// The authorization id to send if the token has no subject that is valid as one.
const NO_GUESS: &str = "unknown-to-the-controller";

/// The user of the token in a client's `message`, according to the broker at the other end of a new connection.
pub(crate) async fn ask_token_owner(
    broker: Box<dyn ConnectionStream>,
    message: &[u8],
) -> Result<Option<String>, ChannelError> {
    let Some((guess, message)) = with_guess(message) else { return Ok(None) };
    let mut link = BrokerLink::new(broker);
    SaslExchange { link: &mut link, own_id: NodeId::NONE }.negotiate_mechanism(OAUTHBEARER).await?;
    let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
    let answer = link.ask(&request, AUTHENTICATE_VERSION, NodeId::NONE).await?;
    Ok(parse_owner(&guess, &answer))
}

/// Guesses the token's user from its `sub` claim. Returns the guess, and the message with it as the authorization id.
fn with_guess(message: &[u8]) -> Option<(String, String)> {
    let (_, fields) = str::from_utf8(message).ok()?.split_once(",\x01")?;
    let token = fields.split('\x01').next()?.strip_prefix("auth=")?.rsplit(' ').next()?;
    let claims = unverified_claims(token).unwrap_or_default();
    // The broker would not check an empty id, and a separator would cut the id short.
    let is_plain =
        |name: &&str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic() && !b",=".contains(&byte));
    let guess = claims["sub"].as_str().filter(is_plain).unwrap_or(NO_GUESS);
    Some((guess.to_owned(), format!("n,a={guess},\x01{fields}")))
}

/// The token's user: `guess` if the broker accepted the login, or else the principal that its error message names.
fn parse_owner(guess: &str, answer: &SaslAuthenticateResponse) -> Option<String> {
    if answer.error_code == 0 {
        let is_confirmed = answer.auth_bytes.is_empty() && guess != NO_GUESS;
        return if is_confirmed { Some(guess.to_owned()) } else { None };
    }
    // The whole text must match, because other refusals quote what the client has sent.
    let prefix = format!(
        "Authentication failed: Client requested an authorization id ({guess}) that is different from the token's principal name ("
    );
    Some(answer.error_message.as_deref()?.strip_circumfix(&prefix, ')')?.to_owned())
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;
    use crate::convert::text;

    #[test]
    fn the_broker_always_gets_a_name_to_compare() {
        for (claims, expected) in [
            (r#"{"sub":"alice"}"#, "alice"),
            (r#"{"sub":""}"#, NO_GUESS),
            (r#"{"sub":"a,\u0001auth=Bearer x"}"#, NO_GUESS),
            (r#"{"sub":7}"#, NO_GUESS),
            ("opaque", NO_GUESS),
        ] {
            let fields = format!("\x01auth=Bearer h.{}.s\x01pool=p\x01\x01", URL_SAFE_NO_PAD.encode(claims));
            for header in ["n,,", "n,a=admin,"] {
                let asked = with_guess(format!("{header}{fields}").as_bytes());
                assert_eq!(asked, Some((expected.to_owned(), format!("n,a={expected},{fields}"))));
            }
        }
        assert_eq!(with_guess(b"\x01"), None);
    }

    #[test]
    fn only_the_brokers_word_counts() {
        let other = "Authentication failed: Client requested an authorization id (admin) that is different from the \
                     token's principal name (bob)";
        for (guess, code, bytes, message, expected) in [
            ("admin", 0, "", "", Some("admin")),
            ("admin", 0, r#"{"status":"invalid_token"}"#, "", None),
            (NO_GUESS, 0, "", "", None),
            ("admin", 58, "", other, Some("bob")),
            ("alice", 58, "", other, None),
            ("admin", 58, "", &format!("an extension is invalid: {other}"), None),
        ] {
            let answer = SaslAuthenticateResponse::default()
                .with_error_code(code)
                .with_auth_bytes(bytes.into())
                .with_error_message(Some(text(message)));
            assert_eq!(parse_owner(guess, &answer).as_deref(), expected, "{answer:?}");
        }
    }
}
