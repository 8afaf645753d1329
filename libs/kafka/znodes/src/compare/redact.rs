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

/// How many bytes of one side are shown.
const SHOWN_MAX: usize = 4096;

/// Describes both sides of a difference without secrets: first the expected znode, then the actual one. A side is
/// `None` if it has no such znode.
pub(super) fn describe_sides(
    kind: &ZnodeKind<'_>,
    expected: Option<&ExpectedZnode>,
    actual: Option<&Znode>,
    context: &CompareContext,
) -> (Option<String>, Option<String>) {
    if let Some(expected) = expected
        && let Some(actual) = actual
    {
        match compare_by_meaning(kind, expected, actual, context) {
            ZnodeComparison::Malformed(reason) => {
                return (
                    Some(describe_side(kind, expected.data.as_deref(), None)),
                    Some(format!("malformed: {reason}")),
                );
            }
            ZnodeComparison::Undecryptable(reason) => {
                return (Some(describe_side(kind, expected.data.as_deref(), None)), Some(reason.to_string()));
            }
            ZnodeComparison::VersionBehind { version, epoch } => {
                return (Some(format!("version {epoch}")), Some(format!("version {version}")));
            }
            _ => {}
        }
    }

    let expected_data = expected.and_then(|znode| znode.data.as_deref());
    let actual_data = actual.and_then(|znode| znode.data.as_deref());
    (
        expected.map(|_| describe_side(kind, expected_data, None)),
        actual.map(|_| describe_side(kind, actual_data, expected_data)),
    )
}

/// One side as text. `other_side` is used only to mark a secret that differs from the one there.
fn describe_side(kind: &ZnodeKind<'_>, data: Option<&[u8]>, other_side: Option<&[u8]>) -> String {
    let Some(data) = data.filter(|data| !data.is_empty()) else { return "no data".to_owned() };
    let is_secret: fn(&str, &str) -> bool = match kind {
        ZnodeKind::TopicConfig(_) | ZnodeKind::BrokerConfig(_) => |key, _| looks_secret(key),
        // Anything among quotas that is not a number may be a credential.
        ZnodeKind::User(_) | ZnodeKind::UserClient(..) | ZnodeKind::Client(_) | ZnodeKind::Ip(_) => {
            |_, text| quota::parse(text).is_none()
        }
        _ => return shorten(&String::from_utf8_lossy(data)),
    };
    match ConfigZnode::decode(Some(data)) {
        Ok(config) => {
            let other = ConfigZnode::decode(other_side).unwrap_or_default().0;
            let without_secrets = ConfigZnode(redact_properties(config.0, &other, is_secret));
            shorten(&String::from_utf8_lossy(&without_secrets.encode()))
        }
        Err(reason) => format!("malformed: {reason}"),
    }
}

/// Whether the config with this name may hold a secret. Kafka treats every config that it doesn't know, such as a
/// plugin's, as a secret. We go by the name instead, because by convention a secret's name says that it is one.
pub(crate) fn looks_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    is_password_key(&key) || ["password", "secret", "token", "credential"].iter().any(|word| key.contains(word))
}

fn redact_properties(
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

fn shorten(text: &str) -> String {
    if text.len() <= SHOWN_MAX {
        return text.to_owned();
    }
    let end = (0..=SHOWN_MAX).rev().find(|end| text.is_char_boundary(*end)).unwrap_or_default();
    format!("{}… ({} bytes)", text.get(..end).unwrap_or_default(), text.len())
}
