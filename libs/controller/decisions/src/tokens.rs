//! Delegation tokens (KIP-48, KIP-900, `DelegationTokenControlManager`). A token's secret is the HMAC of its id, with a
//! key that all servers share; it is not stored anywhere.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use hmac::{Hmac, KeyInit as _, Mac as _};
use kafka_common::{KafkaError, KafkaPrincipal};
use metadata_core::id::TimestampMs;
use metadata_core::image::{DelegationToken, MetadataImage};
use metadata_core::log::RECORDS_PER_BATCH_MAX;
use metadata_core::record::{MetadataRecord, RemoveDelegationTokenRecord};
use sha2::Sha512;

use super::ControllerResult;

/// A controller's settings for delegation tokens.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenSettings {
    /// `delegation.token.secret.key`.
    secret_key: Vec<u8>,
    /// The longest lifetime of a token, including renewals: `delegation.token.max.lifetime.ms`.
    pub max_lifetime: Duration,
    /// How long a token is valid without being renewed: `delegation.token.expiry.time.ms`.
    pub renew_lifetime: Duration,
    /// How often expired tokens are removed: `delegation.token.expiry.check.interval.ms`.
    pub check_expiry_every: Duration,
}

/// Kafka's default for `delegation.token.expiry.check.interval.ms`.
pub const EXPIRY_CHECK_DEFAULT: Duration = Duration::from_secs(3600);

impl TokenSettings {
    /// Settings with this key and Kafka's default lifetimes: 7 days in total, 1 day between renewals.
    pub fn new(secret_key: impl Into<Vec<u8>>) -> Self {
        const DAY: Duration = Duration::from_secs(24 * 3600);
        Self {
            secret_key: secret_key.into(),
            max_lifetime: 7 * DAY,
            renew_lifetime: DAY,
            check_expiry_every: EXPIRY_CHECK_DEFAULT,
        }
    }

    fn mac(&self, token_id: &str) -> Option<Hmac<Sha512>> {
        Hmac::<Sha512>::new_from_slice(&self.secret_key).ok().map(|mac| mac.chain_update(token_id.as_bytes()))
    }
}

impl fmt::Debug for TokenSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { max_lifetime, renew_lifetime, .. } = self;
        write!(f, "TokenSettings {{ secret_key: [redacted], max {max_lifetime:?}, renew {renew_lifetime:?} }}")
    }
}

/// A new token. `Debug` hides its secret.
#[derive(Clone, PartialEq, Eq)]
pub struct NewToken {
    /// Its id.
    pub token_id: String,
    /// The token's content.
    pub token: DelegationToken,
    /// Its secret.
    pub hmac: Vec<u8>,
}

impl fmt::Debug for NewToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NewToken {{ token_id: {:?}, token: {:?}, hmac: [redacted] }}", self.token_id, self.token)
    }
}

/// A request for a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenRequest {
    /// The principal that the token authenticates.
    pub owner: KafkaPrincipal,
    /// The principal that requests it.
    pub requester: KafkaPrincipal,
    /// The principals that may renew it, apart from the owner.
    pub renewers: Vec<KafkaPrincipal>,
    /// The longest lifetime; `None` for the limit in the settings.
    pub max_lifetime: Option<Duration>,
}

/// Creates a token with an unused id.
///
/// # Errors
/// DELEGATION_TOKEN_AUTH_DISABLED: there is no key. UNSUPPORTED_VERSION: the metadata version does not support tokens.
/// INVALID_PRINCIPAL_TYPE: a renewer is not a user. INVALID_REQUEST: a name is longer than the log can hold.
pub fn create(
    image: &MetadataImage,
    settings: Option<&TokenSettings>,
    now: TimestampMs,
    token_id: &str,
    wanted: &TokenRequest,
) -> Result<ControllerResult<NewToken>, KafkaError> {
    let settings = require_enabled(image, settings)?;
    if !wanted.renewers.iter().all(KafkaPrincipal::is_user) {
        return Err(KafkaError::InvalidPrincipalType);
    }

    let lifetime = match wanted.max_lifetime {
        Some(wanted) => wanted.min(settings.max_lifetime),
        None => settings.max_lifetime,
    };
    let max_timestamp = timestamp_after(now, lifetime);
    let principal_name = |principal: &KafkaPrincipal| -> Arc<str> { principal.to_string().into() };
    let token = DelegationToken {
        owner: principal_name(&wanted.owner),
        requester: principal_name(&wanted.requester),
        renewers: wanted.renewers.iter().map(principal_name).collect(),
        issue_timestamp: now,
        max_timestamp,
        expiration_timestamp: timestamp_after(now, settings.renew_lifetime).min(max_timestamp),
    };

    let mac = settings.mac(token_id).ok_or(KafkaError::UnknownServerError)?;
    let record = token.to_record(token_id).into();
    super::check_texts(std::slice::from_ref(&record)).map_err(|refused| refused.error)?;
    let hmac = mac.finalize().into_bytes().to_vec();
    Ok(ControllerResult { records: vec![record], answer: NewToken { token_id: token_id.to_owned(), token, hmac } })
}

