//! What the cluster had before its restarts, and which refusals are new. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use checks::ClientSoftware;
use metadata_core::id::NodeId;
use serde::{Deserialize, Serialize};

use super::error_class::is_logged;
use super::frequent::{TIMES_AS_OFTEN, compute_mean_rate, estimate_usual_rate};
use super::tally::{ClientTally, KindTally};
use crate::port::{ClientReading, FAILED_LOGIN};

/// A single error raises a rate to 1/900 per second, which is still 1e-295 a week later. A broker that has run for years has counted
/// nearly every error once, so older ones excuse nothing.
const RATE_AFTER_A_WEEK: f64 = 1e-300;

/// The readings of one broker on ZooKeeper.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct BrokerBaseline {
    /// From before the restart of any broker. Later ones may have refusals that those restarts have caused.
    pub(super) first: Option<ClientReading>,
    /// From before its own restart.
    pub(super) last: ClientReading,
}

/// The readings of all brokers on ZooKeeper, taken together.
#[derive(Debug, Default)]
pub(super) struct ClusterBaseline {
    errors: BTreeMap<String, KindTally>,
    /// Per second, at the broker that had the most.
    rates: BTreeMap<String, f64>,
    /// Whether the metrics of any broker were read before the first restart.
    pub(super) has_counters: bool,
    /// The software that was connected to each broker before its restart, with its connections.
    pub(super) connected: BTreeMap<NodeId, BTreeMap<ClientSoftware, u64>>,
    /// All software that the brokers had seen since their starts.
    pub(super) software: BTreeSet<ClientSoftware>,
    /// The brokers' versions of Kafka.
    pub(super) releases: BTreeSet<String>,
}

impl ClusterBaseline {
    pub(super) fn add(&mut self, id: NodeId, broker: &BrokerBaseline) {
        if let Some(first) = &broker.first {
            self.add_errors(first);
        }
        // A client that can't log in at an old broker is not locked out by the new release, whenever it has begun to try.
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
        self.has_counters |= reading.counters.is_ok();
        let mut errors = ClientTally::of(reading).errors;
        if let Ok(counters) = &reading.counters {
            for (kind, count) in &counters.errors {
                if count.quarter_hour_rate > 0.0 && count.quarter_hour_rate < RATE_AFTER_A_WEEK {
                    errors.remove(kind);
                }
                let rate = self.rates.entry(kind.clone()).or_default();
                *rate = rate.max(estimate_usual_rate(count, counters.uptime));
            }
            // Refused versions are only in the log.
            for (kind, tally) in &errors {
                let rate = self.rates.entry(kind.clone()).or_default();
                *rate = rate.max(compute_mean_rate(tally.count, counters.uptime));
            }
        }
        for (kind, tally) in errors {
            self.errors.entry(kind).or_default().merge(&tally, u64::max);
        }
    }

    /// How often per second a broker had this error.
    pub(super) fn find_rate(&self, kind: &str) -> f64 {
        self.rates.get(kind).copied().unwrap_or_default()
    }

    pub(super) fn has_kind(&self, kind: &str) -> bool {
        self.errors.contains_key(kind)
    }

    /// The part of `now` that the cluster did not have. That is all of it if the kind is new or far more frequent, and else the
    /// share of new listeners, and of clients that are new or far more often refused. `periods` has how long each migrated broker has counted.
    pub(super) fn find_new_part(&self, kind: &str, now: &KindTally, periods: &[Duration]) -> Option<KindTally> {
        let Some(before) = self.errors.get(kind) else { return Some(now.clone()) };
        let count_max = self.estimate_count_max(kind, before, periods);
        let mut new = now.clone();
        // Only a log names clients, so for other kinds none is known from before.
        new.clients.retain(|identity, (_, count)| {
            let Some(share) = before.find_share(identity) else { return is_logged(kind) };
            count.is_some_and(|count| count as f64 > share * count_max)
        });
        if !new.clients.is_empty() {
            let shares: Option<u64> = new.clients.values().map(|(_, count)| *count).sum();
            new.count = shares.unwrap_or(now.count);
            return Some(new);
        }
        new.listeners.retain(|name| !before.listeners.contains(name));
        if !new.listeners.is_empty() {
            return Some(new);
        }
        if now.count as f64 > count_max { Some(now.clone()) } else { None }
    }

    /// How many refusals of an old kind the past explains. Many clients may share an address, so one mistyped password must not
    /// excuse a night of failures. But a nightly job has all of its refusals at once, so each broker may have as many as before.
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
