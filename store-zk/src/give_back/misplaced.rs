//! Repairs topics that brokers have spread over a controller of ours which has given the role back.
//!
//! Brokers without migration settings take the controller for another broker until their own controller sends them metadata,
//! and they create topics by themselves. Dual-write places such a topic anew, but it ends before that moment.

use std::collections::BTreeSet;

use metadata_core::error::Result;
use metadata_core::id::{NodeId, PartitionId, ZkVersion};
use metadata_core::image::MetadataImage;
use metadata_core::placement::{Placer, start};
use serde_json::json;

use super::restarts::list_brokers;
use crate::chain::acl_of;
use crate::chain::claim::observe;
use crate::client::{ZkError, ZkOp};
use crate::error::{malformed, zk_error};
use crate::read::READS_PER_REQUEST;
use crate::store::ZkStore;
use crate::znode::path;
use crate::znode::topic::TopicZnode;

/// A topic with replicas on a controller.
struct MisplacedTopic {
    name: String,
    znode: TopicZnode,
    zk_version: ZkVersion,
}

impl ZkStore {
    /// Takes the next step to move replicas from this quorum's voters to the brokers of `image`, in topics that `image`
    /// does not have. Returns the topics that had such replicas before the step; call it until there are none. Nothing is
    /// written unless a broker is the controller.
    ///
    /// # Errors
    /// `Unavailable`, `Unauthorized`; `Invalid` if a znode can't be parsed. If the write may have happened, the next call
    /// finds out.
    pub async fn repair_misplaced_topics(&self, image: &MetadataImage) -> Result<Vec<String>> {
        let (session, reader) = (self.session().await?, self.reader().await?);
        session.sync(path::TOPICS).await.map_err(|error| zk_error("sync before the look at new topics", error))?;
        // The epoch comes first, so that the multi fails if another controller has been elected since.
        let observed = observe(&session).await?;
        let brokers = list_brokers(&reader).await?;
        let controllers: BTreeSet<NodeId> =
            self.options().quorum.voters().into_iter().filter(|id| !brokers.contains(id)).collect();
        let mut names = reader.children(path::TOPICS).await?;
        names.retain(|name| image.topics().id(name).is_none());
        let mut topics = Vec::new();
        for names in names.chunks(READS_PER_REQUEST) {
            let nodes = reader.nodes_with_stats(names.iter().map(|name| path::topic(name)).collect()).await?;
            for (name, node) in names.iter().zip(nodes).filter_map(|(name, node)| Some((name, node?))) {
                let znode = TopicZnode::decode(&node.data).map_err(|error| malformed(error.at(path::topic(name))))?;
                if znode.partitions.values().flat_map(|it| &it.replicas).any(|id| controllers.contains(id)) {
                    topics.push(MisplacedTopic { name: name.clone(), znode, zk_version: node.stat.version });
                }
            }
        }
        let is_a_brokers = observed.controller.is_some_and(|it| it.kraft_epoch.is_none() && brokers.contains(&it.id));
        let repair = plan_repair(&topics, &controllers, &Placer::over(image), self.options().secure);
        if let Some(epoch) = observed.controller_epoch.filter(|_| is_a_brokers && !repair.is_empty()) {
            let ops = [vec![ZkOp::check(path::CONTROLLER_EPOCH, epoch.zk_version)], repair].concat();
            match session.multi(ops).await {
                // Something has changed, or the controller has not finished an earlier reassignment.
                Ok(_) | Err(ZkError::Definite { .. }) => {}
                Err(error) => return Err(zk_error("the multi that repairs new topics", error)),
            }
        }
        Ok(topics.into_iter().map(|topic| topic.name).collect())
    }
}

/// The most partitions that one step moves, so that its multi stays far below ZooKeeper's limit.
const MOVES_MAX: usize = 2_000;

/// Kafka's controller can only reassign a partition that has a leader. One that has no replica on a broker has never had
/// a leader or a message, so its assignment is overwritten; a controller only reads that after an election.
fn plan_repair(topics: &[MisplacedTopic], controllers: &BTreeSet<NodeId>, placer: &Placer, secure: bool) -> Vec<ZkOp> {
    let (mut overwritten, mut moves, mut size) = (Vec::new(), Vec::new(), 0);
    for (number, MisplacedTopic { name, znode, zk_version }) in topics.iter().enumerate() {
        let first = znode.topic_id.map_or(number, start);
        let place = |partition: &PartitionId, count| placer.place_anyhow(*partition, first, count);
        let mut repaired = znode.clone();
        for (partition, it) in repaired.partitions.iter_mut().filter(|(_, it)| it.removing.is_empty()) {
            let target = place(partition, it.replicas.len());
            match it.replicas.iter().filter(|id| controllers.contains(id)).count() {
                _ if target.is_empty() => {}
                0 => {}
                all if all == it.replicas.len() => it.replicas = target,
                _ => {
                    let replicas: Vec<i32> = target.iter().map(|id| id.0).collect();
                    moves.push(json!({ "topic": name, "partition": partition.0, "replicas": replicas }));
                }
            }
        }
        if repaired != *znode && size < MOVES_MAX {
            size += znode.partitions.len();
            overwritten.push(ZkOp::set_data(path::topic(name), repaired.encode(), *zk_version));
        }
    }
    moves.truncate(MOVES_MAX);
    if !overwritten.is_empty() {
        [vec![ZkOp::delete(path::CONTROLLER, None)], overwritten].concat()
    } else if !moves.is_empty() {
        let request = json!({ "version": 1, "partitions": moves }).to_string();
        vec![ZkOp::create(path::REASSIGNMENTS, request, acl_of(path::REASSIGNMENTS, secure))]
    } else {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{KRaftLeaderEpoch, Offset, Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::RegisterBrokerRecord;

    use super::*;

    #[test]
    fn only_a_partition_that_can_have_no_message_is_overwritten_and_the_others_are_reassigned() {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for id in 0..2 {
            let broker = RegisterBrokerRecord { broker_id: NodeId(id), fenced: false, ..Default::default() };
            delta.replay(&broker.into()).unwrap();
        }
        let image = delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(2) }, TimestampMs(0));
        let znode = |json: &str| TopicZnode::decode(json.as_bytes()).unwrap();
        let overwrite = |json| {
            let set = ZkOp::set_data("/brokers/topics/t", znode(json).encode(), ZkVersion(4));
            vec![ZkOp::delete("/controller", None), set]
        };
        let request = json!({ "version": 1, "partitions": [{ "topic": "t", "partition": 1, "replicas": [1, 0] }] });
        let reassign = ZkOp::create(path::REASSIGNMENTS, request.to_string(), acl_of(path::REASSIGNMENTS, false));
        for (found, expected) in [
            (r#"{"partitions":{"0":[1],"1":[3000]}}"#, overwrite(r#"{"partitions":{"0":[1],"1":[1]}}"#)),
            (r#"{"partitions":{"0":[1,0],"1":[3000,0]}}"#, vec![reassign]),
            (r#"{"partitions":{"0":[1,0,3000]},"adding_replicas":{"0":[1]},"removing_replicas":{"0":[3000]}}"#, vec![]),
        ] {
            let topic = MisplacedTopic { name: "t".to_owned(), znode: znode(found), zk_version: ZkVersion(4) };
            assert_eq!(
                plan_repair(&[topic], &[NodeId(3000)].into(), &Placer::over(&image), false),
                expected,
                "{found}"
            );
        }
    }
}