/// Renews a token; returns its new expiry time.
///
/// # Errors
/// As for [`create`]; DELEGATION_TOKEN_NOT_FOUND: no token has this secret. DELEGATION_TOKEN_EXPIRED.
/// DELEGATION_TOKEN_OWNER_MISMATCH: the requester is neither the owner nor a renewer.
pub fn renew(
    image: &MetadataImage,
    settings: Option<&TokenSettings>,
    now: TimestampMs,
    requester: &KafkaPrincipal,
    hmac: &[u8],
    period: Option<Duration>,
) -> Result<ControllerResult<TimestampMs>, KafkaError> {
    let settings = require_enabled(image, settings)?;
    let (token_id, token) = find_by_secret(image, settings, hmac)?;
    if has_expired(token, now) {
        return Err(KafkaError::DelegationTokenExpired);
    }
    check_owner_or_renewer(token, requester)?;

    let period = match period {
        Some(wanted) => wanted.min(settings.renew_lifetime),
        None => settings.renew_lifetime,
    };
    Ok(set_expiry(token_id, token, timestamp_after(now, period)))
}

/// Makes a token expire after `period`, or at once if there is none; returns the expiry time.
///
/// # Errors
/// As for [`renew`], but an expired token can still be removed at once.
pub fn expire(
    image: &MetadataImage,
    settings: Option<&TokenSettings>,
    now: TimestampMs,
    requester: &KafkaPrincipal,
    hmac: &[u8],
    period: Option<Duration>,
) -> Result<ControllerResult<TimestampMs>, KafkaError> {
    let settings = require_enabled(image, settings)?;
    let (token_id, token) = find_by_secret(image, settings, hmac)?;
    check_owner_or_renewer(token, requester)?;
    match period {
        None => Ok(ControllerResult { records: vec![removal_record(token_id)], answer: now }),
        Some(_) if has_expired(token, now) => Err(KafkaError::DelegationTokenExpired),
        Some(period) => Ok(set_expiry(token_id, token, timestamp_after(now, period))),
    }
}

/// Deletes expired tokens, at most as many at a time as fit into one append.
pub fn sweep(image: &MetadataImage, now: TimestampMs) -> Vec<MetadataRecord> {
    let expired = image.tokens().iter().filter(|(_, token)| has_expired(token, now));
    expired.map(|(token_id, _)| removal_record(token_id)).take(RECORDS_PER_BATCH_MAX).collect()
}

fn require_enabled<'a>(
    image: &MetadataImage,
    settings: Option<&'a TokenSettings>,
) -> Result<&'a TokenSettings, KafkaError> {
    let settings = settings.ok_or(KafkaError::DelegationTokenAuthDisabled)?;
    let supported = image.metadata_version_or_lowest().supports_delegation_tokens();
    if supported { Ok(settings) } else { Err(KafkaError::UnsupportedVersion) }
}

fn find_by_secret<'a>(
    image: &'a MetadataImage,
    settings: &TokenSettings,
    hmac: &[u8],
) -> Result<(&'a str, &'a DelegationToken), KafkaError> {
    let has_this_secret = |token_id: &str| settings.mac(token_id).is_some_and(|mac| mac.verify_slice(hmac).is_ok());
    let found = image.tokens().iter().find(|(token_id, _)| has_this_secret(token_id));
    found.map(|(token_id, token)| (&**token_id, token.as_ref())).ok_or(KafkaError::DelegationTokenNotFound)
}

fn check_owner_or_renewer(token: &DelegationToken, requester: &KafkaPrincipal) -> Result<(), KafkaError> {
    let requester = requester.to_string();
    let is_allowed = *token.owner == *requester || token.renewers.iter().any(|renewer| **renewer == *requester);
    if is_allowed { Ok(()) } else { Err(KafkaError::DelegationTokenOwnerMismatch) }
}

fn has_expired(token: &DelegationToken, now: TimestampMs) -> bool {
    token.max_timestamp < now || token.expiration_timestamp < now
}

fn set_expiry(token_id: &str, token: &DelegationToken, expires: TimestampMs) -> ControllerResult<TimestampMs> {
    let expires = expires.min(token.max_timestamp);
    let token = DelegationToken { expiration_timestamp: expires, ..token.clone() };
    ControllerResult { records: vec![token.to_record(token_id).into()], answer: expires }
}

fn removal_record(token_id: &str) -> MetadataRecord {
    RemoveDelegationTokenRecord { token_id: token_id.to_owned(), ..RemoveDelegationTokenRecord::default() }.into()
}

fn timestamp_after(now: TimestampMs, period: Duration) -> TimestampMs {
    TimestampMs(now.0.saturating_add(i64::try_from(period.as_millis()).unwrap_or(i64::MAX)))
}

#[cfg(test)]
mod tests;
