//! What a broker's machine shows of its clients.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use checks::ClientSoftware;
use diagnostics::MissingFact;
use serde::{Deserialize, Serialize};

/// The key under which failed logins and TLS handshakes are counted. The other kinds of error are named after a request
/// and its version, as in `Produce.v2`, or a request and its error, as in `Produce.INVALID_RECORD`.
pub const FAILED_LOGIN: &str = "login";

/// What one process of a broker has recorded of its clients since its start.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ClientReading {
    /// Identifies the broker's process, and changes with each restart.
    pub process: String,
    /// Its metrics.
    pub counters: Result<ClientCounters, MissingFact>,
    /// Its log.
    pub log: Result<RefusalLog, MissingFact>,
}

/// A broker's metrics about its clients.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ClientCounters {
    /// How long it has run.
    pub uptime: Duration,
    /// Its version of Kafka, such as `3.9.2`; empty if the metrics don't have it.
    pub release: String,
    /// The errors in its responses, and its failed logins, by kind.
    pub errors: BTreeMap<String, ErrorCount>,
    /// The listeners at which a login has failed.
    pub listeners_with_failed_logins: BTreeSet<String>,
    /// Each client software that has connected, with its current number of connections. A client sends the name of its
    /// software before it logs in, so clients that were refused are listed too.
    pub connections: Vec<(ClientSoftware, u64)>,
}

/// The errors of one kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct ErrorCount {
    /// How many there were.
    pub count: u64,
    /// Their number per second in about the last minute; 0 during the broker's first seconds.
    pub minute_rate: f64,
    /// Their number per second, as a moving average that decays by a factor of e in 15 minutes; 0 for logins.
    pub quarter_hour_rate: f64,
}

/// The refusals in a broker's log. Only the log has refused versions, and the clients' addresses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusalLog {
    /// Whether it was read from the broker's start on. If it is large, only its end is read.
    pub reaches_start: bool,
    /// How often each client was refused, by kind.
    pub refusals: BTreeMap<String, Vec<(RefusedClient, u64)>>,
}

/// A client that was refused.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedClient {
    /// Its IP address.
    pub address: String,
    /// Its principal, such as `User:alice`, if it has logged in.
    pub user: Option<String>,
    /// Something that it was denied, such as `Topic orders`.
    pub resource: Option<String>,
    /// Whether its login has failed in the handshake of TLS or SASL, and not because of its credentials. That is how
    /// port scans and most health checks fail.
    pub is_in_handshake: bool,
}

impl RefusedClient {
    /// The name by which an operator accepts this client's refusals. That is its user if it has one, because addresses
    /// may change, and otherwise its address.
    ///
    /// A failed handshake gets a name of its own, because a load balancer's health check has the same address as all
    /// the clients behind it. The result has no comma, because commas separate the items of `--accept`.
    pub fn identify(&self) -> String {
        if self.is_in_handshake {
            return format!("{}/handshake", self.address);
        }
        self.user.as_ref().unwrap_or(&self.address).replace(',', ";")
    }

    /// For example `User:alice at 10.0.0.7 for Topic orders`.
    pub fn describe(&self) -> String {
        let user = self.user.as_ref().map(|user| format!("{user} at ")).unwrap_or_default();
        let resource = self.resource.as_ref().map(|resource| format!(" for {resource}")).unwrap_or_default();
        let moment = if self.is_in_handshake { " in the handshake" } else { "" };
        format!("{user}{}{resource}{moment}", self.address)
    }
}
