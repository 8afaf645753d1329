//! A broker's state in memory, and its answers: `KafkaApis`.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_common::KafkaError;
use kafka_protocol::messages::{
    AllocateProducerIdsResponse, AlterPartitionResponse, ApiKey, BrokerId, InitProducerIdResponse, LeaderAndIsrRequest,
    LeaderAndIsrResponse, ProducerId, StopReplicaRequest, StopReplicaResponse, UpdateMetadataResponse,
};

use super::controllers::ControllerAddresses;
use super::fault::{FaultBehaviour, FaultTrigger};
use super::metadata::{BrokerAddress, CachedTopics, MetadataCache};
use super::producer_ids::ProducerIds;
use super::replicas::LocalReplicas;
use super::settings::SelfDescription;
use super::update_cache::DecodedUpdate;

/// `ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`.
const PRODUCER_ID_BLOCK: i64 = 1_000;

/// The number of ids that are left in a broker's last block at the start: enough for some producers, and soon used up.
const PRODUCER_IDS_LEFT: i64 = 200;

#[derive(Debug, Clone)]
pub(super) struct BrokerMemory {
    pub(super) own: BrokerId,
    /// The transaction that created its znode.
    pub(super) epoch: i64,
    /// The controllers, if the broker has migration settings.
    pub(super) controllers: Option<Arc<ControllerAddresses>>,
    /// The highest epoch that a controller has used towards it.
    controller_epoch: i32,
    /// Whether `/controller` names it.
    pub(super) is_controller: bool,
    /// Whether it was restarted in KRaft mode: then it reads the log, and controllers send it nothing.
    pub(super) in_kraft_mode: bool,
    pub(super) metadata: MetadataCache,
    pub(super) replicas: LocalReplicas,
    pub(super) producer_ids: ProducerIds,
    /// The last used controller address for each kind of request. The broker uses it again until the answer is that
    /// this is not the controller, or there is none (`NodeToControllerRequestThread`).
    remembered: BTreeMap<i16, String>,
    pub(super) fault: Option<FaultTrigger>,
    pub(super) description: SelfDescription,
}

impl BrokerMemory {
    pub(super) fn new(own: BrokerId, metadata: MetadataCache, topics: &CachedTopics) -> Self {
        let start = i64::from(own.0) * PRODUCER_ID_BLOCK;
        Self {
            own,
            epoch: -1,
            controllers: None,
            controller_epoch: 0,
            is_controller: false,
            in_kraft_mode: false,
            metadata,
            replicas: LocalReplicas::new(own, topics),
            producer_ids: ProducerIds::nearly_used_up(start..start + PRODUCER_ID_BLOCK, PRODUCER_IDS_LEFT),
            remembered: BTreeMap::new(),
            fault: None,
            description: SelfDescription::default(),
        }
    }

    /// How the broker mishandles a request.
    pub(super) fn fault_in(&self, request: ApiKey) -> Option<FaultBehaviour> {
        self.fault.filter(|fault| fault.request == request).map(|fault| fault.how)
    }

    /// The same for a request that it receives. Requests that brokers send to controllers are answered correctly.
    pub(super) fn fault_in_answering(&self, request: ApiKey) -> Option<FaultBehaviour> {
        let is_sent = matches!(request, ApiKey::AlterPartition | ApiKey::AllocateProducerIds);
        if is_sent { None } else { self.fault_in(request) }
    }

    /// The last used controller address for this kind of request, if it would be used again.
    pub(super) fn remembered(&self, request: i16) -> Option<String> {
        self.remembered.get(&request).cloned()
    }

    /// The controller address for this kind of request.
    pub(super) fn whom_to_ask(&self, request: i16) -> Option<String> {
        self.remembered(request).or_else(|| self.metadata.controller_address())
    }

    /// Remembers the address that was used, or forgets it, so that the controller is looked up again.
    pub(super) fn remember(&mut self, request: i16, address: Option<String>) {
        match address {
            Some(address) => self.remembered.insert(request, address),
            None => self.remembered.remove(&request),
        };
    }

    /// Remembers the controller in its metadata as if it had already sent it every kind of request. Returns whether
    /// there is one.
    pub(super) fn remember_the_controller(&mut self) -> bool {
        let address = self.metadata.controller_address();
        for request in [ApiKey::AlterPartition, ApiKey::AllocateProducerIds] {
            self.remember(request as i16, address.clone());
        }
        address.is_some()
    }

