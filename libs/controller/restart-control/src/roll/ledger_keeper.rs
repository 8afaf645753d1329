//! Keeps the [`RollLedger`] in the quorum, so that it outlives a leader.

use std::sync::Arc;

use control_protocol::explain_store_error;
use diagnostics::Failure;
use metadata_core::id::KRaftLeaderEpoch;
use metadata_core::stored_format::FormatVersion;
use store_kraft::QuorumLog;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::{PermitRenewals, RollLedger};

/// Version 1 is that of release 0.1.0, in which a broker's run is one number.
const FORMAT: FormatVersion = FormatVersion(2);

/// One controller's access to the ledger.
pub struct LedgerKeeper {
    log: Arc<dyn QuorumLog>,
    /// The renewals, and the epoch in which they were made. They are discarded in a new epoch, because the holders may
    /// have renewed their permits with another leader in between.
    renewals: parking_lot::Mutex<(KRaftLeaderEpoch, PermitRenewals)>,
    decision_lock: Mutex<()>,
}

/// While this exists, the ledger changes only through it.
pub struct LedgerGuard<'a> {
    keeper: &'a LedgerKeeper,
    _lock: MutexGuard<'a, ()>,
}

impl LedgerKeeper {
    /// Keeps the ledger in this quorum.
    pub fn new(log: Arc<dyn QuorumLog>) -> Self {
        let renewals = (log.quorum().epoch, PermitRenewals::default()).into();
        Self { log, renewals, decision_lock: Mutex::default() }
    }

    fn with_renewals<T>(&self, work: impl FnOnce(&mut PermitRenewals) -> T) -> T {
        let epoch = self.log.quorum().epoch;
        let mut guard = self.renewals.lock();
        let (renewals_epoch, renewals) = &mut *guard;
        if *renewals_epoch != epoch {
            *renewals_epoch = epoch;
            *renewals = PermitRenewals::default();
        }
        work(renewals)
    }

    /// The direction, and the permits that are open.
    ///
    /// # Errors
    /// The ledger is of a newer format, or damaged.
    pub fn read(&self) -> Result<RollLedger, Failure> {
        let Some(json) = self.log.ledger() else { return Ok(RollLedger::default()) };
        let ledger = RollLedger::parse(&json)?;
        Ok(self.with_renewals(|renewals| ledger.without_ended_permits(&self.log.image(), renewals, Instant::now())))
    }

    /// Keeps the open permits of `holder` from expiring.
    pub fn renew(&self, holder: &str) -> Result<(), Failure> {
        if self.read()?.holders().values().any(|other| other == holder) {
            self.with_renewals(|renewals| renewals.renew(holder, Instant::now()));
        }
        Ok(())
    }

    /// Locks the ledger for one decision, after all earlier decisions have finished.
    pub async fn lock(&self) -> LedgerGuard<'_> {
        LedgerGuard { keeper: self, _lock: self.decision_lock.lock().await }
    }
}

impl LedgerGuard<'_> {
    /// Changes the ledger, and returns once a majority has it.
    ///
    /// # Errors
    /// That of `change`; or the quorum has not answered, and then the change may take effect all the same.
    pub async fn update(&self, change: impl FnOnce(&mut RollLedger) -> Result<(), Failure>) -> Result<(), Failure> {
        let mut ledger = self.keeper.read()?;
        let before = ledger.holders();
        change(&mut ledger)?;
        let json = encode(&ledger)?;

        // The validity of a new permit begins now.
        for (_, holder) in ledger.holders().iter().filter(|(id, _)| !before.contains_key(id)) {
            self.keeper.with_renewals(|renewals| renewals.renew(holder, Instant::now()));
        }

        self.keeper
            .log
            .set_ledger(json)
            .await
            .map_err(|error| explain_store_error(error).next("run the same command again"))
    }
}

impl RollLedger {
    /// Parses the ledger as the quorum stores it.
    ///
    /// # Errors
    /// It is of a newer format, or damaged.
    pub fn parse(json: &[u8]) -> Result<Self, Failure> {
        FORMAT.parse_json(json).map_err(|why| {
            // The log's checksums rule out a damaged disk, so some build must have written these bytes.
            explain_store_error(why.at("the quorum's record of the permits for restarts"))
                .next(why.choose_step("run the same build of zk2kraft on all controllers"))
        })
    }
}

fn encode(ledger: &RollLedger) -> Result<Vec<u8>, Failure> {
    serde_json::to_vec(&FORMAT.stamp(ledger))
        .map_err(|error| Failure::failed("the permits for restarts can't be written as JSON").because(&error))
}

#[cfg(test)]
mod tests {
    use control_protocol::roll::RollDirection;
    use metadata_core::id::{BrokerEpoch, NodeId};
    use metadata_core::record::{MetadataRecord, RegisterBrokerRecord};

    use super::*;
    use crate::roll::PermitRequest;
    use crate::roll::testkit::image;

    /// A permit for brokers with the epoch 7. Those with odd ids are in ZooKeeper mode.
    fn grant(holder: &str, brokers: &[NodeId]) -> RollLedger {
        let register = |id: &NodeId| {
            MetadataRecord::from(RegisterBrokerRecord {
                broker_id: *id,
                broker_epoch: BrokerEpoch(7),
                is_migrating_zk_broker: id.0 % 2 == 1,
                ..Default::default()
            })
        };
        let request = PermitRequest { holder, brokers, direction: RollDirection::Forward, valid_for: None };
        let mut ledger = RollLedger::default();
        ledger.grant(&request, false, &image(brokers.iter().map(register))).unwrap();
        ledger
    }

    #[test]
    fn a_permit_for_a_hundred_brokers_is_read_back_whatever_its_operator_is_called() {
        let ledger = grant("zoë \"𝄞\" (process 7)", &Vec::from_iter((1000..1100).map(NodeId)));
        assert_eq!(ledger.holders().len(), 100);
        assert_eq!(RollLedger::parse(&encode(&ledger).unwrap()).unwrap(), ledger);
    }

    #[test]
    fn both_versions_say_the_same() {
        let first = r#"{"direction":"forward","permits":[{"holder":"a\u0020b","direction":"forward","seconds":null,"brokers":{"1":-8,"2":7}}]}"#;
        let second = r#"{"version":2,"direction":"forward","permits":[{"holder":"a b","direction":"forward","seconds":null,"brokers":{"1":{"broker_epoch":7,"is_on_zookeeper":true},"2":{"broker_epoch":7,"is_on_zookeeper":false}}}]}"#;
        let ledger = grant("a b", &[NodeId(1), NodeId(2)]);
        assert_eq!(RollLedger::parse(first.as_bytes()).unwrap(), ledger);
        assert_eq!(String::from_utf8(encode(&ledger).unwrap()).unwrap(), second);
    }

    #[test]
    fn a_newer_ledger_is_refused_although_it_could_be_parsed() {
        let newer = br#"{"version":3,"direction":"forward","permits":[]}"#;
        assert!(RollLedger::parse(newer).unwrap_err().what().contains("was written by a newer zk2kraft: format 3"));
    }
}
