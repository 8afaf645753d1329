//! The baseline: the errors and clients that the cluster had before its restarts. It decides which refusals are new,
//! and does no IO.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use checks::ClientSoftware;
use control_protocol::ClientRequestCounts;
use metadata_core::id::NodeId;
use serde::Deserialize;

use super::error_class::is_logged;
use super::frequent::{TIMES_AS_OFTEN, compute_mean_rate, estimate_usual_rate};
use super::tally::{ClientTally, KindTally};
use crate::port::{ClientReading, FAILED_LOGIN};

/// A 15-minute rate below this means that the last such error is more than a week old: a single error raises the rate
/// to 1/900 per second, which decays to 1e-295 in a week. Such old errors are left out of the baseline, because a
/// broker that has run for years has counted nearly every kind once, and they would excuse everything.
const RATE_AFTER_A_WEEK: f64 = 1e-300;

/// The readings of one broker on ZooKeeper.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(super) struct BrokerBaseline {
    /// The reading from before any broker was restarted. Later readings may include refusals that those restarts have
    /// caused.
    pub(super) first: Option<ClientReading>,
    /// The reading from just before this broker's own restart.
    pub(super) last: ClientReading,
}

/// The readings of all brokers on ZooKeeper, taken together.
#[derive(Debug, Default)]
pub(super) struct ClusterBaseline {
    errors: BTreeMap<String, KindTally>,
    /// How many errors of each kind the metrics of all brokers had before the first restart.
    totals: BTreeMap<String, u64>,
    /// The usual number of errors per second of each kind, at the broker that had the most.
    rates: BTreeMap<String, f64>,
    /// Whether the metrics of any broker were read before the first restart.
    pub(super) has_counters: bool,
    /// The software that was connected to each broker before its restart, with its connections.
    pub(super) connected: BTreeMap<NodeId, BTreeMap<ClientSoftware, u64>>,
    /// All software that the brokers had seen since they started.
    pub(super) software: BTreeSet<ClientSoftware>,
    /// The brokers' versions of Kafka.
    pub(super) releases: BTreeSet<String>,
}

impl ClusterBaseline {
    pub(super) fn add(&mut self, id: NodeId, broker: &BrokerBaseline) {
        if let Some(first) = &broker.first {
            self.add_errors(first);
        }
        // Failed logins also count from the last reading. A client that can't log in at an old broker is not locked out
        // by the new release, even if it only began to try after the first restart.
        if let Some(logins) = ClientTally::of(&broker.last).errors.remove(FAILED_LOGIN) {
            self.errors.entry(FAILED_LOGIN.to_owned()).or_default().merge(&logins, u64::max);
        }

        let Ok(counters) = &broker.last.counters else { return };
        self.releases.insert(counters.release.clone());
        for (software, connections) in &counters.connections {
            if *connections > 0 {
                self.connected.entry(id).or_default().insert(software.clone(), *connections);
            }
            if software.shows_client(*connections) {
                self.software.insert(software.clone());
            }
        }
    }

    fn add_errors(&mut self, reading: &ClientReading) {
        if reading.counters.is_ok() {
            self.has_counters = true;
        }
        let mut errors = ClientTally::of(reading).errors;
        if let Ok(counters) = &reading.counters {
            for (kind, count) in &counters.errors {
                if count.quarter_hour_rate > 0.0 && count.quarter_hour_rate < RATE_AFTER_A_WEEK {
                    errors.remove(kind);
                }
                let total = self.totals.entry(kind.clone()).or_default();
                *total = total.saturating_add(count.count);
                let rate = self.rates.entry(kind.clone()).or_default();
                *rate = rate.max(estimate_usual_rate(count, counters.uptime));
            }
            // Refused versions have no metric, so their rate is computed from the counts in the log.
            for (kind, tally) in &errors {
                let rate = self.rates.entry(kind.clone()).or_default();
                *rate = rate.max(compute_mean_rate(tally.count, counters.uptime));
            }
        }
        for (kind, tally) in errors {
            self.errors.entry(kind).or_default().merge(&tally, u64::max);
        }
    }

    /// Forgets the kinds of errors that the brokers only had because they passed them on from our `controllers`.
    /// Otherwise a refusal that began with the takeover would excuse itself.
    pub(super) fn forget_forwarded(&mut self, controllers: &BTreeMap<String, ClientRequestCounts>) {
        for (kind, total) in &self.totals {
            let counts = controllers.values().filter_map(|counts| counts.returned_through_old_brokers.get(kind));
            let forwarded = counts.copied().fold(0, u64::saturating_add);
            if forwarded > 0 && forwarded >= *total {
                self.errors.remove(kind);
                self.rates.remove(kind);
            }
        }
    }

    /// How often per second this error came before the restarts, at the broker that had it most.
    pub(super) fn find_rate(&self, kind: &str) -> f64 {
        self.rates.get(kind).copied().unwrap_or_default()
    }

    pub(super) fn has_kind(&self, kind: &str) -> bool {
        self.errors.contains_key(kind)
    }

    /// Whether the old brokers refuse this client in this way too, or some client if it is not known.
    pub(super) fn has_refused(&self, kind: &str, client: Option<&str>) -> bool {
        self.errors.get(kind).is_some_and(|before| client.is_none_or(|client| before.clients.contains_key(client)))
    }

    /// The part of the `current` refusals that the baseline does not explain, if there is one. The first case that
    /// applies:
    /// - the kind of error is new: all of them;
    /// - some clients are new, or are refused far more often: those clients' refusals;
    /// - some listeners are new: the refusals, with only those listeners;
    /// - the total is far higher: all of them.
    ///
    /// `periods` has, for each migrated broker, how long it has been counting.
    pub(super) fn find_new_part(&self, kind: &str, current: &KindTally, periods: &[Duration]) -> Option<KindTally> {
        let Some(before) = self.errors.get(kind) else { return Some(current.clone()) };
        let count_max = self.estimate_count_max(kind, before, periods);
        let mut new = current.clone();

        // A client that the baseline does not name is only new if brokers log this kind of error. For other kinds the
        // baseline can't name any client.
        new.clients.retain(|identity, (_, count)| {
            let Some(share) = before.find_share(identity) else { return is_logged(kind) };
            count.is_some_and(|count| count as f64 > share * count_max)
        });
        if !new.clients.is_empty() {
            let count_if_known: Option<u64> = new.clients.values().map(|(_, count)| *count).sum();
            new.count = count_if_known.unwrap_or(current.count);
            return Some(new);
        }

        new.listeners.retain(|name| !before.listeners.contains(name));
        if !new.listeners.is_empty() {
            return Some(new);
        }

        if current.count as f64 > count_max { Some(current.clone()) } else { None }
    }

    /// The highest number of refusals of a known kind that the baseline explains. There is a limit, because many
    /// clients may share an address, and one mistyped password must not excuse a night of failures. The limit grows
    /// with time, but is at least the earlier count for each broker, because a nightly job has all of its refusals at
    /// once.
    fn estimate_count_max(&self, kind: &str, before: &KindTally, periods: &[Duration]) -> f64 {
        if !self.has_counters || periods.iter().any(Duration::is_zero) {
            return f64::INFINITY;
        }
        let mut count_max = 0.0;
        for period in periods {
            let by_rate = TIMES_AS_OFTEN * self.find_rate(kind) * period.as_secs_f64();
            count_max += by_rate.max(before.count as f64);
        }
        count_max
    }
}
