//! A broker's metadata of the cluster, which it reports to its clients: `ZkMetadataCache`.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use kafka_common::KafkaError;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::update_metadata_request::UpdateMetadataPartitionState;
use kafka_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse, TopicName, UpdateMetadataRequest};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use super::update_cache::DecodedUpdate;

/// `LeaderAndIsr.LeaderDuringDelete`: the partition is deleted.
const DELETED: BrokerId = BrokerId(-2);

/// `AbstractControlRequest.Type.FULL`.
pub(super) const FULL: i8 = 2;

/// The leader and the replicas of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CachedPartition {
    /// The leader's id; -1 if there is no leader.
    pub(super) leader: BrokerId,
    pub(super) leader_epoch: i32,
    /// The version of its znode.
    pub(super) partition_epoch: i32,
    pub(super) isr: Vec<BrokerId>,
    pub(super) replicas: Vec<BrokerId>,
}

/// A topic and its partitions by number.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct CachedTopic {
    pub(super) id: Uuid,
    pub(super) partitions: BTreeMap<i32, CachedPartition>,
}

/// Topics by name. Brokers with the same metadata share it, because there may be a hundred of them, with a million
/// partitions each.
pub(super) type CachedTopics = OrdMap<TopicName, Arc<CachedTopic>>;

/// The address where a broker listens for the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BrokerAddress {
    pub(super) host: StrBytes,
    pub(super) port: i32,
}

#[derive(Debug, Clone)]
pub(super) struct MetadataCache {
    cluster_id: StrBytes,
    listener: StrBytes,
    /// The controller's id; -1 if it is unknown.
    controller: BrokerId,
    live: BTreeMap<BrokerId, BrokerAddress>,
    pub(super) topics: CachedTopics,
}

impl MetadataCache {
    /// The metadata of a broker that uses this listener to reach others, and has received these topics.
    pub(super) fn new(cluster_id: &str, listener: &str, topics: CachedTopics) -> Self {
        let text = |text: &str| StrBytes::from_string(text.to_owned());
        let cluster_id = text(cluster_id);
        let listener = text(listener);
        Self { cluster_id, listener, controller: BrokerId(-1), live: BTreeMap::new(), topics }
    }

    /// Sets another controller, and its list of live brokers.
    pub(super) fn govern(&mut self, controller: BrokerId, live: BTreeMap<BrokerId, BrokerAddress>) {
        self.controller = controller;
        self.live = live;
    }

    pub(super) fn controller(&self) -> BrokerId {
        self.controller
    }

    /// Whether a broker is among the live ones. A leader adds no others to an ISR (`Partition.isReplicaIsrEligible`).
    pub(super) fn lists(&self, id: BrokerId) -> bool {
        self.live.contains_key(&id)
    }

    /// The controller's address, `host:port`. It is looked up among the live brokers, so a controller that is not in
    /// that list is not found (`MetadataCacheControllerNodeProvider`).
    pub(super) fn controller_address(&self) -> Option<String> {
        self.live.get(&self.controller).map(|at| format!("{}:{}", at.host, at.port))
    }

    /// Applies the controller's request.
    pub(super) fn update(&mut self, told: &DecodedUpdate) {
        let request = told.request();
        let live = request.live_brokers.iter().filter_map(|broker| {
            let at = broker.endpoints.iter().find(|endpoint| endpoint.listener == self.listener)?;
            Some((broker.id, BrokerAddress { host: at.host.clone(), port: at.port }))
        });
        self.govern(request.controller_id, live.collect());
        self.topics = told.after(&self.topics);
    }

    /// The answer to a client: all topics, or those that it requested.
    pub(super) fn answer(&self, request: &MetadataRequest) -> MetadataResponse {
        let topics = match &request.topics {
            None => self.topics.iter().map(|(name, topic)| described(name, topic)).collect(),
            Some(named) => named.iter().filter_map(|topic| topic.name.as_ref()).map(|name| self.one(name)).collect(),
        };
        let brokers = self.live.iter().map(|(id, at)| {
            MetadataResponseBroker::default().with_node_id(*id).with_host(at.host.clone()).with_port(at.port)
        });
        MetadataResponse::default()
            .with_cluster_id(Some(self.cluster_id.clone()))
            .with_controller_id(self.controller)
            .with_brokers(brokers.collect())
            .with_topics(topics)
    }

    fn one(&self, name: &TopicName) -> MetadataResponseTopic {
        let unknown = || {
            let code = KafkaError::UnknownTopicOrPartition.code();
            MetadataResponseTopic::default().with_name(Some(name.clone())).with_error_code(code)
        };
        match self.topics.get(name) {
            Some(topic) => described(name, topic),
            None => unknown(),
        }
    }
}

/// The topics after a broker has applied this request. Topics that it does not contain are kept, even if the request is
/// a full one: only with a KRaft controller does it replace everything (`ZkMetadataCache.updateMetadata`).
pub(super) fn updated(mut topics: CachedTopics, request: &UpdateMetadataRequest) -> CachedTopics {
    if request.is_k_raft_controller && request._type == FULL {
        topics = CachedTopics::new();
    }
    for told in &request.topic_states {
        let news = told.partition_states.iter().map(|told| (told.partition_index, partition(told)));
        let before = topics.get(&told.topic_name);
        let is_news = |(number, now): &(i32, Option<CachedPartition>)| {
            before.and_then(|topic| topic.partitions.get(number)) != now.as_ref()
        };
        // Metadata that has not changed stays shared.
        let news: Vec<_> = news.filter(is_news).collect();
        if news.is_empty() && before.is_some_and(|topic| topic.id == told.topic_id) {
            continue;
        }
        let mut topic = before.map(|topic| CachedTopic::clone(topic)).unwrap_or_default();
        topic.id = told.topic_id;
        for (number, now) in news {
            match now {
                Some(now) => topic.partitions.insert(number, now),
                None => topic.partitions.remove(&number),
            };
        }
        if topic.partitions.is_empty() {
            topics.remove(&told.topic_name);
        } else {
            topics.insert(told.topic_name.clone(), Arc::new(topic));
        }
    }
    topics
}

