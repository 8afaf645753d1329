//! The ways in which a broker can misbehave.

use std::time::Duration;

use kafka_protocol::messages::ApiKey;

/// A kind of request that a broker handles wrongly, either one that it receives or one that it should send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FaultTrigger {
    /// The kind of request.
    pub request: ApiKey,
    /// What the broker does wrong.
    pub how: FaultBehaviour,
}

/// What a broker does with a request instead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultBehaviour {
    /// It does not answer, or never sends the request.
    Ignored,
    /// It does what it should, but only after this time.
    Late(Duration),
    /// It answers with an error and does nothing, or sends a request that must be refused, with the epoch of an earlier
    /// run.
    Refused,
    /// It acknowledges the request and does nothing, or keeps sending its own requests to the old controller, whatever
    /// the answer is.
    Feigned,
}