    /// One of the brokers was elected, and informs all others.
    pub(super) fn govern(&mut self, controller: BrokerId, epoch: i32, live: BTreeMap<BrokerId, BrokerAddress>) {
        if epoch >= self.controller_epoch {
            self.controller_epoch = epoch;
            self.metadata.govern(controller, live);
        }
    }

    /// The error code if a controller's request is for another run of this broker, or from a deposed controller; 0 if
    /// it is valid. A broker epoch of -1 means that the controller does not know it.
    fn check_stale(&mut self, controller_epoch: i32, broker_epoch: i64) -> i16 {
        if broker_epoch != -1 && broker_epoch < self.epoch {
            return KafkaError::StaleBrokerEpoch.code();
        }
        if controller_epoch < self.controller_epoch {
            return KafkaError::StaleControllerEpoch.code();
        }
        self.controller_epoch = controller_epoch;
        0
    }

    /// `broker_epoch` is the epoch in the request to this broker.
    pub(super) fn update_metadata(&mut self, broker_epoch: i64, told: &DecodedUpdate) -> UpdateMetadataResponse {
        let code = self.check_stale(told.request().controller_epoch, broker_epoch);
        if code == 0 {
            self.metadata.update(told);
        }
        UpdateMetadataResponse::default().with_error_code(code)
    }

    pub(super) fn handle_leader_and_isr(&mut self, request: &LeaderAndIsrRequest) -> LeaderAndIsrResponse {
        match self.check_stale(request.controller_epoch, request.broker_epoch) {
            0 => self.replicas.lead_and_follow(request),
            code => LeaderAndIsrResponse::default().with_error_code(code),
        }
    }

    pub(super) fn stop_replica(&mut self, request: &StopReplicaRequest) -> StopReplicaResponse {
        match self.check_stale(request.controller_epoch, request.broker_epoch) {
            0 => self.replicas.stop(request),
            code => StopReplicaResponse::default().with_error_code(code),
        }
    }

    pub(super) fn init_producer_id(&mut self) -> InitProducerIdResponse {
        // `COORDINATOR_LOAD_IN_PROGRESS`: the client tries again.
        const NONE_LEFT: i16 = 14;
        match self.producer_ids.hand_out() {
            Some(id) => InitProducerIdResponse::default().with_producer_id(ProducerId(id)),
            None => InitProducerIdResponse::default().with_producer_id(ProducerId(-1)).with_error_code(NONE_LEFT),
        }
    }

    /// Its answer to brokers that consider it the controller. If it is, it changes nothing, and they try again. In
    /// KRaft mode it does not support these requests, and they keep trying.
    fn as_controller(&self) -> i16 {
        let error = match self {
            Self { in_kraft_mode: true, .. } => KafkaError::UnsupportedVersion,
            Self { is_controller: true, .. } => KafkaError::RequestTimedOut,
            _ => KafkaError::NotController,
        };
        error.code()
    }

    pub(super) fn alter_partition(&self) -> AlterPartitionResponse {
        AlterPartitionResponse::default().with_error_code(self.as_controller())
    }

    pub(super) fn allocate_producer_ids(&self) -> AllocateProducerIdsResponse {
        AllocateProducerIdsResponse::default().with_error_code(self.as_controller())
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::UpdateMetadataRequest;

    use super::super::update_cache::tests::told;
    use super::*;

    #[test]
    fn neither_a_deposed_controller_nor_one_that_means_an_earlier_run_is_obeyed() {
        let own = BrokerId(1);
        let none = CachedTopics::new();
        let mut memory = BrokerMemory::new(own, MetadataCache::new("c", "PLAINTEXT", CachedTopics::new()), &none);
        memory.epoch = 50;
        memory.govern(own, 7, BTreeMap::new());
        let request = |controller, epoch| {
            told(
                &UpdateMetadataRequest::default().with_controller_id(BrokerId(controller)).with_controller_epoch(epoch),
            )
        };
        let [run, deposed] = [KafkaError::StaleBrokerEpoch, KafkaError::StaleControllerEpoch].map(KafkaError::code);
        for (request, broker_epoch, code, controller) in [
            (request(3000, 8), 49, run, 1),
            (request(3000, 6), 50, deposed, 1),
            (request(3000, 8), 50, 0, 3000),
            (request(3001, 9), -1, 0, 3001),
            (request(3000, 8), 50, deposed, 3001),
        ] {
            assert_eq!(memory.update_metadata(broker_epoch, &request).error_code, code, "{request:?}");
            assert_eq!(memory.metadata.controller(), BrokerId(controller));
        }
        memory.govern(own, 8, BTreeMap::new());
        assert_eq!(memory.metadata.controller(), BrokerId(3001), "the election before it is heard of late");
    }
}
