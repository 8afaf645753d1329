//! The hook that chooses the brokers of new partitions.

use std::sync::Arc;

use super::Veto;
use crate::id::{NodeId, PartitionId, TopicId};
use crate::image::MetadataImage;
use crate::placement::{ReplicaPlacer, start_index};

/// Chooses the brokers of new partitions, unless the client has assigned them by hand. Any
/// `Fn(&PlacementRequest, &[UsableBroker]) -> Result<Vec<Vec<NodeId>>, Veto>` is a placer.
///
/// It is not asked about a topic that a broker in ZooKeeper mode creates in ZooKeeper by itself.
pub trait Placer: Send + Sync + 'static {
    /// Returns the replicas of each new partition, in order, with the preferred leader first.
    ///
    /// `brokers` is sorted by id, has at least as many entries as a partition has replicas, and one that is not fenced.
    /// Each partition must get [`PlacementRequest::replicas`] different ones of them, and not only fenced ones.
    ///
    /// # Errors
    /// The partitions are not created, and the client gets POLICY_VIOLATION with the reason.
    fn place(&self, topic: &PlacementRequest, brokers: &[UsableBroker]) -> Result<Vec<Vec<NodeId>>, Veto>;
}

impl<F> Placer for F
where
    F: Fn(&PlacementRequest, &[UsableBroker]) -> Result<Vec<Vec<NodeId>>, Veto> + Send + Sync + 'static,
{
    fn place(&self, topic: &PlacementRequest, brokers: &[UsableBroker]) -> Result<Vec<Vec<NodeId>>, Veto> {
        self(topic, brokers)
    }
}

/// The default placer. It spreads leaders evenly, puts the replicas of a partition into different racks as far as
/// possible, and takes fenced brokers only if there are too few others.
///
/// Another placer can fall back on it, also with only some of the brokers:
///
/// ```
/// use metadata_core::hooks::{PlacementRequest, Placer, StripedPlacer, UsableBroker, Veto};
/// use metadata_core::id::{NodeId, TopicId};
///
/// fn in_europe(topic: &PlacementRequest, brokers: &[UsableBroker]) -> Result<Vec<Vec<NodeId>>, Veto> {
///     let european: Vec<_> = brokers.iter().filter(|broker| broker.rack() == Some("eu")).cloned().collect();
///     StripedPlacer::new().place(topic, &european)
/// }
///
/// let brokers = [UsableBroker::new(NodeId(1), Some("us")), UsableBroker::new(NodeId(2), Some("eu"))];
/// let topic = PlacementRequest::new("orders", TopicId::default(), 0..2, 1);
/// assert_eq!(in_europe(&topic, &brokers)?, [[NodeId(2)], [NodeId(2)]]);
/// # Ok::<(), Veto>(())
/// ```
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct StripedPlacer;

impl StripedPlacer {
    /// The default placer.
    pub fn new() -> Self {
        Self
    }
}

impl Placer for StripedPlacer {
    fn place(&self, topic: &PlacementRequest, brokers: &[UsableBroker]) -> Result<Vec<Vec<NodeId>>, Veto> {
        let placer = ReplicaPlacer::from_brokers(brokers);
        let start = start_index(topic.id);
        let place = |number: usize| {
            let partition = PartitionId(i32::try_from(number).unwrap_or(i32::MAX));
            placer.place(partition, start, topic.replicas).map_err(|error| Veto::new(error.to_string()))
        };
        topic.partitions.clone().map(place).collect()
    }
}

/// The partitions that a [`Placer`] is asked for: all of a new topic, or those that are added to one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacementRequest {
    name: String,
    id: TopicId,
    partitions: std::ops::Range<usize>,
    replicas: usize,
}

impl PlacementRequest {
    /// A request for the `partitions` with these numbers, each with this many `replicas`.
    pub fn new(name: impl Into<String>, id: TopicId, partitions: std::ops::Range<usize>, replicas: usize) -> Self {
        Self { name: name.into(), id, partitions, replicas }
    }

    /// The topic's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The topic's id.
    pub fn id(&self) -> TopicId {
        self.id
    }

    /// The number of the first new partition: 0 for a new topic.
    pub fn first_partition(&self) -> usize {
        self.partitions.start
    }

    /// How many partitions are to be placed.
    pub fn partitions(&self) -> usize {
        self.partitions.len()
    }

    /// How many replicas each of them needs.
    pub fn replicas(&self) -> usize {
        self.replicas
    }
}

/// A broker that can get new replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UsableBroker {
    id: NodeId,
    rack: Option<Arc<str>>,
    is_fenced: bool,
}

impl UsableBroker {
    /// A broker that is not fenced.
    pub fn new(id: NodeId, rack: Option<&str>) -> Self {
        Self { id, rack: rack.map(Into::into), is_fenced: false }
    }

    /// The same broker, fenced or not.
    #[must_use]
    pub fn with_fenced(self, is_fenced: bool) -> Self {
        Self { is_fenced, ..self }
    }

    /// The usable brokers of this image, by id. A broker gets no new replicas during its controlled shutdown. Once it is
    /// fenced it can get them again, as in Kafka (`BrokerHeartbeatManager`), because topics with a replica on every
    /// broker could otherwise not be created while a broker restarts.
    #[doc(hidden)]
    pub fn list(image: &MetadataImage) -> Vec<Self> {
        let usable = image.cluster().brokers().filter(|(_, broker)| broker.fenced || !broker.in_controlled_shutdown);
        usable.map(|(id, broker)| Self::new(id, broker.rack.as_deref()).with_fenced(broker.fenced)).collect()
    }

    /// Its id.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Its `broker.rack`.
    pub fn rack(&self) -> Option<&str> {
        self.rack.as_deref()
    }

    /// Whether it is down, or has not read the metadata yet. Its replicas then begin outside the ISR.
    pub fn is_fenced(&self) -> bool {
        self.is_fenced
    }
}
