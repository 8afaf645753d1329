//! Tells one run of a broker from the next. Pure.

use metadata_core::image::BrokerRegistration;
use serde::{Deserialize, Serialize};

/// One run of a broker.
///
/// Its epoch alone would not do. That is a transaction id of ZooKeeper in one mode and an offset of the log in the other,
/// and the two can be equal. The mode is kept as the sign, because the whole ledger must fit into 1,024 bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BrokerRun(i64);

impl BrokerRun {
    pub(crate) fn of(registration: &BrokerRegistration) -> Self {
        let epoch = registration.epoch.0;
        if registration.is_migrating_zk_broker { Self(!epoch) } else { Self(epoch) }
    }
}
