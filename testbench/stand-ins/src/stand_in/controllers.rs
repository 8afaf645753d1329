//! The controllers of the metadata quorum, as brokers with `controller.quorum.voters` connect to them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use diagnostics::Failure;
use kafka_common::KafkaError;
use kafka_protocol::protocol::Request;
use kafka_wire::network::NetworkTransport;
use testbed::kafka::KafkaConnection;

/// Marks an unknown leader.
const NONE: i32 = -1;

/// The controllers' addresses, and the last known leader.
#[derive(Debug)]
pub struct ControllerAddresses {
    /// The id of their cluster.
    pub cluster_id: String,
    addresses: BTreeMap<i32, String>,
    network: Arc<dyn NetworkTransport>,
    leader: AtomicI32,
}

impl ControllerAddresses {
    /// `addresses` has the `host:port` of each controller, by id.
    pub fn new(cluster_id: &str, addresses: BTreeMap<i32, String>, network: Arc<dyn NetworkTransport>) -> Self {
        Self { cluster_id: cluster_id.to_owned(), addresses, network, leader: AtomicI32::new(NONE) }
    }

    pub(super) async fn connect(&self, address: &str) -> Result<KafkaConnection, Failure> {
        KafkaConnection::open_in(&*self.network, address).await
    }

    /// A controller has reported the leader, or that it does not know it.
    pub(crate) fn note_leader(&self, leader: i32) {
        if self.addresses.contains_key(&leader) {
            self.leader.store(leader, Ordering::Relaxed);
        }
    }

    /// The leader, if it is known; otherwise the controller after `last`, which could not help.
    pub(crate) fn whom_to_ask(&self, last: Option<i32>) -> Option<(i32, &str)> {
        let leader = self.leader.load(Ordering::Relaxed);
        let known = if last == Some(leader) { None } else { self.addresses.get_key_value(&leader) };
        let after = last.unwrap_or(NONE);
        let next = self.addresses.iter().find(|(id, _)| **id > after).or_else(|| self.addresses.iter().next());
        known.or(next).map(|(id, at)| (*id, at.as_str()))
    }

    /// Sends a request to the leader, over a new connection. `last` is the controller that this broker last tried in
    /// vain, and is updated here.
    ///
    /// # Errors
    /// There is no answer, or that controller does not lead: the next call tries another one.
    pub async fn ask<R: Request>(
        &self,
        last: &mut Option<i32>,
        request: &R,
        version: i16,
        error_code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, Failure> {
        let (id, at) = self.whom_to_ask(*last).ok_or_else(|| Failure::failed("there are no controllers"))?;
        // It counts as unhelpful until it has answered.
        *last = Some(id);
        let answer = self.connect(at).await?.ask(request, version).await?;
        match error_code(&answer) {
            0 => {}
            code if code == KafkaError::NotController.code() => {
                return Err(Failure::failed(format!("controller {id} does not lead")));
            }
            code => {
                *last = None;
                return Err(Failure::failed(format!("error {code} from controller {id}")));
            }
        }
        self.note_leader(id);
        *last = None;
        Ok(answer)
    }
}

#[cfg(test)]
mod tests {
    use kafka_wire::network::TcpTransport;

    use super::*;

    #[test]
    fn the_leader_is_asked_and_then_one_after_the_other() {
        let addresses = [3000, 3001, 3002].map(|id| (id, format!("h:{id}")));
        let controllers = ControllerAddresses::new("c", addresses.into(), Arc::new(TcpTransport));
        let asked = |last| controllers.whom_to_ask(last).map(|(id, _)| id);
        assert_eq!([None, Some(3000), Some(3002)].map(asked), [3000, 3001, 3000].map(Some));
        controllers.note_leader(3001);
        controllers.note_leader(NONE);
        assert_eq!([None, Some(3000), Some(3001)].map(asked), [3001, 3001, 3002].map(Some));
        assert_eq!(ControllerAddresses::new("c", BTreeMap::new(), Arc::new(TcpTransport)).whom_to_ask(None), None);
    }
}
