//! Which values of its type a config may have (`ConfigDef.Validator`), parsed from what Kafka prints about it.

use std::fmt;

use super::value::{ConfigType, ParsedValue};

/// The latest production version in Kafka 3.9 (`MetadataVersion.LATEST_PRODUCTION`). Later ones have no short name.
const LATEST_PRODUCTION: &str = "3.9-IV0";

/// The first entry in Kafka's list of known versions.
const OLDEST_VERSION: &str = "0.8.0";

/// How Kafka prints its rule for throttled replicas (`ThrottledReplicaListValidator`).
const THROTTLED_REPLICAS: &str = "[partitionId]:[brokerId],[partitionId]:[brokerId],...";

/// How Kafka prints its rule for the quorum's addresses, which are set in files and never changed by clients.
const QUORUM_ADDRESSES_RULE: &str = "non-empty list";

/// How Kafka prints its rule for thread pools that by default, with -1, have the size of another pool
/// (`RemoteLogManagerConfig`).
const INHERITED_POOL_SIZE_RULE: &str = "The default value of -1 means that this will be set to the configured value of \
                                 remote.log.manager.thread.pool.size, if available; otherwise, it defaults to 10.";

/// Which values a config may have.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum ConfigValidator {
    /// Any value of its type, as far as a controller can check.
    Any,
    /// Numbers within a range, both ends inclusive. They are compared as floating point numbers, as in Kafka.
    Range {
        /// The smallest allowed number.
        min: Option<f64>,
        /// The largest allowed number.
        max: Option<f64>,
    },
    /// Numbers within a range, both ends inclusive, and one more that stands for a default.
    RangeOr {
        /// The smallest number of the range.
        min: f64,
        /// The largest number of the range.
        max: Option<f64>,
        /// The number outside the range.
        or: f64,
    },
    /// One of these texts, or a list of some of them.
    In(Vec<&'static str>),
    /// One of these texts, in any case.
    InAnyCase(Vec<&'static str>),
    /// Any text except the empty one.
    NonEmpty,
    /// One of the known versions of Kafka.
    Version(Vec<&'static str>),
    /// `*`, or pairs of a partition and a broker.
    ThrottledReplicas,
}

impl ConfigValidator {
    /// Parses what Kafka prints of a validator; `None` if it is not understood.
    pub(super) fn of_text(config_type: ConfigType, text: &'static str) -> Option<Self> {
        if text == "non-empty string" {
            return Some(Self::NonEmpty);
        }
        if text == THROTTLED_REPLICAS {
            return Some(Self::ThrottledReplicas);
        }
        // Clients never set a value to null.
        if text.is_empty() || text == "non-null string" || text == QUORUM_ADDRESSES_RULE {
            return Some(Self::Any);
        }
        if text == INHERITED_POOL_SIZE_RULE {
            return Some(Self::RangeOr { min: 1.0, max: None, or: -1.0 });
        }

        if let Some(listed) = text.strip_prefix("(case insensitive) ") {
            return parse_list(listed).map(Self::InAnyCase);
        }
        if let Some((range, or)) = text.split_once(" or ") {
            let (min, max) = parse_range(range)?;
            return Some(Self::RangeOr { min: min?, max, or: or.parse().ok()? });
        }

        match config_type {
            ConfigType::Int | ConfigType::Short | ConfigType::Long | ConfigType::Double => {
                parse_range(text).map(|(min, max)| Self::Range { min, max })
            }
            ConfigType::String | ConfigType::List => {
                let listed = parse_list(text)?;
                let is_version = listed.first() == Some(&OLDEST_VERSION);
                if is_version { Some(Self::Version(listed)) } else { Some(Self::In(listed)) }
            }
            ConfigType::Boolean | ConfigType::Class | ConfigType::Password => None,
        }
    }

    pub(super) fn allows(&self, value: &ParsedValue<'_>) -> bool {
        match (self, value) {
            (Self::Any, _) => true,
            (Self::Range { min, max }, ParsedValue::Integer(_) | ParsedValue::Double(_)) => {
                number(value).is_some_and(|number| is_within(number, *min, *max))
            }
            (Self::RangeOr { min, max, or }, ParsedValue::Integer(_) | ParsedValue::Double(_)) => {
                number(value).is_some_and(|number| is_within(number, Some(*min), *max) || number == *or)
            }
            (Self::In(listed), ParsedValue::Text(text)) => listed.contains(text),
            (Self::In(listed), ParsedValue::List(values)) => values.iter().all(|value| listed.contains(value)),
            (Self::InAnyCase(listed), ParsedValue::Text(text)) => {
                listed.iter().any(|one| one.eq_ignore_ascii_case(text))
            }
            (Self::NonEmpty, ParsedValue::Text(text)) => !text.is_empty(),
            (Self::Version(known), ParsedValue::Text(text)) => is_version(known, text),
            (Self::ThrottledReplicas, ParsedValue::List(replicas)) => are_throttled_replicas(replicas),
            // No config combines such a validator with such a type; a test checks that with every default.
            _ => false,
        }
    }
}

/// Describes the allowed values, to follow "set it to".
impl fmt::Display for ConfigValidator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("any value"),
            Self::Range { min: Some(min), max: Some(max) } => write!(f, "a number from {min} to {max}"),
            Self::Range { min: Some(min), max: None } => write!(f, "a number that is at least {min}"),
            Self::Range { min: None, max: Some(max) } => write!(f, "a number that is at most {max}"),
            Self::Range { min: None, max: None } => f.write_str("a number"),
            Self::RangeOr { min, max: Some(max), or } => write!(f, "a number from {min} to {max}, or {or}"),
            Self::RangeOr { min, max: None, or } => write!(f, "a number that is at least {min}, or {or}"),
            Self::In(listed) => write!(f, "one of {}", listed.join(", ")),
            Self::InAnyCase(listed) => write!(f, "one of {}, in any case", listed.join(", ")),
            Self::NonEmpty => f.write_str("a text that is not empty"),
            Self::Version(_) => write!(f, "a version of Kafka such as {LATEST_PRODUCTION}"),
            Self::ThrottledReplicas => f.write_str("*, or to comma-separated partition:broker pairs such as 0:1,0:2"),
        }
    }
}

