//! Keeps the [`RollLedger`] in the quorum, so that it outlives a leader.

use std::sync::Arc;

use control_protocol::explain_store_error;
use diagnostics::Failure;
use metadata_core::id::KRaftLeaderEpoch;
use metadata_core::stored_format::FormatVersion;
use store_kraft::{QuorumLog, StandingOrder};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::{PermitRenewals, RollLedger};

/// Version 1 does not write its number, because the ledger has no bytes to spare.
const FORMAT: FormatVersion = FormatVersion(1);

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
        let Some(text) = self.log.ledger() else { return Ok(RollLedger::default()) };
        let ledger = RollLedger::parse(&text)?;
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
        let text = encode(&ledger)
            .ok_or_else(|| Failure::blocked("too many brokers would be restarted at once").next("restart fewer"))?;

        // The validity of a new permit begins now.
        for (_, holder) in ledger.holders().iter().filter(|(id, _)| !before.contains_key(id)) {
            self.keeper.with_renewals(|renewals| renewals.renew(holder, Instant::now()));
        }

        self.keeper
            .log
            .set_ledger(text)
            .await
            .map_err(|error| explain_store_error(error).next("run the same command again"))
    }
}

impl RollLedger {
    /// Parses the ledger as the quorum stores it.
    ///
    /// # Errors
    /// It is of a newer format, or damaged.
    pub fn parse(text: &StandingOrder) -> Result<Self, Failure> {
        FORMAT.parse_json(text.as_str().as_bytes()).map_err(|why| {
            // The log's checksums rule out a damaged disk, so some build must have written these bytes.
            explain_store_error(why.at("the quorum's record of the permits for restarts"))
                .next(why.choose_step("run the same build of zk2kraft on all controllers"))
        })
    }
}

/// Encodes the ledger as JSON; `None` if that is too long. The quorum stores only visible ASCII characters, so all
/// others are escaped, such as a space in an operator's name.
fn encode(ledger: &RollLedger) -> Option<StandingOrder> {
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii_graphic() => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    StandingOrder::new(serde_json::to_string(ledger).ok()?.encode_utf16().map(escape).collect::<String>())
}

#[cfg(test)]
mod tests {
    use control_protocol::roll::RollDirection;
    use metadata_core::id::NodeId;

    use super::*;
    use crate::roll::PermitRequest;
    use crate::roll::testkit::image;

    #[test]
    fn a_ledger_is_read_back_whatever_an_operator_is_called() {
        let mut ledger = RollLedger::default();
        let brokers = Vec::from_iter((1000..1040).map(NodeId));
        let request = PermitRequest {
            holder: "zoë \"𝄞\" (process 7)",
            brokers: &brokers,
            direction: RollDirection::Forward,
            valid_for: None,
        };
        ledger.grant(&request, false, &image([])).unwrap();
        assert_eq!(RollLedger::parse(&encode(&ledger).unwrap()).unwrap(), ledger);
    }

    #[test]
    fn a_newer_ledger_is_refused_although_it_could_be_parsed() {
        let newer = StandingOrder::new(r#"{"version":2,"direction":"forward","permits":[]}"#).unwrap();
        assert!(RollLedger::parse(&newer).unwrap_err().what().contains("was written by a newer zk2kraft: format 2"));
    }
}
