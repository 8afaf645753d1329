//! Makes brokers of Kafka 2.8 and 3.0 open a replica's log before they get a request about it (`ReplicaManager.becomeLeaderOrFollower`).
//!
//! | the bug, while a log is not open | its consequence without this workaround |
//! | --- | --- |
//! | 2.8 neither compares nor stores the topic id | after a restart it would use a deleted topic's messages for a new topic of that name; and a new replica would have no `partition.metadata`, so that Kafka 4 sets it aside |
//! | 2.8 and 3.0 mark the replica as offline if they ignore its state | after the probe that precedes a deletion, the replica could be neither deleted nor created again |
//!
//! A LeaderAndIsr without a leader and without a topic id opens or creates the log, and changes nothing else. The
//! broker logs an error for each such partition in `state-change.log`, so each log is opened only once per connection.

use std::collections::BTreeSet;

use kafka_config::BrokerRelease;
use kafka_protocol::messages::leader_and_isr_request::{LeaderAndIsrPartitionState, LeaderAndIsrTopicState};
use kafka_protocol::messages::{LeaderAndIsrRequest, LeaderAndIsrResponse};
use kafka_wire::client::BrokerLink;
use kafka_wire::convert::{broker, node};
use kafka_wire::error::ChannelError;
use metadata_core::id::NodeId;
use uuid::Uuid;

use super::release::ControlVersions;

/// The replicas that were opened over one connection, by topic id and partition.
#[derive(Debug, Default)]
pub(super) struct OpenedLogs(BTreeSet<(Uuid, i32)>);

impl OpenedLogs {
    /// Builds the request that opens those logs in `request` that are not open yet, and records them as open. `None` if
    /// all are open already.
    fn open_for(&mut self, request: &LeaderAndIsrRequest, broker_id: NodeId) -> Option<LeaderAndIsrRequest> {
        let leaderless = |partition: &LeaderAndIsrPartitionState| {
            LeaderAndIsrPartitionState::default()
                .with_partition_index(partition.partition_index)
                .with_leader(broker(NodeId::NONE))
                .with_replicas(vec![broker(broker_id)])
                .with_is_new(partition.is_new)
        };
        let mut topics = Vec::new();
        for topic in &request.topic_states {
            let mut unopened = Vec::new();
            for partition in &topic.partition_states {
                if self.0.insert((topic.topic_id, partition.partition_index)) {
                    unopened.push(leaderless(partition));
                }
            }
            if !unopened.is_empty() {
                let state = LeaderAndIsrTopicState::default().with_topic_name(topic.topic_name.clone());
                topics.push(state.with_partition_states(unopened));
            }
        }
        if topics.is_empty() {
            return None;
        }

        let opening = LeaderAndIsrRequest::default()
            .with_controller_id(request.controller_id)
            .with_controller_epoch(request.controller_epoch)
            .with_broker_epoch(request.broker_epoch)
            .with_topic_states(topics);
        Some(opening)
    }

    /// Forgets the replicas in a request, because they may be deleted.
    pub(super) fn forget(&mut self, request: &LeaderAndIsrRequest) {
        for topic in &request.topic_states {
            for partition in &topic.partition_states {
                self.0.remove(&(topic.topic_id, partition.partition_index));
            }
        }
    }
}

/// Sends LeaderAndIsr to a broker, in the way that its release needs.
pub(super) async fn send_leader_and_isr(
    link: &mut BrokerLink,
    opened_logs: &mut OpenedLogs,
    broker_id: NodeId,
    request: &mut LeaderAndIsrRequest,
) -> Result<LeaderAndIsrResponse, ChannelError> {
    let controller_id = node(request.controller_id);
    let release = link.read_release(controller_id).await?;
    let version = ControlVersions::of(release).leader_and_isr;
    if release < BrokerRelease::V3_2 {
        // These releases have no leader recovery state (KIP-704). In the log, the first ISR change ends the recovery.
        for partition in request.topic_states.iter_mut().flat_map(|topic| &mut topic.partition_states) {
            partition.leader_recovery_state = 0;
        }
    }
    if release <= BrokerRelease::V3_0
        && let Some(opening) = opened_logs.open_for(request, broker_id)
    {
        // Errors in this response are ignored, because the real request below gets the same ones.
        link.ask(&opening, version, controller_id).await?;
    }
    link.ask(request, version, controller_id).await
}
