//! SCRAM credentials (KIP-554, `ScramControlManager`; RFC 5802).

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;

use kafka_common::{ApiError, KafkaError, ScramHash};
use metadata_core::image::{MetadataImage, ScramCredential, ScramKey};
use metadata_core::record::{MetadataRecord, RemoveUserScramCredentialRecord};

use super::ControllerResult;
use super::review::DecisionReview;

/// The fewest iterations that Kafka accepts, inclusive (`ScramMechanism.minIterations`).
pub const ITERATIONS_MIN: i32 = 4096;
/// The most iterations that Kafka's controller accepts, inclusive (`ScramControlManager.MAX_ITERATIONS`).
pub const ITERATIONS_MAX: i32 = 16_384;

/// How keys are derived from a password. The codes are Kafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScramMechanism {
    /// SCRAM-SHA-256.
    Sha256 = 1,
    /// SCRAM-SHA-512.
    Sha512 = 2,
}

impl ScramMechanism {
    /// The mechanism with Kafka's code.
    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            1 => Some(Self::Sha256),
            2 => Some(Self::Sha512),
            _ => None,
        }
    }

    /// What a server stores of a salted password: the stored key and the server key.
    pub fn keys(self, salted: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let hash = self.hash();
        (hash.digest(&hash.sign(salted, b"Client Key")), hash.sign(salted, b"Server Key"))
    }

    /// The password, salted and hashed `iterations` times, which is slow on purpose.
    pub fn salted(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        self.hash().salted(password, salt, iterations)
    }

    fn hash(self) -> ScramHash {
        match self {
            Self::Sha256 => ScramHash::Sha256,
            Self::Sha512 => ScramHash::Sha512,
        }
    }
}

/// A credential to delete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScramDeletion {
    /// The user.
    pub user: String,
    /// Kafka's code of the mechanism.
    pub mechanism: i8,
}

/// A credential to create or replace.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramUpsertion {
    /// The user.
    pub user: String,
    /// Kafka's code of the mechanism.
    pub mechanism: i8,
    /// The number of iterations.
    pub iterations: i32,
    /// The salt.
    pub salt: Vec<u8>,
    /// The password, salted and hashed. It is enough to authenticate as the user.
    pub salted_password: Vec<u8>,
}

impl fmt::Debug for ScramUpsertion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { user, mechanism, iterations, .. } = self;
        write!(f, "Upsertion {{ user: {user:?}, mechanism: {mechanism}, iterations: {iterations}, keys: [redacted] }}")
    }
}

/// The result for each user, by name.
pub(crate) type ScramResults = BTreeMap<String, Result<(), ApiError>>;

/// Decides about all users of a request. A refused one does not affect the others. A user whose credentials would
/// change twice is refused, unless the first change is already invalid: then that error counts.
pub fn alter(
    image: &MetadataImage,
    deletions: &[ScramDeletion],
    upsertions: &[ScramUpsertion],
    review: &dyn DecisionReview,
) -> ControllerResult<ScramResults> {
    let deletions = deletions.iter().map(|deletion| (&deletion.user, deletion_record(image, deletion)));
    let upsertions = upsertions.iter().map(|upsertion| (&upsertion.user, upsertion_record(image, upsertion)));
    let mut wanted: BTreeMap<&str, Result<MetadataRecord, ApiError>> = BTreeMap::new();
    for (user, record) in deletions.chain(upsertions) {
        match wanted.entry(user) {
            Entry::Vacant(place) => {
                place.insert(record);
            }
            Entry::Occupied(mut before) if before.get().is_ok() => {
                let why = format!("{user} is in the request twice");
                *before.get_mut() = Err(ApiError::new(KafkaError::DuplicateResource, why));
            }
            Entry::Occupied(_) => {}
        }
    }

    let mut decided = ControllerResult::answer(ScramResults::new());
    for (user, record) in wanted {
        let outcome = record.and_then(|record| {
            super::check_texts(std::slice::from_ref(&record))?;
            super::check_record_count(decided.records.len() + 1)?;
            review.admit(std::slice::from_ref(&record))?;
            decided.records.push(record);
            Ok(())
        });
        decided.answer.insert(user.to_owned(), outcome);
    }
    decided
}

fn deletion_record(image: &MetadataImage, wanted: &ScramDeletion) -> Result<MetadataRecord, ApiError> {
    let ScramDeletion { user, mechanism } = wanted;
    let key = credential_key(user, check_user_and_mechanism(image, user, *mechanism)?);
    if !image.scram().contains_key(&key) {
        return Err(ApiError::new(KafkaError::ResourceNotFound, format!("{user} does not have this credential")));
    }
    let record = RemoveUserScramCredentialRecord { name: user.clone(), mechanism: *mechanism, ..Default::default() };
    Ok(record.into())
}

fn upsertion_record(image: &MetadataImage, wanted: &ScramUpsertion) -> Result<MetadataRecord, ApiError> {
    let ScramUpsertion { user, mechanism, iterations, salt, salted_password } = wanted;
    let mechanism = check_user_and_mechanism(image, user, *mechanism)?;
    let unacceptable = |why: String| Err(ApiError::new(KafkaError::UnacceptableCredential, why));
    if !(ITERATIONS_MIN..=ITERATIONS_MAX).contains(iterations) {
        return unacceptable(format!("{iterations} iterations: use {ITERATIONS_MIN} to {ITERATIONS_MAX}"));
    }
    // As in Kafka, the client chooses the lengths; but an empty value would make authentication impossible.
    if salt.is_empty() || salted_password.is_empty() {
        return unacceptable("a salt and a salted password are needed".to_owned());
    }

    let (stored_key, server_key) = mechanism.keys(salted_password);
    let credential = ScramCredential { salt: salt.clone(), stored_key, server_key, iterations: *iterations };
    Ok(credential.to_record(&credential_key(user, mechanism)).into())
}

/// Checks the metadata version, the user and the mechanism, in the same order as Kafka. Returns the mechanism.
fn check_user_and_mechanism(image: &MetadataImage, user: &str, mechanism: i8) -> Result<ScramMechanism, ApiError> {
    let version = image.metadata_version_or_lowest();
    if !version.supports_scram() {
        let why = format!("metadata version {version} does not support SCRAM credentials");
        return Err(ApiError::new(KafkaError::UnsupportedVersion, why));
    }
    if user.is_empty() {
        return Err(ApiError::new(KafkaError::UnacceptableCredential, "the user name is empty"));
    }
    ScramMechanism::from_code(mechanism).ok_or_else(|| {
        ApiError::new(KafkaError::UnsupportedSaslMechanism, format!("{mechanism} is not a SCRAM mechanism: use 1 or 2"))
    })
}

fn credential_key(user: &str, mechanism: ScramMechanism) -> ScramKey {
    ScramKey { user: user.into(), mechanism: mechanism as i8 }
}

#[cfg(test)]
mod tests;
