use metadata_core::record::ZkMigrationState;

use super::*;
use crate::testkit::{image, then};

const NOW: TimestampMs = TimestampMs(1_000_000_000_000);
const DAY_MS: i64 = 24 * 3600 * 1000;

fn settings() -> TokenSettings {
    TokenSettings::new(*b"key")
}

fn wanted() -> TokenRequest {
    let owner = KafkaPrincipal::user("alice");
    let requester = KafkaPrincipal::user("admin");
    TokenRequest { owner, requester, renewers: vec![KafkaPrincipal::user("renewer")], max_lifetime: None }
}

fn made() -> (MetadataImage, NewToken) {
    let empty = image(ZkMigrationState::Migration, []);
    let decided = create(&empty, Some(&settings()), NOW, "a-token", &wanted()).unwrap();
    (then(&empty, &decided.records), decided.answer)
}

/// RFC 4231, test case 2, with the id as its data: every server with the key gets the same secret, and so do brokers.
#[test]
fn the_secret_is_the_hmac_of_the_id() {
    let empty = image(ZkMigrationState::Migration, []);
    let jefe = TokenSettings::new(*b"Jefe");
    let token = create(&empty, Some(&jefe), NOW, "what do ya want for nothing?", &wanted()).unwrap().answer;
    assert_eq!(token.hmac[..8], [0x16, 0x4b, 0x7a, 0x7b, 0xfc, 0xf8, 0x19, 0xe2]);
    assert!(!format!("{token:?} {jefe:?}").contains("22, 75"), "the secret is hidden");
}

#[test]
fn a_token_lives_as_long_as_was_asked_and_no_longer_than_allowed() {
    let (image, token) = made();
    let token = &token.token;
    assert_eq!(token.max_timestamp.0, NOW.0 + 7 * DAY_MS);
    assert_eq!(token.expiration_timestamp.0, NOW.0 + DAY_MS);
    let short = TokenRequest { max_lifetime: Some(Duration::from_secs(60)), ..wanted() };
    let short = create(&image, Some(&settings()), NOW, "short", &short).unwrap().answer.token;
    assert_eq!((short.max_timestamp.0, short.expiration_timestamp.0), (NOW.0 + 60_000, NOW.0 + 60_000));
    let long = TokenRequest { max_lifetime: Some(Duration::from_secs(u64::MAX)), ..wanted() };
    let long = create(&image, Some(&settings()), NOW, "long", &long).unwrap().answer.token;
    assert_eq!(long.max_timestamp.0, NOW.0 + 7 * DAY_MS);
}

#[test]
fn who_may_renews_and_ends_a_token() {
    let (image, token) = made();
    let later = TimestampMs(NOW.0 + DAY_MS / 2);
    let settings = settings();
    let renewed = |who: &str, now, hmac: &[u8]| {
        renew(&image, Some(&settings), now, &KafkaPrincipal::user(who), hmac, None).map(|decided| decided.answer.0)
    };
    use KafkaError::*;
    assert_eq!(renewed("alice", later, &token.hmac), Ok(later.0 + DAY_MS));
    assert_eq!(renewed("renewer", later, &token.hmac), Ok(later.0 + DAY_MS));
    assert_eq!(renewed("admin", later, &token.hmac), Err(DelegationTokenOwnerMismatch), "the requester is neither");
    assert_eq!(renewed("alice", later, b"guessed"), Err(DelegationTokenNotFound));
    assert_eq!(renewed("alice", TimestampMs(NOW.0 + 2 * DAY_MS), &token.hmac), Err(DelegationTokenExpired));

    let alice = KafkaPrincipal::user("alice");
    let ended = |now, period| expire(&image, Some(&settings), now, &alice, &token.hmac, period);
    let soon = ended(later, Some(Duration::from_secs(1))).unwrap();
    assert_eq!(soon.answer.0, later.0 + 1_000);
    assert_eq!(then(&image, &soon.records).tokens().len(), 1);
    let at_once = ended(TimestampMs(NOW.0 + 2 * DAY_MS), None).unwrap();
    assert!(then(&image, &at_once.records).tokens().is_empty());
    let too_late = ended(TimestampMs(NOW.0 + 2 * DAY_MS), Some(Duration::from_secs(1)));
    assert_eq!(too_late.unwrap_err(), DelegationTokenExpired);
}

#[test]
fn tokens_need_a_key_and_principals_that_are_users() {
    let (image, token) = made();
    let none = create(&image, None, NOW, "x", &wanted()).unwrap_err();
    assert_eq!(none, KafkaError::DelegationTokenAuthDisabled);
    let alice = KafkaPrincipal::user("alice");
    assert_eq!(renew(&image, None, NOW, &alice, &token.hmac, None).unwrap_err(), none);
    assert_eq!(expire(&image, None, NOW, &alice, &token.hmac, None).unwrap_err(), none);
    let group = KafkaPrincipal { kind: "Group".into(), name: "x".into() };
    let wanted = TokenRequest { renewers: vec![group], ..wanted() };
    let error = create(&image, Some(&settings()), NOW, "x", &wanted).unwrap_err();
    assert_eq!(error, KafkaError::InvalidPrincipalType);
}

#[test]
fn what_has_expired_is_swept_away() {
    let (image, _) = made();
    assert!(sweep(&image, NOW).is_empty());
    let records = sweep(&image, TimestampMs(NOW.0 + DAY_MS + 1));
    assert!(then(&image, &records).tokens().is_empty());
}
