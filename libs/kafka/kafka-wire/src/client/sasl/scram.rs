//! The client side of SCRAM (RFC 5802), without channel binding. Pure: the nonce is an argument.
//!
//! As in Kafka, user and password are used as they are, without SASLprep.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kafka_common::ScramHash;

use crate::error::ChannelError;

/// The fewest iterations that Kafka's clients accept (`ScramMechanism`).
const ITERATIONS_MIN: u32 = 4_096;

/// The most iterations that are accepted (inclusive). Kafka's servers offer at most 16,384, and more than this would
/// take a second of processor time.
const ITERATIONS_MAX: u32 = 1_000_000;

/// The header of a client without channel binding, and its Base64 form.
const HEADER: &str = "n,,";
const HEADER_ENCODED: &str = "biws";

/// One authentication, before its first message.
#[derive(Debug)]
pub(super) struct ScramClient {
    pub(super) hash: ScramHash,
    pub(super) user: String,
    /// Printable, without a comma, and never used before.
    pub(super) nonce: String,
}

/// The client's proof that it knows the password, and the signature that the server must send in return.
pub(super) struct ScramProof {
    /// The message to send.
    pub(super) message: Vec<u8>,
    hash: ScramHash,
    server_key: Vec<u8>,
    /// The messages exchanged so far, which both sides sign: `AuthMessage` in RFC 5802.
    exchanged: String,
}

impl fmt::Debug for ScramProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Proof([redacted])")
    }
}

impl ScramClient {
    /// The first message.
    pub(super) fn first_message(&self) -> Vec<u8> {
        format!("{HEADER}{}", self.first_bare()).into_bytes()
    }

    /// The first message without its header: `client-first-message-bare` in RFC 5802.
    fn first_bare(&self) -> String {
        let user = self.user.replace('=', "=3D").replace(',', "=2C");
        format!("n={user},r={}", self.nonce)
    }

    /// The response to the server's first message. Its cost depends on the iterations that the server asks for.
    pub(super) fn prove(&self, challenge: &[u8], password: &str) -> Result<ScramProof, ChannelError> {
        let no_challenge = || "the broker's challenge is not a SCRAM message".to_owned();
        let challenge = str::from_utf8(challenge).map_err(|_| no_challenge())?;
        let mut parts = challenge.split(',');
        let mut part = |name: &str| parts.next().and_then(|part| part.strip_prefix(name)).ok_or_else(no_challenge);
        let nonce = part("r=")?;
        let salt = part("s=")?;
        let iterations = part("i=")?;

        let extends_our_nonce = nonce.strip_prefix(&self.nonce).is_some_and(|added| !added.is_empty());
        if !extends_our_nonce {
            return Err(ChannelError::refused(
                "the broker's nonce does not begin with ours: this may be a replay of an old session",
            ));
        }
        let salt = STANDARD.decode(salt).ok().filter(|salt| !salt.is_empty()).ok_or_else(no_challenge)?;
        let iterations: u32 = iterations.parse().map_err(|_| no_challenge())?;
        if !(ITERATIONS_MIN..=ITERATIONS_MAX).contains(&iterations) {
            return Err(ChannelError::refused(format!(
                "the broker asks for {iterations} iterations; {ITERATIONS_MIN} to {ITERATIONS_MAX} are accepted: give \
                 the user new credentials there"
            )));
        }

        let salted = self.hash.salted(password, &salt, iterations);
        let client_key = self.hash.sign(&salted, b"Client Key");
        let without_proof = format!("c={HEADER_ENCODED},r={nonce}");
        let exchanged = format!("{},{challenge},{without_proof}", self.first_bare());
        let signature = self.hash.sign(&self.hash.digest(&client_key), exchanged.as_bytes());
        let proof: Vec<u8> = client_key.iter().zip(&signature).map(|(key, mask)| key ^ mask).collect();
        Ok(ScramProof {
            message: format!("{without_proof},p={}", STANDARD.encode(proof)).into_bytes(),
            hash: self.hash,
            server_key: self.hash.sign(&salted, b"Server Key"),
            exchanged,
        })
    }
}

