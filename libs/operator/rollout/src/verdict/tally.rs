//! Totals of the errors and clients at a broker, which survive its restarts and the rotation of its log. It does no IO.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use checks::ClientSoftware;
use control_protocol::RequestTally;
use serde::{Deserialize, Serialize};

use super::error_class::{comes_without_controller, is_denial};
use crate::port::{ClientReading, FAILED_LOGIN, RefusedClient};

/// The most clients that the tally of one process names, so that it fits into an entry of the record.
const NAMED_CLIENTS_MAX: usize = 2_000;

/// The errors or refusals of one kind.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KindTally {
    pub(super) count: u64,
    /// The listeners at which they happened; only known for failed logins.
    pub(super) listeners: BTreeSet<String>,
    /// The clients that are known, by their identities, each with its share of the count if that is known too.
    pub(super) clients: BTreeMap<String, (RefusedClient, Option<u64>)>,
}

impl KindTally {
    /// What one of our controllers has counted.
    pub(super) fn of_controller(counted: &RequestTally) -> Self {
        let mut tally = Self { count: counted.count, ..Self::default() };
        for text in &counted.clients {
            let client = match text.rsplit_once(" at ") {
                Some((user, address)) => RefusedClient {
                    address: address.to_owned(),
                    user: Some(user.to_owned()),
                    ..RefusedClient::default()
                },
                None => RefusedClient { address: text.clone(), ..RefusedClient::default() },
            };
            tally.clients.insert(client.identify(), (client, None));
        }
        tally
    }

    /// This client's share of the known clients' refusals, from 0 to 1; `None` if it is not a known client.
    pub(super) fn find_share(&self, identity: &str) -> Option<f64> {
        let (_, client_count) = self.clients.get(identity)?;
        let total: u64 = self.clients.values().filter_map(|(_, count)| *count).sum();
        // If the client's own count is unknown, it may have had all the refusals.
        Some(client_count.unwrap_or(total).max(1) as f64 / total.max(1) as f64)
    }

    /// Merges `other` into this tally. `join` combines two counts: `max` if both have counted the same events, and a
    /// sum otherwise.
    pub(super) fn merge(&mut self, other: &Self, join: fn(u64, u64) -> u64) {
        self.count = join(self.count, other.count);
        self.listeners.extend(other.listeners.iter().cloned());
        for (identity, (client, count)) in &other.clients {
            let (_, merged) = self.clients.entry(identity.clone()).or_insert_with(|| (client.clone(), Some(0)));
            *merged = match (*merged, *count) {
                (Some(so_far), Some(count)) => Some(join(so_far, count)),
                _ => None,
            };
        }
    }
}

/// The errors and the clients' software at one broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClientTally {
    /// For how long its metrics have counted.
    pub(super) counted_for: Duration,
    pub(super) errors: BTreeMap<String, KindTally>,
    /// The software that has got past the login.
    pub(super) served: BTreeSet<ClientSoftware>,
    /// The software that has connected to a listener at which logins fail, and that may be the one being refused.
    pub(super) doubtful: BTreeSet<ClientSoftware>,
}

impl ClientTally {
    pub(super) fn of(reading: &ClientReading) -> Self {
        let mut tally = Self::default();
        if let Ok(counters) = &reading.counters {
            tally.counted_for = counters.uptime;
            for (kind, errors) in counters.errors.iter().filter(|(_, errors)| errors.count > 0) {
                tally.errors.entry(kind.clone()).or_default().count = errors.count;
            }
            if let Some(logins) = tally.errors.get_mut(FAILED_LOGIN) {
                logins.listeners.clone_from(&counters.listeners_with_failed_logins);
            }

            // A connection only proves a login while no logins are failing, because a client that is refused also has
            // one for a moment.
            let are_logins_failing = counters.errors.get(FAILED_LOGIN).is_some_and(|logins| logins.minute_rate > 0.0);
            for (software, connections) in counters.connections.iter().filter(|(software, _)| software.is_named()) {
                let has_any_login_failed = counters.listeners_with_failed_logins.contains(&software.listener);
                let is_login_proven = *connections > 0 && !are_logins_failing;
                if !has_any_login_failed || is_login_proven {
                    tally.served.insert(software.clone());
                } else {
                    tally.doubtful.insert(software.clone());
                }
            }
        }

        for (kind, clients) in reading.log.iter().flat_map(|log| &log.refusals) {
            // Skip a denial that the metrics don't have, because an authorizer also logs some that never appear in a
            // response.
            if is_denial(kind) && reading.counters.is_ok() && !tally.errors.contains_key(kind) {
                continue;
            }
            let mut logged = KindTally::default();
            for (client, count) in clients {
                let clients = [(client.identify(), (client.clone(), Some(*count)))].into();
                logged.merge(&KindTally { count: *count, clients, ..KindTally::default() }, u64::saturating_add);
            }
            tally.errors.entry(kind.clone()).or_default().merge(&logged, u64::max);
        }
        tally
    }

