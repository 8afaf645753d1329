//! The rules for topic names (Kafka: `Topic.java`).

use std::cell::OnceCell;
use std::collections::BTreeMap;

use kafka_common::{ApiError, KafkaError};
use metadata_core::image::{TOPIC_NAME_LENGTH_MAX, TopicsImage};
use metadata_core::log::METADATA_TOPIC;

/// The characters that can't be told apart in the names of metrics.
const COLLIDING_CHARS: [char; 2] = ['.', '_'];

/// The names of the existing topics.
#[derive(Debug)]
pub(crate) struct TakenNames<'a> {
    topics: &'a TopicsImage,
    /// The names as metrics write them; built when it is first needed.
    in_metrics: OnceCell<BTreeMap<String, &'a str>>,
}

impl<'a> TakenNames<'a> {
    /// The names of these topics.
    pub(crate) fn of(topics: &'a TopicsImage) -> Self {
        Self { topics, in_metrics: OnceCell::new() }
    }

    /// Checks the name of a new topic.
    ///
    /// # Errors
    /// INVALID_TOPIC_EXCEPTION: the name is invalid, or it has the same metrics as another topic, because metrics write
    /// `.` as `_`. INVALID_REQUEST: it is the metadata log's name (`ControllerApis.createTopics`).
    /// TOPIC_ALREADY_EXISTS.
    pub(crate) fn check(&self, name: &str) -> Result<(), ApiError> {
        check_legal(name)?;
        if name == METADATA_TOPIC {
            return Err(ApiError::new(KafkaError::InvalidRequest, format!("{name} is the metadata log itself")));
        }
        if self.topics.id(name).is_some() {
            return Err(ApiError::new(KafkaError::TopicAlreadyExists, format!("topic {name} exists already")));
        }
        if !name.contains(COLLIDING_CHARS) {
            return Ok(());
        }
        match self.in_metrics().get(&metric_name(name)) {
            Some(other) => Err(ApiError::new(
                KafkaError::InvalidTopicException,
                format!("topic {name} would have the same metrics as topic {other}, because metrics write . as _"),
            )),
            None => Ok(()),
        }
    }

    fn in_metrics(&self) -> &BTreeMap<String, &'a str> {
        self.in_metrics.get_or_init(|| {
            let names = self.topics.iter_by_name().map(|(name, _)| name.as_ref());
            names.filter(|name| name.contains(COLLIDING_CHARS)).map(|name| (metric_name(name), name)).collect()
        })
    }
}

/// Checks that a name is valid for any topic (`Topic.validate`).
///
/// # Errors
/// INVALID_TOPIC_EXCEPTION.
pub(crate) fn check_legal(name: &str) -> Result<(), ApiError> {
    let illegal = |c: char| !(c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'));
    let has_legal_length = (1..=TOPIC_NAME_LENGTH_MAX).contains(&name.len());
    let is_reserved = name == "." || name == "..";
    if has_legal_length && !is_reserved && !name.contains(illegal) {
        return Ok(());
    }
    let shown: String = name.chars().take(TOPIC_NAME_LENGTH_MAX + 1).collect();
    let why = format!(
        "{shown:?} is not a valid topic name: use 1 to {TOPIC_NAME_LENGTH_MAX} of the characters a-z A-Z 0-9 . _ -, but not . or .."
    );
    Err(ApiError::new(KafkaError::InvalidTopicException, why))
}

fn metric_name(name: &str) -> String {
    name.replace('.', "_")
}

#[cfg(test)]
mod tests {
    use metadata_core::record::{MetadataRecord, TopicRecord, ZkMigrationState};

    use super::*;
    use crate::testkit::image;

    #[test]
    fn names_are_kafkas() {
        let other = TopicRecord {
            name: "a.b_c".into(),
            topic_id: metadata_core::id::TopicId(metadata_core::uuid::Uuid::from_u64_pair(3, 3)),
            ..TopicRecord::default()
        };
        let image = image(ZkMigrationState::None, [MetadataRecord::from(other)]);
        let taken = TakenNames::of(image.topics());
        let check = |name: &str| taken.check(name);
        let long = "x".repeat(249);
        for legal in ["a", "A-b_c.1", "...", "__consumer_offsets", &long, "ab_c", "a-b-c"] {
            assert_eq!(check(legal), Ok(()), "{legal}");
        }
        let longer = format!("{long}x");
        let illegal = ["", ".", "..", "a b", "a/b", "ä", "a\0", &longer, "a_b_c", "a.b.c"];
        for illegal in illegal {
            let error = check(illegal).unwrap_err();
            assert_eq!(error.error, KafkaError::InvalidTopicException, "{illegal}");
        }
        let code = |name| check(name).unwrap_err().error;
        assert_eq!(code("orders"), KafkaError::TopicAlreadyExists);
        assert_eq!(code("__cluster_metadata"), KafkaError::InvalidRequest);
    }
}
