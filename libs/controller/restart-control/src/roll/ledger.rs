//! The direction in which operators move the cluster, and the restarts that they were allowed. A decision that an
//! operator has made from an outdated view of the cluster is judged against this. Pure.
//!
//! | request | refused if |
//! | --- | --- |
//! | a permit | it is for the other direction, or another permit is open. A broker that is down may be started beside other restarts |
//! | the takeover | the cluster is going back |
//! | the finalization | the cluster is going back, or a permit is open |
//! | the return of the controller role | a permit is open |
//! | going back | the migration is finalized |
//!
//! A permit is open until its broker has registered again, its holder has returned it, or it has expired.

use std::collections::BTreeMap;
use std::time::Duration;

use control_protocol::roll::{PERMIT_VALIDITY, RollDirection, refuse_concurrent_restart, refuse_way_back};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::record::ZkMigrationState;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::broker_run::BrokerRun;

/// What an operator wants to restart.
#[derive(Debug, Clone, Copy)]
pub struct PermitRequest<'a> {
    /// The operator, as others will see the name.
    pub holder: &'a str,
    /// The brokers' ids.
    pub brokers: &'a [NodeId],
    /// The direction of the restart.
    pub direction: RollDirection,
    /// How long the permit stays valid after its last renewal, for a program that keeps renewing it. Ten minutes is
    /// both the default and the maximum.
    pub valid_for: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct RestartPermit {
    holder: String,
    direction: RollDirection,
    /// How long the permit is valid after a renewal; `None` for a restart by hand.
    seconds: Option<u64>,
    /// Each broker's run when the permit was granted, if it was registered.
    brokers: BTreeMap<NodeId, Option<BrokerRun>>,
}

/// When this leader has last heard from the holder of each permit. A new leader starts with no entries, and measures
/// every permit from when it first reads the ledger. So no machine's clock is compared with another's.
#[derive(Debug, Clone, Default)]
pub struct PermitRenewals(BTreeMap<String, Instant>);

impl PermitRenewals {
    /// Notes that `holder` is still at work.
    pub fn renew(&mut self, holder: &str, now: Instant) {
        self.0.insert(holder.to_owned(), now);
    }
}

/// The direction and the permits. Every controller has a copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollLedger {
    direction: RollDirection,
    permits: Vec<RestartPermit>,
}

impl RollLedger {
    /// The ledger without the permits that are no longer open. Call this first, because the other methods treat every
    /// permit as open.
    #[must_use]
    pub fn without_ended_permits(mut self, image: &MetadataImage, renewals: &mut PermitRenewals, now: Instant) -> Self {
        self.permits.retain_mut(|RestartPermit { holder, direction, seconds, brokers }| {
            brokers.retain(|id, old_run| {
                let new_run = image.cluster().broker(*id).filter(|broker| Some(BrokerRun::of(broker)) != *old_run);
                let Some(broker) = new_run else { return true };
                // The broker has registered again, which ends its permit. The exception is a broker that has come back
                // in its old mode: a program will still restart it, whereas a person has given up.
                let is_held_by_program = seconds.is_some();
                let is_in_old_mode = match *direction {
                    RollDirection::Forward => broker.is_migrating_zk_broker,
                    RollDirection::Back => !broker.is_migrating_zk_broker,
                };
                is_held_by_program && is_in_old_mode
            });

            let renewed = *renewals.0.entry(holder.clone()).or_insert(now);
            let validity = match seconds {
                Some(seconds) => Duration::from_secs(*seconds),
                None => PERMIT_VALIDITY,
            };
            !brokers.is_empty() && now - renewed < validity
        });
        self
    }

    /// Where operators are taking the cluster.
    pub fn direction(&self) -> RollDirection {
        self.direction
    }

    /// The brokers that may go down at any moment, each with its operator.
    pub fn holders(&self) -> BTreeMap<NodeId, String> {
        self.permits.iter().flat_map(|permit| permit.brokers.keys().map(|id| (*id, permit.holder.clone()))).collect()
    }

    /// Whether this request was granted before.
    pub fn has_granted(&self, request: &PermitRequest<'_>) -> bool {
        let holders = self.holders();
        let is_held = |id| holders.get(id).is_some_and(|holder| holder == request.holder);
        self.direction == request.direction && !request.brokers.is_empty() && request.brokers.iter().all(is_held)
    }

