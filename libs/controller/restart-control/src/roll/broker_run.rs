//! Tells one run of a broker from the next. Pure.

use metadata_core::image::BrokerRegistration;
use serde::{Deserialize, Serialize};

/// Identifies one run of a broker, from a start to the next stop.
///
/// The broker epoch alone is not enough. It is a transaction id of ZooKeeper in one mode and an offset of the log in
/// the other, and the two can be equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredBrokerRun")]
pub(crate) struct BrokerRun {
    broker_epoch: i64,
    is_on_zookeeper: bool,
}

impl BrokerRun {
    pub(crate) fn of(registration: &BrokerRegistration) -> Self {
        Self { broker_epoch: registration.epoch.0, is_on_zookeeper: registration.is_migrating_zk_broker }
    }
}

/// A run in either version of the ledger.
#[derive(Deserialize)]
#[serde(untagged)]
enum StoredBrokerRun {
    /// The broker epoch, with all bits inverted in ZooKeeper mode.
    Version1(i64),
    Version2 {
        broker_epoch: i64,
        is_on_zookeeper: bool,
    },
}

impl From<StoredBrokerRun> for BrokerRun {
    fn from(stored: StoredBrokerRun) -> Self {
        match stored {
            StoredBrokerRun::Version1(inverted @ ..0) => Self { broker_epoch: !inverted, is_on_zookeeper: true },
            StoredBrokerRun::Version1(broker_epoch) => Self { broker_epoch, is_on_zookeeper: false },
            StoredBrokerRun::Version2 { broker_epoch, is_on_zookeeper } => Self { broker_epoch, is_on_zookeeper },
        }
    }
}
