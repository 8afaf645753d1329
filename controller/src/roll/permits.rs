//! Remembers which brokers operators were allowed to restart, so that two operators never restart two brokers at the same
//! time because both were asked before either was down. Permits are not shared with other controllers.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::failure::{Failure, OperatorAction};

/// How long a permit is valid, unless its holder asks for less. An operator who needs longer asks again.
pub(crate) const PERMIT_VALIDITY: Duration = Duration::from_secs(600);

/// The refusal of a restart while other operators have a permit. Each reason names one of them, and the broker.
pub fn refuse_concurrent_restart(reasons: Vec<String>) -> Failure {
    Failure::blocked("another broker is being restarted")
        .whys(reasons)
        .next_by(OperatorAction::AwaitBroker, "wait until it is back")
        .next(format!(
            "if it is not restarted after all, its permit expires within {} minutes",
            PERMIT_VALIDITY.as_secs() / 60
        ))
}

/// The permit to restart one broker.
#[derive(Debug, Clone)]
pub(crate) struct RestartPermit {
    pub(crate) holder: String,
    /// When it was given or renewed.
    pub(crate) since: Instant,
    pub(crate) valid_for: Duration,
}

impl RestartPermit {
    fn is_valid(&self, now: Instant) -> bool {
        now - self.since < self.valid_for
    }
}

/// The permits of an active controller, by broker.
#[derive(Debug, Default)]
pub(crate) struct RestartPermits(Mutex<BTreeMap<i32, RestartPermit>>);

impl RestartPermits {
    fn held(&self) -> MutexGuard<'_, BTreeMap<i32, RestartPermit>> {
        self.0.lock()
    }

    fn valid(&self, now: Instant, is_back: impl Fn(i32) -> bool) -> MutexGuard<'_, BTreeMap<i32, RestartPermit>> {
        let mut held = self.held();
        held.retain(|id, permit| permit.is_valid(now) && !is_back(*id));
        held
    }

    /// The brokers that operators may restart now, each with its operator. `is_back` is as in [`Self::grant`].
    pub(crate) fn holders(&self, now: Instant, is_back: impl Fn(i32) -> bool) -> BTreeMap<i32, String> {
        self.valid(now, is_back).iter().map(|(id, permit)| (*id, permit.holder.clone())).collect()
    }

    /// Renews the permits that the holder of `asked` has for these brokers; false if one of them is missing.
    pub(crate) fn renew(&self, brokers: &[i32], asked: &RestartPermit) -> bool {
        let mut held = self.held();
        let has = |id: &i32| held.get(id).is_some_and(|it| it.holder == asked.holder && it.is_valid(asked.since));
        let all = !brokers.is_empty() && brokers.iter().all(has);
        if all {
            held.extend(brokers.iter().map(|id| (*id, asked.clone())));
        }
        all
    }

    /// Lets the holder of `asked` restart these brokers, unless another restart was allowed and is not over. Brokers that `are_down` may be
    /// started beside any other restart. `is_back` tells whether a broker was started in KRaft mode.
    ///
    /// # Errors
    /// The other restarts.
    pub(crate) fn grant(
        &self,
        brokers: &[i32],
        asked: &RestartPermit,
        are_down: bool,
        is_back: impl Fn(i32) -> bool,
    ) -> Result<(), Failure> {
        let mut held = self.valid(asked.since, is_back);
        let others = held.iter().filter(|(id, it)| match brokers.contains(id) {
            true => it.holder != asked.holder,
            false => !are_down,
        });
        let reasons: Vec<_> = others
            .map(|(id, it)| {
                format!("{} restarts broker {id}, since {} s", it.holder, (asked.since - it.since).as_secs())
            })
            .collect();
        if reasons.is_empty() {
            held.extend(brokers.iter().map(|id| (*id, asked.clone())));
            return Ok(());
        }
        Err(refuse_concurrent_restart(reasons))
    }

    /// Forgets what `by` was allowed to do.
    pub(crate) fn revoke(&self, by: &str) {
        self.held().retain(|_, permit| permit.holder != by);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    fn ask(holder: &str, since: Instant) -> RestartPermit {
        RestartPermit { holder: holder.to_owned(), since, valid_for: PERMIT_VALIDITY }
    }

    #[test]
    fn a_short_permit_of_a_process_that_was_killed_is_soon_free() {
        let (began, permits) = (Instant::now(), RestartPermits::default());
        permits.grant(&[2], &RestartPermit { valid_for: MINUTE, ..ask("one@ops", began) }, false, |_| false).unwrap();
        let give =
            |seconds| permits.grant(&[2], &ask("two@ops", began + Duration::from_secs(seconds)), true, |_| false);
        assert_eq!([59, 60].map(|seconds| give(seconds).is_ok()), [false, true]);
    }

    #[test]
    fn one_restart_at_a_time_is_allowed() {
        let began = Instant::now();
        // The minute in which an operator asks, for which brokers, whether they are down, which ones are back, and whether
        // it is allowed.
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
        let permits = RestartPermits::default();
        for (minute, by, brokers, are_down, back, allowed) in rows {
            let given = permits.grant(brokers, &ask(by, began + MINUTE * minute), are_down, |id| back.contains(&id));
            assert_eq!(given.is_ok(), allowed, "minute {minute}, {by}, {brokers:?}: {given:?}");
        }
    }

    #[test]
    fn a_permit_is_kept_by_asking_again_and_can_be_returned() {
        let (began, permits) = (Instant::now(), RestartPermits::default());
        let give = |by, minute| permits.grant(&[2], &ask(by, began + MINUTE * minute), false, |_| false).is_ok();
        assert!(!permits.renew(&[2], &ask("one@ops", began)), "there is none");
        assert!(give("one@ops", 0) && permits.renew(&[2], &ask("one@ops", began + MINUTE * 9)));
        assert!(!permits.renew(&[2], &ask("two@ops", began)) && !permits.renew(&[2, 3], &ask("one@ops", began)));
        assert!(!give("two@ops", 18), "it was renewed");
        assert_eq!(permits.holders(began + MINUTE * 18, |_| false), [(2, "one@ops".to_owned())].into());
        permits.revoke("one@ops");
        assert!(give("two@ops", 18));
        assert!(!permits.renew(&[2], &ask("two@ops", began + MINUTE * 28)), "it has expired");
    }
}