    /// Adds a permit. The caller has checked that the cluster can spare these brokers, or that they `are_down`.
    ///
    /// # Errors
    /// Blocked, by this module's table.
    pub fn grant(&mut self, request: &PermitRequest<'_>, are_down: bool, image: &MetadataImage) -> Result<(), Failure> {
        let PermitRequest { holder, brokers, direction, valid_for } = *request;
        self.direction.require(direction)?;
        check_possible(direction, image)?;

        // A permit for one of these brokers is in the way if someone else holds it. A permit for any other broker is in
        // the way unless these brokers are down already.
        self.refuse_permits(|id, other| if brokers.contains(&id) { other != holder } else { !are_down })?;

        let with_run = |id: &NodeId| (*id, image.cluster().broker(*id).map(|broker| BrokerRun::of(broker)));
        for permit in &mut self.permits {
            permit.brokers.retain(|id, _| !brokers.contains(id));
        }
        self.permits.push(RestartPermit {
            holder: holder.to_owned(),
            direction,
            seconds: valid_for.map(|validity| validity.min(PERMIT_VALIDITY).as_secs()),
            brokers: brokers.iter().map(with_run).collect(),
        });
        Ok(())
    }

    /// Ends the permits of `holder`.
    pub fn revoke(&mut self, holder: &str) {
        self.permits.retain(|permit| permit.holder != holder);
    }

    /// Changes the direction. Permits stay open, because their restarts may have begun.
    ///
    /// # Errors
    /// Blocked: there is no way back.
    pub fn turn(&mut self, direction: RollDirection, image: &MetadataImage) -> Result<(), Failure> {
        check_possible(direction, image)?;
        self.direction = direction;
        Ok(())
    }

    /// Checks that the migration may be finalized.
    ///
    /// # Errors
    /// Blocked, by this module's table.
    pub fn check_may_finalize(&self) -> Result<(), Failure> {
        self.direction.require(RollDirection::Forward).and_then(|()| self.check_no_permits())
    }

    /// Checks that no restart is under way.
    ///
    /// # Errors
    /// Blocked, with the restarts.
    pub fn check_no_permits(&self) -> Result<(), Failure> {
        self.refuse_permits(|_, _| true)
    }

    fn refuse_permits(&self, is_in_the_way: impl Fn(NodeId, &str) -> bool) -> Result<(), Failure> {
        let others = self.holders().into_iter().filter(|(id, holder)| is_in_the_way(*id, holder));
        let reasons: Vec<_> = others.map(|(id, holder)| format!("{holder} restarts broker {id}")).collect();
        if reasons.is_empty() { Ok(()) } else { Err(refuse_concurrent_restart(reasons)) }
    }
}