/// Kafka accepts NaN, because it is neither less nor greater than any number.
fn is_within(number: f64, min: Option<f64>, max: Option<f64>) -> bool {
    let is_below = min.is_some_and(|min| number < min);
    let is_above = max.is_some_and(|max| number > max);
    !is_below && !is_above
}

#[expect(clippy::cast_precision_loss, reason = "Kafka compares as floating point numbers too")]
fn number(value: &ParsedValue<'_>) -> Option<f64> {
    match value {
        ParsedValue::Integer(number) => Some(*number as f64),
        ParsedValue::Double(number) => Some(*number),
        ParsedValue::Boolean(_) | ParsedValue::Text(_) | ParsedValue::List(_) => None,
    }
}

/// Parses `[1,...,9]`, `[1,...]` or `[...,9]` into the lower and the upper bound.
fn parse_range(text: &str) -> Option<(Option<f64>, Option<f64>)> {
    let inside = text.strip_circumfix('[', ']')?;
    let (min, max) = inside.split_once("...")?;
    let bound = |text: &str| if text.is_empty() { Some(None) } else { text.parse().ok().map(Some) };
    Some((bound(min.trim_end_matches(','))?, bound(max.trim_start_matches(','))?))
}

/// Parses a list such as `[a, b]`.
fn parse_list(text: &'static str) -> Option<Vec<&'static str>> {
    let inside = text.strip_circumfix('[', ']')?;
    Some(inside.split(", ").collect())
}

/// Whether a text names one of these versions (`MetadataVersion.fromVersionString`): the version itself; its release,
/// if that has a production version; or either of them followed by more numbers.
fn is_version(known: &[&str], text: &str) -> bool {
    // Before 1.0, a release number had three parts.
    let release_parts = if text.starts_with("0.") { 3 } else { 2 };
    // As in Java's `split`, trailing dots add no parts: `3.9.` is looked up unchanged, and is not a version.
    let parts: Vec<&str> = text.trim_end_matches('.').split('.').collect();
    let name = match parts.get(..release_parts) {
        Some(release) if parts.len() > release_parts => release.join("."),
        _ => text.to_owned(),
    };

    let production_count = known.iter().position(|version| *version == LATEST_PRODUCTION).map_or(0, |last| last + 1);
    let has_that_release = |version: &&str| version.split("-IV").next() == Some(name.as_str());
    known.contains(&name.as_str()) || known.iter().take(production_count).any(has_that_release)
}

/// Whether these are pairs of a partition and a broker (the list may be empty), or a single `*`.
fn are_throttled_replicas(replicas: &[&str]) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_replica = |text: &str| {
        let pair = text.split_once(':');
        text.is_empty() || pair.is_some_and(|(partition, broker)| is_number(partition) && is_number(broker))
    };
    replicas.iter().all(|replica| is_replica(replica)) || replicas.concat() == "*"
}
