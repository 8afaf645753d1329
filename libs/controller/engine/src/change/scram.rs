//! SCRAM credentials (RFC 5802).

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use decisions::scram;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// How keys are derived from a password. The codes are Kafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CredentialMechanism {
    /// SCRAM-SHA-256, code 1.
    #[serde(rename = "SCRAM-SHA-256")]
    Sha256 = 1,
    /// SCRAM-SHA-512, code 2.
    #[serde(rename = "SCRAM-SHA-512")]
    Sha512 = 2,
}

impl fmt::Display for CredentialMechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        };
        f.write_str(name)
    }
}

/// A password, salted and hashed, which is what Kafka's own tools send. It is enough to authenticate, so `Debug` hides
/// it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SaltedPassword {
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")]
    salt: Vec<u8>,
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")]
    salted_password: Vec<u8>,
    iterations: i32,
}

impl fmt::Debug for SaltedPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SaltedPassword {{ iterations: {}, [redacted] }}", self.iterations)
    }
}

impl SaltedPassword {
    /// Salts a password. Like Kafka, it takes the password's bytes as they are, without SASLprep.
    ///
    /// The time it takes grows with `iterations`, which Kafka requires to be between [`scram::ITERATIONS_MIN`] and
    /// [`scram::ITERATIONS_MAX`].
    pub fn derive(mechanism: CredentialMechanism, password: &str, salt: Vec<u8>, iterations: u32) -> Self {
        let rules = match mechanism {
            CredentialMechanism::Sha256 => scram::ScramMechanism::Sha256,
            CredentialMechanism::Sha512 => scram::ScramMechanism::Sha512,
        };
        let salted_password = rules.salted(password, &salt, iterations);
        Self { salt, salted_password, iterations: i32::try_from(iterations).unwrap_or(i32::MAX) }
    }

    pub(super) fn upsertion(&self, user: &str, mechanism: CredentialMechanism) -> scram::ScramUpsertion {
        let Self { salt, salted_password, iterations } = self.clone();
        scram::ScramUpsertion { user: user.to_owned(), mechanism: mechanism as i8, iterations, salt, salted_password }
    }
}

fn to_base64<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(&STANDARD.encode(bytes))
}

fn from_base64<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
    let text = String::deserialize(from)?;
    STANDARD.decode(text).map_err(|_| serde::de::Error::custom("a part of a credential is not base64"))
}