/// Refuses to go back once the migration is finalized.
fn check_possible(direction: RollDirection, image: &MetadataImage) -> Result<(), Failure> {
    if direction == RollDirection::Back && image.zk_migration_state() == ZkMigrationState::PostMigration {
        return Err(refuse_way_back());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use metadata_core::id::BrokerEpoch;
    use metadata_core::record::RegisterBrokerRecord;

    use super::RollDirection::{Back, Forward};
    use super::*;
    use crate::roll::testkit::{broker, image};

    const MINUTE: Duration = Duration::from_secs(60);
    const REQUEST: PermitRequest<'_> =
        PermitRequest { holder: "one@ops", brokers: &[NodeId(2)], direction: Forward, valid_for: Some(MINUTE) };

    fn grant_first(request: &PermitRequest<'_>, image: &MetadataImage) -> RollLedger {
        let mut ledger = RollLedger { direction: request.direction, permits: Vec::new() };
        ledger.grant(request, false, image).unwrap();
        ledger
    }

    #[test]
    fn the_stored_form_has_plain_numbers_for_brokers() {
        let stored = r#"{"direction":"forward","permits":[{"holder":"one@ops","direction":"forward","seconds":60,"brokers":{"2":null}}]}"#;
        let ledger = grant_first(&REQUEST, &image([]));
        assert_eq!(serde_json::to_string(&ledger).unwrap(), stored);
        assert_eq!(serde_json::from_str::<RollLedger>(stored).unwrap(), ledger);
    }

    #[test]
    fn one_restart_at_a_time_is_allowed() {
        let began = Instant::now();
        // The minute in which an operator asks, for which brokers, whether they are down, which ones are back, and
        // whether it is allowed.
        type Row<'a> = (u32, &'a str, &'a [i32], bool, &'a [i32], bool);
        let rows: [Row<'_>; 12] = [
            (0, "one@ops", &[1], false, &[], true),
            (1, "two@ops", &[2], false, &[], false),
            (1, "one@ops", &[2], false, &[], false),
            (1, "two@ops", &[1], false, &[], false),
            (1, "two@ops", &[1], true, &[], false),
            (1, "one@ops", &[1], true, &[], true),
            (1, "two@ops", &[9], true, &[], true),
            (2, "two@ops", &[2, 3], false, &[1, 9], true),
            (3, "one@ops", &[4], false, &[1, 2, 9], false),
            (3, "one@ops", &[4], false, &[1, 2, 3, 9], true),
            (12, "two@ops", &[5], false, &[], false),
            (13, "two@ops", &[5], false, &[], true),
        ];
        let mut ledger = RollLedger::default();
        let mut renewals = PermitRenewals::default();
        for (minute, holder, brokers, are_down, back, allowed) in rows {
            let now = began + MINUTE * minute;
            let image = image(back.iter().map(|id| broker(*id, false, false)));
            ledger = ledger.without_ended_permits(&image, &mut renewals, now);
            let brokers = &Vec::from_iter(brokers.iter().copied().map(NodeId));
            let given = ledger.grant(&PermitRequest { holder, brokers, valid_for: None, ..REQUEST }, are_down, &image);
            assert_eq!(
                given.map(|()| renewals.renew(holder, now)).is_ok(),
                allowed,
                "minute {minute}, {holder}, {brokers:?}"
            );
        }
    }

    #[test]
    fn a_permit_expires_unless_it_is_renewed_and_a_new_leader_counts_anew() {
        let began = Instant::now();
        let image = image([]);
        let ledger = grant_first(&REQUEST, &image);
        let mut renewals = PermitRenewals::default();
        let is_open = |renewals: &mut _, seconds| {
            ledger
                .clone()
                .without_ended_permits(&image, renewals, began + Duration::from_secs(seconds))
                .has_granted(&REQUEST)
        };
        assert_eq!([0, 59, 60].map(|second| is_open(&mut renewals, second)), [true, true, false]);
        renewals.renew("one@ops", began + MINUTE / 2);
        assert_eq!([89, 90].map(|second| is_open(&mut renewals, second)), [true, false]);
        let mut of_next_leader = PermitRenewals::default();
        assert_eq!([80, 139, 140].map(|second| is_open(&mut of_next_leader, second)), [true, true, false]);
    }

    #[test]
    fn a_permit_ends_with_the_run_that_it_was_for() {
        let run = |epoch, is_migrating_zk_broker| {
            let broker_id = NodeId(2);
            let broker_epoch = BrokerEpoch(epoch);
            image([
                RegisterBrokerRecord { broker_id, broker_epoch, is_migrating_zk_broker, ..Default::default() }.into()
            ])
        };
        for (direction, valid_for, epoch, is_on_zookeeper, is_open) in [
            (Forward, Some(MINUTE), 2, false, false),
            (Forward, Some(MINUTE), 1, false, false),
            (Forward, None, 1, false, false),
            (Forward, Some(MINUTE), 2, true, true),
            (Forward, None, 2, true, false),
            (Back, Some(MINUTE), 1, true, true),
            (Back, Some(MINUTE), 2, false, true),
            (Back, Some(MINUTE), 2, true, false),
        ] {
            let request = PermitRequest { direction, valid_for, ..REQUEST };
            let ledger = grant_first(&request, &run(1, true)).without_ended_permits(
                &run(epoch, is_on_zookeeper),
                &mut PermitRenewals::default(),
                Instant::now(),
            );
            assert_eq!(ledger.has_granted(&request), is_open, "{request:?}, {epoch}, {is_on_zookeeper}");
        }
    }

    #[test]
    fn after_a_turn_the_open_restart_ends_first_and_nothing_goes_forward() {
        let image = image([]);
        let back = PermitRequest { holder: "two@ops", brokers: &[NodeId(1)], direction: Back, ..REQUEST };
        let list_allowed = |ledger: &RollLedger| {
            let [forward, back] = [REQUEST, back].map(|request| ledger.clone().grant(&request, false, &image));
            [forward, back, ledger.check_may_finalize(), ledger.check_no_permits()].map(|result| result.is_ok())
        };
        assert_eq!(list_allowed(&RollLedger::default()), [true, false, true, true]);
        let mut ledger = grant_first(&REQUEST, &image);
        assert_eq!(list_allowed(&ledger), [true, false, false, false]);
        ledger.turn(Back, &image).unwrap();
        assert_eq!(list_allowed(&ledger), [false; 4]);
        ledger.revoke("one@ops");
        assert_eq!(list_allowed(&ledger), [false, true, false, true]);
    }
}
