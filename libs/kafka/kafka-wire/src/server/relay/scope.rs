//! What each of Kafka's requests is about. A broker can stand in for the controller only if the answer does not depend on
//! which node was asked: a monitor that asks every node for its groups would otherwise get some of them twice.

use kafka_protocol::messages::ApiKey;

/// No request has a version this high. The check is needed because a raw SASL token, as sent in the oldest protocol,
/// has no header, but may happen to begin with a valid API key.
const VERSION_EXCLUSIVE: u16 = 32;

/// What a request is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestScope {
    /// The cluster, so any broker can answer.
    Cluster,
    /// The partitions, groups or transactions that the request names. A broker that does not have them answers with an
    /// error, just as the controller would.
    Named,
    /// A list of this node's groups, transactions or replicas. For a controller it is empty.
    NodeInventory,
    /// Settings, which may be those of this node.
    Settings,
    /// A change to this node's replicas. It must not be relayed, because the broker would change its own replicas.
    NodeReplicas,
}

impl RequestScope {
    /// The scope of the request in this frame. The requests that Kafka 4 has added are about the cluster, or about named groups.
    pub(super) fn of_frame(frame: &[u8]) -> Self {
        let Some([key_high, key_low, version_high, version_low]) = frame.first_chunk().copied() else {
            return Self::Cluster;
        };
        match ApiKey::try_from(i16::from_be_bytes([key_high, key_low])) {
            Ok(key) if u16::from_be_bytes([version_high, version_low]) < VERSION_EXCLUSIVE => Self::of(key),
            _ => Self::Cluster,
        }
    }

    #[rustfmt::skip]
    fn of(key: ApiKey) -> Self {
        use ApiKey::*;
        match key {
            DescribeLogDirs | ListGroups | ListTransactions => Self::NodeInventory,
            DescribeConfigs => Self::Settings,
            AlterReplicaLogDirs | LeaderAndIsr | Produce | StopReplica | UpdateMetadata | WriteTxnMarkers => Self::NodeReplicas,

            AddOffsetsToTxn | AddPartitionsToTxn | ConsumerGroupDescribe | ConsumerGroupHeartbeat | DeleteGroups | DeleteRecords
            | DescribeGroups | DescribeProducers | DescribeTransactions | EndTxn | Fetch | Heartbeat | InitProducerId
            | JoinGroup | LeaveGroup | ListOffsets | OffsetCommit | OffsetDelete | OffsetFetch | OffsetForLeaderEpoch
            | SyncGroup | TxnOffsetCommit => Self::Named,

            AddRaftVoter | AllocateProducerIds | AlterClientQuotas | AlterConfigs | AlterPartition | AlterPartitionReassignments
            | AlterUserScramCredentials | ApiVersions | AssignReplicasToDirs | BeginQuorumEpoch | BrokerHeartbeat
            | BrokerRegistration | ControlledShutdown | ControllerRegistration | CreateAcls | CreateDelegationToken
            | CreatePartitions | CreateTopics | DeleteAcls | DeleteTopics | DescribeAcls | DescribeClientQuotas
            | DescribeCluster | DescribeDelegationToken | DescribeQuorum | DescribeTopicPartitions
            | DescribeUserScramCredentials | ElectLeaders | EndQuorumEpoch | Envelope | ExpireDelegationToken
            | FetchSnapshot | FindCoordinator | GetTelemetrySubscriptions | IncrementalAlterConfigs
            | ListClientMetricsResources | ListPartitionReassignments | Metadata | PushTelemetry | RemoveRaftVoter
            | RenewDelegationToken | SaslAuthenticate | SaslHandshake | UnregisterBroker | UpdateFeatures
            | UpdateRaftVoter | Vote => Self::Cluster,
        }
    }
}