    /// Adds another reading of the same process.
    pub(crate) fn add_reading(&mut self, other: &Self) {
        self.merge(other, u64::max);
        // The kinds with few clients come first, so that a flood of one kind can't hide the clients of another.
        let mut kinds = Vec::from_iter(self.errors.values_mut());
        kinds.sort_by_key(|kind| kind.clients.len());
        let mut room = NAMED_CLIENTS_MAX;
        for kind in kinds {
            while kind.clients.len() > room {
                kind.clients.pop_last();
            }
            room -= kind.clients.len();
        }
    }

    /// As [`KindTally::merge`].
    fn merge(&mut self, other: &Self, join: fn(u64, u64) -> u64) {
        self.counted_for = Duration::from_secs(join(self.counted_for.as_secs(), other.counted_for.as_secs()));
        for (kind, errors) in &other.errors {
            self.errors.entry(kind.clone()).or_default().merge(errors, join);
        }
        self.served.extend(other.served.iter().cloned());
        self.doubtful.extend(other.doubtful.iter().cloned());
    }
}

/// When a reading is taken, relative to the hand-over.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum HandOverPhase {
    #[default]
    Before,
    /// It has begun. This lasts until the roll call of `clean-up`, which knows that Kafka's controllers work.
    During,
    After,
}

/// A broker's totals of errors around the hand-over, by kind.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HandOverErrors {
    /// All that it had at its last reading before the hand-over.
    pub(super) before: BTreeMap<String, u64>,
    /// Those that were added during it, and that the lack of a controller explains.
    pub(super) during: BTreeMap<String, u64>,
}

impl HandOverErrors {
    /// Adds what another command has noted of the same broker.
    pub(crate) fn merge(&mut self, other: &Self) {
        for (own, other) in [(&mut self.before, &other.before), (&mut self.during, &other.during)] {
            for (kind, count) in other {
                let total = own.entry(kind.clone()).or_default();
                *total = (*total).max(*count);
            }
        }
    }
}

/// All readings of one broker since its restart into KRaft mode.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct BrokerHistory {
    /// What each of its processes has counted.
    pub(super) processes: BTreeMap<String, ClientTally>,
    pub(super) hand_over: HandOverErrors,
}

impl BrokerHistory {
    /// Whether a process has ended. What it counted after its last reading is lost.
    pub(super) fn has_gap(&self) -> bool {
        self.processes.len() > 1
    }

    pub(super) fn note(&mut self, reading: &ClientReading, phase: HandOverPhase) {
        self.processes.entry(reading.process.clone()).or_default().add_reading(&ClientTally::of(reading));

        for (kind, tally) in self.sum().errors {
            let before = self.hand_over.before.get(&kind).copied().unwrap_or_default();
            if phase == HandOverPhase::Before {
                self.hand_over.before.insert(kind, tally.count);
            } else if phase == HandOverPhase::During && comes_without_controller(&kind) && tally.count > before {
                self.hand_over.during.insert(kind, tally.count - before);
            }
        }
    }

    pub(super) fn sum(&self) -> ClientTally {
        let mut sum = ClientTally::default();
        for tally in self.processes.values() {
            sum.merge(tally, u64::saturating_add);
        }
        sum
    }
}
