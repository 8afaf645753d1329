//! Shows both sides of a difference without secrets.

use std::collections::BTreeMap;

use super::CompareContext;
use super::meaning::{ZnodeComparison, compare_by_meaning};
use crate::expected_znode::ExpectedZnode;
use crate::znode::config::ConfigZnode;
use crate::znode::path::ZnodeKind;
use crate::znode::{Znode, quota};
use kafka_config::is_password_key;

const REDACTED: &str = "[redacted]";
const REDACTED_OTHER: &str = "[redacted, another]";

/// How much of one side is shown.
const SHOWN_MAX: usize = 4096;

/// Both sides of a difference without secrets: first the expected znode (`oracle`), then the one that was found
/// (`candidate`). A side is `None` if it has no such znode.
pub(super) fn sides(
    place: &ZnodeKind<'_>,
    oracle: Option<&ExpectedZnode>,
    candidate: Option<&Znode>,
    context: &CompareContext,
) -> (Option<String>, Option<String>) {
    if let Some(expected) = oracle
        && let Some(found) = candidate
    {
        match compare_by_meaning(place, expected, found, context) {
            ZnodeComparison::Malformed(reason) => {
                return (Some(show(place, expected.data.as_deref(), None)), Some(format!("malformed: {reason}")));
            }
            ZnodeComparison::Undecryptable(reason) => {
                return (Some(show(place, expected.data.as_deref(), None)), Some(reason.to_string()));
            }
            ZnodeComparison::VersionBehind { version, epoch } => {
                return (Some(format!("version {epoch}")), Some(format!("version {version}")));
            }
            _ => {}
        }
    }
    let expected = oracle.and_then(|oracle| oracle.data.as_deref());
    let found = candidate.and_then(|candidate| candidate.data.as_deref());
    (oracle.map(|_| show(place, expected, None)), candidate.map(|_| show(place, found, expected)))
}

/// One side as text. `other_side` is used only to mark a secret that differs from the one there.
fn show(place: &ZnodeKind<'_>, data: Option<&[u8]>, other_side: Option<&[u8]>) -> String {
    let Some(data) = data.filter(|data| !data.is_empty()) else { return "no data".to_owned() };
    let is_secret: fn(&str, &str) -> bool = match place {
        ZnodeKind::TopicConfig(_) | ZnodeKind::BrokerConfig(_) => |key, _| looks_secret(key),
        // Anything among quotas that is not a number may be a credential.
        ZnodeKind::User(_) | ZnodeKind::UserClient(..) | ZnodeKind::Client(_) | ZnodeKind::Ip(_) => {
            |_, text| quota::parse(text).is_none()
        }
        _ => return shortened(&String::from_utf8_lossy(data)),
    };
    match ConfigZnode::decode(Some(data)) {
        Ok(config) => {
            let other = ConfigZnode::decode(other_side).unwrap_or_default().0;
            let without_secrets = ConfigZnode(redacted(config.0, &other, is_secret));
            shortened(&String::from_utf8_lossy(&without_secrets.encode()))
        }
        Err(reason) => format!("malformed: {reason}"),
    }
}

/// Kafka treats every config that it doesn't know as a secret. Plugins have configs with names of their own, and by
/// convention the name of a secret shows what it is.
pub(crate) fn looks_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    is_password_key(&key) || ["password", "secret", "token", "credential"].iter().any(|word| key.contains(word))
}

fn redacted(
    properties: BTreeMap<String, String>,
    other: &BTreeMap<String, String>,
    is_secret: fn(&str, &str) -> bool,
) -> BTreeMap<String, String> {
    let mut shown = BTreeMap::new();
    for (key, mut text) in properties {
        if is_secret(&key, &text) {
            let differs = other.get(&key).is_some_and(|other_text| *other_text != text);
            let placeholder = if differs { REDACTED_OTHER } else { REDACTED };
            text = placeholder.to_owned();
        }
        shown.insert(key, text);
    }
    shown
}

fn shortened(text: &str) -> String {
    if text.len() <= SHOWN_MAX {
        return text.to_owned();
    }
    let end = (0..=SHOWN_MAX).rev().find(|end| text.is_char_boundary(*end)).unwrap_or_default();
    format!("{}… ({} bytes)", text.get(..end).unwrap_or_default(), text.len())
}
