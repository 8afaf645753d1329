//! MIG-13. No broker is replaced by its own former process.
//!
//! Source: KIP-631: a registration belongs to one process, and a broker whose registration was replaced never requests
//! another.

use std::collections::BTreeMap;

use diagnostics::Failure;
use metadata_core::id::NodeId;
use metadata_core::record::MetadataRecord;

use super::{InvariantResult, SimInvariant};
use crate::brokers::process_of;
use crate::truth::AppendStep;

#[derive(Default)]
pub(super) struct LiveBrokersStay {
    /// The latest registered process of each broker.
    latest: BTreeMap<NodeId, u64>,
}

impl SimInvariant for LiveBrokersStay {
    fn id(&self) -> &'static str {
        "MIG-13"
    }

    fn never(&self) -> &'static str {
        "a broker's former process is registered in place of the present one (KIP-631)"
    }

    fn append(&mut self, step: &AppendStep<'_>) -> InvariantResult {
        for record in step.batch.records.iter() {
            let MetadataRecord::RegisterBroker(registered) = &record.record else { continue };
            let Some(process) = process_of(registered) else { continue };
            let latest = self.latest.entry(registered.broker_id).or_default();
            if process < *latest {
                let id = registered.broker_id;
                return Err(Failure::failed(format!(
                    "process {process} of broker {id} was registered after process {latest}"
                )));
            }
            *latest = process;
        }
        Ok(())
    }
}
