//! Which brokers do not accept requests.

use std::collections::BTreeMap;

use kafka_wire::error::ChannelError;
use metadata_core::id::NodeId;
use tokio::sync::watch;

/// The brokers that do not accept requests, and the reasons.
#[derive(Debug, Default)]
pub(super) struct ChannelErrors(pub(super) watch::Sender<BTreeMap<NodeId, String>>);

impl ChannelErrors {
    /// Notes the last result for a broker.
    pub(super) fn note(&self, id: NodeId, outcome: Result<(), &ChannelError>) {
        self.0.send_if_modified(|all| match outcome {
            Ok(()) => all.remove(&id).is_some(),
            Err(error) => {
                let reason = error.to_string();
                all.insert(id, reason.clone()) != Some(reason)
            }
        });
    }

    /// Forgets the error of a broker that gets no more requests.
    pub(super) fn forget(&self, id: NodeId) {
        self.note(id, Ok(()));
    }
}
