//! Reads all partition states, to find the highest controller epoch, to compare the znodes' versions with the
//! partition epochs of our image, and to find out how old the ISRs are.

use metadata_core::error::Result;
use metadata_core::id::PartitionId;
use metadata_core::image::MetadataImage;
use metadata_core::rollback::PartitionSurvey;
use zk_session::NodeData;
use znodes::znode::partition::PartitionState;
use znodes::znode::path;

use super::restarts::SharedIsrs;
use crate::error::malformed;
use crate::read::{BulkReader, READS_PER_REQUEST};

/// How many topics have their partitions listed together.
const TOPICS_PER_CHUNK: usize = 100;

/// How many partitions with a mismatched version are listed by name; all of them are counted.
const NAMED_MAX: usize = 20;

/// Reads every partition state in ZooKeeper, including those of topics that are being deleted, because the next
/// controller reads them too. A partition without a state has no epoch yet.
pub(super) async fn survey_partitions(
    reader: &BulkReader,
    image: &MetadataImage,
) -> Result<(PartitionSurvey, SharedIsrs)> {
    let mut survey = PartitionSurvey::default();
    let mut isrs = SharedIsrs::default();
    let topics = reader.children(path::TOPICS).await?;
    for topics in topics.chunks(TOPICS_PER_CHUNK) {
        let listed = reader.children_of(topics.iter().map(|topic| path::partitions(topic)).collect()).await?;
        let partitions: Vec<(&str, PartitionId)> = topics
            .iter()
            .zip(listed)
            .flat_map(|(topic, names)| {
                let numbers = names.unwrap_or_default().into_iter().filter_map(|name| name.parse().ok());
                numbers.map(|number| (topic.as_str(), PartitionId(number)))
            })
            .collect();
        for chunk in partitions.chunks(READS_PER_REQUEST) {
            let paths = chunk.iter().map(|(topic, partition)| path::partition_state(topic, *partition)).collect();
            for ((topic, partition), znode) in chunk.iter().zip(reader.nodes_with_stats(paths).await?) {
                if let Some(znode) = znode {
                    add_partition_to_survey(&mut survey, &mut isrs, image, topic, *partition, &znode)?;
                }
            }
        }
    }
    Ok((survey, isrs))
}

fn add_partition_to_survey(
    survey: &mut PartitionSurvey,
    isrs: &mut SharedIsrs,
    image: &MetadataImage,
    topic: &str,
    partition: PartitionId,
    znode: &NodeData,
) -> Result<()> {
    let state = PartitionState::decode(&znode.data)
        .map_err(|reason| malformed(reason.at(path::partition_state(topic, partition))))?;
    survey.states += 1;
    survey.epoch_max = survey.epoch_max.max(Some(state.controller_epoch));
    isrs.add(&state.isr, znode.stat.mzxid);

    let topics = image.topics();
    let Some(in_log) = topics.id(topic).and_then(|id| topics.partition(id, partition)) else { return Ok(()) };
    let version = znode.stat.version.0;
    let epoch = in_log.partition_epoch.0;
    let brokers = in_log.replicas.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");

    let warning = match version.cmp(&epoch) {
        std::cmp::Ordering::Equal => return Ok(()),
        std::cmp::Ordering::Greater => {
            survey.version_above += 1;
            format!(
                "{topic}-{partition}: its znode has version {version}, above its partition epoch {epoch}: restart brokers \
                 {brokers}"
            )
        }
        std::cmp::Ordering::Less => {
            survey.version_below += 1;
            format!(
                "{topic}-{partition}: its znode has version {version}, below its partition epoch {epoch}: brokers {brokers} \
                 ignore the next controller until they are restarted"
            )
        }
    };
    if survey.mismatch_examples.len() < NAMED_MAX {
        survey.mismatch_examples.push(warning);
    }
    Ok(())
}
