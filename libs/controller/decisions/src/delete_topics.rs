//! Deletes topics (`ReplicationControlManager.deleteTopics`).

use kafka_common::{ApiError, KafkaError};
use metadata_core::id::TopicId;
use metadata_core::image::MetadataImage;

use super::ControllerResult;
use super::mutation_quota::MutationCharge;
use super::review::DecisionReview;

/// Decides about all topics of a request, each listed once. A refused one does not affect the others.
pub fn delete_topics(
    image: &MetadataImage,
    topics: &[TopicId],
    charge: MutationCharge<'_>,
    review: &dyn DecisionReview,
) -> ControllerResult<Vec<Result<(), ApiError>>> {
    let mut decided = ControllerResult::answer(Vec::with_capacity(topics.len()));
    let mut deleted = 0;
    for topic_id in topics {
        let outcome = match image.topics().name(*topic_id) {
            Some(_) => super::check_record_count(deleted + 1).and_then(|()| {
                let records = image.topic_removal(*topic_id);
                review.admit(&records)?;
                charge(image.topics().partitions(*topic_id).count())?;
                deleted += 1;
                decided.records.extend(records);
                Ok(())
            }),
            None => Err(ApiError::new(KafkaError::UnknownTopicId, format!("there is no topic with id {topic_id}"))),
        };
        decided.answer.push(outcome);
    }
    decided
}

#[cfg(test)]
mod tests {
    use metadata_core::image::ConfigResourceType;
    use metadata_core::record::{ConfigRecord, RemoveTopicRecord, ZkMigrationState};

    use super::super::testkit::{image, place, then};
    use super::*;

    #[test]
    fn the_configs_of_a_deleted_topic_are_removed_by_name_so_that_no_broker_keeps_them_for_the_next_one() {
        let plain = image(ZkMigrationState::Migration, []);
        let topic_id = place(0).topic_id;
        let retention = |value: Option<&str>| ConfigRecord {
            resource_type: ConfigResourceType::Topic.code(),
            resource_name: plain.topics().name(topic_id).unwrap().to_string(),
            name: "retention.ms".to_owned(),
            value: value.map(str::to_owned),
            ..ConfigRecord::default()
        };
        let configured = then(&plain, &[retention(Some("60000")).into()]);
        let removal = RemoveTopicRecord { topic_id, ..RemoveTopicRecord::default() };
        let records = delete_topics(&configured, &[topic_id], &|_| Ok(()), &crate::review::NoReview).records;
        assert_eq!(records, [removal.into(), retention(None).into()]);
        assert!(then(&configured, &records).configs().is_empty());
    }
}
