//! A broker's service, as systemd describes it.

use std::collections::BTreeMap;

use crate::{ProcessContext, ServiceUnit};

/// What systemd says of a broker's service.
#[derive(Clone, Default)]
pub struct BrokerService {
    /// Its unit and drop-ins.
    pub unit: ServiceUnit,
    /// What a process inherits from it.
    pub supplied: ProcessContext,
    /// The texts of those of [`ServiceUnit::list_programs`] that are scripts, by path.
    pub scripts: BTreeMap<String, String>,
    /// Its timeout for a stop, if that is less than a minute.
    pub stop_timeout_seconds: Option<u64>,
    /// Whether another server of Kafka runs on its machine.
    pub has_neighbours: bool,
}