impl ScramProof {
    /// Checks the server's last message, which must prove that it knows the password too.
    pub(super) fn check(&self, answer: &[u8]) -> Result<(), ChannelError> {
        let answer = str::from_utf8(answer).unwrap_or_default();
        if let Some(error) = answer.strip_prefix("e=") {
            return Err(ChannelError::refused(format!(
                "the broker refuses the credentials: {}",
                super::excerpt(error)
            )));
        }
        let signature = answer.strip_prefix("v=").map(|rest| rest.split(',').next().unwrap_or_default());
        let signature = signature.and_then(|signature| STANDARD.decode(signature).ok()).unwrap_or_default();
        if self.hash.is_signed(&self.server_key, self.exchanged.as_bytes(), &signature) {
            Ok(())
        } else {
            Err(ChannelError::refused("the broker did not prove that it knows the password: it may be an impostor"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 7677, section 3.
    const NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
    const CHALLENGE: &str = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    const LAST: &str = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                        p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    const ANSWER: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

    fn scram(user: &str) -> ScramClient {
        ScramClient { hash: ScramHash::Sha256, user: user.into(), nonce: NONCE.into() }
    }

    #[test]
    fn the_published_conversation_is_had_word_for_word() {
        let scram = scram("user");
        assert_eq!(scram.first_message(), format!("n,,n=user,r={NONCE}").as_bytes());
        let proof = scram.prove(CHALLENGE.as_bytes(), "pencil").unwrap();
        assert_eq!(str::from_utf8(&proof.message).unwrap(), LAST);
        proof.check(ANSWER.as_bytes()).unwrap();
        proof.check(format!("{ANSWER},ext=1").as_bytes()).unwrap();
    }

    #[test]
    fn a_server_that_does_not_know_the_password_is_found_out() {
        let proof = scram("user").prove(CHALLENGE.as_bytes(), "pencil").unwrap();
        for answer in ["", "v=", "v=AAAA", "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G5=", "ok", "\u{0}"] {
            let reason = proof.check(answer.as_bytes()).unwrap_err();
            assert!(reason.to_string().contains("did not prove"), "{answer}: {reason}");
        }
        assert!(proof.check(&[0xff]).is_err());
        let other = scram("user").prove(CHALLENGE.as_bytes(), "pencils").unwrap();
        assert!(other.check(ANSWER.as_bytes()).is_err());
        let reason = proof.check(b"e=invalid-proof\n").unwrap_err();
        assert!(reason.to_string().ends_with(r#""invalid-proof\n""#), "{reason}");
    }

    #[test]
    fn what_is_asked_must_follow_the_rules() {
        let ask = |challenge: &str| scram("user").prove(challenge.as_bytes(), "pencil").map(|_| ()).unwrap_err();
        for wrong in ["", "r=", "m=x,r=a,s=AA==,i=4096", "r=rOprNGfwEbeRWgbNEkqOx,i=4096,s=AA==", "x"] {
            assert!(ask(wrong).to_string().contains("not a SCRAM message"), "{wrong}: {}", ask(wrong));
        }
        for (rest, part) in [
            ("s=,i=4096", "not a SCRAM message"),
            ("s=*,i=4096", "not a SCRAM message"),
            ("s=AA==,i=x", "not a SCRAM message"),
            ("s=AA==,i=-1", "not a SCRAM message"),
            ("s=AA==,i=4095", "4095 iterations"),
            ("s=AA==,i=1000001", "1000001 iterations"),
        ] {
            let reason = ask(&format!("r={NONCE}server,{rest}"));
            assert!(reason.to_string().contains(part), "{rest}: {reason}");
        }
        for nonce in ["other", NONCE, ""] {
            assert!(ask(&format!("r={nonce},s=AA==,i=4096")).to_string().contains("nonce"), "{nonce}");
        }
        assert!(scram("user").prove(&[0xff], "pencil").is_err());
    }

    #[test]
    fn a_user_with_signs_of_the_format_is_escaped_and_nothing_is_shown() {
        assert_eq!(scram("a=b,c").first_message(), format!("n,,n=a=3Db=2Cc,r={NONCE}").as_bytes());
        let proof = scram("user").prove(CHALLENGE.as_bytes(), "pencil").unwrap();
        assert_eq!(format!("{proof:?}"), "Proof([redacted])");
    }
}
