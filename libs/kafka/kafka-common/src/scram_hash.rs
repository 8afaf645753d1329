//! The hash functions of SCRAM (RFC 5802, section 3), for authenticating to brokers and for storing credentials.

use hmac::{Hmac, KeyInit, Mac};
use pbkdf2::pbkdf2_hmac;
use sha2::{Digest as _, Sha256, Sha512};

/// The hash algorithm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScramHash {
    /// SHA-256, for SCRAM-SHA-256.
    Sha256,
    /// SHA-512, for SCRAM-SHA-512.
    Sha512,
}

impl ScramHash {
    /// The password, salted and hashed `iterations` times.
    pub fn salted(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        match self {
            Self::Sha256 => {
                let mut salted = vec![0; 32];
                pbkdf2_hmac::<Sha256>(password.as_bytes(), salt, iterations, &mut salted);
                salted
            }
            Self::Sha512 => {
                let mut salted = vec![0; 64];
                pbkdf2_hmac::<Sha512>(password.as_bytes(), salt, iterations, &mut salted);
                salted
            }
        }
    }

    /// The hash of `bytes`: `H` in RFC 5802.
    pub fn digest(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Self::Sha256 => Sha256::digest(bytes).to_vec(),
            Self::Sha512 => Sha512::digest(bytes).to_vec(),
        }
    }

    /// The HMAC of a message.
    pub fn sign(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        let signature = match self {
            Self::Sha256 => mac::<Hmac<Sha256>>(key, message).map(|mac| mac.finalize().into_bytes().to_vec()),
            Self::Sha512 => mac::<Hmac<Sha512>>(key, message).map(|mac| mac.finalize().into_bytes().to_vec()),
        };
        signature.unwrap_or_default()
    }

    /// Whether `signature` is the HMAC of `message`. The comparison takes constant time.
    pub fn is_signed(self, key: &[u8], message: &[u8], signature: &[u8]) -> bool {
        match self {
            Self::Sha256 => mac::<Hmac<Sha256>>(key, message).is_some_and(|mac| mac.verify_slice(signature).is_ok()),
            Self::Sha512 => mac::<Hmac<Sha512>>(key, message).is_some_and(|mac| mac.verify_slice(signature).is_ok()),
        }
    }
}

/// HMAC accepts keys of any length, so this never fails.
fn mac<M: Mac + KeyInit>(key: &[u8], message: &[u8]) -> Option<M> {
    <M as KeyInit>::new_from_slice(key).ok().map(|mac| mac.chain_update(message))
}
