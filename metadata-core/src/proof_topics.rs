//! The empty topics that a controller creates to prove that a broker works with it.

use crate::id::TopicId;
use crate::image::MetadataImage;

/// The name prefix of the topics with which a controller tests a broker. The rest comes from the topic's id, so that no name is used
/// twice, and a directory that stays on a broker is never taken for a replica.
pub const PROOF_TOPIC_PREFIX: &str = "__zk2kraft_proof_";

/// The proof topics in the image, whether this leader or an earlier one created them.
pub fn proof_topics(image: &MetadataImage) -> impl Iterator<Item = TopicId> {
    let from_prefix = image.topics().iter_by_name().skip_while(|(name, _)| name.as_ref() < PROOF_TOPIC_PREFIX);
    from_prefix.take_while(|(name, _)| name.starts_with(PROOF_TOPIC_PREFIX)).map(|(_, id)| id)
}
