//! What is known about a broker before its restart.

use std::collections::{BTreeMap, BTreeSet};

use diagnostics::MissingFact;
use kafka_config::BrokerRelease;
use serde::{Deserialize, Serialize};

/// What the active controller knows of a broker that is about to be restarted. It has no `Debug`, because it may contain
/// passwords.
#[derive(Serialize, Deserialize)]
pub struct RestartBaseline {
    /// Dynamic configs that a broker in KRaft mode must have in its file, passwords included.
    pub needed_at_start: BTreeMap<String, String>,
    /// The settings with which the broker was started, without secrets; or why they are not known.
    pub started_with: Result<BTreeMap<String, Option<String>>, MissingFact>,
    /// The configuration with which Apache Kafka's controller would replace this one, or why it can't be read. It shows
    /// how brokers in KRaft mode reach the controllers.
    pub controller: Result<String, MissingFact>,
    /// A sentence for each listener or end offset that can't be compared after the restart, because the broker does not
    /// answer for it now.
    pub silent: Vec<String>,
    /// The oldest release that was taken over, if the broker needs the Java agent because of it.
    pub old_release: Option<BrokerRelease>,
    /// The broker's replicas, as in `orders-0`, if they may lack their topic id on disk. Kafka 2.8 does not copy the id
    /// when it moves a replica to another disk, and writes it again only at the controller's next request.
    pub replicas_to_check: BTreeSet<String>,
    /// The level of the log's `metadata.version`, if the log has one yet.
    pub metadata_level: Option<i16>,
}
