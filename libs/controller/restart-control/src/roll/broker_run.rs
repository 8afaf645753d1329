//! Tells one run of a broker from the next. Pure.

use metadata_core::image::BrokerRegistration;
use serde::{Deserialize, Serialize};

/// Identifies one run of a broker, from a start to the next stop.
///
/// The broker epoch alone is not enough. It is a transaction id of ZooKeeper in one mode and an offset of the log in
/// the other, and the two can be equal. So an epoch of ZooKeeper mode is stored with all bits inverted, which makes it
/// negative. A separate field would take too much room, because the whole ledger must fit into 1,024 bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BrokerRun(i64);

impl BrokerRun {
    pub(crate) fn of(registration: &BrokerRegistration) -> Self {
        let epoch = registration.epoch.0;
        if registration.is_migrating_zk_broker { Self(!epoch) } else { Self(epoch) }
    }
}