/// The partition; `None` if it was deleted.
fn partition(told: &UpdateMetadataPartitionState) -> Option<CachedPartition> {
    (told.leader != DELETED).then(|| CachedPartition {
        leader: told.leader,
        leader_epoch: told.leader_epoch,
        partition_epoch: told.zk_version,
        isr: told.isr.clone(),
        replicas: told.replicas.clone(),
    })
}

fn described(name: &TopicName, topic: &CachedTopic) -> MetadataResponseTopic {
    let partitions = topic.partitions.iter().map(|(number, partition)| {
        MetadataResponsePartition::default()
            .with_partition_index(*number)
            .with_leader_id(partition.leader)
            .with_leader_epoch(partition.leader_epoch)
            .with_isr_nodes(partition.isr.clone())
            .with_replica_nodes(partition.replicas.clone())
    });
    MetadataResponseTopic::default()
        .with_name(Some(name.clone()))
        .with_topic_id(topic.id)
        .with_partitions(partitions.collect())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::update_metadata_request::{
        UpdateMetadataBroker, UpdateMetadataEndpoint, UpdateMetadataPartitionState, UpdateMetadataTopicState,
    };

    use super::super::update_cache::tests::told as sent;
    use super::*;

    fn text(text: &str) -> StrBytes {
        StrBytes::from_string(text.to_owned())
    }

    /// A request with this leader for partition 0.
    fn told(topic: &str, leader: i32) -> UpdateMetadataRequest {
        let partition = UpdateMetadataPartitionState::default().with_leader(BrokerId(leader));
        let topic = UpdateMetadataTopicState::default()
            .with_topic_name(TopicName(text(topic)))
            .with_topic_id(Uuid::from_u128(7))
            .with_partition_states(vec![partition]);
        let at = |listener, port| {
            UpdateMetadataEndpoint::default().with_listener(text(listener)).with_host(text("c")).with_port(port)
        };
        let controller =
            UpdateMetadataBroker::default().with_id(BrokerId(3000)).with_endpoints(vec![at("OUT", 1), at("IN", 2)]);
        UpdateMetadataRequest::default()
            .with_controller_id(BrokerId(3000))
            .with_live_brokers(vec![controller])
            .with_topic_states(vec![topic])
    }

    fn names(cache: &MetadataCache) -> Vec<String> {
        let answer = cache.answer(&MetadataRequest::default().with_topics(None));
        answer.topics.iter().map(|topic| topic.name.as_ref().unwrap().to_string()).collect()
    }

    #[test]
    fn the_controller_is_found_among_the_live_brokers_at_the_listener_between_brokers() {
        let mut cache = MetadataCache::new("c", "IN", CachedTopics::new());
        assert_eq!((cache.controller(), cache.controller_address()), (BrokerId(-1), None));
        cache.update(&sent(&told("orders", 1)));
        assert_eq!((cache.controller(), cache.controller_address()), (BrokerId(3000), Some("c:2".to_owned())));
        cache.update(&sent(&told("orders", 1).with_live_brokers(Vec::new())));
        assert_eq!((cache.controller(), cache.controller_address()), (BrokerId(3000), None));
    }

    #[test]
    fn a_topic_stays_known_until_it_is_named_as_deleted() {
        let mut cache = MetadataCache::new("c", "IN", CachedTopics::new());
        cache.update(&sent(&told("orders", 1)));
        cache.update(&sent(&told("payments", 1)));
        assert_eq!(names(&cache), ["orders", "payments"]);
        cache.update(&sent(&told("orders", DELETED.0)));
        assert_eq!(names(&cache), ["payments"]);
    }

    #[test]
    fn brokers_that_are_told_the_same_share_what_they_know_and_a_metadata_quorum_replaces_it() {
        let mut caches = [(); 2].map(|()| MetadataCache::new("c", "IN", CachedTopics::new()));
        let orders = sent(&told("orders", 1));
        let payments = sent(&told("payments", 1));
        for cache in &mut caches {
            cache.update(&orders);
        }
        for cache in &mut caches {
            cache.update(&payments);
        }
        assert!(caches[0].topics.ptr_eq(&caches[1].topics));
        let known = Arc::clone(&caches[0].topics[&TopicName(text("orders"))]);
        caches[1].update(&sent(&told("orders", 1)));
        assert!(Arc::ptr_eq(&known, &caches[1].topics[&TopicName(text("orders"))]), "no news");
        let mut all = told("payments", 2).with_is_k_raft_controller(true);
        all._type = FULL;
        caches[0].update(&sent(&all));
        assert_eq!(names(&caches[0]), ["payments"]);
    }

    #[test]
    fn a_full_request_has_brokers_share_again_what_each_knew_for_itself() {
        let mut caches = [1, 2].map(|leader| {
            let mut cache = MetadataCache::new("c", "IN", CachedTopics::new());
            cache.update(&sent(&told("orders", leader)));
            cache
        });
        let mut all = told("orders", 3);
        all._type = FULL;
        let all = sent(&all);
        for cache in &mut caches {
            cache.update(&all);
        }
        assert!(caches[0].topics.ptr_eq(&caches[1].topics));
        // A broker that has another topic keeps it.
        caches[0].update(&sent(&told("payments", 1)));
        caches[0].update(&all);
        assert_eq!(names(&caches[0]), ["orders", "payments"]);
    }
}
